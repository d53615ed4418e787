"""Each thing that a network can do to a connection."""

from __future__ import annotations

from functools import partial
from itertools import pairwise

import pytest

from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.node import Close, Connected, Dial, Disconnected, Erred, Event, Received, Send, Started
from nonsuch.sim.network import HOSTILE, LAN, PERFECT, Conditions, Partition
from nonsuch.sim.world import World
from tests.sim.puppets import Letters, Puppet, order, pair, ping_world, puppet

# Connections.


def test_messages_take_their_time_and_arrive_in_order() -> None:
    world = pair()
    world.at(2, lambda: order(world, "b", Send(1, "one"), Send(1, "two")))
    world.at(3, lambda: order(world, "a", Send(1, "three")))
    world.run(until=4)
    assert puppet(world, "a").messages == ["one", "two"]
    assert puppet(world, "a").heard[-2][0] == 2.001
    assert puppet(world, "b").events[-1] == Received(1, "three")


def test_a_hang_up_comes_behind_the_last_words_and_both_ends_hear_of_it() -> None:
    world = pair()
    order(world, "a", Send(1, "wait"))  # is not heard: when it arrives, b has hung up
    order(world, "b", Send(1, "goodbye"), Close(1, "enough"), Send(1, "one more thing"))
    world.run(until=2)
    assert puppet(world, "a").events[2:] == [Received(1, "goodbye"), Disconnected(1, "it hung up")]
    assert puppet(world, "b").events[2:] == [Disconnected(1, "enough")]
    order(world, "a", Send(1, "?"), Close(1, "?"))  # to nobody
    world.run(until=3)
    assert len(puppet(world, "b").events) == 3
    assert world.network.connections == 0


def test_two_ends_that_hang_up_at_once_keep_their_reasons() -> None:
    world = pair()
    order(world, "a", Close(1, "late"))
    order(world, "b", Close(1, "bored"))
    world.run(until=2)
    assert puppet(world, "a").ends() == [Disconnected(1, "late")]
    assert puppet(world, "b").ends() == [Disconnected(1, "bored")]


def test_peers_are_numbered_anew_in_each_life_and_never_twice_in_one() -> None:
    world = pair()
    for _ in range(3):
        world.cut("b", "a")
        world.run(until=world.seconds + 1)
        order(world, "b", Dial())
        world.run(until=world.seconds + 1)
    numbers = [e.peer for e in puppet(world, "a").events if isinstance(e, Connected)]
    assert numbers == [1, 2, 3, 4]
    world.restart("a")
    world.run(until=world.seconds + 1)
    order(world, "b", Dial())
    world.run(until=world.seconds + 1)
    assert puppet(world, "a").events == [Started(), Connected(1, "b")]
    assert puppet(world, "b").events[-1] == Connected(5, "a", dialled="")


def test_the_wire_of_a_dialler_is_known_at_both_ends() -> None:
    world = World(1, PERFECT)
    world.add("a", Puppet, listens=True)
    world.add("b", lambda: Puppet(dials=True), dials="a", wires=(Letters, Letters))
    world.run(until=1)
    assert puppet(world, "a").events[-1] == Connected(1, "b", "letters")
    assert puppet(world, "b").events[-1] == Connected(1, "a", "letters", "")


def test_bytes_travel_where_the_dialler_has_wires() -> None:
    conditions = Conditions(loss=0.9, duplication=0.9, reordering=0.9, garbling=0.9)
    world = World(1, conditions)
    world.add("a", Puppet, listens=True)
    world.add("b", lambda: Puppet(dials=True), dials="a", wires=(Letters, Letters))
    world.run(until=1)
    order(world, "b", Send(1, "abc"), Send(1, 4), Send(1, "d"))
    world.run(until=2)
    assert puppet(world, "a").messages == ["a", "b", "c", "d"]
    order(world, "a", Send(1, "\N{SNOWMAN}"), Send(1, "e"))
    world.run(until=3)
    assert puppet(world, "b").messages == []
    erred, ended = puppet(world, "b").events[-2:]
    assert erred == Erred(1, RemoteProtocolError.cost, "no letters")
    assert ended == Disconnected(1, "no letters")
    assert puppet(world, "a").ends() == [Disconnected(1, "it hung up")]


def test_dialling_twice_at_once_is_dialling_once() -> None:
    world = pair()
    order(world, "b", Dial(), Dial())
    world.run(until=2)
    assert puppet(world, "b").events[2:] == [Connected(2, "a", dialled="")]


def test_several_addresses_are_dialled_each_by_itself() -> None:
    """One is up, one is down, one never answers, and none waits for the others."""
    world = World(1, PERFECT)
    for name in ("up", "down", "dark"):
        world.add(name, Puppet, listens=True)
    world.crash("down")
    world.crash("dark", silent=True)
    world.add("b", Puppet, dials={"10.0.0.1:7": "up", "10.0.0.2:7": "down", "10.0.0.3:7": "dark"})
    world.run(until=1)
    order(world, "b", *(Dial(f"10.0.0.{number}:7") for number in (1, 2, 3, 1)))
    world.run(until=2)
    met = Connected(1, "up", dialled="10.0.0.1:7")
    refused = Disconnected(0, "cannot reach down: connection refused", "10.0.0.2:7")
    assert puppet(world, "b").events[1:] == [met, refused]
    assert puppet(world, "up").events == [Started(), Connected(1, "b")]
    world.restart("down")
    order(world, "b", Dial("10.0.0.2:7"), Dial("10.0.0.3:7"))
    world.run(until=20)
    assert puppet(world, "b").events[3:] == [
        Connected(2, "down", dialled="10.0.0.2:7"),
        Disconnected(0, "cannot reach dark: no answer", "10.0.0.3:7"),
    ]
    with pytest.raises(LocalError, match=r"b dials '10\.0\.0\.9:7', which is not in its `dials`"):
        order(world, "b", Dial("10.0.0.9:7"))


def test_a_node_that_dials_several_and_crashes_dials_them_anew() -> None:
    world = World(1, PERFECT)
    world.add("a", Puppet, listens=True)
    world.add("b", Puppet, dials={"one": "a", "other": "a"})
    world.run(until=1)
    order(world, "b", Dial("one"), Dial("other"))
    world.restart("b")
    world.run(until=2)
    order(world, "b", Dial("other"), Dial("one"))
    world.run(until=3)
    assert puppet(world, "b").events == [
        Started(),
        Connected(1, "a", dialled="other"),
        Connected(2, "a", dialled="one"),
    ]


def dialling(world: World) -> list[tuple[float, Event]]:
    """What comes of b's attempt to dial a, now, and how many seconds later."""
    world.run(until=world.seconds)
    began, before = world.seconds, len(puppet(world, "b").heard)
    order(world, "b", Dial())
    world.run(until=began + 60)
    return [(round(now - began, 3), event) for now, event in puppet(world, "b").heard[before + 1 :]]


def test_dialling_a_node_that_does_not_listen_or_is_down_fails() -> None:
    world = World(1, PERFECT)
    world.add("a", Puppet)
    world.add("b", Puppet, dials="a")
    refused = [(0.002, Disconnected(0, "cannot reach a: connection refused"))]
    assert dialling(world) == refused
    world = pair()
    world.crash("a")
    world.run(until=2)
    assert dialling(world) == refused
    world = pair()
    world.crash("a", silent=True)
    assert dialling(world) == [(10.001, Disconnected(0, "cannot reach a: no answer"))]


def test_a_dialler_that_crashes_leaves_nothing_behind() -> None:
    for crash_at in (0.0005, 0.0015):  # on the way there, and on the way back
        world = World(1, PERFECT)
        world.add("a", Puppet, listens=True)
        world.add("b", lambda: Puppet(dials=True), dials="a")
        world.at(crash_at, partial(world.crash, "b"))
        world.run(until=1)
        met = [Connected(1, "b"), Disconnected(1, "connection reset")] if crash_at > 0.001 else []
        assert puppet(world, "a").events == [Started(), *met]
        assert puppet(world, "b").events == [Started()]
        assert world.network.connections == 0
        world.restart("b")
        world.run(until=2)
        assert puppet(world, "b").events == [Started(), Connected(1, "a", dialled="")]


# What a network can do.


def talk(world: World, count: int) -> list[int]:
    """b says the numbers below `count` to a, 10 ms apart: what arrives?"""
    began = world.seconds
    for number in range(count):
        say = Send(1, number)
        world.at(began + number / 100, partial(order, world, "b", say))
    world.run(until=began + count / 100 + 60)
    return [message for message in puppet(world, "a").messages if isinstance(message, int)]


@pytest.mark.slow
@pytest.mark.parametrize("conditions", [PERFECT, LAN], ids=["perfect", "lan"])
def test_in_a_good_network_all_arrives_in_order(conditions: Conditions) -> None:
    world = pair(3, conditions)
    assert talk(world, 1000) == list(range(1000))
    assert not puppet(world, "a").ends()


@pytest.mark.parametrize("seed", range(40))
def test_a_hostile_stream_delivers_all_up_to_its_end_and_both_ends_hear_of_it(seed: int) -> None:
    world = World(seed, HOSTILE)
    world.add("a", Puppet, listens=True)
    world.add("b", lambda: Puppet(dials=True), dials="a")
    world.run(until=30)
    messages = talk(world, 500)
    assert messages == list(range(len(messages)))
    told = [len(puppet(world, name).ends()) for name in "ab"]
    assert told == ([0, 0] if len(messages) == 500 else [1, 1])


def test_conditions_happen_as_often_as_they_say() -> None:
    count = 4000
    world = pair(1, Conditions(loss=0.1))
    assert 0.08 < 1 - len(talk(world, count)) / count < 0.12
    world = pair(2, Conditions(duplication=0.1))
    assert 1.08 < len(talk(world, count)) / count < 1.12
    world = pair(3, Conditions(delay_seconds_mean=0.2, reordering=0.1))
    came = talk(world, count)
    assert sorted(came) == list(range(count))
    overtaken = sum(one > other for one, other in pairwise(came))
    assert 0.06 < overtaken / count < 0.12


def test_delays_have_a_floor_and_a_mean() -> None:
    world = pair(4, Conditions(delay_seconds_min=0.5, delay_seconds_mean=0.75))
    delays = []
    for _ in range(1000):
        began = world.seconds
        order(world, "b", Send(1, "now"))
        world.run(until=began + 60)
        delays.append(puppet(world, "a").heard[-1][0] - began)
    assert min(delays) >= 0.5
    assert 0.73 < sum(delays) / 1000 < 0.77


def test_a_clogged_way_holds_up_all_behind() -> None:
    world = pair(5, Conditions(clogging=0.01, clogging_seconds_mean=5))
    assert talk(world, 1000) == list(range(1000))
    times = puppet(world, "a").times(Received)
    assert max(later - time for time, later in pairwise(times)) > 1
    assert len(set(times)) < 900, "what waited comes at once"


def test_a_cut_connection_ends_at_both_ends_once() -> None:
    world = pair(6, Conditions(cut=0.01))
    came = talk(world, 1000)
    assert came == list(range(len(came)))
    assert 0 < len(came) < 1000
    for name in "ab":
        assert puppet(world, name).ends() == [Disconnected(1, "connection reset")]


def test_garbage_is_heard_once_and_ends_the_connection() -> None:
    world = pair(7, Conditions(garbling=0.01))
    came = talk(world, 1000)
    assert came == list(range(len(came)))
    assert puppet(world, "a").events[-2:] == [Erred(1, 1000, "garbage"), Disconnected(1, "garbage")]
    assert puppet(world, "b").ends() == [Disconnected(1, "it hung up")]


def test_impossible_conditions_are_refused() -> None:
    for wrong in ({"loss": 1.0}, {"cut": -0.1}, {"delay_seconds_min": 2.0}):
        with pytest.raises(LocalError):
            Conditions(**wrong)


@pytest.mark.parametrize("seed", range(20))
def test_a_node_that_tries_again_gets_through(seed: int) -> None:
    world = ping_world(seed)
    assert world.run_until(lambda: not world.is_up("pinger"), 600)


# Partitions.


def test_a_silent_partition_is_felt_only_when_it_heals() -> None:
    world = pair()
    world.partition({"a"}, {"b"}, seconds=20)
    order(world, "b", Send(1, "lost"))
    world.run(until=20.9)
    assert len(puppet(world, "a").events) == len(puppet(world, "b").events) == 2
    assert dialling(world)[0] == (0.101, Disconnected(1, "connection reset"))
    assert puppet(world, "a").ends() == [Disconnected(1, "connection reset")]
    assert puppet(world, "a").messages == []


def test_a_stream_that_lost_nothing_in_a_silent_partition_goes_on() -> None:
    world = pair()
    world.partition({"a"}, {"b"})
    world.run(until=100)
    world.heal()
    order(world, "b", Send(1, "still there?"))
    world.run(until=101)
    assert puppet(world, "a").messages == ["still there?"]
    assert not puppet(world, "b").ends()


def test_what_is_on_its_way_when_the_cable_is_pulled_is_lost_with_all_behind_it() -> None:
    world = pair()
    order(world, "b", Send(1, "on its way"))
    world.partition({"a"}, {"b"}, seconds=0.01)
    # This one sets out within and would arrive after it.
    world.network.conditions = Conditions(delay_seconds_min=0.1, delay_seconds_mean=0.1)
    order(world, "b", Send(1, "behind"))
    world.run(until=2)
    assert puppet(world, "a").messages == []
    for name in "ab":
        assert puppet(world, name).ends() == [Disconnected(1, "connection reset")]


def test_behind_a_hole_nothing_is_delivered_though_it_arrives_when_all_is_well() -> None:
    world = pair()
    order(world, "b", Send(1, "arrives within"))
    world.network.conditions = Conditions(delay_seconds_min=0.1, delay_seconds_mean=0.1)
    order(world, "b", Send(1, "arrives behind"))
    world.partition({"a"}, {"b"}, seconds=0.01)
    world.run(until=2)
    assert puppet(world, "a").messages == []
    for name in "ab":
        assert puppet(world, name).ends() == [Disconnected(1, "connection reset")]
    assert world.network.connections == 0


def test_in_a_silent_partition_dialling_takes_until_it_heals_or_fails() -> None:
    for seconds, comes in (
        (5, (5.002, Connected(1, "a", dialled=""))),
        (20, (10.001, Disconnected(0, "cannot reach a: no answer"))),
    ):
        world = World(1, PERFECT)
        world.add("a", Puppet, listens=True)
        world.add("b", Puppet, dials="a")
        world.partition({"a"}, {"b"}, seconds=seconds)
        assert dialling(world) == [comes]
    assert dialling(world) == [(0.002, Connected(1, "a", dialled=""))]


def test_an_answer_that_is_lost_leaves_half_a_connection_until_the_network_heals() -> None:
    world = World(1, PERFECT)
    world.add("a", Puppet, listens=True)
    world.add("b", Puppet, dials="a")
    world.partition({"a"}, {"b"}, one_way=True)  # b reaches a, and a does not reach b
    assert dialling(world) == [(10.002, Disconnected(0, "cannot reach a: no answer"))]
    assert puppet(world, "a").events == [Started(), Connected(1, "b")]
    world.heal()
    world.run(until=100)
    assert puppet(world, "a").ends() == [Disconnected(1, "connection reset")]
    assert len(puppet(world, "b").ends()) == 1


def test_a_one_way_partition_lets_the_other_way_through() -> None:
    world = pair()
    world.partition({"a"}, {"b"}, one_way=True)
    order(world, "a", Send(1, "lost"))
    order(world, "b", Send(1, "heard"))
    world.run(until=2)
    assert (puppet(world, "a").messages, puppet(world, "b").messages) == (["heard"], [])


def test_a_hang_up_in_a_silent_partition_is_heard_when_it_heals() -> None:
    world = pair()
    world.partition({"a"}, {"b"})
    order(world, "b", Close(1, "enough"))
    world.run(until=50)
    assert puppet(world, "b").ends() == [Disconnected(1, "enough")]
    assert puppet(world, "a").ends() == []
    world.heal()
    world.run(until=51)
    assert puppet(world, "a").ends() == [Disconnected(1, "connection reset")]
    assert len(puppet(world, "b").ends()) == 1


def test_a_loud_partition_resets_connections_and_refuses_new_ones() -> None:
    world = pair()
    world.partition({"a"}, {"b"}, silent=False)
    world.run(until=2)
    for name in "ab":
        assert puppet(world, name).ends() == [Disconnected(1, "no route")]
    assert dialling(world) == [(0.002, Disconnected(0, "cannot reach a: no route"))]
    world.heal()
    assert dialling(world) == [(0.002, Connected(2, "a", dialled=""))]


def test_a_partition_concerns_only_those_on_its_sides() -> None:
    parted = Partition((frozenset("ab"), frozenset("c")))
    assert parted.stops("a", "c")
    assert parted.stops("c", "b")
    assert not parted.stops("a", "b")
    assert not parted.stops("a", "d")
    world = pair()
    world.add("c", lambda: Puppet(dials=True), dials="a")
    world.run(until=2)
    world.partition({"a", "b"}, {"c"}, silent=False)
    order(world, "b", Send(1, "heard"))
    world.run(until=3)
    assert puppet(world, "a").ends() == [Disconnected(2, "no route")]
    assert puppet(world, "a").messages == ["heard"]


def test_two_partitions_end_one_by_one() -> None:
    world = pair()
    world.partition({"a"}, {"b"}, seconds=5)
    world.partition({"a"}, {"b"}, seconds=10)
    order(world, "b", Send(1, "lost"))
    world.run(until=10.5)
    assert not puppet(world, "b").ends()
    world.run(until=12)
    assert puppet(world, "b").ends() == [Disconnected(1, "connection reset")]
