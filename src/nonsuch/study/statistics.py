"""Estimates with their intervals, the correction for luck, and the distance from theory.

All sums use `math.fsum`, so that every version of Python gives the same last digit.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import NamedTuple

from nonsuch.study.experiment import Luck, Ratio, Theory
from nonsuch.support.basics.confidence_intervals import NORMAL_95, wilson_interval

FEW = 10
"""With fewer successes than this, their number says too little about its own spread."""


class Estimate(NamedTuple):
    """A value with its 95 % interval, its standard error, and the degrees of freedom of that."""

    value: float
    low: float
    high: float
    error: float
    freedom: float
    tries: int = 0
    """If the measure counts successes: the number of tries."""
    scale: int = 1
    """The value if every try is a success."""

    @property
    def half_width(self) -> float:
        """Half the width of the interval."""
        return (self.high - self.low) / 2

    def times(self, scale: int) -> Estimate:
        """The same estimate in a unit that is `scale` times smaller."""
        value, low, high, error = (number * scale for number in self[:4])
        return Estimate(value, low, high, error, self.freedom, self.tries, scale)


def estimate(ratios: Sequence[Ratio]) -> Estimate | None:
    """The sum of all parts by the sum of all wholes; None if there was nothing to measure.

    Each run is one observation, so what happens within a run may depend on itself.
    """
    part, whole = math.fsum(run.part for run in ratios), math.fsum(run.whole for run in ratios)
    if whole <= 0 or len(ratios) < 2:
        return None
    value, runs = part / whole, len(ratios)
    tries = round(whole) if _are_success_counts(ratios) else 0
    if tries and min(part, tries - part) < FEW:
        return _wilson_estimate(round(part), tries)
    squares = math.fsum((ratio.part - value * ratio.whole) ** 2 for ratio in ratios)
    error = math.sqrt(squares * runs / (runs - 1)) / whole
    return _student_estimate(value, error, runs - 1, tries)


def corrected(ratios: Sequence[Ratio], lucks: Sequence[Luck]) -> Estimate | None:
    """The estimate for an attacker that finds exactly the expected part of the blocks.

    A regression over the runs says how much the measure changes with that part. None if all runs
    had the same luck, or if there are too few successes to see a change.
    """
    raw, runs = estimate(ratios), len(ratios)
    if raw is None or runs < 4 or len(lucks) != runs or math.isinf(raw.freedom):
        return None
    luck = [run.found - run.expected for run in lucks]
    luck_mean = math.fsum(luck) / runs
    spread = math.fsum((excess - luck_mean) ** 2 for excess in luck)
    if spread <= 0:
        return None
    rests = [ratio.part - raw.value * ratio.whole for ratio in ratios]  # Their mean is 0.
    pairs = list(zip(luck, rests, strict=True))
    slope = math.fsum((excess - luck_mean) * rest for excess, rest in pairs) / spread
    squares = math.fsum((rest - slope * (excess - luck_mean)) ** 2 for excess, rest in pairs)
    whole_mean = math.fsum(ratio.whole for ratio in ratios) / runs
    error = math.sqrt(squares / (runs - 2) * (1 / runs + luck_mean**2 / spread)) / whole_mean
    return _student_estimate(raw.value - slope * luck_mean / whole_mean, error, runs - 2)


def distance(measured: Estimate, theory: Theory) -> float | None:
    """How many standard deviations the value is from theory; None if theory cannot judge it.

    With few runs the standard error is uncertain itself. The result allows for that: it is as
    unlikely as the same number of standard deviations of a normal distribution.
    """
    if not theory.can_judge:
        return None
    difference, error = measured.value - theory.value, measured.error
    if measured.tries and 0 < theory.value < measured.scale:
        variance = theory.value * (measured.scale - theory.value) / measured.tries
        error = max(error, math.sqrt(variance))
    bound = theory.bound
    if (bound == "at most" and difference < 0) or (bound == "at least" and difference > 0):
        return 0.0
    if abs(difference) <= 1e-9 * abs(theory.value):  # Both were computed, and rounded.
        return 0.0
    is_impossible = measured.tries > 0 and theory.value in (0, measured.scale)
    if error == 0 or is_impossible:  # One case is enough.
        return math.copysign(math.inf, difference)
    return _student_to_normal(difference / error, measured.freedom)


def _are_success_counts(ratios: Sequence[Ratio]) -> bool:
    return all(
        isinstance(run.part, int) and isinstance(run.whole, int) and 0 <= run.part <= run.whole
        for run in ratios
    )


def _wilson_estimate(successes: int, tries: int) -> Estimate:
    low, high = wilson_interval(successes, tries)
    error = (high - low) / 2 / NORMAL_95
    return Estimate(successes / tries, low, high, error, math.inf, tries)


def _student_estimate(value: float, error: float, freedom: int, tries: int = 0) -> Estimate:
    half = _normal_to_student(NORMAL_95, freedom) * error
    return Estimate(value, value - half, value + half, error, freedom, tries)


# Wallace (1959) turns values of Student's t distribution into those of a normal one, and back. With
# eight degrees of freedom or more, the third digit is right.


def _wallace_factor(freedom: float) -> float:
    return (8 * freedom + 3) / (8 * freedom + 1)


def _normal_to_student(z: float, freedom: float) -> float:
    return math.sqrt(freedom * math.expm1((z * _wallace_factor(freedom)) ** 2 / freedom))


def _student_to_normal(t: float, freedom: float) -> float:
    if math.isinf(freedom):
        return t
    size = math.sqrt(freedom * math.log1p(t * t / freedom)) / _wallace_factor(freedom)
    return math.copysign(size, t)
