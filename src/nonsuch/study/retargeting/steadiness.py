"""Measures of a chain under a rule: how steady it is, and what hoppers gain.

A run has only ten of Bitcoin's periods. Their own mean lies closer to them than the long-run mean
does, so a comparison with it makes `deviation` 5 % and `gain` 10 % too small. Without hoppers the
long-run mean of the difficulty is known, and is given as `mean`. With them it is not, but hoppers
that matter pull the difficulty back so fast that the mean of the run is good.
"""

from __future__ import annotations

import math
from collections.abc import Sequence

from nonsuch.study.experiment import Ratio
from nonsuch.study.retargeting.chain import SPACING, Found

SLOW_INTERVALS = 6
"""A block is slow if it takes more than an hour. By chance alone, one in 403 does."""


def deviation(blocks: Sequence[Found], mean: float | None) -> Ratio:
    """The standard deviation of the difficulty, divided by its mean."""
    mean = mean or math.fsum(each.difficulty for each in blocks) / len(blocks)
    squares = math.fsum((each.difficulty - mean) ** 2 for each in blocks)
    value = math.sqrt(squares / len(blocks)) / mean
    # The mean of the runs' values is below the root of their mean square: by 2.5 % for Bitcoin.
    # With this weight both agree to the second order, whatever the distribution of the values.
    weight = math.sqrt(value)
    return Ratio(value * weight, weight)


def slow(blocks: Sequence[Found]) -> Ratio:
    """The part of the blocks that are slow."""
    return Ratio(sum(each.seconds > SLOW_INTERVALS * SPACING for each in blocks), len(blocks))


def gain(blocks: Sequence[Found], mean: float | None, hash_rate: float) -> Ratio:
    """How much more a hash of the hoppers earns than one of the steady miners: 0.1 is 10 % more.

    `hash_rate` is that of the hoppers. Each miner counts with its expected part of a block and of
    the hashes for it, which gives the same result as a draw, with less noise.
    """
    steady = [1 / (1 + hash_rate) if each.has_hoppers else 1.0 for each in blocks]
    hashes = math.fsum(part * each.difficulty for part, each in zip(steady, blocks, strict=True))
    steady_cost = mean or hashes / math.fsum(steady)
    hopped = [each.difficulty for each in blocks if each.has_hoppers]
    fair = math.fsum(hopped) / steady_cost
    return Ratio(len(hopped) - fair, fair)
