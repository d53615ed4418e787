"""The records of a peer on disk: every block of its tree, and every waiting transaction.

Blocks are kept for ever, side branches too, in the order in which they joined the tree. Reading
them in this order builds the same tree again. A record between them says when the peer has set
blocks aside; a block that returns is written again. A transaction has its own subject, and its
record is deleted when a block of the best chain contains it. If that block leaves the chain, the
transaction waits again: the block is still on disk, so the transaction is not lost. A peer that
discovers also keeps addresses, each with its own subject.

    a block    tag · header and transactions · keys, the beginnings of five · SHA-256 of all that

**What is checked at the start.** The digest of each block's record, and its header: like the header
of a block from another peer, it must show its work for our target and follow a known block. The
other rules were checked when the block arrived, and are not checked again: the texts, the time, the
root, the keys, and that no transaction is already on the branch.

**What is not checked at the start.** A digest is not a signature. An attacker who can write to the
disk can change a block's transactions and compute a new digest, while the header stays valid. So
the transactions are checked against the root when they are used, announced or shown to people
(`KeptBlock`); if they do not match, the peer stops. Other peers that fetch the chain get the
transactions unchecked. They check everything themselves, and to check it here too would take three
times as long as to send it; they disconnect a peer that sends them a wrong block. With changed keys
this peer, and no other, could accept a transaction twice.

Records of earlier versions have neither keys nor a digest. Reading them takes longer, because root
and repetition are checked at once. Blocks of the coin rule have such records too: the accounts need
all payments at the start, so the root is checked then. Signatures are not verified again.

`nonsuch journal verify` checks all rules again (`verification.py`).
"""

from __future__ import annotations

import hashlib
import struct

import msgspec

from nonsuch.chain.index import KEY_BYTES
from nonsuch.networks.peer.block import (
    BLOCK_TRANSACTIONS,
    VERSION,
    AnyTransaction,
    Block,
    PaymentBytes,
)

CHAIN_SUBJECT, MET_SUBJECT = "chain", "met"


class BlockKept(msgspec.Struct, frozen=True, gc=False):
    """A block that joined the tree: `Block.data`, and the beginnings of its keys, joined.

    A record without keys has no digest either, so its transactions must be hashed again.
    """

    data: bytes
    keys: bytes = b""

    @classmethod
    def of(cls, block: Block) -> BlockKept:
        """The record of a block that was checked."""
        if block.header.version != VERSION:
            return cls(block.data)
        return cls(block.data, b"".join([key[:KEY_BYTES] for key in block.keys]))


class BlocksSetAside(msgspec.Struct, frozen=True, array_like=True, tag=5):
    """The blocks dated `after` this Unix time have left the tree, and all that follow them."""

    after: int


ChainRecord = BlockKept | BlocksSetAside


class TransactionPooled(msgspec.Struct, frozen=True, array_like=True, tag=1):
    """An accepted transaction that waits for a block."""

    transaction: AnyTransaction


class PaymentDropped(msgspec.Struct, frozen=True, array_like=True, tag=4):
    """A held payment: it has waited, but no longer fits its payer's account or the mempool.

    It is older than the blocks above `height`. Records of earlier versions lack that.
    """

    payment: PaymentBytes
    height: int = 0


class AddressKept(msgspec.Struct, frozen=True, array_like=True, tag=3):
    """An address at which a peer with `--discover` has reached another; `source` has named it."""

    address: str
    source: str


class PeerMet(msgspec.Struct, frozen=True, array_like=True, tag=7):
    """A peer without configured neighbours has met another peer, so it expects one again.

    With the tag 6, one wrong bit would make this record of a block.
    """


def transaction_subject(key: bytes) -> str:
    """The subject of the transaction with this key."""
    return f"tx:{key.hex()}"


# MessagePack: arrays, and the tags at their start. The bytes between are copied as they are.

_OLD_BEGINS = b"\x92\x00"
"""An array of two that begins with 0. A block's bytes follow."""

_BEGINS = b"\x94\x02"
"""An array of four that begins with 2. A block's bytes, its keys and a digest follow."""

_keys = struct.Struct(f"{KEY_BYTES}s" * BLOCK_TRANSACTIONS)
_KEYS_BYTES = _keys.size
_KEYS_BEGIN = bytes([0xC4, _KEYS_BYTES])

_DIGEST_BYTES = hashlib.sha256().digest_size
_DIGEST_BEGINS = bytes([0xC4, _DIGEST_BYTES])

_KEYS = slice(-_DIGEST_BYTES - 2 - _KEYS_BYTES, -_DIGEST_BYTES - 2)
_DATA = slice(len(_BEGINS), _KEYS.start - 2)

_encoder = msgspec.msgpack.Encoder()
_decoder = msgspec.msgpack.Decoder(
    TransactionPooled | PaymentDropped | AddressKept | BlocksSetAside | PeerMet
)


def unpack_keys(keys: bytes) -> tuple[bytes, ...]:
    """The keys, or their beginnings, in a `BlockKept`."""
    return _keys.unpack(keys)


def encode_record(record: object) -> bytes:
    """The bytes of a record for the journal: an array of a tag and the fields."""
    if not isinstance(record, BlockKept):
        return _encoder.encode(record)
    if not record.keys:
        return _OLD_BEGINS + record.data
    sealed = b"".join((_BEGINS, record.data, _KEYS_BEGIN, record.keys, _DIGEST_BEGINS))
    return sealed + hashlib.sha256(sealed).digest()


def decode_record(data: bytes) -> object:
    """The record in these bytes. Raises `msgspec.DecodeError` if they are invalid."""
    if data.startswith(_BEGINS):
        if hashlib.sha256(data[:-_DIGEST_BYTES]).digest() != data[-_DIGEST_BYTES:]:
            raise msgspec.DecodeError("the block does not match its digest")
        return BlockKept(data[_DATA], data[_KEYS])
    if data.startswith(_OLD_BEGINS):
        return BlockKept(data[len(_OLD_BEGINS) :])
    return _decoder.decode(data)
