"""Values as people type them, and what they are told about those that cannot be."""

from __future__ import annotations

import re

import pytest

from nonsuch import LocalError
from nonsuch.study import Parameter
from nonsuch.study.parameter_values import Given, points_of, values_of
from tests.study.coin import Coin

SHARE = Parameter("attacker", "", 0.3, "share", 0, 0.5)
TIME = Parameter("delay", "", 1.0, "s", 0)
COUNT = Parameter("miners", "", 10, least=1)
PLAIN = Parameter("precision", "", 0.002, least=0)
WORD = Parameter("rule", "", "bitcoin", choices=("bitcoin", "asert"))


@pytest.mark.parametrize(
    ("parameter", "given", "values"),
    [
        (SHARE, "0.25,0.33", (0.25, 0.33)),
        (SHARE, "25 %, 0.25", (0.25,)),
        (SHARE, "0:0.5:0.1", (0, 0.1, 0.2, 0.3, 0.4, 0.5)),
        (SHARE, {"from": 0, "to": 0.5, "step": 0.25}, (0, 0.25, 0.5)),
        (PLAIN, "0.5 %,0.01", (0.005, 0.01)),
        (TIME, "100 ms,2min", (0.1, 120)),
        (TIME, ["7 ms", 1], (0.007, 1)),
        (TIME, ["1", "500 ms"], (1, 0.5)),
        (TIME, "6,30 s", (6, 30)),
        (TIME, "60,120,300", (60, 120, 300)),
        (TIME, "1 s:2 s:500 ms", (1, 1.5, 2)),
        (COUNT, "1e3,2**4,10:30:10", (1000, 16, 10, 20, 30)),
        (COUNT, range(1, 4), (1, 2, 3)),
        (COUNT, 5.0, (5,)),
        (WORD, "asert, bitcoin", ("asert", "bitcoin")),
    ],
)
def test_one_value_several_or_a_range(parameter, given, values):
    found = values_of(parameter, Given(given, "--x"))
    assert found == values
    assert {type(each) for each in found} == {type(parameter.default)}


@pytest.mark.parametrize(
    ("parameter", "given", "told"),
    [
        (SHARE, "25", "--x is a share from 0 to 1: write 0.25, not 25"),
        (SHARE, "1.2", "--x must lie between 0 and 0.5, not 1.2"),
        (SHARE, "60", "--x must lie between 0 and 0.5, not 60"),
        (SHARE, "0.6", "--x must lie between 0 and 0.5, not 0.6"),
        (SHARE, "0:1", "write a range as FROM:TO:STEP, such as 0:1:0.25"),
        (SHARE, "0:0.5:0", "by a step above 0"),
        (SHARE, "0:0.5:1e-9", "over 10,000 values: use a wider step"),
        (SHARE, {"from": 0, "until": 1}, "{ from = 0, to = 1, step = 0.25 }"),
        (SHARE, True, "must be a number, not True"),
        (SHARE, float("nan"), "must be a finite number"),
        (TIME, "5 sec", "unknown unit: write it in s, ms, µs, us, min, h, d"),
        (TIME, "-1 s", "must be at least 0, not -1"),
        (PLAIN, "5 s", "unknown unit: write 5"),
        (COUNT, "1,000", "write 1000 or 1e3, not 1,000"),
        (TIME, "1,000 ms", "or one value without a comma, such as 1500 ms"),
        (TIME, "1,500 s", "write the unit of each value, such as 1 s,500 s"),
        (TIME, "6, 30 ms", "write the unit of each value"),
        (TIME, "1,000.5", "write 1000 or 1e3, not 1,000"),
        (TIME, ["1,000 ms"], "is not clear"),
        (COUNT, 1.5, "must be a whole number, not 1.5"),
        (COUNT, "10 s", "whole number"),
        (COUNT, [], "give at least one value"),
        (WORD, "litecoin", "choose from bitcoin, asert, not 'litecoin'"),
    ],
)
def test_an_impossible_value_is_refused_with_what_would_be_right(parameter, given, told):
    with pytest.raises(LocalError, match=re.escape(told)):
        values_of(parameter, Given(given, "--x"))


def test_every_combination_is_a_point():
    points = points_of(Coin(), {"delay": Given([1, 2], "delay")})
    assert [(point["chance"], point["delay"]) for point in points] == [
        *((0.2, 1), (0.2, 2), (0.5, 1), (0.5, 2))
    ]


def test_an_experiment_refuses_values_that_do_not_go_together():
    with pytest.raises(LocalError, match="does not stand on its edge"):
        points_of(Coin(), {"side": Given("edge", "--side")})
    with pytest.raises(LocalError, match=r"--chnce is no parameter of coin: did you mean chance\?"):
        points_of(Coin(), {"chnce": Given("0.5", "--chnce")})
    many = {"chance": Given("0:1:0.001", ""), "tosses": Given("1:100:1", "")}
    with pytest.raises(LocalError, match="100,100 points are too many"):
        points_of(Coin(), many)
