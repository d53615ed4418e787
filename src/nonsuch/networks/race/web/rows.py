"""The rows of a race as the browser gets them."""

from __future__ import annotations

from typing import Literal

import msgspec

from nonsuch.web.tables import Whole

LaneState = Literal["waiting", "searching", "won", "lost", "stopped"]


class Lane(msgspec.Struct):
    """One node in one race. `halted` is the time since which it is dead or frozen in its search.

    It has done `hashes` in this race; None if it has reported no count. If it `is_late`, it got the
    text after the end of the race.
    """

    received: float | None = None
    started: float | None = None
    completed: float | None = None
    state: LaneState = "waiting"
    seconds: float | None = None
    halted: float | None = None
    hashes: Whole | None = None
    is_late: bool = False


class Race(msgspec.Struct):
    """Race number `number` for a text."""

    text: str
    k: int
    at: float
    winner: str | None = None
    nonce: Whole | None = None
    hash: str | None = None
    lanes: dict[str, Lane] = {}


class RaceTotals(msgspec.Struct):
    """Counts over all races and ledger entries, including those without a row.

    If the ledger `is_numbered`, a node has read its file, and the key of each row is its number.
    """

    races: int = 0
    entries: int = 0
    is_numbered: bool = False
