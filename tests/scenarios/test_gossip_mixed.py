"""Our miners beside published ones: they agree, share fairly, and do not fall for attackers."""

from __future__ import annotations

import functools

import pytest

from nonsuch.networks.gossip.scenarios.mixed import MixedGossipScenario, MixedGossipStory
from nonsuch.scenarios.block_shares import Share, is_share_likely
from tests.scenarios.gossip_attacks import ATTACKER_SHARE, ATTACKS, share
from tests.scenarios.seeds import first_error

SEEDS = range(6)


@functools.cache
def played(seed: int) -> tuple[MixedGossipStory, set[str]]:
    scenario = MixedGossipScenario(seed)
    scenario.world.skip_trace_hash()
    return scenario.run(), scenario.run_report.situations


def test_all_miners_end_on_one_chain_and_find_blocks_as_their_speeds_say() -> None:
    stories, situations = zip(*map(played, SEEDS), strict=True)
    assert set().union(*situations) >= {*MixedGossipScenario.required}
    assert {each.network for each in stories} == {"lan", "lossy"}
    assert any(each.adopted for each in stories), "some of ours started without the beginning"
    assert any(not each.adopted for each in stories)


def test_all_published_miners_together_have_their_share_of_all_blocks() -> None:
    """A disadvantage that is too small for one run would show here."""
    blocks, chances = 0, []
    for each, _ in map(played, SEEDS):
        blocks += sum(made for name, made in each.shares.items() if name.startswith("theirs"))
        chances += [each.chance] * sum(each.shares.values())
    assert len(chances) > 1000
    assert is_share_likely(Share("theirs", blocks, tuple(chances)))


@pytest.mark.parametrize("attack", ATTACKS)
@pytest.mark.parametrize("adopts", [False, True])
def test_a_branch_without_a_beginning_gives_an_attacker_less_than_honest_mining(attack, adopts):
    assert share(attack, 2, [1], 500, adopts=adopts) < ATTACKER_SHARE


def test_an_attacker_at_the_start_cannot_part_miners_that_do_not_know_each_other_yet() -> None:
    """It is ahead after its first blocks, as it would be on a genesis of its own, but no longer."""
    assert share("forged", 3, [6], 300, adopts=True) < 0.05


def test_no_payload_is_lost_in_a_branch_that_is_replaced():
    assert not first_error(MixedGossipScenario, [777618543])


@pytest.mark.parametrize("seed", [777, 951])
def test_the_owners_restart_their_miners_only_when_that_helps(seed):
    assert not first_error(MixedGossipScenario, [seed])


def test_after_withholding_a_miner_does_not_repeat_the_tip_of_another():
    assert not first_error(MixedGossipScenario, [7000086])


def test_a_long_run_of_withheld_blocks_is_no_standstill():
    assert not first_error(MixedGossipScenario, [7000053])
