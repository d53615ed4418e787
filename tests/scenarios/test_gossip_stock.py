"""The homework's own miner beside ours: it mines as much as it does alone, and nothing is lost."""

from __future__ import annotations

import functools
import random

from nonsuch.networks.gossip.messages import ROOT, Announcement, GossipBlock
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.scenarios.cheats import mine
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.node import Effect, Event, Received, Started, Tick
from nonsuch.sim.datagrams import Datagrams
from nonsuch.sim.network import LAN, PERFECT, Conditions
from nonsuch.sim.world import World
from nonsuch.work.target import Target

TARGET = Target.from_work(100)
BLOCK_SECONDS = 4.0
"""What the homework's target takes a program in Python."""

MEASURED_SECONDS = 600.0


class Stock:
    """A homework's miner as it was published.

    It keeps blocks whose parent it has and no others, mines on the longest branch, sends from a
    port of the moment and never sends anything twice. Every valid block that it hears stops its
    search, and the next one begins again at the first p_o_w.
    """

    def __init__(self, world: World, *, begins: bool) -> None:
        self._world = world
        self._begins = begins
        self._heights = {ROOT: -1}
        self.tip = ROOT
        self._found_at: float | None = None
        self.mined = 0

    def handle(self, event: Event, now: float) -> list[Effect]:
        match event:
            case Received(message=Announcement() as announcement):
                block = GossipBlock.of(announcement, 1)
                if TARGET.admits(block.rank):
                    self._append(block)
                    self._search(now)
            case Started():
                self._search(now)
            case Tick() if self._found_at is not None and now >= self._found_at:
                self._find()
                self._search(now)
            case _:
                pass
        return []

    def deadline(self) -> float | None:
        return self._found_at

    def _append(self, block: GossipBlock) -> None:
        if block.parent in self._heights and block.id not in self._heights:
            self._heights[block.id] = self._heights[block.parent] + 1
            if self._heights[block.id] > self._heights[self.tip]:
                self.tip = block.id

    def _search(self, now: float) -> None:
        """From the first p_o_w: of one tip, it always takes as long."""
        if self.tip != ROOT or self._begins:
            rng = random.Random(self.tip)
            self._found_at = now + rng.expovariate(1 / BLOCK_SECONDS)

    def _find(self) -> None:
        block = mine(b"stock %d" % self.mined, self.tip, TARGET)
        self.mined += 1
        self._append(block)
        datagram = GossipWire().encode(block.announcement)
        for name in ("ours", "another"):
            self._world.send_datagram("stock", name, datagram, source="a port of the moment")


class Beside:
    """A stock miner and two of ours, which have it among their peers unless `apart`."""

    def __init__(
        self,
        *,
        hash_rate: float = 0.0,
        apart: bool = False,
        stock_begins: bool = True,
        conditions: Conditions = LAN,
    ) -> None:
        self.world = World(1, conditions)
        ours = ["ours", "another"]
        stock = functools.partial(Stock, self.world, begins=stock_begins)
        self.world.add("stock", stock, datagrams=Datagrams((), GossipWire))
        for name in ours:
            begins = name == "ours" and not stock_begins
            settings = GossipSettings(name=name, target=TARGET, genesis=begins)
            peers = tuple(each for each in ("stock", *ours) if each != name)
            self.world.add(
                name,
                functools.partial(Miner, settings),
                hash_rate=hash_rate,
                datagrams=Datagrams(() if apart else peers, GossipWire),
            )

    @property
    def stock(self) -> Stock:
        core = self.world.core("stock")
        assert isinstance(core, Stock)
        return core

    def mined_by_stock(self) -> int:
        self.world.run(MEASURED_SECONDS)
        return self.stock.mined

    def agree(self) -> bool:
        """Whether the stock miner stands where ours do."""
        core = self.world.core("ours")
        assert isinstance(core, Miner)
        return core.tree.tip is not None and core.tree.tip.block.id == self.stock.tip


def test_a_stock_miner_finds_as_many_blocks_beside_ours_as_alone() -> None:
    alone = Beside(apart=True).mined_by_stock()
    assert alone > 100
    assert Beside().mined_by_stock() > 0.9 * alone, "ours hear and relay"
    # Ours make other tips, on which it has other luck: one run varies by 8 %.
    beside = [Beside(hash_rate=rate).mined_by_stock() for rate in (4.0, 5.0, 6.0)]
    assert sum(beside) / len(beside) > 0.8 * alone, "ours mine too"


def test_a_stock_miner_that_starts_late_gets_the_chain() -> None:
    """It asks for nothing: the first block that it finds shows ours where it stands."""
    story = Beside(hash_rate=5.0, stock_begins=False, conditions=PERFECT)
    story.world.crash("stock")
    story.world.run(100)
    story.world.restart("stock")
    assert story.world.run_until(story.agree, 200)


def test_what_a_stock_miner_missed_is_sent_to_it_again() -> None:
    """It goes on mining on what it has, and so shows where it stands."""
    story = Beside(hash_rate=5.0, conditions=PERFECT)
    for minute in range(1, 4):
        story.world.partition({"ours", "another"}, {"stock"}, seconds=20, one_way=True)
        story.world.run(60 * minute - 30)
        assert story.world.run_until(story.agree, 30)
