"""The thread that waits for the disk in place of an event loop.

A node hands it one commit after the other, often for a single record. With `run_in_executor`, the
two futures and their locks would take more processor time than all other work for that record.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from functools import partial
from queue import SimpleQueue

type OnDone = Callable[[BaseException | None], None]
"""Gets the error of a call, or None."""


class DiskThread:
    """Makes calls in their order. The thread starts with the first call, and ends with `close`.

    The queue needs no limit: a node waits for each commit, and for each check of its journal.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._calls: SimpleQueue[tuple[Callable[[], object], OnDone] | None] = SimpleQueue()
        self._thread: threading.Thread | None = None

    def submit(self, call: Callable[[], object], done: OnDone) -> None:
        """Have the thread make this call. Afterwards the event loop calls `done`."""
        if self._thread is None:
            # A daemon, or a program that leaves its event loop without `close` could not end.
            thread = threading.Thread(target=self._run_calls, name="nonsuch-journal", daemon=True)
            thread.start()
            self._thread = thread
        self._calls.put((call, done))

    async def run[T](self, call: Callable[[], T]) -> T:
        """Have the thread make this call, and return its result."""
        results: list[T] = []
        ended: asyncio.Future[None] = self._loop.create_future()
        self.submit(lambda: results.append(call()), partial(_resolve_future, ended))
        await ended
        return results.pop()  # The thread refers to the list until its next call.

    def close(self) -> None:
        """End the thread after the calls that wait."""
        if self._thread is not None:
            self._calls.put(None)
            self._thread.join()
            self._thread = None

    def _run_calls(self) -> None:
        for call, done in iter(self._calls.get, None):
            failure = None
            try:
                call()
            except BaseException as error:  # noqa: BLE001  # `done` gets it
                failure = error
            try:
                self._loop.call_soon_threadsafe(done, failure)
            except RuntimeError:  # The loop is closed.
                return


def _resolve_future(ended: asyncio.Future[None], error: BaseException | None) -> None:
    if ended.cancelled():
        return
    if error is None:
        ended.set_result(None)
    else:
        ended.set_exception(error)
