"""Rules for the difficulty, by name, and three that only experiments use.

Bitcoin's rule and ASERT are those of `nonsuch.chain.retarget`, which the shipped networks use.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from itertools import pairwise
from statistics import median_high

from nonsuch.chain import retarget
from nonsuch.chain.retarget import Ancestor, Asert, Periodic, Retarget, compact_target
from nonsuch.chain.validation import MEDIAN_BLOCKS
from nonsuch.errors import LocalError
from nonsuch.work.target import WORK_MAX, Target

RULES = ("bitcoin", "asert", "lwma", "digishield", "sma")

WINDOW = 60
"""As in LWMA for blocks every 600 s."""

SLOW_MAX = 6
"""As in LWMA: an interval counts as at most 6 intended ones."""

FAST_MAX = 10
"""As in LWMA: the average interval counts as at least a tenth of the intended one."""

BACK_SECONDS_MIN = 300
"""As in LWMA: a timestamp may be this much too early, or a twentieth of the window."""

DIGISHIELD_WINDOW = 17
"""As in Zcash."""

DAMPING = 4
"""As in Zcash: only a quarter of the difference from the intended time counts."""

PERCENT_MIN, PERCENT_MAX = 84, 132
"""As in Zcash: the target is at most 16 % below the average one, and at most 32 % above it."""

SMA_WINDOW = 144
"""As in cw-144: the blocks of one day."""

SMA_CLAMP = 2
"""As in cw-144: the time of a window counts as at least half a day, and at most two days."""


def rule(name: str, limit: Target, start: Target, spacing_seconds: int) -> Retarget:
    """The rule with this name, for a chain that begins with the target `start`."""
    match name:
        case "bitcoin":
            return Periodic(limit, spacing_seconds=spacing_seconds)
        case "asert":
            return Asert(limit, start, -spacing_seconds, spacing_seconds=spacing_seconds)
        case "lwma":
            return Lwma(limit, spacing_seconds=spacing_seconds)
        case "digishield":
            return Digishield(limit, spacing_seconds)
        case "sma":
            return Sma(limit, spacing_seconds)
        case _:
            raise LocalError(f"unknown difficulty rule {name!r}; choose from {', '.join(RULES)}")


@dataclass(frozen=True, slots=True)
class Lwma:
    """LWMA: at each block, the average target of a window, scaled by its weighted intervals.

    The last interval has the largest weight, and the first one the smallest. Before there are
    enough blocks, the target is `limit`. Source: zawy12/difficulty-algorithms, issue 3, in the form
    for chains with Bitcoin's compact targets, as in Susucoin's src/pow.cpp.
    """

    limit: Target
    window: int = WINDOW
    spacing_seconds: int = 600

    def __post_init__(self) -> None:
        if self.window < 1 or self.spacing_seconds < 1:
            raise LocalError(
                "LWMA needs a window of at least 1 block and a spacing of at least 1 s"
            )

    def next_target(self, height: int, ancestor: Callable[[int], Ancestor]) -> Target:
        """The target by the last `window` intervals."""
        if height <= self.window:
            return compact_target(self.limit.value, self.limit)
        blocks = [ancestor(earlier) for earlier in range(height - self.window - 1, height)]
        most = SLOW_MAX * self.spacing_seconds
        least = -max(BACK_SECONDS_MIN, self.window * self.spacing_seconds // 20)
        weighted = 0
        for weight, (before, after) in enumerate(pairwise(blocks), 1):
            weighted += weight * min(max(after.timestamp - before.timestamp, least), most)
        usual = self.window * (self.window + 1) * self.spacing_seconds // 2
        # Each target is divided before they are added: the rounding is part of the rule.
        average = sum(block.target.value // (usual * self.window) for block in blocks[1:])
        return compact_target(average * max(weighted, usual // FAST_MAX), self.limit)


@dataclass(frozen=True, slots=True)
class Digishield:
    """Digishield v3: at each block, the average target of 17 blocks, scaled by their damped time.

    The time is that between two medians of 11 timestamps, so the rule sees a change five blocks
    late. Before there are enough blocks, the target is `limit`. Source: Zcash, src/pow.cpp,
    GetNextWorkRequired and CalculateNextWorkRequired.
    """

    limit: Target
    spacing_seconds: int = 600

    def __post_init__(self) -> None:
        retarget.validate_seconds("a spacing", self.spacing_seconds)

    def next_target(self, height: int, ancestor: Callable[[int], Ancestor]) -> Target:
        """The target by the last 17 targets, and the last 28 timestamps."""
        first = height - DIGISHIELD_WINDOW
        if first < 1:
            return compact_target(self.limit.value, self.limit)
        total = sum(ancestor(earlier).target.value for earlier in range(first, height))
        usual = DIGISHIELD_WINDOW * self.spacing_seconds
        late = _median_time_past(height, ancestor) - _median_time_past(first, ancestor) - usual
        damped = late // DAMPING if late > 0 else -(-late // DAMPING)  # C rounds towards zero.
        seconds = min(max(usual + damped, usual * PERCENT_MIN // 100), usual * PERCENT_MAX // 100)
        # The division comes first: the rounding is part of the rule.
        return compact_target(total // (DIGISHIELD_WINDOW * usual) * seconds, self.limit)


def _median_time_past(height: int, ancestor: Callable[[int], Ancestor]) -> int:
    """The median timestamp of the 11 blocks below this height, or of all if there are fewer."""
    heights = range(max(0, height - MEDIAN_BLOCKS), height)
    return median_high([ancestor(earlier).timestamp for earlier in heights])


@dataclass(frozen=True, slots=True)
class Sma:
    """cw-144, a simple moving average: at each block, the work of 144 blocks divided by their time.

    Bitcoin Cash used it from November 2017 to November 2020. Before there are enough blocks, the
    target is `limit`. Source: Bitcoin ABC, src/pow/daa.cpp, GetNextDAAWorkRequired.
    """

    limit: Target
    spacing_seconds: int = 600

    def __post_init__(self) -> None:
        retarget.validate_seconds("a spacing", self.spacing_seconds)

    def next_target(self, height: int, ancestor: Callable[[int], Ancestor]) -> Target:
        """The target by a window whose ends are each the middle one of three blocks."""
        if height < SMA_WINDOW + 3:
            return compact_target(self.limit.value, self.limit)
        first = _height_of_median_time(height - SMA_WINDOW, ancestor)
        last = _height_of_median_time(height, ancestor)
        work = sum([_cached_work(ancestor(at).target.value) for at in range(first + 1, last + 1)])
        usual = SMA_WINDOW * self.spacing_seconds
        elapsed = ancestor(last).timestamp - ancestor(first).timestamp
        seconds = min(max(elapsed, usual // SMA_CLAMP), usual * SMA_CLAMP)
        hashes = min(max(work * self.spacing_seconds // seconds, 1), WORK_MAX)
        return compact_target(Target.from_work(hashes).value, self.limit)


def _height_of_median_time(height: int, ancestor: Callable[[int], Ancestor]) -> int:
    """Of the three heights below this one, the one with the median timestamp.

    If timestamps are equal, the order of the comparisons decides. `sorted` would choose another
    block, and so another sum of work.
    """
    heights = list(range(height - 3, height))
    for left, right in (0, 2), (0, 1), (1, 2):
        if ancestor(heights[left]).timestamp > ancestor(heights[right]).timestamp:
            heights[left], heights[right] = heights[right], heights[left]
    return heights[1]


@lru_cache(maxsize=2 * SMA_WINDOW)
def _cached_work(target: int) -> int:
    """Each block is in 144 windows, and the long division would take most of the time."""
    return Target(target).work
