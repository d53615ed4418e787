"""Bitcoin's paper, section 11: the chance that an attacker catches up."""

from __future__ import annotations

from collections.abc import Sequence

from nonsuch.study import theory
from nonsuch.study.experiments.doublespend import DoubleSpending
from nonsuch.study.paper import Exhibit, Number, Paper

TENTH = (
    *("0.2045873", "0.0509779", "0.0131722", "0.0034552", "0.0009137"),
    *("0.0002428", "0.0000647", "0.0000173", "0.0000046", "0.0000012"),
)
"""The chances for an attacker with 0.1, after 1 to 10 blocks."""

THREE_TENTHS = (
    *("0.1773523", "0.0416605", "0.0101008", "0.0024804", "0.0006132"),
    *("0.0001522", "0.0000379", "0.0000095", "0.0000024", "0.0000006"),
)
"""The same for 0.3, after 5, 10, … 50 blocks."""

RISK = "0.001"
NEEDED = ((0.1, 5), (0.15, 8), (0.2, 11), (0.25, 15), (0.3, 24), (0.35, 41), (0.4, 89), (0.45, 340))
"""For each share, the confirmations from which the chance is below `RISK`."""


def paper() -> Paper:
    """The three lists of section 11. The last one is computed, and played too."""
    title = "the probability of catching up"
    needed = [_confirmations_needed(*row) for row in NEEDED]
    return Paper(
        "nakamoto",
        "S. Nakamoto: Bitcoin: A Peer-to-Peer Electronic Cash System. 2008."
        " https://bitcoin.org/bitcoin.pdf",
        DoubleSpending(),
        0.01,
        [
            Exhibit("section 11, list 1", title, _cited_chances(0.1, 1, TENTH)),
            Exhibit("section 11, list 2", title, _cited_chances(0.3, 5, THREE_TENTHS)),
            Exhibit("section 11, list 3", "confirmations for a probability below 0.1 %", needed),
            Exhibit(
                "section 11, list 3, played",
                "the probability after the published confirmations",
                [_cited_chance(*row, upper=RISK) for row in NEEDED],
            ),
        ],
        [
            "The paper's formula assumes that the honest blocks take exactly their mean time. In"
            " the runs and in the column theory, their time varies too. So the true probability is"
            " higher, except after one block at 0.1, and more confirmations are needed.",
            "The paper's attacker wins if it draws level. Here it begins with one secret block and"
            " must get ahead, which is the same. It gives up at a probability of one in a million.",
            "List 3 is first computed: formula has the confirmations by the paper's formula, and"
            " theory those by the exact probability. Then the published numbers are simulated.",
            "The rows for 0 confirmations are left out: their probability is 1.",
        ],
    )


def _cited_chances(share: float, step: int, chances: Sequence[str]) -> list[Number]:
    return [_cited_chance(share, step * index, chance) for index, chance in enumerate(chances, 1)]


def _cited_chance(share: float, confirmations: int, published: str = "", upper: str = "") -> Number:
    values = {"attacker": share, "confirmations": confirmations}
    return Number(values, published, upper, theory.nakamoto(share, confirmations))


def _confirmations_needed(share: float, published: int) -> Number:
    formula, exact = (
        theory.confirmations_for(chance, share, float(RISK))
        for chance in (theory.nakamoto, theory.double_spend)
    )
    return Number({"attacker": share}, str(published), formula=formula, exact=exact)
