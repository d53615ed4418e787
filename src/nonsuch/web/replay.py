"""A replay: a fleet that shows a recording on a timeline (`timeline.py`), and can do no more."""

from __future__ import annotations

import msgspec

from nonsuch.web.feed import Feed
from nonsuch.web.fleet import Fleet
from nonsuch.web.picture import Picture
from nonsuch.web.recording import Recording
from nonsuch.web.rows import About
from nonsuch.web.timeline import SPEED_MAX, SPEED_MIN, Timeline, validate_speed

__all__ = ["SPEED_MAX", "SPEED_MIN", "Replay"]


class Replay(Fleet):
    """The clock of a recording. As a fleet, it supports only `replay` and `step`.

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
            speed=validate_speed(speed),
            asked_speed=speed,
            started=header.started,
            replay=True,
            begin=recording.begin,
            end=recording.end,
            paused=paused,
        )
        super().__init__(about)
        self._recording = recording
        self.feed = Feed(Picture(about), clock=lambda: self.at) if feed is None else feed
        self._timeline = Timeline(recording, self.feed, Picture(about), self.about, self._set_about)

    @property
    def at(self) -> float:
        """The current time in the replay."""
        return self._timeline.at

    async def run(self) -> None:
        """Play until cancelled. The clock begins when the first client watches."""
        await self.feed.watched.wait()
        await self._timeline.play()

    def _set_about(self, **changed: float | None) -> None:
        self._about = msgspec.structs.replace(self._about, **changed)
        self.feed.describe(self._about)

    async def replay(self, at: float | None, paused: bool | None, speed: float | None) -> str:
        """See `Fleet`. At the end, it plays from the beginning."""
        self.feed.watched.set()
        if paused is False and at is None and self.at >= self._recording.end:
            at = self._recording.begin
        return await self._timeline.move(at, paused, speed)

    async def step(self) -> str:
        """See `Fleet`."""
        self.feed.watched.set()
        return await self._timeline.step()

    async def seek(self, at: float) -> None:
        """Show the picture at this time, or at the nearest one within the recording."""
        await self._timeline.seek(at)
