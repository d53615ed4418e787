"""Decker and Wattenhofer: the forks of Bitcoin's chain in 2012, counted and predicted."""

from __future__ import annotations

from nonsuch.study.experiments.stale import Stale
from nonsuch.study.paper import Exhibit, Number, Paper

INTERVAL = 633.68
DELAY = 11.37
"""Seconds. The delay is the time for which an average node does not know a new block."""

MINERS = 1_000


def paper() -> Paper:
    """The two rates of section IV."""
    values = {"miners": MINERS, "delay": DELAY, "interval": INTERVAL}
    numbers = [
        Number(values, "0.0178", formula=1 - (1 - 1 / INTERVAL) ** DELAY, label="equation 3"),
        Number(values, "0.0169", label="counted in Bitcoin"),
    ]
    return Paper(
        "decker",
        "C. Decker, R. Wattenhofer: Information Propagation in the Bitcoin Network. 13th IEEE"
        " International Conference on Peer-to-Peer Computing, 2013",
        Stale(),
        0.0002,
        [Exhibit("section IV", "forks for each block", numbers)],
        [
            "Equation 3 gives the probability that a block has a rival. The runs measure the"
            " share of all blocks that is stale, which is lower by 0.0002.",
            "The paper measured how the delay is distributed. Here each block takes the mean time"
            " to all 1,000 equal miners, which gives the same to the first order.",
            "The paper counted 169 forks in 10,000 blocks. The 95 % confidence interval of such a"
            " count is 0.0169 ± 0.0025, so it agrees with both.",
        ],
    )
