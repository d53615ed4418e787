"""The messages and records of gossip miners.

A datagram has a block, and nothing else. Source: COM-402, homework 9. Over a connection, miners
that have both sent `Hello` also request blocks (`sync.py`).
"""

from __future__ import annotations

import base64
import contextlib
import functools
import hashlib

import msgspec

from nonsuch.work.miner_mistakes import Attempt, Mistake
from nonsuch.work.presets import PARENT_SIZE, gossip

DATA_BYTES_MAX = 4096
"""Largest size of a block's data."""

NONCE_SIZE = 8
"""Size of a `p_o_w`. All values are valid."""

FORM_BYTES = 206
"""Bytes of a datagram besides the data, with both names of the parent's field."""

CACHED_BLOCKS_MAX = 256
"""Number of latest blocks that need not be hashed again. They take a megabyte at most.

Every peer sends the same blocks, several times. In the simulator, all miners share this cache.
"""

ROOT = bytes(PARENT_SIZE)
"""The parent that a genesis block names."""


class Announcement(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A block as received: its sizes are right, but it was not hashed yet."""

    data: bytes
    previous: bytes
    p_o_w: bytes


class OwnBlock(Announcement, frozen=True):
    """The record of a block that this miner has found. `payload` is its number, or 0 for none.

    `file_hash` is a hash of the payload's file up to its line. It is empty if the payload is from
    no file, and None if there is no payload, or if an earlier release has read it. `path` and
    `inode` are those of the file, if they are known.
    """

    payload: int
    file_hash: bytes | None = None
    path: bytes = b""
    inode: int | None = None


class ThirdPartyBlock(Announcement, frozen=True):
    """The record of a third-party miner's block, which may confirm a payload of this miner."""

    payload: None = None


class Hello(msgspec.Struct, frozen=True):
    """The first message of a connection: the sender takes requests."""


class Heartbeat(msgspec.Struct, frozen=True):
    """The sender's chain, which `is_whole` unless it lacks its beginning. Empty: height -1."""

    tip: bytes
    height: int
    is_whole: bool = True


class AskBlocks(msgspec.Struct, frozen=True):
    """A request for the blocks that follow the highest of these in the receiver's chain."""

    locator: tuple[bytes, ...]


class BatchEnd(msgspec.Struct, frozen=True):
    """The end of the answer to `AskBlocks`. The next answer can continue after the block `last`."""

    last: bytes


class Payload(msgspec.Struct, frozen=True):
    """Data that the node's own user wants to put into a block.

    The lines that come `from_file` are those of one file, between `FileStart` and `FileEnd`.
    After a restart, they may be given again.
    """

    data: bytes
    from_file: bool = False


class FileStart(msgspec.Struct, frozen=True):
    """The lines of the file at `path` follow; standard input has no path.

    `others` are the paths of earlier payload files that still exist, and are not this file.
    """

    path: bytes = b""
    others: frozenset[bytes] = frozenset()
    inode: int = 0


class FileEnd(msgspec.Struct, frozen=True):
    """The file of payloads has no more lines."""


class GossipBlock:
    """A block that was hashed: `id` is SHA-256(data, parent, p_o_w), `work` what it took."""

    __slots__ = ("data", "id", "p_o_w", "parent", "work")

    def __init__(self, data: bytes, parent: bytes, p_o_w: bytes, work: int) -> None:
        self.data = data
        self.parent = parent
        self.p_o_w = p_o_w
        self.work = work
        self.id = hashlib.sha256(data + parent + p_o_w).digest()

    @staticmethod
    @functools.lru_cache(CACHED_BLOCKS_MAX)
    def of(announcement: Announcement, work: int) -> GossipBlock:
        """The block that was announced; the same one if it has come lately. Do not change it."""
        return GossipBlock(announcement.data, announcement.previous, announcement.p_o_w, work)

    @property
    def announcement(self) -> Announcement:
        """What is sent of it, and kept of it on disk."""
        return Announcement(self.data, self.parent, self.p_o_w)

    @property
    def size(self) -> int:
        """Bytes that it takes."""
        return len(self.data) + PARENT_SIZE + NONCE_SIZE

    @property
    def datagram_bytes(self) -> int:
        """Bytes of its datagram: data in base64 among names, quotes and hex digits."""
        return (len(self.data) + 2) // 3 * 4 + FORM_BYTES

    @property
    def nonce(self) -> int:
        """Its `p_o_w` as a number, as the preset `gossip` writes it."""
        return int.from_bytes(self.p_o_w, "big")

    @property
    def text(self) -> str:
        """Its data as text for people. Invalid bytes are replaced."""
        return self.data.decode(errors="replace")

    @property
    def rank(self) -> int:
        """Its hash as a number, to compare with a target."""
        return int.from_bytes(self.id, "big")

    @property
    def attempt(self) -> Attempt:
        """Its proof, for the search of a mistake."""
        variants = {}
        with contextlib.suppress(ValueError):  # Hex digits are often valid base64 too.
            meant = bytes.fromhex(base64.b64encode(self.data).decode())
            mistake = Mistake("the field data is read as hex digits", "The task sends base64.")
            variants[mistake] = meant + self.parent + self.p_o_w
        fields = {"the data": self.data, "the parent's hash": self.parent}
        return Attempt(gossip(self.data, self.parent), self.nonce, fields, "p_o_w", variants)

    def __repr__(self) -> str:
        return f"Block({self.id.hex()[:12]} on {self.parent.hex()[:12]})"


class _Record(Announcement, frozen=True):
    payload: int | msgspec.UnsetType | None = msgspec.UNSET
    file_hash: bytes | None = None
    path: bytes = b""
    inode: int | None = None


_decoder = msgspec.msgpack.Decoder(_Record)

encode_record = msgspec.msgpack.Encoder().encode
"""An `Announcement`, `OwnBlock` or `ThirdPartyBlock` as bytes for the store."""


def decode_record(data: bytes) -> Announcement:
    """The record in these bytes. Raises `msgspec.DecodeError` if they are invalid."""
    record = _decoder.decode(data)
    fields = record.data, record.previous, record.p_o_w
    if isinstance(record.payload, int):
        return OwnBlock(*fields, record.payload, record.file_hash, record.path, record.inode)
    return ThirdPartyBlock(*fields) if record.payload is None else Announcement(*fields)
