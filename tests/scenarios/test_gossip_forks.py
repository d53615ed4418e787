"""Gossip miners that were apart: among their own kind, also with closed TCP ports."""

from __future__ import annotations

from functools import partial

import pytest

from nonsuch import node
from nonsuch.networks.gossip.messages import ROOT, GossipBlock, Payload
from nonsuch.networks.gossip.miner import CHAIN_SUBJECT, Miner
from nonsuch.networks.gossip.plan import PLAN
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.sim.access import AccessLink
from nonsuch.sim.conditions import LAN, Conditions
from nonsuch.sim.world import World
from nonsuch.work.target import Target

TARGET = Target.from_work(1)
LINK = AccessLink(1_250_000, 0.01)


def blocks_of(name, common, own):
    blocks = []
    for height in range(common + own):
        data = b"%b %08d" % (name if height >= common else b"c", height)
        blocks.append(GossipBlock(data, blocks[-1].id if blocks else ROOT, bytes(8), 1))
    return blocks


class Network:
    def __init__(self, seed=0, conditions=LAN, link=LINK):
        self.world, self.link, self.names = World(seed, conditions), link, []
        self.world.checks = False

    def add(self, name, peers, blocks=(), *, listens=True):
        # With a closed port, idle miners cannot tell each other from third-party ones.
        settings = GossipSettings(name, TARGET, counts=False, calls=True, uniform=not listens)
        links = {**PLAN.links(peers), "listens": listens}
        self.world.add(name, partial(Miner, settings), hash_rate=10, **links)
        self.world.write_records(name, CHAIN_SUBJECT, [block.announcement for block in blocks])
        self.world.set_access(name, self.link)
        self.names.append(name)

    def tip(self, name):
        core = self.world.core(name)
        return core.tree.tip and core.tree.tip.block.id

    def seconds_to_agree(self, limit=120):
        began = self.world.seconds
        self.world.run(began)
        assert self.world.run_until(lambda: len({*map(self.tip, self.names)}) == 1, limit)
        return self.world.seconds - began

    def busiest_link(self, seconds=60):
        """Bytes a second in both directions together, after ten seconds of rest."""
        world, traffic = self.world, self.world.network.traffic
        world.run(world.seconds + 10)
        traffic.clear()
        world.run(world.seconds + seconds)
        return max(traffic[one, other] + traffic[other, one] for one, other in [*traffic]) / seconds

    def mine(self, name, data):
        self.world.deliver(name, node.Received(node.LOCAL, Payload(data)))
        self.world.run(self.world.seconds + 1)


def pair(longer, shorter, seed=0, conditions=LAN, *, listen=(True, True)):
    network = Network(seed, conditions)
    network.add("ann", ["ben"], longer, listens=listen[0])
    network.add("ben", ["ann"], shorter, listens=listen[1])
    return network


@pytest.mark.slow
@pytest.mark.parametrize(("common", "depth"), [(1000, 10_000), (20_000, 8200)])
def test_a_deep_fork_heals_in_at_most_twice_the_time_of_a_newcomer(common, depth):
    longer = blocks_of(b"a", common, depth + 1)
    fork = pair(longer, blocks_of(b"b", common, depth))
    assert fork.seconds_to_agree() <= 2 * pair(longer[: depth + 1], []).seconds_to_agree()
    assert fork.busiest_link() < 2000


@pytest.mark.slow
@pytest.mark.parametrize("loss", [0, 0.1])
@pytest.mark.parametrize("listen", [(False, False), (True, False), (False, True)])
@pytest.mark.parametrize(("common", "depth"), [(1, 4100), (3000, 1100), (50, 104)])
def test_a_fork_heals_with_closed_tcp_ports(common, depth, listen, loss):
    chains = blocks_of(b"a", common, depth + 1), blocks_of(b"b", common, depth)
    network = pair(*chains, depth, Conditions(loss=loss), listen=listen)
    network.seconds_to_agree(600)
    network.world.run(network.world.seconds + 30)
    assert network.busiest_link() < 2000


@pytest.mark.parametrize("listen", [(True, True), (False, False)])
@pytest.mark.parametrize("depth", [1, 2, 50])
def test_idle_miners_with_equal_branches_choose_the_lower_hash(depth, listen):
    chains = blocks_of(b"a", 3, depth), blocks_of(b"b", 3, depth)
    network = pair(*chains, listen=listen)
    network.seconds_to_agree()
    assert network.tip("ann") == min(blocks[-1].id for blocks in chains)
    assert network.busiest_link(20) < 2000


@pytest.mark.parametrize("students", [3, pytest.param(30, marks=pytest.mark.slow)])
def test_a_class_that_knows_only_its_lecturer_is_quiet(students):
    network = Network()
    network.add("lecturer", [], blocks_of(b"a", 0, 400))
    for number in range(students):
        network.add(f"student-{number}", ["lecturer"])
    network.seconds_to_agree()
    network.mine("student-0", b"one more")
    assert network.seconds_to_agree() == 0
    assert network.busiest_link(20) < 2000


def test_long_blocks_pass_a_path_that_drops_long_datagrams():
    network = Network(link=AccessLink(datagram_bytes_max=1280))
    network.add("ann", ["ben"], blocks_of(b"a", 0, 3))
    network.add("ben", ["ann"])
    network.world.run(20)
    for blocks in ([bytes(4096), b"short"], [bytes(4096)]):
        for data in blocks:
            network.mine("ann", data)
        assert network.seconds_to_agree() < 5
    assert network.busiest_link() < 2000


@pytest.mark.slow
def test_a_long_block_crosses_the_only_bridge_between_groups_that_hear_no_datagram():
    network, long = Network(link=AccessLink(datagram_bytes_max=1280)), bytes(2000)
    for group, other in ("ab", "ba"):
        names = [f"{group}{number}" for number in range(10)]
        for name in names:
            peers = [peer for peer in names if peer != name] + [f"{other}0"] * (name == names[0])
            network.add(name, peers, [GossipBlock(long, ROOT, bytes(8), 1)])
    network.world.run(10)
    network.mine("a5", long)
    assert network.seconds_to_agree() < 45
