"""A coordinator and its agents as processes, for `nonsuch up`."""

from __future__ import annotations

from nonsuch.fleets.processes import Arguments, Ports, ProcessFleet, at
from nonsuch.networks.coordinator.plan import PLAN
from nonsuch.scenarios.plans import Member


class CoordinatorProcesses(ProcessFleet):
    """Each node is a process."""

    plan = PLAN
    members_listen = False
    names_callers = True

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        if member.role == "agent":
            return "agent", at(ports[0]), *self.threads
        journal = self.kept("--journal", "coordinator.journal")
        return "coordinator", *self.listens(member.name), "--target", self.target, *journal
