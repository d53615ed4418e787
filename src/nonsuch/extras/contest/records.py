"""The records of a contest on disk: the people, the tasks, and each answer that counts."""

from __future__ import annotations

import msgspec

from nonsuch.extras.class_lists.identity import Identity
from nonsuch.protocols.frames import record_codec

PEOPLE_SUBJECT = "people"
ANSWERS_SUBJECT = "answers"
TASK_SUBJECT = "task"
ROSTER_SUBJECT = "roster"

FIRST_RULES, RULES = 1, 2
"""Versions of the rules for marks. Each answer keeps its own, so stored marks stay as they are.

By the first rules, a block paid each time that it was replaced, and a branch that had lost in an
earlier task could still win.
"""

PROGRAM, NAMECHAIN, BUILT_IN = "program", "namechain", "built-in"
BROWSER, MINER = "browser", "nonsuch"
"""What an answer comes from. The last two say this in their hello."""

PROVIDED = BROWSER, MINER
"""Players that need no programming."""


class _Record(msgspec.Struct, frozen=True, array_like=True):
    """An array: a tag, then the fields. Later versions append fields."""


class Enrolled(_Record, frozen=True, tag="person"):
    """A person and its name in blocks, which stays the same if the lecturer's list changes."""

    word: str
    name: str
    code: str = ""
    kind: str = ""
    muted: bool = False
    identity: Identity | None = None


class Roster(_Record, frozen=True, tag="roster"):
    """The columns of the lecturer's last list by which a gradebook finds its students.

    `cells` has the row of each student, by the name in blocks.
    """

    columns: tuple[str, ...]
    cells: dict[str, tuple[str, ...]]


class Stage(_Record, frozen=True, tag="task"):
    """The present task of a round. If `bits` is not 0, its blocks need this many zero bits.

    A round that is `finished` is also `paused`, and cannot go on.
    """

    round: int
    task: int
    bits: int = 0
    paused: bool = False
    finished: bool = False

    def round_of(self, task: int) -> int:
        """The round in which this task can begin: a task that has ended is final."""
        return self.round + (self.finished or task <= self.task)


class Answer(_Record, frozen=True, tag="answer"):
    """An answer that counts, at this Unix time.

    Its hash had to have `bits` zero bits. With `chain_bits` it is also a block of the chain.
    `rules` is the version of the rules by which it was judged. `by` says what it came from; the
    first rules did not keep that. If it is `outside` the marks, it belongs to the second chain.
    `most` is the maximum of a person's points in its task, or 0.
    """

    at: float
    round: int
    task: int
    bits: int
    chain_bits: int
    text: str
    rules: int = FIRST_RULES
    by: str = ""
    outside: bool = False
    most: int = 0

    @property
    def name(self) -> str:
        """The name in blocks of the person who has sent it."""
        return self.text.split(" ")[1]


Record = Enrolled | Roster | Stage | Answer

encode_record, decode_record = record_codec(Record)
"""How the journal writes a record, and reads it."""
