"""A chain under a rule for the difficulty, mined by steady miners and by hoppers.

Timestamps are honest, and blocks need no time to spread. Hash rates and difficulties are relative:
the steady miners begin with the hash rate 1, at which blocks with the target `START` come on time.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from nonsuch.chain.retarget import Retarget
from nonsuch.study.retargeting.rules import rule
from nonsuch.work.target import Target

SPACING = 600
PERIOD = 2016

LIMIT = Target(2**224 - 1)
START = Target.from_bits(0x1A7FFFFF)
"""Far below the limit, so that the hash rate can fall. Its bits are as precise as bits can be."""


class Hoppers(NamedTuple):
    """Miners that come below the difficulty `threshold`, and leave above `threshold + margin`.

    `hash_rate` is a multiple of that of the steady miners. The difficulty 1 is the one at which the
    steady miners alone find blocks on time.
    """

    hash_rate: float = 0.0
    threshold: float = 1.0
    margin: float = 0.0

    def mine(self, difficulty: float, *, mined_last: bool) -> bool:
        """Whether they work on a block with this difficulty."""
        return difficulty < self.threshold + (self.margin if mined_last else 0.0)


class Found(NamedTuple):
    """A block: its difficulty as `Hoppers` see it, its time, and whether they worked on it."""

    difficulty: float
    seconds: float
    has_hoppers: bool


class Stretch(NamedTuple):
    """Blocks that follow each other, and the time that they took."""

    blocks: list[Found]
    seconds: float


class _Block(NamedTuple):
    timestamp: int
    target: Target


class RuleChain:
    """A chain that begins with one period of blocks that came exactly on time.

    `lot` draws the time of a block, as a multiple of its expected time.
    """

    def __init__(self, chosen: str | Retarget, hoppers: Hoppers, lot: Callable[[], float]) -> None:
        self._rule = rule(chosen, LIMIT, START, SPACING) if isinstance(chosen, str) else chosen
        self._hoppers = hoppers
        self._has_hoppers = False
        self._lot = lot
        self._blocks = [_Block(SPACING * height, START) for height in range(PERIOD)]
        self._now = float(self._blocks[-1].timestamp)

    def extend(self, blocks: int, hash_rate: float = 1.0) -> Stretch:
        """Find blocks while the steady miners have this hash rate."""
        begin, hashes_per_second = self._now, START.work / SPACING * hash_rate
        found = [self._find(hashes_per_second) for _ in range(blocks)]
        return Stretch(found, self._now - begin)

    def _find(self, hashes_per_second: float) -> Found:
        target = self._rule.next_target(len(self._blocks), self._blocks.__getitem__)
        work = target.work
        difficulty = work / hashes_per_second / SPACING
        self._has_hoppers = self._hoppers.mine(difficulty, mined_last=self._has_hoppers)
        if self._has_hoppers:
            hashes_per_second *= 1 + self._hoppers.hash_rate
        seconds = self._lot() * work / hashes_per_second
        self._now += seconds
        self._blocks.append(_Block(int(self._now), target))
        return Found(difficulty, seconds, self._has_hoppers)
