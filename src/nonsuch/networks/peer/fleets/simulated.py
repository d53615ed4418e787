"""Peers in a simulation, for `nonsuch up --sim`."""

from __future__ import annotations

from nonsuch.errors import LocalError
from nonsuch.fleets.random_payments import Payment
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.networks.peer.block import MICROSECONDS
from nonsuch.networks.peer.consensus_rules import transaction_fault
from nonsuch.networks.peer.messages import SubmitTransaction
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.scenarios.cheats import PeerCheat
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.node import LOCAL, Core, Received
from nonsuch.scenarios.plans import ORIGIN_SECONDS, Member

TRANSACTIONS_PER_INTERVAL = 10
"""Twice as many as a block has, so that miners do not wait for transactions."""

WAITING_ENOUGH = 25
"""Transactions for five blocks. If each mempool has them, the traffic pauses."""


class PeerSimulation(SimulatedFleet):
    """Each peer is a simulated machine."""

    plan = PLAN

    def prepare(self) -> None:
        """See `SimulatedFleet`."""
        self._peers: dict[str, Peer] = {}
        self._timestamp = 0

    def _traffic_seconds(self, interval: float | None) -> float:
        return interval / TRANSACTIONS_PER_INTERVAL if interval else PLAN.traffic.virtual

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        usual = PeerSettings()
        settings = PeerSettings(
            name=member.name,
            neighbours=member.calls,
            target=self.target,
            heartbeat_seconds=self.less_often(usual.heartbeat_seconds),
            silent_seconds=self._timeout(self.less_often(usual.silent_seconds)),
            hello_seconds=self._timeout(usual.hello_seconds),
            sync_seconds=self._timeout(usual.sync_seconds),
        )
        self._peers[member.name] = honest = Peer(settings, self.world.new_rng(), ORIGIN_SECONDS)
        if member.name not in self.liars:
            return honest
        return PeerCheat(honest, "forges", self.world.new_rng(), 0.0)

    def is_busy(self) -> bool:
        """See `ControlledFleet`."""
        return all(len(self._peers[name].ledger.waiting) >= WAITING_ENOUGH for name in self.running)

    def send(self, payment: Payment) -> str:
        """Send it to one peer."""
        return self._submit_payment(self.world.rng.choice(self.receivers()), payment)

    async def transact_at(self, name: str | None, sender: str, text: str) -> str:
        """See `Fleet`."""
        if name is None:
            return self.send(Payment(sender, text))
        self._check_awake(name)
        return self._submit_payment(name, Payment(sender, text))

    def _submit_payment(self, name: str, payment: Payment) -> str:
        now = int((ORIGIN_SECONDS + self.world.seconds) * MICROSECONDS)
        self._timestamp = max(now, self._timestamp + 1)  # Two equal payments are both meant.
        # The peer's answer may wait for its disk, and no time passes here.
        counts = self._peers[name].counts
        refused = counts["refused"]
        self.world.deliver(name, Received(LOCAL, SubmitTransaction(*payment, self._timestamp)))
        if counts["refused"] > refused:
            why = transaction_fault(*payment) or "its mempool is full, so wait for more blocks"
            raise LocalError(f"{name} refused the transaction: {why}")
        return f"{name} was given the transaction."
