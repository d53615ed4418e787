"""A contest and its players as processes, for `nonsuch up`."""

from __future__ import annotations

from nonsuch.extras.contest.controls import Control
from nonsuch.extras.contest.fleets import DirectedFleet
from nonsuch.extras.contest.marks import MINE
from nonsuch.extras.contest.plan import PLAN
from nonsuch.extras.contest.web.actions import Direction
from nonsuch.extras.contest.web.lecturer_controls import BUTTONS
from nonsuch.fleets.processes import Arguments, Ports, ProcessFleet, at
from nonsuch.scenarios.plans import Member


class ContestProcesses(DirectedFleet, ProcessFleet):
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

    def _send_control(self, direction: Direction, control: Control, word: str) -> None:
        button = next(word for word, meant in BUTTONS.items() if meant == direction)
        self._children.write(PLAN.hub, f"{button} {word}")
