"""The rows of a coordinator as the browser gets them."""

from __future__ import annotations

import msgspec

from nonsuch.networks.coordinator.header import Header
from nonsuch.web.tables import Whole


class Round(msgspec.Struct):
    """The search for the block at one height, and the agent that found it.

    `header` is the hash of its parent. `root`, `timestamp` and `target` are fields of the block.
    `sent` counts the agents that got a header for it; in a long round, each gets several. A round
    from the journal has a `hash`, but neither a `winner` nor counts.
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

    def show_header(self, header: Header) -> None:
        """Set the fields of the block."""
        self.header, self.root = header.parent.hex(), header.root.hex()
        self.timestamp, self.target = header.timestamp, header.threshold.hex()


class RoundsStored(msgspec.Struct, frozen=True):
    """A fact: the rounds from before a page or a recording began, and the connected agents."""

    rounds: tuple[Round, ...]
    agents: int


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
