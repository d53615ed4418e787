"""Somebody's Dask cluster: schedulers and workers that come, go, die and are not to be trusted."""

from __future__ import annotations

import asyncio
import hashlib
import logging
import math
import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest

from nonsuch import (
    LocalError,
    Lowest,
    Mask,
    Puzzle,
    presets,
    solve,
    solve_async,
)
from nonsuch.search.engines.engine import Piece, perform

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytest.importorskip("distributed", reason="the extra `dask` is not installed")

import dask
from distributed import Client, Security, wait

from nonsuch.search.engines import dask_clusters, pieces
from nonsuch.search.engines.dask import DaskEngine, open_dask
from nonsuch.search.engines.dask_clusters import SILENT_SECONDS, connector_for
from nonsuch.search.engines.distributed_search import search_on
from nonsuch.search.engines.factory import open_piece_engine
from tests.helpers.ports import free_port
from tests.search.engines.dask_processes import (
    PATIENCE_SECONDS,
    DaskProcesses,
    Gate,
    dask_processes,
    freeze,
    kill,
    other_python,
    patient,
    thaw,
    wait_until,
)

ENDLESS = 2**60

NOWHERE = "dask://127.0.0.1:1"
"""Nobody listens at a port that takes rights to listen at."""


@pytest.fixture(scope="module", autouse=True)
def _patient() -> Iterator[None]:
    with patient():
        yield


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[DaskProcesses]:
    with dask_processes(tmp_path) as made:
        yield made


@pytest.fixture
def engines() -> Iterator[list[DaskEngine]]:
    """Engines to be closed, whatever happens."""
    opened: list[DaskEngine] = []
    yield opened
    for engine in opened:
        engine.close()


def opened(engines: list[DaskEngine], address: str) -> DaskEngine:
    engine = open_dask(address, workers=None, insecure=False)
    engines.append(engine)
    return engine


def piece(job: str, puzzle: Puzzle, upto: int = ENDLESS) -> Piece:
    return Piece(job, puzzle, 0, upto + 1, Lowest())


def test_slots_follow_the_workers_that_come_and_go(
    cluster: DaskProcesses, engines: list[DaskEngine]
) -> None:
    cluster.scheduler()
    engine = opened(engines, cluster.address)
    assert (engine.slots(), engine.workers()) == (0, 0)
    # What is wanted while nobody is there waits.
    early = engine.executor.submit(perform, piece("early", presets.plain(b"early"), 1000))
    first = cluster.worker()
    wait_until(lambda: engine.slots() == 1, "a worker is counted")
    cluster.worker()
    wait_until(lambda: (engine.slots(), engine.workers()) == (2, 2), "two are counted")
    first.kill()
    wait_until(lambda: engine.slots() == 1, "one is not counted any more")
    assert early.result(PATIENCE_SECONDS).best == solve("early", 1000).nonce


def test_a_scheduler_that_is_killed_and_comes_back_has_everything_done(
    cluster: DaskProcesses,
    engines: list[DaskEngine],
    tmp_path: Path,
    caplog: pytest.LogCaptureFixture,
) -> None:
    scheduler, worker = cluster.scheduler(), cluster.worker()
    engine = opened(engines, cluster.address)
    gate = Gate(tmp_path, engine)
    gate.runs()
    waiting = engine.executor.submit(perform, piece("later", presets.plain(b"later"), 1000))
    scheduler.kill()
    wait_until(lambda: engine.slots() == 0, "the loss is noticed")
    # A worker that runs a shell waits for it; whoever started it starts another one.
    worker.kill()
    cluster.scheduler()
    cluster.worker()
    gate.runs(2)
    assert gate.open() == 0
    assert waiting.result(PATIENCE_SECONDS).best == solve("later", 1000).nonce
    wait_until(lambda: engine.slots() == 1, "the new worker is counted")
    # One line when it was lost, one when it was back, and none of Dask's.
    assert [record.name for record in caplog.records] == [
        "nonsuch.search.engines.resilient_executor"
    ] * 2
    assert [record.levelno for record in caplog.records] == [logging.WARNING] * 2


def test_a_scheduler_that_is_lost_is_noticed_though_nothing_is_in_flight(
    cluster: DaskProcesses, engines: list[DaskEngine]
) -> None:
    scheduler, worker = cluster.scheduler(), cluster.worker()
    engine = opened(engines, cluster.address)
    assert engine.slots() == 1
    scheduler.kill()
    worker.wait()  # It ends with its scheduler.
    wait_until(lambda: engine.slots() == 0, "the loss is noticed")
    cluster.scheduler()
    cluster.worker()
    wait_until(lambda: engine.slots() == 1, "it is back")


def test_what_is_halted_while_the_scheduler_is_away_is_not_begun_again(
    cluster: DaskProcesses, engines: list[DaskEngine]
) -> None:
    scheduler, worker = cluster.scheduler(), cluster.worker()
    engine = opened(engines, cluster.address)
    future = engine.executor.submit(perform, piece("away", presets.plain(b"away")))
    scheduler.kill()
    worker.kill()
    wait_until(lambda: engine.slots() == 0, "the loss is noticed")
    engine.halt("away")
    cluster.scheduler()
    cluster.worker()
    wait_until(future.done, "it is told")
    assert future.cancelled()


def test_a_cluster_that_is_not_ours_stays_with_none_of_our_pieces(
    cluster: DaskProcesses, engines: list[DaskEngine], tmp_path: Path
) -> None:
    scheduler, worker = cluster.scheduler(), cluster.worker()
    engine = opened(engines, cluster.address)
    gate = Gate(tmp_path, engine)
    gate.runs()
    endless = piece("left", presets.plain(b"left"))
    flying = [engine.executor.submit(perform, endless) for _ in range(3)]
    engine.close()
    assert all(future.cancelled() or future.result().stopped for future in flying)
    gate.let()
    assert scheduler.process.poll() is None
    assert worker.process.poll() is None
    with Client(f"tcp://127.0.0.1:{cluster.port}", set_as_default=False) as client:
        wait_until(lambda: not any(client.processing().values()), "nothing of ours is left")
        assert client.submit(sum, [1, 2]).result(PATIENCE_SECONDS) == 3


def test_a_piece_that_dask_gives_up_is_sent_again(
    cluster: DaskProcesses, engines: list[DaskEngine], tmp_path: Path
) -> None:
    cluster.scheduler(DASK_DISTRIBUTED__SCHEDULER__ALLOWED_FAILURES="0")
    cluster.worker()
    cluster.worker()
    engine = opened(engines, cluster.address)
    gate = Gate(tmp_path, engine)
    kill(gate.runs()[0])
    gate.runs(2)
    assert gate.open() == 0


# Who is not fit.


@pytest.fixture
def without_nonsuch(tmp_path: Path) -> dict[str, str]:
    """What makes a process of Python without this package."""
    (tmp_path / "sitecustomize.py").write_text("import sys\nsys.modules['nonsuch'] = None\n")
    return {"PYTHONPATH": str(tmp_path)}


def test_a_scheduler_needs_no_nonsuch(
    cluster: DaskProcesses, engines: list[DaskEngine], without_nonsuch: dict[str, str]
) -> None:
    cluster.scheduler(**without_nonsuch)
    cluster.worker()
    engine = opened(engines, cluster.address)
    future = engine.executor.submit(perform, piece("stock", presets.plain(b"stock"), 1000))
    assert future.result(PATIENCE_SECONDS).best == solve("stock", 1000).nonce


def test_a_cluster_that_has_no_usable_worker_from_the_start_is_not_waited_for(
    cluster, without_nonsuch, monkeypatch
):
    monkeypatch.setattr(dask_clusters, "UNUSABLE_POLLS_MAX", ENDLESS)
    cluster.scheduler()
    cluster.worker(**without_nonsuch)
    cluster.worker(**without_nonsuch)
    with pytest.raises(LocalError, match=r"the worker tcp://.* cannot search.*nonsuch.*Install"):
        solve("unfit", 10, engine=cluster.address, timeout=PATIENCE_SECONDS)


def test_a_worker_without_nonsuch_is_said_so(cluster, engines, without_nonsuch, monkeypatch):
    monkeypatch.setattr(dask_clusters, "UNUSABLE_POLLS_MAX", 2)
    cluster.scheduler()
    engine = opened(engines, cluster.address)
    cluster.worker(**without_nonsuch)
    future = engine.executor.submit(perform, piece("unfit", presets.plain(b""), 10))
    refusal = r"no usable worker.*tcp://.* cannot search.*nonsuch.*Install"
    with pytest.raises(LocalError, match=refusal):
        future.result(PATIENCE_SECONDS)
    with pytest.raises(LocalError, match=refusal):
        solve("later", 10, engine=engine, timeout=PATIENCE_SECONDS)


MASKED = Puzzle(b"masked", Mask(["abcdefghij"] * 7))

DAMAGES = {
    "Mask": "import nonsuch.work.nonce as module; del module.Mask",
    "nonsuch 0.0.9": "import nonsuch; nonsuch.__version__ = '0.0.9'",
    "Python 3.99": "import sysconfig; sysconfig.get_python_version = lambda: '3.99'",
}
"""What makes a worker like one with other versions, by a word of the reason for its refusal."""


def client_of(cluster: DaskProcesses, **options: object) -> Client:
    return Client(f"{cluster.scheme}://127.0.0.1:{cluster.port}", set_as_default=False, **options)


def refusals(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [message for message in caplog.messages if "cannot search" in message]


@pytest.mark.parametrize("reason", DAMAGES)
def test_a_bad_worker_is_named_once_and_left_out_until_it_restarts(
    cluster, engines, caplog, reason
):
    cluster.scheduler()
    engine, port = opened(engines, cluster.address), str(free_port())
    bad, address = cluster.worker("--worker-port", port), f"tcp://127.0.0.1:{port}"
    with client_of(cluster) as client:

        def tasks_of_bad() -> int:
            return client.run(lambda dask_worker: dask_worker.state.executed_count)[address]

        client.run(exec, DAMAGES[reason], {})
        first = engine.executor.submit(perform, piece("first", MASKED, 1000))
        wait_until(lambda: refusals(caplog), "the refusal")
        cluster.worker()
        assert first.result(PATIENCE_SECONDS).best == solve(MASKED, 1000).nonce
        # The bad worker is idle beside a queue, so Dask would let it steal.
        queue = [engine.executor.submit(time.sleep, 0.2) for _ in range(8)]
        outcome = search_on(engine, MASKED, range(10**6), Lowest())
        assert (outcome.proof, outcome.hashes) == (solve(MASKED, 10**6 - 1), 10**6)
        assert all(future.result(PATIENCE_SECONDS) is None for future in queue)
        assert (engine.slots(), tasks_of_bad()) == (1, 1)
    bad.kill()
    wait_until(lambda: not engine._current_session().roster.refused, "it has left")
    cluster.worker("--worker-port", port)
    wait_until(lambda: engine.slots() == 2, "it is counted again")
    (line,) = refusals(caplog)
    assert address in line
    assert reason in line


def test_a_piece_outlives_all_workers_that_it_was_meant_for(
    cluster, engines, without_nonsuch, tmp_path, caplog
):
    cluster.scheduler()
    engine = opened(engines, cluster.address)
    cluster.worker(**without_nonsuch)
    first = engine.executor.submit(perform, piece("first", MASKED, 10))
    wait_until(lambda: refusals(caplog), "the refusal")
    good = cluster.worker()
    first.result(PATIENCE_SECONDS)
    assert engine.slots() == 1
    gate = Gate(tmp_path, engine)
    gate.runs()
    good.kill()
    cluster.worker()
    assert gate.open() == 0


WATCH_BYTECODE = """
import sys
sys.loaded = []
sys.addaudithook(lambda event, values: event == "code.__new__" and sys.loaded.append(values[2]))
"""
"""Pickles make their code objects with this event, whose third value is the function's name."""

LOADED = "__import__('sys').loaded"


def own_puzzle() -> Puzzle:
    """No worker can import its class, so that is sent as bytecode, like one of `__main__`."""

    class OwnPuzzle(Puzzle):
        def rank(self, digest):
            return super().rank(digest)

    return OwnPuzzle("own")


@pytest.mark.parametrize("puzzle", [Puzzle("own"), own_puzzle()], ids=["plain", "own class"])
def test_only_a_worker_with_our_python_loads_bytecode(cluster, engines, caplog, puzzle):
    cluster.scheduler()
    engine = opened(engines, cluster.address)
    cluster.worker()
    with client_of(cluster) as client:
        (other,) = client.run(exec, DAMAGES["Python 3.99"] + WATCH_BYTECODE, {})
        client.run_on_scheduler(exec, WATCH_BYTECODE, {})
        first = engine.executor.submit(perform, piece("first", puzzle, 1000))
        wait_until(lambda: refusals(caplog) or first.done(), "the refusal")
        cluster.worker()
        assert first.result(PATIENCE_SECONDS).best == solve("own", 1000).nonce
        assert solve(puzzle, zeros=5, engine=client).nonce == solve("own", zeros=5).nonce
        assert client.run_on_scheduler(eval, LOADED, {}) == []
        assert client.run(eval, LOADED, {}, workers=[other]) == {other: []}
        client.run_on_scheduler(lambda: None)  # The watch does see bytecode.
        assert "<lambda>" in client.run_on_scheduler(eval, LOADED, {})


def test_a_scheduler_may_have_another_python(cluster, tmp_path):
    scheduler, worker = cluster.scheduler(**other_python(tmp_path)), cluster.worker()
    for puzzle in (Puzzle("own"), own_puzzle()):
        proof = solve(puzzle, 1000, engine=cluster.address, timeout=PATIENCE_SECONDS)
        assert proof.nonce == solve("own", 1000).nonce
    assert (scheduler.process.poll(), worker.process.poll()) == (None, None)


def test_a_late_worker_with_another_python_is_named_and_lives(cluster, engines, tmp_path, caplog):
    python = other_python(tmp_path)
    cluster.scheduler()
    engine = opened(engines, cluster.address)
    first = engine.executor.submit(perform, piece("late", MASKED, 1000))
    other = cluster.worker(**python)
    wait_until(lambda: refusals(caplog) or other.process.poll() is not None, "the refusal")
    cluster.worker()
    assert first.result(PATIENCE_SECONDS).best == solve(MASKED, 1000).nonce
    assert other.process.poll() is None
    assert "it has Python 3." in refusals(caplog)[0]


def test_opening_calls_no_worker(cluster, engines):
    cluster.scheduler()
    worker = cluster.worker()
    assert opened(engines, cluster.address).slots() == 1
    assert "Run out-of-band function" not in worker.log.read_text()


def test_a_silent_worker_gets_no_piece_until_it_is_back(cluster, engines, monkeypatch):
    monkeypatch.setattr(dask_clusters, "SILENT_SECONDS", SILENT_SECONDS)
    monkeypatch.setattr(pieces, "OVERDUE_SECONDS", ENDLESS)  # A lost piece would stay lost.
    cluster.scheduler()
    port = str(free_port())
    good, silent = cluster.worker("--worker-port", port), cluster.worker()
    freeze(silent.process.pid)
    with client_of(cluster) as client:

        def silence_seconds() -> float:
            workers = client.scheduler_info()["workers"].values()
            earlier, later = sorted(worker["last_seen"] for worker in workers)
            return later - earlier

        wait_until(lambda: silence_seconds() > 2 * SILENT_SECONDS, "missed heartbeats")
        for upto in (10, 100, 1000, 10**7):  # Dask gives tasks to idle workers in turn.
            proof = solve("silent", upto, engine=client, timeout=PATIENCE_SECONDS)
            assert proof == solve("silent", upto)
    engine = opened(engines, cluster.address)
    roster = engine._current_session().roster
    thaw(silent.process.pid)
    freeze(good.process.pid)
    wait_until(lambda: roster.silent == {f"tcp://127.0.0.1:{port}"}, "the other one is silent")
    assert engine.executor.submit(abs, -1).result(PATIENCE_SECONDS) == 1


def faulty_hash(message: bytes) -> bytes:
    if message == b"own 77":
        raise ImportError("a mistake of the puzzle")
    return hashlib.sha256(message).digest()


def test_an_error_of_the_puzzle_is_not_blamed_on_a_worker(cluster, engines, caplog):
    cluster.scheduler()
    cluster.worker()
    engine = opened(engines, cluster.address)
    with pytest.raises(LocalError, match="a mistake of the puzzle") as raised:
        solve(Puzzle("own ", hash=faulty_hash), 100, engine=engine)
    assert "worker" not in str(raised.value)
    assert not refusals(caplog)


# The program's own client.


def test_a_search_on_a_client_says_that_it_waits_and_uses_a_worker_that_joins(cluster, caplog):
    cluster.scheduler()
    with client_of(cluster) as client, ThreadPoolExecutor() as beside:
        search = beside.submit(solve, "join", 1000, engine=client, timeout=PATIENCE_SECONDS)
        wait_until(lambda: caplog.messages or search.done(), "the reason")
        cluster.worker()
        assert search.result() == solve("join", 1000)
    assert caplog.messages == ["the cluster has no usable worker; waiting for one to join"]
    with pytest.raises(LocalError, match="not connected"):
        solve("closed", 1000, engine=client)


def clients_so_far(client: Client) -> set[str]:
    """All that have connected to its scheduler, which logs the events of each by its id."""
    return {topic for topic in client.get_events() if topic.startswith("Client-")}


async def own_tasks() -> list[asyncio.Task[object]]:
    return [task for task in asyncio.all_tasks() if "nonsuch/search" in repr(task)]


def test_searches_of_several_threads_use_the_connection_of_their_client_and_leave_nothing(cluster):
    cluster.scheduler()
    cluster.worker()
    texts = [f"kept {number}" for number in range(6)]
    with client_of(cluster) as client, ThreadPoolExecutor(3) as beside:
        proofs = beside.map(lambda text: solve(text, zeros=4, engine=client), texts)
        assert list(proofs) == [solve(text, zeros=4) for text in texts]
        assert clients_so_far(client) == {client.id}
        wait_until(lambda: not (client.futures or client.sync(own_tasks)), "nothing is left")
        assert client.submit(abs, -1).result(PATIENCE_SECONDS) == 1


def test_a_client_searches_again_after_a_restart_and_with_a_new_scheduler(cluster):
    scheduler = cluster.scheduler()
    cluster.worker()
    with client_of(cluster, timeout=PATIENCE_SECONDS) as client:

        def search() -> int:
            return solve("hello", 999, engine=client, timeout=PATIENCE_SECONDS).nonce

        assert search() == 227
        client.restart(wait_for_workers=False)  # This ends a worker that has no nanny.
        worker = cluster.worker()
        assert search() == 227
        scheduler.kill()
        worker.kill()
        wait_until(lambda: client.status != "running", "the loss is noticed")
        with pytest.raises(LocalError, match="not connected"):
            search()
        cluster.scheduler()
        cluster.worker()
        wait_until(lambda: client.status == "running", "it is back")
        assert search() == 227


@pytest.mark.parametrize("has_worker", [True, False])
def test_a_search_ends_if_its_client_is_closed(cluster, has_worker):
    cluster.scheduler()
    if has_worker:  # Without one, no piece is in flight.
        cluster.worker()
    with client_of(cluster) as client, pytest.raises(LocalError, match="not connected"):
        solve("closed", ENDLESS, engine=client, progress=lambda _: client.close(), timeout=30)


def test_a_client_that_a_timeout_has_broken_is_named_and_the_advice_helps(cluster):
    """Dask fetches five results at once. Further calls share one request, also a cancelled one."""
    cluster.scheduler()
    cluster.worker()

    def keep_busy(client):
        for _ in range(5):
            client.sync(client._gather_semaphore.acquire)

    with Client(address := f"tcp://127.0.0.1:{cluster.port}") as client:
        wait(future := client.submit(abs, -1))
        keep_busy(client)
        with pytest.raises(TimeoutError):
            future.result(timeout=0.1)
        with pytest.raises(LocalError, match=r"a timeout of the program's own .* make a new Dask"):
            solve("hello", upto=999, engine=client, timeout=PATIENCE_SECONDS)
    with Client(address) as client:
        with pytest.raises(TimeoutError):
            wait(client.submit(abs, -2, workers=["tcp://127.0.0.1:1"]), 0.1)
        assert solve("hello", upto=999, engine=client).nonce == 227


def test_a_client_of_a_frozen_scheduler_is_not_waited_for(cluster, monkeypatch):
    scheduler = cluster.scheduler()
    with client_of(cluster) as client:
        monkeypatch.setattr(dask_clusters, "CONNECT_SECONDS", 0.2)
        monkeypatch.setattr(dask_clusters, "OPEN_SECONDS", math.inf)
        freeze(scheduler.process.pid)
        with pytest.raises(LocalError, match=r"cannot reach .* Dask client: no answer"):
            solve("frozen", 999, engine=client)
        thaw(scheduler.process.pid)
        assert client.nthreads() == {}


def test_a_search_may_block_the_loop_of_an_asynchronous_client(cluster):
    cluster.scheduler()
    cluster.worker()

    async def program() -> list[int]:
        async with client_of(cluster, asynchronous=True) as client:
            with ThreadPoolExecutor() as beside:
                in_thread = beside.submit(solve, "hello", 999, engine=client).result()
            return [in_thread.nonce, solve("hello", 999, engine=client).nonce]

    assert asyncio.run(program()) == [227, 227]


def test_a_client_with_certificates_gets_its_worker_back(tmp_path, certificates):
    with dask_processes(tmp_path, *certificates.options, scheme="tls") as cluster:
        cluster.scheduler()
        cluster.worker()
        with dask.config.set(certificates.settings):  # Later, only the client knows them.
            client = client_of(cluster)
        with client:
            assert asyncio.run(solve_async("tls", 1000, engine=client)) == solve("tls", 1000)
            with open_piece_engine(client, None, None, insecure=False) as engine:
                assert isinstance(engine, DaskEngine)
                engine.executor.submit(perform, piece("endless", Puzzle()))
                wait_until(lambda: any(client.call_stack().values()), "the piece runs")
            assert client.submit(abs, -1).result(PATIENCE_SECONDS) == 1


# Who is trusted.


def test_only_this_machine_is_reached_without_encryption(monkeypatch: pytest.MonkeyPatch) -> None:
    # `connector_for` only says how to connect: nothing is sent from here.
    for host in ("10.1.2.3", "scheduler", "[2001:db8::1]"):
        with pytest.raises(LocalError, match=r"could run code.*tls://.*--insecure"):
            connector_for(f"dask://{host}:8786", insecure=False)
    monkeypatch.setattr(dask_clusters, "CONNECT_SECONDS", 0.2)
    for host in ("127.0.0.1", "localhost", "[::1]"):
        with pytest.raises(LocalError, match="cannot reach"):
            open_dask(f"dask://{host}:1", workers=None, insecure=False)


def test_an_address_is_a_host_and_a_port() -> None:
    for address in ("dask://", "dask://:8786", "dask://host:no", "dask://h:1/x", "tls://a@b:1"):
        with pytest.raises(LocalError, match="HOST:PORT"):
            connector_for(address, insecure=True)
    for address in ("ucx://host:1", "", "dask", "dask://[::1", "dask://h:99999", "dask://h:0"):
        with pytest.raises(LocalError, match="HOST:PORT"):
            connector_for(address, insecure=True)
    with pytest.raises(LocalError) as refused:
        connector_for("dask://anna:secret@host", insecure=True)
    assert "secret" not in str(refused.value)


def test_a_number_is_a_port_of_this_machine_and_not_a_cluster_elsewhere() -> None:
    connect = connector_for("dask://8786", insecure=False)
    assert connect.args[0] == "tcp://127.0.0.1:8786"
    with pytest.raises(LocalError, match="HOST:PORT"):
        connector_for("dask://10.1:8786", insecure=True)


class Certificates:
    """Those of a cluster: one for everybody, which vouches for itself."""

    def __init__(self, folder: Path) -> None:
        folder.mkdir()
        self.certificate, self.key = folder / "dask.crt", folder / "dask.key"
        made = Security.temporary()
        self.certificate.write_text(made.tls_ca_file)
        self.key.write_text(made.tls_client_key)

    @property
    def options(self) -> list[str]:
        """For `dask scheduler` and `dask worker`."""
        shown = ["--tls-ca-file", self.certificate, "--tls-cert", self.certificate]
        return [str(each) for each in [*shown, "--tls-key", self.key]]

    @property
    def settings(self) -> dict[str, str]:
        """For a client."""
        return {
            "distributed.comm.tls.ca-file": str(self.certificate),
            "distributed.comm.tls.client.cert": str(self.certificate),
            "distributed.comm.tls.client.key": str(self.key),
        }


@pytest.fixture(scope="module")
def certificates(tmp_path_factory: pytest.TempPathFactory) -> Certificates:
    return Certificates(tmp_path_factory.mktemp("tls") / "ours")


def test_both_sides_show_certificates(
    tmp_path: Path,
    engines: list[DaskEngine],
    certificates: Certificates,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with dask_processes(tmp_path, *certificates.options, scheme="tls") as cluster:
        cluster.scheduler()
        cluster.worker()
        with dask.config.set(certificates.settings):
            engine = opened(engines, cluster.address)
            future = engine.executor.submit(perform, piece("tls", presets.plain(b"tls"), 1000))
            assert future.result(PATIENCE_SECONDS).best == solve("tls", 1000).nonce
        # A client with other certificates is not let in, and neither is one without any.
        other = Certificates(tmp_path / "other")
        with (
            dask.config.set(other.settings),
            pytest.raises(LocalError, match=r"cannot reach.*certificate"),
        ):
            open_dask(cluster.address, workers=None, insecure=False)
        monkeypatch.setattr(dask_clusters, "CONNECT_SECONDS", 0.5)
        plain = cluster.address.replace("tls://", "dask://")
        with pytest.raises(LocalError, match="cannot reach"):
            open_dask(plain, workers=None, insecure=True)
        mixed = {**other.settings, "distributed.comm.tls.ca-file": str(certificates.certificate)}
        with dask.config.set(mixed), pytest.raises(LocalError, match="cannot reach"):
            open_dask(cluster.address, workers=None, insecure=False)


def test_a_certificate_that_is_missing_has_its_setting_named(certificates: Certificates) -> None:
    settings: dict[str, str | None] = {**certificates.settings}
    variables = {
        "distributed.comm.tls.ca-file": "DASK_DISTRIBUTED__COMM__TLS__CA_FILE",
        "distributed.comm.tls.client.cert": "DASK_DISTRIBUTED__COMM__TLS__CLIENT__CERT",
    }
    for setting, variable in variables.items():
        with (
            dask.config.set({**settings, setting: None}),
            pytest.raises(LocalError, match=f"set {variable}, or {setting}"),
        ):
            connector_for("tls://scheduler:8786", insecure=False)


def test_a_certificate_that_cannot_be_read_is_said_so(
    tmp_path: Path, certificates: Certificates
) -> None:
    for setting in certificates.settings:
        missing = {**certificates.settings, setting: str(tmp_path / "missing.pem")}
        with (
            dask.config.set(missing),
            pytest.raises(LocalError, match="cannot read"),
        ):
            connector_for("tls://scheduler:8786", insecure=False)
    nonsense = tmp_path / "nonsense.pem"
    nonsense.write_text("nonsense")
    for setting in certificates.settings:
        wrong = {**certificates.settings, setting: str(nonsense)}
        with dask.config.set(wrong), pytest.raises(LocalError, match="not usable"):
            connector_for("tls://scheduler:8786", insecure=False)


def test_settings_that_want_encryption_are_heeded() -> None:
    with (
        dask.config.set({"distributed.comm.require-encryption": True}),
        pytest.raises(LocalError, match="require-encryption"),
    ):
        open_dask(NOWHERE, workers=None, insecure=True)
