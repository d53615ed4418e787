"""The shards of one job as a map from nonces to states, in rows that do not overlap.

A new state replaces the old one in its range; rows that are only partly in the range are cut. The
usual case, a new state for exactly one row, changes only that row.

If there are more than `SPANS_MAX` rows, neighbours with the same state and node are merged. If that
is not enough, neighbours with the same state are merged, and finally the rows with the lowest
nonces are removed.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Collection

from msgspec.structs import replace

from nonsuch.networks.pool.web.rows import Shard, ShardState
from nonsuch.web.tables import Table, whole

SPANS_MAX = 4_000
"""Rows of one job; more than the pixel columns of a screen."""

SPANS_LEFT = 3_000
"""Most rows after merging, so that it is not needed again at the next row."""


_LOST: frozenset[ShardState] = frozenset({"returned", "redone", "failed"})
"""States of nonces that the pool has taken back from their miner."""


class ShardMap:
    """The rows of one job in the table of all shards."""

    def __init__(self, job: str, table: Table[Shard]) -> None:
        self._job = job
        self._table = table
        self._starts: list[int] = []

    def __len__(self) -> int:
        return len(self._starts)

    def paint(
        self,
        start: int,
        stop: int,
        state: ShardState,
        node: str,
        at: float,
        over: Collection[ShardState],
        *,
        lied: bool = False,
    ) -> None:
        """Set the state of [start, stop) where it is unknown or one of the given states.

        Rows with a later time stay unchanged.
        """
        if start >= stop:
            return
        lost_by = node if state in _LOST else ""
        new = Shard(self._job, whole(start), whole(stop), state, node, at, lost_by, lied)
        same = self._table.get(self._key_of(start))
        if same is not None and int(same.stop) == stop:
            if same.state in over and same.at <= at:
                self._table.put(self._key_of(start), _inherit_lost_miner(new, same))
            return
        begin = start
        for row in self._overlapping_rows(start, stop):
            low, high = int(row.start), int(row.stop)
            if row.state not in over or row.at > at:
                self._add_row(begin, low, new)
                begin = high
                continue
            self._remove_row(low)
            self._add_row(low, start, row)
            self._add_row(stop, high, row)
            if row.lost_by and not lost_by:
                self._add_row(begin, low, new)
                self._add_row(max(low, start), min(high, stop), _inherit_lost_miner(new, row))
                begin = high
        self._add_row(begin, stop, new)
        if len(self._starts) > SPANS_MAX:
            self._compact_rows()

    def drop(self, state: ShardState) -> None:
        """Remove the rows with this state."""
        for start in list(self._starts):
            if self._row_at(start).state == state:
                self._remove_row(start)

    def forget(self) -> None:
        """Remove all rows."""
        for start in self._starts:
            self._table.drop(self._key_of(start))
        self._starts.clear()

    def _overlapping_rows(self, start: int, stop: int) -> list[Shard]:
        first = max(0, bisect_right(self._starts, start) - 1)
        last = bisect_left(self._starts, stop)
        rows = [self._row_at(low) for low in self._starts[first:last]]
        return [row for row in rows if int(row.stop) > start]

    def _add_row(self, start: int, stop: int, like: Shard) -> None:
        """Add a row like this one for another range, unless it would be empty."""
        if start < stop:
            insort(self._starts, start)
            row = replace(like, start=whole(start), stop=whole(stop))
            self._table.put(self._key_of(start), row)

    def _remove_row(self, start: int) -> None:
        del self._starts[bisect_left(self._starts, start)]
        self._table.drop(self._key_of(start))

    def _row_at(self, start: int) -> Shard:
        return self._table.rows[self._key_of(start)]

    def _key_of(self, start: int) -> str:
        return f"{self._job}:{start}"

    # Merging.

    def _compact_rows(self) -> None:
        self._merge_neighbours(lambda row: (row.state, row.node, row.lost_by))
        if len(self._starts) > SPANS_LEFT:
            self._merge_neighbours(lambda row: row.state)
        for start in self._starts[: max(0, len(self._starts) - SPANS_LEFT)]:
            self._remove_row(start)

    def _merge_neighbours(self, key: Callable[[Shard], object]) -> None:
        merged: list[Shard] = []
        for row in map(self._row_at, self._starts):
            last = merged[-1] if merged else row
            if last.stop == row.start and key(last) == key(row):
                last.stop, last.at = row.stop, max(last.at, row.at)
                last.node = last.node if last.node == row.node else ""
                last.lost_by = last.lost_by if last.lost_by == row.lost_by else ""
                last.lied = last.lied and bool(last.lost_by)
                self._table.touch(self._key_of(int(last.start)))
                self._table.drop(self._key_of(int(row.start)))
            else:
                merged.append(row)
        self._starts = [int(row.start) for row in merged]

    def check_invariants(self) -> int:
        """Assert every invariant; return the number of rows."""
        assert len(self._starts) <= SPANS_MAX
        assert self._starts == sorted(set(self._starts))
        before = -math.inf
        for row in map(self._row_at, self._starts):
            assert before <= int(row.start) < int(row.stop), "rows overlap"
            before = int(row.stop)
        return len(self._starts)


def _inherit_lost_miner(new: Shard, old: Shard) -> Shard:
    if new.lost_by or not old.lost_by:
        return new
    return replace(new, lost_by=old.lost_by, lied=old.lied)
