"""The plot is valid SVG with every measured point and the line of theory."""

from __future__ import annotations

from itertools import pairwise
from xml.etree import ElementTree

import pytest

import nonsuch.study
from nonsuch import LocalError
from nonsuch.study import Measure, Point, Theory
from nonsuch.study.plots.graph import across_of
from nonsuch.study.plots.scales import labels, scale_for
from nonsuch.study.runner import run
from tests.study.coin import Coin

SVG = "{http://www.w3.org/2000/svg}"


def drawn(experiment=None, **values):
    coin = experiment or Coin()
    return run(coin, processes=1, precision=1, **values).plot().svg


def test_each_point_has_a_marker_and_each_series_a_name_and_a_line():
    tree = ElementTree.fromstring(drawn(chance=[0.2, 0.4, 0.6], side=["heads", "tails"]))
    markers = [each for each in tree.iter(f"{SVG}path") if each.get("transform")]
    assert len(markers) == 2 * 3 * 2 + 1  # measures, chances, sides; and the legend
    texts = [each.text for each in tree.iter(f"{SVG}text")]
    assert {"What does a coin pay?", "Chance of heads", "Time of a win, s"} <= set(texts)
    assert texts.count("side heads") == texts.count("side tails") == 2
    lines = [each.get("d") for each in tree.iter(f"{SVG}path") if each.get("fill") == "none"]
    assert len(lines) == 4
    assert all(line.count("L") > 50 for line in lines)


def test_a_word_or_a_single_value_has_a_place_too():
    tree = ElementTree.fromstring(drawn(chance=0.5, side=["heads", "tails"]))
    assert {"heads", "tails"} <= {each.text for each in tree.iter(f"{SVG}text")}
    assert "nan" not in drawn(chance=0.5)


def test_a_measured_zero_does_not_make_the_axis_logarithmic():
    texts = [each.text for each in ElementTree.fromstring(drawn(chance=[0, 0.5, 1])).iter()]
    assert "0.1" in texts
    assert "0.001" not in texts


def test_a_title_has_its_unit():
    class Titled(Coin):
        measures = (
            Measure("wins", "Won tosses", "share"),
            Measure("time", "Time of all wins", "s"),
        )

    assert ">Time of all wins, s<" in drawn(Titled())


def test_text_of_an_experiment_cannot_break_the_file():
    class Odd(Coin):
        question = "Is 1 < 2 & 'true'?"

    tree = ElementTree.fromstring(drawn(Odd()))
    assert tree.findtext(f"{SVG}title") == Odd.question


def test_too_many_lines_are_refused():
    with pytest.raises(LocalError, match="room for 8 lines, not for 10: give chance fewer values"):
        drawn(chance="0.1:1:0.1", tosses=list(range(1, 12)))


@pytest.mark.parametrize(
    ("values", "written"),
    [
        ([0, 1], "0.0 0.2 0.4 0.6 0.8 1.0"),
        ([0.25, 0.45], "0.25 0.30 0.35 0.40 0.45"),
        ([0, 0.5], "0.0 0.1 0.2 0.3 0.4 0.5"),
        ([1, 200], "1 2 5 10 20 50 100 200"),
        ([0.00001, 1], "1e-05 0.0001 0.001 0.01 0.1 1"),
        ([600, 600], "300 400 500 600 700 800 900"),
    ],
)
def test_an_axis_has_round_values(values, written):
    assert " ".join(labels(scale_for(values).ticks())) == written


def test_the_public_names_are_there():
    assert all(hasattr(nonsuch.study, name) for name in nonsuch.study.__all__)


def test_a_wide_range_has_a_logarithmic_axis_with_theory_at_possible_points_only():
    class Even(Coin):
        measures = Coin.measures[:1]

        def check(self, point):
            if point["tosses"] % 2:
                raise LocalError("the number of tosses must be even")

        def theory(self, point):
            self.check(point)
            return {"wins": Theory(0.1)} if point["tosses"] < 1_000 else {}

    tree = ElementTree.fromstring(drawn(Even(), chance=0.2, tosses=[10, 100, 1_000]))
    places = [each.get("transform") for each in tree.iter(f"{SVG}path") if each.get("transform")]
    first, second, third = (float(each[10:].partition(",")[0]) for each in places[:3])
    assert second - first == pytest.approx(third - second, abs=0.2)
    assert second - first > 50
    (line,) = [each.get("d") for each in tree.iter(f"{SVG}path") if each.get("fill") == "none"]
    assert 20 < line.count("L") < 79, "of 81 values, odd ones have no theory"
    assert "Tosses of a run" in {each.text for each in tree.iter(f"{SVG}text")}


def test_lines_with_long_names_can_be_told_apart():
    tree = ElementTree.fromstring(
        drawn(chance=[0.123456, 0.5], tosses=[1_000, 1_001], delay=[1, 2, 3])
    )
    names = {each.text for each in tree.iter(f"{SVG}text") if "tosses 1," in (each.text or "")}
    assert "theory for chance 0.123456, tosses 1,001" in names
    assert {each for each in names if not each.startswith("theory")} == {
        "chance 0.1234…tosses 1,000",
        "chance 0.1234…tosses 1,001",
        "chance 0.5, tosses 1,000",
        "chance 0.5, tosses 1,001",
    }


def test_a_study_without_anything_to_draw_is_refused():
    class Timed(Coin):
        measures = Coin.measures[1:]

    with pytest.raises(LocalError, match="nothing to plot: no run had a value"):
        drawn(Timed(), chance=0)
    Timed.parameters = ()
    with pytest.raises(LocalError, match="Timed has no parameters, and so no plot"):
        across_of(Timed(), [Point()])


def test_an_axis_of_whole_numbers_has_whole_ticks():
    for last in range(1, 300):
        assert all(each % 1 == 0 for each in scale_for([1, last]).ticks(whole=True)), last


def test_the_optimal_attack_is_one_named_line_in_a_colour_of_its_own():
    attacks = {"strategy": [nonsuch.study.Selfish, "lead-stubborn"], "attacker": [0.1, 0.12]}
    tree = ElementTree.fromstring(drawn("selfish", blocks=1000, miners=1, **attacks))
    samples = {name.text: sample.get("class") for sample, name in pairwise(tree)}
    assert samples["optimal attack (upper limit)"] == "s2", "the attacks have 0 and 1"
    lines = [each.get("class") for each in tree if each.get("fill") == "none"]
    assert lines == ["s2", samples["honest mining"]]


def test_a_plot_states_the_horizon():
    svg = drawn("doublespend", attacker=0.51, confirmations=[1, 2], blocks=1000)
    assert ">attacker 0.51 · horizon 100<" in svg
    assert "succeeds with probability 1<" in svg
