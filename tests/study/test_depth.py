"""Reorganisations: how they are counted, and that they come as often as theory says."""

from __future__ import annotations

from collections import Counter

import pytest

from nonsuch.study import run, theory, world_engine
from nonsuch.study.blocks import Blocks
from nonsuch.study.experiments.depth import Depth, reorganisations
from nonsuch.study.experiments.played import play
from nonsuch.study.network import Network
from tests.study.test_experiments import Z_MAX, distances, shortened, usual


def test_theory_gives_the_values_of_an_exact_markov_chain():
    # Computed by another program, for a third of the hash rate (0.33) and gamma 0.
    found = [1_000 * theory.reorganisations(0.33, 0, depth, 100) for depth in (1, 2, 4, 6, 10)]
    assert [round(each, 1) for each in found[:4]] == [97.2, 19.2, 6.8, 3.4]
    assert round(found[4], 2) == 1.14


@pytest.mark.parametrize(("gamma", "miners"), [(0, 1), (0.5, 2), (0.9, 100), (1, 10)])
def test_all_reorganisations_together_take_the_honest_blocks_that_are_stale(gamma, miners):
    share, wins = 0.35, gamma * (1 - 1 / miners)
    given_up = sum(theory.reorganisations(share, gamma, depth, miners) for depth in range(1, 200))
    kept = theory.selfish_growth(share) * (1 - theory.selfish(share, wins))
    assert given_up == pytest.approx(1 - share - kept)


def test_a_node_gives_up_the_blocks_after_the_fork_and_hears_honest_blocks_first():
    blocks = Blocks(Network.complete(2, 0))
    hidden = [0]
    for _ in range(3):
        hidden.append(blocks.add(0, hidden[-1], 1.0))
    public = 0
    for now in (2.0, 3.0):  # The attacker answers each block at once with one of the same height.
        public = blocks.add(1, public, now)
        blocks.send(public, 1, now)
        blocks.send(hidden[blocks.height[public]], 0, now)
    assert list(reorganisations(blocks)) == []
    blocks.send(hidden[3], 0, 3.0)
    assert list(reorganisations(blocks)) == [2]


@pytest.mark.parametrize("depth", [1, 3])
def test_races_among_few_miners_are_as_deep_as_theory_says(depth):
    experiment = shortened(Depth())
    point = usual(experiment, attacker=0.4, gamma=0.5, miners=2, depth=depth)
    assert abs(distances(experiment, point)["reorganisations"]) < Z_MAX


def test_both_engines_give_the_same_reorganisations():
    point = usual(Depth(), attacker=0.45, gamma=0.5, miners=4)
    fast = Counter(reorganisations(play(Depth().setup(point), 3, 400)))
    assert fast == Counter(reorganisations(play(Depth().setup(point), 3, 400, world_engine.play)))
    assert max(fast) > 2


def test_a_depth_that_never_occurs_has_an_interval_in_the_unit_of_the_table():
    experiment = Depth()
    experiment.blocks = 1_000
    (row,) = run(experiment, attacker=0.1, depth=20, processes=1)
    assert row["value"] == 0 < row["theory"] < row["high"]
    assert row["high"] == pytest.approx(1_000 * 3.84 / row["blocks"], rel=0.01)  # Wilson's.
    assert abs(row["z"]) < 0.1
