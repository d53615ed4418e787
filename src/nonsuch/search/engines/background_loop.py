"""An event loop beside a program that has none, or that is busy.

Dask gets one because its own would not end if there is no scheduler. The dashboard of a study gets
one because the study itself waits for its processes. `submit` gets one because its caller may have
a loop that runs already, as a notebook has.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import signal
import threading
import weakref
from collections import deque
from collections.abc import Callable, Coroutine
from concurrent.futures import CancelledError, Future, InvalidStateError
from functools import partial

from nonsuch.errors import LocalError
from nonsuch.support.subprocesses.executor import settle
from nonsuch.support.subprocesses.refused_threads import refusals_explained
from nonsuch.support.system.clock import Stopwatch
from nonsuch.support.system.event_loop import new_loop, run_in_loop
from nonsuch.support.system.forks import after_fork
from nonsuch.support.system.greenlets import has_green_threads
from nonsuch.support.system.interruptible_waits import Latch
from nonsuch.support.system.signals import blocked

REPORTS_MAX = 64
"""Reports that wait for a slow observer; older ones are dropped."""


class LoopHandle:
    """Gives work to an event loop that another thread runs."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._started = dict[Future[object], Coroutine[object, object, object]]()

    def run[T](self, work: Coroutine[object, object, T], seconds: float) -> T:
        """Run a coroutine and wait for it. Raises `TimeoutError` if it takes longer."""
        try:
            latch, stopwatch = Latch(future := self.start(work)), Stopwatch()
            while not latch.wait() and stopwatch.read() < seconds:
                self._fail_if_closed()  # The owner of a borrowed loop may close it at any time.
            return future.result(0)
        finally:  # Not by its future: Ctrl-C may come before `start` has returned that.
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                self.call(_cancel_task_of, work)

    def attempt(self, work: Coroutine[object, object, object], seconds: float) -> None:
        """Like `run`, but ignore a peer that is gone or silent, and a loop that ends."""
        with contextlib.suppress(OSError, CancelledError):
            self.run(work, seconds)

    def start[T](self, work: Coroutine[object, object, T]) -> Future[T]:
        """Run a coroutine without waiting. If the loop ends first, it raises `CancelledError`."""
        future = Future[T]()
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            future = asyncio.run_coroutine_threadsafe(work, self._loop)
        self._started[future] = work  # type: ignore[index]  # a dict has one T for all
        future.add_done_callback(self._started.pop)  # type: ignore[arg-type]
        self._fail_if_closed()
        return future

    def _fail_if_closed(self) -> None:
        """A loop that closes drops the work that has come in its last moment."""
        for future, work in self._started.copy().items() if self._loop.is_closed() else ():
            with contextlib.suppress(InvalidStateError, RuntimeError):  # It may await at its end.
                future.set_exception(CancelledError())
                work.close()

    def call[**P](self, function: Callable[P, object], *args: P.args, **kwargs: P.kwargs) -> None:
        """Call a function soon, without waiting."""
        self._loop.call_soon_threadsafe(partial(function, *args, **kwargs))

    def close(self) -> None:
        """Leave the loop to its owner."""


class BackgroundLoop(LoopHandle):
    """An event loop in a thread with this name."""

    def __init__(self, name: str) -> None:
        self._made: Future[asyncio.AbstractEventLoop] = Future()
        self._closed = asyncio.Event()
        self._thread = threading.Thread(target=self._run_until_closed, name=name, daemon=True)
        with refusals_explained():
            self._thread.start()
        super().__init__(self._made.result())

    def _run_until_closed(self) -> None:
        settle(self._made, _new_sole_loop)  # gevent binds a loop to the thread that makes it.
        if self._made.exception() is None:
            # Ctrl-C is for the main thread, whose mask greenlets share. Processes that start here
            # inherit the mask, so their parent ends them. Dask uses SIGTERM, which stays allowed.
            with blocked([] if has_green_threads() else [signal.SIGINT]):
                try:
                    run_in_loop(self._closed.wait(), self._made.result)
                finally:
                    self._fail_if_closed()

    def close(self) -> None:
        """End the loop and its thread. Safe to call twice."""
        with contextlib.suppress(RuntimeError):
            self._loop.call_soon_threadsafe(self._closed.set)
        self._thread.join()


def _new_sole_loop() -> asyncio.AbstractEventLoop:
    if asyncio._get_running_loop() is not None:
        raise LocalError(
            "under gevent or eventlet only one event loop can run, and one runs already: make one"
            " nonsuch.Client for all greenlets, outside asyncio, and use its `submit`"
        )
    loop = new_loop()
    if has_green_threads():
        _green_loops[loop] = threading.Event()
    return loop


def _block_green_loops() -> None:
    """A fork inherits greenlets. That of a loop would read the messages for its parent."""
    for loop, never_set in _green_loops.items():
        if not loop.is_closed():
            loop.call_soon_threadsafe(never_set.wait)


_green_loops = weakref.WeakKeyDictionary[asyncio.AbstractEventLoop, threading.Event]()
after_fork(_block_green_loops)


def _cancel_task_of(work: Coroutine[object, object, object]) -> None:
    for task in asyncio.all_tasks():
        if task.get_coro() is work:
            task.cancel()


def call_in_thread[T](work: Callable[[], T]) -> asyncio.Future[T]:
    """Like `asyncio.to_thread`, but in a new daemon thread. Raises `ThreadsRefused`.

    The loop's executor belongs to the program, has few threads, and ends with the main thread.
    """
    return asyncio.wrap_future(start_call(work))


def start_call[T](work: Callable[[], T]) -> Future[T]:
    """The same for a caller without an event loop."""
    future: Future[T] = Future()
    call = partial(contextvars.copy_context().run, settle, future, work)
    with refusals_explained():
        threading.Thread(target=call, name="nonsuch-call", daemon=True).start()
    return future


def run_beside[R, T](
    begin: Callable[[Callable[[R], None]], Coroutine[object, object, T]],
    observe: Callable[[R], None] | None = None,
) -> T:
    """Run a coroutine in a loop of its own, and wait for it, also if this thread runs a loop.

    `begin` gets a function for its reports, which reach `observe` in this thread. Ctrl-C, or what
    `observe` raises, cancels the coroutine, and is passed on when the coroutine has ended.
    """
    reports: deque[R] = deque(maxlen=REPORTS_MAX)
    with contextlib.closing(BackgroundLoop("nonsuch-loop")) as loop:
        future = loop.start(begin(reports.append))
        latch = Latch(future)
        while True:
            is_done = latch.wait()
            while reports and observe is not None:
                observe(reports.popleft())
            if is_done:
                return future.result()
