"""`--verify` finds a simulator that is wrong, and lets a right one pass."""

from __future__ import annotations

from nonsuch.study import Point, Ratio, Run, Theory
from nonsuch.study.loading import built_in
from nonsuch.study.parameter_values import Given, points_of
from nonsuch.study.table import Result, entries_of
from nonsuch.study.verify import CHECKS, Agreement, is_wrong


def test_both_engines_play_the_same_history(monkeypatch):
    monkeypatch.setattr("nonsuch.study.verify.BLOCKS", 150)
    agreement, point = Agreement(), Point(strategy="selfish")
    runs = [agreement.run(point, seed) for seed in (5, 6)]
    (entry,) = entries_of([Result(agreement, point, 1, runs)])
    assert entry.value.value == 0
    assert not is_wrong(entry)


def test_a_single_block_with_another_parent_is_wrong():
    runs = [Run({"differences": Ratio(int(seed == 7), 600)}, 600) for seed in range(10)]
    (entry,) = entries_of([Result(Agreement(), Point(strategy="none"), 1, runs)])
    assert is_wrong(entry)


def test_a_value_far_from_theory_is_wrong():
    class Skewed(Agreement):
        def theory(self, point):
            return {"differences": Theory(0.5)}

    for part, wrong in ((300, False), (340, True)):
        runs = [Run({"differences": Ratio(part + seed, 600)}, 600) for seed in range(10)]
        (entry,) = entries_of([Result(Skewed(), Point(strategy="none"), 1, runs)])
        assert is_wrong(entry) == wrong


def test_the_checks_are_about_eighty_rows_of_all_experiments():
    experiments, rows = built_in(), 0
    for check in CHECKS:
        experiment = experiments[check.experiment]
        given = {name: Given(value, name) for name, value in check.values.items()}
        for point in points_of(experiment, given):
            theories = experiment.theory(point).values()
            rows += sum(each.holds and each.bound != "about" for each in theories)
    assert {check.experiment for check in CHECKS} == set(experiments)
    assert 70 <= rows <= 90
