"""Axes of a plot: where a value is drawn, and which values are written beside the axis."""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import NamedTuple

LOG_FROM = 100.0
"""Ratio of the largest value to the smallest from which an axis is logarithmic."""

DECADES_WITH_STEPS = 3.5
"""A logarithmic axis that is longer has only the powers of ten."""

TICKS = 6
"""About this many values are written beside an axis."""
MARGIN = 0.05
"""Part of the axis that stays free at each end."""


class Scale(NamedTuple):
    """The values at both ends of an axis, and how they are spaced."""

    low: float
    high: float
    is_log: bool = False

    def position(self, value: float) -> float:
        """Where a value is: 0.0 at the low end, 1.0 at the high end. Others move to the ends."""
        if self.is_log:
            value = max(value, self.low)
            part = math.log(value / self.low) / math.log(self.high / self.low)
        else:
            part = (value - self.low) / (self.high - self.low)
        return min(1.0, max(0.0, part))

    def ticks(self, *, whole: bool = False) -> list[float]:
        """Round values along the axis. With `whole` they are whole numbers."""
        if self.is_log:
            return [tick for tick in self._log_ticks() if tick >= 1 or not whole]
        step = _round_tick_step((self.high - self.low) / TICKS)
        step = max(1, math.floor(step)) if whole else step
        first = math.ceil(self.low / step - 1e-9)
        last = math.floor(self.high / step + 1e-9)
        return [index * step for index in range(first, last + 1)]

    def between(self, count: int) -> list[float]:
        """`count` values from the low end to the high end, evenly spaced on the page."""
        parts = [index / (count - 1) for index in range(count)]
        if self.is_log:
            return [self.low * (self.high / self.low) ** part for part in parts]
        return [self.low + (self.high - self.low) * part for part in parts]

    def _log_ticks(self) -> list[float]:
        first, last = math.floor(math.log10(self.low)), math.ceil(math.log10(self.high))
        ticks = [10.0**power * digit for power in range(first, last + 1) for digit in (1, 2, 5)]
        if self.high / self.low > 10**DECADES_WITH_STEPS:
            stride = math.ceil((last - first) / (2 * TICKS))
            ticks = [10.0**power for power in range(first, last + 1, stride)]
        return [tick for tick in ticks if self.low * 0.999 <= tick <= self.high * 1.001]


def scale_for(values: Sequence[float], *, from_zero: bool = False) -> Scale:
    """An axis for these values. With `from_zero` it begins at 0 if that costs little room."""
    low, high = min(values), max(values)
    above = [value for value in values if value > 0]
    if low >= 0 and above and high >= LOG_FROM * min(above):
        edge = (high / min(above)) ** MARGIN
        return Scale(min(above) / edge, high * edge, is_log=True)
    if low == high:
        return Scale(low - (abs(low) or 1.0) / 2, high + (abs(high) or 1.0) / 2)
    if from_zero and 0 <= low < high / 2:
        return Scale(0.0, high * (1 + MARGIN))
    edge = (high - low) * MARGIN
    return Scale(low - edge, high + edge)


def labels(ticks: Sequence[float]) -> list[str]:
    """The ticks as text, all with the same number of decimals."""
    if any(abs(tick) >= 1e6 or 0 < abs(tick) < 1e-4 for tick in ticks):
        return [f"{tick:g}" for tick in ticks]
    if len(ticks) > 1 and ticks[0] > 0 and ticks[-1] / ticks[0] >= LOG_FROM / 10:
        return [f"{tick:,.10g}" for tick in ticks]
    for decimals in range(6):
        if all(math.isclose(round(tick, decimals), tick, abs_tol=1e-9) for tick in ticks):
            return [f"{tick:,.{decimals}f}" for tick in ticks]
    return [f"{tick:g}" for tick in ticks]


def _round_tick_step(least: float) -> float:
    """The least of 1, 2, 2.5, 5 times a power of ten that is not below `least`."""
    power = 10.0 ** math.floor(math.log10(least))
    return next(power * digit for digit in (1, 2, 2.5, 5, 10) if power * digit >= least * 0.999)
