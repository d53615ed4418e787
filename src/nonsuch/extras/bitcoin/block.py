"""A block from the parts that the node, the pool and the miner know.

    version 4 · parent 32 · Merkle root 32 · timestamp 4 · bits 4 · nonce 4

All numbers of a header are little-endian. Its hash is read as a little-endian number and compared
with the target; `work.presets.bitcoin` is that puzzle.

**Version bits.** Devices that try all nonces in a moment also change bits of the version (BIP 320).
A miner sends the bits that it chose, and BIP 310 puts them in place of the pool's. Some firmware
sends the difference to the pool's version instead. Both are the same if the pool's version has
zeros there, and so `offered_version` clears these bits.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec

from nonsuch.extras.bitcoin.coinbase import Coinbase, Outputs, compact_size
from nonsuch.extras.bitcoin.merkle import merkle_root
from nonsuch.extras.bitcoin.pool.reward_split import Split
from nonsuch.extras.bitcoin.template import BYTE_WEIGHT, Template
from nonsuch.work.bitcoin_header import LAYOUT

HEADER_BYTES = LAYOUT.size

VERSION_MASK = 0x1FFFE000
"""BIP 320: the bits of a version that miners may change."""

type HashShare = Callable[[bytes, bytes, Sequence[bytes]], bytes]
"""Takes a header without its Merkle root, a coinbase and its branches; returns the block's hash."""


class MiningJob(msgspec.Struct, frozen=True):
    """What miners search: a template, and a coinbase that was made for it.

    If several addresses share the reward, `split` says why each gets its part.
    """

    template: Template
    coinbase: Coinbase
    split: Split | None = None

    @property
    def outputs(self) -> Outputs:
        """All outputs of the coinbase."""
        paid, commitment = self.coinbase.paid, self.template.commitment
        return (*paid, (0, commitment)) if commitment else paid

    @property
    def bytes_left(self) -> int:
        """How much longer the coinbase could be; negative if the block is too heavy (BIP 141)."""
        template, coinbase = self.template, self.coinbase
        plain = HEADER_BYTES + len(compact_size(1 + template.transaction_count)) + coinbase.size
        return (template.weight_left - coinbase.witness_bytes) // BYTE_WEIGHT - plain

    def header(self, extranonces: bytes, timestamp: int, nonce: int, version: int) -> bytes:
        """The 80 bytes that a miner hashed. All three numbers have 32 bits."""
        template = self.template
        root = merkle_root(self.coinbase.id(extranonces), template.branches)
        return LAYOUT.pack(version, template.parent, root, timestamp, template.bits, nonce)

    def digest(
        self, extranonces: bytes, timestamp: int, nonce: int, version: int, hash_share: HashShare
    ) -> bytes:
        """The hash of that header, if `hash_share` is right."""
        template = self.template
        header = LAYOUT.pack(version, template.parent, b"", timestamp, template.bits, nonce)
        return hash_share(header, self.coinbase.transaction(extranonces), template.branches)

    def block(self, header: bytes, extranonces: bytes) -> str:
        """The whole block in hex, as `submitblock` takes it."""
        count = compact_size(1 + self.template.transaction_count)
        first = self.coinbase.in_block(extranonces)
        return (header + count + first + self.template.transactions).hex()


def hash_text(digest: bytes) -> str:
    """A hash as people and nodes write it: its last byte first."""
    return digest[::-1].hex()


def offered_version(version: int, mask: int) -> int:
    """The version for a miner that may change the bits of `mask`."""
    return version & ~mask
