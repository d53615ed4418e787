"""What theory says of each rule for the difficulty, if there are no hoppers."""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from functools import cache, lru_cache
from operator import mul

from nonsuch.chain.retarget import CLAMP
from nonsuch.chain.validation import MEDIAN_BLOCKS
from nonsuch.study import theory
from nonsuch.study.experiment import Theory
from nonsuch.study.retargeting.chain import PERIOD, SLOW_INTERVALS, SPACING, Hoppers, RuleChain
from nonsuch.study.retargeting.rules import DAMPING, DIGISHIELD_WINDOW, SLOW_MAX, SMA_WINDOW, WINDOW

HALF_LIFE = 172_800
"""Seconds, as in ASERT."""

LWMA_NOISE = 0.2
"""LWMA reacts to chance, so blocks come later by this part of 1 / window. Measured, not proved."""

DIGISHIELD_NOISE = 0.005
"""The same for Digishield, as a part of the interval. Measured, not proved."""

RESPONSE_BLOCKS = 600
"""After ten windows of LWMA, less than a millionth of the effect of a block is left."""

STEPS_CACHED = 1024
"""A plot asks for 81 steps of each rule, and again for each measure."""


def expected(rule: str, step: float, periods: int, threshold: float) -> Mapping[str, Theory]:
    """All measures. The chain goes on for `periods` after the step."""
    return {
        "interval": interval(rule),
        "ahead": _blocks_ahead_of_schedule(rule, step, periods),
        "deviation": _difficulty_std(rule),
        "slow": _slow_block_share(rule),
        "gain": _hopper_gain(rule, threshold),
    }


def interval(rule: str) -> Theory:
    """The mean time between blocks."""
    match rule:
        case "bitcoin":
            return Theory(SPACING * theory.retarget_mean())
        case "asert":
            return Theory(SPACING)
        case "lwma":
            # A very long interval counts as 6 usual ones, so the rule sees blocks come faster.
            value = SPACING / (1 - math.exp(-SLOW_MAX)) * (1 + LWMA_NOISE / WINDOW)
            return Theory(value, bound="about", why="measured, not proved")
        case "digishield":
            value = SPACING * (1 + DIGISHIELD_NOISE)
            return Theory(value, bound="about", why="measured, not proved")
        case _:
            # The mean of 1 / time is too large by 1 / window. Half of that goes away, because the
            # blocks after a slow one have less work, and so less weight.
            value = SPACING * (1 + 1 / (2 * SMA_WINDOW))
            return Theory(value, bound="about", why="first order in 1 / window")


def mean_difficulty(rule: str) -> float:
    """The long-run mean of the difficulty. The mean interval is proportional to it."""
    return interval(rule).value / SPACING


def _blocks_ahead_of_schedule(rule: str, step: float, periods: int) -> Theory:
    if rule == "bitcoin":
        return _bitcoin_blocks_ahead(step, periods)
    if rule == "asert":
        return Theory(HALF_LIFE / SPACING * math.log2(step))
    late = periods * PERIOD * (mean_difficulty(rule) - 1)
    why = "the rule without chance, and then its mean interval"
    return Theory(_blocks_ahead_noiseless(rule, step) - late, bound="about", why=why)


def _bitcoin_blocks_ahead(step: float, periods: int) -> Theory:
    """Exact, unless the rule just reaches the new hash rate with its largest changes."""
    value = theory.bitcoin_ahead(step, periods)
    changes = abs(math.log(step, CLAMP))
    if changes > 0.5 and abs(changes - round(changes)) < 0.07:
        why = "the largest change is just enough, so chance decides if another one follows"
        return Theory(value, bound="about", why=why)
    return Theory(value)


@lru_cache(maxsize=STEPS_CACHED)
def _blocks_ahead_noiseless(rule: str, step: float) -> float:
    return PERIOD - RuleChain(rule, Hoppers(), lambda: 1.0).extend(PERIOD, step).seconds / SPACING


@cache
def _difficulty_std(rule: str) -> Theory:
    match rule:
        case "bitcoin":
            # The difficulty is the inverse of a sum of 2015 exponential times.
            return Theory(1 / math.sqrt(PERIOD - 3))
        case "asert":
            # Each block adds the variance pull², and takes away the part 2 · pull of what is there.
            pull = math.log(2) * SPACING / HALF_LIFE
            return Theory(math.sqrt(pull / 2))
        case "lwma":
            total = WINDOW * (WINDOW + 1) / 2
            value = _window_rule_std(WINDOW, [weight / total for weight in range(WINDOW, 0, -1)])
        case "digishield":
            unseen = [0.0] * (MEDIAN_BLOCKS // 2)
            seen = [1 / (DAMPING * DIGISHIELD_WINDOW)] * DIGISHIELD_WINDOW
            value = _window_rule_std(DIGISHIELD_WINDOW, unseen + seen)
        case _:
            value = 1 / math.sqrt(SMA_WINDOW)
    return Theory(value, bound="about", why="first order in the deviation")


def _window_rule_std(window: int, weights: Sequence[float]) -> float:
    """The deviation of a rule that scales the average of `window` targets by weighted intervals.

    `weights` begin with the last interval. An interval that is too long by chance raises later
    targets; these shorten their own intervals, and stay in the average. The variance is the sum of
    the squares of this response, because each interval has the variance 1.
    """
    targets: list[float] = []  # As differences from the usual value, the last one first.
    intervals = [1.0]
    for _ in range(RESPONSE_BLOCKS):
        target = math.fsum(targets[:window]) / window + math.fsum(map(mul, weights, intervals))
        targets.insert(0, target)
        intervals.insert(0, -target)
    return math.hypot(*targets)


def _slow_block_share(rule: str) -> Theory:
    """The mean of exp(-6 / difficulty), by its Taylor series at the difficulty 1."""
    slope, curvature = SLOW_INTERVALS, SLOW_INTERVALS * (SLOW_INTERVALS - 2)
    more = slope * (mean_difficulty(rule) - 1) + curvature * _difficulty_std(rule).value ** 2 / 2
    why = "second order in the deviation"
    return Theory(math.exp(-SLOW_INTERVALS) * (1 + more), bound="about", why=why)


def _hopper_gain(rule: str, threshold: float) -> Theory:
    """The part of the blocks that is below the threshold, divided by their part of the work."""
    spread = _difficulty_std(rule).value
    z = math.log(threshold / mean_difficulty(rule)) / spread + spread / 2
    value = math.erfc(-z / math.sqrt(2)) / math.erfc((spread - z) / math.sqrt(2)) - 1
    return Theory(value, bound="about", why="for a log-normal difficulty")
