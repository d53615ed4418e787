"""The waiting payments of each payer, in the order of their sequence numbers.

A queue has only what the payer's balance in the best chain covers. Coins from a waiting payment do
not count, so any beginnings of the queues make a valid block.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Iterator

from nonsuch.networks.peer.coins.accounts import Accounts
from nonsuch.networks.peer.coins.payment import Payment


class PayerQueues:
    """The queues that continue these accounts."""

    def __init__(self, accounts: Accounts) -> None:
        self._accounts = accounts
        self._spent = Counter[bytes]()
        self.by_payer: dict[bytes, list[Payment]] = {}

    def account_of(self, key: bytes) -> tuple[int, int]:
        """The balance and the next sequence number of a key, after its waiting payments."""
        balance, sequence = self._accounts.of(key)
        return balance - self._spent[key], sequence + len(self.by_payer.get(key, ()))

    def with_sequence(self, payer: bytes, sequence: int) -> Payment | None:
        """The payer's waiting payment with this sequence number."""
        queue, index = self.by_payer.get(payer, ()), sequence - self._accounts.of(payer)[1]
        return queue[index] if 0 <= index < len(queue) else None

    def append(self, payment: Payment) -> None:
        """Add a payment that fits `account_of` its payer."""
        self.by_payer.setdefault(payment.payer, []).append(payment)
        self._spent[payment.payer] += payment.cost

    def pop(self, payer: bytes) -> Payment:
        """Remove and return the last payment of a queue that has several."""
        payment = self.by_payer[payer].pop()
        self._spent[payer] -= payment.cost
        return payment

    def much_longer_than(self, payer: bytes) -> bytes | None:
        """The payer with the longest queue, if that has at least two payments more."""
        longest = max(self.by_payer.values(), key=len, default=[])
        return longest[0].payer if len(longest) > len(self.by_payer.get(payer, ())) + 1 else None

    def take(self, payer: bytes) -> list[Payment]:
        """Remove and return the payments of a payer."""
        del self._spent[payer]
        return self.by_payer.pop(payer, [])

    def best(self, bytes_max: int) -> Iterator[bytes]:
        """Payments for a block: higher fees first. With equal fees, the payers take turns."""
        queues = (enumerate(queue) for queue in self.by_payer.values())
        for _, payment in heapq.merge(*queues, key=lambda pair: (-pair[1].fee, pair[0])):
            bytes_max -= len(payment.data)
            if bytes_max < 0:
                return
            yield payment.data
