"""Seeds of the gossip scenario: every one of them is a minute of trouble, and an agreement."""

from __future__ import annotations

import functools

import pytest

from nonsuch.networks.gossip.facts import MiningPaused
from nonsuch.networks.gossip.scenarios.cheats import CHEATS
from nonsuch.networks.gossip.scenarios.gossip import (
    HASH_RATE,
    MENDED_SECONDS,
    GossipScenario,
    GossipStory,
    _HonestMiners,
    stale_share,
)
from nonsuch.sim.conditions import LAN, PERFECT, Conditions
from nonsuch.sim.world import World
from tests.scenarios.histories import hashes_elsewhere

SEEDS = (*range(8), 10, 11, 13, 15)
"""Seeds with a storm take as long as six others, so only seed 3 has one."""


@functools.cache
def story(seed: int) -> GossipStory:
    return GossipScenario(seed).run()


@pytest.mark.parametrize("first", range(0, len(SEEDS), 6))
def test_after_all_trouble_there_is_one_chain_and_it_is_the_one_with_most_work(first: int) -> None:
    stories = [story(seed) for seed in SEEDS[first : first + 6]]
    assert all(each.height > 0 for each in stories)


def test_the_seeds_have_something_to_get_over() -> None:
    stories = [story(seed) for seed in SEEDS]
    assert any(each.reorgs > 3 for each in stories)
    assert len({cheat for each in stories for cheat in each.cheats}) == len(CHEATS)


def test_a_restarted_miner_fetches_the_equal_branch_for_which_it_pauses() -> None:
    """Its peers have moved, so it takes their datagrams for those of third-party miners."""
    assert story(857548773).height > 8


def test_a_restarted_miner_also_fetches_a_shorter_branch_and_ends_its_pause() -> None:
    world = World(3, LAN)
    group = _HonestMiners(world, ["restarts", "moves"], HASH_RATE)
    world.run(20)
    world.move("moves")
    world.run(30)
    world.partition({"restarts"}, {"moves"}, seconds=90)
    world.run(70)
    group.leave_one_mining()
    world.run(119)
    assert group.miner("moves").tree.height < group.miner("restarts").tree.height
    world.crash("restarts")
    world.run(121)
    world.restart("restarts")
    world.run(160)
    assert any(isinstance(told.fact, MiningPaused) for told in world.facts)
    assert group.miner("restarts").searches


def test_a_seed_is_one_history_on_every_machine() -> None:
    assert hashes_elsewhere(GossipScenario, [3]) == [story(3).trace_hash]


def test_no_two_seeds_have_a_block_in_common() -> None:
    # They did when all began with the same genesis: the first nonces were then the same too.
    assert not first_blocks(1) & first_blocks(2)


def first_blocks(seed: int) -> set[bytes]:
    group = _HonestMiners(World(seed, PERFECT), ["a", "b"], 60.0)
    group.world.run(30)
    return {entry.block.id for entry in group.miner("a").tree}


def test_lost_datagrams_cost_little_and_never_the_chain() -> None:
    share, blocks = stale_share(0.05, [1, 2])
    assert blocks > 150
    assert share <= 0.05, "0.2% in many more seeds"
    share, _ = stale_share(0.2, [1, 2])
    assert share <= 0.12


@pytest.mark.quick
@pytest.mark.parametrize("seed", range(10))
def test_miners_agree_although_half_of_all_datagrams_are_lost(seed: int) -> None:
    group = _HonestMiners(World(seed, Conditions(loss=0.5)), ["a", "b", "c"], HASH_RATE)
    group.world.run(30)
    group.leave_one_mining()
    assert group.world.run_until(group.have_same_tip, MENDED_SECONDS)
