"""Transactions for the blocks of a regtest chain, since empty blocks do not test Merkle branches.

The first blocks of the chain pay to a script that anyone can spend. Later one transaction splits
such a coin, and from then on each block moves every part once.
"""

from __future__ import annotations

import struct

from msgspec import Struct

from nonsuch.extras.bitcoin.bitcoind.transactions import Point, RawTransaction
from nonsuch.extras.bitcoin.bitcoind.utxo_set import UtxoSet
from nonsuch.extras.bitcoin.coinbase import compact_size
from nonsuch.work.puzzle import sha256d

ANYONE = b"\x00\x20" + bytes.fromhex(
    "4ae81572f06e1b88fd5ced7a1a000945432e83e1551e6f721ee9c00b8cc33260"
)
"""Pays to the witness script OP_TRUE: SHA-256 of the byte 51."""

PAYMENTS_MAX = 5000
"""Half a block: a payment has 381 units of weight, and a block 4,000,000."""

FEE = 100
"""Satoshis of each payment, so that the reward is more than the subsidy."""


class Payment(Struct, frozen=True):
    """A transaction, and what a template says of it.

    `parents` are the ids of the transactions whose outputs it spends. `sigops` is the cost of its
    signatures, or None if that is unknown.
    """

    data: bytes
    id: bytes
    witness_id: bytes
    fee: int
    weight: int
    parents: tuple[bytes, ...] = ()
    sigops: int | None = None

    @classmethod
    def of(cls, tx: RawTransaction, fee: int) -> Payment:
        """A transaction that someone else has made."""
        parents = tuple(txin.spent[0] for txin in tx.inputs)
        return cls(tx.data, tx.id, tx.witness_id, fee, tx.weight, parents)


class Payer:
    """Makes `count` payments for the next block, out of coins that anyone can spend."""

    def __init__(self, coins: UtxoSet, count: int) -> None:
        self._coins = coins
        self._count = count
        self._made_of: tuple[str, frozenset[Point]] = "", frozenset()
        self._payments: tuple[Payment, ...] = ()

    def payments(self, taken: frozenset[Point] = frozenset()) -> tuple[Payment, ...]:
        """The payments for the next block, without the coins that others have `taken`.

        There are fewer if the chain has no such coins yet.
        """
        if self._count:
            self._coins.read()
            if self._made_of != (self._coins.tip, taken):
                self._made_of = self._coins.tip, taken
                self._payments = self._build_payments(taken)
        return self._payments

    def _build_payments(self, taken: frozenset[Point]) -> tuple[Payment, ...]:
        next_height = self._coins.height + 1
        ready = [
            (point, coin.value)
            for point, coin in self._coins.all.items()
            if coin.script == ANYONE and coin.value and coin.usable_from <= next_height
            if point not in taken
        ]
        if len(ready) >= self._count:
            return tuple(_build_payment(point, value, 1) for point, value in ready[: self._count])
        if not ready:
            return ()
        return (_build_payment(*max(ready, key=lambda coin: coin[1]), self._count),)


def _build_payment(point: Point, value: int, parts: int) -> Payment:
    """Move a coin, in equal parts. The witness is the script OP_TRUE."""
    part = max(0, value - FEE) // parts or value // parts
    index = struct.pack("<I", point[1])
    inputs = b"\x01" + point[0] + index + b"\x00" + b"\xff" * 4
    output = struct.pack("<Q", part) + compact_size(len(ANYONE)) + ANYONE
    body = inputs + compact_size(parts) + output * parts
    version, lock_time = b"\x02\x00\x00\x00", bytes(4)
    plain = version + body + lock_time
    data = version + b"\x00\x01" + body + b"\x01\x01\x51" + lock_time
    weight = 3 * len(plain) + len(data)
    return Payment(data, sha256d(plain), sha256d(data), value - part * parts, weight, sigops=0)
