"""A contest and its players for `nonsuch up`: as processes, and in a simulation.

It begins with the task *mine*, since programs find the five texts of *find* at once. Its players
are all `nonsuch miner`, so they play for marks.
"""

from __future__ import annotations

import math
from abc import abstractmethod
from functools import partial

from nonsuch.fleets.controlled import Controlled
from nonsuch.fleets.processes import Arguments, Ports, ProcessFleet, at
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.networks.contest.contest import Contest
from nonsuch.networks.contest.controls import Control
from nonsuch.networks.contest.marks import MINE
from nonsuch.networks.contest.plan import PLAN
from nonsuch.networks.contest.player import ContestPlayer
from nonsuch.networks.contest.records import Stage
from nonsuch.networks.contest.settings import ContestSettings
from nonsuch.networks.contest.web.directing import BUTTONS, control_of, reports_of
from nonsuch.networks.contest.web.picture import ContestPart
from nonsuch.node import LOCAL, Core, Received
from nonsuch.scenarios.plans import Member
from nonsuch.web.rows import Direction

LOOKS = 2.0
"""How often a simulated contest reports its table in a real second, at most."""


class _Directed(Controlled):
    """A fleet with the lecturer's buttons."""

    plan = PLAN

    async def direct(self, direction: Direction, word: str) -> str:
        async with self._acting:
            self._check_awake(PLAN.hub)
            part = self.feed.picture.part
            assert isinstance(part, ContestPart)
            names = {each.word: each.name for each in part.people.rows.values()}
            now = part.totals.row
            stage = Stage(now.round, now.number, finished=now.finished)
            control, sentence = control_of(direction, word, names, stage)
            self._press(direction, control, word if word in names or direction == "task" else "")
        return sentence

    @abstractmethod
    def _press(self, direction: Direction, control: Control, word: str) -> None:
        """Tell the contest what the lecturer wants."""


class Processes(_Directed, ProcessFleet):
    """Each node is a process. The fleet types the buttons into the contest's standard input."""

    members_listen = False
    hub_reads = True

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        if member.role == PLAN.role:
            return "miner", at(ports[0]), "--name", member.name, *self.threads
        lesson = "--task", str(MINE), "--block-seconds", str(PLAN.block.real), "--mark-all"
        folder = self.kept("--data", "contest")
        return "contest", *self.listens(member.name), "--headless", *lesson, *folder

    def _press(self, direction: Direction, control: Control, word: str) -> None:
        button = next(each for each, meant in BUTTONS.items() if meant == direction)
        self._children.write(PLAN.hub, f"{button} {word}")


class Simulated(_Directed, SimulatedFleet):
    """Each node is a simulated machine."""

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        if member.role == PLAN.role:
            return ContestPlayer(member.name, self.world.new_rng())
        # Bits that adapt are never fewer than 12, which is too many for a fast simulation.
        bits = round(math.log2(self.target.work))
        contest = Contest(
            ContestSettings(zero_bits=bits, task=MINE, marks_all=True), self.world.new_rng()
        )
        self.keep_reporting(PLAN.hub, contest, self._speed / LOOKS, partial(reports_of, contest))
        return contest

    def _press(self, direction: Direction, control: Control, word: str) -> None:
        self.world.deliver(PLAN.hub, Received(LOCAL, control))
