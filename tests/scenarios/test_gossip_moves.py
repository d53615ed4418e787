"""Gossip miners whose machines get other addresses: they take part again, started again or not."""

from __future__ import annotations

from functools import partial

import pytest

from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.scenarios.cheats import mine
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.sim.network import LAN
from nonsuch.sim.world import World
from nonsuch.work.target import Target

TARGET = Target.from_work(400)
NAMES = ("ann", "ben", "cleo", "dan")


class Class:
    """Miners that know each other; `dan` has the laptop. Each finds a block in some ten seconds."""

    def __init__(self, seed: int = 1) -> None:
        self.world = World(seed, LAN)
        for name in NAMES:
            self.add(name, *(each for each in NAMES if each != name))
        self.world.run(30)
        assert self.agree(*NAMES)

    def add(self, name: str, *peers: str) -> None:
        settings = GossipSettings(name=name, target=TARGET, genesis=name == "ann", calls=True)
        links = PLAN.links(peers)
        self.world.add(name, partial(Miner, settings), hash_rate=40.0, **links)

    def miner(self, name: str) -> Miner:
        core = self.world.core(name)
        assert isinstance(core, Miner)
        return core

    def agree(self, *names: str) -> bool:
        tips = {repr(self.miner(name).tree.tip) for name in names}
        return len(tips) == 1

    def mined_by(self, name: str) -> int:
        """Blocks of this miner in the chain that `ann` has."""
        tree = self.miner("ann").tree
        chain = (tree.best(height).block.data for height in range(tree.height + 1))
        return sum(data.startswith(name.encode()) for data in chain)

    def takes_part(self, name: str) -> None:
        """The miner follows the others, and they take its blocks."""
        world = self.world
        assert world.run_until(lambda: self.agree(*NAMES), 30), "it did not get the chain"
        before, until = self.mined_by(name), world.seconds + 300
        while self.mined_by(name) <= before + 2 and world.seconds < until:
            world.run(world.seconds + 1)
        assert self.mined_by(name) > before + 2
        assert world.run_until(lambda: self.agree(*NAMES), 30)


def test_a_laptop_that_wakes_up_in_another_network_takes_part_again() -> None:
    story = Class()
    story.world.move("dan")
    story.world.run(60)
    story.takes_part("dan")
    (joined,) = {told.fact for told in story.world.facts if told.node == "ann"} & {
        facts.PeerConnected("dan", False)
    }
    assert not joined.configured


@pytest.mark.parametrize("keep_disk", [True, False])
def test_a_laptop_that_is_started_again_elsewhere_takes_part_again(keep_disk: bool) -> None:
    story = Class()
    story.world.crash("dan")
    story.world.move("dan")
    story.world.run(60)
    story.world.restart("dan", keep_disk=keep_disk)
    story.takes_part("dan")


def test_it_still_takes_part_after_the_others_were_started_again() -> None:
    story = Class()
    story.world.move("dan")
    story.world.run(60)
    for name in ("ann", "ben", "cleo"):
        story.world.restart(name)
    story.takes_part("dan")


def test_a_newcomer_needs_to_know_only_one_of_them() -> None:
    story = Class()
    story.add("eve", "cleo")
    assert story.world.run_until(lambda: story.agree(*NAMES, "eve"), 30)
    assert story.world.run_until(lambda: story.mined_by("eve") > 2, 300)


def test_no_miner_calls_or_sends_to_a_forged_source() -> None:
    """The victim has never said anything; an attacker uses its address."""
    story = Class()
    world = story.world
    world.add("victim", partial(Miner, GossipSettings(target=TARGET)), **PLAN.links(()))
    tip = story.miner("ann").tree.tip
    assert tip is not None
    for number in range(100):
        block = mine(b"forged %d" % number, tip.block.id, TARGET)
        datagram = GossipWire().encode(block.announcement)
        world.at(
            world.seconds + number / 10,
            partial(world.send_datagram, "dan", "ann", datagram, source="victim"),
        )
    world.run(world.seconds + 60)
    victim = story.miner("victim").statistics()
    assert victim.received == 0
    assert not any("victim" in repr(told.fact) for told in world.facts)
