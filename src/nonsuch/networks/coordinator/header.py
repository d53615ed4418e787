"""Headers of 108 bytes, and the blocks of a chain that consists of nothing else.

    version 4 · previous 32 · root 32 · timestamp 4 · target 32 · nonce 4

Numbers are little-endian, and the version is signed; only the target is big-endian. The id of a
block is SHA-256 of SHA-256 of its header, and is compared as it is written, most significant byte
first (Bitcoin reverses it). A header is stored as its bytes, valid or not, and decoded when needed.

The first block of a chain names 32 zero bytes as its parent, an id that no block has. There is no
fixed genesis: the first block is mined like any other.
"""

from __future__ import annotations

import functools
import struct

import msgspec

from nonsuch.errors import LocalError
from nonsuch.work.miner_mistakes import Attempt
from nonsuch.work.presets import COORDINATOR_HEADER_SIZE, coordinator
from nonsuch.work.puzzle import Puzzle, sha256d
from nonsuch.work.target import Target

VERSION = 4
"""The version that third-party agents write into their answers, whatever header they were sent."""

STOCK_TARGET = Target(2**241 - 1)
"""The target that they write: `0001` and thirty times `ff`, some 32,768 expected hashes."""

ID_BYTES = 32
NONCE_BYTES = 4
NONCE_COUNT = 1 << 8 * NONCE_BYTES
TIMESTAMP_MAX = 2**32 - 1
"""In the year 2106."""

ROOT = bytes(ID_BYTES)
"""The parent that the first block of a chain names."""

_LAYOUT = struct.Struct("<i32s32sI32sI")
HEADER_BYTES = _LAYOUT.size
assert HEADER_BYTES == COORDINATOR_HEADER_SIZE

_PARENT, _MERKLE, _TIMESTAMP, _TARGET, _NONCE = 4, 36, 68, 72, 104


class Header(msgspec.Struct, frozen=True, gc=False):
    """A header as it is sent and stored. Nothing of it has been hashed yet.

    Raises `LocalError` unless `data` has `HEADER_BYTES`.
    """

    data: bytes

    def __post_init__(self) -> None:
        if len(self.data) != HEADER_BYTES:
            raise LocalError(f"a header has {HEADER_BYTES} bytes, not {len(self.data)}")

    @classmethod
    def of(
        cls, version: int, parent: bytes, root: bytes, timestamp: int, target: Target, nonce: int
    ) -> Header:
        """The header with these fields. Raises `LocalError` if one does not fit."""
        if len(parent) != ID_BYTES or len(root) != ID_BYTES:
            raise LocalError(f"the parent and the root must have {ID_BYTES} bytes each")
        threshold = target.value.to_bytes(ID_BYTES, "big")
        try:
            return cls(_LAYOUT.pack(version, parent, root, timestamp, threshold, nonce))
        except struct.error as error:
            raise LocalError(f"a number does not fit its field of a header: {error}") from None

    @property
    def version(self) -> int:
        """The version of the rules that the block follows; it may be negative."""
        return int.from_bytes(self.data[:_PARENT], "little", signed=True)

    @property
    def parent(self) -> bytes:
        """The id of the previous block."""
        return self.data[_PARENT:_MERKLE]

    @property
    def root(self) -> bytes:
        """The field of the Merkle root; see `template`."""
        return self.data[_MERKLE:_TIMESTAMP]

    @property
    def timestamp(self) -> int:
        """Unix seconds."""
        return int.from_bytes(self.data[_TIMESTAMP:_TARGET], "little")

    @property
    def threshold(self) -> bytes:
        """The bytes of the target field, which may be zeros and so not a valid target."""
        return self.data[_TARGET:_NONCE]

    @property
    def target(self) -> Target:
        """The highest hash that solves the header. Raises `LocalError` if the field is zero."""
        return _decode_target(self.threshold)

    @property
    def nonce(self) -> int:
        """The nonce at which the search begins; in an answer, the one that was found."""
        return int.from_bytes(self.data[_NONCE:], "little")

    @property
    def puzzle(self) -> Puzzle:
        """The puzzle whose solution is the header's nonce."""
        return coordinator(self.data)

    @property
    def attempt(self) -> Attempt:
        """This answer, for a diagnosis. With more fields, one answer would prove no mistake."""
        return Attempt(self.puzzle, self.nonce, {"the rest of the header": self.data[:_NONCE]})

    def with_nonce(self, nonce: int) -> Header:
        """This header with another nonce, in [0, `NONCE_COUNT`)."""
        return Header(self.data[:_NONCE] + nonce.to_bytes(NONCE_BYTES, "little"))

    def with_timestamp(self, timestamp: int) -> Header:
        """This header with another timestamp, in [0, `TIMESTAMP_MAX`]."""
        data = self.data
        return Header(data[:_TIMESTAMP] + timestamp.to_bytes(4, "little") + data[_TARGET:])

    def __str__(self) -> str:
        return (
            f"version {self.version}, previous {self.parent.hex()}, root {self.root[:4].hex()}…,"
            f" time {self.timestamp}, target {self.threshold[:6].hex()}…, nonce {self.nonce}"
        )


class Half(msgspec.Struct, frozen=True):
    """A header has begun to arrive, but is not complete.

    The wire reports this once for each such header. It is never sent to the other end.
    """


class HeaderBlock:
    """A header and its hash, valid or not."""

    __slots__ = ("header", "id")

    size = HEADER_BYTES

    def __init__(self, header: Header) -> None:
        self.header = header
        self.id = sha256d(header.data)

    @property
    def parent(self) -> bytes:
        """The id of the previous block."""
        return self.header.parent

    @property
    def timestamp(self) -> int:
        """Unix seconds."""
        return self.header.timestamp

    @property
    def target(self) -> Target:
        """The highest hash that solves the header."""
        return self.header.target

    @property
    def work(self) -> int:
        """Expected number of hashes to find the block."""
        return self.header.target.work

    @property
    def rank(self) -> int:
        """Its hash as a number."""
        return int.from_bytes(self.id, "big")

    def __repr__(self) -> str:
        return f"Block({self.id.hex()[:12]} on {self.parent.hex()[:12]})"


@functools.lru_cache(maxsize=64)
def _decode_target(threshold: bytes) -> Target:
    """Cached: without retargeting, all blocks of a chain have the same target."""
    return Target(int.from_bytes(threshold, "big"))
