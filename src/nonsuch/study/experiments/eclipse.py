"""Eclipse attacks: what the hash rate of an isolated miner is worth to an attacker.

The attacker controls all connections of a victim. The victim follows the rules, but it only hears
of the attacker's blocks. So it mines on the secret branch of a double spend, and the attack works
as if the attacker had the hash rate of both.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence

from nonsuch.errors import LocalError
from nonsuch.study.experiment import Parameter, Point, Theory
from nonsuch.study.experiments.doublespend import CONFIRMATIONS, HORIZON, SUCCESS, DoubleSpending
from nonsuch.study.experiments.played import ATTACKER_SHARE, DELAY, ENGINE, Setup
from nonsuch.study.network import Network
from nonsuch.study.strategies import DoubleSpend, Strategy

ATTACKER, VICTIM, OTHERS = range(3)

SHARE_MAX = 0.99
"""The largest share of attacker and victim together. The others must confirm the payment."""


class Eclipse(DoubleSpending):
    """An attacker, an honest victim, and all other miners as one."""

    name = "eclipse"
    question = "What is the hash rate of an isolated miner worth to an attacker?"
    parameters = (
        ATTACKER_SHARE._replace(default=0.2),
        Parameter(
            "victim",
            "Isolated miner's share of the hash rate",
            (0.0, 0.05, 0.1, 0.15, 0.2),
            "share",
            least=0,
            most=0.98,
        ),
        CONFIRMATIONS,
        HORIZON,
        *ENGINE,
    )
    attackers = (ATTACKER, VICTIM)

    def power(self, point: Point) -> float:
        """See `DoubleSpending`."""
        return point.number("attacker") + point.number("victim")

    def check(self, point: Point) -> None:
        """See `Experiment`."""
        super().check(point)
        if (both := self.power(point)) > SHARE_MAX + 1e-9:
            raise LocalError(
                f"attacker and victim have {both:g} of the hash rate together, but this experiment"
                f" simulates up to {SHARE_MAX:g}"
            )

    def setup(self, point: Point) -> Setup:
        """See `Played`."""
        attacker, victim = point.number("attacker"), point.number("victim")
        attack = _EclipseAttack(*self.limits(point))
        return Setup(
            [attacker, victim, 1 - attacker - victim],
            Network.from_rows(_delays_from, nodes=3, horizon=DELAY),
            {ATTACKER: attack, VICTIM: _EclipsedVictim()},
            names=("attacker", "victim", "others"),
            is_open=lambda: attack.is_open,
        )

    def formulas(self, point: Point) -> Mapping[str, Theory]:
        """See `Played`."""
        theory = super().formulas(point)[SUCCESS.name]
        return {SUCCESS.name: theory._replace(why="a double spend with the hash rate of both")}


class _EclipsedVictim(Strategy):
    """An honest miner that is only linked to the attacker."""

    def found(self, block: int) -> None:
        self.tip = block
        self.view.send([block], to=[ATTACKER])


class _EclipseAttack(DoubleSpend):
    """A double spend that also uses the blocks of the victim, and shows it no others."""

    shown = 0

    def found(self, block: int) -> None:
        super().found(block)
        self._send_tip_to_victim()

    def heard(self, block: int) -> None:
        if self.view.finder(block) == VICTIM:
            super().found(block)
        else:
            super().heard(block)
        self._send_tip_to_victim()

    def _send_tip_to_victim(self) -> None:
        if self.shown != self.tip:
            self.shown = self.tip
            self.view.send([self.tip], to=[VICTIM])


def _delays_from(node: int) -> Sequence[float]:
    """The seconds from a node to the attacker, the victim and the others."""
    to_victim = math.inf if node == OTHERS else 0.0
    to_others = math.inf if node == VICTIM else DELAY if node == ATTACKER else 0.0
    return [0.0, to_victim, to_others]
