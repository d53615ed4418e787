"""The number of zero bits that keeps the time between blocks near the goal.

A hash has whole zero bits, and one more doubles the time. So no number of bits gives exactly the
intended time. The rule keeps an exact *level* instead, and rounds it for each block:

    level += (1 - time since the last block / intended time) / BLOCKS

While the mean time is too short, the level rises, and while it is too long, the level falls. So
blocks alternate between two neighbouring numbers of bits, and their mean time is the intended one.
This is the idea of Bitcoin Cash's rule ASERT (Lundeberg 2020), which has exact targets.

The level also falls while no block comes, so that the chain goes on if fast players leave. After a
long wait it falls by 1 in each intended time: a lecturer may show a fast miner, and then a class
begins with shells.

If three blocks come in a small part of the intended time, the level jumps: a class may be a
thousand times faster than a single beginner.
"""

from __future__ import annotations

import math

BLOCKS = 5
"""If blocks come at once, the level rises by 1 after this number of them. With fewer, chance would
change it too often."""

LONG = 5
"""A wait is long after this many intended times. At the right level, one in 150 waits is."""

BITS_MIN = 12
"""The easiest target that the contest chooses by itself. A shell loop meets it within seconds."""

BITS_MAX = 64

HASTY_BLOCKS = 3
HASTE = 1 / 16
"""By chance, three blocks come within this part of the intended time once in 25,000 cases."""

JUMP_MAX = 12.0
"""The most bits that a jump adds."""


class Retargeter:
    """The level, after blocks at the times given to `on_block`.

    `goal_seconds` is the intended time between two of them, and `since` the time of the last one.
    """

    __slots__ = ("_times", "goal_seconds", "level", "since")

    def __init__(self, goal_seconds: float, level: float, since: float) -> None:
        self.goal_seconds = goal_seconds
        self.level = level
        self.since = since
        self._times: tuple[float, ...] = ()

    def begin(self, now: float) -> None:
        """Count the time from here on: nothing was searched before."""
        self.since, self._times = now, ()

    def _next_zero_bits_at(self, now: float) -> float:
        spent = max(0.0, now - self.since) / self.goal_seconds
        spent += (BLOCKS - 1) * max(0.0, spent - LONG)
        return min(BITS_MAX, max(BITS_MIN, self.level + (1 - spent) / BLOCKS))

    def exact_level(self, now: float) -> float:
        """The level now. It does not rise before the next block."""
        return min(self.level, self._next_zero_bits_at(now))

    def bits(self, now: float) -> int:
        """The zero bits that a block needs now."""
        return round(self.exact_level(now))

    def changes_at(self, now: float) -> float:
        """When the number of bits falls next, if no block comes."""
        bits = self.bits(now)
        if bits <= BITS_MIN:
            return math.inf
        # At this level, `bits` is rounded down to the next number.
        spent = 1 + (self.level - (bits - 0.5)) * BLOCKS
        spent = min(spent, LONG + (spent - LONG) / BLOCKS)
        return self.since + spent * self.goal_seconds + self.goal_seconds / 100

    def on_block(self, now: float) -> None:
        """A block was found."""
        bits = self.bits(now)
        self.level = self._next_zero_bits_at(now)
        self._times = (*self._times, self.since)[-HASTY_BLOCKS:]
        seconds = now - self._times[0]
        if len(self._times) == HASTY_BLOCKS and seconds < HASTE * self.goal_seconds:
            faster = HASTY_BLOCKS * self.goal_seconds / max(seconds, 1e-6)
            self.level = min(BITS_MAX, bits + min(JUMP_MAX, math.log2(faster) - 2))
            self._times = ()
        self.since = now
