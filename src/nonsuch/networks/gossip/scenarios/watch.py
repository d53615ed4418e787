"""What our miners do to published ones, judged at every moment of a run.

A published miner that is alone never stands still. So ours break a rule if

* a block that they send leaves a published miner without a search for more than `STILL_SECONDS`;
* a branch that they send replaces more than `REPLACED_MAX` blocks of published miners.

These cases are excepted, since this wire has no way to ask a miner where it is:

* Ours may find a block just when a published miner has found one of the same height, or when that
  one was lost. Published miners stop each other in the same way.
* Two of ours may find blocks at almost the same time, and the older block may arrive last.
* One of ours may be killed or frozen in the milliseconds between old blocks and its new one.
* If several of ours have all lost a block, they cannot tell the branch behind it from an attack. If
  they have made most blocks, the longer branch wins.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from functools import partial
from typing import NamedTuple

from nonsuch.networks.gossip.scenarios.published import Published, PublishedBlock
from nonsuch.scenarios.base import Broken
from nonsuch.sim.world import World

STILL_SECONDS = 0.5
"""Time for old blocks that go before a new one, and for a block that is on its way."""

REPLACED_MAX = 5
"""Users of Bitcoin trust a block if it and its successors are six."""


class Made(NamedTuple):
    """A block, the miner that has made it, and when."""

    parent: bytes
    data: bytes
    miner: str
    seconds: float


class Watch:
    """Watches the published miners of a world, and raises `Broken` when `ours` break a rule.

    The scenario puts each block into `blocks`, and the ids of those that it drops into `lost`. It
    clears `judges` during faults that ours cannot notice.
    """

    def __init__(self, world: World, ours: Collection[str]) -> None:
        self._world = world
        self._ours = ours
        self.blocks: dict[bytes, Made] = {}
        self.lost: set[bytes] = set()
        self.judges = True
        self._stopped_at: dict[str, float] = {}

    def branch(self, tip: bytes) -> Iterator[bytes]:
        """The ids of this block and of all before it, the newest first."""
        while tip in self.blocks:
            yield tip
            tip = self.blocks[tip].parent

    def taken(
        self, name: str, sender: str, read: PublishedBlock, before: bytes, stopped: bool
    ) -> None:
        """A published miner has read a block. Its tip was `before`; its search has `stopped`."""
        miner, now = self._world.core_of(name, Published), self._world.seconds
        block = read.hash()
        # Our miner's report of its block may still wait for the disk.
        self.blocks.setdefault(block, Made(read.previous, read.data, sender, now))
        if miner.searches:
            self._stopped_at.pop(name, None)
        if not self.judges or sender not in self._ours:
            return
        if self._is_tie(block, miner.tip):
            self._stopped_at.pop(name, None)
        elif stopped:
            self._stopped_at[name] = now
            self._world.at(now + STILL_SECONDS, partial(self._check_search, name, now))
        if read.previous != before:
            self._check_replaced(name, before, miner.tip)

    def senders(self, since: float) -> set[str]:
        """Those of ours that may still have been sending a block at this time, or later."""
        recent = (made for made in self.blocks.values() if made.seconds > since - STILL_SECONDS)
        return {made.miner for made in recent if made.miner in self._ours}

    def _is_tie(self, block: bytes, tip: bytes) -> bool:
        """Whether both are equally high, and the block was made before the tip could be known."""
        is_unknown = tip in self.lost or (
            self._world.seconds < self.blocks[tip].seconds + STILL_SECONDS
        )
        return block != tip and is_unknown and self._height(block) == self._height(tip)

    def _height(self, block: bytes) -> int:
        return sum(1 for _ in self.branch(block))

    def _check_search(self, name: str, since: float) -> None:
        if self.judges and self._stopped_at.get(name) == since and len(self.senders(since)) < 2:
            raise Broken(f"{name} stands still since {since:.3f} s, stopped by a block from ours")

    def _check_replaced(self, name: str, before: bytes, tip: bytes) -> None:
        left = {*self.branch(before)} - {*self.branch(tip)} if tip != before else set()
        replaced = sum(self.blocks[each].miner not in self._ours for each in left)
        if replaced > REPLACED_MAX and not (self.lost and len(self._ours) > 1):
            raise Broken(f"ours have replaced {replaced} blocks of published miners at {name}")
