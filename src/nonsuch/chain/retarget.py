"""Difficulty adjustment: rules for the next target, which keep blocks coming at a steady pace.

A rule gives the target of the block at `height` on a branch. It may only ask for ancestors by their
height, and asks a few times at most. So it works on any branch, and costs a few look-ups. There are
three rules:

* `Fixed`: the target never changes;
* `Periodic`, Bitcoin's: every 2016 blocks, the target is scaled by the time that they took;
* `Asert`, Bitcoin Cash's aserti3-2d: at every block, the target is an exponential function of how
  far the chain is ahead of its schedule. It depends on one anchor block and the last timestamp
  only, so a wrong timestamp has no lasting effect.

Timestamps are Unix seconds written by miners, and may be any whole numbers; a rule has an answer
for each. Computed targets are stored as compact bits, so every rule rounds its result to them.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from nonsuch.errors import LocalError
from nonsuch.support.basics.plain_numbers import make_whole, whole_number
from nonsuch.work.target import Target

__all__ = ["Ancestor", "Asert", "Fixed", "Periodic", "Retarget"]

CLAMP = 4
"""As in Bitcoin: the largest factor by which one adjustment changes a target."""

RADIX_BITS = 16
"""As in aserti3-2d: the number of bits in the exponent's fraction."""

SHIFTS_MAX = 512
"""Twice the bits of a target. With more, the result is 0 or the limit anyway."""


class Ancestor(Protocol):
    """What a rule reads of a block: the miner's timestamp, and the target that it met."""

    @property
    def timestamp(self) -> int:
        """Unix seconds."""

    @property
    def target(self) -> Target:
        """The target that its hash had to meet."""


class Retarget(Protocol):
    """A rule for the target of the next block."""

    def next_target(self, height: int, ancestor: Callable[[int], Ancestor]) -> Target:
        """The target of a block at `height` (genesis is 0) on the branch of `ancestor`.

        `ancestor(h)` is called for heights in [0, height) only, and must have an answer for each.
        """


@dataclass(frozen=True, slots=True)
class Fixed:
    """The same target for every block."""

    target: Target

    def next_target(self, height: int, ancestor: Callable[[int], Ancestor]) -> Target:
        """Always `target`."""
        return self.target


@dataclass(frozen=True, slots=True)
class Periodic:
    """Bitcoin's rule: every `period` blocks, scale the target by the time they took, at most by 4.

    `limit` is the easiest target allowed, and the target of the first period. Source: Bitcoin Core,
    src/pow.cpp, GetNextWorkRequired and CalculateNextWorkRequired. If Bitcoin's 256-bit product
    would overflow, ours is exact; if its quotient would be zero, ours is 1. Raises `LocalError` for
    a period below 2 or a spacing below 1.
    """

    limit: Target
    period: int = 2016
    spacing_seconds: int = 600

    def __post_init__(self) -> None:
        make_whole(self, "period", "spacing_seconds")
        if self.period < 2:
            raise LocalError(f"the period is {self.period} blocks, but must be 2 or more")
        validate_seconds("a spacing", self.spacing_seconds)

    def next_target(self, height: int, ancestor: Callable[[int], Ancestor]) -> Target:
        """The parent's target, except at the start of a period."""
        height = whole_number(height, "a height")
        if height == 0:
            return compact_target(self.limit.value, self.limit)
        parent = ancestor(height - 1)
        if height % self.period:
            return parent.target
        # There are period - 1 intervals between the first and the last block of a period, not
        # period. Bitcoin has this off-by-one error, and it is part of the consensus.
        elapsed = _timestamp_of(parent) - _timestamp_of(ancestor(height - self.period))
        span = self.period * self.spacing_seconds
        # In quarters of a second, so that a quarter of any span is a whole number.
        quarters = min(max(CLAMP * elapsed, span), CLAMP * CLAMP * span)
        return compact_target(parent.target.value * quarters // (CLAMP * span), self.limit)


@dataclass(frozen=True, slots=True)
class Asert:
    """aserti3-2d: the anchor's target, doubled for every half life that the chain is late.

    The schedule has one block each `spacing_seconds`, beginning with the anchor's *parent*; the
    chain is late if its last timestamp is after the schedule. If the anchor is the genesis block,
    give its parent a timestamp one spacing earlier. Blocks up to the anchor have the anchor's
    target.

    Source: the specification "2020-11-15 ASERT Difficulty Adjustment Algorithm (aserti3-2d)" of
    Bitcoin Cash, whose half life is two days. Raises `LocalError` for a spacing or a half life
    below 1, a negative height, and an anchor that is easier than the limit.
    """

    limit: Target
    anchor_target: Target
    anchor_parent_timestamp: int
    anchor_height: int = 0
    spacing_seconds: int = 600
    half_life_seconds: int = 172_800

    def __post_init__(self) -> None:
        make_whole(self, "anchor_parent_timestamp", "anchor_height")
        make_whole(self, "spacing_seconds", "half_life_seconds")
        validate_seconds("a spacing", self.spacing_seconds)
        validate_seconds("a half life", self.half_life_seconds)
        if self.anchor_height < 0:
            raise LocalError(f"anchor height is {self.anchor_height}, but must be 0 or more")
        if self.anchor_target > self.limit:
            raise LocalError("the anchor's target is easier than the limit: choose a lower one")

    def next_target(self, height: int, ancestor: Callable[[int], Ancestor]) -> Target:
        """The target by the schedule. It reads only the parent."""
        height = whole_number(height, "a height")
        if height <= self.anchor_height:
            return compact_target(self.anchor_target.value, self.limit)
        elapsed = _timestamp_of(ancestor(height - 1)) - self.anchor_parent_timestamp
        late_seconds = elapsed - self.spacing_seconds * (height - self.anchor_height)
        exponent = _divide_toward_zero(late_seconds << RADIX_BITS, self.half_life_seconds)
        shifts = min(max(exponent >> RADIX_BITS, -SHIFTS_MAX), SHIFTS_MAX)
        factor = _fixed_point_exp2(exponent & (1 << RADIX_BITS) - 1)
        scaled = (self.anchor_target.value * factor << SHIFTS_MAX + shifts) >> SHIFTS_MAX
        return compact_target(scaled >> RADIX_BITS, self.limit)


def _timestamp_of(block: Ancestor) -> int:
    return whole_number(block.timestamp, "a timestamp")


def _fixed_point_exp2(fraction: int) -> int:
    """2 ** (fraction / 2**16) * 2**16 for a fraction below 2**16, by the cubic of aserti3-2d.

    The error is at most 0.013%, and is the same on every machine.
    """
    cubic = (
        195_766_423_245_049 * fraction + 971_821_376 * fraction**2 + 5_127 * fraction**3 + (1 << 47)
    )
    return (1 << RADIX_BITS) + (cubic >> 48)


def _divide_toward_zero(dividend: int, divisor: int) -> int:
    """The quotient rounded towards zero, as in C; Python rounds down."""
    quotient = abs(dividend) // divisor
    return quotient if dividend >= 0 else -quotient


def compact_target(value: int, limit: Target) -> Target:
    """The value, limited to [1, limit] and rounded to compact bits."""
    return Target.from_bits(Target(min(max(value, 1), limit.value)).bits)


def validate_seconds(what: str, value: int) -> None:
    """Raise `LocalError` if a rule's setting in seconds is below 1."""
    if value < 1:
        raise LocalError(f"{what} is {value}, but must be 1 second or more")
