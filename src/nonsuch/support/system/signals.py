"""The signals that end a program: SIGINT (Ctrl-C), SIGTERM, and SIGHUP if its terminal is closed.

On Windows no other process can send SIGTERM, and Ctrl-Break takes its place. It has no SIGHUP.
"""

from __future__ import annotations

import contextlib
import math
import os
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator

ENDING = (signal.SIGINT, signal.SIGTERM)


def install_handler(number: int, handler: Callable[[int], object]) -> Callable[[], None]:
    """Call `handler` with this number at each such signal. Returns the function that ends that."""
    numbers = [number]
    if sys.platform == "win32" and number == signal.SIGTERM:
        numbers.append(signal.SIGBREAK)
    before = {signum: signal.signal(signum, lambda *_: handler(number)) for signum in numbers}

    def restore() -> None:
        for signum, earlier in before.items():
            signal.signal(signum, earlier)

    return restore


@contextlib.contextmanager
def catch_end_signals(
    stop: Callable[[], object] = lambda: None,
    numbers: Iterable[int] = ENDING,
    echo_seconds: float = 0.0,
) -> Iterator[list[int]]:
    """Put the first of these signals into a list, and call `stop`; the next one acts as usual.

    Those within `echo_seconds` of the first do nothing.
    """
    received: list[int] = []
    echo_until = math.inf

    def note(number: int) -> None:
        nonlocal echo_until
        if not received:
            received.append(number)
            echo_until = time.monotonic() + echo_seconds
            stop()
            if not echo_seconds:
                restore()
        elif time.monotonic() >= echo_until:
            restore()
            signal.raise_signal(number)

    def restore() -> None:
        for undo in restores:
            undo()

    restores: list[Callable[[], None]] = []  # A signal may come before all handlers are there.
    restores.extend(install_handler(number, note) for number in numbers)
    try:
        yield received
    finally:
        restore()


@contextlib.contextmanager
def catch_hangups(stop: Callable[[], object]) -> Iterator[list[int]]:
    """Put the first SIGHUP into a list, and call `stop`, unless `nohup` has set it to be ignored.

    Later ones do nothing: both the shell and the system send one. What is written to the closed
    terminal is discarded from then on, so that the program can still write its other output.
    """
    received: list[int] = []
    if sys.platform == "win32":
        yield received
    else:
        terminals = [stream for stream in (1, 2) if os.isatty(stream)]

        def note(number: int) -> None:
            received[:] = [number]
            with open(os.devnull, "wb") as null:  # noqa: PTH123  # `pathlib` is slow to import.
                for stream in terminals:
                    if not os.isatty(stream):
                        os.dup2(null.fileno(), stream)
            stop()  # It may raise an exception.

        with contextlib.ExitStack() as stack:
            if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:
                stack.callback(install_handler(signal.SIGHUP, note))
            yield received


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
    with catch_end_signals(numbers=[signal.SIGINT]) as received:
        yield
    if received:
        signal.raise_signal(signal.SIGINT)


@contextlib.contextmanager
def suspension_postponed() -> Iterator[None]:
    """Let Ctrl-Z take effect after the block: a suspended process would keep its file locks."""
    received: list[int] = []

    def suspend() -> None:
        if sys.platform != "win32" and received[-1:] == [signal.SIGTSTP]:
            signal.raise_signal(signal.SIGTSTP)

    with contextlib.ExitStack() as stack:
        stack.callback(suspend)
        if sys.platform != "win32" and threading.current_thread() is threading.main_thread():
            # The shell sends SIGCONT for `fg`, if Ctrl-Z has suspended our parent meanwhile.
            for number in (signal.SIGTSTP, signal.SIGCONT):
                stack.callback(install_handler(number, received.append))
        yield


def forget_interrupt() -> None:
    """Let `python -m` exit with the program's own code after a `KeyboardInterrupt` was caught.

    If one leaves the `exec` of a text, as when a dataclass is made, CPython notes it as unhandled,
    and ends as if Ctrl-C had killed it. The next `exec` clears that note.
    """
    exec("")


def terminate_self() -> None:
    """Send this process a SIGTERM, from any thread."""
    if sys.platform == "win32":
        signal.raise_signal(signal.SIGTERM)  # `os.kill` would end it without its handler.
    else:
        os.kill(os.getpid(), signal.SIGTERM)
