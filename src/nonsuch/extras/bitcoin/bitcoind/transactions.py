"""Transactions, taken apart: BIP 144 has the form with witnesses.

The consensus code inside this process judges transactions, but it does not show their witnesses.
"""

from __future__ import annotations

from msgspec import Struct

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.block import HEADER_BYTES
from nonsuch.work.puzzle import sha256d

Point = tuple[bytes, int]
"""An output: the id of its transaction, and its number there."""

NO_OUTPUT: Point = bytes(32), 2**32 - 1
"""What the input of a coinbase spends."""

_WITNESS_FLAG = b"\x00\x01"


class InvalidTransaction(LocalError):
    """These bytes are not a transaction."""


class Input(Struct, frozen=True):
    """An output that is spent, and what shows the right to do so."""

    spent: Point
    script: bytes
    sequence: int
    witness: tuple[bytes, ...]


class Output(Struct, frozen=True):
    """Satoshis for the owner of an output script."""

    value: int
    script: bytes


class RawTransaction(Struct, frozen=True):
    """A transaction. `data` is the whole, and `plain_bytes` its size without witnesses."""

    data: bytes
    plain_bytes: int
    id: bytes
    version: int
    inputs: tuple[Input, ...]
    outputs: tuple[Output, ...]
    lock_time: int

    @property
    def witness_id(self) -> bytes:
        """The hash of the whole."""
        return sha256d(self.data)

    @property
    def weight(self) -> int:
        """BIP 141: a byte outside of the witnesses weighs 4 units, others 1."""
        return 3 * self.plain_bytes + len(self.data)


def read_transaction(data: bytes) -> RawTransaction:
    """The transaction in these bytes. Raises `InvalidTransaction`."""
    reader = _Reader(data)
    transaction = _parse_transaction(reader)
    if reader.at != len(data) or not transaction.inputs:
        raise InvalidTransaction("these bytes are not a transaction")
    return transaction


def read_block(block: bytes) -> tuple[RawTransaction, ...]:
    """The transactions of a block."""
    reader = _Reader(block, HEADER_BYTES)
    return tuple(_parse_transaction(reader) for _ in range(reader.count()))


class _Reader:
    """Reads numbers and texts one after the other. Each loop over them ends with the data."""

    def __init__(self, data: bytes, at: int = 0) -> None:
        self.data = data
        self.at = at

    def take(self, size: int) -> bytes:
        part = self.data[self.at : self.at + size]
        if len(part) < size:
            raise InvalidTransaction("the transaction ends too early")
        self.at += size
        return part

    def number(self, size: int) -> int:
        return int.from_bytes(self.take(size), "little")

    def count(self) -> int:
        """A number as `coinbase.compact_size` writes it."""
        first = self.number(1)
        return first if first < 0xFD else self.number(2 ** (first - 0xFC))

    def var_bytes(self) -> bytes:
        return self.take(self.count())


def _parse_transaction(reader: _Reader) -> RawTransaction:
    begin = reader.at
    version = reader.take(4)
    has_witness = reader.data[reader.at : reader.at + 2] == _WITNESS_FLAG
    if has_witness:
        reader.take(2)
    body_at = reader.at
    spending = [_parse_input(reader) for _ in range(reader.count())]
    outputs = tuple(Output(reader.number(8), reader.var_bytes()) for _ in range(reader.count()))
    body = reader.data[body_at : reader.at]
    inputs = tuple(Input(*txin, _parse_witness(reader) if has_witness else ()) for txin in spending)
    lock_time = reader.take(4)
    plain = version + body + lock_time
    return RawTransaction(
        data=reader.data[begin : reader.at],
        plain_bytes=len(plain),
        id=sha256d(plain),
        version=int.from_bytes(version, "little"),
        inputs=inputs,
        outputs=outputs,
        lock_time=int.from_bytes(lock_time, "little"),
    )


def _parse_input(reader: _Reader) -> tuple[Point, bytes, int]:
    spent = reader.take(32), reader.number(4)
    return spent, reader.var_bytes(), reader.number(4)


def _parse_witness(reader: _Reader) -> tuple[bytes, ...]:
    return tuple(reader.var_bytes() for _ in range(reader.count()))
