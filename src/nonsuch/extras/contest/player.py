"""A player of a contest that searches with this program's code: a miner of known speed, or a real
one.

It speaks the same lines as a student's program. With a `rate`, it searches as many nonces in each
short slice of time as that speed allows, and then waits for the next slice. Without one it searches
as fast as it can.
"""

from __future__ import annotations

import math
import random
from typing import Annotated, ClassVar

import msgspec

from nonsuch import reporting
from nonsuch.core import Caller, Link
from nonsuch.extras.contest.blocks import target_of
from nonsuch.extras.contest.messages import Accepted, Block, Hello, Refused, Welcome, Work
from nonsuch.node import Backoff, Cancel, Connected, Search, Searched
from nonsuch.reporting import Counter, Gauge
from nonsuch.work.goals import First
from nonsuch.work.presets import plain

SLICE_SECONDS = 0.25
"""How often a miner of known speed searches. A block of ten seconds takes forty slices."""

SLICE_NONCES = 2**30
"""Nonces that a miner without a `rate` searches at once: some seconds on most machines."""

NONCES = range(10**11, 9 * 10**11)
"""A player begins with any of these, since one person may have several players."""

FINAL = frozenset({"code", "name"})
"""Rules by which a contest refuses a hello for good."""

WAITS = frozenset({"pause", "mute", "end"})
"""Rules by which no answer counts until work comes again."""


class ContestReached(reporting.Fact, frozen=True):
    """The contest has answered. `word` is this player's name in blocks."""

    address: str
    attempts: int


class ContestLost(reporting.Fact, frozen=True):
    """The contest does not answer; the player tries again until it does."""

    why: str


class OutsideTheMarks(reporting.Fact, frozen=True):
    """The points of this player are no marks."""

    why: str = "this contest gives marks only for programs of your own"


class AnswerCounted(reporting.Fact, frozen=True):
    """An answer of this player has counted: a block at this height, a share, or a text."""

    number: int
    note: str


class AnswerFailed(reporting.Fact, frozen=True):
    """The contest has refused an answer of this player."""

    is_frequent = True

    rule: str
    why: str


class PlayerStatistics(msgspec.Struct, frozen=True):
    """What a player has done since its start."""

    metrics_prefix: ClassVar = "nonsuch_player"

    name: str
    """Its name in blocks; empty without a connection."""

    bits: Annotated[int, Gauge("Zero bits that its next answer needs")]
    answers: Annotated[int, Counter("Answers that have counted")]
    hashes: Annotated[int, Counter("Nonces searched")]


class ContestPlayer(Caller):
    """The core of a player. `code` is what it says after HELLO, and `agent` marks its person.

    With a `rate`, it searches this many nonces a second.
    """

    failure: str | None = None
    """Why the contest has refused this player for good."""

    def __init__(
        self, code: str, rng: random.Random, *, agent: str = "", rate: float | None = None
    ) -> None:
        super().__init__()
        self.link = Link(
            self, rng, reached=ContestReached, lost=ContestLost, backoff=Backoff(0.1, 5.0)
        )
        self._rng = rng
        self._hello = Hello(code, agent)
        self._rate = rate
        self._name = ""
        self._has_played = False
        self._work: Work | None = None
        self._nonce = 0
        self._task = 0
        self.is_searching = False
        self._began_at = 0.0
        self._next_at = -math.inf
        self._is_waiting = False

    # The connection.

    def on_connected(self, event: Connected) -> None:
        """Say hello."""
        super().on_connected(event)
        self.link.send(self._hello)

    def forget(self) -> None:
        """The search is useless now."""
        self._stop_search()
        self._name, self._work = "", None

    def take(self, message: object) -> None:
        """Follow the contest."""
        match message:
            case Welcome(name=name, outside=outside):
                self._on_welcome(name, is_outside=outside)
            case Work():
                self._stop_search()
                if self._work is None or self._work.first != message.first:
                    # Not `choice`: with 32 bits, as in a browser, the range has no `len`.
                    self._nonce = self._rng.randrange(NONCES.start, NONCES.stop)
                self._work = message
                self._search_next_slice()
            case Accepted(number=number, note=note):
                self.counts["answers"] += 1
                self.emit(AnswerCounted(number, note))  # Work follows, unless all texts are found.
            case Refused(rule="name", why=why) if not self._name and self._has_played:
                # This machine has another address now. The name is free when its old connection is.
                self.link.close(why)
            case Refused(rule=rule, why=why) if not self._name and rule in FINAL:
                self.failure = why
                self.finish()
            case Refused(rule=rule, why=why):
                self.emit(AnswerFailed(rule, why))
                if rule in WAITS:
                    self._stop_search()
                elif self._is_waiting:  # The work stays the same.
                    self._is_waiting = False
                    self._search_next_slice()
            case _:
                pass

    def _on_welcome(self, name: str, *, is_outside: bool) -> None:
        if is_outside and not self._has_played:
            self.emit(OutsideTheMarks())
        self._name, self._has_played = name, True
        self.link.welcomed()
        self.link.settled()

    # The search.

    def _stop_search(self) -> None:
        self.cancel(self._search_next_slice)
        self._is_waiting = False
        if self.is_searching:
            self.is_searching = False
            self.do(Cancel(self._task))

    def _search_next_slice(self) -> None:
        """Search the next nonces, but not faster than this player is."""
        work = self._work
        if work is None or not self._name:
            return
        if self.now < self._next_at:
            self.at(self._next_at, self._search_next_slice)
            return
        count = SLICE_NONCES if self._rate is None else max(1, round(self._rate * SLICE_SECONDS))
        self._task += 1
        self.is_searching = True
        self._began_at = self.now
        puzzle = plain(f"{work.first} {self._name} ".encode())
        nonces = range(self._nonce, self._nonce + count)
        self.do(Search(self._task, puzzle, nonces, First(target_of(work.bits))))

    def on_searched(self, event: Searched) -> None:
        """Send what was found, and go on. A new block ends the search before."""
        work = self._work
        if work is None or event.task != self._task or not self.is_searching:
            return
        self.is_searching = False
        done = event.stop - self._nonce
        self.counts["hashes"] += done
        self._nonce = event.stop
        if self._rate is not None:
            self._next_at = self._began_at + done / self._rate
        if event.nonces:
            self._is_waiting = True  # For the answer of the contest.
            self.link.send(Block(f"{work.first} {self._name} {event.nonces[0]}"))
        else:
            self._search_next_slice()

    def statistics(self) -> PlayerStatistics:
        """The state of the player at this moment."""
        bits = 0 if self._work is None else self._work.bits
        return PlayerStatistics(self._name, bits, self.counts["answers"], self.counts["hashes"])

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert self._name or not self.is_searching, "a search without a contest"
