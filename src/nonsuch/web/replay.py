"""A replay: a clock that feeds the observations of a recording to a dashboard.

The clock runs at a chosen speed, is paused, or is set to any time. To go back, the picture is
computed again from the latest checkpoint before that time. Checkpoints are pickled pictures, made
while the recording is played for the first time. If there would be more than `CHECKPOINTS_MAX`,
every second one is removed and the distance between new ones doubles. Observations are processed in
slices, so that clients are served in between.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import pickle
from bisect import bisect_right
from collections.abc import Callable

import msgspec

from nonsuch.errors import LocalError
from nonsuch.web.feed import Feed
from nonsuch.web.fleet import Fleet
from nonsuch.web.observations import Observation
from nonsuch.web.picture import Picture
from nonsuch.web.recording import Recording
from nonsuch.web.rows import About

SPEED_MIN = 0.01
SPEED_MAX = 1000.0

CHECKPOINT_OBSERVATIONS = 10_000
"""Observations between two checkpoints at first: a quarter of a second of work."""

CHECKPOINTS_MAX = 64
"""Each checkpoint takes a megabyte or two."""

SLICE_OBSERVATIONS = 500
"""Observations in one slice: some ten milliseconds, during which no client is served."""

STEP_SECONDS = 0.02
"""Shortest wait for the next observation."""


class Replay(Fleet):
    """The clock of a recording. As a fleet, it supports only `replay`.

    Give its `feed` to the dashboard, and `run` it at the same time. If it gets the feed of a
    dashboard, that shows the recording after the first `seek`.
    """

    def __init__(
        self,
        recording: Recording,
        *,
        speed: float = 1.0,
        paused: bool = False,
        feed: Feed | None = None,
    ) -> None:
        header = recording.header
        about = About(
            network=header.network,
            title=header.title,
            virtual=header.virtual,
            speed=_checked_speed(speed),
            started=header.started,
            replay=True,
            begin=recording.begin,
            end=recording.end,
            paused=paused,
        )
        super().__init__(about)
        self._recording = recording
        self._position = recording.begin
        self._next = 0
        self._set_at: float | None = None
        self._changed = asyncio.Event()
        self._seeking = asyncio.Lock()
        self._distance = CHECKPOINT_OBSERVATIONS
        self._checkpoints: dict[int, bytes] = {}
        picture = Picture(self._about)
        self._keep(0, picture)
        self.feed = Feed(picture, clock=lambda: self.at) if feed is None else feed

    # The clock.

    @property
    def at(self) -> float:
        """The current time in the replay."""
        if self._about.paused or self._set_at is None:
            return self._position
        elapsed = asyncio.get_running_loop().time() - self._set_at
        return min(self._recording.end, self._position + elapsed * self._about.speed)

    def _set(self, at: float) -> None:
        """Set the clock."""
        self._position = min(max(at, self._recording.begin), self._recording.end)
        self._set_at = asyncio.get_running_loop().time()

    async def run(self) -> None:
        """Play until cancelled. The clock begins when the first client watches."""
        await self.feed.watched.wait()
        self._set(self._position)
        while True:
            self._changed.clear()
            if not self._about.paused:
                async with self._seeking:
                    await self._play()
            seconds = self._seconds_left()
            with contextlib.suppress(TimeoutError):
                # Not `wait_for`: before Python 3.12 it may swallow a cancellation.
                async with asyncio.timeout(seconds):
                    await self._changed.wait()

    async def _play(self) -> None:
        """Process all observations that are due. At the end, pause."""
        due = bisect_right(self._recording.times, self.at)
        await self._take(due, self.feed.picture, self.feed.observe)
        if self._next == len(self._recording) and self.at >= self._recording.end:
            self._set(self._recording.end)
            self._describe(paused=True)

    def _seconds_left(self) -> float | None:
        """Time until the next observation or the end; None if the clock is paused."""
        if self._about.paused:
            return None
        times = self._recording.times
        due = times[self._next] if self._next < len(times) else self._recording.end
        return max(STEP_SECONDS, (due - self.at) / self._about.speed)

    def _describe(self, *, paused: bool | None = None, speed: float | None = None) -> None:
        about = msgspec.structs.replace(self._about)
        about.paused = about.paused if paused is None else paused
        about.speed = about.speed if speed is None else speed
        self._about = about
        self.feed.describe(about)

    # Requests.

    async def replay(self, at: float | None, paused: bool | None, speed: float | None) -> str:
        """Set the time, pause, or set the speed. Raises `LocalError` for invalid values."""
        if speed is not None:
            _checked_speed(speed)
        if at is not None and not math.isfinite(at):
            raise LocalError(f"a time in the replay must be a number of seconds, not {at}")
        self.feed.watched.set()
        self._set(self.at)
        if paused is False and at is None and self.at >= self._recording.end:
            at = self._recording.begin
        self._describe(paused=paused, speed=speed)
        if at is not None:
            await self.seek(at)
        self._changed.set()
        state = "is paused" if self._about.paused else f"runs at speed {self._about.speed:g}"
        since = self.at - self._recording.begin
        return f"The replay {state}, {since:.1f} s after its beginning."

    async def seek(self, at: float) -> None:
        """Show the picture at this time, or at the nearest one within the recording."""
        async with self._seeking:
            at = min(max(at, self._recording.begin), self._recording.end)
            stop = bisect_right(self._recording.times, at)
            self._next, picture = self._nearest(stop)
            await self._take(stop, picture, picture.fold)
            picture.describe(self._about)
            self._set(at)
            self.feed.show(picture)

    async def _take(self, stop: int, picture: Picture, take: Callable[[Observation], None]) -> None:
        """Let `take` add the next observations to this picture, up to number `stop`."""
        while self._next < stop:
            begin, self._next = self._next, min(stop, self._next + SLICE_OBSERVATIONS)
            for number in range(begin, self._next):
                take(self._recording[number])
            if picture is not self.feed.picture:
                picture.take()  # No client waits for these changes.
            self._keep_if_due(picture)
            await asyncio.sleep(0)

    # Checkpoints.

    def _nearest(self, number: int) -> tuple[int, Picture]:
        """The latest checkpoint with at most `number` observations."""
        found = max(each for each in self._checkpoints if each <= number)
        picture = pickle.loads(self._checkpoints[found])
        assert isinstance(picture, Picture)
        return found, picture

    def _keep_if_due(self, picture: Picture) -> None:
        if self._next >= max(self._checkpoints) + self._distance:
            self._keep(self._next, picture)

    def _keep(self, number: int, picture: Picture) -> None:
        self._checkpoints[number] = pickle.dumps(picture, pickle.HIGHEST_PROTOCOL)
        if len(self._checkpoints) > CHECKPOINTS_MAX:
            self._distance *= 2
            for each in sorted(self._checkpoints)[1::2]:
                del self._checkpoints[each]


def _checked_speed(speed: float) -> float:
    if not SPEED_MIN <= speed <= SPEED_MAX:
        raise LocalError(
            f"the speed must be between {SPEED_MIN:g} and {SPEED_MAX:g}, not {speed:g}"
        )
    return speed
