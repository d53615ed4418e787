"""A chain under a rule for the difficulty: how steady it is, and what hoppers gain.

Timestamps are honest, and blocks need no time to spread. Hash rates and difficulties are relative:
the steady miners begin with the hash rate 1, at which blocks with the target `START` come on time.

A run has only ten of Bitcoin's periods. Their own mean lies closer to them than the long-run mean
does, so a comparison with it makes `deviation` 5 % and `gain` 10 % too small. Without hoppers the
long-run mean of the difficulty is known, and is given as `mean`. With them it is not, but hoppers
that matter pull the difficulty back so fast that the mean of the run is good.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import NamedTuple

from nonsuch.chain.retarget import Retarget
from nonsuch.study.experiment import Ratio
from nonsuch.study.retargeting.rules import rule
from nonsuch.work.target import Target

SPACING = 600
PERIOD = 2016

LIMIT = Target(2**224 - 1)
START = Target.from_bits(0x1A7FFFFF)
"""Far below the limit, so that the hash rate can fall. Its bits are as precise as bits can be."""

SLOW_INTERVALS = 6
"""A block is slow if it takes more than an hour. By chance alone, one in 403 does."""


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


class MinedBlock(NamedTuple):
    """A block: its difficulty as `Hoppers` see it, its time, and whether they worked on it."""

    difficulty: float
    seconds: float
    has_hoppers: bool


class Stretch(NamedTuple):
    """Blocks that follow each other, and the time that they took."""

    blocks: list[MinedBlock]
    seconds: float


class _BlockHeader(NamedTuple):
    timestamp: int
    target: Target


class RuleChain:
    """A chain that begins with one period of blocks that came exactly on time.

    `draw` gives the time of a block, as a multiple of its expected time.
    """

    def __init__(self, chosen: str | Retarget, hoppers: Hoppers, draw: Callable[[], float]) -> None:
        self._rule = rule(chosen, LIMIT, START, SPACING) if isinstance(chosen, str) else chosen
        self._hoppers = hoppers
        self._has_hoppers = False
        self._draw_time = draw
        self._blocks = [_BlockHeader(SPACING * height, START) for height in range(PERIOD)]
        self._now = float(self._blocks[-1].timestamp)

    def extend(self, blocks: int, hash_rate: float = 1.0) -> Stretch:
        """Find blocks while the steady miners have this hash rate."""
        begin, hashes_per_second = self._now, START.work / SPACING * hash_rate
        mined = [self._mine_block(hashes_per_second) for _ in range(blocks)]
        return Stretch(mined, self._now - begin)

    def _mine_block(self, hashes_per_second: float) -> MinedBlock:
        target = self._rule.next_target(len(self._blocks), self._blocks.__getitem__)
        work = target.work
        difficulty = work / hashes_per_second / SPACING
        self._has_hoppers = self._hoppers.mine(difficulty, mined_last=self._has_hoppers)
        if self._has_hoppers:
            hashes_per_second *= 1 + self._hoppers.hash_rate
        seconds = self._draw_time() * work / hashes_per_second
        self._now += seconds
        self._blocks.append(_BlockHeader(int(self._now), target))
        return MinedBlock(difficulty, seconds, self._has_hoppers)


def deviation(blocks: Sequence[MinedBlock], mean: float | None) -> Ratio:
    """The standard deviation of the difficulty, divided by its mean."""
    mean = mean or math.fsum(block.difficulty for block in blocks) / len(blocks)
    squares = math.fsum((block.difficulty - mean) ** 2 for block in blocks)
    value = math.sqrt(squares / len(blocks)) / mean
    # The mean of the runs' values is below the root of their mean square: by 2.5 % for Bitcoin.
    # With this weight both agree to the second order, whatever the distribution of the values.
    weight = math.sqrt(value)
    return Ratio(value * weight, weight)


def slow(blocks: Sequence[MinedBlock]) -> Ratio:
    """The part of the blocks that are slow."""
    return Ratio(sum(block.seconds > SLOW_INTERVALS * SPACING for block in blocks), len(blocks))


def gain(blocks: Sequence[MinedBlock], mean: float | None, hash_rate: float) -> Ratio:
    """How much more a hash of the hoppers earns than one of the steady miners: 0.1 is 10 % more.

    `hash_rate` is that of the hoppers. Each miner counts with its expected part of a block and of
    the hashes for it, which gives the same result as a draw, with less noise.
    """
    steady = [1 / (1 + hash_rate) if block.has_hoppers else 1.0 for block in blocks]
    hashes = math.fsum(part * block.difficulty for part, block in zip(steady, blocks, strict=True))
    steady_cost = mean or hashes / math.fsum(steady)
    hopped = [block.difficulty for block in blocks if block.has_hoppers]
    fair = math.fsum(hopped) / steady_cost
    return Ratio(len(hopped) - fair, fair)
