"""Downloads over slow lines, in virtual time: only silence ends one, and none blocks the others."""

from __future__ import annotations

import random
from collections.abc import Iterable, Sequence
from functools import cache, partial

import pytest

from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import CONTENT_CHARACTERS_MAX, Block, Transaction, genesis_block
from nonsuch.networks.peer.clients.client import PeerClient
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.records import CHAIN_SUBJECT, BlockKept
from nonsuch.networks.peer.server import sync
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.node import LOCAL, Received, Receiving, Send
from nonsuch.sim.access import AccessLink
from nonsuch.sim.world import World
from nonsuch.work.target import Target
from tests.networks.peer.blocks import make_blocks
from tests.networks.peer.pair import UNIX, Net

TARGET = Target.from_work(2)
WIRES = partial(PeerWire, dialled=True), partial(PeerWire, dialled=False)


def settings(*neighbours: str) -> PeerSettings:
    return PeerSettings(target=TARGET, mines=False, neighbours=neighbours)


@cache
def largest_blocks(count: int) -> tuple[Block, ...]:
    blocks = [genesis_block(settings().network, TARGET)]
    content = "\N{COIN}" * CONTENT_CHARACTERS_MAX
    for number in range(count):
        five = [Transaction("abcd1234", content, 5 * number + index) for index in range(5)]
        blocks += make_blocks(blocks[-1], 1, transactions=five)
    return tuple(blocks[1:])


def add_peer(world: World, name: str, *neighbours: str, chain: Sequence[Block] = ()) -> None:
    world.add(
        name,
        lambda: Peer(settings(*neighbours), world.new_rng(), UNIX),
        listens=True,
        dials={neighbour: neighbour for neighbour in neighbours},
        wires=WIRES,
    )
    world.write_records(name, CHAIN_SUBJECT, map(BlockKept.of, chain))


def assert_no_faults(world: World) -> None:
    faults = facts.PeerDropped | facts.NeighbourLost
    assert [told for told in world.facts if isinstance(told.fact, faults)] == []


def size(chain: Iterable[Block]) -> int:
    return sum(block.size for block in chain)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("newcomers", "rate", "length"),
    [(1, 16_000, 2000), (10, 125_000, 2000), (30, 16_000, 130), (1, 300, 130)],
)
def test_newcomers_behind_one_line_need_the_time_of_their_bytes(newcomers, rate, length):
    world, chain = World(1, checks=False), largest_blocks(length)
    add_peer(world, "old", chain=chain)
    world.set_access("old", AccessLink(rate))
    names = [f"new{number}" for number in range(newcomers)]
    for name in names:
        add_peer(world, name, "old")
    world.run(until=1.3 * newcomers * size(chain) / rate)
    assert [world.core_of(name, Peer).standing().height for name in names] == [length] * newcomers
    assert_no_faults(world)


@pytest.mark.slow
@pytest.mark.parametrize(("rate", "factor"), [(2000, 3), (16_000, 2), (125_000, 1.3)])
def test_eight_neighbours_do_not_fill_the_slow_line_of_a_newcomer(rate, factor):
    world, chain = World(1, checks=False), largest_blocks(2000)
    names = [f"old{number}" for number in range(8)]
    for name in names:
        add_peer(world, name, chain=chain)
    add_peer(world, "new", *names)
    world.set_access("new", AccessLink(rate))
    world.run(until=factor * size(chain) / rate)
    assert world.core_of("new", Peer).standing().height == len(chain)
    assert_no_faults(world)


@pytest.mark.slow
def test_requests_for_a_full_mempool_leave_a_slow_line_to_the_chain_and_the_mempool():
    world, chain, rate = World(1, checks=False), largest_blocks(130), 2000
    add_peer(world, "old", chain=chain)
    world.set_access("old", AccessLink(rate))
    world.run(until=1)
    for number in range(5000):
        request = messages.SubmitTransaction("abcd1234", f"{number:070}")
        world.deliver("old", Received(LOCAL, request))
    add_peer(world, "new", "old")
    world.run(until=2.3 * (size(chain) + 5000 * 100) / rate)
    standing = world.core_of("new", Peer).standing()
    assert (standing.height, standing.waiting) == (130, 5000)
    assert_no_faults(world)


def test_a_client_asks_once_for_blocks_that_take_a_minute():
    world, chain = World(1, checks=False), largest_blocks(64)
    add_peer(world, "old", chain=chain)
    world.set_access("old", AccessLink(2000))
    client = PeerClient(messages.AskChain(1, 64), random.Random(1))
    world.add("client", lambda: client, dials="old", wires=WIRES)
    world.run(until=70)
    assert len(client.answer.blocks) == 64
    assert not any(isinstance(told.fact, facts.PeerAwaited) for told in world.facts)


# Hostile peers.


def net_with_liars(count: int, withheld: type, *, honest_calls: bool = False) -> tuple[Net, Peer]:
    """The liars are asked first. They are connections 1 to `count` of the newcomer."""
    net, liars = Net(), [f"liar{number}" for number in range(count)]
    net.edit = lambda name, send: [send] * (name not in liars or type(send.message) is not withheld)
    new = net.add("new", settings(*liars, "honest"))
    for name in (*liars, "honest"):
        net.add(name, settings("new"), *map(BlockKept.of, largest_blocks(200)))
        net.connect(*(("honest", "new") if honest_calls and name == "honest" else ("new", name)))
        net.settle()
    return net, new


def drip(net: Net, liars: int, seconds: int) -> None:
    for _ in range(seconds // 5):
        for number in range(1, liars + 1):
            net.happens("new", Receiving(number))
        net.waits(5)


@pytest.mark.parametrize("withheld", [messages.Headers, messages.Blocks])
@pytest.mark.parametrize(("liars", "seconds"), [(1, 20), (3, 140)])
def test_peers_that_drip_bytes_do_not_hold_the_download(withheld, liars, seconds):
    net, new = net_with_liars(liars, withheld, honest_calls=True)
    drip(net, liars, seconds - 5)
    assert new.standing().height == 0
    drip(net, liars, 5)
    assert new.standing().height == 200
    assert not new.standing().syncing
    net.check()


def test_the_oldest_download_makes_room_for_the_honest_one(monkeypatch):
    monkeypatch.setattr(sync, "DOWNLOADS_MAX", 2)
    net, new = net_with_liars(2, messages.Blocks)
    for _ in range(200):
        drip(net, 2, 5)
        new.check_invariants()
    assert new.standing().height == 200


def test_a_peer_that_drips_whole_blocks_is_overtaken():
    net, new = net_with_liars(1, messages.Blocks)
    for block in largest_blocks(200)[:5]:
        net._send(("liar0", 1), messages.Blocks((block.form,)))
        drip(net, 1, 5)
    assert new.standing().height == 200


def test_blocks_that_were_not_requested_give_a_liar_no_more_time():
    net, new = net_with_liars(1, messages.Headers)
    for _ in range(3):
        net.happens("new", Received(1, messages.Blocks((largest_blocks(200)[5].form,))))
        net.waits(4)
    assert new.standing().height == 200


def test_a_slow_answer_is_no_fault_if_a_rival_was_faster():
    net, new = net_with_liars(1, messages.Headers)
    drip(net, 1, 30)
    headers = tuple(block.header_data for block in largest_blocks(200))
    effects = net.happens("new", Received(1, messages.Headers(headers)))
    net.waits(60)
    assert not [effect for effect in effects if isinstance(effect, Send)]
    assert (new.standing().height, new.statistics(net.now).errors) == (200, 0)
