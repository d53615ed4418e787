"""What a peer says about payments and accounts: answers for wallets, and events for people."""

from __future__ import annotations

from collections.abc import Iterator, Reversible
from itertools import chain, islice
from typing import cast

from nonsuch.chain.mempool import TransactionRefused
from nonsuch.chain.tree import Entry
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import Block, key_of
from nonsuch.networks.peer.coins.keys import short_address
from nonsuch.networks.peer.coins.ledger import CoinLedger
from nonsuch.networks.peer.coins.payment import (
    PAYEE,
    PAYER,
    PAYMENT_BYTES_MIN,
    Payment,
    miner_and_payments,
)
from nonsuch.networks.peer.ledger import Ledger
from nonsuch.networks.peer.messages import PaymentStatus
from nonsuch.networks.peer.settings import WATCHED_MAX


def account(ledger: CoinLedger, key: bytes) -> messages.Account:
    """The coins of a key, and its latest payments: first the held ones, then those that wait."""
    own = (one for one in ledger.held.by_id.values() if key in (one.payer, one.payee))
    unreplaced = (one for one in own if not ledger.held.is_replaced(one))
    held = sorted(unreplaced, key=lambda one: -one.sequence)
    waiting = _involving(key, cast("Reversible[bytes]", ledger.waiting))
    confirmed = (
        _confirmed(ledger, data, entry)
        for entry in ledger.accounts.blocks_of(key)
        for data in _involving(key, miner_and_payments(entry.block)[1])
    )
    dropped = (dropped_status(ledger, payment) for payment in held)
    statuses = chain(dropped, (PaymentStatus("waiting", data) for data in waiting), confirmed)
    latest = tuple(islice(statuses, messages.LATEST_PAYMENTS_MAX))
    balance, _ = ledger.accounts.of(key)
    spendable, sequence = ledger.queues.account_of(key)
    network, height = ledger.genesis.id, ledger.tip.height
    obstacle = obstacle_of(ledger, key)
    return messages.Account(network, height, balance, spendable, sequence, latest, obstacle)


def obstacle_of(ledger: CoinLedger, payer: bytes) -> str:
    """Why a new payment must not take the payer's next sequence number; empty if it may."""
    held = ledger.held_next(payer)
    if not held:
        return ""
    if held[0].is_cancellation:
        return f"the payer's cancellation is held ({_misfit(ledger, held[0])}): wait for coins"
    first = held[0]
    return (
        f"the payer's earlier payment {first.id.hex()} is held ({_misfit(ledger, first)}), and pays"
        f" {short_address(first.payee)} {first.amount:,} as soon as it fits, so do not repeat it:"
        " get coins and wait, or end it with nonsuch wallet cancel"
    )


def _involving(key: bytes, payments: Reversible[bytes]) -> Iterator[bytes]:
    """The payments from or to this key, the last one first."""
    return (data for data in reversed(payments) if data[PAYER] == key or data[PAYEE] == key)


def payment_status(ledger: CoinLedger, key: bytes, shown: bytes = b"") -> PaymentStatus:
    """What has become of the payment with this id, whose bytes a wallet may have `shown`."""
    if isinstance(waiting := ledger.waiting.get(key), bytes):
        return PaymentStatus("waiting", waiting)
    data = held.data if (held := ledger.held.by_id.get(key)) else None
    for entry in ledger.blocks_with(key):
        if position := entry.block.keys.index(key):  # The coinbase is not a payment.
            data = miner_and_payments(entry.block)[1][position - 1]
            if ledger.tree.on_best(entry):
                return _confirmed(ledger, data, entry)
    if len(shown) >= PAYMENT_BYTES_MIN and key_of(shown) == key:
        data = shown if ledger.held.is_replaced(Payment.of(shown)) else data
    return PaymentStatus("unknown") if data is None else dropped_status(ledger, Payment.of(data))


def transaction_status(ledger: Ledger, key: bytes) -> PaymentStatus:
    """The same under any rule. The answer does not repeat a plain transaction."""
    if isinstance(ledger, CoinLedger):
        return payment_status(ledger, key)
    if entry := next(filter(ledger.tree.on_best, ledger.blocks_with(key)), None):
        return _confirmed(ledger, b"", entry)
    return PaymentStatus("waiting" if key in ledger.waiting else "unknown")


def _confirmed(ledger: Ledger, data: bytes, entry: Entry[Block]) -> PaymentStatus:
    confirmations = ledger.tip.height - entry.height + 1
    return PaymentStatus("confirmed", data, entry.block.id, entry.height, confirmations)


def dropped_status(ledger: CoinLedger, payment: Payment) -> PaymentStatus:
    """Why a known payment is neither in the best chain nor in the mempool."""
    is_held = payment.id in ledger.held.by_id
    if not ledger.held.is_replaced(payment):
        reason = _misfit(ledger, payment) + "; the peer holds it, and tries it again" * is_held
        return PaymentStatus("dropped", payment.data, reason=reason, is_held=is_held)
    reason = (
        f"a rival payment of {ledger.name_of(payment.payer)} with the same sequence number"
        f" ({payment.sequence}) is in the chain with the most work"
    )
    count = ledger.tip.height - ledger.accounts.height_of(payment.payer, payment.sequence) + 1
    return PaymentStatus(
        "replaced", payment.data, reason=reason, rival_confirmations=count, is_held=is_held
    )


def _misfit(ledger: CoinLedger, payment: Payment) -> str:
    try:
        ledger.check_fit(payment)
    except TransactionRefused as error:
        return str(error)
    return "it is valid, and can be sent again"


def dropped_fact(ledger: CoinLedger, data: bytes) -> facts.PaymentDropped:
    """The event for a payment that has just been dropped."""
    payment = Payment.of(data)
    reason = dropped_status(ledger, payment).reason
    return facts.PaymentDropped(payment.id.hex(), ledger.line_of(data), reason)


def balances_fact(ledger: CoinLedger) -> facts.Balances:
    """The event with the balances of the watched addresses, and then of the recent ones."""
    coins: dict[str, int] = {}
    for key in islice(ledger.names | dict.fromkeys(ledger.accounts.recent), WATCHED_MAX):
        # A payee's key can be chosen so that its address begins like a watched one.
        coins.setdefault(ledger.name_of(key), ledger.accounts.of(key)[0])
    return facts.Balances(coins)
