"""Classes and objects of a reader as values of `strategy` and `rule`."""

from __future__ import annotations

import threading
from functools import partial

import pytest

from nonsuch import LocalError
from nonsuch.study import Selfish, Stubborn, run
from nonsuch.study.experiments import difficulty
from nonsuch.study.retargeting.chain import LIMIT
from nonsuch.study.retargeting.rules import Lwma


def played(**values):
    return run("selfish", blocks=1000, attacker=0.3, miners=2, precision=99, processes=1, **values)


def test_classes_objects_and_names_stand_in_one_table():
    class Tired(Selfish):
        """An object that a run changes must be new in each."""

        runs = 0

        def begin(self, view):
            super().begin(view)
            self.runs += 1
            assert self.runs == 1

    own = [Selfish, Tired(), Selfish, Stubborn(trail=1), partial(Stubborn, lead=True, fork=False)]
    rows = played(strategy=[*own, "selfish,honest"])[::2]
    assert [row["strategy"] for row in rows] == [
        *("Selfish", "Tired", "Selfish 2", "Stubborn(trail=1)", "Stubborn(lead=True, fork=False)"),
        *("selfish", "honest"),
    ]
    assert rows[0]["value"] == rows[1]["value"] != rows[3]["value"]
    assert [row["note"].startswith("theory says at most") for row in rows[4:6]] == [True, False]


def test_a_rule_of_a_reader_is_played_like_the_built_in_one(monkeypatch):
    monkeypatch.setattr(difficulty, "PERIOD", 5)
    rows = run("difficulty", rule=["lwma", Lwma(LIMIT)], precision=1e9, processes=1)
    ours, theirs = (row for row in rows if row["measure"] == "interval")
    assert (theirs["rule"], theirs["value"], theirs["theory"]) == ("Lwma", ours["value"], None)


def test_what_cannot_play_is_refused_before_any_run():
    locked = Selfish()
    locked.lock = threading.Lock()
    for values, told in (
        ({"strategy": dict}, "dict is not a strategy"),
        ({"strategy": Lwma}, "cannot make Lwma without arguments: .*'limit'"),
        ({"strategy": locked}, "cannot copy Selfish for each run: .*lock"),
        ({"engine": Selfish}, "engine must be a word, not the code Selfish"),
    ):
        with pytest.raises(LocalError, match=told):
            played(**values)
    with pytest.raises(LocalError, match="Selfish is not a rule: it needs next_target"):
        run("difficulty", rule=Selfish)
