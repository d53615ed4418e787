"""Peers in a simulation, for `nonsuch up --sim`."""

from __future__ import annotations

from nonsuch.fleets.payments import Payment
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.networks.peer.block import MICROSECONDS
from nonsuch.networks.peer.messages import SubmitTransaction
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.scenarios.cheats import Cheat
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.node import LOCAL, Core, Received
from nonsuch.scenarios.plans import ORIGIN_SECONDS, Member


class Simulated(SimulatedFleet):
    """Each peer is a simulated machine."""

    plan = PLAN

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        settings = PeerSettings(
            name=member.name,
            neighbours=member.calls,
            target=self.target,
            heartbeat_seconds=self.less_often(5.0),
            silent_seconds=self.less_often(30.0),
        )
        honest = Peer(settings, self.world.new_rng(), ORIGIN_SECONDS)
        if member.name not in self.liars:
            return honest
        return Cheat(honest, "forges", self.world.new_rng(), 0.0)

    def send(self, payment: Payment) -> str:
        """Send it to one peer."""
        name = self.world.rng.choice(self.receivers())
        timestamp = int((ORIGIN_SECONDS + self.world.seconds) * MICROSECONDS)
        self.world.deliver(name, Received(LOCAL, SubmitTransaction(*payment, timestamp)))
        return f"{name} was given the transaction."
