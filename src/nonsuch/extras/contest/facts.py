"""Events of a contest: log lines, displays and recordings are made of these.

`name` is the name of a person as the lecturer's list has it. `word` is the same person's name in
blocks: lower-case letters and digits.
"""

from __future__ import annotations

from nonsuch import reporting


class Restored(reporting.Fact, frozen=True):
    """The contest has read its journal."""

    answers: int
    people: int
    height: int


class TaskBegan(reporting.Fact, frozen=True):
    """A task begins or goes on: 1 is find, 2 mine, 3 fast, and 4 attack."""

    round: int
    number: int
    task: str


class TaskPaused(reporting.Fact, frozen=True):
    """The lecturer has paused the contest."""

    round: int
    number: int
    task: str


class ContestFinished(reporting.Fact, frozen=True):
    """The lecturer has ended this round. No answer counts until a new one begins."""

    round: int


class MaximumKept(reporting.Fact, frozen=True):
    """The present task goes on with the maximum of its first answer; 0 means no maximum."""

    task: str
    points: int
    why: str = "this task has begun with it; --max-points is for the tasks that follow"


class StudentsGuessed(reporting.Fact, frozen=True):
    """These students of the list go on with the points of people in the journal."""

    students: str
    why: str = (
        "no student number or mail address shows that they are the same people; if they are not,"
        " begin with another folder"
    )


class NamesakesAdded(reporting.Fact, frozen=True):
    """These students begin without points, although the journal has people with their names."""

    students: str
    why: str = (
        "the journal has these names with other IDs or mail addresses; if they are the same people,"
        " start with the list of last time"
    )


class CodesChanged(reporting.Fact, frozen=True):
    """These students keep their points, and have other codes than last time."""

    students: str
    why: str = (
        "their old codes no longer work; to keep these, give the list the file name of last time"
    )


class StudentsMissing(reporting.Fact, frozen=True):
    """These students have marks, and are not on the present list."""

    students: str
    why: str = "they have marks, but gradebook.csv has rows only for the students of this list"


class TaskRecovered(reporting.Fact, frozen=True):
    """The journal lacks the record of the task that the contest had reached."""

    why: str = "the journal ends before the task in task.txt; the contest continues from that task"


class PersonJoined(reporting.Fact, frozen=True):
    """A person has a connection; `people` have one now. Further ones of this person are no news."""

    name: str
    word: str
    address: str
    people: int


class PersonLeft(reporting.Fact, frozen=True):
    """A person's last connection has ended; `people` still have one."""

    name: str
    word: str
    why: str
    people: int


class PersonMuted(reporting.Fact, frozen=True):
    """The lecturer has muted a person, whose answers are refused now, or takes them again."""

    name: str
    word: str
    muted: bool


class ConnectionDropped(reporting.Fact, frozen=True):
    """The contest has ended a connection for this reason."""

    address: str
    reason: str


class BlockAccepted(reporting.Fact, frozen=True):
    """A block was accepted, `seconds` after the one before it.

    `best` says whether it is the last block of the chain. Otherwise it is on another branch. `by`
    says what it came from. A block `outside` the marks belongs to the second chain.
    """

    block: str
    parent: str
    height: int
    word: str
    bits: int
    seconds: float
    best: bool
    by: str = ""
    outside: bool = False


class ChainReplaced(reporting.Fact, frozen=True):
    """The branch of a person became the longest one, and `blocks` blocks left the chain."""

    name: str
    word: str
    height: int
    blocks: int


class AnswerAccepted(reporting.Fact, frozen=True):
    """An answer that is no block was accepted: a text of *find*, or a share of *fast*."""

    is_frequent = True

    word: str
    task: str
    points: float
    by: str = ""
    outside: bool = False


class AnswerRefused(reporting.Fact, frozen=True):
    """A line of a person was refused. `rule` is one word, and `reason` says why and what to do.

    It has no names, and no text of the player: that could be a code.
    """

    is_frequent = True

    name: str
    word: str
    rule: str
    reason: str


class ZeroBitsChanged(reporting.Fact, frozen=True):
    """The next block needs another number of zero bits, because no block came for long."""

    is_frequent = True

    bits: int
