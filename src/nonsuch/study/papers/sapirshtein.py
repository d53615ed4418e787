"""Table 2 of Sapirshtein, Sompolinsky and Zohar: the selfish strategy and the optimal one."""

from __future__ import annotations

from nonsuch.study.experiments.selfish import SelfishMining
from nonsuch.study.paper import Exhibit, Number, Paper

TABLE = (
    (1 / 3, "0.33333", "0.33705", "0.33707"),
    (0.35, "0.36650", "0.37077", "0.37080"),
    (0.375, "0.42118", "0.42600", "0.42614"),
    (0.4, "0.48372", "0.48863", "0.48976"),
    (0.425, "0.55801", "0.56788", "0.57672"),
    (0.45, "0.65177", "0.66809", "0.72203"),
    (0.475, "0.78254", "0.7987", "0.90476"),
)
"""The share, and the columns SM1, ε-OPT and Upper-Bound."""


def paper() -> Paper:
    """All of table 2."""
    selfish = [_published_revenue("selfish", share, revenue) for share, revenue, _, _ in TABLE]
    optimal = [_published_revenue("optimal", share, least, most) for share, _, least, most in TABLE]
    return Paper(
        "sapirshtein",
        "A. Sapirshtein, Y. Sompolinsky, A. Zohar: Optimal Selfish Mining Strategies in Bitcoin."
        " 2015. arXiv:1507.06183v1",
        SelfishMining(),
        0.002,
        [
            Exhibit("table 2, SM1", "the selfish miner's share of the chain", selfish),
            Exhibit(
                "table 2, OPT", "the same with the best strategy, and its upper bound", optimal
            ),
        ],
        [
            "The paper cuts both branches at 75 blocks. So it gives a range: from the best strategy"
            " that it found to an upper bound. Here the attacker's lead has no limit, and the"
            " column theory is the optimum, which lies in that range.",
            "The column SM1 seems to be cut off after five digits, and theory is rounded.",
            "Other versions of the paper may have other numbers for large shares, since these"
            " depend on the cut.",
        ],
    )


def _published_revenue(strategy: str, share: float, published: str, upper: str = "") -> Number:
    # With gamma 0, the number of honest miners makes no difference.
    return Number(
        {"attacker": share, "gamma": 0.0, "strategy": strategy, "miners": 1}, published, upper
    )
