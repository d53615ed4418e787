"""The messages of a contest: what players ask, and what the contest answers.

A player's program needs three of them: `Hello`, `Work` and `Block`. `wire.py` writes each as a
line of text, or as one line of JSON.
"""

from __future__ import annotations

from typing import Literal

import msgspec

Question = Literal["work", "score", "chain", "help", "bye"]


# Player → contest.


class Hello(msgspec.Struct, frozen=True):
    """The code of a person; without a list, a free name.

    `agent` names the program if it is one of ours, so that its person is marked.
    """

    text: str
    agent: str = ""


class Block(msgspec.Struct, frozen=True):
    """A block, or another answer to a task. Its hash is SHA-256 of exactly this text."""

    text: str


class Ask(msgspec.Struct, frozen=True):
    """A question without a value: `WORK`, `SCORE`, `CHAIN`, `HELP`, `BYE`."""

    what: Question


class Unreadable(msgspec.Struct, frozen=True):
    """A line that is no message. The answer has the same rule and reason, see `Refusal`."""

    rule: str
    why: str
    public: str = ""


class Unfinished(msgspec.Struct, frozen=True):
    """A line lacks its end. The player gets a hint after `seconds`; infinite if it has come."""

    seconds: float


class End(msgspec.Struct, frozen=True):
    """The other end sends no more lines, and still waits for answers."""


class TipAsked(msgspec.Struct, frozen=True):
    """A client of NameChain asks for the last block."""


# Contest → player.


class Welcome(msgspec.Struct, frozen=True):
    """The person is known. `name` is its name in blocks. The player may be `outside` the marks."""

    task: int
    name: str
    outside: bool = False


class Work(msgspec.Struct, frozen=True):
    """What the next block must begin with, and the zero bits that its hash needs."""

    first: str
    bits: int


class Accepted(msgspec.Struct, frozen=True):
    """The answer counts: the height of a block, or the number of texts found in *find*."""

    number: int
    note: str = ""


class Refused(msgspec.Struct, frozen=True):
    """A line was refused. `rule` is one word; `why` says what is wrong, and what to do."""

    rule: str
    why: str


class TaskChanged(msgspec.Struct, frozen=True):
    """Another task begins."""

    number: int
    task: str


class Table(msgspec.Struct, frozen=True):
    """The answer to a question for several lines: the scores, the chain, or the help."""

    what: Question
    rows: tuple[tuple[str, ...], ...]


# Contest → client of NameChain, see `namechain_wire`.


class Tip(msgspec.Struct, frozen=True):
    """The text of the last block."""

    text: str


class Standings(msgspec.Struct, frozen=True):
    """Names and their numbers of blocks, best first, and the texts of the last blocks."""

    scores: tuple[tuple[str, int], ...]
    blocks: tuple[str, ...]


Reply = Welcome | Work | Accepted | Refused | TaskChanged | Table
