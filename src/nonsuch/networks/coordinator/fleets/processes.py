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
        rules = "--target", self.target
        journal = self._kept_chain("--journal", "coordinator.journal", "coordinator", *rules)
        return "coordinator", *self.listens(member.name), *journal
