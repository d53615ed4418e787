"""The rows of a contest as the browser gets them."""

from __future__ import annotations

import msgspec

from nonsuch.networks.contest.statistics import Presence


class Person(msgspec.Struct):
    """A person who takes part in a contest, in its present round.

    `word` is its name in blocks. `kind` is empty for a program of its own. `tasks` has the points
    of each task, and `luck` says how many blocks more or fewer luck explains. If it is silent, its
    last line came at `heard`. `refusal` says why the last block was refused.

    In the task *attack*, the person has this `share` of all work and the part `kept` of the chain.
    In `theory`, a selfish miner with this share gets that part.
    """

    rank: int
    name: str
    word: str
    presence: Presence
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


class ContestTotals(msgspec.Struct):
    """The task of a contest, and the next block. `here` people have a connection."""

    round: int = 0
    number: int = 0
    task: str = ""
    paused: bool = False
    height: int = 0
    bits: int = 0
    here: int = 0
