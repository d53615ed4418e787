"""The pages about the experiments: their commands are valid, and theory agrees with the answers.

`python docs/studies.py` plays the commands, which takes minutes. Here only their points are made.
"""

from __future__ import annotations

import math
import re
import runpy

import pytest

from nonsuch.study.experiments import EXPERIMENTS
from nonsuch.study.loading import find_experiment
from nonsuch.study.parameter_values import Given, points_of
from nonsuch.study.statistics import Estimate, distance
from nonsuch.support.basics.confidence_intervals import NORMAL_95
from tests.manual.test_readme import ROOT

PAGES = ROOT / "docs" / "study"
OWN_OPTIONS = ("--seed", "--precision", "--plot")
commands = runpy.run_path(str(ROOT / "docs" / "studies.py"))["commands"]
INDEX = (PAGES / "index.md").read_text(encoding="utf-8")
LINKS = re.findall(r"^\| \[(.+)\]\((\w+\.md)", INDEX, re.MULTILINE)


def test_the_index_links_to_each_experiment():
    sections = (
        (PAGES / page).read_text(encoding="utf-8").partition(f"# {title}\n")[2]
        for title, page in LINKS
    )
    assert [re.search(r"nonsuch study (\w+)", text)[1] for text in sections] == list(EXPERIMENTS)


@pytest.mark.parametrize("name", EXPERIMENTS)
def test_an_experiment_has_a_picture_and_three_exercises_that_agree_with_theory(name):
    _, file = LINKS[list(EXPERIMENTS).index(name)]
    page = PAGES / file
    picture, *exercises = (command for command in commands(page) if command.name == name)
    assert f"](../pictures/study-{picture.options['--plot']})" in page.read_text(encoding="utf-8")
    assert points(picture)
    assert len(exercises) == 3
    for exercise in exercises:
        assert exercise.options["--seed"]
        assert exercise.answers
        for answer in exercise.answers:
            assert is_near_theory(answer, exercise), answer


def points(command):
    given = {
        option.removeprefix("--"): Given(value, option)
        for option, value in command.options.items()
        if option not in OWN_OPTIONS
    }
    return points_of(find_experiment(command.name), given)


def is_near_theory(answer, exercise):
    """Whether the answer may be a measure of one of the points.

    An approximation judges nothing, and neither does a point for which theory has no formula.
    """
    value, half = (float(each.replace(",", "")) for each in answer.split(" ± "))
    measured = Estimate(value, value - half, value + half, half / NORMAL_95, math.inf)
    known = [find_experiment(exercise.name).theory(point).values() for point in points(exercise)]
    distances = (distance(measured, theory) or 0 for theories in known for theory in theories)
    return not all(known) or any(abs(each) < 5 for each in distances)
