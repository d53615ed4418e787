"""Rosenfeld's table 1: the exact chance of a double spend."""

from __future__ import annotations

from decimal import Decimal

from nonsuch.study.experiments.doublespend import DoubleSpending
from nonsuch.study.paper import Exhibit, Number, Paper

CONFIRMATIONS = 1, 2, 3, 4, 6, 10

PER_CENT = (
    (0.1, ("20", "5.600", "1.712", "0.546", "0.059", "0.001")),
    (0.2, ("40", "20.800", "11.584", "6.669", "2.331", "0.316")),
    (0.3, ("60", "43.200", "32.616", "25.207", "15.645", "6.511")),
    (0.4, ("80", "70.400", "63.488", "57.958", "49.300", "37.218")),
)
"""For each share, the chances after these confirmations."""


def paper() -> Paper:
    """A part of table 1."""
    numbers = [
        Number({"attacker": share, "confirmations": blocks}, str(Decimal(chance).scaleb(-2)))
        for share, chances in PER_CENT
        for blocks, chance in zip(CONFIRMATIONS, chances, strict=True)
    ]
    return Paper(
        "rosenfeld",
        "M. Rosenfeld: Analysis of hashrate-based double-spending. 2014. arXiv:1402.2009v1",
        DoubleSpending(),
        0.01,
        [Exhibit("table 1", "the probability of a double spend", numbers)],
        [
            "The model is the same, and the column theory is the paper's equation 1. The paper's"
            " attacker never gives up; here it gives up at a probability of one in a million.",
            "The paper gives percentages. These are 24 of its 250 numbers; the experiment"
            " doublespend simulates the others, with a horizon above a share of 0.45.",
        ],
    )
