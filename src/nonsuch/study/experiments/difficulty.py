"""Difficulty: how steady a rule is, how it follows the hash rate, and what hoppers gain from it.

The steady miners first have a constant hash rate, and all measures but `ahead` are of this time.
Then the rate is multiplied by `step`. Until the rule has followed, blocks come too fast or too
slowly. The measure `ahead` is the number of blocks that the chain then has beyond its schedule:
more coins exist than planned. It is negative if the hash rate has fallen. The step comes as one of
Bitcoin's periods begins, which is the worst case.

Hoppers mine only while the difficulty is low. Their hash rate and their thresholds are relative to
the steady miners, so the step multiplies them too, as a change of the coin's price would. If they
have no hash rate, `gain` is that of one hopper that is too small to move the difficulty.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from typing import cast

from nonsuch.chain.retarget import Retarget
from nonsuch.errors import LocalError
from nonsuch.study.block_schedule import stream
from nonsuch.study.experiment import Experiment, Measure, Parameter, Point, Ratio, Run, Theory
from nonsuch.study.retargeting import chain
from nonsuch.study.retargeting import theory as ruletheory
from nonsuch.study.retargeting.chain import PERIOD, SPACING, Hoppers, RuleChain
from nonsuch.study.retargeting.rules import RULES

STEADY_PERIODS = 10
AFTER_PERIODS = 6
"""Bitcoin's rule needs at most four for the steps that are allowed."""

THRESHOLD_MAX = 2
MARGIN_MAX = 1
"""So hoppers raise the difficulty to at most 3. Each rule gets there before measuring begins."""

SWINGING_PRECISION = 50.0
"""Seconds. Hoppers can make Bitcoin's difficulty swing by a factor of 4. Then ten runs give ± 90 s,
and the usual precision would take hours."""


class Difficulty(Experiment):
    """One chain with honest timestamps and blocks that need no time to spread."""

    name = "difficulty"
    question = "How does a difficulty adjustment rule follow the hash rate?"
    parameters = (
        Parameter("rule", "Difficulty adjustment rule", RULES, choices=RULES),
        Parameter("step", "Factor by which the hash rate changes", 10.0, least=0.05, most=20),
        Parameter("hoppers", "Hash rate of hoppers; steady miners have 1", 0.0, least=0, most=20),
        Parameter(
            "threshold",
            "Difficulty below which hoppers come; 1 fits the steady miners",
            1.0,
            least=0.5,
            most=THRESHOLD_MAX,
        ),
        Parameter(
            "margin",
            "Difficulty above the threshold at which hoppers leave",
            0.0,
            least=0,
            most=MARGIN_MAX,
        ),
    )
    measures = (
        Measure("interval", "Mean time between blocks before the step", "s"),
        Measure("ahead", "Blocks ahead of the schedule after the step", "blocks"),
        Measure("deviation", "Standard deviation of the difficulty, divided by its mean"),
        Measure("slow", "Share of the blocks that take more than an hour", "share"),
        Measure("gain", "Extra pay of a hopper per hash; a steady miner's pay is 1"),
    )
    precision = 0.5
    _own_rules: Mapping[str, Callable[[], object]] = {}

    def accept(self, parameter: str, makers: Mapping[str, Callable[[], object]]) -> None:
        """See `Experiment`."""
        for name, make in makers.items():
            if not hasattr(make(), "next_target"):
                raise LocalError(f"{name} is not a rule: it needs next_target(height, ancestor)")
        self._own_rules = makers

    def precision_at(self, point: Point) -> float:
        """See `Experiment`."""
        swings = point["rule"] == "bitcoin" and point["hoppers"]
        return SWINGING_PRECISION if swings else self.precision

    def run(self, point: Point, seed: int) -> Run:
        """See `Experiment`."""
        rule, hoppers, rng = point.word("rule"), _hoppers_at(point), stream(seed, "mining")
        user_rule = cast("Retarget", self._own_rules[rule]()) if rule in self._own_rules else None
        mined = RuleChain(user_rule or rule, hoppers, lambda: -math.log(1.0 - rng.random()))
        mined.extend(PERIOD)
        steady = mined.extend(STEADY_PERIODS * PERIOD)
        after = mined.extend(AFTER_PERIODS * PERIOD, point.number("step"))
        mean = None if hoppers.hash_rate or user_rule else ruletheory.mean_difficulty(rule)
        measures = {
            "interval": Ratio(steady.seconds, len(steady.blocks)),
            "ahead": Ratio(len(after.blocks) - after.seconds / SPACING, 1),
            "deviation": chain.deviation(steady.blocks, mean),
            "slow": chain.slow(steady.blocks),
            "gain": chain.gain(steady.blocks, mean, hoppers.hash_rate),
        }
        return Run(measures, PERIOD + len(steady.blocks) + len(after.blocks))

    def theory(self, point: Point) -> Mapping[str, Theory]:
        """See `Experiment`."""
        rule, hoppers = point.word("rule"), _hoppers_at(point)
        if rule in self._own_rules:
            return {}
        theories = ruletheory.expected(rule, point.number("step"), AFTER_PERIODS, hoppers.threshold)
        if hoppers.hash_rate:
            return {name: _theory_with_hoppers(rule, name, theories[name]) for name in theories}
        if hoppers.margin:
            why = "the formula for the gain has no margin"
            return {**theories, "gain": Theory(theories["gain"].value, holds=False, why=why)}
        return theories


def _hoppers_at(point: Point) -> Hoppers:
    return Hoppers(point.number("hoppers"), point.number("threshold"), point.number("margin"))


def _theory_with_hoppers(rule: str, measure: str, without: Theory) -> Theory:
    if rule == "asert" and measure in ("interval", "ahead"):
        return Theory(without.value, bound="about", why="ASERT keeps its schedule with hoppers too")
    return Theory(without.value, holds=False, why="its formulas are for a chain without hoppers")
