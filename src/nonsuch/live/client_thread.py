"""The thread that keeps the connections of a Python program's client open between its calls."""

from __future__ import annotations

import asyncio
import contextlib
import math
import os
import threading
import weakref
from collections.abc import Coroutine
from typing import TypeVar

from nonsuch.search.engines.background_loop import BackgroundLoop
from nonsuch.system.interruptible_waits import result_of

T = TypeVar("T")


class ClientThread:
    """A `loop`, and the `resources` that end with it. It closes when its `owner` is garbage.

    The child of a fork has no such thread, and leaves its parent's connections alone.
    """

    def __init__(self, owner: object, name: str) -> None:
        self.resources = contextlib.ExitStack()
        self.closing, self._process = threading.Lock(), os.getpid()
        self.loop = BackgroundLoop(name)
        weakref.finalize(owner, self._on_owner_collected).atexit = False

    @property
    def is_inherited(self) -> bool:
        """Whether this process is a fork of the one that has the thread."""
        return os.getpid() != self._process

    def run(self, work: Coroutine[object, object, T]) -> T:
        """The result of a coroutine. Ctrl-C cancels it, and is passed on when it has ended."""
        try:
            return result_of(self.loop.start(work), math.inf)
        except BaseException:
            result_of(self.loop.start(_cancel_and_await(work)), math.inf)
            raise

    def close(self) -> None:
        """End the thread, and then the resources. Only the first call does that."""
        if not self.is_inherited and self.closing.acquire(blocking=False):
            with self.resources, contextlib.closing(self.loop):
                self._finish_work()

    def _finish_work(self) -> None:
        """The last use of the loop, which then cancels all its tasks."""

    def _on_owner_collected(self) -> None:
        """The garbage collector calls this in any thread, so it must not wait."""
        if not self.is_inherited and not self.closing.locked():
            self.loop.start(self._close_when_unused())

    async def _close_when_unused(self) -> None:
        """A thread cannot wait for its own end, so another one calls `close`."""
        threading.Thread(target=self.close, name="nonsuch-close", daemon=False).start()


async def _cancel_and_await(work: Coroutine[object, object, object]) -> None:
    """Not by its future: Ctrl-C may come before `start` has returned that."""
    for task in asyncio.all_tasks():
        if task.get_coro() is work:
            task.cancel()
            await asyncio.wait([task])
