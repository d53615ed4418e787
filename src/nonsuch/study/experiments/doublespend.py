"""Double spends: how many confirmations a merchant should wait for.

The attacker finds one block in secret, and then pays. The merchant delivers after `confirmations`
blocks. If the attacker's branch is then longer, or gets longer later, it replaces the payment. The
exact chance is higher than the approximation in Bitcoin's paper, which the theory column names too.

With half of the hash rate or more, an attacker that never gives up always succeeds. So a 51 %
attack is measured within a horizon: the number of honest blocks after which the attacker gives up.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from nonsuch.study import theory
from nonsuch.study.blocks import Blocks
from nonsuch.study.experiment import Measure, Parameter, Point, Ratio, Run, Theory
from nonsuch.study.experiments.played import ATTACKER_SHARE, DELAY, ENGINE, Played, Setup, luck
from nonsuch.study.network import Network
from nonsuch.study.strategies import DoubleSpend

HOPELESS = 1e-6
"""The attacker gives up if its chance of catching up is lower."""

UNLIMITED_SHARE_MAX = 0.45
"""A larger attacker needs a horizon. At 0.49, a hopeless attack would take 17,000 blocks."""

USUAL_HORIZON = 100
HORIZON = Parameter(
    "horizon",
    "Honest blocks after which the attacker gives up;"
    f" 0: no limit, or {USUAL_HORIZON} above a share of {UNLIMITED_SHARE_MAX}",
    0,
    "blocks",
    least=0,
    most=5_000,  # A lost attack has at most twice as many blocks: fewer than `OPEN_BLOCKS_MAX`.
)
CONFIRMATIONS = Parameter(
    "confirmations", "Blocks that the merchant waits for", 6, "blocks", least=1, most=600
)
SUCCESS = Measure("success", "Probability that the payment is replaced")


class DoubleSpending(Played):
    """One attacker, and all honest miners as one."""

    name = "doublespend"
    question = "How many confirmations are enough?"
    parameters: tuple[Parameter, ...] = (
        ATTACKER_SHARE,
        CONFIRMATIONS._replace(default=(1, 2, 3, 4, 6, 8, 10)),
        HORIZON,
        *ENGINE,
    )
    measures = (SUCCESS,)
    precision = 0.005
    blocks = 100_000  # Some thousand attacks.
    attackers: tuple[int, ...] = (0,)
    """The nodes whose blocks help the attack. The first has the strategy."""

    def power(self, point: Point) -> float:
        """Their part of the hash rate."""
        return point.number("attacker")

    def points_for(self, point: Point) -> Sequence[Point]:
        """See `Experiment`. A large attacker gets a horizon, which the table then shows."""
        needs_one = round(self.power(point), 9) > UNLIMITED_SHARE_MAX and not _horizon_blocks(point)
        return [Point(point, horizon=USUAL_HORIZON) if needs_one else point]

    def check(self, point: Point) -> None:
        """See `Experiment`."""
        super().check(point)
        DoubleSpend(*self.limits(point))  # It refuses a horizon that is too short.

    def limits(self, point: Point) -> tuple[int, ...]:
        """The arguments of `DoubleSpend`: confirmations, blocks behind, and any horizon."""
        share, horizon = self.power(point), _horizon_blocks(point)
        give_up = patience(share) if share < 0.5 else horizon
        return point.count("confirmations"), give_up, *([horizon] if horizon else [])

    def setup(self, point: Point) -> Setup:
        """See `Played`."""
        share = self.power(point)
        attack = DoubleSpend(*self.limits(point))
        network = Network.complete(2, DELAY)
        names = "attacker", "others"
        weights = [share, 1 - share]
        return Setup(weights, network, {0: attack}, names=names, is_open=lambda: attack.is_open)

    def measure(self, point: Point, setup: Setup, blocks: Blocks) -> Run:
        """See `Played`."""
        attack = setup.strategies[self.attackers[0]]
        assert isinstance(attack, DoubleSpend)
        successes = Ratio(attack.won, attack.tries)
        lucky = luck(blocks, self.power(point), *self.attackers)
        return Run({SUCCESS.name: successes}, len(blocks) - 1, lucky)

    def formulas(self, point: Point) -> Mapping[str, Theory]:
        """See `Played`."""
        share, confirmations = self.power(point), point.count("confirmations")
        unlimited = theory.double_spend(share, confirmations)
        if horizon := _horizon_blocks(point):
            value = theory.double_spend_within(share, confirmations, horizon)
            why = f"exact within {horizon:,} blocks, and {unlimited:.3g} without a horizon"
            return {SUCCESS.name: Theory(value, why=why)}
        approximation = theory.nakamoto(share, confirmations)
        why = f"exact; the approximation in Bitcoin's paper gives {approximation:.3g}"
        return {SUCCESS.name: Theory(unlimited, why=why)}

    def remark_on(self, point: Point) -> str:
        """See `Experiment`."""
        if not _horizon_blocks(point):
            return ""
        remark = "horizon: the attacker gives up after this many honest blocks (0: no limit)"
        if round(self.power(point), 9) >= 0.5:
            remark += "\nwithout a horizon, an attack with 50 % or more succeeds with probability 1"
        return remark


def _horizon_blocks(point: Point) -> int:
    """A subclass with parameters of its own may have none."""
    return point.count(HORIZON.name) if HORIZON.name in point else 0


def patience(share: float) -> int:
    """How many blocks behind an attacker with this share has no hope of catching up."""
    return math.ceil(math.log(HOPELESS) / math.log(share / (1 - share)))
