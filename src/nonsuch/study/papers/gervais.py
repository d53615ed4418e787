"""Gervais and others: the stale blocks of three real chains, and of their simulator."""

from __future__ import annotations

import math
from collections.abc import Mapping

from nonsuch.study import theory
from nonsuch.study.experiment import Parameter, Point, Theory
from nonsuch.study.experiments.played import Setup
from nonsuch.study.experiments.shares import first_order
from nonsuch.study.experiments.stale import Stale
from nonsuch.study.network import Network
from nonsuch.study.paper import Exhibit, Number, Paper

POOLS: Mapping[str, tuple[int, ...]] = {
    "bitcoin": (289, 196, 159, 133, 66, 54, 29, 16, 12, 12, 12, 9, 5, 5, 2, 2),
    "litecoin": (366, 314, 122, 72, 28, 24, 22, 18, 12, 10, 6, 6),
    "dogecoin": (330, 260, 190, 90, 30, 20, 20, 20, 10, 10, 10, 10),
}
"""Thousandths of the hash rate, from the authors' Bitcoin-Simulator: scratch/bitcoin-test.cc."""

CHAINS = (
    ("bitcoin", 600, 8.7, "0.0041"),
    ("litecoin", 150, 1.02, "0.00273"),
    ("dogecoin", 60, 0.85, "0.00619"),
)
"""Table 1: the interval and the median delay in seconds, and the stale part of the blocks."""

SIMULATED = (
    *((1_500, 35.73, "0.0172"), (600, 14.7, "0.0151"), (150, 4.18, "0.0182")),
    *((60, 2.08, "0.0215"), (30, 1.43, "0.0254"), (20, 1.21, "0.0320"), (10, 1.0, "0.0477")),
    *((5, 0.89, "0.0864"), (2, 0.84, "0.1665"), (1, 0.82, "0.2674"), (0.5, 0.82, "0.3815")),
)
"""The same in table 7, case 1: the standard way to announce blocks."""


class StaleAmongPools(Stale):
    """Stale blocks if the miners are the pools of a chain in 2016."""

    name = "stale"
    parameters = (
        Parameter("pools", "Chain whose pools mine", "bitcoin", choices=tuple(POOLS)),
        *(parameter for parameter in Stale.parameters if parameter.name != "miners"),
    )

    def setup(self, point: Point) -> Setup:
        """See `Played`."""
        sizes = POOLS[point.word("pools")]
        network = Network.complete(len(sizes), point.number("delay"))
        return Setup(sizes, network, interval=point.number("interval"))

    def formulas(self, point: Point) -> Mapping[str, Theory]:
        """See `Played`. Equal miners with the same sum of squared shares waste about as much."""
        sizes, delay = POOLS[point.word("pools")], point.number("delay") / point.number("interval")
        equal = math.fsum(sizes) ** 2 / math.fsum(size**2 for size in sizes)
        return {"stale": first_order(theory.stale(equal, delay), delay)}


def paper() -> Paper:
    """Table 1, and the first case of table 7."""
    chains = [_published_stale_rate(*row) for row in CHAINS]
    simulated = [_published_stale_rate("bitcoin", *row) for row in SIMULATED]
    return Paper(
        "gervais",
        "A. Gervais, G. O. Karame, K. Wüst, V. Glykantzis, H. Ritzdorf, S. Čapkun: On the Security"
        " and Performance of Proof of Work Blockchains. 2016. IACR ePrint 2016/555",
        StaleAmongPools(),
        0.002,
        [
            Exhibit("table 1", "the share of the blocks that is stale in real chains", chains),
            Exhibit("table 7, case 1", "the same in the paper's simulator", simulated),
        ],
        [
            "The paper prints the median delay to all nodes, and here a block takes that time to"
            " every pool. The measured values are 1.1 to 2.9 times the published ones. The likely"
            " reason: only delays between pools make blocks stale, and pools also have direct"
            " links. So compare the trend of the numbers, not their digits.",
            "The sizes of the pools are those in the source code of the paper's simulator. It has"
            " none for Ethereum, which is left out.",
            "The paper gives percentages. Each of its simulations has 10,000 blocks, so a value of"
            " 0.015 has a 95 % confidence interval of ± 0.0024.",
            "Dogecoin's delay is that of table 1; the paper's table 6 has 0.98 s.",
        ],
    )


def _published_stale_rate(pools: str, interval: float, delay: float, published: str) -> Number:
    return Number({"pools": pools, "delay": delay, "interval": interval}, published)
