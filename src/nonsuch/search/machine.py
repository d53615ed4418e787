"""How many threads and how much memory a search uses, and what if the system refuses a thread."""

from __future__ import annotations

import contextlib
import logging
import math
import threading
from collections.abc import Iterator

from nonsuch.errors import LocalError
from nonsuch.search.halt import Halt
from nonsuch.search.notices import log_once
from nonsuch.search.stock import Stock
from nonsuch.system.limits import memory_limit, processor_count, processor_quota, thread_limits
from nonsuch.system.workers import after_fork
from nonsuch.work.hashes import HashFunction

MEMORY_SHARE = 0.5
"""The part of its memory that a program gives to hashes. The rest is for it, and for others."""

_REFUSED = "can't start new thread"
"""How Python says that the system refused a thread; the type of that error is RuntimeError."""

_log = logging.getLogger(__name__)


class ThreadsRefused(LocalError):
    """The system starts no more threads or processes; the message names the limits."""


# Threads.


def refusal() -> ThreadsRefused:
    """What to raise if the system refused a thread or a process."""
    limits = ", ".join(f"{name} is {value}" for name, value in thread_limits().items())
    return ThreadsRefused(
        f"the system starts no more threads{f' ({limits})' if limits else ''}: raise its limit, or"
        " ask for fewer with --threads"
    )


@contextlib.contextmanager
def refusals_told() -> Iterator[None]:
    """Raise `ThreadsRefused` if a thread cannot be started in here."""
    try:
        yield
    except RuntimeError as error:
        if str(error) != _REFUSED:
            raise
        raise refusal() from None


def start_if_allowed(thread: threading.Thread) -> bool:
    """Start a thread that can be done without; if the system refuses it, the log says so, once."""
    try:
        with refusals_told():
            thread.start()
    except ThreadsRefused as reason:
        tell_of_fewer(reason)
        return False
    return True


def may_start(count: int) -> bool:
    """Whether the system starts `count` threads now."""
    over = threading.Event()
    threads = [threading.Thread(target=over.wait, daemon=True) for _ in range(count)]
    try:
        return all(map(start_if_allowed, threads))
    finally:
        over.set()


def tell_of_fewer(reason: ThreadsRefused) -> None:
    """Say, once, why fewer threads or processes are at work."""
    log_once(_log.warning, f"going on with fewer: {reason}")


# Processors.


def default_threads() -> int:
    """The processors that this process may use: by number, and by time."""
    return math.ceil(min(processor_count(), processor_quota()))


# Memory.


def hash_memory() -> int:
    """The bytes that all hashes of this program may take at the same time."""
    return int(MEMORY_SHARE * memory_limit())


def hashes_at_once(function: HashFunction) -> int:
    """How many hashes of a memory-hard function fit. Raises `LocalError` if not even one does."""
    if function.memory > hash_memory():
        raise LocalError(
            f"{function.name:.80} needs {function.memory / 2**20:,.0f} MiB for each hash, but"
            f" searches may use only {hash_memory() >> 20:,} MiB here ({MEMORY_SHARE:.0%} of the"
            " memory): choose smaller parameters, or give this program more memory"
        )
    return hash_memory() // function.memory


_stocks: dict[int, Stock] = {}
after_fork(_stocks.clear)  # The threads that hold memory are not copied.


@contextlib.contextmanager
def memory_held(size: int, halt: Halt) -> Iterator[None]:
    """Wait until other searches of this process leave `size` bytes free, or until `halt` is set."""
    stock = _stocks.setdefault(hash_memory(), Stock(hash_memory()))
    is_taken = stock.take(size, lambda: halt)
    try:
        yield
    finally:
        stock.give(size * is_taken)
