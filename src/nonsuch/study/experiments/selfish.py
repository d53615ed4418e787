"""Selfish mining: whether an attacker gets more of the chain if it hides its blocks for a while.

The attacker mines on a secret branch, and publishes it when the others catch up. Their work is then
lost. If both branches have the same length, it depends on `gamma` which one wins: the part of the
honest miners that hears of the attacker's block first. Here all honest miners are linked, and the
attacker's answers overtake the honest block on the way to this part of them. The finder of the
honest block continues its own, so with `miners` honest miners gamma is smaller by 1 / `miners`;
the theory column allows for that, and a note names the value.

An attack of your own is a class based on `Strategy`: `run` takes it as a value of `strategy`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping
from functools import partial
from typing import cast

from nonsuch.errors import LocalError
from nonsuch.study import theory
from nonsuch.study.blocks import Blocks
from nonsuch.study.experiment import Measure, Parameter, Point, Ratio, Run, Theory
from nonsuch.study.experiments.played import ATTACKER_SHARE, DELAY, ENGINE, Played, Setup, luck
from nonsuch.study.network import Network
from nonsuch.study.strategies import Optimal, Selfish, Strategy, Stubborn, View

STRATEGIES: Mapping[str, Callable[[], Strategy]] = {
    "selfish": Selfish,
    "lead-stubborn": partial(Stubborn, lead=True),
    "fork-stubborn": partial(Stubborn, fork=True),
    "trail-stubborn": partial(Stubborn, trail=1),
    "honest": Strategy,
}

ATTACKER = ATTACKER_SHARE._replace(
    most=0.475,
    why_most="closer to 0.5, a secret branch outlasts a run, and above 0.5 the attacker can replace"
    " every honest block; for the 51 % attack, use the experiment doublespend",
)
GAMMA = Parameter(
    "gamma", "Share of the miners that hears the attacker first", 0.5, "share", least=0, most=1
)
STRATEGY = Parameter(
    "strategy", "What the attacker does", "selfish", choices=(*STRATEGIES, "optimal")
)
MINERS = Parameter("miners", "Honest miners", 100, least=1, most=2_000)


class SelfishMining(Played):
    """One attacker among many honest miners."""

    name = "selfish"
    question = "Does selfish mining pay?"
    parameters: tuple[Parameter, ...] = (
        ATTACKER._replace(default=(0.1, 0.2, 0.25, 0.3, 0.35, 0.4, 0.45)),
        GAMMA,
        STRATEGY,
        MINERS,
        *ENGINE,
    )
    measures: tuple[Measure, ...] = (
        Measure("revenue", "Attacker's share of the chain"),
        Measure("stale", "Share of all blocks that is stale"),
    )
    equal_if_honest = ("revenue", "attacker")
    _own_strategies: Mapping[str, Callable[[], object]] = {}

    def __init__(self, strategy: Callable[[], Strategy] | None = None) -> None:
        self.strategy = strategy
        if strategy is not None:
            self.name = getattr(strategy, "__name__", "strategy")
            self.parameters = tuple(old for old in self.parameters if old.name != "strategy")

    def accept(self, parameter: str, makers: Mapping[str, Callable[[], object]]) -> None:
        """See `Experiment`."""
        if parameter != STRATEGY.name:
            super().accept(parameter, makers)
        for name, make in makers.items():
            if not isinstance(make(), Strategy):
                raise LocalError(f"{name} is not a strategy: base its class on study.Strategy")
        self._own_strategies = makers

    def setup(self, point: Point) -> Setup:
        """See `Played`."""
        share, miners = point.number("attacker"), point.count("miners")
        weights = [share, *[(1 - share) / miners] * miners]
        attacker = self._create_attacker(point)
        network = Network.with_gamma(miners, point.number("gamma"), DELAY)
        setup = Setup(weights, network, {0: attacker})
        if self.strategy_at(point) and isinstance(attacker, Selfish):
            return setup._replace(is_open=lambda: attacker.tip != attacker.public or attacker.races)
        # A reader's strategy may never publish. Only the fast engine can afford to wait for it.
        is_fast = point["engine"] == "fast"
        return setup._replace(is_open=lambda: is_fast and _is_tip_hidden(attacker))

    def measure(self, point: Point, setup: Setup, blocks: Blocks) -> Run:
        """See `Played`."""
        chain, mined = blocks.best(), len(blocks) - 1
        own = sum(blocks.finder[block] == 0 for block in chain)
        measures = {"revenue": Ratio(own, len(chain)), "stale": Ratio(mined - len(chain), mined)}
        return Run(measures, mined, luck(blocks, point.number("attacker"), 0))

    def formulas(self, point: Point) -> Mapping[str, Theory]:
        """See `Played`."""
        share, gamma = point.number("attacker"), _effective_gamma(point)
        match self.strategy_at(point):
            case "selfish":
                why = f"selfish mining pays above a share of {theory.selfish_threshold(gamma):.3g}"
                return {
                    "revenue": Theory(theory.selfish(share, gamma), why=why),
                    "stale": Theory(1 - theory.selfish_growth(share)),
                }
            case "honest":
                return {"revenue": Theory(share), "stale": Theory(0.0)}
            case "optimal" if hearing_first(point) in (0, 1):
                return {"revenue": Theory(theory.optimal(share, gamma))}
            case "optimal":
                why = "the value if each race is independent of the one before"
                return {"revenue": Theory(theory.optimal(share, gamma), bound="about", why=why)}
            case _:
                why = "no strategy gets more than the optimal one"
                limit = theory.optimal(share, gamma)
                return {"revenue": Theory(limit, bound="at most", why=why, of="optimal attack")}

    def remark_on(self, point: Point) -> str:
        """See `Experiment`."""
        requested, played = point.number("gamma"), _effective_gamma(point)
        if requested == played:
            return ""
        return f"gamma {requested:g} is simulated as {played:.4g} with --miners {point['miners']}"

    def strategy_at(self, point: Point) -> str:
        """The name of the built-in strategy that plays; empty for one of the reader."""
        is_own = self.strategy or point["strategy"] in self._own_strategies
        return "" if is_own else point.word("strategy")

    def _create_attacker(self, point: Point) -> Strategy:
        if self.strategy_at(point) == "optimal":
            return Optimal(_effective_gamma(point))
        make = self.strategy or {**STRATEGIES, **self._own_strategies}[point.word("strategy")]
        return cast("Strategy", make())


def _is_tip_hidden(attacker: Strategy) -> bool:
    """Whether it mines on a hidden block. Its `begin` may keep the view under another name."""
    view = getattr(attacker, "view", None)
    return isinstance(view, View) and view.sent(attacker.tip) == math.inf


def hearing_first(point: Point) -> float:
    """The part of the honest miners that hears the attacker first: a whole number of them."""
    miners = point.count("miners")
    return round(point.number("gamma") * miners) / miners


def _effective_gamma(point: Point) -> float:
    """The chance that the next honest block continues the attacker's block in a race."""
    return hearing_first(point) * (1 - 1 / point.count("miners"))
