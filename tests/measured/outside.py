"""A simulated network seen from outside its nodes, and a list of the numbers that were compared.

`Outside` sees only what a node cannot make up: messages, connections, records on the disk, and the
work of the simulated processors. It sees no log event, since the page is made of those.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

import msgspec
import pytest
from msgspec import inspect

from nonsuch import Simulation, node
from nonsuch.sim.machine import Machine
from nonsuch.sim.processor import NOISE, Processor
from nonsuch.web import rows

DISK_SECONDS = 0.1
"""A log event may wait this long for a record before it."""


def soon(at: float | None):
    """The time of a log event about something that happened at this time."""
    return None if at is None else pytest.approx(at, abs=DISK_SECONDS)


def roughly(rate: float):
    """A simulated processor does each search a little faster or slower than its rate."""
    return pytest.approx(rate, rel=NOISE - 1)


class Seen(NamedTuple):
    """A message or record of a node. `other` is the other end of the connection."""

    at: float
    node: str
    other: str
    what: object


@dataclass
class Search:
    """A search of a processor. `found` is set if it has run to its end."""

    node: str
    effect: node.Search
    task: object
    began: float
    ended: float | None = None
    hashes: int = 0
    found: node.Searched | None = None


class Outside:
    """Starts a simulation, and watches it."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, network: str, **options) -> None:
        self._sent, self._received, self._kept, self._searches = [], [], [], []
        self.peers = defaultdict(dict)
        """The other end of each open connection, by node and number."""
        self.closed = Counter()
        self.started = {}
        for owner, name, before in (
            (Machine, "handle", self._event),
            (Machine, "_carry_out_effect", self._effect),
            (Machine, "_write_to_disk", self._write),
            (Machine, "_clear_volatile_state", self._end),
            (Processor, "cancel", self._cancel),
        ):
            monkeypatch.setattr(owner, name, _after(before, getattr(owner, name)))
        monkeypatch.setattr(Processor, "begin", _after(Processor.begin, self._begin))
        self.network = Simulation(network, **options)
        self.world, self.picture = self.network._fleet.world, self.network._picture

    # Watching.

    def _event(self, machine: Machine, event: node.Event) -> None:
        name, now, peers = machine.name, machine.world.seconds, self.peers[machine.name]
        match event:
            case node.Started():
                self.started[name] = now
            case node.Connected():
                peers[event.peer] = event.address
            case node.Disconnected():
                peers.pop(event.peer, None)
            case node.Received():
                self._received.append(Seen(now, name, peers.get(event.peer, ""), event.message))
            case node.Searched():
                [search] = self._running(name, event.task)
                search.ended, search.found = now, event
                search.hashes = event.stop - search.effect.nonces.start

    def _effect(self, machine: Machine, effect: node.Effect) -> None:
        name, now = machine.name, machine.world.seconds
        if isinstance(effect, node.Send):
            other = self.peers[name].get(effect.peer, "")
            self._sent.append(Seen(now, name, other, effect.message))
        self.closed[name] += isinstance(effect, node.Close)

    def _write(self, machine: Machine, effects: list[node.Persist]) -> None:
        now = machine.world.seconds
        self._kept += [Seen(now, machine.name, "", effect.record) for effect in effects]

    def _end(self, machine: Machine) -> None:
        self.peers[machine.name].clear()
        self._stop(self._running(machine.name), machine.world.seconds)

    def _begin(self, processor: Processor, effect: node.Search) -> None:
        machine, task = processor._machine, processor._tasks[effect.task]
        self._searches.append(Search(machine.name, effect, task, machine.world.seconds))

    def _cancel(self, processor: Processor, task: int) -> None:
        machine = processor._machine
        self._stop(self._running(machine.name, task), machine.world.seconds)

    def _running(self, name: str, task: int | None = None) -> list[Search]:
        running = (each for each in self._searches if each.ended is None and each.node == name)
        return [each for each in running if task in (None, each.effect.task)]

    def _stop(self, searches: list[Search], now: float) -> None:
        for search in searches:
            search.ended, search.hashes = now, _tried(search, now)

    # What was seen.

    def sent(self, kind: type | tuple[type, ...], name: str | None = None) -> list[Seen]:
        return _chosen(self._sent, kind, name)

    def received(self, kind: type | tuple[type, ...], name: str | None = None) -> list[Seen]:
        return _chosen(self._received, kind, name)

    def kept(self, kind: type, name: str | None = None) -> list[Seen]:
        """The records that have reached a disk."""
        return _chosen(self._kept, kind, name)

    def searches(self, name: str | None = None) -> list[Search]:
        for search in self._searches:
            if search.ended is None:
                search.hashes = _tried(search, self.now)
        return [search for search in self._searches if name in (None, search.node)]

    def is_searching(self, name: str) -> bool:
        return bool(self._running(name))

    def rate(self, searches: list[Search]) -> float:
        """Hashes a second of searches that ran one after the other."""
        seconds = sum((self.now if s.ended is None else s.ended) - s.began for s in searches)
        return sum(search.hashes for search in searches) / seconds

    @property
    def now(self) -> float:
        return self.world.seconds

    def age(self, name: str):
        return pytest.approx(self.now - self.started[name])

    def table(self, name: str) -> dict[str, msgspec.Struct]:
        """The rows that the page gets."""
        return self.picture.whole()[name]

    def run_until(self, condition, seconds: float = 600.0) -> None:
        assert self.world.run_until(condition, seconds)


def _after(first, second):
    def both(*arguments):
        first(*arguments)
        second(*arguments)

    return both


def _chosen(seen: list[Seen], kind, name: str | None) -> list[Seen]:
    return [each for each in seen if isinstance(each.what, kind) and name in (None, each.node)]


def _tried(search: Search, now: float) -> int:
    task = search.task
    return int(task.tried + (now - task.since / 1e6) * task.rate)


NOT_MEASURED = {
    rows.About: "settings of the run, and the clock of the page",
    rows.Told: "times and weights of sentences: tests/web/test_sentences.py",
    rows.TimelineMark: "the time of a sentence or a block, for the timeline",
    rows.Travel: "the time of an animation",
    rows.Traffic: "reported in real time: test_tally.py compares it with the wire",
}
"""Rows of all networks that a test of one network need not compare, and why."""


class Compared:
    """Compares fields with counts from outside, and remembers which fields it has compared."""

    def __init__(self) -> None:
        self._fields: set[tuple[type, str]] = set()

    def __call__(self, row: msgspec.Struct, **counts: object) -> None:
        for name, count in counts.items():
            assert getattr(row, name) == count, f"{name} should be {count} in {row}"
        self._fields |= {(type(row), name) for name in counts}

    def elsewhere(self, kind: type, *names: str) -> None:
        """These fields are no counts, or another test compares them. Say which in a comment."""
        self._fields |= {(kind, name) for name in names}

    def missing(self, outside: Outside, *statistics: type) -> list[str]:
        """The numbers of the page and of these statistics that nothing was compared with."""
        kinds = [*(table.kind for table in outside.picture.tables), *statistics]
        numbers = {each for kind in kinds for each in _numbers(inspect.type_info(kind))}
        left = (each for each in numbers - self._fields if each[0] not in NOT_MEASURED)
        return sorted(f"{kind.__name__}.{name}" for kind, name in left)


def _numbers(info: inspect.Type, field: tuple[type, str] | None = None) -> Iterator:
    """The class and name of each field with a number, also in inner rows and collections."""
    if isinstance(info, inspect.IntType | inspect.FloatType | inspect.EnumType):
        yield field
    elif isinstance(info, inspect.StructType):
        for inner in info.fields:
            yield from _numbers(inner.type, (info.cls, inner.name))
    else:
        inners = [*getattr(info, "types", ()), *getattr(info, "item_types", ())]
        inners += [getattr(info, name, None) for name in ("type", "item_type", "value_type")]
        for inner in filter(None, inners):
            yield from _numbers(inner, field)


def wilson(wins: int, trials: int, z: float = 1.959964) -> tuple[float, float]:
    """The 95 % interval of E. B. Wilson (1927)."""
    middle, spread = wins + z * z / 2, z * (wins * (trials - wins) / trials + z * z / 4) ** 0.5
    return (middle - spread) / (trials + z * z), (middle + spread) / (trials + z * z)


def compare_share(compare: Compared, row: rows.Node, wins: int, trials: int) -> None:
    low, high = (pytest.approx(each, abs=1e-3) for each in wilson(wins, trials))
    compare(row, kept=wins, share=pytest.approx(wins / trials), share_low=low, share_high=high)


def compare_machine(compare: Compared, outside: Outside, row: rows.Node) -> None:
    """A machine with one processor, whose searches have run one after the other."""
    rate = roughly(outside.rate(outside.searches(row.name)))
    compare(row, rate=rate, slots=1, workers=0, searching=outside.is_searching(row.name))
