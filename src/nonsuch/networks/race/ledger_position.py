"""How nodes keep their position in a ledger that has older entries, or that a person replaces.

The rule in `ledger.py` needs the *position* of a race: which entry of its text it gets. In a new
ledger, the race (text, k) has position k. This file handles all other cases. A node remembers what
it has seen (`RaceHistory`), and from that the ledger finds the position (`LedgerIndex`).

A node's next race for a text belongs after the newest entry that the node knows. It knows two kinds
of entries, each by its *mark*, a short hash: those that the ledger had when the node joined, and
those that ended its own races for this text.

**The ledger may be replaced by an older copy**, for example from a backup. Entries that were only
in the newer copy are then lost, and their marks are not found. So each node continues after the
last entry that is left. This is the same position for all nodes, whether they were running or not,
and the next transaction is raced for.

A node keeps the marks of its last `MARKS_MAX` races for a text. If the older copy lacks all of
them, or if the record is from an earlier release, the node counts: (text, k) is the k-th entry
after the first `since`, the number of entries that the ledger had when the node joined. Then two
nodes may win the first race after that.

The `generation`, a hash of the first entry, identifies a ledger. In another ledger a node begins at
the first entry, because other nodes may already have begun there. The node's `epoch` counts these
new beginnings.

**What is forgotten.** A node counts the races of `TEXTS_MAX` texts. Above that it forgets the text
whose last race is the longest ago. The next arrival of that text is number 1 again: a race that was
won long ago, and the node tells its client so. Forgetting never gives two winners.
"""

from __future__ import annotations

import hashlib
import json
from bisect import bisect_left, bisect_right
from collections import OrderedDict
from collections.abc import Iterator, Mapping, Sequence
from itertools import islice
from typing import NamedTuple

from nonsuch.errors import RecordsRefused
from nonsuch.networks.race import messages
from nonsuch.networks.race.ledger import Entry, Ledger, key_of
from nonsuch.networks.race.ledger_link import RaceState
from nonsuch.networks.race.messages import JOINED_MARKS_MAX, MARK_BYTES, MARKS_MAX
from nonsuch.networks.race.records import LEDGER_SUBJECT, LedgerKnown, TextKept, text_subject

TEXTS_MAX = 100_000
"""Texts whose races are counted."""


class PastRaces(NamedTuple):
    """How many races for a text are over, and the marks of the entries that ended the last ones."""

    finished: int = 0
    seen: bytes = b""


class RaceHistory:
    """What a node has in its journal: which ledger it knows, and the `PastRaces` of each text.

    `closed` are the texts without an open race, the most recent one last.
    """

    def __init__(self, node: RaceState) -> None:
        self._node = node
        self._epoch = 0
        self._open: dict[bytes, PastRaces] = {}
        self.closed: OrderedDict[bytes, PastRaces] = OrderedDict()
        self.joined: LedgerKnown | None = None

    def __len__(self) -> int:
        return len(self._open) + len(self.closed)

    def restore(self, restored: tuple[object, ...]) -> list[TextKept]:
        """Returns the texts with open races. Raises `LocalError` for another node's records."""
        self.joined = next((record for record in restored if isinstance(record, LedgerKnown)), None)
        if self.joined is not None:
            ours, theirs = self._node.settings.name, self.joined.node
            if ours != theirs:
                raise RecordsRefused(
                    f"this journal belongs to {theirs}, not to {ours}: give each node a journal of"
                    " its own"
                )
            self._epoch = self.joined.epoch
        records = [record for record in restored if isinstance(record, TextKept)]
        for record in records:
            finished = record.finished if record.epoch == self._epoch else 0
            past = PastRaces(finished, record.seen)
            if record.waiting or any(past):
                (self._open if record.waiting else self.closed)[record.key] = past
            else:  # It belongs to a replaced ledger.
                self._node.replace(text_subject(record.key), None)
        if self._open and self.joined is None:
            raise RecordsRefused("this journal has races, but does not say for which ledger")
        self._evict_old_texts()
        return [record for record in records if record.waiting]

    def save(self, text: str, waiting: int, claim: Entry | None) -> None:
        """Write to disk how many races for a text are open, and the claim of the first one."""
        key = key_of(text)
        past = self._open.pop(key, None) or self.closed.pop(key, PastRaces())
        self._write(key, past, waiting, text if waiting else "", claim)
        self._evict_old_texts()

    def _write(
        self, key: bytes, past: PastRaces, waiting: int, text: str, claim: Entry | None
    ) -> None:
        (self._open if waiting else self.closed)[key] = past
        record = TextKept(self._epoch, key, past.finished, waiting, text, claim, past.seen)
        self._node.replace(text_subject(key), record)

    def _evict_old_texts(self) -> None:
        while len(self.closed) > TEXTS_MAX:
            self._node.replace(text_subject(self.closed.popitem(last=False)[0]), None)

    def race_number(self, text: str) -> int:
        """The number of the first open race for a text."""
        return self._open[key_of(text)].finished + 1

    def finish_race(self, result: messages.Won | messages.Lost) -> None:
        """The first open race for a text is over."""
        seen = newest_marks(self._open[result.key].seen + result.mark)
        self._open[result.key] = PastRaces(result.number, seen)

    def join_question(self) -> messages.Join:
        """The first question of a new node."""
        return messages.Join(self._epoch)

    def lookup(self, text: str, ahead: int) -> messages.Lookup:
        """The question about an arrival of a text that has `ahead` open races."""
        key = key_of(text)
        race, seen = self._next_race(key)
        return messages.Lookup(*race, key, seen, ahead)

    def question(self, text: str, claim: Entry | None = None) -> messages.Enter | messages.Claim:
        """The message that enters the first open race for a text, or claims it."""
        race, seen = self._next_race(key_of(text))
        return messages.Claim(*race, claim, seen) if claim else messages.Enter(*race, text, seen)

    def _next_race(self, key: bytes) -> tuple[tuple[int, str, int, int], bytes]:
        """The first four fields of a question about the next race, and the marks before it."""
        ledger = self.joined
        assert ledger is not None, "races begin after the ledger is known"
        past = self._open.get(key) or self.closed.get(key, PastRaces())
        race = self._epoch, ledger.generation, ledger.since, past.finished + 1
        return race, self._marks_before(past, ledger)

    def _marks_before(self, past: PastRaces, ledger: LedgerKnown) -> bytes:
        """The marks of the entries before a race; empty if earlier races left no marks."""
        return b"" if past.finished and not past.seen else ledger.seen + past.seen

    def apply_answer(
        self, answer: messages.Joined | messages.Won | messages.Lost | messages.Replaced
    ) -> bool:
        """Note what an answer says about the ledger. Returns False if the answer is out of date."""
        ledger = self.joined
        if answer.epoch != self._epoch:
            return False
        match answer:
            case messages.Joined() if ledger is None:
                self._save_known_ledger(answer.generation, answer.entries, answer.seen)
            case messages.Replaced() if ledger:
                self._epoch += 1
                self._save_known_ledger(answer.generation, 0, ledger.seen)
                for pasts in (self._open, self.closed):
                    pasts.update({key: PastRaces(0, past.seen) for key, past in pasts.items()})
            case messages.Won() | messages.Lost() if ledger and answer.key in self._open:
                if answer.number != self._open[answer.key].finished + 1:
                    return False
                if not ledger.generation and answer.generation:  # It has got its first entry.
                    self._save_known_ledger(answer.generation, 0, ledger.seen)
            case messages.Won() if answer.key in self.closed:
                self._note_late_win(answer)
                return False
            case _:
                return False
        return True

    def _note_late_win(self, won: messages.Won) -> None:
        """The claim of a lost race was under way, and a person has just replaced the ledger.

        No node counts this entry. Without its mark, all nodes would lose the next race to it.
        """
        if won.mark not in (past := self.closed[won.key]).seen:
            past = past._replace(seen=newest_marks(past.seen + won.mark))
            self._write(won.key, past, 0, "", None)

    def _save_known_ledger(self, generation: str, since: int, seen: bytes) -> None:
        self.joined = LedgerKnown(self._node.settings.name, generation, since, self._epoch, seen)
        self._node.replace(LEDGER_SUBJECT, self.joined)


class LedgerIndex(Ledger):
    """A ledger that finds the position of a race. Raises `LocalError` for an invalid entry."""

    def __init__(self, entries: Sequence[Mapping[str, object]] = ()) -> None:
        super().__init__()
        self._marks: dict[bytes, int] = {}
        self._texts: dict[bytes, str] = {}
        self.generation = ""
        self.update(entries)

    def append(self, entry: Mapping[str, object]) -> None:
        """Add an entry, and its mark."""
        super().append(entry)
        self.generation = self.generation or _hash_first_entry(entry)
        text = str(entry["transaction_data"])
        self._marks[_entry_hash(entry, self.count(text))] = len(self) - 1
        self._texts[key_of(text)] = text

    def update(self, entries: Sequence[Mapping[str, object]]) -> bool:
        """Take over the ledger's entries. Returns whether they have changed.

        If the first and the last known entries are still at their positions, only new ones are
        read. Otherwise all are read again.
        """
        known_count = len(self.entries)
        ends = [*entries[:1], *entries[max(known_count - 1, 0) : known_count]]
        is_same = ends == [*self.entries[:1], *self.entries[-1:]]
        if not is_same:
            self.entries, self._indices, self._marks, self._texts = [], {}, {}, {}
            self.generation, known_count = "", 0
        for entry in entries[known_count:]:
            self.append(entry)
        return not is_same or len(entries) > known_count

    def last_marks(self) -> bytes:
        """The marks of the last entries, for a node that joins after them."""
        return b"".join([*islice(reversed(self._marks), JOINED_MARKS_MAX)][::-1])

    def position_of(self, race: messages.Enter | messages.Claim) -> int | None:
        """Which entry of its text belongs to a node's race: from 1 to `count` + 1.

        None if the node has joined another ledger. If the ledger was empty when it joined, the node
        does not know the generation yet.
        """
        number, since, seen = race.number, race.since, race.seen
        if not (race.generation == self.generation if race.generation else since == 0):
            return None
        indices = self._indices.get(race.text, ())
        for mark in _marks_newest_first(seen):
            if mark in self._marks:
                return bisect_right(indices, self._marks[mark]) + 1
        before = bisect_left(indices, since)
        if seen and number <= MARKS_MAX:
            return before + 1  # The ledger has lost all entries that the node knew.
        return min(before + number - 1, len(indices)) + 1

    def entry_number(self, lookup: messages.Lookup) -> int:
        """The number of the entry that has ended the race of an arrival, from 1; or else 0."""
        if (text := self._texts.get(lookup.key)) is None:
            return 0
        race = messages.Enter(0, lookup.generation, lookup.since, lookup.number, text, lookup.seen)
        anew = messages.Enter(0, self.generation, 0, 1, text, lookup.seen)  # In another ledger.
        position = (self.position_of(race) or self.position_of(anew) or 1) + lookup.ahead
        return self._indices[text][position - 1] + 1 if position <= self.count(text) else 0

    def mark(self, text: str, position: int) -> bytes:
        """The mark of the entry at this position."""
        return _entry_hash(self.entry(text, position), position)


def _entry_hash(entry: Mapping[str, object], position: int) -> bytes:
    """If a program wrote the same entry twice, `position` gives them different marks."""
    claim = [entry.get(key) for key in ("transaction_data", "node", "start_time", "end_time")]
    return hashlib.sha256(json.dumps([*claim, position]).encode()).digest()[:MARK_BYTES]


def newest_marks(marks: bytes) -> bytes:
    """The last `MARKS_MAX` of these marks."""
    return marks[-MARKS_MAX * MARK_BYTES :]


def _marks_newest_first(marks: bytes) -> Iterator[bytes]:
    for end in range(len(marks), 0, -MARK_BYTES):
        yield marks[max(0, end - MARK_BYTES) : end]


def _hash_first_entry(first: Mapping[str, object]) -> str:
    canonical = json.dumps(dict(first), sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(canonical.encode()).hexdigest()
