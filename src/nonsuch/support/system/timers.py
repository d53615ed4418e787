"""Time limits for other processes, with and without an event loop. Our own pause does not count.

They measure with a `Stopwatch`, which says why. Cores read no clock, and notice a pause by a late
tick: see `BaseCore.at_silence`.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import AsyncIterator, Callable
from time import monotonic

from nonsuch.support.system.clock import LOOK_SECONDS, Stopwatch

POLLS_MIN = 8
"""A timer reads the clock at least this often, so a pause uses only a part of a short limit."""

WAIT_SECONDS_MIN = 0.001
"""uvloop counts in milliseconds, and would not wait at all for less."""


def _poll_seconds_for(seconds: float) -> float:
    return min(LOOK_SECONDS, max(WAIT_SECONDS_MIN, seconds / POLLS_MIN))


class TimeLimit:
    """For a thread that blocks: its waits raise `error()` when this process has run for `seconds`.

    They also raise the error of an `outer` limit. Each is a series of short waits, because on
    Windows Ctrl-C ends no long one.
    """

    def __init__(
        self,
        seconds: float = math.inf,
        error: Callable[[], Exception] = TimeoutError,
        outer: TimeLimit | None = None,
    ) -> None:
        self._seconds, self._error, self._outer = seconds, error, outer
        self._poll_seconds = _poll_seconds_for(seconds)
        self._stopwatch = Stopwatch(self._poll_seconds)

    def wait[T](self, short_wait: Callable[[float], T], seconds: float) -> T:
        """Repeat a wait such as `Event.wait`, until its result is true or `seconds` are over."""
        until = monotonic() + seconds
        while True:
            result = short_wait(self._shorten(until - monotonic()))
            if result or monotonic() >= until:
                return result

    def _shorten(self, seconds: float) -> float:
        if (left := self._seconds - self._stopwatch.read()) <= 0:
            raise self._error()
        seconds = max(0.0, min(seconds, left, self._poll_seconds))
        return seconds if self._outer is None else self._outer._shorten(seconds)


class Timer:
    """Like `loop.call_later`: calls `act` when this process has run for `seconds`."""

    def __init__(self, seconds: float, act: Callable[[], object] = lambda: None) -> None:
        self._seconds, self._act = seconds, act
        self._loop = asyncio.get_running_loop()
        self._poll_seconds = _poll_seconds_for(seconds)
        self._stopwatch = Stopwatch(self._poll_seconds, self._loop.time)
        self._schedule_poll(seconds)

    @property
    def seconds_left(self) -> float:
        """The time until the call."""
        return max(0.0, self._seconds - self._stopwatch.read())

    def cancel(self) -> None:
        """Do not call."""
        self._handle.cancel()

    def _schedule_poll(self, seconds: float) -> None:
        seconds = max(WAIT_SECONDS_MIN, min(seconds, self._poll_seconds))
        self._handle = self._loop.call_later(seconds, self._fire_or_reschedule)

    def _fire_or_reschedule(self) -> None:
        if seconds := self.seconds_left:
            self._schedule_poll(seconds)
        else:
            self._act()


@contextlib.asynccontextmanager
async def timeout(seconds: float | None) -> AsyncIterator[asyncio.Timeout]:
    """Like `asyncio.timeout`: raises `TimeoutError` when this process has run for `seconds`."""
    if seconds is None or seconds <= 0:
        async with asyncio.timeout(seconds) as limit:
            yield limit
        return
    async with asyncio.timeout(None) as limit:
        timer = Timer(seconds, lambda: limit.reschedule(0.0))
        try:
            yield limit
        finally:
            timer.cancel()
