"""How many threads and how much memory a search uses."""

from __future__ import annotations

import contextlib
import math
import os
import threading
import weakref
from collections.abc import Iterator

from nonsuch.errors import LocalError
from nonsuch.search.halt import Halt
from nonsuch.search.semaphore import FairSemaphore
from nonsuch.support.system.forks import after_fork
from nonsuch.support.system.memory_pages import Pages
from nonsuch.support.system.resource_limits import memory_limit, processor_count, processor_quota
from nonsuch.work.hashes import HashFunction

MEMORY_SHARE = 0.5
"""The part of its memory that a program gives to hashes. The rest is for it, and for others."""

THREADS_MAX = 1024
"""Few machines have more processors; a typing error should not exhaust a machine."""

THREAD_MEBIBYTES = 256
"""What a thread may take to compute several hashes at once, unless its node has another limit."""

_THREAD_VARIABLE = "_NONSUCH_THREAD_MEBIBYTES"
"""That other limit is in the environment, so that worker processes inherit it."""


def default_threads() -> int:
    """The processors that this process may use: by number, and by time."""
    return math.ceil(min(processor_count(), processor_quota(), THREADS_MAX))


def hash_memory() -> int:
    """The bytes that all hashes of this program may take at the same time."""
    return int(MEMORY_SHARE * memory_limit())


def mebibytes_possible(wanted: int) -> int:
    """The limit for one hash, or less on a small machine: a search above it would end the node."""
    return max(1, min(wanted, (hash_memory() >> 20) - 1))


def hashes_at_once(function: HashFunction) -> int:
    """How many hashes of a memory-hard function fit. Raises `LocalError` if not even one does."""
    if function.memory > hash_memory():
        raise LocalError(
            f"{function.name:.80} needs {function.memory / 2**20:,.0f} MiB for each hash, but"
            f" searches may use only {hash_memory() >> 20:,} MiB here ({MEMORY_SHARE:.0%} of the"
            " memory): choose smaller parameters, or give this program more memory"
        )
    return hash_memory() // function.memory


def thread_memory(threads: int) -> int:
    """The bytes that each of these threads may take to compute several hashes at once.

    Each processor keeps its part: a worker process does not know how many others search.
    """
    allowed = int(os.environ.get(_THREAD_VARIABLE, THREAD_MEBIBYTES)) << 20
    return min(allowed, hash_memory() // max(threads, default_threads()))


@contextlib.contextmanager
def thread_memory_limited(mebibytes: int) -> Iterator[None]:
    """Replace `THREAD_MEBIBYTES` in this process, and in the workers that it starts meanwhile."""
    os.environ[_THREAD_VARIABLE] = str(mebibytes)
    try:
        yield
    finally:
        os.environ.pop(_THREAD_VARIABLE, None)


_semaphores: dict[int, FairSemaphore] = {}
after_fork(_semaphores.clear)  # The threads that hold memory are not copied.


@contextlib.contextmanager
def memory_held(size: int, halt: Halt) -> Iterator[None]:
    """Wait until other searches of this process leave `size` bytes free, or until `halt` is set."""
    memory = _semaphores.setdefault(hash_memory(), FairSemaphore(hash_memory()))
    is_taken = memory.acquire(size, lambda: halt)
    try:
        if is_taken:
            spare_pages.free_others(size)
        yield
    finally:
        memory.release(size * is_taken)


class SparePages:
    """Pages that threads keep between their steps: new ones would cost a tenth of a step or more.

    They are freed once no thread refers to them. A thread that waits in `memory_held` must not keep
    any, so the thread that gets the memory either uses them or frees them.
    """

    def __init__(self) -> None:
        self._reset()
        after_fork(self._reset)

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._held = weakref.WeakKeyDictionary[Pages, int]()

    @contextlib.contextmanager
    def lent(self, size: int, held: int, last: Pages | None) -> Iterator[Pages]:
        """Pages for a thread that holds `held` bytes; its `last` if possible. Raises `OSError`."""
        with self._lock:
            fitting = (spare for spare in self._held if spare.size == size)
            pages = last if last in self._held else next(fitting, None)
            if pages is not None:
                del self._held[pages]
        pages = pages or Pages(size)
        yield pages
        with self._lock:
            self._held[pages] = held

    def free_others(self, held: int) -> None:
        """Free the pages that a thread which holds this many bytes would not use."""
        with self._lock:
            for pages in [spare for spare, size in self._held.items() if size != held]:
                del self._held[pages]
                pages.close()


spare_pages = SparePages()
