"""A contest and its players in a simulation, for `nonsuch up --sim`."""

from __future__ import annotations

import math
from functools import partial

from nonsuch.extras.contest.contest import Contest
from nonsuch.extras.contest.controls import Control
from nonsuch.extras.contest.fleets import DirectedFleet
from nonsuch.extras.contest.marks import MINE
from nonsuch.extras.contest.plan import PLAN
from nonsuch.extras.contest.player import ContestPlayer
from nonsuch.extras.contest.settings import ContestSettings
from nonsuch.extras.contest.web.actions import Direction
from nonsuch.extras.contest.web.lecturer_controls import reports_of
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.node import LOCAL, Core, Received
from nonsuch.scenarios.plans import Member

LOOKS = 2.0
"""How often a simulated contest reports its table in a real second, at most."""


class ContestSimulation(DirectedFleet, SimulatedFleet):
    """Each node is a simulated machine."""

    settings_classes = (ContestSettings,)

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        if member.role == PLAN.role:
            return ContestPlayer(member.name, self.world.new_rng())
        # Bits that adapt are never fewer than 12, which is too many for a fast simulation.
        bits = round(math.log2(self.target.work))
        settings = ContestSettings(zero_bits=bits, task=MINE, marks_all=True)
        contest = Contest(self.changed_settings.apply(settings), self.world.new_rng())
        self.keep_reporting(PLAN.hub, contest, self._speed / LOOKS, partial(reports_of, contest))
        return contest

    def _send_control(self, direction: Direction, control: Control, word: str) -> None:
        self.world.deliver(PLAN.hub, Received(LOCAL, control))
