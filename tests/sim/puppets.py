"""Puppets for stories in small worlds: cores that do what they are told, and write down all."""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from nonsuch.errors import RemoteProtocolError
from nonsuch.node import (
    Connected,
    Dial,
    Disconnected,
    Effect,
    Event,
    Finish,
    Received,
    Send,
    Started,
    Tick,
)
from nonsuch.sim.network import PERFECT, TORTURE, Conditions
from nonsuch.sim.world import World
from nonsuch.work.puzzle import Puzzle

PUZZLE = Puzzle(b"searched in virtual time ")

React = Callable[[Event, float], list[Effect]]


class Do(msgspec.Struct, frozen=True):
    """What a story tells a puppet to do."""

    effects: tuple[Effect, ...]
    deadline: float | None = None


class Puppet:
    """Does what `Do` says, then what `react` says; `heard` is all that it heard in this life."""

    def __init__(self, react: React = lambda _event, _now: [], *, dials: bool = False) -> None:
        self.react = react
        self.dials = dials
        self.heard: list[tuple[float, Event]] = []
        self.wake_at: float | None = None
        self.checks = 0

    def handle(self, event: Event, now: float) -> list[Effect]:
        self.heard.append((now, event))
        if isinstance(event, Received) and isinstance(event.message, Do):
            self.wake_at = event.message.deadline
            return list(event.message.effects)
        if isinstance(event, Started) and self.dials:
            return [Dial()]
        if isinstance(event, Tick):
            self.wake_at = None
        return self.react(event, now)

    def deadline(self) -> float | None:
        return self.wake_at

    def check_invariants(self) -> None:
        self.checks += 1

    @property
    def events(self) -> list[Event]:
        return [event for _, event in self.heard if not is_order(event)]

    @property
    def messages(self) -> list[object]:
        received = (event for event in self.events if isinstance(event, Received))
        return [event.message for event in received]

    def times(self, kind: type[Event]) -> list[float]:
        return [round(now, 6) for now, event in self.heard if isinstance(event, kind)]

    def ends(self) -> list[Disconnected]:
        return [event for event in self.events if isinstance(event, Disconnected)]


def is_order(event: Event) -> bool:
    return isinstance(event, Received) and isinstance(event.message, Do)


class Letters:
    """A wire with words for text alone; other bytes are refused."""

    name = "letters"

    def feed(self, data: bytes) -> list[object]:
        if not data.isascii():
            raise RemoteProtocolError("no letters")
        return list(data.decode())

    def encode(self, message: object) -> bytes:
        return message.encode() if isinstance(message, str) else b""


def order(world: World, name: str, *effects: Effect, deadline: float | None = None) -> None:
    """Have a puppet do this, now."""
    world.deliver(name, Received(0, Do(effects, deadline)))


def puppet(world: World, name: str) -> Puppet:
    core = world.core(name)
    assert isinstance(core, Puppet)
    return core


def pair(seed: int = 1, conditions: Conditions = PERFECT) -> World:
    """a listens; b has dialled it, and each knows the other as its peer 1."""
    world = World(seed, PERFECT)
    world.add("a", Puppet, listens=True)
    world.add("b", lambda: Puppet(dials=True), dials="a")
    world.run(until=1)
    world.network.conditions = conditions
    assert puppet(world, "a").events == [Started(), Connected(1, "b")]
    assert puppet(world, "b").events == [Started(), Connected(1, "a", dialled="")]
    return world


class Pinger(Puppet):
    """Says each number until it hears it back, over however many connections."""

    def __init__(self, count: int) -> None:
        super().__init__(dials=True)
        self.left = list(range(count))
        self.peer = 0

    def handle(self, event: Event, now: float) -> list[Effect]:
        effects = super().handle(event, now)
        match event:
            case Connected(peer=peer):
                self.peer = peer
            case Disconnected(peer=peer) if peer in (0, self.peer):
                self.peer = 0
                self.wake_at = now + 0.5
                return effects
            case Received(message=message) if self.left and message == self.left[0]:
                del self.left[0]
            case Tick() if not self.peer:
                return [Dial()]
            case Tick():
                pass
            case _:
                return effects
        if not self.left:
            self.wake_at = None
            return [Finish()]
        self.wake_at = now + 0.5
        return [Send(self.peer, self.left[0])]


def echo(event: Event, _now: float) -> list[Effect]:
    return [Send(event.peer, event.message)] if isinstance(event, Received) else []


def ping_world(seed: int, conditions: Conditions = TORTURE) -> World:
    world = World(seed, conditions)
    world.add("echo", lambda: Puppet(echo), listens=True, clock_offset_seconds=50)
    world.add("pinger", lambda: Pinger(50), dials="echo", clock_rate=1.01)
    world.at(5, lambda: world.freeze("echo"))
    world.at(8, lambda: world.thaw("echo"))
    world.at(10, lambda: world.restart("echo"))
    world.at(12, lambda: world.partition({"echo"}, {"pinger"}, seconds=3, silent=seed % 2 == 0))
    return world
