"""Pools: what honest miners of different sizes get if blocks need time to spread.

A miner knows its own blocks at once, and continues them in a race. So a large pool loses fewer of
its blocks than a small one, and gets more of the chain than it has of the hash rate. All miners
are linked, with the same delay: only their size differs.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from nonsuch.errors import LocalError
from nonsuch.study import theory
from nonsuch.study.blocks import Blocks
from nonsuch.study.experiment import Measure, Parameter, Point, Ratio, Run, Theory
from nonsuch.study.experiments.played import ENGINE, MEAN_INTERVAL, Played, Setup, luck
from nonsuch.study.experiments.shares import PAID, first_order
from nonsuch.study.network import Network
from nonsuch.support.basics.numerals import real_numeral

MINERS_MAX = 100
"""Each is a point of the table. Bitcoin has some twenty pools that find blocks."""

SHARE_MIN = 0.0005
"""A miner with this share finds 50 blocks in a run. Fewer say too little about its pay."""

SIZE_MAX = 1e100
"""Sizes may have any unit, but their sum must be a finite number."""


class Pools(Played):
    """Honest miners of any sizes."""

    name = "pools"
    question = "What do miners of different sizes get?"
    parameters = (
        Parameter("sizes", "Hash rates of all miners, with + between them", "30+29+12+11+8+5+3+1"),
        Parameter("miner", "Place of a miner in the sizes; 0: each", 0, least=0, most=MINERS_MAX),
        Parameter(
            "delay", "Delay of the link between any two miners", 10.0, "s", least=0, most=86_400
        ),
        MEAN_INTERVAL,
        *ENGINE,
    )
    measures = (PAID, Measure("stale", "Share of the miner's blocks that is stale"))
    precision = 0.005
    blocks = 100_000
    readings = ("miner",)

    def points_for(self, point: Point) -> Sequence[Point]:
        """See `Experiment`."""
        if point["miner"]:
            return [point]
        return [Point(point, miner=miner) for miner in range(1, len(_hash_rate_shares(point)) + 1)]

    def precision_at(self, point: Point) -> float:
        """See `Experiment`. A very small miner needs some hundred runs at most."""
        mined = _hash_rate_shares(point)[point.count("miner") - 1] * self.blocks
        return max(self.precision, 0.1 / math.sqrt(mined))

    def check(self, point: Point) -> None:
        """See `Experiment`."""
        super().check(point)
        if not 1 <= point.count("miner") <= (miners := len(_hash_rate_shares(point))):
            raise LocalError(
                f"there is no miner {point['miner']} in the sizes {point.word('sizes')[:80]}:"
                f" choose 1 to {miners}"
            )

    def setup(self, point: Point) -> Setup:
        """See `Played`."""
        shares = _hash_rate_shares(point)
        network = Network.complete(len(shares), point.number("delay"))
        names = [f"miner-{miner}" for miner in range(1, len(shares) + 1)]
        return Setup(shares, network, interval=point.number("interval"), names=names)

    def measure(self, point: Point, setup: Setup, blocks: Blocks) -> Run:
        """See `Played`."""
        node, chain = point.count("miner") - 1, blocks.best()
        share, mined = setup.weights[node], blocks.finder.count(node)
        own = sum(blocks.finder[block] == node for block in chain)
        paid = Ratio(float(own), share * len(chain))
        measures = {"paid": paid, "stale": Ratio(mined - own, mined)}
        # Without delay, all differences are luck, and the corrected value would be the theory.
        lucky = luck(blocks, share, node) if point["delay"] else None
        return Run(measures, len(blocks) - 1, lucky)

    def formulas(self, point: Point) -> Mapping[str, Theory]:
        """See `Played`."""
        shares, delay = _hash_rate_shares(point), point.number("delay") / point.number("interval")
        share, squares = shares[point.count("miner") - 1], math.fsum(part**2 for part in shares)
        return {
            "paid": first_order(theory.paid(share, squares, delay), delay),
            "stale": first_order(theory.lost(share, squares, delay), delay),
        }


def _hash_rate_shares(point: Point) -> list[float]:
    """Each miner's part of the hash rate. Raises `LocalError` for invalid sizes."""
    text = point.word("sizes")
    sizes = [_parse_miner_size(word, text) for word in text.split("+")]
    if not 2 <= len(sizes) <= MINERS_MAX:
        raise LocalError(
            f"sizes needs 2 to {MINERS_MAX} hash rates with + between them, such as 50+30+20,"
            f" not {text[:80]!r}"
        )
    total = math.fsum(sizes)
    if min(sizes) < SHARE_MIN * total:
        raise LocalError(
            f"the size {min(sizes):g} is less than {SHARE_MIN * 100:g} % of all sizes, which is too"
            " little to measure: add it to another size"
        )
    return [size / total for size in sizes]


def _parse_miner_size(word: str, text: str) -> float:
    size = real_numeral(word.strip().removesuffix("%")) or 0
    if not 0 < size < SIZE_MAX:
        raise LocalError(
            f"sizes has {word.strip()[:40]!r} in {text[:80]!r}: write numbers above 0 with +"
            " between them, such as 50+30+20"
        )
    return size
