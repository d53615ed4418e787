"""What a peer says about payments and accounts: answers for wallets, and events for people."""

from __future__ import annotations

from collections.abc import Iterable
from itertools import chain, islice
from typing import cast

from nonsuch.chain.tree import Entry
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import Block
from nonsuch.networks.peer.coins.ledger import CoinLedger
from nonsuch.networks.peer.coins.payment import PAYEE, PAYER, Payment, miner_and_payments
from nonsuch.networks.peer.coins.rule import PaymentRefused, check_account
from nonsuch.networks.peer.ledger import Ledger
from nonsuch.networks.peer.messages import PaymentStatus


def account(ledger: CoinLedger, key: bytes) -> messages.Account:
    """The coins of a key, and its latest payments: first those that wait."""
    waiting = _involving(key, cast("Iterable[bytes]", ledger.waiting))
    confirmed = (
        _confirmed(ledger, data, entry)
        for entry in ledger.accounts.blocks_of(key)
        for data in _involving(key, miner_and_payments(entry.block)[1])
    )
    statuses = chain((PaymentStatus("waiting", data) for data in waiting), confirmed)
    latest = tuple(islice(statuses, messages.LATEST_PAYMENTS_MAX))
    balance, _ = ledger.accounts.of(key)
    spendable, sequence = ledger.queues.account_of(key)
    network, height = ledger.genesis.id, ledger.tip.height
    return messages.Account(network, height, balance, spendable, sequence, latest)


def _involving(key: bytes, payments: Iterable[bytes]) -> list[bytes]:
    """The payments from or to this key, the last one first."""
    return [data for data in payments if data[PAYER] == key or data[PAYEE] == key][::-1]


def payment_status(ledger: CoinLedger, key: bytes) -> PaymentStatus:
    """What has become of the payment with this id."""
    if isinstance(waiting := ledger.waiting.get(key), bytes):
        return PaymentStatus("waiting", waiting)
    data = ledger.dropped.get(key)
    for entry in ledger.blocks_with(key):
        if position := entry.block.keys.index(key):  # The coinbase is not a payment.
            data = miner_and_payments(entry.block)[1][position - 1]
            if ledger.tree.on_best(entry):
                return _confirmed(ledger, data, entry)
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
    if payment.sequence < ledger.accounts.of(payment.payer)[1]:
        reason = (
            f"a rival payment of {ledger.name_of(payment.payer)} with the same sequence number"
            f" ({payment.sequence}) is in the chain with the most work"
        )
        return PaymentStatus("replaced", payment.data, reason=reason)
    try:
        check_account(payment, *ledger.queues.account_of(payment.payer))
    except PaymentRefused as error:
        return PaymentStatus("dropped", payment.data, reason=str(error))
    return PaymentStatus("dropped", payment.data, reason="it is valid, and can be sent again")


def dropped_fact(ledger: CoinLedger, data: bytes) -> facts.PaymentDropped:
    """The event for a payment that has just been dropped."""
    payment = Payment.of(data)
    reason = dropped_status(ledger, payment).reason
    return facts.PaymentDropped(payment.id.hex(), ledger.line_of(data), reason)


def balances_fact(ledger: CoinLedger) -> facts.Balances:
    """The event with the balances of the watched addresses."""
    return facts.Balances({ledger.name_of(key): ledger.accounts.of(key)[0] for key in ledger.names})
