"""The balance and the sequence number of each key, after one block of the tree.

A block is undone by arithmetic, so a reorganisation needs no further records.
"""

from __future__ import annotations

from collections.abc import Iterator

from nonsuch.chain.tree import Entry
from nonsuch.networks.peer.block import Block
from nonsuch.networks.peer.coins.payment import Payment, miner_and_payments
from nonsuch.networks.peer.coins.rule import balance_changes
from nonsuch.networks.peer.settings import WATCHED_MAX

type _History = tuple[Entry[Block], int, _History | None]
"""A linked list of a key's blocks, the latest first, each with the key's next sequence number.
Copies of the accounts share it."""

SEARCHED_MAX = 2**14
"""Blocks of a payer that are searched for a sequence number: a millisecond for each question."""


class Accounts:
    """The accounts after the block `at`, at first a genesis. `balances` has no zeros.

    `recent` has the keys of the blocks that were last applied or undone, the latest first.
    """

    def __init__(self, at: Entry[Block], reward: int) -> None:
        self.at, self._reward = at, reward
        self.balances: dict[bytes, int] = {}
        self.recent: tuple[bytes, ...] = ()
        self._sequences: dict[bytes, int] = {}
        self._histories: dict[bytes, _History] = {}

    def of(self, key: bytes) -> tuple[int, int]:
        """The balance of a key, and the sequence number of its next payment."""
        return self.balances.get(key, 0), self._sequences.get(key, 0)

    def blocks_of(self, key: bytes) -> Iterator[Entry[Block]]:
        """The blocks with a payment from or to this key, the latest first."""
        history = self._histories.get(key)
        while history is not None:
            entry, _, history = history
            yield entry

    def height_of(self, payer: bytes, sequence: int) -> int:
        """The height of the block that has used this sequence number; if it is old, a later one."""
        entry, _, earlier = self._histories[payer]
        for _ in range(SEARCHED_MAX):
            if earlier is None or earlier[1] <= sequence:
                break
            entry, _, earlier = earlier
        return entry.height

    def copy(self) -> Accounts:
        """The same accounts, which can move to another branch."""
        other = Accounts(self.at, self._reward)
        other.balances, other._sequences = self.balances.copy(), self._sequences.copy()
        other._histories = self._histories.copy()
        return other

    def move_to(self, entry: Entry[Block]) -> None:
        """Undo the blocks down to the fork, and apply those from there up to this entry."""
        here, there, joining = self.at, entry, []
        while here is not there:
            if here.height >= there.height:
                self._book(here, -1)
                here = _parent_of(here)
            else:
                joining.append(there)
                there = _parent_of(there)
        for joined in reversed(joining):
            self._book(joined, 1)
        self.at = entry

    def _book(self, entry: Entry[Block], sign: int) -> None:
        miner, encoded = miner_and_payments(entry.block)
        payments = [Payment.of(data) for data in encoded]
        for key, coins in balance_changes(miner, payments, self._reward):
            _add(self.balances, key, sign * coins)
        for payment in payments:
            _add(self._sequences, payment.payer, sign)
        keys = dict.fromkeys(key for one in payments for key in (one.payer, one.payee))
        self.recent = tuple(dict.fromkeys((miner, *keys, *self.recent)))[:WATCHED_MAX]
        histories, first = self._histories, (entry, 0, None)  # New keys share it, to save memory.
        for key in keys:
            if sign == 1:
                sequence, earlier = self._sequences.get(key, 0), histories.get(key)
                histories[key] = (entry, sequence, earlier) if sequence or earlier else first
            elif earlier := histories.pop(key)[2]:
                histories[key] = earlier


def _add(numbers: dict[bytes, int], key: bytes, change: int) -> None:
    numbers[key] = numbers.get(key, 0) + change
    if not numbers[key]:
        del numbers[key]


def _parent_of(entry: Entry[Block]) -> Entry[Block]:
    assert entry.parent is not None, "all branches have the same genesis"
    return entry.parent
