"""The settings of a node and a ledger server: frozen records, from the command line or a test."""

from __future__ import annotations

from datetime import tzinfo
from typing import Annotated

from nonsuch.errors import LocalError, check_text
from nonsuch.networks.race.messages import DIFFICULTY_MAX, NAME_MAX
from nonsuch.settings import COUNT, SECONDS, Setting, Settings
from nonsuch.work.target import Target

RACE_NODES = 3
RACE_PORT = 5000
"""The port of the first node of a race, which the exercise sets; the others use the next ones."""

DIGITS_A_DIFFICULTY = 2


def race_target(difficulty: int) -> Target:
    """Two leading zero hex digits for each step of difficulty."""
    return Target.from_zero_digits(DIGITS_A_DIFFICULTY * difficulty)


class _Settings(Settings, frozen=True):
    """What the nodes and the keeper of a ledger have in common."""

    difficulty: Annotated[
        int, Setting("Leading zero bytes required: 2 means `0000`", least=1, most=DIFFICULTY_MAX)
    ] = 2
    """All nodes of a ledger must have the same."""

    token: str = ""
    """The token that a node must send in its hello; if it is empty, every node may join."""

    def __post_init__(self) -> None:
        super().__post_init__()
        if len(self.token) > NAME_MAX:
            raise LocalError(f"the token has {len(self.token)} characters; the limit is {NAME_MAX}")

    @property
    def target(self) -> Target:
        """The highest hash of a valid proof."""
        return race_target(self.difficulty)


class RaceSettings(_Settings, frozen=True):
    """The settings of a node. Times are in seconds."""

    name: str = "Node1"
    """The node's name in the ledger."""

    finishes: bool = False
    """Whether to finish the search after another node has won, to compare times."""

    has_keeper: bool = False
    """Whether the ledger is on a ledger server; otherwise it is a file on this machine."""

    person: str = ""
    """The random text that identifies this node's user; see `messages.Hello`."""

    zone: tzinfo | None = None
    """The time zone of the times in the ledger; None is the machine's own."""

    silent_seconds: Annotated[float, SECONDS] = 10.0
    """A client must send its first bytes within this time."""

    transaction_seconds: Annotated[float, SECONDS] = 60.0
    """A client must send its whole transaction within this time."""

    outage_seconds: Annotated[float, SECONDS] = 120.0
    """After this time without an answer of the ledger, the node refuses new transactions."""

    connections_max: Annotated[int, COUNT] = 1024
    """Clients at once; the node refuses further ones."""

    open_max: Annotated[int, COUNT] = 1000
    """Races that wait or run at once; the node refuses further transactions."""

    def __post_init__(self) -> None:
        super().__post_init__()
        if not self.name or len(self.name) > NAME_MAX:
            raise LocalError(f"a node's name must have 1 to {NAME_MAX} characters")
        check_text(self.name, "a node's name")


class KeeperSettings(_Settings, frozen=True):
    """The settings of a keeper. Times are in seconds."""

    name: str = "keeper"
    """The ledger server's name, as its nodes see it."""

    hello_seconds: Annotated[float, SECONDS] = 5.0
    """A node must say hello within this time after it has connected to a ledger server."""

    connections_max: Annotated[int, COUNT] = 256
    """Nodes at once; the ledger server refuses further ones."""

    error_budget: Annotated[int, COUNT] = 1000
    """The ledger server disconnects a node whose errors cost more. The budget refills hourly."""
