"""Equal time for all who wait, by *fair queuing* (Demers, Keshav and Shenker, 1989).

The part that has had the least time goes next. `fair_share.py` divides a miner's time in this way,
and `audit_queue.py` the time of the auditors.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterable

import msgspec

LAG_MAX = 0.5
"""How far a part may be behind the clock. With 0, a user would lose time while it waits for a long
lease: a node behind a relay would get 0.44 of the first minutes, and not 0.49."""

GRAIN = 0.25
"""Times are compared in steps of this size, so small shards follow each other. Otherwise a job of
10 s would take 200 s and not 135 s beside a stream of new users."""

PARTS_SPARE = 16
"""An account forgets the parts that are not ahead when it has doubled, and grown by this many."""


class Account(msgspec.Struct, eq=False):
    """The `time` that someone has had, and its `parts` by their keys, which are accounts too.

    A new part begins at the `clock`. That is about what an equal part would be by now, if the
    `rivals` of the latest turn had always waited. So a part that was away has saved nothing.
    `passed` belongs to `UserQueue.next_job`.
    """

    time: float = 0.0
    clock: float = 0.0
    rivals: int = 1
    parts: dict[Hashable, Account] = {}
    passed: tuple[object, int] = (None, 0)
    _parts_max: int = PARTS_SPARE

    def part(self, key: Hashable) -> Account:
        """The part with this key."""
        if (part := self.parts.get(key)) is None:
            if len(self.parts) >= self._parts_max:
                self.parts = {k: one for k, one in self.parts.items() if one.time > self.clock}
                self._parts_max = 2 * len(self.parts) + PARTS_SPARE
            part = self.parts[key] = Account(self.clock)
        part.time = max(part.time, self.clock - LAG_MAX)
        return part

    def in_turn[K: Hashable](self, keys: Collection[K]) -> list[K]:
        """These keys, first the one whose part has had the least time. Equals keep their order."""
        self.rivals = len(keys)
        return sorted(keys, key=lambda key: self.part(key).time // GRAIN)

    def charge(self, keys: Iterable[Hashable], time: float, lead_max: float, tick: float) -> None:
        """Add `time` to the part with the first key, to its part with the second key, and so on.

        Each clock first moves to at most `lead_max` behind that part, so time that no other part
        wanted is soon forgotten. It then advances by an equal part of `tick`, or a stream of new
        parts would always go first. A lone part counts as one of two, so it stays ahead of the
        clock, at which a newcomer begins.
        """
        account = self
        for key in keys:
            part = account.part(key)
            account.clock = max(account.clock, part.time - lead_max) + tick / max(2, account.rivals)
            part.time += time
            account = part
