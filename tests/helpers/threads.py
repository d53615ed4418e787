"""The compiler's thread may outlive the search that needs its code, and the test of that search."""

from __future__ import annotations

import contextlib
import threading
import tracemalloc
from collections.abc import Callable, Iterator


def finish_loading() -> None:
    """Wait for the code that earlier searches have asked for."""
    for thread in threading.enumerate():
        if thread.name == "nonsuch-compile":
            thread.join()


@contextlib.contextmanager
def traced_memory() -> Iterator[Callable[[], tuple[int, int]]]:
    """Gives a function for the bytes that Python has taken in this block: now, and at most.

    All threads count, and a compiler takes megabytes.
    """
    finish_loading()
    tracemalloc.start()
    try:
        yield tracemalloc.get_traced_memory
    finally:
        tracemalloc.stop()
