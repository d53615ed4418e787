"""The blocks of a regtest chain: one that the chain knows, and one that is taken apart."""

from __future__ import annotations

import struct

from msgspec import Struct

from nonsuch.extras.bitcoin.block import hash_text
from nonsuch.work.puzzle import sha256d

_HEADER = struct.Struct("<i32s32sIII")


class BlockEntry(Struct, frozen=True):
    """A block that the chain knows, with the fields of its header. The `version` is signed."""

    hash: str
    height: int
    is_active: bool
    header: bytes
    version: int
    parent: str
    root: str
    timestamp: int
    bits: int
    nonce: int

    @classmethod
    def of(cls, header: bytes, height: int, *, is_active: bool) -> BlockEntry:
        """The block with this header."""
        version, parent, root, *numbers = _HEADER.unpack(header)
        parent, root = hash_text(parent), hash_text(root)
        own = hash_text(sha256d(header))
        return cls(own, height, is_active, header, version, parent, root, *numbers)


class ParsedBlock(Struct, frozen=True):
    """A block, cut around its first transaction."""

    header: bytes
    count: bytes
    coinbase: bytes
    rest: bytes

    @property
    def hash(self) -> str:
        """The hash, as nodes show it."""
        return hash_text(sha256d(self.header))

    @property
    def data(self) -> bytes:
        """The whole block."""
        return self.header + self.count + self.coinbase + self.rest
