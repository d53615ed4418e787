"""The nodes of a race in a simulation, for `nonsuch up --sim`."""

from __future__ import annotations

import datetime
import math

from nonsuch.errors import LocalError
from nonsuch.fleets.base import CLIENT
from nonsuch.fleets.random_payments import Payment
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.networks.race.client_sessions import parse_transaction
from nonsuch.networks.race.facts import TransactionRefused
from nonsuch.networks.race.fleets import RACE_SECONDS_MAX, RaceFleet
from nonsuch.networks.race.ledger_link import KEEPER
from nonsuch.networks.race.ledger_server import Keeper
from nonsuch.networks.race.messages import End, Fragment, marked
from nonsuch.networks.race.node import RaceNode
from nonsuch.networks.race.scenarios.client import RaceClient
from nonsuch.networks.race.scenarios.ledger import FileOwner, MemoryFile
from nonsuch.networks.race.settings import KeeperSettings, RaceSettings, race_target
from nonsuch.node import Core
from nonsuch.scenarios.plans import Member
from nonsuch.sim.world import Told
from nonsuch.support.text.formatting import plural

SIMULATED_DIFFICULTY = 1
SIMULATED_SECONDS = 4.0
"""Mean time in which a simulated node finds a proof: 256 hashes."""

CLIENTS_MAX = 1_000
"""Transactions on their way to one node: as many as may wait there."""

CONNECTIONS_PER_NODE = 2
"""A node may call the ledger server again before its old connection ends."""


class RaceSimulation(RaceFleet, SimulatedFleet):
    """Each node is a simulated machine."""

    rate_spread = 0.05  # Otherwise the fastest machine would always win.

    # All nodes search the same few nonces, which are hashed once: each can have any rate.
    usual_rate = race_target(SIMULATED_DIFFICULTY).work / SIMULATED_SECONDS
    hashes_max = math.inf

    settings_classes = (RaceSettings, KeeperSettings)
    fixed_settings = ("name", "has_keeper")
    timeouts = ("hello_seconds",)
    delay_seconds_max = 4.0  # A round trip must be shorter than `WELCOME_SECONDS`.

    def reduce_messages(self, factor: float) -> str:
        """A race has few messages, but its ledger server would refuse nodes."""
        if not self._is_keeper_too_small():
            return ""
        self.changed_settings.change({"connections_max": CONNECTIONS_PER_NODE * self.nodes_max})
        return f"the ledger server takes more than {KeeperSettings().connections_max} nodes"

    def prepare(self) -> None:
        """See `SimulatedFleet`."""
        if self._is_keeper_too_small():
            self.warnings.append(
                f"the ledger server refuses some of {self.nodes} nodes:"
                f" add settings={{'connections_max': {CONNECTIONS_PER_NODE * self.nodes}}}"
            )

    def _is_keeper_too_small(self) -> bool:
        return self.nodes > self.changed_settings.apply(KeeperSettings()).connections_max

    def local(self, member: Member) -> FileOwner | None:
        """See `SimulatedFleet`."""
        return FileOwner(MemoryFile(self.world, []), KEEPER) if member.role == "keeper" else None

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        level = SIMULATED_DIFFICULTY
        if member.role == "keeper":
            return Keeper(self.changed_settings.apply(KeeperSettings(difficulty=level)))
        # Its ledger entries have the same times as the dashboard.
        settings = RaceSettings(
            name=member.name, difficulty=level, has_keeper=True, zone=datetime.UTC
        )
        return RaceNode(self.changed_settings.apply(settings), self.world.new_rng())

    def send(self, payment: Payment) -> str:
        """Send it to all nodes, each from its own client."""
        parse_transaction(payment.text.encode())
        receivers = self.receivers()
        pieces = [(0.0, Fragment(marked(payment.text))), (0.0, End())]
        clients = {name: self._new_client_name(name) for name in receivers}
        for name, client in clients.items():
            self.start_client(client, name, lambda: RaceClient(pieces))
        self._raced_until = self._clock() + RACE_SECONDS_MAX
        were = "was" if len(receivers) == 1 else "were"
        return f"{plural(len(receivers), 'node')} {were} given the text."

    def _new_client_name(self, node: str) -> str:
        if client := self._free_client(f"{CLIENT}-{node}", CLIENTS_MAX):
            return client
        raise LocalError(f"{CLIENTS_MAX:,} transactions are on their way: let some time pass")

    def hear(self, emitted: Told) -> None:
        """A transaction needs time to reach a node, so `send` cannot report all refusals."""
        if isinstance(emitted.fact, TransactionRefused):
            self.warnings.append(f"{emitted.node} refused a transaction: {emitted.fact.reason}")
        super().hear(emitted)
