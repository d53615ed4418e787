"""The plan of a history: which node finds a block, and when. It is drawn once, from the seed.

Each try has the same chance, so the time to the next block is exponential, and a search that goes
on has no advantage over one that begins again. So a find stays valid whatever the node mines on,
and every engine and every strategy can be compared under the same luck.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from itertools import accumulate
from random import Random
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.support.basics.plain_numbers import takes_numbers


class Find(NamedTuple):
    """A node finds a block at this time."""

    seconds: float
    node: int


@takes_numbers
def stream(seed: int, name: str) -> Random:
    """The random numbers of one use. A new use does not change those of the others."""
    return Random(f"{seed} {name}")


@takes_numbers
def finds(seed: int, blocks: int, interval: float, weights: Sequence[float]) -> Iterator[Find]:
    """Draw who finds each of `blocks` blocks, one every `interval` seconds on average.

    `weights` are the nodes' hash rates, in any unit.
    """
    if blocks < 0:
        raise LocalError(f"the number of blocks is {blocks}, but it must be at least 0")
    if not 0 < interval < math.inf:
        raise LocalError(f"the block interval is {interval} s, but it must be above 0")
    if not all(0 <= weight < math.inf for weight in weights) or not any(weights):
        raise LocalError("each hash rate must be at least 0, and one of them above 0")
    return _draw_finds(stream(seed, "mining"), blocks, interval, list(accumulate(weights)))


def _draw_finds(rng: Random, blocks: int, interval: float, upto: list[float]) -> Iterator[Find]:
    now, draw, log, total = 0.0, rng.random, math.log, upto[-1]
    last = upto.index(total)  # Rounding must not choose a node behind it, whose weight is 0.
    for _ in range(blocks):
        now -= interval * log(1.0 - draw())
        yield Find(now, bisect_right(upto, draw() * total, 0, last))
