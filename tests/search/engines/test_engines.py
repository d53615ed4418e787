"""One story on every engine: the right answer, whatever becomes of those who work on it."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import importlib.util
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import CancelledError
from dataclasses import replace

import pytest

from nonsuch.errors import LocalError
from nonsuch.search.engines import local
from nonsuch.search.engines.distributed_search import search_on
from nonsuch.search.engines.engine import Piece, PieceEngine, perform
from nonsuch.search.engines.factory import open_engine
from nonsuch.search.engines.local import ProcessEngine
from nonsuch.search.findings import Outcome
from nonsuch.search.halt import Halt
from nonsuch.search.progress import Progress
from nonsuch.search.searcher import search
from nonsuch.work import presets
from nonsuch.work.goals import First, Goal, Lowest, Shares
from nonsuch.work.target import Target
from tests.helpers.endings import await_end
from tests.search.engines.dask_processes import freeze, kill, patient

PUZZLE = presets.plain(b"engines ")
ENDLESS = range(2**60)
HARD, EASY = Target.from_work(2**22), Target.from_work(2**16)
"""The first nonce that meets `HARD` is in the fourth piece or later."""


@functools.cache
def searched(nonces: range, goal: Goal) -> Outcome:
    """What all engines must find: the search without one."""
    return search(PUZZLE, nonces, goal)


THREADS = "concurrent.futures:ThreadPoolExecutor"

NAMES = [THREADS, "processes", "dask"]


def engine_of(name: str) -> PieceEngine:
    if name == "dask" and importlib.util.find_spec("distributed") is None:
        pytest.skip("distributed is not installed")
    engine = open_engine(f"{name}?slots=2") if name == THREADS else open_engine(name, 2)
    assert isinstance(engine, PieceEngine)
    return engine


def patient_with(name: str) -> contextlib.AbstractContextManager[None]:
    """A cluster has limits of its own, which a busy machine would exceed."""
    has_dask = name == "dask" and importlib.util.find_spec("distributed") is not None
    return patient() if has_dask else contextlib.nullcontext()


@pytest.fixture(scope="module", params=NAMES)
def engine(request: pytest.FixtureRequest) -> Iterator[PieceEngine]:
    """One for all stories, as for all searches of a miner: none may leave it in disorder."""
    with patient_with(request.param):
        opened = engine_of(request.param)
        yield opened
        opened.close()


def test_it_has_the_slots_that_were_asked_for(engine: PieceEngine) -> None:
    assert engine.slots() == 2
    assert engine.workers() == (0 if engine.name == THREADS else 2)


def test_the_lowest_hash(engine: PieceEngine) -> None:
    nonces = range(6_000_000)
    outcome, expected = search_on(engine, PUZZLE, nonces, Lowest()), searched(nonces, Lowest())
    assert outcome.proof == expected.proof
    assert outcome.covered == expected.covered
    assert not outcome.stopped


def test_the_first_nonce_that_meets_a_target(engine: PieceEngine) -> None:
    goal = First(HARD)
    outcome, expected = search_on(engine, PUZZLE, ENDLESS, goal), searched(ENDLESS, goal)
    assert outcome.proof == expected.proof
    assert outcome.ended_early


def test_all_shares_up_to_the_first_that_ends_the_search(engine: PieceEngine) -> None:
    goal = Shares(EASY, HARD)
    outcome, expected = search_on(engine, PUZZLE, ENDLESS, goal), searched(ENDLESS, goal)
    assert outcome.proof == expected.proof
    assert outcome.shares == expected.shares


@pytest.mark.parametrize(
    "function", ["sha3_384", "scrypt:n=512,size=8", functools.partial(hashlib.blake2b, key=b"own")]
)
def test_other_functions(engine: PieceEngine, function: object) -> None:
    puzzle, nonces = replace(PUZZLE, hash=function), range(20)
    proofs = [puzzle.prove(nonce) for nonce in nonces]
    lowest = min(proofs, key=lambda proof: proof.digest)
    assert search_on(engine, puzzle, nonces, Lowest()).proof == lowest
    goal = Shares(Target(2**256 - 1), Target(lowest.rank))
    outcome = search_on(engine, puzzle, nonces, goal)
    assert (outcome.proof, outcome.shares) == (lowest, tuple(range(lowest.nonce + 1)))


def test_a_search_that_is_halted_says_what_it_has_covered(engine: PieceEngine) -> None:
    halt = Halt()

    def look(progress: Progress) -> None:
        if progress.hashes:
            halt.set()

    outcome = search_on(engine, PUZZLE, ENDLESS, Lowest(), progress=look, halt=halt)
    assert outcome.stopped
    assert outcome.proof is not None
    assert outcome.hashes == outcome.covered.total > 0
    assert any(outcome.proof.nonce in part for part in outcome.covered)


def test_a_piece_is_halted_wherever_it_runs_and_wherever_it_waits(engine: PieceEngine) -> None:
    pieces = [
        engine.executor.submit(perform, Piece("endless", PUZZLE, 0, ENDLESS.stop, Lowest()))
        for _ in range(4)
    ]
    engine.halt("endless")
    for each in pieces:
        # Two are under way and end early, by nearly all of 2**60 hashes; two have not begun.
        with contextlib.suppress(CancelledError):
            answer = each.result(60)
            assert answer.stopped
            assert answer.hashes < 2**50
    short = Piece("other", PUZZLE, 0, 1000, Lowest())
    assert engine.executor.submit(perform, short).result(60).hashes == 1000


def test_a_worker_that_is_killed_costs_nothing_but_time(engine: PieceEngine) -> None:
    if engine.name == THREADS:
        pytest.skip("there is no worker but this process")
    killed: list[int] = []

    def look(progress: Progress) -> None:
        if progress.hashes and not killed:
            killed.append(victim)
            kill(victim)

    victim = engine.executor.submit(os.getpid).result(60)
    nonces = range(30_000_000)
    outcome = search_on(engine, PUZZLE, nonces, Lowest(), progress=look)
    assert killed
    assert outcome.proof == searched(nonces, Lowest()).proof


def test_a_range_that_cannot_be_is_refused(engine: PieceEngine) -> None:
    with pytest.raises(LocalError, match="not negative"):
        search_on(engine, PUZZLE, range(-1, 5), Lowest())


@pytest.mark.parametrize("name", [THREADS, "processes"])  # test_dask.py closes a cluster.
def test_a_closed_engine_leaves_no_process(name: str) -> None:
    engine = engine_of(name)
    endless = Piece("open", PUZZLE, 0, ENDLESS.stop, Lowest())
    worker = engine.executor.submit(os.getpid).result(60)
    future = engine.executor.submit(perform, endless)
    engine.close()
    engine.close()
    assert future.done() or future.cancelled()
    if worker != os.getpid():
        await_end(worker)


# What only processes of our own have.


def test_a_frozen_process_does_not_delay_others_and_can_be_closed() -> None:
    engine = ProcessEngine(2)
    frozen = engine.executor.submit(os.getpid).result(60)
    freeze(frozen)
    stuck = [engine.executor.submit(os.getpid) for _ in range(4)]
    done = threading.Event()
    for each in stuck:
        each.add_done_callback(lambda _: done.set())
    assert done.wait(60), "the other one works"
    engine.close()
    await_end(frozen)


PARENT = """
import os, time
from nonsuch.search.engines.local import ProcessEngine
engine, workers = ProcessEngine(2), set()
while len(workers) < 2:  # One may begin much later than the other.
    workers.add(engine.executor.submit(os.getpid).result())
    time.sleep(0.01)
print(*workers, flush=True)
time.sleep(100)
"""


@pytest.mark.skipif(sys.platform != "linux", reason="it looks at processes as Linux has them")
def test_no_worker_outlives_its_parent() -> None:
    with subprocess.Popen([sys.executable, "-c", PARENT], stdout=subprocess.PIPE) as parent:
        assert parent.stdout is not None
        workers = [int(number) for number in parent.stdout.readline().split()]
        assert len(workers) == 2
        for number in workers:
            # Ctrl-C and the end of a service reach all of a group: they are the parent's business.
            os.kill(number, signal.SIGINT)
            os.kill(number, signal.SIGTERM)
        parent.kill()
    for number in workers:
        await_end(number)


@pytest.mark.posix
def test_a_forked_copy_of_the_parent_keeps_no_worker_alive() -> None:
    program = PARENT.replace("print(", "os.fork() or print(").replace(
        "time.sleep(100)", "os.read(0, 1)"
    )
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-W", "ignore", "-c", program], **pipes) as parent:
        first, second = map(int, parent.stdout.readline().split())
        parent.kill()
        await_end(first)
        await_end(second)


@pytest.mark.posix
def test_a_program_that_has_closed_its_standard_streams_has_workers() -> None:
    program = (
        "import os; from nonsuch.search.engines.local import ProcessEngine;"
        "os.closerange(0, 3); os._exit(ProcessEngine(1).submit(abs, -7).result())"
    )
    assert subprocess.run([sys.executable, "-c", program], timeout=100).returncode == 7


def test_errors_come_back_in_one_piece_or_in_words() -> None:
    engine = ProcessEngine(1)
    with pytest.raises(ZeroDivisionError):
        engine.executor.submit(divmod, 1, 0).result(60)
    with pytest.raises(LocalError, match="cannot pickle"):
        engine.executor.submit(threading.Lock).result(60)
    engine.close()
    with pytest.raises(RuntimeError):
        engine.executor.submit(os.getpid)


def test_a_process_that_always_falls_is_given_up(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(local, "LOSSES_MAX", 2)
    engine = ProcessEngine(1)
    with pytest.raises(LocalError, match="lost 3 worker processes in a row: it has ended"):
        engine.executor.submit(os._exit, 3).result(100)
    assert "starting another" in caplog.text
    assert engine.executor.submit(divmod, 7, 2).result(60) == (3, 1)
    engine.close()
