"""The 95 % interval of a probability that was measured."""

from __future__ import annotations

import math

NORMAL_95 = 1.959964
"""95 % of a normal distribution lie within this number of standard deviations."""


def wilson_interval(part: int, whole: int) -> tuple[float, float]:
    """The interval after `part` of `whole` trials succeeded (Wilson 1927). `whole` must not be 0.

    It has a width even without any success.
    """
    share, square = part / whole, NORMAL_95**2
    scale = 1 + square / whole
    centre = (share + square / (2 * whole)) / scale
    half = NORMAL_95 * math.sqrt(share * (1 - share) / whole + square / (4 * whole**2)) / scale
    low = centre - half if part else 0.0  # The difference is a rounded 0.
    return low, centre + half if part < whole else 1.0
