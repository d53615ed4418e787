"""Strategies in whole networks, with real hashes and datagrams. An honest miner counts."""

from functools import partial

import pytest

from nonsuch.chain.tree import branch
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.scenarios.cheats import GossipCheat
from nonsuch.networks.gossip.scenarios.third_party_models import MinerModel
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.scenarios.cores import RawBytesWire
from nonsuch.sim.conditions import Conditions
from nonsuch.sim.datagrams import Datagrams
from nonsuch.sim.world import Ranks, World
from nonsuch.study import theory
from nonsuch.study.experiments.selfish import STRATEGY
from nonsuch.study.loading import find_strategy
from nonsuch.study.real_attacker import RealAttacker
from nonsuch.work.target import Target

TARGET = Target.from_work(40)


def add_miner(world, name, names, rate, strategy="", *, genesis=False):
    data = b"genesis %d" % world.seed
    make = partial(Miner, settings := GossipSettings(name, TARGET, genesis, data, calls=True))
    if strategy:
        make = partial(RealAttacker, settings, find_strategy(strategy, 0.4, 0), 0.4, world.rng)
    world.add(name, make, hash_rate=rate, **PLAN.links([peer for peer in names if peer != name]))


def own_blocks(miner):
    return sum(entry.block.data.startswith(b"attacker") for entry in branch(miner.tree.tip))


@pytest.mark.slow
def test_a_selfish_miner_gets_the_part_of_the_theory():
    world, names = World(4, checks=False, ranks=Ranks(16)), ["attacker", "a", "b"]
    add_miner(world, "attacker", names, 32, "selfish")
    for name in "ab":
        add_miner(world, name, names, 24, genesis=name == "a")
    world.run(1000)
    mined = [world.core(name).statistics().mined for name in names]
    hashes, won = mined[0] / sum(mined), own_blocks(world.core("a")) / world.core("a").tree.height
    assert won > hashes + 0.05
    assert won == pytest.approx(theory.selfish(hashes, 0), abs=0.03)


@pytest.mark.slow
@pytest.mark.parametrize(("seed", "strategy"), [*enumerate(STRATEGY.choices)])
def test_it_survives_cheats_lost_datagrams_a_late_neighbour_and_restarts(seed, strategy):
    world = World(seed, Conditions(loss=0.1, duplication=0.1, reordering=0.2), ranks=Ranks(16))
    cheats = ["lazy", "flooder", "equivocator", "withholder"]
    names = ["attacker", "a", "late", *cheats]
    add_miner(world, "attacker", names, 24, strategy)
    add_miner(world, "a", ["attacker", *cheats], 30, genesis=True)
    for kind in cheats:
        cheat = partial(GossipCheat, kind, TARGET, 8.0, world.new_rng())
        world.add(kind, cheat, **PLAN.links(names[:2]))
    add_miner(world, "late", ["attacker"], 0)
    world.at(0.01, partial(world.crash, "late"))
    world.at(40, partial(world.restart, "late", keep_disk=False))
    for seconds, keep_disk in ((15, False), (50, True)):
        world.at(seconds, partial(world.crash, "attacker"))
        world.at(seconds + 3, partial(world.restart, "attacker", keep_disk=keep_disk))
    first_life = world.core("attacker")
    world.run(100)
    miners = [world.core(name) for name in names[:3]]
    assert world.run_until(lambda: len({miner.statistics().tip for miner in miners}) == 1, 60)
    # Only the store says which blocks are a miner's own, and the first one is lost.
    forgotten = sum(first_life.is_own(entry.block) for entry in branch(miners[2].tree.tip))
    assert miners[0].chain_share().own == own_blocks(miners[2]) - forgotten > 0
    assert miners[0].statistics().mined > 0 < miners[0].statistics().invalid


@pytest.mark.parametrize("seed", range(2))
def test_third_party_miners_get_its_blocks_and_the_chain_keeps_growing(seed):
    world, names = World(seed, checks=False, ranks=Ranks(16)), ["attacker", "a", "b"]
    add_miner(world, "attacker", names, 16, "selfish", genesis=True)
    for name in "ab":
        hooks = {"on_mined": lambda _: None, "on_read": lambda *_: None, "begins": False}
        make = partial(MinerModel, name, TARGET, world.new_rng(), field="previous", **hooks)
        peers = tuple(peer for peer in names if peer != name)
        world.add(name, make, hash_rate=12, datagrams=Datagrams(peers, RawBytesWire))
    world.run(600)
    attacker = world.core("attacker")
    tip = attacker.tree.tip.block.id
    assert world.run_until(lambda: all(world.core(name).knows(tip) for name in "ab"), 5)
    assert attacker.tree.height > 100
    assert attacker.chain_share().share > 0.5
