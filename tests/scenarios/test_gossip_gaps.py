"""Published miners never stand still because ours have lost a block, or were away."""

from __future__ import annotations

import pytest

from nonsuch.networks.gossip.scenarios.missed_blocks import FIRST_BLOCKS, GAPS, SPEEDS, GapScenario


@pytest.mark.parametrize("gap", GAPS)
def test_published_miners_go_on_whenever_the_gap_comes(gap: str) -> None:
    first = GAPS.index(gap) * FIRST_BLOCKS
    stories = [GapScenario(seed).run() for seed in range(first, first + FIRST_BLOCKS)]
    assert {each.gap for each in stories} == {gap}
    assert {SPEEDS[0], SPEEDS[-1]} <= {each.speed for each in stories}


@pytest.mark.parametrize("seed", [1300, 1866, 2669, 5063])
def test_two_of_ours_that_return_do_not_take_each_other_for_published_miners(seed: int) -> None:
    assert GapScenario(seed).run().gap == "store"


def test_one_of_ours_does_not_repeat_the_late_genesis_that_another_has_sent() -> None:
    assert GapScenario(9000013).run().gap == "lost"
