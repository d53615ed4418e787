"""The coinbase: the first transaction of a block, which pays the reward.

    head · extranonces · tail

Each miner gets its own extranonces, and so searches blocks that no other miner has. Stratum sends
`head` and `tail` as coinb1 and coinb2.

The input's script begins with the height (BIP 34), and ends with the pool's mark, by which the pool
knows its own blocks. The extranonces, the tag and the mark are pushed as data. Otherwise a node
would read some of their bytes as OP_CHECKMULTISIG and count 20 signatures for each, and a block
with too many is invalid (`bad-blk-sigops`).

BIP 54 wants each coinbase to be different from all others: its lock time is the height of the block
before, and its input has a sequence that makes nodes look at this lock time. Bitcoin Core's own
blocks have both, and nodes may refuse others in the future.
"""

from __future__ import annotations

import struct
from functools import lru_cache

import msgspec

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.template import Template
from nonsuch.work.puzzle import sha256d

SCRIPT_BYTES_MAX = 100
"""Bitcoin Core, CheckTransaction: a longer script is `bad-cb-length`."""

EXTRANONCE_BYTES = 8
"""Four bytes that the pool chooses, and four that the miner counts through."""

PUSH_BYTES_MAX = 75
"""A script pushes up to 75 bytes with one byte before them: their number."""

MATURITY = 100
"""Bitcoin Core, COINBASE_MATURITY: a reward can be spent 100 blocks after its own."""

_VERSION = (2).to_bytes(4, "little")
_LOCK_TIME_BYTES = 4
_SEQUENCE = b"\xfe" + b"\xff" * 3
"""The highest one with which a lock time counts."""

_INPUT = b"\x01" + bytes(32) + b"\xff" * 4
"""One input, which spends no output."""

_WITNESS_FLAG = b"\x00\x01"
_WITNESS = b"\x01\x20" + bytes(32)
"""BIP 141: one item of 32 bytes, which the commitment covers. Nodes choose zeros."""


type Outputs = tuple[tuple[int, bytes], ...]
"""The satoshis and the script of each output."""


class Coinbase(msgspec.Struct, frozen=True):
    """A coinbase without its extranonces. `has_witness` if the block commits to witnesses.

    `paid` are its outputs without that commitment.
    """

    head: bytes
    tail: bytes
    extranonce_bytes: int
    has_witness: bool
    paid: Outputs = ()

    @classmethod
    def of(
        cls,
        template: Template,
        pays: bytes | Outputs,
        *,
        tag: bytes = b"",
        mark: bytes = b"",
        extranonce_bytes: int = EXTRANONCE_BYTES,
    ) -> Coinbase:
        """The coinbase that pays the template's reward to an output script.

        `pays` may also be several outputs, which share the reward.
        `tag` is a text for people who look at the block. Raises `LocalError` if it does not fit.
        """
        height, auxiliary, commitment = template.height, template.auxiliary, template.commitment
        texts = tag, mark
        head, after, end = _common_parts(height, auxiliary, texts, extranonce_bytes, commitment)
        paid = ((template.reward, pays),) if isinstance(pays, bytes) else pays
        count = compact_size(len(paid) + bool(commitment))
        tail = b"".join([after, count, *[_encode_output(*output) for output in paid], end])
        return cls(head, tail, extranonce_bytes, bool(commitment), paid)

    @property
    def size(self) -> int:
        """The bytes that miners hash."""
        return len(self.head) + self.extranonce_bytes + len(self.tail)

    @property
    def witness_bytes(self) -> int:
        """The further bytes that a block has of it."""
        return len(_WITNESS_FLAG + _WITNESS) if self.has_witness else 0

    def transaction(self, extranonces: bytes) -> bytes:
        """The transaction without its witness: miners hash this form."""
        if len(extranonces) != self.extranonce_bytes:
            raise LocalError(
                f"this coinbase has room for {self.extranonce_bytes} bytes of extranonces,"
                f" not {len(extranonces)}"
            )
        return self.head + extranonces + self.tail

    def id(self, extranonces: bytes) -> bytes:
        """The transaction's id, the first leaf of the Merkle tree."""
        return sha256d(self.transaction(extranonces))

    def in_block(self, extranonces: bytes) -> bytes:
        """The transaction as a block has it: with its witness, if there is a commitment."""
        plain = self.transaction(extranonces)
        if not self.has_witness:
            return plain
        start, end = len(_VERSION), -_LOCK_TIME_BYTES
        return plain[:start] + _WITNESS_FLAG + plain[start:end] + _WITNESS + plain[end:]


def height_push(height: int) -> bytes:
    """A height from 1 on as a script pushes it: BIP 34, and CScript::push_int64 of Bitcoin Core."""
    if height <= 16:
        return bytes([0x50 + height])
    size = height.bit_length() // 8 + 1  # the highest bit is the sign
    return bytes([size]) + height.to_bytes(size, "little")


def compact_size(number: int) -> bytes:
    """A number as it stands before a list in transactions and blocks."""
    if number < 0xFD:
        return bytes([number])
    if number <= 0xFFFF:
        return b"\xfd" + number.to_bytes(2, "little")
    return b"\xfe" + number.to_bytes(4, "little")


@lru_cache(maxsize=16)
def _common_parts(
    height: int,
    auxiliary: bytes,
    texts: tuple[bytes, ...],
    extranonce_bytes: int,
    commitment: bytes,
) -> tuple[bytes, bytes, bytes]:
    """What coinbases have in common that differ only in whom they pay: thousands of miners may.

    The three parts end at the extranonces, at the outputs, and at the end.
    """
    before = height_push(height) + auxiliary + _push_opcode(extranonce_bytes)
    after = b"".join(map(push_data, texts))
    length = len(before) + extranonce_bytes + len(after)
    if length > SCRIPT_BYTES_MAX:
        raise LocalError(
            f"the script of the coinbase has {length} bytes, and at most {SCRIPT_BYTES_MAX} are"
            f" valid; shorten the tag by {length - SCRIPT_BYTES_MAX} bytes"
        )
    head = _VERSION + _INPUT + compact_size(length) + before
    end = _encode_output(0, commitment) if commitment else b""
    lock_time = (height - 1).to_bytes(_LOCK_TIME_BYTES, "little")
    return head, after + _SEQUENCE, end + lock_time


def _encode_output(value: int, script: bytes) -> bytes:
    return struct.pack("<Q", value) + compact_size(len(script)) + script


def push_data(data: bytes) -> bytes:
    """How a script pushes these bytes; nothing for none."""
    return _push_opcode(len(data)) + data if data else b""


def _push_opcode(size: int) -> bytes:
    if not 1 <= size <= PUSH_BYTES_MAX:
        raise LocalError(
            f"the extranonces and the tag of a coinbase have 1 to {PUSH_BYTES_MAX} bytes each,"
            f" not {size}"
        )
    return bytes([size])
