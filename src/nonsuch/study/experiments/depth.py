"""Depth: how many blocks a node must give up if an attacker publishes a longer branch.

An attacker that hides blocks makes reorganisations even if it does not want to replace a payment.
The network and the attackers are those of `selfish`. The reorganisations are counted at a node that
does not mine, such as that of an exchange. It hears each block at once, and in a race it hears the
honest block first. So it gives up each honest block that becomes stale.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping

from nonsuch.study import theory
from nonsuch.study.blocks import Blocks
from nonsuch.study.experiment import PER_THOUSAND, Measure, Parameter, Point, Ratio, Run, Theory
from nonsuch.study.experiments import selfish
from nonsuch.study.experiments.played import ENGINE, Setup, luck

REORGANISATIONS = Measure("reorganisations", "Reorganisations of this depth or more", PER_THOUSAND)


class Depth(selfish.SelfishMining):
    """The reorganisations that one attacker causes."""

    name = "depth"
    question = "How deep are the reorganisations that an attacker causes?"
    parameters = (
        selfish.ATTACKER,
        selfish.GAMMA._replace(default=0.0),
        selfish.STRATEGY,
        Parameter(
            "depth", "Smallest number of blocks given up", (1, 2, 4, 6, 10), least=1, most=1_000
        ),
        selfish.MINERS,
        *ENGINE,
    )
    measures = (REORGANISATIONS,)
    precision = 0.5
    readings = ("depth",)

    def measure(self, point: Point, setup: Setup, blocks: Blocks) -> Run:
        """See `Played`."""
        least, mined = point.count("depth"), len(blocks) - 1
        deep = sum(depth >= least for depth in reorganisations(blocks))
        lucky = luck(blocks, point.number("attacker"), 0)
        return Run({REORGANISATIONS.name: Ratio(deep, mined)}, mined, lucky)

    def formulas(self, point: Point) -> Mapping[str, Theory]:
        """See `Played`."""
        match self.strategy_at(point):
            case "selfish":
                share, miners = point.number("attacker"), point.count("miners")
                gamma, depth = selfish.hearing_first(point), point.count("depth")
                rate = theory.reorganisations(share, gamma, depth, miners)
                return {REORGANISATIONS.name: Theory(rate * REORGANISATIONS.scale)}
            case "honest":
                return {REORGANISATIONS.name: Theory(0.0)}
            case _:
                return {}


def reorganisations(blocks: Blocks) -> Iterator[int]:
    """How many blocks the node gives up, each time that it changes to another branch."""
    height, parent, sent, finder = blocks.height, blocks.parent, blocks.sent, blocks.finder
    published = [block for block in range(1, len(blocks)) if sent[block] < math.inf]
    tip = 0
    for block in sorted(published, key=lambda block: (sent[block], finder[block] == 0)):
        if height[block] <= height[tip]:
            continue
        if parent[block] != tip and (depth := height[tip] - height[blocks.common(tip, block)]):
            yield depth
        tip = block
