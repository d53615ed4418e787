"""Waits that Ctrl-C can end, for results and pipes.

On Windows no signal ends the wait for a lock, and so none for an event, a queue or a future: the
handler runs only afterwards. So there a long wait is a series of short ones.
"""

from __future__ import annotations

import contextlib
import math
import os
import sys
import threading
import time
from typing import TYPE_CHECKING

from nonsuch.support.system.clock import Stopwatch

if TYPE_CHECKING:
    from concurrent.futures import Future

    if sys.platform == "win32":
        from multiprocessing.connection import PipeConnection as Connection
    else:
        from multiprocessing.connection import Connection

    type Pipe = Connection[object, object]
    """An end of a `multiprocessing.Pipe`."""

POLL_SECONDS = 0.05
"""The length of a short wait."""


class Latch[T]:
    """Opens when a future is done.

    The methods of a future, and `concurrent.futures.wait`, take and release locks in Python code.
    Ctrl-C in that code can leave a lock taken, and the thread that completes the future then waits
    forever. A series of short waits would often meet that, so it uses a latch.
    """

    def __init__(self, future: Future[T]) -> None:
        self.is_open = False
        self._closed = threading.Lock()
        self._closed.acquire()
        future.add_done_callback(self._on_done)

    def _on_done(self, _future: Future[T]) -> None:
        self.is_open = True
        self._closed.release()

    def wait(self, seconds: float = math.inf) -> bool:
        """One short wait, of at most `seconds`. Returns whether the future is done."""
        if not self.is_open and self._closed.acquire(timeout=min(POLL_SECONDS, seconds)):
            self._closed.release()  # For other threads that wait.
        return self.is_open


def result_of[T](future: Future[T], seconds: float | None = None) -> T:
    """Like `future.result(seconds)`, but a pause of this process does not count."""
    if seconds is None and sys.platform != "win32":
        return future.result()
    latch, stopwatch = Latch(future), Stopwatch()
    while not latch.is_open and (seconds is None or stopwatch.read() < seconds):
        latch.wait()
    return future.result(0)


def wait_readable(pipe: Pipe | int, seconds: float) -> bool:
    """Whether a pipe has a message, or ends, within this short time."""
    from multiprocessing.connection import wait

    with contextlib.suppress(InterruptedError):  # Ctrl-C on Windows, if its handler raises nothing
        return bool(wait([pipe], seconds))
    return False


def read_within(descriptor: int, size: int, seconds: float) -> bytes | None:
    """Up to `size` bytes of a plain pipe: empty at its end, and None if none come in time."""
    if sys.platform == "win32":
        import _winapi
        import msvcrt

        stopwatch = Stopwatch()
        with contextlib.suppress(BrokenPipeError):  # Windows cannot wait for such a pipe.
            while not _winapi.PeekNamedPipe(msvcrt.get_osfhandle(descriptor))[0]:
                if stopwatch.read() >= seconds:
                    return None
                time.sleep(POLL_SECONDS)
    elif not wait_readable(descriptor, seconds):
        return None
    return os.read(descriptor, size)
