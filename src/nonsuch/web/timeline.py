"""A timeline: the clock of a replay or of a simulation's history, which shows any of its moments.

The clock runs at a chosen speed, is paused, steps to the next event, or is set to any time. To go
back, the picture is computed again from the latest checkpoint before that time. Checkpoints are
pickled copies of the *newest* picture, which gets each observation once and also has the marks. If
there would be more than `CHECKPOINTS_MAX`, every second one is removed and the distance between new
ones doubles. Observations are processed in slices, so that clients are served in between.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import pickle
from bisect import bisect_right
from collections.abc import Callable
from typing import ClassVar, Protocol

from nonsuch.errors import LocalError
from nonsuch.web.feed import Feed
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

WAIT_SECONDS_MIN = 0.02
"""Shortest wait for the next observation."""


class Describe(Protocol):
    """Changes fields of a fleet's description, also for browsers."""

    def __call__(self, **changed: float | None) -> None:
        """Set these fields."""


class Timeline:
    """Shows the moments of a recording in a feed.

    The fleet's description has the state of the clock: `about` reads it, and `describe` changes it.
    `newest` is the picture at the beginning of the recording.
    """

    noun: ClassVar = "replay"
    speed_max: ClassVar = SPEED_MAX

    def __init__(
        self,
        recording: Recording,
        feed: Feed,
        newest: Picture,
        about: Callable[[], About],
        describe: Describe,
    ) -> None:
        self.changed = asyncio.Event()
        self._recording, self._feed, self._newest = recording, feed, newest
        self._about, self._update_about = about, describe
        self._origin = self._position = recording.begin
        self._set_at: float | None = None
        self._shown = 0  # observations in the feed's picture
        self._scanned = 0  # observations in the newest picture
        self._moving = asyncio.Lock()
        self._wanted: float | None = None
        self._distance = CHECKPOINT_OBSERVATIONS
        self._checkpoints: dict[int, bytes] = {}
        self._save_checkpoint()

    # The clock.

    @property
    def at(self) -> float:
        """The time that is shown."""
        about = self._about()
        if about.paused or self._set_at is None:
            return self._position
        elapsed = asyncio.get_running_loop().time() - self._set_at
        return min(self._end_time, self._position + elapsed * about.speed)

    @property
    def _end_time(self) -> float:
        return self._recording.end

    def _set_clock(self, at: float) -> None:
        self._position = min(max(at, self._recording.begin), self._end_time)
        self._set_at = asyncio.get_running_loop().time()

    def _publish_clock(self, **changed: float | None) -> None:
        """Change the state of the clock. This also sends its time to all browsers."""
        self._update_about(**changed)
        self.changed.set()

    async def play(self) -> None:
        """Play until cancelled."""
        self._set_clock(self._position)
        while True:
            await self._play_and_wait()

    async def _play_and_wait(self) -> None:
        """Show all observations that are due, and wait for the next one or for a request."""
        self.changed.clear()
        async with self._moving:
            await self._advance_newest_picture(self._scanned + SLICE_OBSERVATIONS)
            if not self._about().paused:
                await self._show_due_observations()
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(self._seconds_until_work()):
                await self.changed.wait()

    async def _show_due_observations(self) -> None:
        await self._show_up_to(bisect_right(self._recording.times, self.at))
        if self._shown == len(self._recording) and self.at >= self._end_time:
            self._return_to_present()

    def _return_to_present(self) -> None:
        self._set_clock(self._end_time)
        self._publish_clock(paused=True)

    def _seconds_until_work(self) -> float | None:
        """Real time until there is work again; None if only a request can bring some."""
        about, times = self._about(), self._recording.times
        if self._scanned < len(times):
            return 0.0
        if about.paused:
            return None
        due = times[self._shown] if self._shown < len(times) else self._end_time
        return max(WAIT_SECONDS_MIN, (due - self.at) / about.speed)

    # Requests.

    async def move(self, at: float | None, paused: bool | None, speed: float | None) -> str:
        """Set the time, pause, or set the speed. Raises `LocalError` for invalid values."""
        about = self._about()
        speed = about.asked_speed if speed is None else validate_speed(speed, self.speed_max)
        if at is not None and not math.isfinite(at):
            raise LocalError(f"a time in the {self.noun} must be a number of seconds, not {at}")
        self._set_clock(self.at)
        paused = about.paused if paused is None else paused
        self._publish_clock(paused=paused, speed=speed, asked_speed=speed)
        if at is not None:
            await self.seek(at)
        return self._describe_clock()

    async def step(self) -> str:
        """Pause, and go to the next event that people see (`Picture.events`)."""
        await self.move(None, True, None)
        async with self._moving:
            try:
                await self._step_to_next_event()
            finally:
                self._publish_clock()
        return self._describe_clock()

    async def _step_to_next_event(self) -> bool:
        """Show observations up to the next event. Returns False if the end comes first."""
        picture, times = self._feed.picture, self._recording.times
        events = picture.events
        while self._shown < len(times):
            self._set_clock(times[self._shown])
            await self._show_up_to(bisect_right(times, times[self._shown]))
            if picture.events != events:
                return True
        self._return_to_present()
        return False

    def _describe_clock(self) -> str:
        about = self._about()
        state = "is paused" if about.paused else f"runs at speed {about.speed:g}"
        shown = f"{self.noun} shows the past and" if about.past else self.noun
        return f"The {shown} {state}, {self.at - self._origin:.1f} s after its beginning."

    async def seek(self, at: float) -> None:
        """Show the picture at this time, or at the nearest one within the recording.

        A dragged slider asks faster than large pictures are computed. So of all requests that wait,
        only the newest is carried out.
        """
        self._wanted = at
        async with self._moving:
            wanted, self._wanted = self._wanted, None
            if wanted is not None:
                await self._rebuild_picture_at(max(wanted, self._recording.begin))
        self.changed.set()

    async def _rebuild_picture_at(self, at: float) -> None:
        stop = bisect_right(self._recording.times, at)
        await self._advance_newest_picture(stop)
        start = max(number for number in self._checkpoints if number <= stop)
        picture = pickle.loads(self._checkpoints[start])
        assert isinstance(picture, Picture)
        while start < stop:
            start = self._fold_observations(picture, start, stop)
            picture.take()  # No client waits for these changes.
            await asyncio.sleep(0)
        picture.board.marks.follow(self._newest.board.marks)
        self._shown = stop
        self._set_clock(at)
        self._show_picture(picture)

    # Pictures.

    def _show_picture(self, picture: Picture) -> None:
        picture.describe(self._about())
        self._feed.show(picture)

    def _fold_observations(self, picture: Picture, start: int, stop: int) -> int:
        """Add the first slice of these observations to a picture. Returns the slice's end."""
        stop = min(stop, start + SLICE_OBSERVATIONS)
        for number in range(start, stop):
            picture.fold(self._recording[number])
        return stop

    async def _show_up_to(self, stop: int) -> None:
        """Add the observations before number `stop` to the picture that is shown."""
        await self._advance_newest_picture(stop)
        while self._shown < stop:
            self._shown = self._fold_observations(self._feed.picture, self._shown, stop)
            self._feed.send_changes()
            await asyncio.sleep(0)

    async def _advance_newest_picture(self, stop: int) -> None:
        """Add the observations before number `stop` to the newest picture, and show its marks."""
        stop = min(stop, len(self._recording))
        while self._scanned < stop:
            self._scanned = self._fold_observations(self._newest, self._scanned, stop)
            self._newest.take()
            if self._is_checkpoint_due():
                self._save_checkpoint()
            self._feed.picture.board.marks.follow(self._newest.board.marks)
            self._feed.send_changes()
            await asyncio.sleep(0)

    # Checkpoints.

    def _is_checkpoint_due(self) -> bool:
        return self._scanned >= next(reversed(self._checkpoints)) + self._distance

    def _save_checkpoint(self) -> None:
        self._checkpoints[self._scanned] = pickle.dumps(self._newest, pickle.HIGHEST_PROTOCOL)
        self._prune_checkpoints()

    def _prune_checkpoints(self) -> None:
        if len(self._checkpoints) > CHECKPOINTS_MAX:
            self._distance *= 2
            for number in list(self._checkpoints)[1::2]:
                del self._checkpoints[number]


def validate_speed(speed: float, most: float = SPEED_MAX) -> float:
    """The speed of a clock. Raises `LocalError` if it is out of range."""
    if not SPEED_MIN <= speed <= most:
        raise LocalError(f"the speed must be between {SPEED_MIN:g} and {most:g}, not {speed:g}")
    return speed
