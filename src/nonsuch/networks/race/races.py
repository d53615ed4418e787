"""The races of a node: it searches for each nonce, claims the race, and hears who has won.

    arrived ──▶ queue ──▶ searches ──nonce──▶ claims ──▶ the ledger answers `Won` or `Lost`
                             │
                             └──▶ stopped, if the ledger says that another node has won

A client gives the same text to all nodes. Each searches, from 0, for the first nonce with which the
hash of the text meets the target. So all find the same nonce, and the ledger decides which node was
first (`ledger.py`).

The races for one text run one after the other, in the order of their numbers. Races for different
texts are independent. The queue contains texts, not races, so a text that arrived a thousand times
does not delay the others.

**What is on disk when.** An arrival is on disk before its client gets the reply, and the end of a
race before it is reported. A claim does not wait for the disk, or the fastest disk would win.
After a crash the node sends the same claim again. If the crash came before the claim was on disk,
the node recognises its win by its name.
"""

from __future__ import annotations

from collections import Counter, deque
from itertools import islice

import msgspec

from nonsuch.errors import LocalError
from nonsuch.networks.race import facts
from nonsuch.networks.race.ledger import Entry, key_of, time_text
from nonsuch.networks.race.ledger_link import RaceState
from nonsuch.networks.race.ledger_position import RaceHistory
from nonsuch.networks.race.messages import Leave, Lost, Won
from nonsuch.node import Cancel, Search, Searched
from nonsuch.work.goals import First
from nonsuch.work.presets import race

SEARCHES_MAX = 3
"""Races that a node searches at once. One more slot stays free for a cancelled search to end."""

CLAIMS_MAX = 6
"""Claims under way at once: with the longest texts, half of what a driver may keep unsent.

A race may be lost while its claim is on the way, and the ledger server then still counts it. So
twice this number, plus the searches, must not exceed a node's `RACES_MAX`.
"""


class RunningSearch(msgspec.Struct):
    """A running search. If the race is `lost`, the search goes on only to compare times."""

    task: int
    began: float
    began_unix: float
    lost: Lost | None = None


class Races:
    """The open races of a node. `waiting` has their number for each text.

    Each of these texts is in the queue, in `searches` or in `claims`. A claim that was sent has a
    time in `sent_at`. The `history` numbers the races, and writes them to disk.
    """

    def __init__(self, node: RaceState) -> None:
        self._node = node
        self._goal = First(node.settings.target)
        self.history = RaceHistory(node)
        self.waiting: Counter[str] = Counter()
        self._queue: deque[str] = deque()
        self.searches: dict[str, RunningSearch] = {}
        self.claims: dict[str, Entry] = {}
        self.sent_at: dict[str, float] = {}
        self._restored: set[str] = set()
        self._task = self.hashes = 0
        self.seconds = 0.0

    # The way of a race.

    def add_arrival(self, text: str) -> None:
        """Accept a valid transaction: one more race."""
        if text not in self.waiting:
            self._queue.append(text)
        self.waiting[text] += 1
        self._save_races_of(text)

    def settle(self) -> None:
        """Begin searches and send claims, up to their limits."""
        while self._queue and len(self.searches) < SEARCHES_MAX:
            self._start_search(self._queue.popleft())
        self._send_claims()

    def _start_search(self, text: str) -> None:
        """Search, and ask for a message if another node wins. Without that, the claim finds out."""
        self._task += 1
        node, puzzle = self._node, race(text.encode())
        self.searches[text] = RunningSearch(self._task, node.now, node.unix)
        node.emit(facts.PowStarted(text, self.history.race_number(text), node.unix))
        label = f"race for {node.settings.name}: {text}"
        node.do(Search(self._task, puzzle, range(puzzle.nonce.count), self._goal, label=label))
        if len(self.claims) <= CLAIMS_MAX:  # With more, the ledger may still watch their races.
            node.ask(self.history.question(text))

    def on_searched(self, event: Searched) -> None:
        """A search has ended: hash its nonce again, and claim the race."""
        for text, search in list(self.searches.items()):
            if search.task == event.task:
                self._on_nonce_found(text, self.searches.pop(text), event)

    def _on_nonce_found(self, text: str, search: RunningSearch, event: Searched) -> None:
        proof = race(text.encode()).prove(event.nonces[0]) if event.nonces else None
        if proof is None or not proof.verify(self._goal.target):
            raise LocalError(f"the search for {text[:80]!r} returned no valid proof")
        node = self._node
        seconds = node.now - search.began
        self.hashes += event.stop
        self.seconds += seconds
        result = proof.nonce, proof.hexdigest, seconds
        start, end = (time_text(at, node.settings.zone) for at in (search.began_unix, node.unix))
        self.claims[text] = Entry(node.settings.name, text, *result, start, end)
        if search.lost is None:
            self._send_claims()
            self._save_races_of(text)
        node.emit(facts.PowCompleted(text, self.history.race_number(text), *result, node.unix))
        if search.lost is not None:
            self.on_result(search.lost)

    def _send_claims(self) -> None:
        for text, entry in islice(self.claims.items(), CLAIMS_MAX):
            if text not in self.sent_at and self._node.ledger is not None:
                self.sent_at[text] = self._node.now
                self._node.ask(self.history.question(text, entry))

    def on_result(self, result: Won | Lost) -> None:
        """Take the result of a race. For a text in the queue, the node will ask again."""
        node, begun = self._node, (*self.searches, *self.claims)
        text = next((text for text in begun if key_of(text) == result.key), "")
        search, entry = self.searches.get(text), self.claims.get(text)
        # `Lost` names this node if another process has written its claim, or after a crash.
        own_name = node.known_as or node.settings.name
        names_us = isinstance(result, Lost) and result.winner == own_name
        number = result.number
        if isinstance(result, Won) or (names_us and entry and entry.end_time == result.end_time):
            if entry:
                self._end_race(text, result, "won", facts.RaceWon(text, number))
                node.emit(facts.LedgerUpdated(entry))
        elif names_us and text in self._restored:
            self._end_race(text, result, "won", facts.RaceWon(text, number))
        elif entry:
            self._end_race(text, result, "lost", facts.RaceLost(text, number, result.winner))
        elif search and node.settings.finishes:
            search.lost = result
        elif search:
            seconds = node.now - search.began
            stopped = facts.RaceStopped(text, number, result.winner, seconds, node.unix)
            self._end_race(text, result, "stopped", stopped)

    def _end_race(self, text: str, result: Won | Lost, outcome: str, fact: object) -> None:
        """End a race. If the text has arrived again, its next race is queued."""
        if search := self.searches.pop(text, None):
            self._node.do(Cancel(search.task))
        self.claims.pop(text, None)
        self.sent_at.pop(text, None)
        self._restored.discard(text)
        self.waiting[text] -= 1
        if self.waiting[text]:
            self._queue.append(text)
        else:
            del self.waiting[text]
        self.history.finish_race(result)
        self._save_races_of(text)
        self._node.counts[outcome] += 1
        self._node.emit(fact)

    def _save_races_of(self, text: str) -> None:
        self.history.save(text, self.waiting[text], self.claims.get(text))

    # Restarts, and a ledger that was away.

    def restore(self, records: tuple[object, ...]) -> None:
        """Continue from disk. Raises `LocalError` if the records are not this node's."""
        for record in self.history.restore(records):
            self.waiting[record.text] = record.waiting
            self._restored.add(record.text)
            if record.claim:
                self.claims[record.text] = record.claim
            else:
                self._queue.append(record.text)
        if records:
            self._node.emit(facts.Restored(self.waiting.total(), len(self.history)))

    def ask_again(self, *, is_new_ledger: bool = False) -> None:
        """Repeat all open questions, because the ledger may not have received them."""
        for text, search in self.searches.items():
            if is_new_ledger or search.lost is None:
                search.lost = None
                self._node.ask(self.history.question(text))
        self.sent_at.clear()
        self._send_claims()

    def stop(self) -> None:
        """Stop all searches; they begin again at the next start."""
        self._node.do(*(Cancel(search.task) for search in self.searches.values()))
        self._node.ask(Leave())

    def check(self) -> None:
        """Assert every invariant."""
        assert sorted([*self._queue, *self.searches, *self.claims]) == sorted(self.waiting)
        assert all(count > 0 for count in self.waiting.values())
        assert len(self.history) == len(self.waiting) + len(self.history.closed)
        assert len(self.searches) <= SEARCHES_MAX
        assert not self._queue or len(self.searches) == SEARCHES_MAX, "a free search is not used"
        first = set(islice(self.claims, CLAIMS_MAX))
        assert self.sent_at.keys() <= first
        assert self._node.ledger is None or self.sent_at.keys() == first, "a claim was not sent"
