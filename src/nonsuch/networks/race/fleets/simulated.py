"""The nodes of a race for `nonsuch up`: as processes, and in a simulation."""

from __future__ import annotations

import datetime
from dataclasses import replace

from nonsuch.errors import LocalError
from nonsuch.fleets.controlled import Controlled
from nonsuch.fleets.localhost import HOST, LocalHost
from nonsuch.fleets.payments import Payment
from nonsuch.fleets.processes import Arguments, Ports, ProcessFleet, at
from nonsuch.fleets.simulated import CLIENT, SimulatedFleet
from nonsuch.networks.race.facts import RaceWon
from nonsuch.networks.race.keeper import Keeper
from nonsuch.networks.race.link import KEEPER
from nonsuch.networks.race.messages import ACCEPTED, End, Fragment
from nonsuch.networks.race.node import RaceNode
from nonsuch.networks.race.plan import PLAN
from nonsuch.networks.race.scenarios.client import Client
from nonsuch.networks.race.scenarios.ledger import LedgerFile, Owner
from nonsuch.networks.race.settings import KeeperSettings, RaceSettings, race_target
from nonsuch.networks.race.submitting import send_text
from nonsuch.node import Core
from nonsuch.scenarios.plans import Member, Plan
from nonsuch.text.addresses import Place
from nonsuch.text.words import plural
from nonsuch.web.observations import Observation, event_name

DIFFICULTY = 3
"""Six zero digits, which take some seconds. The default would take ten milliseconds."""

DIFFICULTY_SLOW = 2
RATE_MIN = 1e6
"""If a node has fewer hashes a second than this, six digits take too long."""

SIMULATED_DIFFICULTY = 1
SIMULATED_SECONDS = 4.0
"""Mean time in which a simulated node finds a proof: 256 hashes."""

RACE_SECONDS_MAX = 120.0
"""Longest time for a race. If all nodes are dead or cut off, no node wins it."""

KEEPER_CONNECTIONS_MAX = 2_000
"""Twice the largest number of nodes, since a node may call again before its old connection ends."""

WON = event_name(RaceWon)


class _Race(Controlled):
    """A fleet that sends no transaction of its own while a race may be undecided."""

    plan = PLAN
    _raced_until = 0.0

    def observe(self, observation: Observation) -> None:
        if observation.fact == WON:
            self._raced_until = 0.0
        super().observe(observation)

    def is_busy(self) -> bool:
        return self._clock() < self._raced_until


class Processes(_Race, ProcessFleet):
    """Each node is a process. Without `--control`, they share a ledger file and have no keeper."""

    listening = ("listening", "node started")
    uses = ("token_file",)

    @classmethod
    def plan_on(cls, host: LocalHost) -> Plan:
        """See `ProcessFleet`."""
        return PLAN if host.control else replace(PLAN, hub="")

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
        places = [Place(HOST, self.host.port(name)) for name in receivers]
        replies = await send_text(payment.text, places)
        took = [name for name, reply in zip(receivers, replies, strict=True) if reply == ACCEPTED]
        if not took:
            self._raced_until = 0.0
            raise LocalError(f"no node took the transaction: {replies[0]}")
        return f"{', '.join(sorted(took))} took the transaction."


class Simulated(_Race, SimulatedFleet):
    """Each node is a simulated machine."""

    rate_spread = 0.05  # Otherwise the fastest machine would always win.

    def prepare(self) -> None:
        """All nodes search the same nonces, which are hashed once: each can have the whole rate."""
        self.hashes = self.nodes * race_target(SIMULATED_DIFFICULTY).work / SIMULATED_SECONDS

    def local(self, member: Member) -> Owner | None:
        """See `SimulatedFleet`."""
        return Owner(LedgerFile(self.world, []), KEEPER) if member.role == "keeper" else None

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        level = SIMULATED_DIFFICULTY
        if member.role == "keeper":
            return Keeper(KeeperSettings(difficulty=level, connections_max=KEEPER_CONNECTIONS_MAX))
        # Its ledger entries have the same times as the dashboard.
        settings = RaceSettings(
            name=member.name, difficulty=level, has_keeper=True, zone=datetime.UTC
        )
        return RaceNode(settings, self.world.new_rng())

    def send(self, payment: Payment) -> str:
        """Send it to all nodes, each from its own client."""
        receivers = self.receivers()
        pieces = [(0.0, Fragment(payment.text.encode())), (0.0, End())]
        for name in receivers:
            self.start_client(f"{CLIENT}-{name}", name, lambda: Client(pieces))
        self._raced_until = self._clock() + RACE_SECONDS_MAX
        were = "was" if len(receivers) == 1 else "were"
        return f"{plural(len(receivers), 'node')} {were} given the text."
