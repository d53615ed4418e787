"""The rows of a coordinator as the browser gets them."""

from __future__ import annotations

import msgspec

from nonsuch.web.tables import Whole


class Round(msgspec.Struct):
    """The search for the block at one height, and the agent that found it.

    `header` is the hash of its parent. `root`, `timestamp` and `target` are fields of the block.
    `sent` counts the agents that got a header for it; in a long round, each gets several.
    """

    height: int
    header: str
    at: float
    sent: int = 0
    answers: int = 0
    stale: int = 0
    refused: int = 0
    winner: str | None = None
    solved: float | None = None
    nonce: Whole | None = None
    hash: str | None = None
    root: str = ""
    timestamp: int | None = None
    target: str = ""


class Agent(msgspec.Struct):
    """An agent, as the coordinator reports it."""

    address: str
    answers: int = 0
    accepted: int = 0
    stale: int = 0
    errors: int = 0


class RoundTotals(msgspec.Struct):
    """Counts over all rounds, including those without a row, and the agents connected now."""

    solved: int = 0
    answers: int = 0
    stale: int = 0
    refused: int = 0
    agents: int = 0
