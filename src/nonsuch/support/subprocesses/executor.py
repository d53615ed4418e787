"""An executor of worker processes, for the engine `processes`, studies and `simulate`.

Each worker belongs to a thread here, its *slot*, which gives it one call at a time and waits. If a
worker is lost, the thread starts another one and sends the same call again. A frozen worker delays
no other. A standard `ProcessPoolExecutor` would break as a whole, cannot even be closed with a
frozen process, and has at most 61 processes on Windows.
"""

from __future__ import annotations

import contextlib
import logging
import os
import queue
import threading
from collections.abc import Callable
from concurrent.futures import Executor, Future, InvalidStateError
from functools import partial
from typing import cast

from nonsuch.support.subprocesses import refused_threads
from nonsuch.support.subprocesses.interpreters import check_python
from nonsuch.support.subprocesses.refused_threads import ThreadsRefused
from nonsuch.support.subprocesses.worker import Call, CallReply, Worker, WorkerLost
from nonsuch.support.system.interruptible_waits import result_of

REPEATS_MAX = 2
"""How often a call is sent again. If it ends three workers, the call itself is the likely cause."""

RETRY_SECONDS = 0.1
"""How long to wait after a second loss in a row before a process is started again."""

LOSS_MESSAGE = "lost a worker process, starting another: %s"


_log = logging.getLogger(__name__)


class WorkerPool(Executor):
    """`count` workers, each of which calls `prepare` first. `close` ends them.

    If the system refuses threads, processes or files, there are fewer. If it refuses all threads,
    this raises `ThreadsRefused`.
    """

    def __init__(self, count: int, prepare: Call = int, repeats_max: int = REPEATS_MAX) -> None:
        check_python()
        self._prepare, self._repeats_max = partial(prepare), repeats_max
        self._calls = queue.SimpleQueue[tuple[Future[object], partial[object]] | None]()
        self._owner = os.getpid()
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._workers: dict[int, Worker] = {}
        self._starts: dict[threading.Thread, Future[None]] = {}
        count = refused_threads.workers_possible(count)
        try:
            with self._lock:  # A thread that gives up waits until `_size` is known.
                self._size = 0
                while self._size < count and self._start_slot_thread(self._size):
                    self._size += 1
        except KeyboardInterrupt:
            self.close()
            raise

    def _start_slot_thread(self, slot: int) -> bool:
        start: Future[None] = Future()
        name = f"nonsuch-slot-{slot}"
        thread = threading.Thread(target=self._run_slot, args=(slot, start), name=name, daemon=True)
        if slot == 0:
            with refused_threads.refusals_explained():
                thread.start()
        elif not refused_threads.start_if_allowed(thread):
            return False
        self._starts[thread] = start
        return True

    def slots(self) -> int:
        """How many calls run at the same time."""
        return self._size

    def wait_until_ready(self) -> None:
        """Wait for the start of all workers. Raises the error of `prepare`, or `WorkerLost`."""
        for start in self._starts.values():
            result_of(start)
        result_of(self.submit(int))

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Have `fn(*args, **kwargs)` called in the next worker that is free.

        The future fails with `WorkerLost` if the call loses too many workers, or after `close`.
        """
        refused_threads.refuse_in_fork(self._owner)
        future: Future[object] = Future()
        with self._lock:
            if self._closed.is_set():
                raise RuntimeError("the worker processes were closed")
            self._calls.put((future, cast("partial[object]", partial(fn, *args, **kwargs))))
        return cast("Future[T]", future)

    def close(self) -> None:
        """Stop all calls, which then fail, and wait for the processes. Safe to call twice."""
        with self._lock:
            self._closed.set()
            self._calls.put(None)
            for worker in self._workers.values():
                worker.kill()  # All at once: a second Ctrl-C may end the wait below.
        for thread in self._starts:
            thread.join()

    # In the thread of a slot.

    def _run_slot(self, slot: int, start: Future[None]) -> None:
        try:
            self._ensure_worker(slot)
        except ThreadsRefused as reason:
            if self._drop_slot_unless_last(reason):
                return
        except WorkerLost as reason:  # The first call tries again.
            if not self._closed.is_set():
                _log.warning(LOSS_MESSAGE, reason)
        except BaseException as error:  # noqa: BLE001  # raised by `wait_until_ready`
            start.set_exception(error)
        finally:
            settle(start, lambda: None)
        for future, call in iter(self._calls.get, None):
            if future.set_running_or_notify_cancel():
                settle(future, partial(self._call_with_retries, slot, call))
        self._calls.put(None)  # For the next thread.
        self._end_worker(slot)

    def _drop_slot_unless_last(self, reason: ThreadsRefused) -> bool:
        """Leave the work to the other slots, unless this is the last one."""
        with self._lock:
            if self._size == 1:
                return False
            self._size -= 1
        refused_threads.warn_of_fewer(reason)
        return True

    def _call_with_retries(self, slot: int, call: partial[object]) -> object:
        """Send the call to the slot's worker, and if that is lost, to the next one."""
        losses = 0
        while True:
            try:
                reply = self._call_worker(self._ensure_worker(slot), call)
            except (WorkerLost, ThreadsRefused) as reason:
                self._end_worker(slot)
                losses += 1
                if self._closed.is_set():
                    raise WorkerLost("the worker processes were closed") from None
                if losses > self._repeats_max:
                    raise WorkerLost(f"lost {losses} worker processes in a row: {reason}") from None
                _log.warning(LOSS_MESSAGE, reason)
            else:
                return reply.value()
            if losses > 1:
                self._closed.wait(RETRY_SECONDS)

    def _call_worker(self, worker: Worker, call: partial[object]) -> CallReply:
        worker.send(call)
        while not (reply := worker.receive()).is_last:
            self._on_worker_note(reply.result)
        return reply

    def _on_worker_note(self, note: object) -> None:
        """For subclasses: take what a call has passed to `worker.send_note`."""

    def _ensure_worker(self, slot: int) -> Worker:
        if slot in self._workers:
            return self._workers[slot]
        if self._closed.is_set():
            raise WorkerLost
        worker = Worker()  # Not under the lock: an event loop may wait for it in `submit`.
        with self._lock:
            self._workers[slot] = worker
            if self._closed.is_set():
                worker.kill()
        try:
            self._call_worker(worker, self._prepare).value()
        except BaseException:
            self._end_worker(slot)
            raise
        return worker

    def _end_worker(self, slot: int) -> None:
        with self._lock:
            worker = self._workers.pop(slot, None)
        if worker is not None:
            worker.end()


def result_of_seed[T](future: Future[T], seed: int) -> T:
    """Wait for the call that plays a seed. If it loses too many workers, say what to do."""
    try:
        return result_of(future)
    except WorkerLost as reason:
        raise WorkerLost(f"seed {seed}: {reason}; ask for fewer with --processes") from None


def settle[T](future: Future[T], work: Callable[[], T]) -> None:
    """Set the result or the error of `work` in a future, unless that was cancelled."""
    if future.cancelled():
        return
    with contextlib.suppress(InvalidStateError):  # It was cancelled or settled meanwhile.
        try:
            result = work()
        except BaseException as error:  # noqa: BLE001  # raised where the result is asked for
            future.set_exception(error)
        else:
            future.set_result(result)
