"""The open files of the checker and the machine's memory, which all checks in a process share.

One program can make the checker hold thousands of connections. So the checker opens no socket if
few files are left, and counts that as a *shortage*. A step that fails during a shortage proves
nothing, and is repeated alone. The same holds if the machine has little memory left.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import functools
import os
from collections.abc import AsyncIterator

from nonsuch.support.system.open_files import (
    OPEN_FILES_MODEST,
    files_advice,
    files_left,
    open_files_max,
)

STEP_FILES = 32
"""The open files of an average step. Each step of a correct peer has about 25."""


class SharedResources:
    """The steps of all checks. It counts the `shortages`, and `shortage` describes the last."""

    def __init__(self) -> None:
        open_files_max(OPEN_FILES_MODEST)
        self.shortages = 0
        self.shortage = ""
        self._door = asyncio.Lock()
        self._running = 0
        self._is_empty = asyncio.Event()

    @contextlib.asynccontextmanager
    async def turn(self, *, is_alone: bool) -> AsyncIterator[None]:
        """Run a step in this block: beside the others, or after their end and before the next."""
        async with contextlib.AsyncExitStack() as door:
            await door.enter_async_context(self._door)
            if not is_alone:
                await door.aclose()
            elif self._running:
                await self._is_empty.wait()
            self._running += 1
            self._is_empty.clear()
            try:
                yield
            finally:
                self._running -= 1
                if not self._running:
                    self._is_empty.set()

    def need_files(self) -> None:
        """Call this for each new socket or process. Raises `OSError` if few files are left."""
        if files_left() <= 0:
            self.note_shortage(f"The checker needs more files for this step; {files_advice()}.")
            raise OSError(errno.EMFILE, os.strerror(errno.EMFILE))

    def note_shortage(self, text: str) -> None:
        """Count a shortage. `text` is the finding for a step that meets one even alone."""
        self.shortages += 1
        self.shortage = text


@functools.lru_cache(maxsize=1)
def _resources_of_loop(_loop: asyncio.AbstractEventLoop) -> SharedResources:
    return SharedResources()


def shared_resources() -> SharedResources:
    """That of the running loop."""
    return _resources_of_loop(asyncio.get_running_loop())
