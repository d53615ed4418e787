"""Peers as processes, for `nonsuch up`."""

from __future__ import annotations

from nonsuch.errors import LocalError
from nonsuch.fleets.localhost import HOST
from nonsuch.fleets.processes import Arguments, Ports, ProcessFleet, at
from nonsuch.fleets.random_payments import Payment
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.submitting import submit_transaction
from nonsuch.scenarios.plans import Member


class PeerProcesses(ProcessFleet):
    """Each peer is a process."""

    plan = PLAN

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        name = member.name
        neighbours = zip(member.calls, map(at, ports), strict=True)
        lines = [str(len(ports)), *(f"{other} {address}" for other, address in neighbours)]
        config = self.host.write(f"{name}.conf", ("\n".join(lines) + "\n").encode())
        identity = (name, str(self.host.port(name)), str(config), "--host", HOST)
        rules = ("--target", self.target, "--network", "dashboard")
        return "peer", *identity, *rules, *self.kept("--journal", f"{name}.journal"), *self.threads

    async def pay(self, payment: Payment) -> str:
        """Send it to one peer, once that listens."""
        return await self.transact_at(None, *payment)

    async def transact_at(self, name: str | None, sender: str, text: str) -> str:
        """See `Fleet`."""
        if name is None:
            receivers = self.receivers()
            listening = [name for name in receivers if self._listening[name].is_set()]
            name = self.host.rng.choice(listening or receivers)
        self._check_awake(name)
        await self.wait_for([name])
        try:
            await submit_transaction(sender, text, HOST, self.host.port(name))
        except LocalError as error:
            raise LocalError(f"{name} did not accept the transaction: {error}") from None
        return f"{name} accepted the transaction."
