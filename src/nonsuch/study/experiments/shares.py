"""Shares: whether a miner gets the part of the chain that it has of the hash rate.

On average it does if blocks need no time to spread. A small miner waits long: with 1 % it finds
nothing on a quarter of all days, which is why pools exist. If blocks need time, a large miner gets
more than its share, since it knows its own blocks at once, and small miners get less. This effect
is much smaller than luck, so look at the corrected value.
"""

from __future__ import annotations

import math
from collections.abc import Mapping

from nonsuch.study import theory
from nonsuch.study.blocks import Blocks
from nonsuch.study.experiment import Measure, Parameter, Point, Ratio, Run, Theory
from nonsuch.study.experiments.played import ENGINE, INTERVAL, Played, Setup, luck
from nonsuch.study.network import Network

DAY = 86_400.0

DELAY_MAX = 0.1
"""Block intervals. The error of the first order grows with the square of the delay: here it is a
tenth of the effect."""

PAID = Measure("paid", "Share of the chain, divided by share of the hash rate")


class Shares(Played):
    """One miner among others that are equal."""

    name = "shares"
    question = "Is a miner paid for its hashes?"
    parameters = (
        Parameter(
            "share",
            "Miner's share of the hash rate",
            (0.01, 0.03, 0.1, 0.2, 0.3, 0.4),
            "share",
            least=0.001,
            most=0.999,
        ),
        Parameter("others", "Other miners", 9, least=1, most=10_000),
        Parameter("delay", "Delay of the link between any two miners", 0.0, "s", least=0, most=600),
        *ENGINE,
    )
    measures = (PAID, Measure("dry", "Share of the days without a block of the miner"))
    precision = 0.01
    blocks = 100_000  # Almost two years of Bitcoin's.

    def setup(self, point: Point) -> Setup:
        """See `Played`."""
        share, others = point.number("share"), point.count("others")
        weights = [share, *[(1 - share) / others] * others]
        names = ["miner", *(f"other-{number}" for number in range(1, others + 1))]
        return Setup(weights, Network.complete(others + 1, point.number("delay")), names=names)

    def measure(self, point: Point, setup: Setup, blocks: Blocks) -> Run:
        """See `Played`."""
        share, chain = point.number("share"), blocks.best()
        own = [block for block in chain if blocks.finder[block] == 0]
        days = int(blocks.found[-1] / DAY)
        paid_days = {int(blocks.found[block] / DAY) for block in own} - {days}
        paid = Ratio(float(len(own)), share * len(chain))
        measures = {"paid": paid, "dry": Ratio(days - len(paid_days), days)}
        # Without delay, all differences are luck, and the corrected value would be the theory.
        lucky = luck(blocks, share, 0) if point["delay"] else None
        return Run(measures, len(blocks) - 1, lucky)

    def formulas(self, point: Point) -> Mapping[str, Theory]:
        """See `Played`."""
        share, others = point.number("share"), point.count("others")
        delay = point.number("delay") / INTERVAL
        squares = share**2 + (1 - share) ** 2 / others
        paid = theory.paid(share, squares, delay)
        blocks_a_day = DAY / INTERVAL / (1 + delay * (1 - squares))
        dry = math.exp(-share * paid * blocks_a_day)
        return {"paid": first_order(paid, delay), "dry": first_order(dry, delay)}


def first_order(value: float, delay: float) -> Theory:
    """A value that is computed to the first order in the delay, which is in block intervals."""
    if not delay:
        return Theory(value)
    if round(delay, 9) > DELAY_MAX:
        why = f"the formula is for a delay of at most {DELAY_MAX} block intervals"
        return Theory(value, holds=False, why=why)
    return Theory(value, bound="about", why="the first order in the delay")
