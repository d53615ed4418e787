"""What users see of an answer whose miner a real pool has caught later."""

import contextlib
import json
import random

from msgspec.structs import replace

import nonsuch
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address
from nonsuch.networks.pool.facts import DOUBTFUL
from nonsuch.networks.pool.messages import Hello, Result
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.node import Send
from nonsuch.scenarios.cores import TamperingCore
from nonsuch.search.engines.background_loop import BackgroundLoop
from tests.cli.conftest import run_here
from tests.processes.conftest import exact

JOB, MESSAGE, UPTO = "order-7", "Alice pays Bob", 2_999_999
"""The range is too long for the client's own search."""


class LateCheat(TamperingCore):
    """It leaves out the best nonce of the job. If it `invents`, it is caught at once."""

    def __init__(self):
        super().__init__(Miner(Hello("miner", name="late"), random.Random(0)))
        self.best, self.invents = exact(MESSAGE, UPTO).nonce, False

    def edit(self, send):
        if not isinstance(result := send.message, Result):
            return [send]
        nonces = {*result.nonces} - {self.best} | ({result.stop + 1} if self.invents else set())
        return [Send(send.peer, replace(result, nonces=tuple(sorted(nonces))))]


def spoil_answer(network, pool):
    """Returns the wrong nonce of a fetched job, after the pool has caught its only miner."""
    cheat = LateCheat()
    dial = Address(network.host, network.port, lambda: PoolWire(accepts_puzzles=True))
    with (
        contextlib.closing(BackgroundLoop("cheat")) as loop,
        nonsuch.Client(network.address) as client,
    ):
        loop.start(Node(cheat, dial=dial, threads=1).run())
        nonce = client.submit(MESSAGE, upto=UPTO, job=JOB).result(40).nonce
        assert nonce != cheat.best
        cheat.invents, bait = True, client.submit("bait", zeros=15)
        assert pool.wait_for("answers doubted", miner="late")["jobs"] == [JOB]
        bait.cancel()
        client.statistics()  # The reply waits for the disk.
    return nonce


def test_users_see_the_mark_after_a_restart_and_get_the_right_answer(network, caplog):
    with contextlib.closing(network.pool("--audit", "0")) as pool:
        wrong = spoil_answer(network, pool)
    network.pool()

    def status(*arguments):
        return " ".join(run_here("status", network.address, *arguments).output.split())

    assert f"{JOB} doubtful you" in status()
    assert DOUBTFUL in status()
    assert f"doubtful {DOUBTFUL}" in status(JOB)
    assert json.loads(status(JOB, "--json"))["doubtful"] is True
    report = json.loads(status("--json"))
    assert [row["job"] for row in report["answers_doubtful"]] == [JOB]
    assert report["answers_described"] == report["jobs_described"] == []

    with nonsuch.Client(network.address) as client:
        assert [row.job for row in client.own_jobs() if row.doubtful] == [JOB]
        assert client.jobs() == []
        assert client.job(JOB).result().nonce == wrong
        network.miner("honest")
        assert client.submit(MESSAGE, upto=UPTO, job=JOB).result(40) == exact(MESSAGE, UPTO)
        assert not any(row.doubtful for row in client.own_jobs())
    assert caplog.text.count(f"job {JOB!r} is doubtful") == 1
    assert "doubtful" not in status() + status(JOB)
