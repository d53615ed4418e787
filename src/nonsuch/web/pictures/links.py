"""The links between nodes, and what travels on them.

The page draws a mark for each travel. Most travels come from facts: a block that a node has
accepted from another one has come from there. A fleet that sees all messages, such as a simulation,
also reports their number and some examples.

A network may have thousands of messages a second, so only some of them become rows: as many as a
page can show.
"""

from __future__ import annotations

import math
from collections.abc import Mapping

from nonsuch.web.rows import About, Neighbours, Traffic, Travel, TravelKind
from nonsuch.web.tables import TOTALS, Single, Table

LINKED_MAX = 100
"""Nodes whose links are known to the page. It draws more than 30 nodes as ten groups, and with more
than 100 nodes, each group has links to every other one."""

TRAVELS_MAX = 12
"""Travels that a page shows at the same time, and in a second."""

MESSAGES_MAX = TRAVELS_MAX // 2
"""Other messages take only this part of them, so that there is room for blocks."""

LATEST_SHARE = 0.1
"""Weight of the latest report, of two in a second: a number that jumps cannot be read."""

SECONDS_MIN = 0.001
COUNT_MAX = 10**12
"""Reports outside these bounds are wrong: a simulation has some ten thousand messages a second."""


class Travels(Table[Travel]):
    """The latest travels. They are for pages that are open now: a new page begins without them."""

    __slots__ = ()

    def whole(self) -> Mapping[str, Travel]:
        """See `Table`."""
        return {}


class LinkTables:
    """The tables of links, travels and traffic. `about` has the speed of the network's time.

    `arrivals` counts all travels, also those for which there was no room.
    """

    def __init__(self, about: Single[About]) -> None:
        self._about = about
        self.arrivals = 0
        self._count = 0
        self._room = float(TRAVELS_MAX)
        self._at = 0.0
        self._rate: float | None = None
        self.neighbours = Table("links", Neighbours, LINKED_MAX)
        self.travels = Travels("travels", Travel, TRAVELS_MAX)
        self.traffic = Table("traffic", Traffic, 1)

    def link(self, name: str, calls: tuple[str, ...]) -> None:
        """Note to which nodes this node connects."""
        if calls and (name in self.neighbours.rows or len(self.neighbours.rows) < LINKED_MAX):
            self.neighbours.put(name, Neighbours(name, calls[:LINKED_MAX]))

    def _learn_link(self, sender: str, target: str) -> None:
        """Something has come from one node to the other, so there is a link between them."""
        ends = ((sender, target), (target, sender))
        links = {node: row.to for node, _ in ends if (row := self.neighbours.get(node)) is not None}
        if not any(peer in links.get(node, ()) for node, peer in ends):
            self.link(target, (*links.get(target, ()), sender))

    def unlink(self, name: str) -> None:
        """Forget a node."""
        self.neighbours.drop(name)

    def travel(self, at: float, sender: str, target: str, kind: TravelKind) -> None:
        """Show that something has come from `sender` to `target`, if there is room for it."""
        self.arrivals += sender != target
        if sender and target and kind == "block":
            self._learn_link(sender, target)
        spare = TRAVELS_MAX - MESSAGES_MAX if kind == "message" else 0
        if sender == target or not self._take_animation_slot(at, spare):
            return
        self._count = (self._count + 1) % TRAVELS_MAX
        self.travels.put(str(self._count), Travel(at, sender, target, kind))

    def _take_animation_slot(self, at: float, spare: int) -> bool:
        """Whether there is room for one more travel, besides `spare` others."""
        speed = max(self._about.row.speed, 1e-6)
        # Between two steps of a paused clock, people have time to see all travels.
        is_step = self._about.row.paused and at > self._at
        passed = 1.0 if is_step else max(0.0, at - self._at) / speed
        self._at = max(at, self._at)
        self._room = min(TRAVELS_MAX, self._room + passed * TRAVELS_MAX)
        if self._room < spare + 1:
            return False
        self._room -= 1
        return True

    def count(self, messages: int, seconds: float) -> None:
        """Show how many messages there are in a second, on average over the last reports."""
        if not (SECONDS_MIN <= seconds < math.inf and 0 <= messages <= COUNT_MAX):
            return
        weight = 1.0 if self._rate is None else LATEST_SHARE
        self._rate = (1 - weight) * (self._rate or 0.0) + weight * messages / seconds
        rate = float(f"{self._rate:.2g}")
        if self.traffic.rows.get(TOTALS, Traffic()).messages != rate:
            self.traffic.put(TOTALS, Traffic(rate))

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert 0 <= self._room <= TRAVELS_MAX
