"""The processors of this machine, used by threads of this process or by separate processes.

Threads are the default and faster: the kernel releases Python's interpreter lock, and all threads
share the compiled code. Use processes if a crash of the search must not end the program.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import os
import threading
from collections import OrderedDict
from collections.abc import Callable
from concurrent import futures
from concurrent.futures import Executor, Future
from dataclasses import dataclass, field

from nonsuch.search.choice import threads_or_default
from nonsuch.search.code_loader import load_kernel
from nonsuch.search.engines.engine import HALTED_MAX, halt_here, job_of
from nonsuch.search.engines.resilient_executor import LOSSES_MAX
from nonsuch.search.findings import Outcome
from nonsuch.search.gpus import Gpus
from nonsuch.search.halt import Halt
from nonsuch.search.progress import Progress
from nonsuch.search.searcher import Searcher
from nonsuch.search.segments import warn_of_slow_way
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.subprocesses import refused_threads
from nonsuch.support.subprocesses.executor import WorkerPool, settle
from nonsuch.support.subprocesses.worker import CallReply, Worker, send_note
from nonsuch.work.goals import Goal
from nonsuch.work.puzzle import Puzzle

SEARCHES_MAX = 4
"""Searches of one core on threads: one runs, one is about to end, and two to spare."""

NO_PROGRESS = Progress(hashes=0, total=0, seconds=0.0, best=None)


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
        refused_threads.start_if_allowed(threading.Thread(target=load_kernel, name="nonsuch-load"))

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
    searcher: Searcher | None = None

    def run(self, make: Callable[[], Searcher]) -> Outcome:
        """Search to the end, in the calling thread."""
        self.searcher = make()
        return self.searcher.run(lambda _progress: None)  # A watched search starts threads sooner.

    def snapshot(self) -> Progress:
        """The progress of the search at this moment."""
        return NO_PROGRESS if self.searcher is None else self.searcher.snapshot()


class ThreadSearches:
    """Searches that use `threads` threads of this process each, and these GPUs.

    It has the methods of `PieceDispatcher`. Up to `SEARCHES_MAX` searches share the processors, and
    one more thread waits for each of them. If all these threads are taken, or the system refuses
    another, the next search waits here.
    """

    def __init__(self, threads: int | None = None, gpus: Gpus | None = None) -> None:
        self._searcher = functools.partial(Searcher, threads=threads, gpus=gpus)
        self._halt = Halt()
        # A cancelled search leaves nothing here, though the pool still has a call for it.
        self._waiting: OrderedDict[Future[Outcome], Callable[[], Outcome]] = OrderedDict()
        self._has_thread = False

    @functools.cached_property
    def _pool(self) -> Executor:
        """A client needs none, and after the end of the main thread Python makes none."""
        return futures.ThreadPoolExecutor(SEARCHES_MAX, thread_name_prefix="nonsuch-node")

    def start(self, puzzle: Puzzle, nonces: range, goal: Goal) -> ThreadSearch:
        """Begin a search. Raises `ThreadsRefused` if the system starts no thread for it."""
        search = ThreadSearch(Halt(self._halt))
        make = functools.partial(self._searcher, puzzle, nonces, goal, halt=search.halt)
        self._waiting[search.outcome] = functools.partial(search.run, make)
        search.outcome.add_done_callback(functools.partial(self._on_search_done, search.halt))
        try:
            with refused_threads.refusals_explained():
                self._pool.submit(self._run_next_search)
        except refused_threads.ThreadsRefused:
            if not self._has_thread:
                search.outcome.cancel()
                raise
            # The pool has kept the call, for a thread that it has.
        self._has_thread = True
        return search

    def _run_next_search(self) -> None:
        with contextlib.suppress(KeyError):  # It was cancelled.
            settle(*self._waiting.popitem(last=False))

    def _on_search_done(self, halt: Halt, outcome: Future[Outcome]) -> None:
        self._waiting.pop(outcome, None)
        halt.set()

    def review(self) -> None:
        """See `PieceDispatcher.review`. No search is repeated here."""

    def close(self) -> None:
        """Stop all searches, and wait some milliseconds until their threads have ended."""
        self._waiting.clear()
        self._halt.set()
        if self._has_thread:
            self._pool.shutdown()


# Processes.


class ProcessEngine(WorkerPool):
    """`processes` processes with one thread each; by default as many as processors.

    Raises `LocalError` for an invalid number.
    """

    name = "processes"
    shares_memory = True

    def __init__(self, processes: int | None = None) -> None:
        self.executor: Executor = self
        self._halted = BoundedDict[str, None](HALTED_MAX)
        self._jobs: dict[Worker, str] = {}
        """The job of each worker's call. A worker is sent only the halt of this job, and once:
        so the pipe of a frozen worker never fills up."""
        super().__init__(threads_or_default(processes), _prepare_worker, LOSSES_MAX)

    def workers(self) -> int:
        """One per slot."""
        return self.slots()

    def halt(self, job: str) -> None:
        """Stop all pieces of this job."""
        with self._lock:
            self._halted[job] = None
            for worker in [*self._jobs]:
                self._stop_if_halted(worker)

    def _stop_if_halted(self, worker: Worker) -> None:
        if self._jobs[worker] in self._halted:
            worker.interrupt(functools.partial(halt_here, self._jobs.pop(worker)))

    def _call_worker(self, worker: Worker, call: functools.partial[object]) -> CallReply:
        with self._lock:
            self._jobs[worker] = job_of(call.args)
            self._stop_if_halted(worker)
        try:
            return super()._call_worker(worker, call)
        finally:
            with self._lock:
                self._jobs.pop(worker, None)

    def _on_worker_note(self, note: object) -> None:
        warn_of_slow_way(str(note))


def _prepare_worker() -> None:
    """In a worker: load the kernel, or report to the parent why that fails."""
    os.dup2(2, 1)  # Standard output is for the parent's results.
    logging.disable()  # The parent logs everything once.
    if reason := load_kernel():
        send_note(reason)
