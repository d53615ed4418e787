"""The formulas give the tables of the literature, and of other programs."""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from nonsuch.study import theory

TABLES = json.loads((Path(__file__).parents[1] / "data" / "study.json").read_text())
GAMMAS = (0, 0.5, 1)


@pytest.mark.parametrize("share", TABLES["selfish"])
def test_selfish_mining_earns_what_its_authors_say(share):
    found = [theory.selfish(float(share), gamma) for gamma in GAMMAS]
    assert found == pytest.approx(TABLES["selfish"][share], abs=1e-6)


@pytest.mark.parametrize("gamma", [0, 0.25, 0.9])
def test_selfish_mining_pays_above_the_threshold_only(gamma):
    least = theory.selfish_threshold(gamma)
    assert theory.selfish(least, gamma) == pytest.approx(least)
    assert theory.selfish(least - 0.01, gamma) < least - 0.01
    assert theory.selfish(least + 0.01, gamma) > least + 0.01


@pytest.mark.parametrize("share", TABLES["optimal"])
def test_the_optimal_strategy_is_found(share):
    found = [theory.optimal(float(share), gamma) for gamma in GAMMAS]
    assert found == pytest.approx(TABLES["optimal"][share], abs=0.00005)


@pytest.mark.parametrize("share", [0.1, 0.3, 0.475])
def test_an_attacker_that_wins_every_race_replaces_a_block_with_each_of_its_own(share):
    # Sapirshtein and others 2016: no strategy gets more than this, whatever gamma is.
    assert theory.optimal(share, 1) == pytest.approx(share / (1 - share), abs=1e-7)


def test_no_strategy_is_known_for_a_majority():
    with pytest.raises(LocalError, match=r"0\.6 of the hash rate"):
        theory.optimal(0.6, 0)


@pytest.mark.parametrize("share", [0.5, 0.6, 1.0])
def test_a_majority_replaces_every_payment(share):
    assert theory.double_spend(share, 6) == theory.nakamoto(share, 6) == 1


@pytest.mark.parametrize("share", TABLES["double_spend"])
def test_double_spends_succeed_as_often_as_the_exact_formula_says(share):
    found = [100 * theory.double_spend(float(share), count) for count in (1, 2, 3, 4, 5, 6, 8, 10)]
    assert found == pytest.approx(TABLES["double_spend"][share], abs=0.0006)


@pytest.mark.parametrize("share", TABLES["nakamoto"])
def test_the_approximation_is_that_of_the_paper(share):
    for count, expected in TABLES["nakamoto"][share].items():
        assert theory.nakamoto(float(share), int(count)) == pytest.approx(expected, abs=5e-8)


@pytest.mark.parametrize("share", TABLES["confirmations"])
def test_the_approximation_asks_for_too_few_confirmations(share):
    def needed(chance: Callable[[float, int], float], count: int) -> bool:
        return chance(float(share), count) < 0.001 <= chance(float(share), count - 1)

    exact, approximate = TABLES["confirmations"][share]
    assert needed(theory.double_spend, exact)
    assert needed(theory.nakamoto, approximate)


@pytest.mark.parametrize("delay", TABLES["stale"])
def test_the_part_of_stale_blocks_is_that_of_long_simulations(delay):
    found = [theory.stale(miners, float(delay)) for miners in (2, 3, 10, 100)]
    assert found == pytest.approx(TABLES["stale"][delay], abs=0.0005)


def test_a_lone_miner_wastes_nothing_and_two_waste_a_known_part():
    assert theory.stale(1, 0.5) == 0
    assert theory.stale(2, 0.5) == pytest.approx(0.5 / 2 / 1.5)


def test_counts_of_two_parts_are_those_of_all_pairs():
    one, other = theory.poisson(3), theory.poisson(5)
    pairs = [(a, b, p * q) for a, p in enumerate(one) for b, q in enumerate(other)]
    assert sum(p for _, _, p in pairs) == pytest.approx(1)
    assert theory.both_find(3, 5) == pytest.approx(sum(min(a, b) * p for a, b, p in pairs))
    assert theory.chance_longer(3, 5) == pytest.approx(sum(p for a, b, p in pairs if a > b))
    assert theory.both_find(0, 5) == theory.chance_longer(0, 5) == 0


def test_equal_miners_are_paid_their_share_whatever_the_delay():
    assert theory.paid(0.1, 0.1, 0.2) == pytest.approx(1)
    assert theory.paid(0.3, 0.16, 0.1) > 1 > theory.paid(0.1, 0.16, 0.1)


def test_a_block_reaches_the_last_of_three_nodes_after_two_steps():
    # First over the faster one of two links, and then over one of two links again.
    assert theory.spread(3, 2) == pytest.approx(1 / 2 + 1 / 2)
    assert theory.spread_mean(3) == pytest.approx((1 / 2 + 1) / 2)


def test_bitcoins_rule_needs_two_periods_for_a_tenfold_hash_rate():
    assert theory.retarget_mean() * 600 == pytest.approx(600.596, abs=0.001)
    assert theory.bitcoin_ahead(10, 2) == pytest.approx(2016 * (0.9 + 0.6), abs=2)
    assert theory.bitcoin_ahead(1, 1) == pytest.approx(-2, abs=0.01)
