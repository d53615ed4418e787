"""The list that `run` returns: its table, its plot and its files."""

from __future__ import annotations

import json
import pickle
import sys
from pathlib import Path
from xml.etree import ElementTree

import pytest

from nonsuch import LocalError
from nonsuch.study import Theory, run
from tests.study.coin import Coin

QUICK = {"processes": 1, "precision": 1, "tosses": 50}


@pytest.fixture
def rows():
    return run(Coin, chance=[0.2, 0.4, 0.6], **QUICK)


def column(rows, title):
    """The cells below a title, in the table that a notebook shows."""
    page = ElementTree.fromstring(rows._repr_html_().partition("<img")[0])
    lines = [[cell.text for cell in line] for line in page.iter("tr")]
    return [line[lines[0].index(title)] for line in lines[1:]]


def markers(rows):
    return rows.plot().svg.count('class="f0" fill="#1a66cf" d=')


def test_it_is_still_a_list_of_dicts(rows):
    assert json.loads(json.dumps(rows)) == rows
    assert {type(row) for row in rows} == {dict}
    assert repr(rows) == repr(list(rows))
    assert type(rows)(iter(rows)) == rows  # As `dataclasses.asdict` copies a list.


def test_a_plot_may_have_one_measure(rows):
    assert "Won tosses" in rows.plot().svg
    assert "Won tosses" not in rows.plot("time").svg
    with pytest.raises(LocalError, match="no measure 'win': did you mean wins"):
        rows.plot("win")


def test_the_table_and_the_plot_follow_sorting_and_removing(rows):
    rows.sort(key=lambda row: -row["chance"])
    assert column(rows, "chance") == ["0.6", "0.6", "0.4", "0.4", "0.2", "0.2"]
    rows[:] = [row for row in rows if row["measure"] == "wins"]
    assert [float(each) for each in column(rows, "theory")] == [0.3, 0.2, 0.1]
    assert (markers(rows), markers(rows[1:])) == (3, 2)
    assert "<img" in rows[1:]._repr_html_()
    assert "<img" not in rows[2:]._repr_html_()  # One point is not worth a plot.


@pytest.mark.parametrize(
    "change",
    [lambda rows: rows[1].update(value=77), lambda rows: rows.insert(1, {"value": 77, "new": []})],
)
def test_changed_rows_are_shown_and_saved_as_they_are_now(rows, change, tmp_path):
    change(rows)
    assert column(rows, "value")[1] == "77"
    assert "<img" not in rows._repr_html_()
    assert ",77," in rows.save(tmp_path / "a.csv").read_text(encoding="utf-8").splitlines()[2]
    for name in ("a.svg", "a.tex"):
        with pytest.raises(LocalError, match="row 1 was changed or added"):
            rows.save(tmp_path / name)


def test_two_studies_of_one_experiment_share_a_plot(rows):
    both = rows + run(Coin, chance=[0.2, 0.6], side="tails", seed=2, **QUICK)
    assert column(both, "side") == ["heads"] * 6 + ["tails"] * 4
    assert len(rows) == 6
    for text in ("side heads<", "side tails<", "seed 1<", "seed 2<"):
        assert text in both.plot().svg

    class Other(Coin): ...

    with pytest.raises(LocalError, match=r"different experiments \(Other and coin\)"):
        (rows + run(Other, **QUICK)).plot()


def test_a_long_table_shows_its_ends_and_says_why_it_has_no_plot():
    rows = run(Coin, chance="0.1:0.9:0.1", delay="1:9:1", **QUICK | {"tosses": 2})
    assert column(rows, "chance")[9:12] == ["0.1", "…", "0.9"]
    assert "20 of 162 rows" in rows._repr_html_()
    assert "no plot: a plot has room for 8 lines" in rows._repr_html_()


def test_a_pickle_needs_no_class_of_the_user_and_shows_the_same():
    class Local(Coin):
        def theory(self, point):
            return {"wins": Theory(point["chance"] ** 2, bound="at most")}

        def remark_on(self, point):
            return f"a remark on {point['side']}"

    rows = run(Local, chance=[0.2, 0.6], side=["heads", "tails"], **QUICK)
    loaded = pickle.loads(pickle.dumps(pickle.loads(pickle.dumps(rows))))
    assert loaded == rows
    assert loaded._repr_html_() == rows._repr_html_()
    assert "a remark on tails" in loaded._repr_html_()
    assert markers(loaded[1:]) == markers(rows[1:])


def test_results_that_an_earlier_release_has_pickled_load():
    """A pickle has the names of modules and private classes. Commit 25618bef wrote this one."""
    results = pickle.loads((Path(__file__).parents[1] / "data/earlier_results.pickle").read_bytes())
    assert [row["attacker"] for row in results["study"]] == [0.2, 0.2, 0.3, 0.3]
    assert "Stubborn(lead=True)" in results["study"]._repr_html_()
    assert markers(results["study"])
    assert "node-1" in results["table"]._repr_html_()
    assert results["outcome"].proof.nonce == 66


def test_a_wrong_suffix_and_a_missing_library_are_named(rows, tmp_path, monkeypatch):
    with pytest.raises(LocalError, match=r"end with .csv, .json, .tex, .svg, .pdf or .png, not"):
        rows.save(tmp_path / "a.xlsx")
    monkeypatch.setitem(sys.modules, "matplotlib", None)
    with pytest.raises(LocalError, match=r"a\.pdf needs the package matplotlib"):
        rows.save(tmp_path / "a.pdf")
    assert [rows.save(tmp_path / "a.svg")] == list(tmp_path.iterdir())
