"""The state of a contest at one moment: one row for each person, whatever connections it has."""

from __future__ import annotations

from typing import Annotated, ClassVar, Literal

import msgspec

from nonsuch.reporting import Counter, Gauge

Presence = Literal["absent", "connected", "mining", "silent", "refused", "done", "left"]
"""Not here yet · here, without a recent answer · sends answers that count · sends nothing for
unusually long · its last line was refused · has all points of this task · has no connection now."""


class PersonStatistics(msgspec.Struct, frozen=True, kw_only=True):
    """A person in the present round. People with equal points have the same rank.

    `rate` and what is known of refused lines begin anew if the contest is restarted. All else
    follows from its journal.
    """

    rank: int
    name: str
    """As the lecturer's list has it, or as the person has chosen it."""

    word: str
    """The person's name in blocks."""

    kind: str = ""
    """Empty for students' programs; otherwise `built-in`, `nonsuch` or `browser`."""

    presence: Presence
    heard_at: float = 0.0
    """Unix time of the last line, or of the end of the last connection; 0 if it was never here."""

    connections: int
    points: float
    """The sum of `task_points`."""

    task_points: tuple[float, ...]
    """The points in the tasks find, mine, fast and attack, rounded as in the files."""

    total: float = 0.0
    """The points of all rounds."""

    total_rank: int = 0
    outside: float = 0.0
    """Points of this round that were won outside the marks."""

    blocks: int
    """Blocks in the chain."""

    luck: float
    """How many blocks more or fewer luck explains, in 19 of 20 cases."""

    hashes: float
    """The proven work: the expected number of hashes of all accepted answers."""

    rate: float
    """The proven speed in the present task, in hashes a second; 0 without enough answers."""

    attack_blocks: int = 0
    """Blocks in the chain that this person has found in *attack*."""

    replaced: int = 0
    """Blocks of others that this person's branches have replaced, and that have paid."""

    longest_attack: int = 0
    """The most blocks that one branch of this person has replaced."""

    share: float = 0.0
    """The person's part of all work in *attack*: what theory needs to know."""

    refused: int = 0
    refusal: str = ""
    """Why the last line was refused; empty if a later one was accepted."""

    refusal_at: float = 0.0
    muted: bool = False


class ContestStatistics(msgspec.Struct, frozen=True, kw_only=True):
    """A contest. `people` has all of the lecturer's list, best first."""

    metrics_prefix: ClassVar = "nonsuch_contest"

    round: Annotated[int, Gauge("Number of the round")]
    number: Annotated[int, Gauge("Number of the task, 1 to 4")]
    task: str
    """find, mine, fast or attack."""

    paused: bool
    finished: bool = False
    most: int = 0
    """The points that a person can get in this task; 0 for no maximum."""

    marks_all: bool = False
    """Whether browsers and `nonsuch miner` play for marks."""

    is_outside: bool = False
    """Whether `height`, `tip` and `bits` are of the second chain, since only it has players."""

    height: Annotated[int, Gauge("Height of the tip")]
    tip: str
    """The hash of the last block in hex."""

    bits: Annotated[int, Gauge("Zero bits that the next block needs")]
    answers: Annotated[int, Counter("Accepted answers")]
    refused: Annotated[int, Counter("Refused lines")]
    connections: Annotated[int, Gauge("Connections")]
    here: Annotated[int, Gauge("People with a connection")]
    people: tuple[PersonStatistics, ...]
