"""Seeds of the gossip scenario: every one of them is a minute of trouble, and an agreement."""

from __future__ import annotations

import pytest

from nonsuch.networks.gossip import miner, payload_files
from nonsuch.networks.gossip.missed_blocks import CONFIRMED_BLOCKS, GapWatcher
from nonsuch.networks.gossip.scenarios.cheats import CHEATS, MINING_CHEATS
from nonsuch.networks.gossip.scenarios.gossip import (
    HASH_RATE,
    MENDED_SECONDS,
    STALE_PAYLOAD,
    GossipScenario,
    _HonestMiners,
    stale_share,
)
from nonsuch.networks.gossip.sync import Sync
from nonsuch.scenarios.every_step import PAIRS, play_case
from nonsuch.sim.conditions import LAN, PERFECT, Conditions
from nonsuch.sim.world import World
from tests.scenarios.histories import hashes_elsewhere
from tests.scenarios.seeds import assert_seeds_pass, first_error, first_step_error

SEEDS = (1, 11, 13, 21, 23, 28, 29, 30, 44)
"""They have all cheats. In 11 one claims a false height; in 13 a pool's last nonce is a proof."""


def test_after_all_trouble_there_is_one_chain_and_it_is_the_one_with_most_work() -> None:
    reports = assert_seeds_pass(GossipScenario, SEEDS)
    assert {cheat for each in reports for cheat in each.cheats} == {*CHEATS, *MINING_CHEATS}
    assert {"--pool", "files of payloads"} <= {name for each in reports for name in each.features}


@pytest.mark.parametrize("pairs", [0, pytest.param(PAIRS, marks=pytest.mark.full)])
def test_a_fork_with_payloads_survives_each_fault_at_each_step(pairs: int) -> None:
    assert STALE_PAYLOAD in play_case(GossipScenario, "fork", {}).situations
    assert not first_step_error(GossipScenario, "fork", pairs)


def nothing(*_):
    return None


def pauses_for_a_claim(downloads):
    return any(peer.state.is_ahead for peer in downloads._sources)


def each_line_is_an_end(files, line):
    files._ends[line._replace(path=b"")] = None


def reports_at_once(watcher):
    if watcher._gap and watcher._gap.blocks >= CONFIRMED_BLOCKS:
        watcher._report_if_apart()


@pytest.mark.parametrize(
    ("seed", "owner", "name", "fault", "failure"),
    [
        (29, miner, "check_work", nothing, "blocks without work"),
        (44, miner, "_beats_tip", lambda new, tip, _: new.height >= tip.height, "longest-chain"),
        (0, miner.Miner, "_requeue_payloads", nothing, "the chain lacks these"),
        (2, Sync, "is_in_long_download", pauses_for_a_claim, "was shown no work"),
        (25, miner, "_beats_last_tip", miner._beats_tip, "different tips"),
        (
            5,
            payload_files.PayloadFiles,
            "_note_stored",
            each_line_is_an_end,
            "the chain lacks these",
        ),
        (15, GapWatcher, "_plan_report", reports_at_once, "advises a new store"),
        (1, miner.Miner, "keep", nothing, "has not stored them"),
    ],
)
def test_the_judge_finds_a_mistake(monkeypatch, seed, owner, name, fault, failure) -> None:
    monkeypatch.setattr(owner, name, fault)
    assert failure in first_error(GossipScenario, [seed])


def test_a_restarted_miner_fetches_the_equal_branch_of_its_gap() -> None:
    """Its peer has moved, so it takes that one's datagrams for those of a third-party miner."""
    world = World(3, LAN)
    group = _HonestMiners(world, ["restarts", "moves"], HASH_RATE)
    world.run(20)
    world.move("moves")
    world.partition({"restarts"}, {"moves"})
    height = group.miner("moves").tree.height + 3
    world.set_hash_rate("moves", 0)
    for name in group.names:
        tree = group.miner(name).tree
        world.set_hash_rate(name, HASH_RATE)
        assert world.run_until(lambda tree=tree: tree.height == height, 100)
        world.set_hash_rate(name, 0)
    world.run(world.seconds + 1)
    world.restart("restarts")
    world.heal()
    world.run(world.seconds + 40)
    assert not group.miner("restarts").tree.orphans
    assert group.miner("restarts").searches


def test_a_restarted_miner_also_fetches_a_shorter_branch_and_closes_its_gap() -> None:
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
    assert not group.miner("restarts").tree.orphans
    assert group.miner("restarts").searches


def test_a_seed_is_one_history_on_every_machine() -> None:
    assert hashes_elsewhere(GossipScenario, [23]) == [GossipScenario(23).run().trace_hash]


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
