"""The 51 % attack is answered within a horizon, and huge numbers get an answer or a clear error."""

import math
from collections import Counter
from fractions import Fraction

import pytest

from nonsuch import LocalError
from nonsuch.study import run, theory

QUICK = {"blocks": 1000, "precision": 1, "processes": 1}


def counted(share, confirmations, horizon):
    """Follow the probabilities of the lengths of both branches, block by block."""
    won, states = 0, {(1, 0): 1}
    while states:
        after = Counter()
        for (ours, theirs), chance in states.items():
            if ours > max(theirs, confirmations):
                won += chance
            elif theirs < horizon:
                after[ours + 1, theirs] += chance * share
                after[ours, theirs + 1] += chance * (1 - share)
        states = after
    return won


@pytest.mark.parametrize("share", [0.1, 0.49, 0.5, 0.51, 0.99])
def test_the_formula_agrees_with_a_count_of_all_races(share):
    for limits in ((1, 1), (1, 2), (6, 6), (6, 100), (30, 45)):
        expected = pytest.approx(counted(share, *limits), abs=1e-12)
        assert theory.double_spend_within(share, *limits) == expected


def test_a_long_horizon_gives_the_value_of_rosenfelds_table():
    assert theory.double_spend_within(0.3, 6, 5000) == pytest.approx(0.15645, abs=5e-6)


@pytest.mark.parametrize(
    ("name", "shares"),
    [("doublespend", {"attacker": 0.5}), ("eclipse", {"attacker": 0.2, "victim": 0.31})],
)
def test_the_runs_end_at_the_same_horizon_as_the_formula(name, shares):
    (row,) = run(name, confirmations=1, horizon=1, **shares, **QUICK)
    assert row["theory"] == sum(shares.values()), "the next block decides"
    assert abs(row["z"]) < 4


def test_only_a_large_attacker_gets_a_horizon_that_it_has_not_asked_for():
    small, large = run("doublespend", attacker=[0.45, 0.51], confirmations=6, **QUICK)
    assert (small["horizon"], large["horizon"]) == (0, 100)
    assert abs(large["z"]) < 4
    assert "horizon" not in small["note"]
    assert large["note"].endswith("succeeds with probability 1")
    with pytest.raises(LocalError, match=r"^a horizon of 100 blocks ends before"):
        run("doublespend", attacker=0.51, confirmations=101)
    with pytest.raises(LocalError, match="for the 51 % attack, use the experiment doublespend"):
        run("selfish", attacker=0.51)


@pytest.mark.parametrize("name", ["attacker", "horizon", "engine", "seed", "blocks"])
def test_a_huge_number_is_refused_by_its_name(name):
    for huge in (10**400, -(10**5000), Fraction(10**400, 3), math.inf, math.nan):
        with pytest.raises(LocalError, match=f"{name}.{{,120}}$"):
            run("doublespend", **{name: huge})


def test_a_huge_precision_gives_the_first_runs():
    assert run("stale", delay=6, **QUICK | {"precision": 10**400})[0]["runs"] == 10
