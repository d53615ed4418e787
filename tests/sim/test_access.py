"""Access links: the delay, the bandwidth and the largest datagram of each machine."""

import pytest

from nonsuch.errors import LocalError
from nonsuch.node import Close, Connected, Disconnected, Received, Receiving, Send
from nonsuch.scenarios.cores import RawBytesWire
from nonsuch.sim.access import HEADER_BYTES, SEGMENT_BYTES, AccessLink
from nonsuch.sim.datagrams import Datagrams
from nonsuch.sim.network import PERFECT, UNSENT_BYTES_MAX
from nonsuch.sim.world import World
from tests.sim.puppets import Puppet, order, puppet

RATE = 150_000
"""A hundred full segments in a second."""

SECOND_OF_DATA = bytes(range(181)) * (100 * SEGMENT_BYTES // 181)


def star(slow: str, link: AccessLink) -> World:
    """b and c have called a. For them, a is datagram peer 1 and connection 2."""
    world = World(1, PERFECT)
    world.add("a", Puppet, listens=True, datagrams=Datagrams(("b", "c"), RawBytesWire))
    for name in "bc":
        world.add(
            name,
            lambda: Puppet(dials=True),
            dials="a",
            wires=(RawBytesWire, RawBytesWire),
            datagrams=Datagrams(("a",), RawBytesWire),
        )
    world.set_access(slow, link)
    world.run(until=1)
    return world


def last_arrival(world: World, name: str) -> float:
    return puppet(world, name).times(Received)[-1]


@pytest.mark.parametrize("slow", ["a", "b"])
def test_a_message_takes_its_size_divided_by_the_bandwidth_of_either_link(slow):
    world = star(slow, AccessLink(RATE))
    order(world, "a", Send(3, SECOND_OF_DATA))
    world.run(until=5)
    assert b"".join(puppet(world, "b").messages) == SECOND_OF_DATA
    assert last_arrival(world, "b") == pytest.approx(2.001, abs=0.001)
    assert world.network.traffic == {("a", "b"): RATE}


def test_two_connections_share_a_link_and_a_short_message_does_not_wait_for_a_long_one():
    world = star("a", AccessLink(RATE))
    order(world, "a", Send(3, SECOND_OF_DATA), Send(4, b"short"))
    world.run(until=3)
    assert last_arrival(world, "c") < 1.02
    order(world, "a", Send(3, SECOND_OF_DATA), Send(4, SECOND_OF_DATA))
    world.run(until=9)
    assert [last_arrival(world, name) for name in "bc"] == pytest.approx([5, 5], abs=0.02)


def test_the_delays_of_both_links_are_added_to_calls_messages_and_datagrams():
    world = star("b", AccessLink(delay_seconds=0.1))
    assert puppet(world, "b").times(Connected)[-1] == 0.202
    world.set_access("a", AccessLink(delay_seconds=0.2))
    order(world, "b", Send(1, b"datagram"), Send(2, b"message"))
    world.run(until=2)
    assert puppet(world, "a").times(Received) == [1.301, 1.301]


@pytest.mark.parametrize("slow", ["a", "b"])
def test_a_full_queue_drops_datagrams_and_those_in_it_delay_a_connection(slow):
    world = star(slow, AccessLink(RATE, queue_bytes_max=RATE // 10))
    order(world, "a", *[Send(1, bytes(SEGMENT_BYTES))] * 50, Send(3, b"message"))
    world.run(until=2)
    assert puppet(world, "b").messages == [bytes(SEGMENT_BYTES)] * 11 + [b"message"]
    assert last_arrival(world, "b") > 1.11
    assert world.network.traffic["a", "b"] == RATE // 2 + len(b"message") + HEADER_BYTES


@pytest.mark.parametrize("narrow", ["a", "b"])
def test_a_link_drops_long_datagrams_but_carries_long_messages(narrow):
    world = star(narrow, AccessLink(datagram_bytes_max=1280))
    order(world, "a", Send(1, b"x" * 1281), Send(1, b"y" * 1280), Send(3, b"z" * 1281))
    world.run(until=2)
    assert puppet(world, "b").messages == [b"y" * 1280, b"z" * 1281]


def test_the_end_of_a_connection_follows_the_bytes_that_wait():
    world = star("b", AccessLink(RATE))
    order(world, "a", Send(3, SECOND_OF_DATA), Close(3, "done"))
    world.run(until=5)
    assert b"".join(puppet(world, "b").messages) == SECOND_OF_DATA
    assert puppet(world, "b").events[-1] == Disconnected(2, "it hung up")


@pytest.mark.parametrize(
    "fault",
    [
        lambda world: order(world, "b", Close(2, "too slow")),
        lambda world: world.cut("a", "b"),
        lambda world: order(world, "a", Send(3, bytes(UNSENT_BYTES_MAX))),
        lambda world: world.crash("a", silent=True),
        lambda world: world.partition({"a"}, {"b"}),
    ],
)
def test_a_connection_that_has_ended_frees_the_link(fault):
    world = star("b", AccessLink(RATE))
    order(world, "a", Send(3, SECOND_OF_DATA))
    world.run(until=1.5)
    fault(world)
    world.run(until=5)
    assert world.network.traffic["a", "b"] < 0.55 * RATE


class Lines:
    name = "lines"

    def __init__(self):
        self.rest = b""

    def feed(self, data):
        *lines, self.rest = (self.rest + data).split(b"\n")
        return lines

    def encode(self, message):
        return message + b"\n"


@pytest.mark.parametrize("takes_receiving", [True, False])
def test_a_core_that_asks_for_it_hears_of_each_segment_of_a_long_message(takes_receiving):
    world = World(1, PERFECT)
    world.add("a", Puppet, listens=True)
    world.add("b", lambda: Puppet(dials=True), dials="a", wires=(Lines, Lines))
    world.set_access("b", AccessLink(RATE))
    puppet(world, "b").takes_receiving = takes_receiving
    world.run(until=1)
    line = bytes(3 * SEGMENT_BYTES)
    order(world, "a", Send(1, line))
    world.run(until=2)
    parts = [Receiving(1)] * 3 if takes_receiving else []
    assert puppet(world, "b").events[2:] == [*parts, Received(1, line)]


def test_a_link_without_bandwidth_is_refused():
    with pytest.raises(LocalError, match="bandwidth must be above 0"):
        AccessLink(0)
