"""The rows of a contest as the browser gets them."""

from __future__ import annotations

from typing import Literal

import msgspec

from nonsuch.extras.contest.statistics import Presence


class Person(msgspec.Struct):
    """A person who takes part in a contest, in its present round.

    `word` is its name in blocks. `kind` is empty for a program of its own. `tasks` has the points
    of each task, and `luck` says how many blocks more or fewer luck explains. If it is silent, its
    last line came at `heard`. `refusal` says why the last block was refused. In a public
    picture, `presence` is empty unless the person mines or is done.

    `total` has the points of all rounds, and `outside` those that do not count for the marks.

    In the task *attack*, the person has this `share` of all work and the part `kept` of the chain.
    It `attacks` if it has replaced blocks of others. In `theory`, an attacker gets that part;
    several count as one selfish miner, and divide its part by their work.
    """

    rank: int
    name: str
    word: str
    presence: Presence | Literal[""]
    kind: str = ""
    heard: float = 0.0
    tasks: tuple[float, ...] = ()
    points: float = 0.0
    blocks: int = 0
    luck: float = 0.0
    rate: float = 0.0
    refusal: str = ""
    refused: float = 0.0
    muted: bool = False
    share: float = 0.0
    kept: float = 0.0
    theory: float = 0.0
    attacks: bool = False
    total: float = 0.0
    total_rank: int = 0
    outside: float = 0.0


class Attack(msgspec.Struct):
    """The branch of the person with this key and name has replaced `blocks` blocks of the chain."""

    at: float
    word: str
    name: str
    blocks: int


class Refusals(msgspec.Struct):
    """In a public picture: why the last lines were refused, the newest first."""

    reasons: tuple[str, ...] = ()


class ContestTotals(msgspec.Struct):
    """The task of a contest, and the next block. `here` people have a connection.

    The other fields are those of `ContestStatistics`.
    """

    round: int = 0
    number: int = 0
    task: str = ""
    paused: bool = False
    height: int = 0
    bits: int = 0
    here: int = 0
    finished: bool = False
    most: int = 0
    marks_all: bool = False
    is_outside: bool = False
