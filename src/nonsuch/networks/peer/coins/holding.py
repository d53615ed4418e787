"""What people and other peers learn about held payments.

Each peer that holds a payment must get its cancellation, or it mines the payment when the coins
come. So a held cancellation is passed on like a waiting payment. A peer that was away, or that has
held the payment only later, asks for it after a heartbeat.
"""

from __future__ import annotations

import random
from collections.abc import Iterable
from itertools import chain

from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import AnyTransaction, key_of
from nonsuch.networks.peer.blockchain.rule_interface import Holding
from nonsuch.networks.peer.coins.lookups import Lookups
from nonsuch.networks.peer.coins.mempool import CoinMempool
from nonsuch.networks.peer.coins.payment import Payment, payment_text
from nonsuch.networks.peer.records import PaymentDropped, TransactionPooled


class CoinHolding(Holding):
    """See `Holding`."""

    def __init__(self, mempool: CoinMempool, lookups: Lookups) -> None:
        self._mempool, self._held, self._lookups = mempool, mempool.held, lookups

    def try_due(self) -> None:
        """See `Holding`."""
        self._mempool.try_due()

    def news_of(self, record: object) -> tuple[Iterable[object], Iterable[AnyTransaction]]:
        """See `Holding`."""
        if isinstance(record, TransactionPooled) and isinstance(data := record.transaction, bytes):
            waiting = len(self._mempool.state.waiting)
            return [facts.PaymentReturned(*self._id_and_text(data), waiting)], [data]
        if isinstance(record, PaymentDropped):
            reason = self._lookups.dropped_status(payment := Payment.of(record.payment)).reason
            fact = facts.PaymentDropped(*self._id_and_text(payment.data), reason)
            return [fact], [payment.data] if payment.is_cancellation else []
        return (), ()

    def _id_and_text(self, data: bytes) -> tuple[str, str]:
        return key_of(data).hex(), payment_text(data, self._lookups.name_of)

    def numbers(self, rng: random.Random) -> bytes:
        """If the held payments are too many for one request, chance gives each its turn."""
        payments = [*chain(*map(self._held.cancellable, self._held.by_payer))]
        chosen = rng.sample(payments, min(len(payments), messages.HELD_NUMBERS_MAX))
        return b"".join(payment.short_number for payment in chosen)

    def cancellations(self, numbers: bytes) -> tuple[AnyTransaction, ...]:
        """Held and waiting ones, in the order in which a peer can take them."""
        if not (wanted := {*messages.split_short_keys(numbers)}):
            return ()
        payments = chain(self._held.by_id.values(), *self._mempool.queues.by_payer.values())
        open_ = (one for one in payments if one.is_cancellation and not self._held.is_replaced(one))
        found = [one for one in open_ if one.short_number in wanted]
        found.sort(key=lambda one: one.sequence)
        return tuple(payment.data for payment in found[: messages.TRANSACTIONS_MAX])
