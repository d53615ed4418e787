"""Healthy peers stay connected with every valid heartbeat, also if their settings differ."""

from __future__ import annotations

from functools import partial

import pytest

from nonsuch.networks.peer import messages
from nonsuch.networks.peer.dialects.peer import DialectPeer
from nonsuch.networks.peer.dialects.pickle import PICKLE, PickleClientWire, PickleServerWire
from nonsuch.networks.peer.dialects.text import TEXT, TextClientWire, TextServerWire
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.node import LOCAL, Received
from nonsuch.sim.world import World
from tests.networks.peer.pair import UNIX, Net


def pair(first: dict[str, float], second: dict[str, float]) -> Net:
    net = Net()
    net.add("a", PeerSettings(name="a", neighbours=("b",), **first))
    net.add("b", PeerSettings(name="b", **second))
    net.connect("a", "b")
    return net


def assert_connected(net: Net) -> None:
    for machine in net.machines.values():
        assert len(machine.core.peers()) == 1
        assert machine.core.counts["errors"] == machine.core.counts["dropped"] == 0


@pytest.mark.parametrize("first", [0.001, 5, 10, 29.9, 60, 1e300])
@pytest.mark.parametrize("second", [5, 30, 60])
def test_peers_with_any_heartbeats_stay_connected(first: float, second: float) -> None:
    net = pair({"heartbeat_seconds": first}, {"heartbeat_seconds": second})
    net.waits(130)
    assert_connected(net)


@pytest.mark.parametrize(("ours", "theirs"), [(60, 5), (5, 60), (60, 60)])
def test_one_end_is_enough_if_the_other_only_answers(ours: int, theirs: int) -> None:
    net = pair({"heartbeat_seconds": ours}, {"heartbeat_seconds": theirs})
    ping = messages.AskBlocks(())
    net.edit = lambda name, send: [] if (name, send.message) == ("b", ping) else [send]
    net.waits(200)
    assert_connected(net)


def test_a_peer_may_allow_less_silence_than_the_heartbeat_of_another() -> None:
    net = pair({"silent_seconds": 2}, {})
    net.waits(60)
    assert_connected(net)


def test_usual_peers_send_no_pings_and_a_dead_one_is_still_disconnected() -> None:
    net, kinds = pair({}, {}), set()
    net.settle()
    net.edit = lambda _, send: kinds.add(type(send.message)) or [send]
    net.waits(100)
    assert kinds == {messages.Heartbeat}
    net = pair({"heartbeat_seconds": 60}, {"heartbeat_seconds": 60})
    net.settle()
    net.edit = lambda name, send: [send] if name == "a" else []
    net.waits(31)
    assert not net.machines["a"].core.peers()


def test_a_peer_with_a_long_name_and_a_tiny_mempool_connects_and_mines() -> None:
    net = Net()
    peer = net.add("a", PeerSettings(name="a" * 200, neighbours=("b",), waiting_max=1))
    net.add("b", PeerSettings(name="b"))
    net.connect("a", "b")
    net.settle()
    assert_connected(net)
    for number in range(5):
        net.happens("a", Received(LOCAL, messages.SubmitTransaction("abcd1234", str(number))))
    assert peer.standing().mining


def test_a_heartbeat_that_does_not_advance_the_clock_is_no_endless_loop() -> None:
    net = Net()
    net.now = 1000.0
    peer: Peer = net.add("a", PeerSettings(heartbeat_seconds=1e-300))
    assert peer.deadline() > net.now


@pytest.mark.parametrize("seconds", [pytest.param(0.001, marks=pytest.mark.slow), 60, 900])
@pytest.mark.parametrize(
    ("dialect", "wires"),
    [(PICKLE, (PickleClientWire, PickleServerWire)), (TEXT, (TextClientWire, TextServerWire))],
)
def test_peers_of_a_dialect_stay_connected(dialect, wires, seconds: float) -> None:
    world = World(0)
    for name, other in ("ab", "ba"):
        settings = PeerSettings(name=name, neighbours=(other,), heartbeat_seconds=seconds)
        make = partial(DialectPeer, dialect, settings, world.new_rng(), UNIX)
        world.add(name, make, listens=True, dials={other: other}, wires=wires)
    world.run(60 if seconds < 1 else 1000)
    for name in "ab":
        counts = world.core(name).counts
        assert (counts["errors"], counts["dropped"]) == (0, 0)
