"""Peers in a simulation, for `nonsuch up --sim`."""

from __future__ import annotations

import msgspec

from nonsuch.errors import LocalError
from nonsuch.fleets.base import refusals_ignored
from nonsuch.fleets.random_payments import Payment
from nonsuch.fleets.simulated import SimulatedFleet
from nonsuch.networks.peer.block import MICROSECONDS
from nonsuch.networks.peer.blockchain.consensus_rules import transaction_fault
from nonsuch.networks.peer.coins.keys import KEY_BYTES, Wallet
from nonsuch.networks.peer.coins.peer_rule import CoinRule
from nonsuch.networks.peer.fleets.coins import (
    EASIEST_FACTOR,
    GIFT,
    GIFT_POLLS,
    GIFT_SENT,
    CoinFleet,
)
from nonsuch.networks.peer.messages import Account, SubmitPayment, SubmitTransaction
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.scenarios.cheats import PeerCheat
from nonsuch.networks.peer.scenarios.coin_cheats import CoinCheat
from nonsuch.networks.peer.settings import NEIGHBOURS_MAX, PeerSettings
from nonsuch.node import LOCAL, Core, Received
from nonsuch.scenarios.plans import ORIGIN_SECONDS, Member
from nonsuch.web.fleet import CoinOrder
from nonsuch.work.target import Target

TRANSACTIONS_PER_INTERVAL = 10
"""Twice as many as a block has, so that miners do not wait for transactions."""

WAITING_ENOUGH = 25
"""Transactions for five blocks. If each mempool has them, the traffic pauses."""


class PeerSimulation(SimulatedFleet):
    """Each peer is a simulated machine."""

    plan = PLAN
    with_coins = ".fleets.simulated:CoinSimulation"
    settings_classes = (PeerSettings,)
    fixed_settings = ("name", "address", "neighbours", "neighbour_names", "coins")
    timeouts = ("hello_seconds", "sync_seconds", "silent_seconds")
    neighbours_max = NEIGHBOURS_MAX

    def reduce_messages(self, factor: float) -> str:
        """See `SimulatedFleet`."""
        self.changed_settings.stretch(factor, "heartbeat_seconds", "silent_seconds")
        return f"a peer waits {factor:g} times as long between heartbeats, and for a silent peer"

    def prepare(self) -> None:
        """See `SimulatedFleet`."""
        self._peers: dict[str, Peer] = {}
        self._timestamp = 0

    def _traffic_seconds(self, interval: float | None) -> float:
        return interval / TRANSACTIONS_PER_INTERVAL if interval else PLAN.traffic.virtual

    def core(self, member: Member) -> Core:
        """See `SimulatedFleet`."""
        settings = self.changed_settings.apply(self._settings_of(member))
        self._peers[member.name] = honest = Peer(settings, self.world.new_rng(), ORIGIN_SECONDS)
        return self._cheat(honest) if member.name in self.liars else honest

    def _settings_of(self, member: Member) -> PeerSettings:
        return PeerSettings(name=member.name, neighbours=member.calls, target=self.target)

    def _cheat(self, honest: Peer) -> Core:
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
        if self._refusal_of(name, SubmitTransaction(*payment, self._timestamp)):
            why = transaction_fault(*payment) or "its mempool is full, so wait for more blocks"
            raise LocalError(f"{name} refused the transaction: {why}")
        return f"{name} was given the transaction."

    def _refusal_of(self, name: str, request: SubmitTransaction | SubmitPayment) -> str:
        """Send a request. The peer's answer may wait for its disk, and no time passes here."""
        self.world.deliver(name, Received(LOCAL, request))
        return self._peers[name].requests.refusal


class CoinSimulation(CoinFleet, PeerSimulation):
    """Simulated peers with coins. The seed gives the keys."""

    def prepare(self) -> None:
        """See `SimulatedFleet`."""
        super().prepare()
        if {"block_seconds", "target"} & self.changed_settings.values.keys() == {"block_seconds"}:
            # The adjustment would need hundreds of blocks to reach that interval.
            self.interval = self.changed_settings.seconds("block_seconds")
            self.target = Target.from_work(max(2, int(self.hashes * self.interval)))
            self._update_about(block_seconds=self.interval)
        rng = self.world.new_rng()
        self._open_wallets(lambda _: Wallet(rng.randbytes(KEY_BYTES)), rng)
        if self._about.control:
            self.world.at(self.world.seconds, self._keep_alice_funded)

    def _keep_alice_funded(self) -> None:
        with refusals_ignored():
            if self._is_gift_due(self._account_at(self._receiver_of(GIFT), GIFT.payee)):
                self._submit_order(GIFT)
                self.tell(GIFT_SENT)
        self.world.at(self.world.seconds + self.interval / GIFT_POLLS, self._keep_alice_funded)

    def _settings_of(self, member: Member) -> PeerSettings:
        return msgspec.structs.replace(
            super()._settings_of(member),
            target=Target.from_work(max(1, self.target.work // EASIEST_FACTOR)),
            coins=True,
            block_seconds=max(1, round(self.interval)),
            pay_to=self._miner_address(member.name),
            watched=tuple(self._addresses.items()),
        )

    def _cheat(self, honest: Peer) -> Core:
        return CoinCheat(honest, "forges", self.world.new_rng())

    def send(self, payment: Payment) -> str:
        """Send an automatic payment instead of this text."""
        return self._submit_order(self._random_order())

    async def pay_coins(self, order: CoinOrder) -> str:
        """See `Fleet`."""
        return self._submit_order(order)

    def _submit_order(self, order: CoinOrder) -> str:
        name = self._receiver_of(order)
        payment = self._sign(order, self._account_at(name, order.payer))
        if refusal := self._refusal_of(name, SubmitPayment(payment.data)):
            raise LocalError(f"{name} did not accept the payment: {refusal}")
        return f"{name} accepted the payment."

    def _account_at(self, peer: str, wallet: str) -> Account:
        rule = self._peers[peer].ledger.rule
        assert isinstance(rule, CoinRule)
        return rule.lookups.account(self._key_of(wallet))
