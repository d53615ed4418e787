"""Stale blocks: how much work is wasted because blocks need time to reach other miners.

If a miner finds a block before it has heard of the last one, the chain forks, and one of the two
blocks becomes stale. Only the delay in block intervals matters: 6 s of 10 minutes waste as much as
0.1 s of 10 seconds, about 1 %. A miner knows its own blocks at once, so few miners waste less.
"""

from __future__ import annotations

from collections.abc import Mapping

from nonsuch.study import theory
from nonsuch.study.blocks import Blocks
from nonsuch.study.experiment import Measure, Parameter, Point, Ratio, Run, Theory
from nonsuch.study.experiments.played import ENGINE, MEAN_INTERVAL, Played, Setup
from nonsuch.study.network import Network

DELAY_MAX = 2
"""Block intervals up to which the formula is checked."""


class Stale(Played):
    """Equal miners, all linked, with the same delay between any two."""

    name = "stale"
    question = "How many blocks are wasted because others do not know the last one yet?"
    parameters: tuple[Parameter, ...] = (
        Parameter("miners", "Miners, all with the same hash rate", 10, least=1, most=10_000),
        Parameter(
            "delay",
            "Delay of the link between any two miners",
            (6.0, 30.0, 60.0, 120.0, 300.0, 600.0),
            "s",
            least=0,
            most=86_400,
        ),
        MEAN_INTERVAL,
        *ENGINE,
    )
    measures = (Measure("stale", "Share of the blocks that is stale"),)

    def setup(self, point: Point) -> Setup:
        """See `Played`."""
        miners = point.count("miners")
        network = Network.complete(miners, point.number("delay"))
        return Setup([1.0] * miners, network, interval=point.number("interval"))

    def measure(self, point: Point, setup: Setup, blocks: Blocks) -> Run:
        """See `Played`."""
        mined = len(blocks) - 1
        return Run({"stale": Ratio(mined - len(blocks.best()), mined)}, mined)

    def formulas(self, point: Point) -> Mapping[str, Theory]:
        """See `Played`."""
        delay = point.number("delay") / point.number("interval")
        value = theory.stale(point.count("miners"), delay)
        if delay > DELAY_MAX:
            why = f"the formula is checked up to a delay of {DELAY_MAX} block intervals"
            return {"stale": Theory(value, holds=False, why=why)}
        return {"stale": Theory(value)}
