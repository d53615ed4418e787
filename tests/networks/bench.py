"""The bench for all cores: it gives a core events, collects its effects, and lets time pass.

Tests of a network add what the other ends of its connections do.
"""

from __future__ import annotations

from collections.abc import Iterable

from nonsuch.node import (
    Cancel,
    Close,
    Core,
    Effect,
    Emit,
    Event,
    Persist,
    Search,
    Searched,
    Send,
    Tick,
)

TICKS_MAX = 10_000
"""Ticks in one wait: a core whose deadline does not move would never end it."""


class Disk:
    """The persisted records, by subject and in order."""

    def __init__(self) -> None:
        self.records: list[tuple[str, object]] = []

    def commit(self, effect: Persist) -> None:
        if effect.replaces:
            self.records = [each for each in self.records if each[0] != effect.subject]
        if effect.record is not None:
            self.records.append((effect.subject, effect.record))

    def read(self) -> tuple[object, ...]:
        return tuple(record for _, record in self.records)


class Bench[C: Core]:
    """A core and its clock.

    It keeps the effects until now, the facts, the disk, the running searches, and why the core has
    closed connections.
    """

    checks = True
    """Whether `check_invariants` follows each event. With a long chain that takes too much time."""

    def __init__(self, core: C, now: float = 0.0) -> None:
        self.core = core
        self.now = now
        self.effects: list[Effect] = []
        self.facts: list[object] = []
        self.disk = Disk()
        self.searches: dict[int, Search] = {}
        self.closed: dict[int, str] = {}

    def happens(self, event: Event) -> list[Effect]:
        """Give an event to the core, and carry out its effects."""
        if isinstance(event, Searched):
            self.searches.pop(event.task, None)
        effects = self.core.handle(event, self.now)
        if self.checks:
            self.core.check_invariants()
        self.effects += effects
        for effect in effects:
            self.carry_out(effect)
        return effects

    def carry_out(self, effect: Effect) -> None:
        match effect:
            case Send(peer=peer, message=message):
                self.deliver(peer, message)
            case Close(peer=peer, why=why):
                self.closed[peer] = why
            case Persist():
                self.disk.commit(effect)
            case Emit(fact=fact):
                self.facts.append(fact)
            case Search(task=task):
                self.searches[task] = effect
            case Cancel(task=task):
                del self.searches[task]
            case _:
                pass

    def deliver(self, peer: int, message: object) -> None:
        """Take a message of the core to the other end of a connection."""

    def ticks(self) -> list[Effect]:
        """Let time pass until the core's deadline."""
        deadline = self.core.deadline()
        assert deadline is not None
        self.now = max(self.now, deadline)
        return self.happens(Tick())

    def waits(self, seconds: float) -> list[Effect]:
        """Let time pass, with a tick at each deadline."""
        until = self.now + seconds
        effects: list[Effect] = []
        for _ in range(TICKS_MAX):
            deadline = self.core.deadline()
            if deadline is None or deadline > until:
                self.now = until
                return effects
            effects += self.ticks()
        raise AssertionError("the core's deadline does not move")

    def told(self, kind: type[object]) -> list[object]:
        """The facts of this kind."""
        return [fact for fact in self.facts if isinstance(fact, kind)]


def told(effects: Iterable[Effect], kind: type[object] = object) -> list[object]:
    """The facts of this kind among these effects."""
    facts = (each.fact for each in effects if isinstance(each, Emit))
    return [fact for fact in facts if isinstance(fact, kind)]
