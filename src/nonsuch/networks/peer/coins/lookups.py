"""What a peer says about payments and accounts: answers for wallets, and events for people."""

from __future__ import annotations

import heapq
from collections.abc import Iterator, Reversible
from itertools import chain, islice
from operator import itemgetter
from typing import cast

from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import key_of
from nonsuch.networks.peer.coins.keys import read_address, short_address
from nonsuch.networks.peer.coins.mempool import CoinMempool
from nonsuch.networks.peer.coins.payment import (
    PAYEE,
    PAYER,
    PAYMENT_BYTES_MIN,
    Payment,
    miner_and_payments,
)
from nonsuch.networks.peer.messages import PaymentStatus
from nonsuch.networks.peer.settings import WATCHED_MAX
from nonsuch.support.text.formatting import plural


class Lookups:
    """Reads a mempool, its accounts and its chain. Raises `LocalError` for an invalid address."""

    def __init__(self, mempool: CoinMempool) -> None:
        self._mempool, self._state = mempool, mempool.state
        self._accounts, self._held = mempool.accounts, mempool.held
        watched = self._state.settings.watched
        self._names = {read_address(address): name for name, address in watched}

    def name_of(self, key: bytes) -> str:
        """The name of a watched key, or else the beginning of its address."""
        return self._names.get(key) or short_address(key)

    def account(self, key: bytes) -> messages.Account:
        """The coins of a key, and its latest payments: the waiting ones, then the others by age."""
        waiting = _involving(key, cast("Reversible[bytes]", self._state.waiting))
        confirmed = (
            (entry.height, self._state.confirmed_status(entry, data))
            for entry in self._accounts.blocks_of(key)
            for data in _involving(key, miner_and_payments(entry.block)[1])
        )
        others = heapq.merge(self._held_of(key), confirmed, key=itemgetter(0), reverse=True)
        statuses = (PaymentStatus("waiting", data) for data in waiting), map(itemgetter(1), others)
        latest = tuple(islice(chain(*statuses), messages.LATEST_PAYMENTS_MAX))
        balance, _ = self._accounts.of(key)
        spendable, sequence = self._mempool.queues.account_of(key)
        network, height = self._state.genesis.id, self._state.tip.height
        obstacle = self.obstacle_of(key)
        return messages.Account(network, height, balance, spendable, sequence, latest, obstacle)

    def _held_of(self, key: bytes) -> Iterator[tuple[int, PaymentStatus]]:
        """The held payments from or to a key, each after its height. The latest is first."""
        held = self._held
        own = (one for one in reversed(held.by_id.values()) if key in (one.payer, one.payee))
        aged = [(held.heights[one.id], one) for one in own if not held.is_replaced(one)]
        aged.sort(key=lambda pair: (pair[0], pair[1].sequence), reverse=True)
        return ((height, self.dropped_status(payment)) for height, payment in aged)

    def obstacle_of(self, payer: bytes) -> str:
        """Why a new payment must not take the payer's next sequence number; empty if it may."""
        held = self._mempool.held_next(payer)
        if not held:
            return ""
        first, misfit = held[0], self._misfit(held[0])
        if first.is_cancellation:
            return f"the payer's cancellation is held ({misfit}): wait until it fits"
        *others, latest = sorted(self._held.cancellable(payer), key=lambda one: one.sequence)
        later = f"; {plural(len(others), 'later payment')} may then be paid"
        later = f"{later}, so first cancel {latest.id.hex()}" if others else ""
        return (
            f"the payer's earlier payment {first.id.hex()} is held ({misfit}), and"
            f" pays {short_address(first.payee)} {first.amount:,} as soon as it fits, so do not"
            f" repeat it: get coins and wait, or end it with nonsuch wallet cancel{later}"
        )

    def payment_status(self, key: bytes, shown: bytes = b"") -> PaymentStatus:
        """What has become of the payment with this id, whose bytes a wallet may have `shown`."""
        if isinstance(waiting := self._state.waiting.get(key), bytes):
            return PaymentStatus("waiting", waiting)
        data = held.data if (held := self._held.by_id.get(key)) else None
        for entry in self._state.blocks_with((key,)):
            if position := entry.block.keys.index(key):  # The coinbase is not a payment.
                data = miner_and_payments(entry.block)[1][position - 1]
                if self._state.tree.on_best(entry):
                    return self._state.confirmed_status(entry, data)
        if len(shown) >= PAYMENT_BYTES_MIN and key_of(shown) == key:
            data = shown if self._held.is_replaced(Payment.of(shown)) else data
        return PaymentStatus("unknown") if data is None else self.dropped_status(Payment.of(data))

    def dropped_status(self, payment: Payment) -> PaymentStatus:
        """Why a known payment is neither in the best chain nor in the mempool."""
        is_held = payment.id in self._held.by_id
        if not self._held.is_replaced(payment):
            reason = self._misfit(payment) + "; the peer holds it, and tries it again" * is_held
            return PaymentStatus("dropped", payment.data, reason=reason, is_held=is_held)
        reason = (
            f"a rival payment of {self.name_of(payment.payer)} with the same sequence number"
            f" ({payment.sequence}) is in the chain with the most work"
        )
        height = self._accounts.height_of(payment.payer, payment.sequence)
        count = self._state.tip.height - height + 1
        return PaymentStatus(
            "replaced", payment.data, reason=reason, rival_confirmations=count, is_held=is_held
        )

    def _misfit(self, payment: Payment) -> str:
        return str(self._mempool.misfit(payment) or "it is valid, and can be sent again")

    def balances_fact(self) -> facts.Balances:
        """The event with the balances of the watched addresses, and then of the recent ones."""
        coins: dict[str, int] = {}
        for key in islice(self._names | dict.fromkeys(self._accounts.recent), WATCHED_MAX):
            # A payee's key can be chosen so that its address begins like a watched one.
            coins.setdefault(self.name_of(key), self._accounts.of(key)[0])
        return facts.Balances(coins)


def _involving(key: bytes, payments: Reversible[bytes]) -> Iterator[bytes]:
    """The payments from or to this key, the last one first."""
    return (data for data in reversed(payments) if data[PAYER] == key or data[PAYEE] == key)
