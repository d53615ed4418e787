"""What all parts of a world share: the interface of the world itself, and the hashes of nonces."""

from __future__ import annotations

import random
from bisect import bisect_left
from collections.abc import Callable, Sequence
from typing import Protocol

from nonsuch.node import Event
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.work.hashes import FAST_SECONDS
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target

CHUNK_NONCES = 128
"""Nonces that are hashed together. Most searches end early, so larger chunks would cost more."""

CHUNKS_MAX = 8192
"""Chunks that are kept: a million nonces, about a hundred megabytes."""


class Ranks:
    """The ranks of nonces, each hashed once. Each chunk is sorted by rank.

    Use smaller chunks for worlds whose searches mostly end after a few nonces.
    """

    def __init__(self, chunk_nonces: int = CHUNK_NONCES) -> None:
        self.chunk_nonces = chunk_nonces
        self._chunks = BoundedDict[tuple[Puzzle, int], tuple[list[int], list[int]]](CHUNKS_MAX)

    def digests(self, puzzle: Puzzle, nonces: Sequence[int]) -> list[bytes]:
        """The real hashes. A subclass may give others for a slow function: cores never hash it."""
        return puzzle.digests(nonces)

    def slowness(self, puzzle: Puzzle) -> float:
        """How many hashes of a machine's hash rate one nonce of this puzzle takes."""
        return puzzle.function.seconds / FAST_SECONDS

    def admitted(self, puzzle: Puzzle, start: int, stop: int, limit: Target) -> list[int]:
        """The nonces that the limit admits in [start, stop), which is in one chunk; ascending."""
        ranks, nonces = self._cached_chunk(puzzle, start // self.chunk_nonces)
        count = bisect_left(ranks, True, key=lambda rank: not limit.admits(rank))
        return sorted(nonce for nonce in nonces[:count] if start <= nonce < stop)

    def lowest(self, puzzle: Puzzle, start: int, stop: int) -> tuple[int, int]:
        """The lowest rank in [start, stop), which is in one chunk, and its smallest nonce."""
        ranks, nonces = self._cached_chunk(puzzle, start // self.chunk_nonces)
        pairs = zip(ranks, nonces, strict=True)
        return next((rank, nonce) for rank, nonce in pairs if start <= nonce < stop)

    def _cached_chunk(self, puzzle: Puzzle, number: int) -> tuple[list[int], list[int]]:
        key = puzzle, number
        chunk = self._chunks.get(key)
        if chunk is None:
            chunk = self._chunks[key] = self._hash_chunk(puzzle, number * self.chunk_nonces)
        return chunk

    def _hash_chunk(self, puzzle: Puzzle, start: int) -> tuple[list[int], list[int]]:
        nonces = range(start, min(start + self.chunk_nonces, puzzle.nonce.count))
        ranks = map(puzzle.rank, self.digests(puzzle, nonces))
        ordered = sorted(zip(ranks, nonces, strict=True))
        return [rank for rank, _ in ordered], [nonce for _, nonce in ordered]


class Surroundings(Protocol):
    """What the parts of a world need of it: time, random numbers, settings and its nodes.

    `World` describes the settings. `events` counts the events of all cores.
    """

    microseconds: int
    events: int
    rng: random.Random
    ranks: Ranks
    checks: bool
    advanced_seconds: float
    sync_seconds_mean: float
    tick_seconds_late_max: float

    def call_at(self, microseconds: int, action: Callable[[], object]) -> None:
        """Do this at that time, after everything that was planned for it before."""

    def deliver(self, name: str, event: Event) -> None:
        """Hand an event to the core of this node."""

    def when_awake(self, name: str, action: Callable[[], object]) -> None:
        """Do this now, or after `thaw` if this node is frozen."""

    def tell(self, name: str, fact: object) -> None:
        """Keep a fact that a core has emitted, and pass it on."""

    def note(self, name: str, what: object) -> None:
        """Add a line to the trace."""
