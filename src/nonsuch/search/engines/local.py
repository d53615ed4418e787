"""The processors of this machine, used by threads of this process or by separate processes.

Threads are the default and faster: the kernel releases Python's interpreter lock, and all threads
share the compiled code. Use processes if a crash of the search must not end the program.

Each process of a `ProcessEngine` belongs to a thread here, which gives it one call at a time and
waits (`worker.py`). If a process is killed, only its own piece is lost: the thread starts another
process and sends the same call again. A frozen process delays no other. A standard
`ProcessPoolExecutor` would break as a whole, and cannot even be closed with a frozen process.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import pickle
import queue
import subprocess
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Container
from concurrent.futures import Executor, Future, InvalidStateError, ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import NamedTuple, ParamSpec, TypeVar, cast

from nonsuch.basics.recent import Recent
from nonsuch.errors import LocalError
from nonsuch.search.engines import worker
from nonsuch.search.engines.engine import HALTED_MAX, job_of
from nonsuch.search.engines.reopening import LOSSES_MAX
from nonsuch.search.gpus import Gpus
from nonsuch.search.halt import Halt
from nonsuch.search.machine import (
    ThreadsRefused,
    refusal,
    refusals_told,
    start_if_allowed,
    tell_of_fewer,
)
from nonsuch.search.progress import Progress
from nonsuch.search.ready import load_kernel
from nonsuch.search.searcher import Outcome, search, threads_or_default
from nonsuch.search.segments import notify_once
from nonsuch.search.workers import end_worker, start_worker
from nonsuch.work.goals import Goal
from nonsuch.work.puzzle import Puzzle

SEARCHES_MAX = 4
"""Searches of one core on threads: one runs, one is about to end, and two to spare."""

NO_PROGRESS = Progress(hashes=0, total=0, seconds=0.0, best=None)

RETRY_SECONDS = 0.1
"""How long to wait after a second loss in a row before a process is started again."""

LOST = "lost a worker process, starting another: %s"

P = ParamSpec("P")
T = TypeVar("T")

_log = logging.getLogger(__name__)


# Threads.


class ThreadEngine:
    """Threads of this process. `threads` defaults to the number of processors that it may use.

    With 0 threads, `gpus` search alone; otherwise they search too. The search code is loaded in the
    background, so that the first search need not wait for it.

    Raises `LocalError` for an invalid number of threads.
    """

    name = "threads"

    def __init__(self, threads: int | None = None, gpus: Gpus | None = None) -> None:
        self.gpus = gpus
        self.threads = 0
        if threads == 0 and gpus is not None:
            self.name = "gpu"
        else:
            self.threads = threads_or_default(threads)
        # Not a daemon: an interpreter that exits under a running compiler would crash.
        start_if_allowed(threading.Thread(target=load_kernel, name="nonsuch-load"))

    def slots(self) -> int:
        """One per thread, and one for GPUs that search alone."""
        return max(1, self.threads)

    def workers(self) -> int:
        """0: there is only this process."""
        return 0

    def close(self) -> None:
        """See `Engine`. There is nothing to close: `ThreadSearches` has the threads."""


@dataclass(eq=False)
class ThreadSearch:
    """One search, made by `ThreadSearches.start`. Cancel its `outcome` to end it."""

    halt: Halt
    outcome: Future[Outcome] = field(default_factory=Future)
    progress: Progress = NO_PROGRESS

    def show(self, progress: Progress) -> None:
        """Keep the latest progress."""
        self.progress = progress

    def snapshot(self) -> Progress:
        """The progress of the search."""
        return self.progress


class ThreadSearches:
    """Searches that use `threads` threads of this process each, and these GPUs.

    It has the methods of `spread.Spreader`. Up to `SEARCHES_MAX` searches share the processors, and
    one more thread waits for each of them. If all these threads are taken, or the system refuses
    another, the next search waits here.
    """

    def __init__(self, threads: int | None = None, gpus: Gpus | None = None) -> None:
        self._search = functools.partial(search, threads=threads, gpus=gpus)
        self._halt = Halt()
        # A cancelled search leaves nothing here, though the pool still has a call for it.
        self._waiting: OrderedDict[Future[Outcome], Callable[[], Outcome]] = OrderedDict()
        self._pool = ThreadPoolExecutor(SEARCHES_MAX, thread_name_prefix="nonsuch-node")
        self._has_thread = False

    def start(self, puzzle: Puzzle, nonces: range, goal: Goal) -> ThreadSearch:
        """Begin a search. Raises `ThreadsRefused` if the system starts no thread for it."""
        begun = ThreadSearch(Halt(self._halt))
        self._waiting[begun.outcome] = functools.partial(
            self._search, puzzle, nonces, goal, halt=begun.halt, progress=begun.show
        )
        begun.outcome.add_done_callback(functools.partial(self._over, begun.halt))
        try:
            with refusals_told():
                self._pool.submit(self._run_next)
        except ThreadsRefused:
            if not self._has_thread:
                begun.outcome.cancel()
                raise
            # The pool has kept the call, for a thread that it has.
        self._has_thread = True
        return begun

    def _run_next(self) -> None:
        with contextlib.suppress(KeyError):  # It was cancelled.
            _settle(*self._waiting.popitem(last=False))

    def _over(self, halt: Halt, outcome: Future[Outcome]) -> None:
        self._waiting.pop(outcome, None)
        halt.set()

    def review(self) -> None:
        """See `Spreader.review`. No search is repeated here."""

    def close(self) -> None:
        """Stop all searches, and wait some milliseconds until their threads have ended."""
        self._waiting.clear()
        self._halt.set()
        self._pool.shutdown()


def _settle(future: Future[T], work: Callable[[], T]) -> None:
    """Set the result or the error of `work` in a future, unless that was cancelled."""
    if future.cancelled():
        return
    with contextlib.suppress(InvalidStateError):  # It was cancelled meanwhile.
        try:
            result = work()
        except BaseException as error:  # noqa: BLE001  # raised where the result is asked for
            future.set_exception(error)
        else:
            future.set_result(result)


# Processes.


class _Call(NamedTuple):
    """A call, its future, and the job whose piece it searches; empty if it is not a piece."""

    work: Callable[[], object]
    job: str
    future: Future[object]


class ProcessEngine(Executor):
    """`processes` processes with one thread each; by default as many as processors.

    If the system refuses threads, there are fewer; if it refuses all, this raises `ThreadsRefused`.
    Raises `LocalError` for an invalid number.
    """

    name = "processes"
    shares_memory = True

    def __init__(self, processes: int | None = None) -> None:
        self.executor: Executor = self
        self._calls: queue.SimpleQueue[_Call | None] = queue.SimpleQueue()
        self._halted = Recent[str, None](HALTED_MAX)
        self._lock = threading.Lock()
        self._closed = False
        self._processes: dict[threading.Thread, _Process] = {}
        with self._lock:  # A thread that gives up waits until `_size` is known.
            for number in range(threads_or_default(processes)):
                process = _Process(self._halted)
                thread = threading.Thread(
                    target=self._serve, args=(process,), name=f"nonsuch-slot-{number}", daemon=True
                )
                if not self._processes:
                    with refusals_told():
                        thread.start()
                elif not start_if_allowed(thread):
                    break
                self._processes[thread] = process
            self._size = len(self._processes)

    def slots(self) -> int:
        """One per process."""
        return self._size

    def workers(self) -> int:
        """One per slot."""
        return self._size

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Have `fn(*args, **kwargs)` called in the next process that is free."""
        future: Future[T] = Future()
        work = functools.partial(fn, *args, **kwargs)
        with self._lock:
            if self._closed:
                raise RuntimeError("this engine was closed")
            self._calls.put(_Call(work, job_of(args), cast("Future[object]", future)))
        return future

    def _serve(self, process: _Process) -> None:
        """Give one process its calls."""
        try:
            process.open()
        except ThreadsRefused as reason:
            if self._gives_up(reason):
                return
        while (call := self._calls.get()) is not None:
            if call.future.set_running_or_notify_cancel():
                _settle(call.future, functools.partial(process.carry_out, call))

    def _gives_up(self, reason: ThreadsRefused) -> bool:
        """Leave the work to the other processes, unless this is the last one."""
        with self._lock:
            if self._size == 1:
                return False
            self._size -= 1
        tell_of_fewer(reason)
        return True

    def halt(self, job: str) -> None:
        """Stop all pieces of this job."""
        with self._lock:
            self._halted[job] = None
        for process in self._processes.values():
            process.halt(job)

    def close(self) -> None:
        """Stop all calls, which then fail, and wait for the processes. Safe to call twice."""
        with self._lock:
            self._closed = True
        for process in self._processes.values():
            process.close()
        for _ in self._processes:
            self._calls.put(None)
        for thread in self._processes:
            thread.join()


class _Lost(Exception):
    """The process is gone, or its reply is invalid."""


class _Process:
    """A process, which is replaced if it is lost. One thread opens it and sends it calls."""

    def __init__(self, halted: Container[str]) -> None:
        self._lock = threading.Lock()
        self._process: subprocess.Popen[bytes] | None = None
        self._halted = halted
        self._job: str | None = None
        """The job of the call that the process has. Only then it is told of halted jobs."""
        self._closed = False

    def open(self) -> None:
        """Start the process. Raises only `ThreadsRefused`: the first call tries again."""
        try:
            self._started()
        except _Lost as reason:
            if not self._closed:
                _log.warning(LOST, reason)

    def carry_out(self, call: _Call) -> object:
        """Send the call to the process, and if that is lost, to the next one.

        Raises what the call raises, and `LocalError` if the engine is closed meanwhile or too many
        processes are lost in a row.
        """
        reply = self._answered(pickle.dumps(call.work), call.job)
        if reply.error is not None:
            raise reply.error
        return reply.result

    def _answered(self, data: bytes, job: str) -> worker.Reply:
        losses = 0
        while True:
            try:
                return self._asked(data, job)
            except (_Lost, ThreadsRefused) as reason:
                losses += 1
                if self._closed:
                    raise LocalError("the engine was closed") from None
                if losses > LOSSES_MAX:
                    told = f"lost {losses} worker processes in a row: {reason}"
                    raise LocalError(told) from None
                _log.warning(LOST, reason)
            if losses > 1:
                time.sleep(RETRY_SECONDS)

    def _asked(self, data: bytes, job: str) -> worker.Reply:
        process = self._started()
        assert process.stdin is not None
        try:
            process.stdin.write(data)
            process.stdin.flush()
            with self._lock:
                # From here on only names of halted jobs are written to the pipe: they always fit.
                self._job = job
                if job in self._halted:
                    self._say_halted(process, job)
            return self._heard(process)
        except (OSError, ValueError) as error:  # ValueError if `close` came first
            raise self._lost(process, str(error)) from None
        finally:
            with self._lock:
                self._job = None

    def _heard(self, process: subprocess.Popen[bytes]) -> worker.Reply:
        assert process.stdout is not None
        try:
            reply = pickle.load(process.stdout)
        except EOFError:
            raise self._lost(process, "it has ended") from None
        except Exception as error:  # noqa: BLE001  # half a pickle may raise anything
            raise self._lost(process, str(error)) from None
        assert isinstance(reply, worker.Reply)
        return reply

    def halt(self, job: str) -> None:
        """Stop the current call if it is for this job."""
        with self._lock:
            if job == self._job and self._process is not None:
                self._say_halted(self._process, job)

    def _say_halted(self, process: subprocess.Popen[bytes], job: str) -> None:
        assert process.stdin is not None
        with contextlib.suppress(OSError, ValueError):  # `_heard` notices a lost process.
            pickle.dump(job, process.stdin)
            process.stdin.flush()

    # The process itself.

    def _started(self) -> subprocess.Popen[bytes]:
        """The running process, or a new one once it is ready."""
        with self._lock:
            if self._process is not None:
                return self._process
            if self._closed:
                raise _Lost
            try:
                process = self._process = start_worker(worker.__name__)
            except BlockingIOError:
                raise refusal() from None
            except OSError as error:
                raise _Lost(f"cannot start a process: {error.strerror}") from None
        missing = self._heard(process)
        if missing.error is not None:
            self._lost(process, "")
            raise missing.error
        if isinstance(missing.result, str):
            notify_once(missing.result)
        return process

    def _lost(self, process: subprocess.Popen[bytes], reason: str) -> _Lost:
        with self._lock:
            self._process = None
        end_worker(process)
        return _Lost(reason)

    def close(self) -> None:
        """End the process, and the current call with it. Safe to call twice."""
        with self._lock:
            self._closed = True
            process, self._process = self._process, None
        if process is not None:
            end_worker(process)
