"""Published miners never stand still because ours have lost a block, or were away."""

from __future__ import annotations

import pytest

from nonsuch.networks.gossip.scenarios.missed_blocks import FIRST_BLOCKS, GAPS, GapScenario
from tests.scenarios.seeds import assert_seeds_pass, first_error


@pytest.mark.parametrize("step", [3, pytest.param(1, marks=pytest.mark.full)])
def test_published_miners_go_on_whenever_the_gap_comes(step: int) -> None:
    """With a step of 3, each moment still has a gap, and each kind of gap has several moments."""
    assert_seeds_pass(GapScenario, range(0, len(GAPS) * FIRST_BLOCKS, step))


@pytest.mark.parametrize("seed", [1300, 1719, 1866, 2669, 5063])
def test_two_of_ours_that_return_do_not_take_each_other_for_published_miners(seed: int) -> None:
    assert GapScenario(seed).run().gap == "store"


def test_one_of_ours_does_not_repeat_the_late_genesis_that_another_has_sent() -> None:
    assert GapScenario(9000013).run().gap == "lost"


def test_ours_keep_their_stores_while_a_tie_has_stopped_all_published_miners():
    assert GapScenario(7000298).run().gap == "empty"


def test_the_judge_finds_a_confirmed_payload_that_is_repeated_after_a_restart(monkeypatch):
    assert not first_error(GapScenario, [25])
    monkeypatch.setattr("nonsuch.networks.gossip.miner.CONFIRMED_BLOCKS", 1000)
    assert "repeats b'payload" in first_error(GapScenario, [25])
