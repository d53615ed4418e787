"""What happened in a run of a scenario, for `nonsuch simulate`."""

from __future__ import annotations

from typing import NamedTuple

import msgspec


class Incident(NamedTuple):
    """A line of a run's story. If it is a fault, `fault` is its kind in the plural: "crashes"."""

    seconds: float
    text: str
    fault: str = ""


class Report(msgspec.Struct):
    """One run, also a failed one: then `error` is not empty.

    `held` has the properties that this run has checked. Of its `cheats`, honest nodes have `caught`
    some. The seed has switched the `features` on. `situations` are those that have occurred, such
    as "a crash during a write". It has `drawn` this many faults.
    """

    links: str = ""
    incidents: list[Incident] = msgspec.field(default_factory=list)
    held: list[str] = msgspec.field(default_factory=list)
    cheats: tuple[str, ...] = ()
    caught: set[str] = msgspec.field(default_factory=set)
    events: int = 0
    seconds: float = 0.0
    error: str = ""
    features: list[str] = msgspec.field(default_factory=list)
    situations: set[str] = msgspec.field(default_factory=set)
    drawn: int = 0
