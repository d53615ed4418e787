"""Miners of different sizes: each is a point, and large ones get more than their share."""

from __future__ import annotations

import pytest

from nonsuch.errors import LocalError
from nonsuch.study import run
from nonsuch.study.experiments.pools import Pools
from nonsuch.study.parameter_values import Given, points_of


def points(**values):
    return points_of(Pools(), {name: Given(value, name) for name, value in values.items()})


def test_large_miners_get_what_an_independent_simulator_says():
    experiment = Pools()
    experiment.blocks = 25_000
    rows = run(experiment, delay="1 min", miner=[1, 5, 8], precision=1, processes=1)
    paid = [row for row in rows if row["measure"] == "paid"]
    # 600 million blocks of a program in C in which each miner keeps its own tip: ± 0.0003 or less.
    for row, expected in zip(paid, (1.0179, 0.9728, 0.9585), strict=True):
        assert abs(row["corrected"] - expected) < row["corrected_high"] - row["corrected_low"]
    assert paid[0]["corrected_low"] > 1 > paid[1]["corrected_high"]


def test_each_miner_is_a_point_unless_the_reader_chooses():
    found = [(each["sizes"], each["miner"]) for each in points(sizes="2+1,50 % + 30 % + 20 %")]
    assert [miner for _, miner in found] == [1, 2, 1, 2, 3]
    assert [each["miner"] for each in points(sizes="2+1", miner="2,0")] == [2, 1]


def test_a_point_has_the_same_result_whatever_was_played_before():
    experiment = Pools()
    experiment.blocks = 500
    first, second, slower = *points(miner="1,2"), *points(miner=2, delay=300)
    alone = experiment.run(second, 1)
    for point, seed in ((first, 1), (slower, 1), (second, 2)):
        assert experiment.run(point, seed) != alone
        assert experiment.run(second, 1) == alone


@pytest.mark.parametrize(
    ("values", "told"),
    [
        ({"sizes": "30,29,12"}, "2 to 100 hash rates with \\+ between them, such as 50\\+30\\+20"),
        ({"sizes": [30, 29]}, "not '30'"),
        ({"sizes": "+".join("1" * 101)}, "2 to 100 hash rates"),
        ({"sizes": "30+x"}, "sizes has 'x' in '30\\+x': write numbers above 0"),
        ({"sizes": "30+"}, "sizes has ''"),
        ({"sizes": "30+0"}, "sizes has '0'"),
        ({"sizes": "30+nan"}, "sizes has 'nan'"),
        ({"sizes": "1e308+1e308"}, "sizes has '1e308'"),
        ({"sizes": "10000+1"}, "the size 1 is less than 0.05 % of all sizes"),
        ({"sizes": "2+1", "miner": 3}, "there is no miner 3 in the sizes 2\\+1: choose 1 to 2"),
    ],
)
def test_invalid_sizes_are_refused(values, told):
    with pytest.raises(LocalError, match=told):
        points(**values)
