"""Payments that a peer has accepted, but that are neither in its mempool nor in its best chain.

A signed payment stays valid until its sequence number is used, and a reorganisation can free that
number again. So the peer also holds a payment whose rival is in the chain.
"""

from __future__ import annotations

from collections.abc import Iterator

from nonsuch.networks.peer.coins.accounts import Accounts
from nonsuch.networks.peer.coins.payment import Payment

HELD_MAX = 40_000
"""Held payments of all payers: eight full mempools. Above that, a peer forgets a tenth of them."""


class HeldPayments:
    """The held payments `by_id`, and `by_payer` and sequence number.

    `heights` has their ages by id: a held payment is older than the blocks above its height.
    """

    def __init__(self, accounts: Accounts) -> None:
        self._accounts = accounts
        self.by_id: dict[bytes, Payment] = {}
        self.by_payer: dict[bytes, dict[int, list[Payment]]] = {}
        self.heights: dict[bytes, int] = {}

    def add(self, payment: Payment, height: int) -> None:
        """Hold a payment. Of rivals, a cancellation comes first, and then the oldest."""
        self.by_id[payment.id], self.heights[payment.id] = payment, height
        rivals = self.by_payer.setdefault(payment.payer, {}).setdefault(payment.sequence, [])
        rivals.insert(0 if payment.is_cancellation else len(rivals), payment)

    def discard(self, key: bytes) -> bool:
        """Remove the payment with this id. Returns whether it was held."""
        if (payment := self.by_id.pop(key, None)) is None:
            return False
        del self.heights[key]
        by_sequence = self.by_payer[payment.payer]
        by_sequence[payment.sequence].remove(payment)
        if not by_sequence[payment.sequence]:
            del by_sequence[payment.sequence]
        if not by_sequence:
            del self.by_payer[payment.payer]
        return True

    def with_sequence(self, payer: bytes, sequence: int) -> list[Payment]:
        """The payer's held payments with this sequence number."""
        return self.by_payer.get(payer, {}).get(sequence, [])

    def is_replaced(self, payment: Payment) -> bool:
        """Whether the best chain has used its sequence number."""
        return payment.sequence < self._accounts.of(payment.payer)[1]

    def cancellable(self, payer: bytes) -> list[Payment]:
        """Of each unused sequence number of a payer, its first payment, unless that cancels."""
        firsts = (rivals[0] for rivals in self.by_payer.get(payer, {}).values())
        return [one for one in firsts if not one.is_cancellation and not self.is_replaced(one)]

    def excess(self) -> list[Payment]:
        """The payments to forget: first replaced ones, then the last of the payers with most."""
        if len(self.by_id) <= HELD_MAX:
            return []
        ranked = sorted(self._ranked(), key=lambda pair: (self.is_replaced(pair[1]), pair[0]))
        return [payment for _, payment in ranked[HELD_MAX - HELD_MAX // 10 :]]

    def _ranked(self) -> Iterator[tuple[int, Payment]]:
        """Each payment after its rank among those of its payer. Near the next number is first."""
        for payer, by_sequence in self.by_payer.items():
            _, first = self._accounts.of(payer)
            numbers = sorted(by_sequence, key=lambda number: (number < first, abs(number - first)))
            yield from enumerate(payment for number in numbers for payment in by_sequence[number])
