"""What an engine is, and the function that its workers run.

Threads of this process share each search (`local.ThreadEngine`). Every other engine is a standard
`concurrent.futures.Executor`, together with the number of pieces that it works on at once and a way
to stop them. Its user cuts a search into *pieces*, keeps twice as many in flight as there are
slots, and merges the answers (`distributed_search.py`). Workers run `perform`: a function of this
package with plain values as arguments, so any executor can send it to a process or machine that has
the package installed.

An answer is a claim: its user hashes its nonces again, unless the function is costly.
"""

from __future__ import annotations

import pickle
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future
from contextlib import contextmanager, nullcontext, suppress
from typing import NamedTuple, Protocol, runtime_checkable
from weakref import WeakValueDictionary

from nonsuch.errors import LocalError
from nonsuch.search.halt import Halt
from nonsuch.search.hash_cost import is_costly
from nonsuch.search.searcher import run_search
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.subprocesses.interpreters import check_python, safe_path
from nonsuch.support.subprocesses.refused_threads import refusals_explained
from nonsuch.support.system.forks import free_in_forks
from nonsuch.support.system.worker_start import spawned_as_workers, start_tracker
from nonsuch.work.goals import Goal
from nonsuch.work.puzzle import Puzzle

SLOTS_MAX = 2048
"""Slots that one engine uses. For a larger cluster, start several miners."""

HALTED_MAX = 4096
"""Halted jobs that are remembered, because some of their pieces may arrive later."""


_start_lock = free_in_forks(threading.RLock())


class Piece(NamedTuple):
    """A part of a search, for one slot. Everything in it can be pickled.

    `job` names the search that the piece belongs to, unique in a cluster. `threads` is the number
    of threads that the slot has, None for all of the machine.
    """

    job: str
    puzzle: Puzzle
    start: int
    stop: int
    goal: Goal
    threads: int | None = 1


class Answer(NamedTuple):
    """The answer to a piece: the nonces of a `nonsuch.search.findings.Outcome`.

    `proof` is the nonce that ended the piece, or its lowest. `covered` are half-open ranges,
    ascending. `digest` is that of `best`, if the function is costly.
    """

    proof: int | None
    best: int | None
    shares: tuple[int, ...]
    covered: tuple[tuple[int, int], ...]
    hashes: int
    seconds: float
    stopped: bool
    ended_early: bool
    digest: bytes = b""


class Engine(Protocol):
    """What searches for a program."""

    name: str
    """The name for people: `threads`, `processes`, `dask`, …"""

    def slots(self) -> int:
        """How many pieces it works on at once. That may change, and is 0 without workers."""

    def workers(self) -> int:
        """How many processes or machines those are; 0 if it is only this process."""

    def close(self) -> None:
        """Halt all pieces and release the workers. Safe to call twice."""


@runtime_checkable
class PieceEngine(Engine, Protocol):
    """An engine whose workers search pieces. Only `halt` may be called from any thread.

    If its workers are processes of this machine, it also has `shares_memory = True`.
    """

    executor: Executor
    """Runs `perform(piece)`. Its futures survive the loss of workers and schedulers."""

    def halt(self, job: str) -> None:
        """Stop all running pieces of this job, within about 100 ms."""


def submit_to[**P, T](
    executor: Executor, work: Callable[P, T], *args: P.args, **kwargs: P.kwargs
) -> Future[T]:
    """The result of `executor.submit`. Raises `LocalError` if that is not a future."""
    with refusals_explained(), spawning() if starts_processes(executor) else nullcontext():
        future: object = executor.submit(work, *args, **kwargs)
    if not isinstance(future, Future):
        kind, returned = type(executor).__name__, type(future).__name__
        raise LocalError(f"the executor {kind} returned {returned} instead of a future")
    return future


def starts_processes(executor: Executor) -> bool:
    """Whether it is a standard pool of processes, whose module is slow to import."""
    module = sys.modules.get("concurrent.futures.process")
    return module is not None and isinstance(executor, module.ProcessPoolExecutor)


@contextmanager
def spawning() -> Iterator[None]:
    """Let Dask or a user's executor start its processes of `multiprocessing` in this block."""
    with _start_lock, safe_path(), spawned_as_workers():
        yield


def prepare_spawning() -> None:
    """Start the helper of that package now. Later it would unblock signals, or get a wrong path."""
    check_python()
    with _start_lock, safe_path():
        start_tracker()


def can_send(engine: Engine, value: object) -> bool:
    """Whether the workers are in this process, or can import what a value needs."""
    if engine.slots() and not engine.workers():
        return True
    with suppress(Exception):  # Foreign code may raise anything.
        return b"__main__" not in pickle.dumps(value)
    return False


def check_sendable(engine: Engine, puzzle: Puzzle) -> None:
    """Raise `LocalError` for a function of the program's own that no worker could import."""
    if isinstance(puzzle.hash, str) or can_send(engine, puzzle.hash):
        return
    raise LocalError(
        f"the engine {engine.name} cannot send the function {puzzle.function.name} to its workers:"
        " search with threads, or define the function in a module that the workers can import"
    )


def job_of(arguments: tuple[object, ...]) -> str:
    """The job of the piece that a call is for; empty if it is not for a piece."""
    first = arguments[0] if arguments else None
    return first.job if isinstance(first, Piece) else ""


def reason_of(error: BaseException) -> str:
    """An error of foreign code as a text: its type, and its message if it has one."""
    text = str(error)
    return f"{type(error).__name__}: {text}" if text else type(error).__name__


# In the worker.


_lock = free_in_forks(threading.Lock())
_flags = WeakValueDictionary[str, Halt]()
"""The flag of each job that this process searches a piece of."""
_halted = BoundedDict[str, Halt](HALTED_MAX)
"""This keeps the flags of halted jobs, so that pieces that begin later are halted too."""


def _halt_flag_of(job: str) -> Halt:
    with _lock:
        return _flags.setdefault(job, Halt())


def perform(piece: Piece) -> Answer:
    """Search a piece, in the process and thread that this is called in.

    Raises `LocalError` as `search` does.
    """
    nonces = range(piece.start, piece.stop)
    halt = _halt_flag_of(piece.job)
    outcome = run_search(piece.puzzle, nonces, piece.goal, threads=piece.threads, halt=halt)
    return Answer(
        proof=None if outcome.proof is None else outcome.proof.nonce,
        best=None if outcome.best is None else outcome.best.nonce,
        shares=outcome.shares,
        covered=tuple((part.start, part.stop) for part in outcome.covered),
        hashes=outcome.hashes,
        seconds=outcome.seconds,
        stopped=outcome.stopped,
        ended_early=outcome.ended_early,
        digest=outcome.best.digest if outcome.best and is_costly(piece.puzzle) else b"",
    )


def halt_here(*jobs: str) -> None:
    """Stop the pieces of these jobs that run in this process, and those that come later."""
    for job in jobs:
        flag = _halt_flag_of(job)
        with _lock:
            _halted[job] = flag
        flag.set()
