"""All blocks of a history in arrays, and the tip that each honest node has at any time.

With fixed delays no block arrives before its parent. So a node's tip is, of the blocks that have
reached it, the highest; of equally high ones it is the first that came. Only blocks that are not
lower than the highest one known to all nodes can be a tip, and nearly always these are one to three
blocks. Blocks that come at the same moment count in the order in which they were sent.
"""

from __future__ import annotations

import math
from array import array
from collections.abc import Iterable, Sequence

from nonsuch.errors import LocalError
from nonsuch.study.network import Network

CANDIDATES_MAX = 4096
"""Blocks that may be a tip at the same time. There are more only if a block needs the time of so
many block intervals to reach all nodes: no chain works like that."""

PRUNE_FROM = 64
"""If more blocks are kept as possible tips, they are looked through again."""


class Blocks:
    """The blocks by number, in the order in which they were found; 0 is the genesis.

    `finder` has the nodes that found them, `found` and `sent` the times; `sent` is infinite while a
    block is withheld. Without `has_tips`, the nodes keep their tips themselves.
    """

    def __init__(self, network: Network, *, has_tips: bool = True) -> None:
        self.parent = array("i", [-1])
        self.height = array("i", [0])
        self.finder = array("i", [-1])
        self.found = array("d", [0.0])
        self.sent = array("d", [-math.inf])
        self._network = network
        self._horizon = network.horizon
        self._best = 0
        self._candidates: list[_Sending] = [(0, -math.inf, 0, 0, None)]
        self._prune_from = PRUNE_FROM
        self._has_tips = has_tips
        self._reaches: dict[int, bool] = {}

    def __len__(self) -> int:
        """The number of blocks, with the genesis."""
        return len(self.parent)

    def best(self) -> Sequence[int]:
        """The best chain of sent blocks, first block first, without the genesis."""
        chain = array("i", [0]) * self.height[self._best]
        block = self._best
        for index in reversed(range(len(chain))):
            chain[index] = block
            block = self.parent[block]
        return chain

    def common(self, one: int, other: int) -> int:
        """The last block that the chains of two blocks both have; it may be one of the two."""
        height, parent = self.height, self.parent
        while one != other:
            if height[one] >= height[other]:
                one = parent[one]
            else:
                other = parent[other]
        return one

    def tip(self, node: int, now: float) -> int:
        """The block that an honest node mines on. `now` is not before the last block."""
        shown = self._candidates
        if len(shown) > 1 and shown[1][1] + self._horizon <= now:
            shown = self._prune_tip_candidates(now)
        if len(shown) == 1:
            return shown[0][2]
        tip, most, first = 0, -1, math.inf
        for height, at, block, sender, row in shown:
            if height < most:
                continue
            arrives = at + (self._network.row(sender) if row is None else row)[node]
            if arrives <= now and (height > most or arrives < first):
                tip, most, first = block, height, arrives
        return tip

    def add(self, finder: int, parent: int, now: float) -> int:
        """Add a block that its finder withholds."""
        block = len(self.parent)
        self.parent.append(parent)
        self.height.append(self.height[parent] + 1)
        self.finder.append(finder)
        self.found.append(now)
        self.sent.append(math.inf)
        return block

    def send(self, block: int, sender: int, now: float, row: Sequence[float] | None = None) -> None:
        """A node sends a block. `row` has the seconds to each node, if it goes only to some."""
        height = self.height[block]
        if self.sent[block] == math.inf:
            self.sent[block] = now
            if height > self.height[self._best]:
                self._best = block
        if not self._has_tips:
            return
        self._candidates.append((height, now, block, sender, row))
        if len(self._candidates) > self._prune_from:
            count = len(self._prune_tip_candidates(now))
            self._prune_from = min(max(PRUNE_FROM, 2 * count), CANDIDATES_MAX)

    def lacking(self, block: int, now: float) -> list[int]:
        """A block with those parents that some honest node may still lack, first block first."""
        chain = [block]
        while self.sent[parent := self.parent[chain[-1]]] + self._horizon > now:
            chain.append(parent)
        return chain[::-1]

    def are_passed_on(self, sender: int, to: Iterable[int] | None = None) -> bool:
        """Whether blocks that a node sends to its neighbours, or to some, reach an honest node."""
        if to is not None:
            return any(node not in self._network.quiet for node in to)
        if sender not in self._reaches:
            links = self._network.links(sender)
            self._reaches[sender] = self.are_passed_on(sender, [node for node, _ in links])
        return self._reaches[sender]

    def are_shown(self, sender: int, to: Iterable[int] | None = None) -> bool:
        """Whether blocks that a node sends so may be in the best chain.

        An honest node must get them. If all nodes have strategies, any node will do.
        """
        has_honest = len(self._network.quiet) < self._network.nodes
        return not has_honest or self.are_passed_on(sender, to)

    def _prune_tip_candidates(self, now: float) -> list[_Sending]:
        """Drop blocks that can be no node's tip, because all nodes have a higher one."""
        horizon = self._horizon
        lowest = max((sent[0] for sent in self._candidates if sent[1] + horizon <= now), default=0)
        self._candidates = [sent for sent in self._candidates if sent[0] >= lowest]
        if len(self._candidates) > CANDIDATES_MAX:
            raise LocalError(
                f"more than {CANDIDATES_MAX:,} blocks are on their way at the same time:"
                " make the block interval longer or the delays shorter"
            )
        return self._candidates


_Sending = tuple[int, float, int, int, Sequence[float] | None]
"""Height, time, block, sender, and the seconds to each node if it was not sent to all."""
