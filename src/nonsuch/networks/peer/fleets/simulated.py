"""Peers for `nonsuch up`: as processes, and in a simulation."""

from __future__ import annotations

from nonsuch.errors import LocalError
from nonsuch.fleets.localhost import HOST
from nonsuch.fleets.payments import Payment
from nonsuch.fleets.processes import Arguments, Ports, ProcessFleet, at
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.networks.peer.block import MICROSECONDS
from nonsuch.networks.peer.messages import SubmitTransaction
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.scenarios.cheats import Cheat
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.submitting import submit_transaction
from nonsuch.node import LOCAL, Core, Received
from nonsuch.scenarios.plans import ORIGIN_SECONDS, Member


class Processes(ProcessFleet):
    """Each peer is a process."""

    plan = PLAN

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        name = member.name
        known = zip(member.calls, map(at, ports), strict=True)
        lines = [str(len(ports)), *(f"{other} {address}" for other, address in known)]
        config = self.host.write(f"{name}.conf", ("\n".join(lines) + "\n").encode())
        where = (name, str(self.host.port(name)), str(config), "--host", HOST)
        rules = ("--target", self.target, "--network", "dashboard")
        return "peer", *where, *rules, *self.kept("--journal", f"{name}.journal"), *self.threads

    async def pay(self, payment: Payment) -> str:
        """Send it to one peer, once that listens."""
        receivers = self.receivers()
        listening = [name for name in receivers if self._listening[name].is_set()]
        name = self.host.rng.choice(listening or receivers)
        await self.wait_for([name])
        try:
            await submit_transaction(*payment, HOST, self.host.port(name))
        except LocalError as error:
            raise LocalError(f"{name} did not take the transaction: {error}") from None
        return f"{name} took the transaction."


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
