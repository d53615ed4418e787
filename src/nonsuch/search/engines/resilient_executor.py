"""An executor that survives the loss of its workers: lost calls are sent to a new executor.

A process pool breaks when one of its processes is killed, and a cluster's client when its scheduler
is lost. Both report that with an exception of their own, and cannot be used any more. So the user
of this class passes a function that makes an executor, and the exceptions that mean its loss. After
a loss, all calls in flight are sent again to a new executor, and the futures that were returned for
them stay valid.

If no new executor can be made, it is tried again with growing pauses. If executors are lost several
times in a row before any call has succeeded, that is no accident: then all calls in flight fail.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import os
import threading
from collections.abc import Callable, Mapping
from concurrent.futures import CancelledError, Executor, Future, InvalidStateError
from dataclasses import dataclass
from time import monotonic

from nonsuch.errors import LocalError
from nonsuch.search.engines.engine import submit_to
from nonsuch.support.subprocesses.refused_threads import (
    refusal_error,
    refuse_in_fork,
    start_if_allowed,
)

LOSSES_MAX = 10
"""An executor is given up after more losses in a row than this, and so is a call."""

WAIT_SECONDS_MIN = 0.1
WAIT_SECONDS_MAX = 5.0
"""The shortest and longest pause before trying again to make an executor; it doubles."""


_log = logging.getLogger(__name__)


@dataclass(slots=True, eq=False)
class _PendingCall[T]:
    """A submitted call: the future that was returned for it, and the executor that has it now."""

    send: Callable[[Executor], Future[T]]
    future: Future[T]
    executor: Executor | None
    inner: Future[T] | None = None
    losses: int = 0


class ResilientExecutor(Executor):
    """An executor that uses the ones that `make` makes. The first is made at once.

    Exceptions in `lost` mean that the whole executor is gone. Exceptions in `again` mean that one
    call is lost and may be sent again to the same executor. Raises what `make` raises the first
    time; later, an exception in `lost` or an `OSError` means that `make` should be tried again. The
    log uses `name`. Calls may be made twice, so that must be harmless.
    """

    def __init__(
        self,
        make: Callable[[], Executor],
        lost: tuple[type[BaseException], ...],
        name: str,
        again: tuple[type[BaseException], ...] = (),
    ) -> None:
        self._make = make
        self._lost = lost
        self._again = again
        self._name = name
        self._owner = os.getpid()
        self._lock = threading.Lock()
        self._calls: dict[_PendingCall[object], None] = {}  # in the order in which they came
        self._losses = 0
        self._failure: LocalError | None = None
        self._closing = threading.Event()
        self._thread: threading.Thread | None = None
        self.executor: Executor | None = make()
        """The current executor; None while a new one is made, and after `shutdown`."""

    @property
    def is_given_up(self) -> bool:
        """Whether `submit` raises `LocalError` from now on."""
        return self._failure is not None

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Have `fn(*args, **kwargs)` called, if necessary more than once.

        Raises `LocalError` if the executor was given up.
        """
        refuse_in_fork(self._owner)
        future: Future[T] = Future()
        call = _PendingCall(lambda executor: submit_to(executor, fn, *args, **kwargs), future, None)
        with self._lock:
            if self._closing.is_set():
                raise RuntimeError("this executor was shut down")
            if self._failure is not None:
                raise self._failure
            self._calls[call] = None  # type: ignore[index]  # a dict has one T for all
            call.executor = executor = self.executor
        future.add_done_callback(functools.partial(self._on_future_done, call))
        if executor is not None:
            self._submit_call(call, executor)
        return future

    def _submit_call[T](self, call: _PendingCall[T], executor: Executor) -> None:
        try:
            call.inner = inner = call.send(executor)
        except Exception as error:  # noqa: BLE001  # set in the call's future
            self._on_error(call, executor, error)
            return
        inner.add_done_callback(functools.partial(self._on_attempt_done, call, executor))
        if call.future.done():  # It was cancelled, or the lost executor has answered after all.
            inner.cancel()

    # Results and errors.

    def _on_attempt_done[T](
        self, call: _PendingCall[T], executor: Executor, inner: Future[T]
    ) -> None:
        error = CancelledError() if inner.cancelled() else inner.exception()
        if error is not None:
            self._on_error(call, executor, error)
            return
        self._losses = 0
        with contextlib.suppress(InvalidStateError):  # It was cancelled meanwhile.
            call.future.set_result(inner.result())

    def _on_error[T](self, call: _PendingCall[T], executor: Executor, error: BaseException) -> None:
        if call.future.done() or call.executor is not executor:
            return  # It was cancelled, or already sent again.
        if isinstance(error, self._lost):
            self.report_loss(executor, error)
        elif isinstance(error, self._again) and call.losses < LOSSES_MAX:
            call.losses += 1
            self._submit_call(call, executor)
        elif isinstance(error, CancelledError):
            call.future.cancel()
        else:
            with contextlib.suppress(InvalidStateError):
                call.future.set_exception(error)

    def _on_future_done[T](self, call: _PendingCall[T], future: Future[T]) -> None:
        with self._lock:
            self._calls.pop(call, None)  # type: ignore[arg-type]
        if future.cancelled():
            future.set_running_or_notify_cancel()  # Otherwise `wait` would not return.
        if call.inner is not None:
            call.inner.cancel()

    # Losing an executor, and making the next one.

    def report_loss(self, executor: Executor, error: BaseException) -> None:
        """Replace this executor, because it is lost. Does nothing if it was already replaced."""
        with self._lock:
            if executor is not self.executor or self._closing.is_set():
                return
            self.executor = None
            self._losses += 1
            work = functools.partial(self._replace_executor, executor, error)
            thread = threading.Thread(target=work, name="nonsuch-reopen", daemon=True)
            if start_if_allowed(thread):
                self._thread = thread
                return
        self._fail_all(refusal_error())

    def _replace_executor(self, lost: Executor, error: BaseException) -> None:
        began = monotonic()
        reason = str(error) or type(error).__name__
        _log.warning("lost %s, opening it again: %s", self._name, reason)
        # In a pool that broke, a process may wait for ever for a lock of the one that was killed.
        # Python would wait for it in `shutdown`, and at the end of the program.
        kill = process_killer(lost)
        kill()
        with contextlib.suppress(Exception):
            lost.shutdown(wait=False)
        kill()  # `submit` may have started another process meanwhile.
        if self._losses > LOSSES_MAX:
            self._fail_all(LocalError(f"lost {self._name} {self._losses} times in a row: {reason}"))
            return
        try:
            executor = self._reopen_with_retries()
        except Exception as failure:  # noqa: BLE001  # set in the futures of all calls
            self._fail_all(LocalError(f"cannot open {self._name} again: {failure}"))
            return
        if executor is not None:
            _log.warning("%s is back after %.1f s", self._name, monotonic() - began)
            self._resubmit_calls(executor)

    def _reopen_with_retries(self) -> Executor | None:
        """A new executor, however long that takes; None after `shutdown`."""
        wait_seconds = WAIT_SECONDS_MIN
        absent: tuple[type[BaseException], ...] = (OSError, CancelledError, *self._lost)
        while not self._closing.is_set():
            try:
                return self._make()
            except absent:
                self._closing.wait(wait_seconds)
                wait_seconds = min(2 * wait_seconds, WAIT_SECONDS_MAX)
        return None

    def _resubmit_calls(self, executor: Executor) -> None:
        with self._lock:
            if closing := self._closing.is_set():
                calls = []
            else:
                self.executor = executor
                calls = list(self._calls)
            for call in calls:
                call.executor, call.inner = executor, None
        if closing:
            executor.shutdown(wait=False)
        for call in calls:
            self._submit_call(call, executor)

    def _fail_all(self, failure: LocalError) -> None:
        with self._lock:
            self._failure = failure
            calls = list(self._calls)
        for call in calls:
            with contextlib.suppress(InvalidStateError):
                call.future.set_exception(failure)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Shut the executor down, and cancel the calls that have not ended. Safe to call twice."""
        with self._lock:
            self._closing.set()
            executor, self.executor = self.executor, None
            thread, calls = self._thread, list(self._calls)
        if cancel_futures:
            for call in calls:
                call.future.cancel()
        if executor is not None:
            executor.shutdown(wait=wait)
        if wait and thread is not None:
            thread.join()
        for call in calls:
            call.future.cancel()


def process_killer(executor: Executor | None) -> Callable[[], int]:
    """A function that kills the processes of a standard process pool, and returns their number.

    It can be called after the pool's `shutdown`, which forgets them.
    """
    processes: object = getattr(executor, "_processes", None)

    def kill() -> int:
        running = [*processes.values()] if isinstance(processes, Mapping) else []
        killable = [process for process in running if hasattr(process, "kill")]
        for process in killable:
            with contextlib.suppress(OSError, ValueError):  # It has ended, or was closed.
                process.kill()
        return len(killable)

    return kill
