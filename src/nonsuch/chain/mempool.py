"""The mempool: transactions that wait for a block, first come, first served.

A transaction is anything with a key and a size; its ledger gives it a meaning. It leaves the
mempool when a block of the best chain includes it. If that block is disconnected, the transaction
returns to the front, since it has waited longest.

**Bounds.** When `count_max` or `bytes_max` is reached, new transactions are refused, whatever
their fees: an accepted transaction keeps its room. Transactions that a reorganisation brings
back may exceed both bounds: they were accepted once, must not be lost, and are in memory already,
in blocks that took work. Nothing is added until the mempool has shrunk.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator
from itertools import islice
from typing import ClassVar, NamedTuple

from nonsuch.errors import RemoteError, shown
from nonsuch.support.basics.plain_numbers import whole_number

__all__ = ["Mempool", "MempoolFull", "TransactionKnown", "TransactionRefused"]


class TransactionRefused(RemoteError):
    """A transaction was refused. It costs the peer nothing: it cannot know our mempool."""

    cost: ClassVar[int] = 0


class TransactionKnown(TransactionRefused):
    """The transaction is already in the mempool."""


class MempoolFull(TransactionRefused):
    """There is no room for the transaction."""


class _MempoolEntry[T](NamedTuple):
    """A transaction and its bytes."""

    transaction: T
    size: int


class Mempool[K: Hashable, T]:
    """Transactions by their keys. `bytes` is their total size; do not set it.

    Holds at most `count_max` transactions of at most `bytes_max` bytes together. Only `restore` may
    exceed that.
    """

    __slots__ = ("_bytes_max", "_count_max", "_entries", "bytes")

    def __init__(self, count_max: int, bytes_max: int) -> None:
        self._count_max = count_max
        self._bytes_max = bytes_max
        self._entries: dict[K, _MempoolEntry[T]] = {}
        self.bytes = 0

    def __contains__(self, key: object) -> bool:
        return key in self._entries

    def __len__(self) -> int:
        return len(self._entries)

    def __reversed__(self) -> Iterator[T]:
        """The transactions, the latest one first."""
        return (entry.transaction for entry in reversed(self._entries.values()))

    def __iter__(self) -> Iterator[T]:
        """The transactions, first come, first served."""
        return (entry.transaction for entry in self._entries.values())

    def get(self, key: K) -> T | None:
        """The transaction with this key, or None."""
        entry = self._entries.get(key)
        return None if entry is None else entry.transaction

    def first(self, count: int) -> list[T]:
        """The next `count` transactions for a block, or all if there are fewer."""
        return list(islice(self, max(0, whole_number(count, "count"))))

    def add(self, key: K, transaction: T, size: int) -> None:
        """Add a new transaction at the end. Raises `TransactionKnown` or `MempoolFull`."""
        size = whole_number(size, "size")
        self.check_room(key, size)
        self._entries[key] = _MempoolEntry(transaction, size)
        self.bytes += size

    def check_room(self, key: K, size: int) -> None:
        """Raise what `add` would raise, for example before a signature is verified."""
        size = whole_number(size, "size")
        if key in self._entries:
            raise TransactionKnown("the transaction is already in the mempool")
        if len(self._entries) >= self._count_max:
            raise MempoolFull(
                f"{len(self._entries)} transactions are in the mempool; there is no room for more"
            )
        if self.bytes + size > self._bytes_max:
            raise MempoolFull(
                f"{self.bytes} of {self._bytes_max} bytes are taken;"
                f" there is no room for {shown(size)}"
            )

    def confirm(self, keys: Iterable[K]) -> None:
        """Remove the transactions with these keys, since a block includes them."""
        for key in keys:
            entry = self._entries.pop(key, None)
            if entry is not None:
                self.bytes -= entry.size

    def restore(self, items: Iterable[tuple[K, T, int]]) -> int:
        """Put (key, transaction, size) of disconnected blocks to the front, in this order.

        A transaction that is here already stays where it is. Returns how many were added. This
        takes O(n), which is acceptable because reorganisations are rare.
        """
        returned: dict[K, _MempoolEntry[T]] = {}
        for key, transaction, size in items:
            if key in self._entries or key in returned:
                continue
            returned[key] = _MempoolEntry(transaction, whole_number(size, "size"))
            self.bytes += returned[key].size
        self._entries = returned | self._entries
        return len(returned)
