"""Eyal and Sirer's figure 2: the revenue of selfish mining, and the shares from which it pays."""

from __future__ import annotations

from nonsuch.study import theory
from nonsuch.study.experiments.selfish import SelfishMining
from nonsuch.study.paper import Exhibit, Number, Paper

SHARES = 0.1, 0.2, 0.3, 0.4, 0.45
GAMMAS = 0.0, 0.5, 1.0
MINERS = 1_000

THRESHOLDS = (0.0, 1 / 3, "0.33333"), (0.5, 1 / 4, "0.25000")
"""For each gamma, the share at which the attacker gets exactly its share. For gamma 1 it is 0."""


def paper() -> Paper:
    """The marks of figure 2, and the thresholds of section 4.4."""
    figure = [_published_revenue(gamma, share) for gamma in GAMMAS for share in SHARES]
    thresholds = [_published_revenue(*row) for row in THRESHOLDS]
    return Paper(
        "eyal",
        "I. Eyal, E. G. Sirer: Majority is not Enough: Bitcoin Mining is Vulnerable. 2013."
        " arXiv:1311.0243v5",
        SelfishMining(),
        0.002,
        [
            Exhibit("figure 2", "the selfish miner's share of the chain", figure),
            Exhibit("equation 9", "the same at the thresholds 1/3 and 1/4", thresholds),
        ],
        [
            "The figure has no printed numbers. Its lines are the paper's equation 8, which is the"
            " column formula. --plot draws the figure.",
            "The paper names the thresholds 1/3, 1/4 and, for gamma 1, 0. At a threshold the"
            " attacker gets exactly its share, so that is the published number here.",
            "The paper's simulator has 1,000 miners in all, and divides the honest ones in a race."
            " Here 1,000 honest miners continue the block that reaches them first. The finder of"
            " a block continues its own, so gamma is a little lower; the column theory allows for"
            " that.",
        ],
        has_figure=True,
    )


def _published_revenue(gamma: float, share: float, published: str = "") -> Number:
    values = {"attacker": share, "gamma": gamma, "miners": MINERS}
    return Number(values, published, formula=theory.selfish(share, gamma))
