"""Transactions, headers and blocks of the committed rule, and of the coin rule.

    version 4 · previous 32 · root 32 · timestamp 8 · bits 4 · nonce 8        a header, big-endian

The id of a block is SHA-256 of these 88 bytes, and must not be above the target that `bits` encode.
So a proof commits to everything in the block: the previous block, the transactions (by their root),
the time and the difficulty. To change any of it, one must search again for this block and for every
later one. (The network's original rule, in `original.py`, commits to nothing.)

The 80 bytes before the nonce stay the same during a search. The first 64 of them are a whole block
of SHA-256, so the generated kernel only hashes the rest. A genesis block is not searched for: it is
made from a network's name and target, and its id identifies the network.

**In memory** a block is stored as its bytes, as on the wire and on disk, because a ledger has
hundreds of thousands of blocks and reads few of them. They are decoded when needed. The latest
`BODIES_MAX` decoded blocks are cached, because new blocks are read again and again. A block from
our own disk is checked against its root when it is read.
"""

from __future__ import annotations

import functools
import hashlib
import struct
from collections.abc import Iterable, Sequence
from typing import Annotated, NamedTuple

import msgspec
from msgspec import Meta

from nonsuch.chain.tree import Entry
from nonsuch.chain.validation import InvalidBlock, check_root, merkle_root
from nonsuch.errors import LocalError
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.work.nonce import Raw
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target

VERSION = 1
"""Version of a block under the committed rule."""

BLOCK_TRANSACTIONS = 5
"""Transactions in every block of the committed rule, except a genesis."""

FORM_TRANSACTIONS_MAX, PAYMENT_BYTES_MAX = 2048, 512
"""What can be decoded under any rule. Each rule has lower limits."""

SHORT_BLOCK_BYTES = 2048
"""All blocks of the committed rule are shorter."""

SENDER_CHARACTERS = 8
CONTENT_CHARACTERS_MAX = 70

TIMESTAMP_MAX = 253_402_300_799_999_999
"""Microseconds until the end of the year 9999, the last with four digits."""

ID_BYTES = 32
NONCE_BYTES = 8
NONCE_COUNT = 2 ** (8 * NONCE_BYTES)

MICROSECONDS = 1_000_000
"""Microseconds in a second."""

ROOT = bytes(ID_BYTES)
"""The parent that a genesis block names."""

_LAYOUT = struct.Struct(">I32s32sQIQ")
HEADER_BYTES = _LAYOUT.size

_FORM_BEGINS = b"\x92\xc4" + bytes([HEADER_BYTES])
"""MessagePack: an array of two, which begins with the header's bytes."""

_BEGINS_BYTES = len(_FORM_BEGINS)
_HEADER = slice(_BEGINS_BYTES, _BEGINS_BYTES + HEADER_BYTES)
_PARENT = slice(_BEGINS_BYTES + 4, _BEGINS_BYTES + 36)
_ROOT = slice(_BEGINS_BYTES + 36, _BEGINS_BYTES + 68)
_TIMESTAMP = slice(_BEGINS_BYTES + 68, _BEGINS_BYTES + 76)

BODIES_MAX = 256
"""Blocks whose transactions and keys are cached: half a megabyte. Blocks from our own disk have a
second cache of this size."""

LONG_BODIES_MAX = 4
"""The same for blocks that are not short. Each may take half a megabyte."""

_NUMBERS_BYTES = 16
"""Most bytes that a transaction's timestamp and the lengths of its texts take."""

HeaderBytes = Annotated[bytes, Meta(min_length=HEADER_BYTES, max_length=HEADER_BYTES)]


class Transaction(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A message from `sender`, made at `timestamp`, Unix microseconds."""

    sender: Annotated[str, Meta(max_length=SENDER_CHARACTERS)]
    content: Annotated[str, Meta(max_length=CONTENT_CHARACTERS_MAX)]
    timestamp: Annotated[int, Meta(ge=0, le=TIMESTAMP_MAX)]

    @property
    def key(self) -> bytes:
        """SHA-256 of the three fields, joined by bars, which no field may contain."""
        text = f"{self.sender}|{self.content}|{self.timestamp}"
        return hashlib.sha256(text.encode()).digest()

    @property
    def size(self) -> int:
        """Most bytes that it takes in a message."""
        return _NUMBERS_BYTES + SENDER_CHARACTERS + len(self.content.encode())


PaymentBytes = Annotated[bytes, Meta(max_length=PAYMENT_BYTES_MAX)]

AnyTransaction = Transaction | PaymentBytes
"""Under the coin rule, a transaction is bytes (`coins/payment.py`)."""


def key_of(transaction: AnyTransaction) -> bytes:
    """The hash that identifies a transaction."""
    if isinstance(transaction, bytes):
        return hashlib.sha256(transaction).digest()
    return transaction.key


def size_of(transaction: AnyTransaction) -> int:
    """The bytes of a transaction, as the mempool counts them."""
    return len(transaction) if isinstance(transaction, bytes) else transaction.size


def keys_of(transactions: Iterable[AnyTransaction]) -> tuple[bytes, ...]:
    """The keys of several transactions."""
    return tuple(map(key_of, transactions))


class BlockForm(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A block as it is sent and stored. Nothing of it has been hashed yet."""

    header: HeaderBytes
    transactions: Annotated[tuple[AnyTransaction, ...], Meta(max_length=FORM_TRANSACTIONS_MAX)]


_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(BlockForm)


class Header:
    """A header and its hash; `data` are its bytes."""

    __slots__ = ("bits", "data", "id", "nonce", "parent", "root", "timestamp", "version")

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.id = hashlib.sha256(data).digest()
        version, parent, root, timestamp, bits, nonce = _LAYOUT.unpack(data)
        self.version: int = version
        self.parent: bytes = parent
        self.root: bytes = root
        self.timestamp: int = timestamp
        self.bits: int = bits
        self.nonce: int = nonce

    @property
    def rank(self) -> int:
        """Its hash as a number."""
        return int.from_bytes(self.id, "big")

    @property
    def target_text(self) -> str:
        """Its target as 64 hex digits, to compare with the id; empty if the bits are invalid."""
        try:
            return str(target_of_bits(self.bits))
        except LocalError:
            return ""


class Block(msgspec.Struct, frozen=True, eq=False, gc=False):
    """A block whose header was hashed: `data` is its form, encoded; `work` the expected hashes."""

    data: bytes
    id: bytes
    work: int

    @classmethod
    def of(cls, header: Header, transactions: tuple[AnyTransaction, ...]) -> Block:
        """The block of a header and its transactions. This computes their keys."""
        # A copy, because the encoder's result keeps up to half as many spare bytes.
        data = bytes(memoryview(_encoder.encode(BlockForm(header.data, transactions))))
        _cache_for(data)[data] = transactions, keys_of(transactions)
        return cls(data, header.id, work_of_bits(header.bits))

    @property
    def header(self) -> Header:
        """Its header, decoded and hashed again."""
        return Header(self.header_data)

    @property
    def header_data(self) -> bytes:
        """The bytes of its header."""
        return self.data[_HEADER]

    @property
    def parent(self) -> bytes:
        """The id of the block that it follows."""
        return self.data[_PARENT]

    @property
    def root(self) -> bytes:
        """The Merkle root of its transactions."""
        return self.data[_ROOT]

    @property
    def timestamp(self) -> int:
        """When it was found, as it claims, in Unix seconds. Each of the next blocks reads it."""
        return int.from_bytes(self.data[_TIMESTAMP], "big")

    @property
    def form(self) -> BlockForm:
        """The block, decoded."""
        return _decoder.decode(self.data)

    @property
    def unchecked_form(self) -> BlockForm:
        """The block, decoded, for peers, which check it themselves."""
        return self.form

    @property
    def body(self) -> Body:
        """Its transactions and their keys."""
        body = _cache_for(self.data).get(self.data)
        if body is None:
            body = _cache_for(self.data)[self.data] = read_body(self.data)
        return body

    @property
    def transactions(self) -> tuple[AnyTransaction, ...]:
        """Its transactions."""
        return self.body[0]

    @property
    def keys(self) -> tuple[bytes, ...]:
        """The keys of its transactions."""
        return self.body[1]

    @property
    def size(self) -> int:
        """Its length in bytes."""
        return len(self.data)

    def __repr__(self) -> str:
        return f"Block({self.id.hex()[:12]} on {self.parent.hex()[:12]})"


class KeptBlock(Block, frozen=True, eq=False, gc=False):
    """A block from our own disk. Only its header has been hashed.

    Reading its transactions raises `LocalError` if they do not match the header. `unchecked_form`
    raises it only if the bytes cannot be decoded.
    """

    @property
    def form(self) -> BlockForm:
        """The block, decoded and checked."""
        return BlockForm(self.header_data, self.transactions)

    @property
    def unchecked_form(self) -> BlockForm:
        """The block, decoded, for peers, which check it themselves."""
        try:
            return _decoder.decode(self.data)
        except (msgspec.DecodeError, UnicodeDecodeError):
            return self.form  # This raises the error that says what is wrong.

    @property
    def body(self) -> Body:
        """Its transactions and their keys."""
        return _read_stored_body(self.data)


class BranchEnd(NamedTuple):
    """What the next header depends on: a branch's last header, and the work of the whole branch.

    `interval` is the time from the parent of that header, in seconds; None for a genesis.
    """

    header: Header
    interval: int | None
    work: int

    @classmethod
    def of(cls, entry: Entry[Block]) -> BranchEnd:
        """The end of the branch that leads to this entry."""
        header, parent = entry.block.header, entry.parent
        interval = None if parent is None else header.timestamp - parent.block.timestamp
        return cls(header, interval, entry.chainwork)

    def after(self, header: Header) -> BranchEnd:
        """The end of this branch with one more valid header."""
        interval = header.timestamp - self.header.timestamp
        return BranchEnd(header, interval, self.work + work_of_bits(header.bits))


class Template:
    """A block without its nonce."""

    __slots__ = ("bits", "parent", "prefix", "timestamp", "transactions")

    def __init__(
        self,
        parent: bytes,
        transactions: Sequence[AnyTransaction],
        timestamp: int,
        bits: int,
        version: int = VERSION,
    ) -> None:
        self.parent = parent
        self.transactions = tuple(transactions)
        self.timestamp = timestamp
        self.bits = bits
        root = merkle_root(keys_of(self.transactions))
        data = _LAYOUT.pack(version, parent, root, timestamp, bits, 0)
        self.prefix = data[:-NONCE_BYTES]

    @property
    def puzzle(self) -> Puzzle:
        """The puzzle whose solution is the nonce."""
        return Puzzle(prefix=self.prefix, nonce=Raw(NONCE_BYTES, "big"))

    def header(self, nonce: int) -> Header:
        """The header with this nonce, valid or not."""
        return Header(self.prefix + nonce.to_bytes(NONCE_BYTES, "big"))

    def block(self, nonce: int) -> Block:
        """The block with this nonce, valid or not."""
        return Block.of(self.header(nonce), self.transactions)


def genesis_block(network: str, target: Target, version: int = VERSION, *rules: bytes) -> Block:
    """The first block of a network; `rules` are further leaves. Raises `LocalError` for no name."""
    if not network:
        raise LocalError("the network's name is empty")
    root = merkle_root([network.encode(), *rules])
    return Block.of(Header(_LAYOUT.pack(version, ROOT, root, 0, target.bits, 0)), ())


@functools.lru_cache(maxsize=64)
def target_of_bits(bits: int) -> Target:
    """`Target.from_bits`, cached: each block needs it several times."""
    return Target.from_bits(bits)


@functools.lru_cache(maxsize=64)
def work_of_bits(bits: int) -> int:
    """The expected hashes for a block with these bits."""
    return target_of_bits(bits).work


Body = tuple[tuple[AnyTransaction, ...], tuple[bytes, ...]]
"""Transactions and their keys."""


def read_header(data: bytes) -> Header:
    """The header in a block's bytes. Raises `msgspec.DecodeError` if they are not a block."""
    if not data.startswith(_FORM_BEGINS) or len(data) <= _HEADER.stop:
        raise msgspec.DecodeError("these bytes are not a block")
    return Header(data[_HEADER])


def read_body(data: bytes) -> Body:
    """The transactions in a block's bytes. Raises `msgspec.DecodeError` if they are invalid."""
    try:
        transactions = _decoder.decode(data).transactions
    except UnicodeDecodeError:  # msgspec does not turn this one into a DecodeError.
        raise msgspec.DecodeError("a text of a block is not UTF-8") from None
    return transactions, keys_of(transactions)


_bodies: BoundedDict[bytes, Body] = BoundedDict(BODIES_MAX)
_long_bodies: BoundedDict[bytes, Body] = BoundedDict(LONG_BODIES_MAX)


def _cache_for(data: bytes) -> BoundedDict[bytes, Body]:
    """The latest decoded blocks of about this length, by their bytes."""
    return _bodies if len(data) < SHORT_BLOCK_BYTES else _long_bodies


@functools.lru_cache(maxsize=BODIES_MAX)
def _read_stored_body(data: bytes) -> Body:
    """`read_body` for a block from our own disk, checked against its root."""
    try:
        body = read_body(data)
        check_root(data[_ROOT], body[1])
    except (InvalidBlock, msgspec.DecodeError) as error:
        block_id = Header(data[_HEADER]).id.hex()
        raise LocalError(
            f"the journal is damaged: block {block_id} does not match its header"
            f" ({error}); move the journal away to start again"
        ) from None
    return body
