"""Our miners beside third-party ones, with one gap in what they hear of each other.

The seed says what happens after how many blocks, from 0 to 19:

    lost       the next block is lost on its way to all miners of the other kind
    store      all of ours leave for up to two minutes, and return with their stores, in some
               seeds after six blocks on a payload
    empty      the same without their stores
    one        one of ours leaves, and returns with its store

So each 80 seeds have all cases. The seed also draws the miners, and ours may be ten times as slow
or as fast as the third-party ones. `mixed.py` judges every moment. In the end all must have
the same chain, and ours must have new blocks in it. In some seeds, the faults of `faults.py`
follow. They come last, because most of them suspend the judge.
"""

from __future__ import annotations

from functools import partial

from nonsuch.networks.gossip.messages import Payload
from nonsuch.networks.gossip.scenarios import mixed
from nonsuch.networks.gossip.scenarios.mixed import FOUND_SECONDS, STILL_SECONDS, TARGET
from nonsuch.node import LOCAL, Received
from nonsuch.scenarios.base import BaseStory, Broken
from nonsuch.scenarios.faults import DURING_WRITE
from nonsuch.sim.conditions import LAN

GAPS = ("lost", "store", "empty", "one")
FIRST_BLOCKS = 20

BLOCK_SECONDS = 4.0
"""Time in which the third-party miners together find a block, as with the homework's target."""

SPEEDS = (0.1, 0.5, 1.0, 2.0, 10.0)
"""The speed of all of ours, if that of the third-party miners is 1."""

SLOWEST_SECONDS = 3000.0
"""Longest time to wait for a block of the slowest miner."""

AWAY_SECONDS = (0.5, 5.0, 30.0, 120.0)

WATCHED_BLOCKS, OUTGROWING_BLOCKS = 10, 60
"""Blocks of third-party miners that follow each gap, and those that usually replace our chain."""


class GapStory(BaseStory, frozen=True):
    """The result of a successful run. `gap` is one of `GAPS`."""

    gap: str
    speed: float


class GapScenario(mixed.MixedNetwork[GapStory]):
    """One run."""

    network = "gossip-gaps"
    conditions = {"lan": LAN}  # noqa: RUF012
    trouble_seconds = 30.0
    required = (DURING_WRITE, mixed.APART)

    def __init__(self, seed: int) -> None:
        super().__init__(seed, miners_max=2)
        self._gap = GAPS[seed // FIRST_BLOCKS % len(GAPS)]
        self._before = seed % FIRST_BLOCKS
        self._has_payload = self._gap == "store" and self._before % 3 == 2
        self._speed = self.rng.choice(SPEEDS[:2] if self._has_payload else SPEEDS)
        if self._gap == "empty":
            self._first = self._theirs[0]  # With the word "genesis", ours would begin a new chain.
        for names, speed in ((self._theirs, 1.0), (self._ours, self._speed)):
            self._rates |= dict.fromkeys(names, speed * TARGET.work / BLOCK_SECONDS / len(names))

    def play(self) -> GapStory:
        """See `Scenario`."""
        world, blocks = self.world, self._blocks
        for name in self._all:
            self._add_miner(name)
        self.wait_until(
            lambda: len(blocks) > self._before, SLOWEST_SECONDS, "there are too few blocks"
        )
        if self._has_payload:
            self._confirm_payload()
        if self._gap != "lost":
            world.run(world.seconds + self.rng.uniform(0, BLOCK_SECONDS))
            self.wait_until(self._may_gap_begin, FOUND_SECONDS, "blocks are always on their way")
            self._crash_our_miners(self.rng.choice(AWAY_SECONDS))
        self._await_blocks(self._theirs, OUTGROWING_BLOCKS if self._has_payload else WATCHED_BLOCKS)
        self._await_blocks(self._ours, 1)
        if self.feature("further faults", 0.25):
            self._agree_after_faults(SLOWEST_SECONDS)
        self.note_held("miners of both kinds find new blocks, and reach the same tip")
        return GapStory(*self.story_fields(), self._gap, self._speed)

    def _confirm_payload(self) -> None:
        """Ours must not mine it again after the gap."""
        name = self._steady
        self.world.deliver(name, Received(LOCAL, Payload(b"payload of seed %d" % self.seed)))
        self.wait_until(lambda: bool(self.promises[name]), SLOWEST_SECONDS, "no payload")
        self._await_blocks(self._theirs, mixed.REPLACED_MAX + 1)

    def _await_blocks(self, names: list[str], count: int) -> None:
        for _ in range(count):
            has_made = partial(self._has_new_block_by, names, len(self._blocks))
            self.wait_until(has_made, SLOWEST_SECONDS, "no new block")
        if not self._reach_same_tip(SLOWEST_SECONDS):
            raise Broken(f"the miners have different tips: {self.progress()}")

    def _has_new_block_by(self, names: list[str], count: int) -> bool:
        return len(self._blocks) > count and self._latest_block().miner in names

    def _may_gap_begin(self) -> bool:
        return self._is_our_tip_sent() and (self._gap != "empty" or self._may_ours_leave())

    def _is_our_tip_sent(self) -> bool:
        """Whether ours have sent their last block, and not only the old ones before it."""
        return not self._blocks or self.world.seconds > self._latest_block().seconds + STILL_SECONDS

    def _latest_block(self) -> mixed.MinedBlock:
        return next(reversed(self._blocks.values()))

    def _on_mined(self, block: bytes, made: mixed.MinedBlock) -> None:
        is_ours = made.miner in self._ours
        is_due = self._gap == "lost" and len(self._blocks) >= self._before and not self._lost
        if not self.victims:
            self.world.heal()
        if is_due and (self._is_our_tip_sent() or not is_ours):
            self._lost.add(block)
            self.note_incident(f"a block of {made.miner} is lost", "lost blocks")
            others = self._theirs if is_ours else self._ours
            self.world.partition({made.miner}, {*others}, seconds=STILL_SECONDS, one_way=True)
        super()._on_mined(block, made)

    def _crash_our_miners(self, seconds: float) -> None:
        for name in self._ours[: 1 if self._gap == "one" else None]:
            away = seconds * self.rng.uniform(1.0, 1.2)
            self.crash(name, away, keep_disk=self._gap != "empty")
        self.wait_until(
            lambda: all(map(self.world.is_up, self._ours)), FOUND_SECONDS, "one is down"
        )
