"""How one block pays many addresses: each in proportion to its work, in whole satoshis.

The satoshis that remain after rounding down go to the largest fractions, and equal fractions are
ordered by their output scripts. So the same work always gives the same outputs.

**Small parts.** An output below `OUTPUT_MIN` costs its owner more than it is worth, and devices cut
a long coinbase. So the addresses whose parts are too small, or for which there is no room, draw
lots for common outputs of equal size. The chance of an address is its part of such an output, so
each gets on average what its work has earned. The previous block's hash draws the lots: the pool
cannot choose it, and everyone can repeat the draw. Other fees do not change who wins.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from nonsuch.work.puzzle import sha256d

OUTPUT_MIN = 10_000
"""Satoshis of the smallest output, if the reward allows it. To spend one takes some 70 to 150
bytes of a transaction, and nodes do not forward outputs below 546 (dust)."""

PRECISION = 2**64
"""Works are compared as whole numbers, so that rounding is the same on every machine. A hash has
2**32 of these units."""

DRAWS = 2**256
"""A hash is a number below this."""

VALUE_BYTES = 9
"""An output has these bytes before its script."""


class Split(msgspec.Struct, frozen=True):
    """What decides the outputs of a block: the work for each script, which is never empty.

    All outputs together have at most `room` bytes, unless there is only one. `parent` is the hash
    of the previous block. `total` is all work in the window, which an audit compares with the sum
    of `works`; 0 before the first share.
    """

    works: dict[bytes, float]
    room: int
    parent: bytes
    total: float = 0.0

    def outputs(self, reward: int) -> tuple[tuple[int, bytes], ...]:
        """The satoshis and the script of each output, the largest first."""
        count = self.room // (VALUE_BYTES + max(map(len, self.works)))
        draw = int.from_bytes(sha256d(self.parent), "little")
        return draw_outputs(earned_satoshis(self.works, reward), count, draw)


def earned_satoshis(works: Mapping[bytes, float], reward: int) -> dict[bytes, int]:
    """The satoshis that the work of each script has earned; their sum is the reward."""
    whole = {script: max(1, int(work * PRECISION)) for script, work in works.items()}
    total = sum(whole.values())
    parts = {script: reward * units // total for script, units in whole.items()}
    by_fraction = sorted(whole, key=lambda script: (-(reward * whole[script] % total), script))
    for script in by_fraction[: reward - sum(parts.values())]:
        parts[script] += 1
    return parts


def draw_outputs(
    parts: Mapping[bytes, int], count: int, draw: int
) -> tuple[tuple[int, bytes], ...]:
    """At most `count` outputs with the sum of all parts.

    The number `draw`, which is below `DRAWS`, decides the lots.
    """
    small = sorted(((part, script) for script, part in parts.items() if part), key=_largest_first)
    if not small:  # A block without a reward still has an output.
        return ((0, min(parts)),)
    rest = sum(part for part, _ in small)
    lots = max(1, min(count, len(small)))
    paid: dict[bytes, int] = {}
    while small and small[0][0] >= OUTPUT_MIN and small[0][0] * lots >= rest:
        part, script = small.pop(0)
        paid[script] = part
        rest -= part
        lots -= 1
    if small:
        if rest < OUTPUT_MIN and paid:
            # The largest part fills the common output up, and takes part in the draw with that.
            largest = next(iter(paid))
            top_up = OUTPUT_MIN - rest
            if paid[largest] - top_up < OUTPUT_MIN:
                top_up = paid[largest]
            paid[largest] -= top_up
            small.append((top_up, largest))
            rest += top_up
        _raffle_dust(small, rest, max(1, min(lots, rest // OUTPUT_MIN)), draw * rest // DRAWS, paid)
    outputs = [(value, script) for script, value in paid.items() if value]
    return tuple(sorted(outputs, key=_largest_first))


def _raffle_dust(
    small: list[tuple[int, bytes]], rest: int, lots: int, draw: int, paid: dict[bytes, int]
) -> None:
    """Pay `lots` outputs of equal size. `small` lies on a line, and equal steps on it win."""
    end, lot = 0, 0
    for part, script in small:
        end += part
        while lot < lots and (draw + lot * rest) // lots < end:
            value = rest // lots + (lot < rest % lots)
            paid[script] = paid.get(script, 0) + value
            lot += 1


def _largest_first(output: tuple[int, bytes]) -> tuple[int, bytes]:
    return -output[0], output[1]
