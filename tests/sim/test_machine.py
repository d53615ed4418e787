"""Machines of a world: their timer, their lives and their disks."""

from __future__ import annotations

import random
from functools import partial

import pytest

from nonsuch.node import (
    Close,
    Connected,
    Disconnected,
    Effect,
    Emit,
    Event,
    Finish,
    Persist,
    Received,
    Send,
    Started,
    Stopping,
    Tick,
)
from nonsuch.sim.network import LAN, PERFECT
from nonsuch.sim.world import Runaway, Told, World
from tests.sim.puppets import Pinger, Puppet, order, pair, puppet

# The one timer.


def alarm(*deadlines: tuple[float, float | None]) -> list[float]:
    """When a core is ticked to which, at these times, these deadlines were told."""
    world = World(1)
    world.add("a", Puppet)
    for second, deadline in deadlines:
        world.at(second, partial(order, world, "a", deadline=deadline))
    world.run(until=100)
    return puppet(world, "a").times(Tick)


def test_a_deadline_brings_one_tick() -> None:
    assert alarm((1, 5)) == [5]


def test_a_deadline_that_comes_nearer_brings_one_tick_and_the_old_timer_none() -> None:
    assert alarm((1, 9), (2, 5)) == [5]


def test_a_deadline_that_moves_off_is_not_ticked_early() -> None:
    assert alarm((1, 5), (2, 9)) == [9]


def test_a_deadline_that_is_dropped_brings_none() -> None:
    assert alarm((1, 5), (2, None)) == []


def test_a_stale_timer_leaves_the_live_one_alone() -> None:
    # The timer for 10 is stale from 2 on; at 10 it must not take the one for 12 with it.
    assert alarm((1, 10), (2, 5), (6, 12)) == [5, 12]
    # Nor must it when it fires in the same microsecond as a live one, before it or after it.
    assert alarm((1, 10), (2, 5), (6, 10)) == [5, 10]
    # Nor when the live one was set before the stale one fires, and is early itself.
    assert alarm((1, 10), (2, 5), (6, 9), (7, 20)) == [5, 20]


def test_a_deadline_in_the_past_brings_a_tick_soon() -> None:
    assert alarm((7, 5)) == [7.000001]


def test_of_a_thousand_deadlines_each_that_is_still_wanted_brings_one_tick() -> None:
    rng = random.Random(5)
    world = World(1)
    world.add("a", Puppet)
    orders = sorted((second, second + rng.uniform(-1, 3)) for second in map(float, range(1, 1000)))
    for second, deadline in orders:
        world.at(second, partial(order, world, "a", deadline=deadline))
    world.run(until=2000)
    due = [max(second, deadline) for second, deadline in orders]
    wanted = [
        at for at, (until, _) in zip(due, [*orders[1:], (2000.0, 0.0)], strict=True) if at < until
    ]
    ticks = puppet(world, "a").times(Tick)
    assert 300 < len(ticks) == len(wanted)
    assert all(0 <= tick - at < 3e-6 for tick, at in zip(ticks, wanted, strict=True))


def test_timers_are_as_few_as_can_be() -> None:
    world = World(1)
    world.add("a", Puppet)
    deadlines = [*range(20, 10, -1), *[11] * 10, *range(21, 31)]
    for number, deadline in enumerate(deadlines):
        world.at(number / 100, partial(order, world, "a", deadline=float(deadline)))
    steps = list[float]()

    def step() -> bool:
        steps.append(world.seconds)
        return False

    world.run_until(step, 100)
    assert puppet(world, "a").times(Tick) == [30]
    # Nine are stale; the one for 11 is early; and it is set for 30 then, whatever was between.
    assert steps[-11:] == [*range(11, 21), 30]


def test_no_timer_outlives_its_core() -> None:
    world = World(1)
    world.add("a", Puppet)
    world.add("b", Puppet)
    for name in "ab":
        world.at(1, partial(order, world, name, deadline=5))
        world.at(2, partial(world.crash, name))
    world.at(3, lambda: world.restart("a"))
    world.run(until=10)
    assert puppet(world, "a").events == [Started()]
    assert puppet(world, "b").events == [Started()]


def test_a_timer_may_be_late() -> None:
    world = World(3, tick_seconds_late_max=0.5)
    world.add("a", Puppet)
    for second in range(1, 40):
        world.at(second, partial(order, world, "a", deadline=second + 0.25))
    world.run(until=50)
    late = [time % 1 - 0.25 for time in puppet(world, "a").times(Tick)]
    assert len(late) == 39
    assert min(late) < 0.1 < 0.4 < max(late) <= 0.5


class Spinner(Puppet):
    """Its deadline is always now."""

    def deadline(self) -> float | None:
        return self.heard[-1][0] if self.heard else 0.0


def test_a_core_that_spins_is_stopped_and_its_seed_named() -> None:
    world = World(42, events_max=1000, trace_lines=3)
    world.add("a", Spinner)
    with pytest.raises(Runaway, match="seed 42: more than 1000 events in a run") as caught:
        world.run(until=10)
    assert 0 < world.seconds < 0.01
    assert [note.split(" ", 1)[1] for note in caught.value.__notes__[1:]] == ["a Tick()"] * 3


def test_what_fails_in_a_core_names_the_seed_and_the_last_events() -> None:
    def react(event: Event, _now: float) -> list[Effect]:
        assert not isinstance(event, Connected), "no visitors"
        return []

    world = World(7, PERFECT, trace_lines=2)
    world.add("a", lambda: Puppet(react), listens=True)
    world.at(1, lambda: world.add("b", lambda: Puppet(dials=True), dials="a"))
    with pytest.raises(AssertionError, match="no visitors") as caught:
        world.run(until=10)
    assert caught.value.__notes__ == [
        "seed 7, at 1.001000 s of virtual time",
        "1.000000 b Dial(address='')",
        "1.001000 a Connected(peer=1, address='b', wire='', dialled=None, is_self=False)",
    ]


# Crash, freeze, stop.


def test_peers_of_a_crashed_node_are_told_and_it_begins_again() -> None:
    world = pair()
    order(world, "a", Send(1, "last words"))
    world.crash("a")
    world.crash("a")  # twice is once
    world.deliver("a", Tick())  # and the dead hear nothing
    world.run(until=2)
    assert not world.is_up("a")
    reset = Disconnected(1, "connection reset")
    assert puppet(world, "b").events[2:] == [Received(1, "last words"), reset]
    world.restart("a")
    world.run(until=3)
    assert puppet(world, "a").events == [Started()]


def test_a_power_failure_is_felt_when_the_power_is_back() -> None:
    world = pair()
    world.crash("a", silent=True)
    order(world, "b", Send(1, "hello?"))
    world.run(until=50)
    assert puppet(world, "b").ends() == []
    world.restart("a")
    world.run(until=51)
    assert puppet(world, "b").ends() == [Disconnected(1, "connection reset")]
    assert puppet(world, "a").events == [Started()]


def test_a_frozen_node_hears_all_when_it_thaws_in_its_order() -> None:
    world = pair()
    order(world, "a", deadline=3)
    world.at(2, lambda: world.freeze("a"))
    world.at(2.5, lambda: order(world, "b", Send(1, "one")))
    world.at(4, lambda: order(world, "b", Send(1, "two"), Close(1, "bored")))
    world.at(5, lambda: world.add("c", lambda: Puppet(dials=True), dials="a"))
    world.run(until=9)
    its_system_is_awake = Connected(1, "a", dialled="")
    assert puppet(world, "c").events == [Started(), its_system_is_awake]
    assert len(puppet(world, "a").events) == 2
    world.thaw("a")
    assert [pair for pair in puppet(world, "a").heard if pair[0] > 2] == [
        (9, Received(1, "one")),
        (9, Tick()),
        (9, Received(1, "two")),
        (9, Disconnected(1, "it hung up")),
        (9, Connected(2, "c")),
    ]


def test_a_frozen_node_that_hangs_up_as_it_thaws_reads_no_further() -> None:
    def react(event: Event, _now: float) -> list[Effect]:
        return [Close(event.peer, "rude")] if isinstance(event, Received) else []

    world = pair()
    puppet(world, "a").react = react
    world.freeze("a")
    order(world, "b", Send(1, "one"), Send(1, "two"))
    world.run(until=2)
    world.thaw("a")
    world.run(until=3)
    assert puppet(world, "a").events[2:] == [Received(1, "one"), Disconnected(1, "rude")]


def test_a_frozen_node_can_be_killed_and_comes_back_awake() -> None:
    world = pair()
    world.freeze("a")
    order(world, "b", Send(1, "unheard"))
    world.run(until=2)
    world.restart("a")
    world.thaw("a")
    world.run(until=3)
    assert puppet(world, "a").events == [Started()]


def test_a_core_that_finishes_says_goodbye_and_is_gone() -> None:
    def react(event: Event, _now: float) -> list[Effect]:
        return [Send(1, "goodbye"), Persist("s", "end")] if isinstance(event, Stopping) else []

    world = pair()
    puppet(world, "b").react = react
    order(world, "b", Send(1, "done"), Finish(), Emit("finished"))
    world.run(until=2)
    assert puppet(world, "b").events[2:] == [Stopping()]
    assert puppet(world, "a").messages == ["done", "goodbye"]
    assert puppet(world, "a").ends() == [Disconnected(1, "it hung up")]
    assert not world.is_up("b")
    assert world.records("b") == ("end",)
    world.restart("b")
    world.run(until=3)
    assert puppet(world, "b").events == [Started(("end",)), Connected(1, "a", dialled="")]


def test_a_node_that_is_told_to_stop_while_it_is_frozen_stops_when_it_thaws() -> None:
    world = pair()
    world.freeze("b")
    world.stop("b")
    world.run(until=2)
    assert world.is_up("b")
    world.thaw("b")
    assert not world.is_up("b")
    assert puppet(world, "b").events[-1] == Stopping()


def test_a_node_that_is_told_to_stop_and_restarted_lives() -> None:
    world = pair()
    world.stop("b")
    world.restart("b")
    world.run(until=2)
    assert puppet(world, "b").events == [Started(), Connected(1, "a", dialled="")]


# The disk.


def test_no_effect_passes_a_record_that_is_not_on_disk() -> None:
    world = pair()
    persist = Persist("s", "r")
    order(world, "b", Send(1, "before"), persist, Send(1, "behind"), Send(1, "and behind"))
    order(world, "b", Send(1, "of a later event"))
    assert len(puppet(world, "b").heard) == 4, "events are handled meanwhile"
    assert world.run_until(lambda: puppet(world, "a").messages == ["before"], 1)
    assert world.records("b") == ()
    assert world.run_until(lambda: len(puppet(world, "a").messages) == 2, 1)
    assert world.records("b") == ("r",)
    world.run(until=2)
    assert puppet(world, "a").messages == ["before", "behind", "and behind", "of a later event"]


def test_records_that_wait_share_one_commit_and_later_ones_the_next() -> None:
    world = World(1)
    world.add("a", Puppet)
    world.run(until=1)
    order(world, "a", Persist("s", 1), Emit("one"), Persist("s", 2), Emit("two"))
    order(world, "a", Persist("s", 3), Emit("three"))
    world.run(until=2)
    one, two, three = world.facts
    assert [told.fact for told in world.facts] == ["one", "two", "three"]
    assert 1 < one.seconds == two.seconds < three.seconds
    assert world.records("a") == (1, 2, 3)


def test_a_record_replaces_those_of_its_subject() -> None:
    world = World(1)
    world.add("a", Puppet)
    world.run(until=1)
    order(world, "a", Persist("s", 1), Persist("t", 2), Persist("s", 3), Persist("u", 4))
    order(world, "a", Persist("s", 5, replaces=True), Persist("s", 6), Persist("u", None))
    order(world, "a", Persist("t", None, replaces=True))
    world.run(until=2)
    assert world.records("a") == (4, 5, 6)
    world.restart("a")
    world.run(until=3)
    assert puppet(world, "a").events == [Started((4, 5, 6))]
    world.restart("a", keep_disk=False)
    world.run(until=4)
    assert puppet(world, "a").events == [Started(())]


def test_without_storage_nothing_waits_and_nothing_is_kept() -> None:
    world = World(1)
    world.add("a", Puppet, storage=False)
    world.run(until=1)
    order(world, "a", Persist("s", 1), Emit("at once"))
    assert world.facts == [Told(1.0, "a", "at once")]
    world.restart("a")
    world.run(until=2)
    assert puppet(world, "a").events == [Started()]


def test_a_crash_at_once_loses_the_record_and_what_waited_for_it() -> None:
    world = pair()
    order(world, "b", Persist("s", 1), Send(1, "saved"), Emit("saved"))
    world.crash("b")
    world.run(until=2)
    assert (world.records("b"), world.facts, puppet(world, "a").messages) == ((), [], [])


def test_a_crash_in_a_commit_keeps_all_of_it_or_nothing_and_no_effect_without_it() -> None:
    outcomes = dict[tuple[int, int], int]()
    for seed in range(300):
        world = World(seed, sync_seconds_mean=0.01)
        world.add("a", Puppet)
        world.run(until=1)
        order(world, "a", Persist("s", 1), Emit("one"), Persist("s", 2), Emit("two"))
        world.run(until=1.01)
        world.crash("a")
        world.run(until=2)
        outcome = len(world.records("a")), len(world.facts)
        outcomes[outcome] = outcomes.get(outcome, 0) + 1
    assert set(outcomes) == {(0, 0), (2, 0), (2, 2)}
    assert min(outcomes.values()) > 20


def test_a_commit_that_ends_while_the_node_is_frozen_goes_on_when_it_thaws() -> None:
    world = World(1)
    world.add("a", Puppet)
    world.run(until=1)
    order(world, "a", Persist("s", 1), Emit("one"))
    world.freeze("a")
    world.stop("a")
    world.run(until=2)
    assert (world.records("a"), world.facts) == ((1,), [])
    world.thaw("a")
    assert world.records("a") == (1,), "and not twice"


class Counter(Puppet):
    """Counts what it is sent, and says so only when it is on disk."""

    def __init__(self) -> None:
        super().__init__()
        self.count = 0

    def handle(self, event: Event, now: float) -> list[Effect]:
        super().handle(event, now)
        match event:
            case Started(records=(int(count),)):
                self.count = count
            case Received(peer=peer):
                self.count += 1
                return [Persist("count", self.count, replaces=True), Send(peer, self.count)]
            case _:
                pass
        return []


@pytest.mark.parametrize("seed", range(20))
def test_a_counter_that_persists_never_falls_behind_what_it_said(seed: int) -> None:
    world = World(seed, LAN, sync_seconds_mean=0.02)
    world.add("counter", Counter, listens=True)
    world.add("b", lambda: Pinger(10**6), dials="counter")
    for second in range(1, 20):
        silent = second % 3 == 0
        world.at(second, partial(world.crash, "counter", silent=silent))
        world.at(second + 0.3, lambda: world.restart("counter"))
    highest = 0
    for second in range(1, 25):
        world.run(until=second)
        said = [message for message in puppet(world, "b").messages if isinstance(message, int)]
        highest = max([highest, *said])
        (kept,) = world.records("counter") or (0,)
        assert isinstance(kept, int)
        assert kept >= highest
    assert highest > 10
