"""Our miners beside published ones: they agree, share fairly, and do not fall for attackers."""

from __future__ import annotations

import functools

import pytest

from nonsuch.networks.gossip.scenarios.mixed import MixedGossipScenario, MixedGossipStory
from nonsuch.scenarios.block_shares import Share, is_share_likely
from tests.scenarios.gossip_attacks import ATTACKER_SHARE, ATTACKS, share

SEEDS = (0, 1, 2, 3, 4, 5, 76, 956242526, 10111, 20016)
"""In 76, a slow miner is late with its payloads. In the next, a published miner finds two blocks
while one of ours sends old ones. With the last two, a payload was lost when a miner took a branch
without its beginning."""


@functools.cache
def story(seed: int) -> MixedGossipStory:
    return MixedGossipScenario(seed).run()


def test_all_miners_end_on_one_chain_and_find_blocks_as_their_speeds_say() -> None:
    stories = [story(seed) for seed in SEEDS]
    assert {each.network for each in stories} == {"lan", "lossy"}
    assert any(each.adopted for each in stories), "some of ours started without the beginning"
    assert any(not each.adopted for each in stories)


def test_all_published_miners_together_have_their_share_of_all_blocks() -> None:
    """A disadvantage that is too small for one run would show here."""
    blocks, chances = 0, []
    for each in map(story, SEEDS):
        blocks += sum(made for name, made in each.shares.items() if name.startswith("theirs"))
        chances += [each.chance] * sum(each.shares.values())
    assert len(chances) > 1000
    assert is_share_likely(Share("theirs", blocks, tuple(chances)))


@pytest.mark.parametrize("attack", ATTACKS)
def test_a_branch_without_a_beginning_gives_an_attacker_no_more_than_without_the_rule(
    attack: str,
) -> None:
    today = share(attack, 2, [1], 500, adopts=False)
    assert share(attack, 2, [1], 500, adopts=True) <= today < ATTACKER_SHARE


def test_an_attacker_at_the_start_cannot_part_miners_that_do_not_know_each_other_yet() -> None:
    assert share("forged", 3, [6], 300, adopts=True) == 0
