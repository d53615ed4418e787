"""What the searches of one process share and wait for: memory for hashes, and worker processes."""

from __future__ import annotations

import contextlib
import threading
from collections import deque
from collections.abc import Callable, Iterator

POLL_SECONDS = 0.02
"""How often a thread that waits looks whether it should give up."""


class FairSemaphore:
    """An amount that threads take parts of, in the order in which they ask.

    With a plain semaphore, a thread that gives a part back would take it again at once, and another
    search would wait until this one has ended.
    """

    def __init__(self, amount: int = 0) -> None:
        self._free = amount
        self._waiting: deque[object] = deque()
        self._changed = threading.Condition()

    def acquire(self, amount: int, gives_up: Callable[[], object]) -> bool:
        """Wait for this much and take it. Returns False, with nothing, once `gives_up()`."""
        ticket = object()
        with self._changed:
            self._waiting.append(ticket)
            try:
                while self._waiting[0] is not ticket or self._free < amount:
                    if gives_up():
                        return False
                    self._changed.wait(POLL_SECONDS)
                self._free -= amount
                return True
            finally:
                self._waiting.remove(ticket)
                self._changed.notify_all()

    @contextlib.contextmanager
    def held(self, amount: int, halt: object) -> Iterator[None]:
        """Hold this much during the block. Once `halt` is true, the block may run without it."""
        is_taken = self.acquire(amount, lambda: halt)
        try:
            yield
        finally:
            self.release(amount * is_taken)

    def release(self, amount: int) -> None:
        """Add this much."""
        with self._changed:
            self._free += amount
            self._changed.notify_all()
