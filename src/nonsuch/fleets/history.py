"""The history of a simulation: a timeline (`web/timeline.py`) whose end is the present.

The simulation itself never goes back. While the past is shown, it waits, and its picture is kept.
A pause, a step and a speed only decide when the world runs its next action. So none of them changes
what a seed gives.

The history has at most `HISTORY_BYTES_MAX`. Then it loses its oldest checkpoint, with the
observations up to the next one.
"""

from __future__ import annotations

import asyncio
import pickle
from collections.abc import Callable

import msgspec

from nonsuch.errors import LocalError
from nonsuch.sim.world import World
from nonsuch.web.feed import Feed
from nonsuch.web.observations import Observation
from nonsuch.web.recording import FORMAT, VERSION, Recording, RecordingHeader
from nonsuch.web.rows import About
from nonsuch.web.timeline import Describe, Timeline

SPEED_MAX = 10_000.0

HISTORY_BYTES_MAX = 64 * 2**20
"""Memory for observations and checkpoints together. A phone's browser must have room for it."""

PARTS_MIN = 8
"""A full history has at least this many checkpoints, so that it loses only a small part at once."""

STEP_SECONDS_MAX = 300
"""Virtual time in which a step must find an event: ten times the longest usual block interval."""


class SimulationHistory(Timeline):
    """The past of a world, from now on. Give it each observation after the feed has got it."""

    noun = "simulation"
    speed_max = SPEED_MAX

    def __init__(
        self, world: World, feed: Feed, about: Callable[[], About], describe: Describe
    ) -> None:
        self._world = world
        self._failure: BaseException | None = None
        self._checkpoint_bytes = 0
        self._bytes_at_checkpoint = 0
        describe(begin=world.seconds)
        recording = Recording(RecordingHeader(FORMAT, VERSION, about().network, "", world.seconds))
        super().__init__(recording, feed, feed.picture, about, describe)
        feed.present, feed.clock = feed.picture, lambda: self.at

    # The clock.

    @property
    def at(self) -> float:
        """See `Timeline`."""
        return super().at if self._about().past else self._end_time

    @property
    def _end_time(self) -> float:
        return self._world.seconds

    async def hold(self) -> None:
        """Return when the world may run. It may do so until `changed` is set.

        Raises the error with which the world has failed in a step.
        """
        while self._failure is None and (self._about().paused or self._about().past):
            await self._play_and_wait()
        if self._failure is not None:
            raise self._failure
        self.changed.clear()

    async def _show_due_observations(self) -> None:
        if self._about().past:  # A request may have returned to the present meanwhile.
            await super()._show_due_observations()

    def _return_to_present(self) -> None:
        if self._about().past:
            self._publish_clock(past=False, end=None)
            self._show_picture(self._newest)

    async def _rebuild_picture_at(self, at: float) -> None:
        if at >= self._end_time:
            self._return_to_present()
        elif not all(self._checkpoints.values()):
            raise LocalError(
                "this simulation cannot go back: pickle cannot copy its network's picture"
            )
        else:
            self._set_clock(at)
            self._publish_clock(past=True, end=self._end_time)
            await super()._rebuild_picture_at(at)

    async def _step_to_next_event(self) -> bool:
        if self._about().past and await super()._step_to_next_event():
            return True
        events = self._newest.events
        for _ in range(STEP_SECONDS_MAX):
            if self._run_one_second(lambda: self._newest.events != events):
                return True
            await asyncio.sleep(0)
            if not self._about().paused:  # A click on Play has come meanwhile.
                return False
        raise LocalError(
            f"nothing has happened in {STEP_SECONDS_MAX} s of virtual time:"
            " give the network work, or restart a node"
        )

    def _run_one_second(self, has_happened: Callable[[], bool]) -> bool:
        """Run the world for a second, or to the end of the microsecond of an event."""
        if self._failure is not None:
            raise self._failure
        try:
            self._world.run_until(has_happened, 1.0)
            self._world.run(self._world.seconds)
        except BaseException as error:
            self._failure = error  # A core may be left with half an event, so it must not go on.
            raise
        self._world.facts.clear()
        return has_happened()

    # Memory.

    @property
    def size(self) -> int:
        """The bytes that the history takes."""
        return self._recording.size + self._checkpoint_bytes

    def add(self, observation: Observation) -> None:
        """Keep an observation."""
        self._recording.append(observation.at, msgspec.json.encode(observation))
        self._scanned += 1
        if self._is_checkpoint_due():
            self._save_checkpoint()
        elif self.size > HISTORY_BYTES_MAX:
            self._prune_checkpoints()

    def _is_checkpoint_due(self) -> bool:
        added = self._recording.size - self._bytes_at_checkpoint
        return super()._is_checkpoint_due() or added * PARTS_MIN > HISTORY_BYTES_MAX

    def _save_checkpoint(self) -> None:
        self._bytes_at_checkpoint = self._recording.size
        try:
            super()._save_checkpoint()
        except (pickle.PicklingError, TypeError, AttributeError):
            self._checkpoints[self._scanned] = b""  # The picture of a plug-in must still run.

    def _prune_checkpoints(self) -> None:
        self._checkpoint_bytes = sum(map(len, self._checkpoints.values()))
        # While the past is shown, the world waits, and the numbers of observations must stay.
        while (
            self.size > HISTORY_BYTES_MAX and len(self._checkpoints) > 1 and not self._about().past
        ):
            self._drop_oldest_checkpoint()

    def _drop_oldest_checkpoint(self) -> None:
        (_, oldest), *later = self._checkpoints.items()
        count = later[0][0]
        self._checkpoints = {number - count: picture for number, picture in later}
        self._checkpoint_bytes -= len(oldest)
        self._bytes_at_checkpoint -= self._recording.forget(count)
        self._scanned -= count
        self._update_about(begin=self._recording.begin)
