"""Sentences about what happened: one for each event, even if many nodes report it.

A hundred nodes may refuse the same liar, and all agents notice when their coordinator dies. So
reports with the same cause are merged into one sentence while they continue: only its number and
its time change. It names up to `NAMED_MAX` nodes, and counts them if there are more. By default the
cause is the kind of fact and the text without the names.

If one node reports the same again and again, the sentence says how often. Frequent events, such as
blocks, share one sentence until an event of another kind comes, so that they do not push out
faults.

At most `SENTENCES_MAX` sentences are kept, ordered by their latest report. A merge moves a sentence
to the end. If it would carry a name past later news of that node, a new sentence begins instead.

A terminal cannot change a line that it has printed. It gets a line for each of the first few nodes,
and then a line with the count each time that it has doubled.
"""

from __future__ import annotations

import re
from collections import deque
from typing import NamedTuple

import msgspec

from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.support.basics.word_lists import join_with_and
from nonsuch.support.text.formatting import plural
from nonsuch.web.rows import Kind, Told, Weight
from nonsuch.web.tables import Table

SENTENCES_MAX = 300
"""Sentences to keep."""

SENTENCE_CHARACTERS_MAX = 400
"""Longer sentences are cut. They may quote a peer."""

PAUSE_SECONDS = 12.0
"""Reports within this time are merged. A gossip miner repeats its report every ten seconds."""

REPEATED_SECONDS_MAX = 60.0
"""After this time a new sentence begins, even if the event continues."""

CAUSES_MAX = 50
"""Sentences that may still be merged. If there are more, the one with the oldest report ends."""

MEMBERS_MAX = 1_000
"""Nodes counted in one sentence; a picture has no more."""

NAME_CHARACTERS_MAX = 128
"""Longer names are cut. Our own have a dozen characters."""

NAMED_MAX = 3
"""Names in one sentence. More nodes are counted instead."""

SPLITS_MAX = 3
"""New sentences in a row that only keep the order. Nodes that come and go must not hide faults."""

HASH_DIGITS_MIN = 32
HASH_DIGITS_SHOWN = 10
HASH_DIGITS_BEHIND_ZEROS = 6
"""Digits of a hash to show after its leading zeros, if that is more than usual."""

_HASH = re.compile(rf"\b(?:0x)?[0-9a-fA-F]{{{HASH_DIGITS_MIN},}}\b")
_NUMBER = re.compile(r"\b[0-9a-fA-F]*[0-9][0-9a-fA-F.,:]*")

_VERBS_OF_SEVERAL = {"was": "were", "has": "have", "is": "are"}


def shortened(text: str) -> str:
    """The text with shortened hashes."""
    return _HASH.sub(_shorten_hash, text).replace("….", "…")


def general(reason: str) -> str:
    """A reason without the hashes, numbers and addresses, to recognise the same reason again."""
    return _NUMBER.sub("#", reason)


def _shorten_hash(match: re.Match[str]) -> str:
    digits = match[0]
    zeros = len(digits) - len(digits.lstrip("0x"))
    return f"{digits[: max(HASH_DIGITS_SHOWN, zeros + HASH_DIGITS_BEHIND_ZEROS)]}…"


class Again(NamedTuple):
    """Text for repeated events: `what` happened, the number of times, and then the `rest`."""

    what: str
    rest: str = "."


class Words:
    """The text that follows the name in a sentence about one node, or the names of several.

    `again` is the text for repeated events, without details that hold for one time only. Sentences
    with the same `cause` are merged; by default the cause is `again`, or else the text. " was"
    becomes " were" for several nodes, and so on.
    """

    __slots__ = ("after", "again", "cause")

    def __init__(self, after: str, cause: str | None = None, again: Again | None = None) -> None:
        self.after = _truncate(after)
        usual = after if again is None else "".join(again)
        self.cause = (usual if cause is None else cause)[:SENTENCE_CHARACTERS_MAX]
        self.again = None if again is None else Again(_truncate(again.what), _truncate(again.rest))

    def text(self, who: str, members: int = 1, times: int = 1) -> str:
        """The sentence about `members` nodes, reported `times` times."""
        after = self.after
        if self.again is not None and times > 1:
            often = f" {times:,} times" if times > members else ""
            after = f"{self.again.what}{often}{self.again.rest}"
        if members > 1:
            verb, space, rest = after[1:].partition(" ")
            after = f" {_VERBS_OF_SEVERAL.get(verb, verb)}{space}{rest}"
        return f"{who}{after}"[:SENTENCE_CHARACTERS_MAX]


def _truncate(words: str) -> str:
    return shortened(words[: 2 * SENTENCE_CHARACTERS_MAX])


class _Repeated(msgspec.Struct):
    """A sentence that may still be merged: its key, times, nodes and number of reports."""

    key: str
    kind: Kind
    began: float
    until: float
    members: BoundedDict[str, None] = msgspec.field(
        default_factory=lambda: BoundedDict(MEMBERS_MAX)
    )
    times: int = 0
    splits: int = 0
    is_outdated: bool = False

    def must_stay(self, name: str) -> bool:
        """Whether a report about this node would move the name of another past its later news."""
        names_others = len(self.members) <= NAMED_MAX and self.members.keys() != {name}
        return self.is_outdated and names_others and self.splits < SPLITS_MAX

    def is_recent_enough(self, at: float) -> bool:
        """Whether a report at this time belongs to the sentence."""
        is_soon = abs(at - self.until) <= PAUSE_SECONDS
        return is_soon and abs(at - self.began) <= REPEATED_SECONDS_MAX

    def can_count(self, name: str) -> bool:
        """Whether the sentence stays clear with one more report about this node.

        It counts either the nodes or the reports of one node: "3 miners joined" or "a joined 3
        times". So a node that joins again does not change an earlier sentence about others.
        """
        if name in self.members:
            return len(self.members) == 1
        return self.times == len(self.members)

    def add(self, name: str, at: float) -> None:
        """Add a report about this node."""
        self.members[name] = None
        self.times += 1
        self.is_outdated = False
        self.until = max(self.until, at)

    def who(self, noun: str) -> str:
        """The names of the nodes, the latest last."""
        count = len(self.members)
        return plural(count, noun) if count > NAMED_MAX else join_with_and(self.members)


class _Frequent(NamedTuple):
    """The latest sentence about a frequent event: its key and the number of events."""

    key: str
    what: str
    times: int


class Sentences:
    """The sentences of a picture. `count` is how many were begun; their keys are 1 to `count`.

    `reports` also counts those that were merged into an earlier sentence. `lines` are new lines for
    a terminal. The reader removes them.
    """

    def __init__(self) -> None:
        self.table = Table("told", Told, SENTENCES_MAX)
        self.count = 0
        self.reports = 0
        self.lines: deque[str] = deque(maxlen=SENTENCES_MAX)
        self._repeated = BoundedDict[tuple[str, ...], _Repeated](CAUSES_MAX)
        self._in_a_row: _Frequent | None = None

    def notify(
        self, at: float, node: str, text: str, kind: Kind = "info", weight: Weight | None = None
    ) -> str:
        """Add a sentence that is never merged. Returns its key.

        Without a `weight`, successes and faults are notable, and all other sentences are routine.
        """
        text = shortened(text)[:SENTENCE_CHARACTERS_MAX]
        self.reports += 1
        self.lines.append(text)
        self._outdate(node, kind)
        return self._add_row(at, node, text, kind, weight)

    def _outdate(self, name: str, kind: Kind) -> None:
        """Note later news of a node. The bad effects of one fault come in any order."""
        for repeated in self._repeated.values():
            if name in repeated.members and not kind == repeated.kind == "bad":
                repeated.is_outdated = True
                if kind == "fault":  # Its order counts even in a crowd.
                    repeated.splits = 0

    def _add_row(self, at: float, node: str, text: str, kind: Kind, weight: Weight | None) -> str:
        if weight is None:
            weight = Weight.NOTABLE if kind in ("good", "fault") else Weight.ROUTINE
        self.count += 1
        key = str(self.count)
        self.table.put(key, Told(at, node, text, kind, at, weight))
        return key

    def notify_of(
        self,
        at: float,
        fact: str,
        name: str,
        noun: str,
        words: Words,
        kind: Kind = "info",
        *,
        weight: Weight | None = None,
    ) -> None:
        """Add a sentence about `name`, or add `name` to the sentence with the same cause.

        `fact` is the kind of event, and `noun` the singular word for such nodes.
        """
        self.reports += 1
        name = name[:NAME_CHARACTERS_MAX]
        cause = (fact, noun, words.cause)
        merged = self._repeated.pop(cause, None)
        row = None if merged is None else self.table.get(merged.key)
        is_counted = merged is None or words.again is None or merged.can_count(name)
        if merged is None or row is None or not (is_counted and merged.is_recent_enough(at)):
            merged = _Repeated(self._add_row(at, name, "", kind, weight), kind, at, at)
        elif merged.must_stay(name):
            key = self._add_row(at, name, "", kind, weight)
            merged = _Repeated(key, kind, at, at, splits=merged.splits + 1)
        self._outdate(name, kind)
        row = self.table.rows[merged.key]
        count = len(merged.members)
        merged.add(name, at)
        self._repeated[cause] = merged
        row.node = name
        members = len(merged.members)
        row.text = words.text(merged.who(noun), members, merged.times)
        row.last = words.text(name) if words.again and merged.times > members else ""
        row.until = merged.until
        self.table.renew(merged.key)
        if words.again is not None:
            self._queue_terminal_line(words.text(name), row.text, merged.times)
        elif members > count:
            self._queue_terminal_line(words.text(name), row.text, members)

    def notify_frequent(
        self, at: float, node: str, text: str, what: str, kind: Kind = "info"
    ) -> None:
        """Add a sentence, or merge it into the latest one if that is about the same kind of event.

        `what` is the text for several events, such as "blocks were solved".
        """
        self.reports += 1
        text = shortened(text)
        last = self._in_a_row
        row = None if last is None else self.table.get(last.key)
        if last is None or row is None or last.what != what or last.key != str(self.count):
            key = self._add_row(at, node, text[:SENTENCE_CHARACTERS_MAX], kind, Weight.ROUTINE)
            last, row = _Frequent(key, what, 0), self.table.rows[key]
        self._in_a_row = last = last._replace(times=last.times + 1)
        if last.times > 1:
            row.node, row.until = node, max(row.until, at)
            row.text = f"{last.times:,} {what}; the last: {text}"[:SENTENCE_CHARACTERS_MAX]
            row.last = text[:SENTENCE_CHARACTERS_MAX]
            self.table.renew(last.key)
        self._queue_terminal_line(text[:SENTENCE_CHARACTERS_MAX], row.text, last.times)

    def end(self) -> None:
        """Merge nothing into the present sentences any more."""
        self._repeated.clear()
        self._in_a_row = None

    def _queue_terminal_line(self, own: str, text: str, count: int) -> None:
        if count <= NAMED_MAX:
            self.lines.append(own)
        elif not count & (count - 1):
            self.lines.append(f"So far, {text}")

    def add_consequence(self, key: str, consequence: str) -> str:
        """Add a consequence to a sentence. Returns the new text, or "" if the sentence is gone."""
        row = self.table.get(key)
        if row is None:
            return ""
        row.text = f"{row.text.removesuffix('.')}: {consequence}."[:SENTENCE_CHARACTERS_MAX]
        self.reports += 1
        self.table.touch(key)
        self.lines.append(row.text)
        return row.text

    def check_invariants(self) -> None:
        """Assert every invariant."""
        for repeated in self._repeated.values():
            assert 0 < len(repeated.members) <= repeated.times
