"""Nodes that share a file, or a keeper, in one process and in as much time as a test likes.

Everything that a driver would do is done here, and nothing by itself: searches end when a test says
so, and `settle` carries questions to the ledger and answers back.
"""

from __future__ import annotations

import hashlib
import random
from collections import deque
from datetime import UTC

from nonsuch.networks.race.ledger_requests import ServedLedger
from nonsuch.networks.race.lookups import LOOKUP_SECONDS
from nonsuch.networks.race.messages import Asked, End, Fragment, Question, Reply
from nonsuch.networks.race.node import RaceNode, RaceStatistics
from nonsuch.networks.race.settings import RaceSettings
from nonsuch.node import (
    LOCAL,
    Connected,
    Core,
    Dial,
    Disconnected,
    Effect,
    Received,
    Search,
    Searched,
    Started,
)
from nonsuch.work.goals import First
from tests.networks.bench import Bench

UNIX = 1_700_000_000.0

QUESTIONS_MAX = 300
"""Questions in one `settle`: a node that asks again after each answer would never end it."""


def solved(search: Search) -> int:
    """The first nonce, found apart from everything else here."""
    assert isinstance(search.goal, First)
    nonce = 0
    while True:
        digest = hashlib.sha256(search.puzzle.prefix + b"%d" % nonce).digest()
        if search.goal.target.admits(int.from_bytes(digest, "big")):
            return nonce
        nonce += 1


class Machine(Bench[Core]):
    """A core and its surroundings. `disk` survives it."""

    def __init__(self, track: Track, core: Core) -> None:
        super().__init__(core)
        self.track = track
        self.replies: dict[int, str] = {}
        self.asked: deque[object] = deque()
        self.sent: list[tuple[int, object]] = []
        self.dials = 0
        self.peer = 0
        self.ledger = ServedLedger()

    def carry_out(self, effect: Effect) -> None:
        super().carry_out(effect)
        self.dials += isinstance(effect, Dial)

    def deliver(self, peer: int, message: object) -> None:
        assert peer not in self.closed, "a message after the end of its connection is lost"
        if peer == LOCAL:
            self.asked.append(message)
        elif isinstance(message, Reply):
            self.replies[peer] = message.text
        else:
            self.sent.append((peer, message))

    def start(self, *kept: object) -> None:
        """A life begins, and reads the ledger."""
        self.happens(Started(kept))
        self.track.settle()

    def ticks(self) -> list[Effect]:
        effects = super().ticks()
        self.track.settle()
        return effects

    def calls(self) -> int:
        """A client connects."""
        self.peer += 1
        self.happens(Connected(self.peer, f"127.0.0.1:{40000 + self.peer}", "text"))
        return self.peer

    def hears(self, peer: int, data: bytes) -> None:
        """A client sends some bytes."""
        self.happens(Received(peer, Fragment(data)))
        self.track.settle()

    def ends(self, peer: int) -> None:
        """A client closes its half."""
        self.happens(Received(peer, End()))
        self.track.settle()

    def is_fed(self, text: str) -> str:
        """A client sends a whole text; its reply."""
        peer = self.calls()
        self.hears(peer, text.encode())
        self.ends(peer)
        self.track.carry()
        if peer not in self.replies:
            self.waits(LOOKUP_SECONDS)
        self.happens(Disconnected(peer, "it hung up"))
        return self.replies[peer]

    def finds(self, task: int | None = None) -> None:
        """A search, the first unless it is named, has found its nonce."""
        search = self.searches[min(self.searches) if task is None else task]
        nonce = solved(search)
        self.happens(Searched(search.task, nonce + 1, (nonce,)))
        self.track.settle()

    @property
    def statistics(self) -> RaceStatistics:
        """Where its node stands."""
        assert isinstance(self.core, RaceNode)
        return self.core.statistics(self.now)


class Track:
    """Machines that share one file."""

    def __init__(self, *entries: dict[str, object]) -> None:
        self.entries = list(entries)
        self.machines: dict[str, Machine] = {}
        self.serves = True
        self.carry = self.settle
        """Delivers all messages, also those to and from a keeper."""

    def add(self, name: str, core: Core, *kept: object) -> Machine:
        """A machine in the place of one of this name, which keeps its disk."""
        machine = Machine(self, core)
        if name in self.machines:
            machine.disk = self.machines[name].disk
            machine.now = self.machines[name].now
        self.machines[name] = machine
        machine.start(*(kept or machine.disk.read()))
        return machine

    def settle(self) -> None:
        """Until nobody asks anything, and all have heard of all that is new."""
        questions = 0
        while self.serves and any(machine.asked for machine in self.machines.values()):
            for machine in self.machines.values():
                while machine.asked:
                    questions += 1
                    assert questions <= QUESTIONS_MAX, "a node asks without end"
                    self._serve(machine, machine.asked.popleft())

    def _serve(self, machine: Machine, request: object) -> None:
        assert isinstance(request, Question | Asked)
        assert machine.ledger.ask(request)
        if self._turn(machine):
            self.look()

    def _turn(self, machine: Machine) -> list[dict[str, object]]:
        machine.ledger.begin_turn(1)
        entries = machine.ledger.serve(self.entries)
        self.entries += entries
        for answer in machine.ledger.finish_turn():
            machine.happens(Received(LOCAL, answer))
        return entries

    def look(self) -> None:
        """The file has changed."""
        for machine in self.machines.values():
            self._turn(machine)

    def winners(self) -> list[tuple[object, object]]:
        """Who has won what, in the order of the ledger."""
        return [(entry["node"], entry["transaction_data"]) for entry in self.entries]


def node(name: str = "Node1", /, **settings: object) -> RaceNode:
    """A node at an easy difficulty."""
    made = RaceSettings(**{"name": name, "difficulty": 1, "zone": UTC, **settings})  # type: ignore[arg-type]
    return RaceNode(made, random.Random(name), UNIX)
