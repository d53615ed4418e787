"""The recordings of a fleet: people begin and end them while it runs, one at a time.

`web/recording.py` has the format of their files.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Iterable
from pathlib import Path

from nonsuch.errors import LocalError
from nonsuch.web.feed import Feed
from nonsuch.web.fleet import Asked
from nonsuch.web.observations import observed_fact
from nonsuch.web.recording import Recorder


class Recordings:
    """Records all observations of a feed. `paths` are the files of all recordings so far.

    Each recording starts with `state_facts()` and the picture's work, so that its replay is
    complete. `emit` gets a fact if a recording fails, and `show` gets whether one is running.
    """

    def __init__(
        self,
        feed: Feed,
        folder: Path,
        state_facts: Callable[[], Iterable[object]],
        emit: Callable[[object], None],
        show: Callable[[bool], None],
    ) -> None:
        self.paths: list[Path] = []
        self._feed, self._folder = feed, folder
        self._state_facts, self._emit, self._show = state_facts, emit, show
        self._recorder: Recorder | None = None
        self._closing: asyncio.Future[None] | None = None

    def begin(self, path: Path | None = None) -> str:
        """Record to this file, or to a new one in the folder. Raises `LocalError` if that fails."""
        if self._recorder is not None:
            raise LocalError(f"a recording to {self._recorder.path} is running already")
        picture = self._feed.present or self._feed.picture
        about, now = picture.about, self._feed.at
        name = f"nonsuch-{about.network}-{time.strftime('%Y-%m-%d-%H%M%S')}.recording"
        path = (path or self._folder / name).absolute()
        recorder = Recorder(
            path, about.network, about.title, now, virtual=about.virtual, failed=self._on_failure
        )
        for fact in self._state_facts():
            recorder.add(observed_fact(fact, "", now))
        for observation in picture.part.stored(now):
            recorder.add(observation)
        self._recorder, self._feed.listener = recorder, recorder.add
        self.paths.append(path)
        self._show(True)
        return f"Everything is recorded from now on, to {path}."

    async def end(self) -> str:
        """Write the rest of the recording. Raises `LocalError` if nothing is being recorded."""
        if (recorder := self._recorder) is None:
            raise LocalError("nothing is being recorded")
        self._recorder = self._feed.listener = None
        await recorder.close()
        self._show(False)
        return f"{recorder.observations:,} observations were recorded to {recorder.path}."

    def _on_failure(self, text: str) -> None:
        if self._recorder is not None:  # Otherwise it is being closed.
            self._closing = asyncio.ensure_future(self._recorder.close())
        self._recorder = self._feed.listener = None
        self._emit(Asked(f"{text[:1].upper()}{text[1:]}. What was written can be read."))
        self._show(False)

    async def close(self) -> None:
        """End a recording that is running, and wait until all files are closed."""
        if self._recorder is not None:
            await self.end()
        if self._closing is not None:
            await self._closing
