"""The nodes of a race as processes, for `nonsuch up`."""

from __future__ import annotations

from dataclasses import replace

from nonsuch.errors import LocalError
from nonsuch.fleets.localhost import HOST, LocalHost
from nonsuch.fleets.processes import Arguments, Ports, ProcessFleet, at
from nonsuch.fleets.random_payments import Payment
from nonsuch.networks.race.facts import ARRIVAL_DECIDES
from nonsuch.networks.race.fleets import RACE_SECONDS_MAX, RaceFleet
from nonsuch.networks.race.messages import ACCEPTED
from nonsuch.networks.race.plan import PLAN
from nonsuch.networks.race.submitting import send_text
from nonsuch.scenarios.plans import Member, Plan
from nonsuch.support.text.addresses import HostPort

DIFFICULTY = 3
"""Six zero digits, which take some seconds. The default would take ten milliseconds."""

DIFFICULTY_SLOW = 2
RATE_MIN = 1e6
"""If a node has fewer hashes a second than this, six digits take too long."""


class RaceProcesses(RaceFleet, ProcessFleet):
    """Each node is a process. Without `--control`, they share a ledger file and have no keeper."""

    listening = ("listening", "node started")
    uses = ("token_file",)

    @classmethod
    def plan_on(cls, host: LocalHost) -> Plan:
        """See `ProcessFleet`."""
        return PLAN if host.control else replace(PLAN, hub="")

    async def first_members(self) -> list[Member]:
        """The nodes get their ports before the keeper, because the exercise sets them."""
        for number in range(self._nodes):
            self.host.port(PLAN.name(number + 1))
        return await super().first_members()

    @property
    def remarks(self) -> list[str]:
        """With a keeper, also its rule."""
        return [*super().remarks, *([ARRIVAL_DECIDES] if self.plan.hub else [])]

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        name = member.name
        rules = "--difficulty", str(DIFFICULTY if self.rate >= RATE_MIN else DIFFICULTY_SLOW)
        ledger = ("--keeper", at(ports[0])) if ports else self.kept("--ledger", "ledger.json")
        if member.role == "keeper":
            return "race", "keeper", *self.listens(name), *ledger, *rules
        where = (name, str(self.host.port(name)), "--host", HOST)
        journal = self.kept("--journal", f"{name}.journal")
        return "race", "node", *where, *ledger, *rules, *journal, *self.threads

    def work_given(self, seconds: float) -> str:
        """See `ProcessFleet`."""
        return f"{super().work_given(seconds)}, unless a race is still running"

    async def pay(self, payment: Payment) -> str:
        """Send it to all nodes, once they listen."""
        await self.wait_for(self.receivers())
        receivers = self.receivers()
        self.host.rng.shuffle(receivers)
        self._raced_until = self._clock() + RACE_SECONDS_MAX
        addresses = [HostPort(HOST, self.host.port(name)) for name in receivers]
        replies = await send_text(payment.text, addresses)
        takers = [name for name, reply in zip(receivers, replies, strict=True) if reply == ACCEPTED]
        if not takers:
            self._raced_until = 0.0
            raise LocalError(f"no node accepted the transaction: {replies[0]}")
        return f"{', '.join(sorted(takers))} accepted the transaction."
