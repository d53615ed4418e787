"""A contest and its players for `nonsuch up`: as processes, and in a simulation.

It begins with the task *mine*, since programs find the five texts of *find* at once. Its players
are all `nonsuch miner`, so they play for marks.
"""

from __future__ import annotations

from abc import abstractmethod

from nonsuch.extras.contest.controls import Control
from nonsuch.extras.contest.plan import PLAN
from nonsuch.extras.contest.records import Stage
from nonsuch.extras.contest.web.actions import Directing, Direction
from nonsuch.extras.contest.web.lecturer_controls import control_of
from nonsuch.extras.contest.web.picture import ContestPart
from nonsuch.fleets.base import ControlledFleet


class DirectedFleet(Directing, ControlledFleet):
    """A fleet that controls its contest."""

    plan = PLAN

    async def direct(self, direction: Direction, word: str) -> str:
        """See `Directing`."""
        async with self._acting:
            self._check_awake(PLAN.hub)
            part = self.feed.picture.part
            assert isinstance(part, ContestPart)
            names = {person.word: person.name for person in part.people.rows.values()}
            now = part.totals.row
            stage = Stage(now.round, now.number, finished=now.finished)
            control, sentence = control_of(direction, word, names, stage)
            self._send_control(
                direction, control, word if word in names or direction == "task" else ""
            )
        return sentence

    @abstractmethod
    def _send_control(self, direction: Direction, control: Control, word: str) -> None:
        """Send the lecturer's command to the contest."""
