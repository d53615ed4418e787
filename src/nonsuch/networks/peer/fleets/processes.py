"""Peers as processes, for `nonsuch up`."""

from __future__ import annotations

import asyncio

from nonsuch.errors import LocalError
from nonsuch.fleets.base import refusals_ignored
from nonsuch.fleets.localhost import HOST
from nonsuch.fleets.processes import Arguments, Ports, ProcessFleet, at
from nonsuch.fleets.random_payments import Payment
from nonsuch.networks.peer.coins.keys import Wallet
from nonsuch.networks.peer.fleets.coins import (
    EASIEST_FACTOR,
    GIFT,
    GIFT_POLLS,
    GIFT_SENT,
    CoinFleet,
)
from nonsuch.networks.peer.messages import Account, AskAccount, SubmitPayment
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.submitting import ask_peer, submit, submit_transaction
from nonsuch.networks.peer.wallet_files import create_wallet, read_wallet
from nonsuch.scenarios.plans import Member
from nonsuch.support.text.program_name import program
from nonsuch.web.fleet import CoinOrder


class PeerProcesses(ProcessFleet):
    """Each peer is a process."""

    plan = PLAN
    with_coins = ".fleets.processes:CoinProcesses"
    has_coins = False
    easiest_factor = EASIEST_FACTOR

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        name = member.name
        neighbours = zip(member.calls, map(at, ports), strict=True)
        lines = [str(len(ports)), *(f"{other} {address}" for other, address in neighbours)]
        config = self.host.write(f"{name}.conf", ("\n".join(lines) + "\n").encode())
        identity = (name, str(self.host.port(name)), str(config), "--host", HOST)
        journal = self.kept("--journal", f"{name}.journal")
        return "peer", *identity, *self._chain_options(), *journal, *self._mining_options(name)

    def _chain_options(self) -> Arguments:
        coins = ("--coins",) if self.has_coins else ()
        return *coins, *self._rule_options(), "--network", "dashboard"

    def _rule_options(self) -> Arguments:
        if not self.has_coins:
            return "--target", self.target
        easiest = str(self.easiest_factor * int(self.target))
        return "--block-seconds", f"{self.plan.block.real:.0f}", "--target", easiest

    def _mining_options(self, name: str) -> Arguments:
        return self.threads

    @property
    def remarks(self) -> list[str]:
        """See `ControlledFleet`. The peer gets any free port, and no journal.

        A journal would bring this chain into the next network of `up`, which has the same rules.
        """
        rules = " ".join(self._chain_options())
        command = f"{program()} peer NAME 0 {self.members[0].address} --journal off {rules}"
        return [*super().remarks, "to join with a peer of your own, type:", f"  {command}"]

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


class CoinProcesses(CoinFleet, PeerProcesses):
    """Peers with coins. The wallets are files in the network's folder."""

    has_coins = True

    async def first_members(self) -> list[Member]:
        """See `ProcessFleet`."""
        self._open_wallets(self._wallet_file, self.host.rng)
        return await super().first_members()

    def _wallet_file(self, name: str) -> Wallet:
        path = self.host.file(f"{name.lower()}.wallet")
        return read_wallet(path) if path.exists() else create_wallet(path)

    def arguments(self, member: Member, ports: Ports) -> Arguments:
        """See `ProcessFleet`."""
        watched = (f"--watch={name}={address}" for name, address in self._addresses.items())
        return *super().arguments(member, ports), *watched

    def _mining_options(self, name: str) -> Arguments:
        return f"--pay-to={self._miner_address(name)}", *self.threads

    def how_to_join(self) -> str:
        """See `ProcessFleet`."""
        return "the data folder has the wallets, such as alice.wallet"

    async def run(self) -> None:
        """See `ProcessFleet`."""
        funding = asyncio.ensure_future(self._keep_alice_funded())
        try:
            await super().run()
        finally:
            funding.cancel()

    async def _keep_alice_funded(self) -> None:
        await self.wait_for(self._members)
        while self._about.control:
            with refusals_ignored():
                if self._is_gift_due(await self._account_at(self._receiver_of(GIFT), GIFT.payee)):
                    await self.pay_coins(GIFT)
                    self.tell(GIFT_SENT)
            await asyncio.sleep(self._about.block_seconds / GIFT_POLLS)

    async def pay(self, payment: Payment) -> str:
        """Send an automatic payment instead of this text."""
        return await self.pay_coins(self._random_order())

    async def pay_coins(self, order: CoinOrder) -> str:
        """See `Fleet`."""
        name = self._receiver_of(order)
        await self.wait_for([name])
        try:
            signed = self._sign(order, await self._account_at(name, order.payer))
            await submit(SubmitPayment(signed.data), HOST, self.host.port(name))
        except LocalError as error:
            raise LocalError(f"{name} did not accept the payment: {error}") from None
        return f"{name} accepted the payment."

    async def _account_at(self, peer: str, wallet: str) -> Account:
        return await ask_peer(AskAccount(self._key_of(wallet)), Account, HOST, self.host.port(peer))
