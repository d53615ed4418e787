"""The signals that end a program: SIGINT (Ctrl-C) and SIGTERM.

On Windows no other process can send SIGTERM, and Ctrl-Break takes its place.
"""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
from collections.abc import Callable, Iterable, Iterator

ENDING = (signal.SIGINT, signal.SIGTERM)


def handle(number: int, handler: Callable[[int], object]) -> Callable[[], None]:
    """Call `handler` with this number at each such signal. Returns the function that ends that."""
    numbers = [number]
    if sys.platform == "win32" and number == signal.SIGTERM:
        numbers.append(signal.SIGBREAK)
    before = {each: signal.signal(each, lambda *_: handler(number)) for each in numbers}

    def restore() -> None:
        for each, earlier in before.items():
            signal.signal(each, earlier)

    return restore


@contextlib.contextmanager
def endings_noted(
    stop: Callable[[], object] = lambda: None, numbers: Iterable[int] = ENDING
) -> Iterator[list[int]]:
    """Put the first of these signals into a list, and call `stop`; the next one acts as usual."""
    received: list[int] = []

    def note(number: int) -> None:
        received.append(number)
        stop()
        restore()

    def restore() -> None:
        for each in restores:
            each()

    restores = [handle(number, note) for number in numbers]
    try:
        yield received
    finally:
        restore()


@contextlib.contextmanager
def blocked(numbers: Iterable[int]) -> Iterator[None]:
    """Let these signals wait in this thread, and in the processes that it starts in this block.

    Windows has no such mask. There a `Group` of `processes.py` keeps Ctrl-C from a process.
    """
    if sys.platform == "win32":
        yield
    else:
        before = signal.pthread_sigmask(signal.SIG_BLOCK, numbers)
        try:
            yield
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)


@contextlib.contextmanager
def interrupt_postponed() -> Iterator[None]:
    """Let the first Ctrl-C take effect after the block, and a second one at once."""
    if threading.current_thread() is not threading.main_thread():
        yield  # Only the main thread gets signals.
        return
    with endings_noted(numbers=[signal.SIGINT]) as received:
        yield
    if received:
        signal.raise_signal(signal.SIGINT)


def terminate_self() -> None:
    """Send this process a SIGTERM, from any thread."""
    if sys.platform == "win32":
        signal.raise_signal(signal.SIGTERM)  # `os.kill` would end it without its handler.
    else:
        os.kill(os.getpid(), signal.SIGTERM)
