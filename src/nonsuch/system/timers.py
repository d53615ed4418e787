"""Time limits for other processes in an event loop. A pause of this process does not count.

They measure with a `Stopwatch`, which says why. Cores read no clock, and notice a pause by a late
tick: see `BaseCore.at_silence`.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Callable

from nonsuch.system.clock import LOOK_SECONDS, Stopwatch

POLLS_MIN = 8
"""A timer reads the clock at least this often, so a pause uses only a part of a short limit."""

WAIT_SECONDS_MIN = 0.001
"""uvloop counts in milliseconds, and would not wait at all for less."""


class Timer:
    """Like `loop.call_later`: calls `act` when this process has run for `seconds`."""

    def __init__(self, seconds: float, act: Callable[[], object] = lambda: None) -> None:
        self._seconds, self._act = seconds, act
        self._loop = asyncio.get_running_loop()
        self._poll_seconds = min(LOOK_SECONDS, max(WAIT_SECONDS_MIN, seconds / POLLS_MIN))
        self._stopwatch = Stopwatch(self._poll_seconds, self._loop.time)
        self._schedule_poll(seconds)

    @property
    def seconds_left(self) -> float:
        """The time until the call."""
        return max(0.0, self._seconds - self._stopwatch.read())

    def restart(self) -> None:
        """Count the whole time again, unless it is over."""
        self._stopwatch = Stopwatch(self._poll_seconds, self._loop.time)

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
    async with restartable_timeout(seconds) as (limit, _):
        yield limit


@contextlib.asynccontextmanager
async def restartable_timeout(seconds: float) -> AsyncIterator[tuple[asyncio.Timeout, Timer]]:
    """`timeout` with its timer. To limit silence, restart that at each sign of life."""
    async with asyncio.timeout(None) as limit:
        timer = Timer(seconds, lambda: limit.reschedule(0.0))
        try:
            yield limit, timer
        finally:
            timer.cancel()
