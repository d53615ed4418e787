"""Before a node answers a client, it looks up in the ledger whether the text's race is over.

The text waits meanwhile. One text has one lookup at a time, because its next arrival belongs to the
next race. If the ledger is silent for `LOOKUP_SECONDS`, texts go on without a lookup until it
answers again: a node accepts transactions during a short outage (`node.py`).
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable
from itertools import islice
from typing import NamedTuple

from nonsuch.networks.race.ledger import key_of
from nonsuch.networks.race.ledger_link import RaceState
from nonsuch.networks.race.messages import LOOKUPS_MAX, LookedUp, Lookup
from nonsuch.networks.race.races import Races

LOOKUP_SECONDS = 5.0
"""A node waits this long for a silent ledger before it answers a client."""


class Arrival(NamedTuple):
    """A text at a node. It `is_early` if it came before the node had first read the ledger.

    `proceed` gets the ledger's answer, or None if the ledger is silent.
    """

    proceed: Callable[[LookedUp | None], None]
    is_early: bool


class Lookups:
    """The texts that wait for the ledger. The first `LOOKUPS_MAX` of them are looked up."""

    def __init__(self, node: RaceState, races: Races) -> None:
        self._node, self._races = node, races
        self._held: dict[str, deque[Arrival]] = {}
        self._asked: dict[bytes, str] = {}
        self._is_ledger_silent = False

    def __len__(self) -> int:
        return sum(map(len, self._held.values()))

    def hold(self, text: str, arrival: Arrival) -> None:
        """Let an arrival wait for its lookup, unless the ledger is silent."""
        if self._is_ledger_silent:
            arrival.proceed(None)
        else:
            self._held.setdefault(text, deque()).append(arrival)

    def settle(self) -> None:
        """Send lookups, and limit the wait for the next answer."""
        node, history = self._node, self._races.history
        if self._held and node.planned_at(self._on_silence) == math.inf:
            node.at_silence(node.now + LOOKUP_SECONDS, self._on_silence)
        if node.ledger is None or history.joined is None:
            return
        for text, held in islice(self._held.items(), LOOKUPS_MAX):
            if text not in self._asked.values():
                lookup = history.lookup(text, self._races.waiting[text])
                if held[0].is_early:  # Its race may have ended before the node joined.
                    lookup = Lookup(lookup.epoch, lookup.generation, 0, 1, lookup.key)
                self._asked[key_of(text)] = text
                node.ask(lookup)

    def on_answer(self, answer: LookedUp) -> None:
        """Let the first arrival of this text proceed. Its next one waits behind the other texts."""
        text = self._asked.pop(answer.key, "")
        self._is_ledger_silent &= bool(self._asked)  # A new arrival must not get an old answer.
        if held := self._held.pop(text, None):
            self._node.cancel(self._on_silence)
            held.popleft().proceed(answer)
            if held:
                self._held[text] = held

    def ask_again(self) -> None:
        """The ledger is reached, and owes no answer to earlier lookups."""
        self._asked.clear()
        self._is_ledger_silent = False

    def _on_silence(self) -> None:
        self._is_ledger_silent = True
        held, self._held = self._held, {}
        for arrivals in held.values():
            for arrival in arrivals:
                arrival.proceed(None)

    def check(self) -> None:
        """Assert every invariant."""
        assert len(self._asked) <= LOOKUPS_MAX
        assert len(self) + self._races.waiting.total() <= self._node.settings.open_max
        assert not self._held or self._node.planned_at(self._on_silence) < math.inf, "held for ever"
