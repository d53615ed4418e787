"""The time of a world, what is told in it, and that one seed is one history."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable
from functools import partial

import pytest

from nonsuch.errors import LocalError
from nonsuch.node import LOCAL, Dial, Emit, Persist, Search, Send, Tick
from nonsuch.sim.network import PERFECT
from nonsuch.sim.sealed import Fault, SealedWorld
from nonsuch.sim.world import Told, World
from nonsuch.work.goals import First, Goal, Lowest, Shares
from nonsuch.work.target import Target
from tests.sim.puppets import PUZZLE, Puppet, order, pair, ping_world, puppet

# Time.


def test_events_are_ordered_by_time_and_then_by_request() -> None:
    world, happened = World(1), list[str]()
    world.at(2, lambda: happened.append("late"))
    world.at(1, lambda: happened.append("first"))
    world.at(1, lambda: happened.append("second"))
    world.at(1, lambda: world.at(1, lambda: happened.append("third")))
    world.run(until=1)
    assert (happened, world.seconds) == (["first", "second", "third"], 1)
    world.run(until=5)
    assert (happened[-1], world.seconds) == ("late", 5)


def test_a_world_runs_until_a_condition_holds_or_its_time_is_over() -> None:
    world, happened = World(1), list[int]()
    for second in range(1, 6):
        world.at(second, lambda: happened.append(1))
    assert world.run_until(lambda: len(happened) == 3, 100)
    assert world.seconds == 3
    assert not world.run_until(lambda: len(happened) == 9, 10)
    assert world.seconds == 13
    assert world.run_until(lambda: True, 0)


def test_the_past_is_closed() -> None:
    world = World(1)
    world.run(until=2)
    with pytest.raises(LocalError, match=r"1 s has passed: the virtual time is 2\.0 s"):
        world.at(1, list)


def test_every_event_is_followed_by_a_check() -> None:
    world = pair()
    for name in "ab":
        assert puppet(world, name).checks == len(puppet(world, name).heard) == 2
    assert world.events == 4


def test_an_unknown_node_is_an_error_that_names_it() -> None:
    world = pair()
    actions: list[Callable[[], object]] = [
        lambda: world.core("c"),
        lambda: world.crash("c"),
        lambda: world.partition({"a"}, {"c"}),
    ]
    for action in actions:
        with pytest.raises(LocalError, match="c is not in this world"):
            action()
    with pytest.raises(LocalError, match="this world already has a node b"):
        world.add("b", Puppet)


def test_impossible_machines_are_refused() -> None:
    world = pair()
    for wrong, reason in (
        ({"clock_rate": 0.0}, "clock_rate must be above 0"),
        ({"hash_rate": -1.0}, "-1.0 is not a hash rate"),
    ):
        with pytest.raises(LocalError, match=reason):
            world.add("c", Puppet, **wrong)
    with pytest.raises(LocalError, match="are not hash rates"):
        world.set_workers("a", (1.0, -1.0))
    world.add("c", Puppet, dials="d")
    world.run(until=2)
    with pytest.raises(LocalError, match="c dials d, which is not in this world"):
        order(world, "c", Dial())


def test_a_clock_has_an_offset_and_a_rate_and_never_falls() -> None:
    world = World(1)
    world.add("a", Puppet, clock_rate=1.5, clock_offset_seconds=-100)
    for second in (1, 2, 2, 4):
        world.at(second, lambda: order(world, "a"))
    world.at(2.5, lambda: world.freeze("a"))
    world.at(5, lambda: world.thaw("a"))
    world.run(until=6)
    assert [now for now, _ in puppet(world, "a").heard] == [-100, -98.5, -97, -97, -92.5]


def test_a_deadline_is_a_time_of_the_nodes_own_clock() -> None:
    world = World(1)
    world.add("a", Puppet, clock_rate=0.5, clock_offset_seconds=1000)
    world.at(0, lambda: order(world, "a", deadline=1002))
    world.run(until=3.9)
    assert puppet(world, "a").times(Tick) == []
    world.run(until=4.1)
    assert puppet(world, "a").times(Tick) == [1002]


# Facts.


def test_facts_are_kept_with_time_and_name_and_observed() -> None:
    seen: list[Told] = []
    world = World(1, observe=seen.append)
    world.add("a", Puppet, clock_offset_seconds=99)
    world.at(1.5, lambda: order(world, "a", Emit("news"), Emit(("more", 1))))
    world.run(until=2)
    assert world.facts == seen == [Told(1.5, "a", "news"), Told(1.5, "a", ("more", 1))]


def test_an_observer_may_kill_the_messenger() -> None:
    world = World(1, PERFECT, observe=lambda told: world.crash(told.node))
    world.add("a", Puppet)
    world.add("b", Puppet, storage=False)
    world.run(until=1)
    for name in "ab":
        order(world, name, Persist("s", 1), Emit("one"), Emit("two"))
    world.run(until=2)
    assert [told.fact for told in world.facts] == ["one", "one"]
    assert not world.is_up("a")
    assert not world.is_up("b")


# One seed, one history.


def eventful(seed: int) -> World:
    """A world with everything in it, and messages of every kind of value."""
    world = ping_world(seed)
    world.add("searcher", Puppet, hash_rate=3000)
    goals: list[Goal] = [Lowest(), First(Target.from_work(999)), Shares(Target.from_work(50))]
    for task, goal in enumerate(goals):
        search = Search(task, PUZZLE, range(task * 1000, 4000), goal)
        world.at(task + 1, partial(order, world, "searcher", search))
    fact = Emit(
        {"puzzle": PUZZLE, "names": {"x", "y", "z"}, 1: 2.5, "big": 2**200, "odd": (1, b"")}
    )
    world.at(
        4, lambda: order(world, "searcher", Persist("s", 1), fact, Emit("\ud800"), Emit(range))
    )
    world.run(until=40)
    return world


def test_one_seed_has_one_history_and_another_another() -> None:
    hashes = [eventful(seed).trace_hash for seed in (1, 2, 1)]
    assert hashes[0] == hashes[2] != hashes[1]
    assert len(hashes[0]) == 32


def test_a_history_does_not_depend_on_the_order_of_hash_tables() -> None:
    story = (
        "import runpy, sys; world = runpy.run_path(sys.argv[1])['eventful'](9);"
        " print(world.trace_hash)"
    )
    hashes = []
    for hash_seed in ("0", "4242"):  # And a third order is this process's own.
        environment = {**os.environ, "PYTHONHASHSEED": hash_seed}
        command = [sys.executable, "-c", story, __file__]
        run = subprocess.run(command, env=environment, check=True, capture_output=True, text=True)
        hashes.append(run.stdout)
    assert hashes == [f"{eventful(9).trace_hash}\n"] * 2


def test_what_a_core_says_to_its_own_user_is_heard_behind_the_disk() -> None:
    world = World(1, PERFECT)
    heard: list[tuple[object, tuple[object, ...]]] = []

    def local(message: object) -> None:
        heard.append((message, world.records("a")))

    world.add("a", Puppet, local=local)
    world.add("b", Puppet)
    for name in ("a", "b"):
        world.run(until=world.seconds + 1)
        order(world, name, Persist("s", "kept"), Send(LOCAL, "done"))
    world.run(until=world.seconds + 1)
    assert heard == [("done", ("kept",))]


def test_the_trace_is_for_people_too() -> None:
    world = World(1, PERFECT, trace_lines=100)
    world.add("a", Puppet)
    world.at(1, lambda: world.crash("a"))
    world.run(until=2)
    assert world.trace() == [
        "0.000000 a 'start'",
        "0.000000 a Started(records=())",
        "1.000000 a 'crash'",
    ]


def test_a_sealed_world_refuses_what_it_cannot_do() -> None:
    links = [[(1, 1.0)], [(0, 1.0)]]
    with pytest.raises(LocalError, match="node 0 searches nothing, so it cannot find a block"):
        SealedWorld(lambda _: Puppet(), links).find(0, 1.0)
    fault = Fault(0.0, 1.0, frozenset({0}))
    with pytest.raises(LocalError, match="copies tell nodes what they have missed"):
        SealedWorld(lambda _: Puppet(), links, same=repr, faults=[fault])
