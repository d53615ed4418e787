"""Fresh headers for a miner: from each job of a pool it makes as many as it needs.

A header has room for 2**32 nonces, which a fast machine tries in a second. So the miner counts
through its part of the coinbase, extranonce2, and then it raises the timestamp. No two of these
headers are the same.

Even with the smallest extranonce2, one byte, the timestamp rises by one second only after 2**40
hashes. So it stays behind the real time up to a terahash a second.

If the pool allows it, each header is searched in four versions at once, since that is faster
(`version_rolling.py`). They differ in the two lowest bits of the pool's mask.
"""

from __future__ import annotations

import dataclasses
import struct

import msgspec

from nonsuch.extras.bitcoin.block import VERSION_MASK
from nonsuch.extras.bitcoin.merkle import merkle_root
from nonsuch.extras.bitcoin.messages import Notify
from nonsuch.work.nonce import Versions
from nonsuch.work.presets import bitcoin
from nonsuch.work.puzzle import Puzzle, sha256d
from nonsuch.work.target import Target

_HEADER = struct.Struct("<I32s32sII")
"""A header without its nonce; see `block`."""


class Extranonce(msgspec.Struct, frozen=True):
    """What a pool left to this miner: `extranonce2_size` bytes of the coinbase."""

    extranonce1: bytes
    extranonce2_size: int


class Work(msgspec.Struct, frozen=True, eq=False):
    """A job as this miner searches it: for hashes that `limit` admits, since the time `since`.

    `first` is the number of its first header. Numbers go on from job to job. So a job that a pool
    sends again, for example after a lost connection, is not searched from its beginning. `mask` has
    the bits of the version that the miner may change.
    """

    job: Notify
    extranonce: Extranonce
    limit: Target
    first: int
    since: float
    mask: int = 0

    @property
    def versions(self) -> tuple[int, ...]:
        """The versions that are searched together; empty if the mask has fewer than two bits."""
        # Other bits than those of BIP 320 could make a block invalid, whatever the pool allows.
        bits = [1 << bit for bit in range(32) if self.mask & VERSION_MASK & 1 << bit]
        if len(bits) < 2:
            return ()
        return tuple(self.job.version ^ flip for flip in (0, bits[0], bits[1], bits[0] | bits[1]))

    def header(self, number: int) -> MinerHeader:
        """The header with this number; `first` or above."""
        part, job = self.extranonce, self.job
        extranonce2_count = 256**part.extranonce2_size
        extranonce2 = (number % extranonce2_count).to_bytes(part.extranonce2_size, "big")
        seconds = (number - self.first) // extranonce2_count
        timestamp = (job.timestamp + seconds) % 2**32
        coinbase = job.coinbase1 + part.extranonce1 + extranonce2 + job.coinbase2
        root = merkle_root(sha256d(coinbase), job.branches)
        head = _HEADER.pack(job.version, job.parent, root, timestamp, job.bits)
        puzzle = bitcoin(head)
        if versions := self.versions:
            rolled = Versions(versions, head[Versions.FIELD.size :])
            puzzle = dataclasses.replace(puzzle, prefix=b"", nonce=rolled)
        return MinerHeader(self, puzzle, extranonce2, timestamp)


class MinerHeader(msgspec.Struct, eq=False):
    """A header, and what a share must say of it. The nonces from `next` on are not searched yet."""

    work: Work
    puzzle: Puzzle
    extranonce2: bytes
    timestamp: int
    next: int = 0

    @property
    def stop(self) -> int:
        """The end of its nonces."""
        return self.puzzle.nonce.count

    def split(self, nonce: int) -> tuple[int, int]:
        """The version and the header's own nonce, for a nonce of the puzzle."""
        encoding = self.puzzle.nonce
        if isinstance(encoding, Versions):
            return encoding.split(nonce)
        return self.work.job.version, nonce
