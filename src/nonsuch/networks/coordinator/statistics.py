"""The state of a coordinator or an agent at one moment."""

from __future__ import annotations

from typing import Annotated, ClassVar

import msgspec

from nonsuch.reporting import Counter, Gauge


class SessionStatistics(msgspec.Struct, frozen=True):
    """An agent as its coordinator sees it."""

    agent: str
    """Its address."""

    seconds: float
    """Time since it joined."""

    answers: int
    accepted: int
    stale: int
    errors: int
    rate_estimate: float
    """Estimated hashes a second: the expected work of its answers, by the time since it joined.

    With n answers the relative error is about 1/√n, so a few answers give a poor estimate.
    """


class CoordinatorStatistics(msgspec.Struct, frozen=True):
    """A coordinator. Counts begin with its start; `agents_described` is bounded."""

    metrics_prefix: ClassVar = "nonsuch_coordinator"

    name: str
    seconds: float
    height: Annotated[int, Gauge("Height of the tip, or -1 before the first block")]
    tip: str
    """The id of the tip in hex."""

    work: Annotated[float, Gauge("Expected number of hashes for the whole chain")]
    block_work: Annotated[float, Gauge("Expected number of hashes for the next block")]
    agents: Annotated[int, Gauge("Agents connected")]
    headers: Annotated[int, Counter("Headers sent")]
    answers: Annotated[int, Counter("Answers received")]
    accepted: Annotated[int, Counter("Answers that became blocks")]
    stale: Annotated[int, Counter("Answers with enough work that came after another agent's")]
    errors: Annotated[int, Counter("Invalid answers")]
    dropped: Annotated[int, Counter("Connections closed by the coordinator")]
    agents_described: tuple[SessionStatistics, ...]


class AgentStatistics(msgspec.Struct, frozen=True):
    """An agent. Counts begin with its start."""

    metrics_prefix: ClassVar = "nonsuch_agent"

    coordinator: str
    """The coordinator's address; empty without a connection."""

    searching: Annotated[bool, Gauge("Whether the agent is searching")]
    headers: Annotated[int, Counter("Headers received")]
    answers: Annotated[int, Counter("Answers sent")]
    exhausted: Annotated[int, Counter("Headers whose nonces were all tried without an answer")]
    hashes: Annotated[int, Counter("Hashes computed")]
    rate: Annotated[float, Gauge("Hashes per second while the agent was searching")]
