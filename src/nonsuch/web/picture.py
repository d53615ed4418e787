"""The picture: everything that a dashboard shows, computed from observations.

The picture is a few tables of plain rows. The browser computes nothing from facts: it only receives
changed rows and dropped keys, and draws them. So a live dashboard, a replay and a simulation differ
only in the source of the observations.

Observations may be wrong, although they come from our own processes. Facts with invalid values are
counted and skipped, and every table has a limit.
"""

from __future__ import annotations

import logging
import math
from collections import Counter
from collections.abc import Mapping

import msgspec

from nonsuch import registry
from nonsuch.scenarios.plans import Plan
from nonsuch.web.fleet import MessagesPassed
from nonsuch.web.observations import LINE, Observation, event_name
from nonsuch.web.pictures.board import Board, Handlers, Part, Rates
from nonsuch.web.rows import About
from nonsuch.web.tables import tables_of

Rows = Mapping[str, Mapping[str, msgspec.Struct]]
"""Rows by table and key."""

_MESSAGES = event_name(MessagesPassed)
"""The fact with examples of all messages, most of which are heartbeats."""


class Changes(msgspec.Struct, frozen=True):
    """Changed rows and dropped keys by table. Tables without changes are left out."""

    set: dict[str, Mapping[str, msgspec.Struct]]
    drop: dict[str, list[str]]


class Picture:
    """The state of one network, computed from its observations.

    `at` is the latest time of an observation. `facts` counts facts of known kinds by name.
    `unreadable` counts those with invalid values. `events` counts those that people see: a
    sentence, a new row such as a block or a job, or something that has come to a node.

    Raises `LocalError` for an unknown network.
    """

    def __init__(self, about: About) -> None:
        self.at = about.started
        self.observations = 0
        self.unreadable = 0
        self.events = 0
        self.facts: Counter[str] = Counter()
        self._invalid: set[str] = set()
        network = registry.find(about.network)
        plan = network.load(network.plan, Plan) if network.plan else None
        kind = network.load_class(network.picture, Part)
        self.board = Board(about, plan, kind)
        self.part = kind(self.board)
        self.board.part = self.part
        self.tables = tables_of(self.board, self.board.sentences, self.board.links, self.part)
        self._watched = [table for table in tables_of(self.part) if not isinstance(table, Rates)]
        self._handlers: Handlers = {**self.board.handlers, **self.part.handlers}

    @property
    def about(self) -> About:
        """The description of the network."""
        return self.board.about.row

    def describe(self, about: About) -> None:
        """Replace the description of the network."""
        self.board.describe(about)

    def knows(self, fact: str) -> bool:
        """Whether facts of this name change the picture."""
        return fact in self._handlers

    def fold(self, observation: Observation) -> None:
        """Update the picture with one observation."""
        self.observations += 1
        at, node, name = observation.at, observation.node, observation.fact
        if not math.isfinite(at):
            self.unreadable += 1
            return
        if at > self.at:
            self.at = at
        if node:
            self.board.heard(node, at)
        handler = self._handlers.get(name)
        if handler is None:
            self.facts["others" if name != LINE else LINE] += 1
            return
        self.facts[name] += 1
        sentences, seen = self.board.sentences.count, self._visible_event_count()
        try:
            handler.take(observation)
        except msgspec.ValidationError as error:
            self.unreadable += 1
            if name not in self._invalid:
                self._invalid.add(name)
                logging.getLogger(__name__).info("an invalid fact %r is left out: %s", name, error)
        if self._visible_event_count() != seen and name != _MESSAGES:
            self.events += 1
            for number in range(sentences, self.board.sentences.count):
                if sentence := self.board.sentence_rows.get(str(number + 1)):
                    self.board.marks.add_if_trouble(sentence)

    def _visible_event_count(self) -> int:
        new_rows = sum([table.new_rows for table in self._watched])
        return new_rows + self.board.sentences.reports + self.board.links.arrivals

    def take(self) -> Changes:
        """All changes since the last `take`."""
        self.part.settle()
        changes = Changes({}, {})
        for table in self.tables:
            if table.is_changed:
                changed, dropped = table.take()
                if changed:
                    changes.set[table.name] = changed
                if dropped:
                    changes.drop[table.name] = dropped
        return changes

    def whole(self) -> Rows:
        """Every row of every table."""
        self.part.settle()
        return {table.name: table.whole() for table in self.tables}

    def check_invariants(self) -> None:
        """Assert every invariant."""
        for table in self.tables:
            table.check_invariants()
        self.board.check_invariants()
        self.part.check_invariants()
