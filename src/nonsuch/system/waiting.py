"""Waits that Ctrl-C can end, for results and pipes.

On Windows no signal ends the wait for a lock, and so none for an event, a queue or a future: the
handler runs only afterwards. So there a long wait is a series of short ones.
"""

from __future__ import annotations

import contextlib
import math
import os
import sys
import time
from typing import TYPE_CHECKING, TypeAlias, TypeVar

from nonsuch.system.clock import monotonic

if TYPE_CHECKING:
    from concurrent.futures import Future

    if sys.platform == "win32":
        from multiprocessing.connection import PipeConnection as Connection
    else:
        from multiprocessing.connection import Connection

    Pipe: TypeAlias = Connection[object, object]
    """An end of a `multiprocessing.Pipe`."""

LOOK_SECONDS = 0.05
"""The length of a short wait."""

T = TypeVar("T")


def result_of(future: Future[T], seconds: float | None = None) -> T:
    """Like `future.result(seconds)`."""
    if sys.platform == "win32":
        deadline = _deadline(seconds)
        while not future.done() and monotonic() < deadline:
            with contextlib.suppress(TimeoutError):
                future.exception(LOOK_SECONDS)
        seconds = 0
    return future.result(seconds)


def ready(pipe: Pipe | int, seconds: float) -> bool:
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

        deadline = _deadline(seconds)
        with contextlib.suppress(BrokenPipeError):  # Windows cannot wait for such a pipe.
            while not _winapi.PeekNamedPipe(msvcrt.get_osfhandle(descriptor))[0]:
                if monotonic() >= deadline:
                    return None
                time.sleep(LOOK_SECONDS)
    elif not ready(descriptor, seconds):
        return None
    return os.read(descriptor, size)


def _deadline(seconds: float | None) -> float:
    return math.inf if seconds is None else monotonic() + seconds
