"""Miners and searches whose workers are processes: killed, counted, and never left behind."""

from __future__ import annotations

import json
import os
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

import psutil
import pytest

from tests.helpers.controls import python_path

if TYPE_CHECKING:
    from tests.processes.conftest import Network, Process

from tests.cli.conftest import run_here
from tests.helpers.endings import await_end
from tests.helpers.ports import free_port
from tests.processes.conftest import answer_of, exact

pytestmark = [
    pytest.mark.timeout(240),
    pytest.mark.skipif(sys.platform != "linux", reason="it looks at processes as Linux has them"),
]


def workers_of(process: Process) -> list[int]:
    """The processes that one has started."""
    return [child.pid for child in psutil.Process(process.process.pid).children()]


def processor_seconds(number: int) -> float:
    """What a process has used; after a second it does not load itself any more, but searches."""
    fields = Path(f"/proc/{number}/stat").read_text().rpartition(") ")[2].split()
    return int(fields[11]) / os.sysconf("SC_CLK_TCK")


def test_a_miner_of_processes_loses_one_and_the_answer_is_exact(
    network: Network, hash_count: Callable[[float], int]
) -> None:
    upto = hash_count(0.5)
    pool = network.pool("--shard-seconds", "0.5")
    miner = network.start(
        "miner", network.address, "--engine", "processes", "--threads", "2", "--json"
    )
    miner.wait_for("searching", engine="processes", slots=2, workers=2)
    miner.wait_for("pool reached")
    killed = workers_of(miner)
    assert len(killed) == 2
    os.kill(killed[0], signal.SIGSTOP)  # So the job is not over before it is killed.
    client = network.submit("kill -9 a worker", upto)
    pool.wait_for("job accepted")
    os.kill(killed[0], signal.SIGKILL)
    await_end(killed[0])
    assert answer_of(client).nonce == exact("kill -9 a worker", upto).nonce
    miner.wait_for_complaint("starting another")
    workers = workers_of(miner)
    miner.signal(signal.SIGINT)
    assert miner.wait() == 0
    for number in workers:
        await_end(number)
    assert pool.has_seen("miner lost") == []


def test_a_miner_that_is_killed_takes_its_processes_along(network: Network) -> None:
    network.pool()
    miner = network.start("miner", network.address, "--engine", "processes", "--json")
    miner.wait_for("searching")
    workers = workers_of(miner)
    assert workers
    while len(list(Path(f"/proc/{workers[0]}/task").iterdir())) < 2:
        time.sleep(0.01)  # Its second thread waits for the end of the miner.
    os.kill(workers[0], signal.SIGSTOP)
    miner.kill()
    for number in workers:
        await_end(number)


def test_ctrl_c_ends_a_search_on_processes_with_the_best_so_far(network: Network) -> None:
    command = ("solve", "x", "--upto", "2**50", "--engine", "processes", "--threads", "2", "--json")
    search = network.start(*command)
    while len(workers := workers_of(search)) < 2 or processor_seconds(workers[0]) < 1:
        assert search.process.poll() is None, search.errors
        time.sleep(0.05)
    os.kill(search.process.pid, signal.SIGINT)
    assert search.wait() == 130, search.errors
    report = json.loads(search.output)
    assert (report["engine"], report["threads"], report["stopped"]) == ("processes", 2, True)
    assert report["hashes"] == sum(last - first + 1 for first, last in report["covered"])
    for number in workers:
        await_end(number)


@pytest.mark.without_llvmlite
def test_gossip_and_agents_search_on_processes_too(network: Network) -> None:
    miner = network.start(
        *("gossip", f"127.0.0.1:{free_port()}", "", "genesis", "--engine", "processes"),
        *("--threads", "1", "--target", "2**240", "--json"),
    )
    miner.wait_for("block mined")
    coordinator = ("coordinator", "--port", str(network.port), "--journal", "off", "--json")
    network.start(*coordinator).wait_for("listening")
    agent = network.start(
        "agent", network.address, "--engine", "processes", "--threads", "1", "--json"
    )
    agent.wait_for("coordinator reached")
    for process in (miner, agent):
        process.signal(signal.SIGINT)
        assert process.wait() == 0


def test_an_invalid_engine_is_refused_in_one_line(network: Network) -> None:
    for command in (("miner", network.address), ("agent",), ("solve", "x", "--upto", "9")):
        process = run_here(*command, "--engine", "steam")
        assert process.code == 2
        (line,) = process.errors.splitlines()
        assert line.startswith("nonsuch: there is no engine 'steam'; choose from threads, ")


OPENING = """
import time

def never():
    print('{"event": "opening", "timestamp": ""}', flush=True)
    while True:
        time.sleep(0.05)
"""
"""An engine that never opens. Python notices a signal that comes just before a wait only after it,
so the waits are short."""


@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, 143)])
@pytest.mark.parametrize(
    "command",
    [("miner",), ("agent",), ("gossip", "127.0.0.1:5000"), ("solve", "x", "--upto", "2**50")],
)
def test_a_signal_while_an_engine_opens_ends_the_command_and_nothing_is_said(
    network: Network, tmp_path: Path, command: tuple[str, ...], number: signal.Signals, code: int
) -> None:
    (tmp_path / "somebodys.py").write_text(OPENING)
    path = python_path(tmp_path)
    process = network.start(*command, "--engine", "somebodys:never", PYTHONPATH=path)
    process.wait_for("opening")
    process.signal(number)
    assert process.wait() == code
    assert process.errors.strip() == ""


def test_a_command_that_does_not_mine_needs_no_engine(network: Network) -> None:
    for option in (("--engine", "processes"), ("--threads", "2"), ("--insecure",)):
        process = run_here("gossip", "127.0.0.1:5000", "--no-mine", *option)
        assert process.code == 2
        assert f"{option[0]} is of no use here: --no-mine searches nothing" in process.errors
        assert "remove one of the two" in process.errors
