"""Orphan blocks, which wait for their parents.

Datagrams can arrive in the wrong order or get lost. A block that comes before its parent waits here
for up to a minute, so that it need not be sent again. `missing` says which parents to ask for.

**Bounds.** Of these blocks only the proof of work was checked. So their store has limits for
blocks, bytes and time, and shares its room fairly. If a limit is exceeded, the source with the most
blocks or bytes loses its oldest block. Each source has a quota: `count` or `bytes` divided by the
number of sources that have blocks here. A source within its quota loses nothing, however many
blocks the others send.
"""

from __future__ import annotations

import math
from itertools import islice, takewhile
from typing import NamedTuple

import msgspec

from nonsuch.chain.block import Block
from nonsuch.support.basics.plain_numbers import plain_number, whole_number

__all__ = ["ORPHAN_LIMITS", "Awaiting", "Orphan", "OrphanLimits", "OrphanPool"]


MISSING_MAX = 16
"""Largest number of parents to ask for at once. Few are missing in a working network, and the rest
are asked for next time."""


class OrphanLimits(msgspec.Struct, frozen=True):
    """How many blocks may wait, and for how long."""

    count: int = 256
    """Blocks of all sources together."""

    bytes: int = 2**20
    """Their total size. A single block that is larger is not kept at all."""

    per_source: int = 64
    """Blocks of one source."""

    seconds: float = 60.0
    """A block whose parent has not come by then is forgotten."""


ORPHAN_LIMITS = OrphanLimits()
"""The limits of an `OrphanPool` by default."""


class Orphan[B: Block](msgspec.Struct, frozen=True):
    """A block that waits, the peer that sent it, and the time when it came."""

    block: B
    source: int
    since: float


class Awaiting(NamedTuple):
    """The longest branch that waits for one parent: since when, its blocks, and their work."""

    since: float
    blocks: int
    work: int


class _SourceOrphans:
    """The sizes of one source's blocks by their ids, oldest first, and the total."""

    __slots__ = ("bytes", "sizes")

    def __init__(self) -> None:
        self.sizes: dict[bytes, int] = {}
        self.bytes = 0


class OrphanPool[B: Block]:
    """The blocks that wait. `bytes` is their total size; do not set it."""

    __slots__ = ("_by_parent", "_by_source", "_limits", "_orphans", "bytes")

    def __init__(self, limits: OrphanLimits = ORPHAN_LIMITS) -> None:
        self._limits = limits
        self._orphans: dict[bytes, Orphan[B]] = {}
        self._by_parent: dict[bytes, dict[bytes, None]] = {}
        self._by_source: dict[int, _SourceOrphans] = {}
        self.bytes = 0

    def __contains__(self, block_id: object) -> bool:
        return block_id in self._orphans

    def __len__(self) -> int:
        return len(self._orphans)

    def add(self, block: B, source: int, now: float) -> None:
        """Keep a new block. Then remove blocks that are too old or exceed a limit."""
        self.expire(now)
        size = whole_number(block.size, "a block's size")
        if size > self._limits.bytes:
            return
        self._orphans[block.id] = Orphan(block, source, now)
        self._by_parent.setdefault(block.parent, {})[block.id] = None
        sender = self._by_source.setdefault(source, _SourceOrphans())
        sender.sizes[block.id] = size
        sender.bytes += size
        self.bytes += size
        self._evict_over_limits(sender)

    def since(self, block_id: bytes) -> float | None:
        """The time when this block came; None if it does not wait here."""
        orphan = self._orphans.get(block_id)
        return None if orphan is None else orphan.since

    def missing_ancestor(self, block_id: bytes) -> bytes | None:
        """The parent for which this block's branch waits; None if the block does not wait here."""
        parent = None
        while (orphan := self._orphans.get(block_id)) is not None:
            parent = block_id = orphan.block.parent
        return parent

    def wait_for(self, parent: bytes) -> bool:
        """Whether a block waits for this parent."""
        return parent in self._by_parent

    def take(self, parent: bytes) -> list[Orphan[B]]:
        """Remove and return the blocks that wait for this parent, in the order they came."""
        return [self._remove_orphan(block_id) for block_id in list(self._by_parent.get(parent, ()))]

    def expire(self, now: float) -> None:
        """Remove blocks that have waited longer than the limit."""
        oldest = now - self._limits.seconds
        expired = list(takewhile(lambda orphan: orphan.since <= oldest, self._orphans.values()))
        for orphan in expired:
            self._remove_orphan(orphan.block.id)

    def missing(self, limit: int = MISSING_MAX) -> list[bytes]:
        """At most `limit` ids of missing parents, the latest first.

        A parent that waits here itself is not missing, but its own parent is.
        """
        wanted = (parent for parent in reversed(self._by_parent) if parent not in self._orphans)
        return list(islice(wanted, max(0, whole_number(limit, "limit"))))

    def awaiting(self, parent: bytes) -> Awaiting | None:
        """The branch with most work that waits for this parent, or None if no block waits."""
        since, most = math.inf, (0, 0)
        waiting = [(parent, 0, 0)]
        while waiting:
            ancestor, blocks, work = waiting.pop()
            most = max(most, (work, blocks))
            for block_id in self._by_parent.get(ancestor, ()):
                orphan = self._orphans[block_id]
                since = min(since, orphan.since)
                waiting.append((block_id, blocks + 1, work + plain_number(orphan.block.work)))
        return Awaiting(since, most[1], most[0]) if most[0] else None

    def _evict_over_limits(self, sender: _SourceOrphans) -> None:
        """Remove blocks until all limits hold; the source that holds the most loses first."""
        limits, sources = self._limits, self._by_source
        while len(sender.sizes) > limits.per_source:
            self._remove_orphan(next(iter(sender.sizes)))
        while len(self._orphans) > limits.count:
            largest = max(sources.values(), key=lambda source: len(source.sizes))
            self._remove_orphan(next(iter(largest.sizes)))
        while self.bytes > limits.bytes:
            largest = max(sources.values(), key=lambda source: source.bytes)
            self._remove_orphan(next(iter(largest.sizes)))

    def _remove_orphan(self, block_id: bytes) -> Orphan[B]:
        orphan = self._orphans.pop(block_id)
        block, sender = orphan.block, self._by_source[orphan.source]
        size = sender.sizes.pop(block_id)
        self.bytes -= size
        sender.bytes -= size
        if not sender.sizes:
            del self._by_source[orphan.source]
        siblings = self._by_parent[block.parent]
        del siblings[block_id]
        if not siblings:
            del self._by_parent[block.parent]
        return orphan

    def check(self) -> None:
        """Assert that the three indices agree and that the bounds hold."""
        limits, orphans, senders = self._limits, self._orphans, self._by_source
        by_parent = {block_id for ids in self._by_parent.values() for block_id in ids}
        by_source = {block_id for sender in senders.values() for block_id in sender.sizes}
        assert set(orphans) == by_parent == by_source
        assert all(self._by_parent.values())
        assert len(orphans) <= limits.count
        assert self.bytes == sum(sender.bytes for sender in senders.values()) <= limits.bytes
        for source, sender in senders.items():
            assert 0 < len(sender.sizes) <= limits.per_source
            assert sender.bytes == sum(sender.sizes.values())
            for block_id, size in sender.sizes.items():
                assert (orphans[block_id].source, orphans[block_id].block.size) == (source, size)
