"""Faults do in a sealed world what they do to datagrams in the ordinary one."""

from functools import partial

import pytest

from nonsuch.node import Received, Send, Started, Tick
from nonsuch.sim.conditions import Conditions
from nonsuch.sim.datagrams import Datagrams
from nonsuch.sim.sealed import Fault, SealedWorld
from nonsuch.sim.world import World
from tests.sim.puppets import Letters, Puppet

DELAY, END = 0.25, 12


class Heart(Puppet):
    """Sends a heartbeat every second, and writes its starts and what it hears into a diary."""

    def __init__(self, diary):
        super().__init__()
        self.diary = diary

    def handle(self, event, now):
        if isinstance(event, Started | Received):
            self.diary.append((round(now, 2), type(event).__name__))
        if isinstance(event, Started | Tick):
            self.wake_at = now + 1
        return [Send(1, "x")] if isinstance(event, Tick) else []


def in_a_sealed_world(faults):
    diaries = [], []
    links = [[(1, DELAY)], [(0, DELAY)]]
    SealedWorld(lambda node: Heart(diaries[node]), links, faults=faults).run(END)
    return diaries


def in_a_world(plan):
    diaries = [], []
    world = World(1, Conditions(delay_seconds_min=DELAY, delay_seconds_mean=DELAY))
    for name, other, diary in zip("ab", "ba", diaries, strict=True):
        world.add(name, partial(Heart, diary), datagrams=Datagrams((other,), Letters))
    plan(world)
    world.run(END)
    return diaries


@pytest.mark.parametrize(
    "times",
    [
        [(2.1, 7.5)],
        [(2.1, 5.5), (4.5, 7.5)],
        [(2.1, 7.5), (3.5, 4.5)],
        [(2.1, 4.5), (4.5, 7.5)],
        [(2.1, 7.5), (2.1, 7.5)],
    ],
)
def test_a_node_is_silent_until_the_last_of_its_faults_ends(times):
    def plan(world):
        world.at(2.1, partial(world.crash, "a"))
        world.at(7.5, partial(world.restart, "a"))

    own, other = in_a_sealed_world([Fault(*span, frozenset({0}), down=True) for span in times])
    assert [at for at, event in own if event == "Started"] == [0, 7.5]
    assert [at for at, _ in other] == [0, 1.25, 2.25, 8.75, 9.75, 10.75, 11.75]
    assert (own, other) == in_a_world(plan)


def test_cuts_may_overlap_and_end_messages_that_are_on_their_way():
    def plan(world):
        for since in (2.1, 4.1):
            world.at(since, partial(world.partition, {"a"}, {"b"}, seconds=3))

    diaries = in_a_sealed_world([Fault(since, since + 3, frozenset({0})) for since in (2.1, 4.1)])
    assert [at for at, _ in diaries[0]] == [0, 1.25, 8.25, 9.25, 10.25, 11.25]
    assert diaries == in_a_world(plan)
