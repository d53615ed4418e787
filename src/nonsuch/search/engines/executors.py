"""A user's own executor as an engine: `module:callable`.

The callable gets no arguments and returns an engine, or any standard executor: a pool of threads or
processes, or one of MPI, Ray or Parsl. The executor must be able to send a function of this
package, with plain values, to a worker where the package is installed. If an executor breaks, the
callable is called again to make a new one.

A standard executor cannot stop a call, so halted jobs are files. Each piece is sent with the path
of a folder. While it runs, a thread in the worker looks fifty times a second whether the folder has
a file with the name of its job. On another machine the folder does not exist, and a piece runs to
its end.

The folder also has a file `.open`. Without it all jobs are halted, and pieces that begin later too.
"""

from __future__ import annotations

import functools
import importlib
import logging
import os
import re
import shutil
import sys
import tempfile
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import BrokenExecutor, Executor, Future
from contextlib import suppress
from pathlib import Path
from typing import cast

from nonsuch.errors import LocalError
from nonsuch.search.engines import engine
from nonsuch.search.engines.engine import SLOTS_MAX, Answer, Piece, PieceEngine, reason_of
from nonsuch.search.engines.resilient_executor import ResilientExecutor, process_killer
from nonsuch.support.subprocesses.interpreters import has_python
from nonsuch.support.subprocesses.refused_threads import start_if_allowed
from nonsuch.support.system.greenlets import has_green_pipes

CLOSE_SECONDS = 5.0
"""How long an executor may take to end after a halt; one of its processes may be frozen."""

_FORM = re.compile(r"([\w.]+):([\w.]+)(?:\?slots=(\d{1,9}))?")


_log = logging.getLogger(__name__)

POLL_SECONDS = 0.02
"""How often a worker looks; this costs a tenth of a percent of a processor."""

OPEN = ".open"


class ExecutorEngine:
    """An engine of executors: `first`, and if it breaks, those that `make` makes.

    `slots` is the number of pieces that it works on at once. With None it is read from the
    executor; raises `LocalError` if the executor does not have it.
    """

    def __init__(
        self, name: str, first: Executor, make: Callable[[], Executor], slots: int | None = None
    ) -> None:
        self.name = name
        self._slots = _slots_or_raise(name, first) if slots is None else slots
        real = first.executor if isinstance(first, _BorrowedExecutor) else first
        module = sys.modules.get("concurrent.futures.thread")  # Its import needs the main thread.
        self._workers = 0 if module and isinstance(real, module.ThreadPoolExecutor) else self._slots
        self.shares_memory = engine.starts_processes(real)
        self._halts = HaltFolder()
        unused = [first]
        self._resilient = ResilientExecutor(
            lambda: unused.pop() if unused else make(), (BrokenExecutor,), f"the executor {name}"
        )
        self.executor: Executor = _HaltableExecutor(self._resilient, self._halts.path)

    def slots(self) -> int:
        """The number that was given, or that of the executor."""
        return self._slots

    def workers(self) -> int:
        """One per slot; 0 for threads of this process."""
        return self._workers

    def halt(self, job: str) -> None:
        """Stop all pieces of this job on this machine; those elsewhere run to their end."""
        self._halts.halt(job)

    def close(self) -> None:
        """Halt all pieces, and wait up to `CLOSE_SECONDS` for the executor. Safe to call twice."""
        self._halts.halt_all()
        executor = self._resilient.executor
        kill = process_killer(executor)
        shutdown = functools.partial(self._resilient.shutdown, cancel_futures=True)
        if not _finishes_within(CLOSE_SECONDS, shutdown):
            killed = kill()
            if executor is not None:
                executor.shutdown(wait=False, cancel_futures=True)
            left = f"killed its {killed} processes" if killed else "it may still run"
            _log.warning("the executor %s did not end in time: %s", self.name, left)
        self._halts.close()


class _HaltableExecutor(Executor):
    """Sends pieces to another executor, with the path of the folder that may halt them."""

    def __init__(self, executor: Executor, path: str) -> None:
        self._executor = executor
        self._path = path

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        if fn is engine.perform:
            piece = cast(Piece, args[0])
            return cast("Future[T]", self._executor.submit(perform_watched, self._path, piece))
        return self._executor.submit(fn, *args, **kwargs)


class _BorrowedExecutor(Executor):
    """An executor of the program, which its `shutdown` leaves open."""

    def __init__(self, executor: Executor) -> None:
        self.executor = executor

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        return engine.submit_to(self.executor, fn, *args, **kwargs)


def borrow_executor(source: object) -> ExecutorEngine:
    """An engine of the program's own executor. Raises `LocalError` for all else."""
    name = type(source).__name__
    if not isinstance(source, Executor):
        raise LocalError(
            f'engine must be a name such as "processes", an Executor or a Dask client, not {name}'
        )
    slots = _declared_slots(source)
    if slots is None:
        raise LocalError(
            f"the executor {name} does not say how many pieces it works on at once: set its"
            " attribute, as in executor.slots = 8"
        )

    def make() -> Executor:
        raise LocalError("it is broken; pass a new one")

    return ExecutorEngine(name, _BorrowedExecutor(source), make, slots)


def _finishes_within(seconds: float, work: Callable[[], None]) -> bool:
    """Call `work` in its own thread, and return whether it ended within this time."""
    thread = threading.Thread(target=work, name="nonsuch-close", daemon=True)
    if not start_if_allowed(thread):
        return False
    thread.join(seconds)
    return not thread.is_alive()


def has_lost_threads(executor: object) -> bool:
    """In a fork, a standard executor or a Dask client accepts calls and never answers."""
    loop = getattr(getattr(executor, "loop", None), "asyncio_loop", None)
    if thread_id := getattr(loop, "_thread_id", None):
        return all(thread.ident != thread_id for thread in threading.enumerate())
    threads = getattr(executor, "_threads", None)
    if not isinstance(threads, set):
        threads = {getattr(executor, "_executor_manager_thread", None)}
    return any(thread and not thread.is_alive() for thread in threads.copy())


def _declared_slots(executor: Executor) -> int | None:
    for attribute in ("slots", "max_workers", "_max_workers"):
        slots = getattr(executor, attribute, None)
        if isinstance(slots, int) and 1 <= slots <= SLOTS_MAX:
            return slots
    return None


def _slots_or_raise(name: str, executor: Executor) -> int:
    if slots := _declared_slots(executor):
        return slots
    raise LocalError(
        f"the executor of {name} does not say how many pieces it works on at once; add the number:"
        f" {name}?slots=8"
    )


def open_custom_engine(name: str) -> PieceEngine:
    """The engine at `module:callable` or `module:callable?slots=N`.

    Raises `LocalError` if the module or callable is missing, or does not make an engine.
    """
    form = _FORM.fullmatch(name)
    if form is None:
        raise LocalError(
            f"{name[:80]!r} is not an engine: use MODULE:CALLABLE or MODULE:CALLABLE?slots=N"
        )
    slots = None if form[3] is None else int(form[3])
    if slots is not None and not 1 <= slots <= SLOTS_MAX:
        raise LocalError(f"{name}: slots must be 1 to {SLOTS_MAX}")
    where = f"{form[1]}:{form[2]}"
    make = _import_factory(where, form[1], form[2])
    created = _call_factory(where, make)
    try:
        return _wrap_as_engine(where, created, make, slots)
    except LocalError:
        _close_quietly(created)
        raise


def _wrap_as_engine(
    where: str, created: PieceEngine | Executor, make: Callable[[], object], slots: int | None
) -> PieceEngine:
    if isinstance(created, Executor):
        return ExecutorEngine(where, created, lambda: _recreate_executor(where, make), slots)
    if slots is not None:
        raise LocalError(f"{where} knows its own slots; leave out ?slots={slots}")
    executor: object = created.executor
    if not isinstance(executor, Executor):
        kind = type(executor).__name__
        raise LocalError(f"the engine of {where} has {kind} in place of an executor")
    return created


def _close_quietly(created: PieceEngine | Executor) -> None:
    """Close a refused engine, because its threads could keep this process from ending."""
    with suppress(Exception):
        if isinstance(created, Executor):
            created.shutdown(wait=False, cancel_futures=True)
        else:
            created.close()


def _import_factory(where: str, module: str, name: str) -> Callable[[], object]:
    if os.getcwd() not in sys.path and "" not in sys.path:  # noqa: PTH109  # as sys.path has it
        sys.path.append(os.getcwd())  # noqa: PTH109  # At the end, so that it hides no module.
    try:
        target: object = importlib.import_module(module)
    except ModuleNotFoundError as error:
        raise LocalError(f"{where}: there is no module {error.name!r}") from None
    except (Exception, SystemExit) as error:  # the user's code
        raise LocalError(f"{where}: {module} cannot be imported: {reason_of(error)}") from error
    for part in name.split("."):
        if not hasattr(target, part):
            raise LocalError(f"{where}: {module} has no {name!r}")
        target = getattr(target, part)
    if not callable(target):
        raise LocalError(f"{where}: it is {type(target).__name__} and cannot be called")
    return target


def _call_factory(where: str, make: Callable[[], object]) -> PieceEngine | Executor:
    if "multiprocessing" in sys.modules and has_python() and not has_green_pipes():
        engine.prepare_spawning()
    try:
        created = make()
    except (Exception, SystemExit) as error:  # the user's code
        raise LocalError(f"{where} raised {reason_of(error)}") from error
    if isinstance(created, Executor | PieceEngine):
        return created
    kind = type(created).__name__
    raise LocalError(f"{where} returned {kind}, neither an engine nor an executor")


def _recreate_executor(where: str, make: Callable[[], object]) -> Executor:
    created = _call_factory(where, make)
    if isinstance(created, Executor):
        return created
    raise LocalError(f"{where} returned an executor first, and then an engine")


class HaltFolder:
    """The engine's side of the folder at `path`. `halt` may be called from any thread."""

    def __init__(self) -> None:
        self.path = tempfile.mkdtemp(prefix="nonsuch-halts-")
        Path(self.path, OPEN).touch()
        self._files: deque[Path] = deque()
        self._lock = threading.Lock()

    def halt(self, job: str) -> None:
        """Halt this job in all workers."""
        file = Path(self.path, job)
        with self._lock, suppress(FileNotFoundError):  # The engine was closed.
            file.touch()
            self._files.append(file)
            if len(self._files) > engine.HALTED_MAX:
                self._files.popleft().unlink(missing_ok=True)

    def halt_all(self) -> None:
        """Halt every job in all workers."""
        Path(self.path, OPEN).unlink(missing_ok=True)

    def close(self) -> None:
        """Delete the folder, once all pieces have ended. Safe to call twice."""
        with self._lock:
            shutil.rmtree(self.path, ignore_errors=True)


# In the worker.


def perform_watched(folder: str, piece: Piece) -> Answer:
    """`perform`, halted by a file in `folder` if that exists on this machine."""
    if not os.path.isdir(folder):  # noqa: PTH112  # any text may come here
        return engine.perform(piece)
    over = threading.Event()
    watch = functools.partial(_poll_halt_folder, folder, piece.job, over)
    start_if_allowed(threading.Thread(target=watch, name="nonsuch-halts", daemon=True))
    try:
        return engine.perform(piece)
    finally:
        over.set()


def _poll_halt_folder(folder: str, job: str, over: threading.Event) -> None:
    """Halt a job when the engine says so, unless its piece is `over` before."""
    halted, is_open = Path(folder, job), Path(folder, OPEN)
    while is_open.exists() and not halted.exists():
        if over.is_set():  # After a last look: the job's next piece may find no folder.
            return
        over.wait(POLL_SECONDS)
    engine.halt_here(job)
