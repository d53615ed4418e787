"""An attack that draws from the global generators gives one result for one seed."""

import random
import subprocess
import sys

import pytest

from nonsuch import study
from nonsuch.study.block_history import play_history
from nonsuch.study.experiments.selfish import SelfishMining
from nonsuch.study.parameter_values import points_of

SCRIPT = """
import sys
from random import getstate, random
from nonsuch import study

class Dice(study.Experiment):
    measures = study.Measure("python"), study.Measure("numpy")

    def run(self, point, seed):
        import numpy
        drawn = {"python": study.Ratio(random(), 1), "numpy": study.Ratio(numpy.random.rand(), 1)}
        return study.Run(drawn, 1)

apart = study.run(Dice, precision=1, processes=2)
assert all(row["high"] - row["low"] > 0.1 for row in apart), "each run has its own numbers"
study.run("stale", delay=6, blocks=1000, precision=1, processes=1)
assert "numpy" not in sys.modules
random()
before = getstate(), list(sys.meta_path)
assert study.run(Dice, precision=1, processes=1) == apart
assert (getstate(), sys.meta_path) == before

import numpy
numpy.random.seed(5)
assert study.run(Dice, precision=1, processes=1) == apart
assert numpy.random.rand() == numpy.random.RandomState(5).rand()
"""


def test_both_generators_are_seeded_in_any_process_and_the_callers_go_on():
    pytest.importorskip("numpy")
    done = subprocess.run([sys.executable, "-c", SCRIPT], capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (0, "")


class Moody(study.Selfish):
    def __init__(self):
        self.draw = random.uniform

    def found(self, block):
        if self.draw(0, 1) < random.random():  # Never, if `draw` has a copy of the generator.
            super().found(block)


def test_the_copy_of_an_attack_draws_from_the_seeded_generator():
    quick = {"attacker": 0.4, "miners": 2, "blocks": 1000, "precision": 1, "processes": 1}
    made, _, copied, _ = study.run("selfish", strategy=[Moody, Moody()], **quick)
    assert made["value"] == copied["value"]


def test_a_history_repeats_too():
    experiment = SelfishMining(Moody)
    point = study.Point(points_of(experiment, {})[-1], miners=1)
    assert play_history(experiment, point, 1).blocks == play_history(experiment, point, 1).blocks
