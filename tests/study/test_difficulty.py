"""The experiment on difficulty rules: their steadiness, and what hoppers gain."""

from __future__ import annotations

import math
import random
from functools import cache
from statistics import correlation

import pytest

from nonsuch.study import run
from nonsuch.study.experiment import Point, Ratio
from nonsuch.study.experiments.difficulty import Difficulty
from nonsuch.study.retargeting.chain import Hoppers, MinedBlock, RuleChain, deviation, gain
from nonsuch.study.statistics import distance, estimate

BITCOIN_CASH = {"hoppers": 5.0, "threshold": 1.3, "margin": 0.05}
"""The hoppers of 2019, as in zawy12/difficulty-algorithms, issue 49."""


def point(rule: str, **chosen: float) -> Point:
    usual = {each.name: each.usual[0] for each in Difficulty.parameters}
    return Point(usual | {"rule": rule} | chosen)


def measured(rule: str, seed: int = 1, **chosen: float) -> dict[str, float]:
    run = Difficulty().run(point(rule, **chosen), seed)
    return {name: part / whole for name, (part, whole) in run.measures.items()}


@cache
def hopped(rule: str) -> list[MinedBlock]:
    rng = random.Random(1)
    chain = RuleChain(rule, Hoppers(*BITCOIN_CASH.values()), lambda: rng.expovariate(1))
    chain.extend(1_000)
    return chain.extend(8_000).blocks


def test_a_seed_gives_the_numbers_that_it_always_gave():
    found = measured("bitcoin", seed=5)
    assert (found["interval"], found["ahead"]) == pytest.approx((602.16147, 2982.03646), abs=1e-4)


@pytest.mark.parametrize(
    ("rule", "interval", "deviation", "slow", "gain"),
    [
        # Another program, with floats instead of targets, and 8 million blocks for each rule.
        ("bitcoin", 600.58, 0.0222, 0.00252, 0.0187),
        ("asert", 600.00, 0.0346, 0.00252, 0.0283),
        ("lwma", 603.46, 0.1309, 0.00310, 0.1113),
        ("digishield", 602.98, 0.1287, 0.00307, 0.1115),
        ("sma", 602.14, 0.0840, 0.00276, 0.0709),
    ],
)
def test_theory_agrees_with_a_long_simulation(rule, interval, deviation, slow, gain):
    found = {name: each.value for name, each in Difficulty().theory(point(rule)).items()}
    assert found["interval"] == pytest.approx(interval, abs=0.1)
    others = found["deviation"], found["slow"], found["gain"]
    assert others == pytest.approx((deviation, slow, gain), rel=0.02)


@pytest.mark.parametrize("rule", ["bitcoin", "asert"])
def test_runs_agree_with_the_exact_values_of_theory(rule):
    runs = [Difficulty().run(point(rule), seed).measures for seed in range(4)]
    theories = Difficulty().theory(point(rule))
    for name in ("interval", "ahead", "deviation"):
        assert abs(distance(estimate([each[name] for each in runs]), theories[name])) < 4


def test_a_run_of_digishield_agrees_with_theory():
    found, theory = measured("digishield"), Difficulty().theory(point("digishield"))
    assert found["interval"] == pytest.approx(theory["interval"].value, abs=1)
    assert found["ahead"] == pytest.approx(theory["ahead"].value, abs=35)
    assert found["deviation"] == pytest.approx(theory["deviation"].value, rel=0.1)
    assert found["gain"] == pytest.approx(theory["gain"].value, rel=0.1)


def test_runs_of_only_ten_difficulties_do_not_make_the_deviation_too_small():
    rng = random.Random(1)
    runs = [[MinedBlock(rng.gauss(1, 0.02), 600, False) for _ in range(10)] for _ in range(10_000)]
    found = estimate([deviation(each, 1.0) for each in runs])
    assert found.value == pytest.approx(0.02, rel=0.007)  # The plain mean is 2.5 % too small.


def test_hoppers_come_below_the_threshold_and_stay_within_the_margin():
    hoppers = Hoppers(3, threshold=0.9, margin=0.2)
    assert [hoppers.mine(each, mined_last=False) for each in (0.8, 1, 1.2)] == [True, False, False]
    assert [hoppers.mine(each, mined_last=True) for each in (0.8, 1, 1.2)] == [True, True, False]


def test_the_gain_compares_the_pay_for_a_hash():
    # Hoppers with three times the hash rate pay 1 for a block. Steady miners get a quarter of the
    # first block and all of the second, for 1/4 + 4: they pay 3.4 for a block.
    part, whole = gain([MinedBlock(1, 150, True), MinedBlock(4, 2_400, False)], None, 3)
    assert part / whole == pytest.approx(2.4)


def test_hoppers_gain_from_the_moving_average_what_zawy_found_and_little_from_asert():
    sma, asert = (gain(hopped(rule), None, 5) for rule in ("sma", "asert"))
    assert sma.part / sma.whole == pytest.approx(0.054, abs=0.012)
    assert 0 < asert.part / asert.whole < 0.01


def test_only_the_moving_average_calls_the_hoppers_back_after_a_day():
    def echo(rule: str) -> float:
        visits = [float(each.has_hoppers) for each in hopped(rule)]
        return correlation(visits[:-155], visits[155:])  # The window, and the time to react.

    assert echo("sma") > 0.25
    assert abs(echo("asert")) < 0.1


def test_hoppers_make_bitcoins_difficulty_swing_between_1_and_4():
    found = measured("bitcoin", **BITCOIN_CASH)
    assert found["deviation"] == pytest.approx(1.5 / 2.5, rel=0.02)
    assert found["interval"] == pytest.approx(600 * (1 / 6 + 4) / 2, rel=0.05)
    assert found["slow"] == pytest.approx(math.exp(-6 / 4) / 2, rel=0.1)


def test_a_swinging_difficulty_does_not_take_hours():
    rows = run("difficulty", rule="bitcoin", processes=1, **BITCOIN_CASH | {"hoppers": 1.0})
    assert rows[0]["high"] - rows[0]["low"] > 10 * Difficulty.precision
    assert rows[0]["runs"] <= 20


def test_hoppers_that_never_come_change_nothing_and_have_no_gain():
    alone = Difficulty().run(point("bitcoin"), 1).measures
    waiting = Difficulty().run(point("bitcoin", hoppers=5.0, threshold=0.5), 1).measures
    assert waiting["interval"] == alone["interval"]
    assert waiting["gain"] == Ratio(0, 0)


@pytest.mark.parametrize(
    ("rule", "chosen", "holding", "reason"),
    [
        ("sma", {"hoppers": 1.0}, [], "without hoppers"),
        ("asert", {"hoppers": 1.0}, ["interval", "ahead"], "without hoppers"),
        ("asert", {"margin": 0.1}, ["interval", "ahead", "deviation", "slow"], "no margin"),
    ],
)
def test_theory_says_what_it_does_not_know_of_hoppers(rule, chosen, holding, reason):
    theories = Difficulty().theory(point(rule, **chosen))
    assert [name for name, each in theories.items() if each.holds] == holding
    assert all(reason in each.why for each in theories.values() if not each.holds)


@pytest.mark.parametrize("threshold", [0.5, 2.0])
def test_the_gain_has_a_theory_at_the_ends_of_the_threshold(threshold):
    gain = Difficulty().theory(point("bitcoin", threshold=threshold))["gain"].value
    assert gain == pytest.approx(max(0, 1 / threshold - 1), abs=0.01)
