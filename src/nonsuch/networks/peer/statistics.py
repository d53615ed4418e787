"""The state of a peer at one moment."""

from __future__ import annotations

import re
from typing import Annotated, ClassVar

import msgspec

from nonsuch.errors import LocalError
from nonsuch.reporting import Counter, Gauge


class Standing(msgspec.Struct, frozen=True):
    """How far a peer is: the part of its state that depends on the kind of its chain."""

    height: Annotated[int, Gauge("Height of the tip; the genesis block has 0")]
    tip: str
    """The id of the tip in hex."""

    work: Annotated[float, Gauge("Expected number of hashes for the best chain")]
    blocks: Annotated[int, Gauge("Blocks in the tree, side branches included")]
    waiting: Annotated[int, Gauge("Transactions in the mempool")]
    reorgs: Annotated[int, Counter("Times that another branch became the best chain")]
    syncing: Annotated[bool, Gauge("Whether the peer is fetching blocks")]
    mining: Annotated[bool, Gauge("Whether the peer is searching for a block")]


class PeerStatistics(Standing, frozen=True):
    """The state of a peer. Counts begin with its start."""

    metrics_prefix: ClassVar = "nonsuch_peer"

    name: str
    seconds: float
    """Time since the start."""

    connections: Annotated[int, Gauge("Connections of peers and clients")]
    peers: Annotated[int, Gauge("Connections to peers that have said hello")]
    neighbours: Annotated[int, Gauge("Neighbours: configured, or discovered and called")]
    neighbours_reached: Annotated[int, Gauge("Neighbours connected")]
    mined: Annotated[int, Counter("Blocks found by this peer")]
    accepted: Annotated[int, Counter("Transactions accepted")]
    refused: Annotated[int, Counter("Transactions of clients that were refused")]
    errors: Annotated[int, Counter("Errors of other peers and clients")]
    dropped: Annotated[int, Counter("Connections closed by this peer")]
    callers: int = 0
    """Peers that have connected to this one, without the neighbours that it has reached itself."""

    neighbours_described: tuple[NeighbourStatistics, ...] = ()
    """The first of the neighbours and the callers."""

    discovered: int = 0
    """Those of the neighbours that are not configured. All of them are connected."""

    health: str = ""
    """Why its answers may mislead, with a remedy; empty if all is well."""

    digest: str = ""
    """A hash of the mempool in hex, equal for equal mempools. The dialects have none."""

    rivals: tuple[str, ...] = ()
    """The ids in hex of the latest two rivals: a payment of the mempool, and one that the peer has
    refused because of it. The peer has not checked the second one's signature."""


class NeighbourStatistics(msgspec.Struct, frozen=True):
    """Another peer, as this one knows it."""

    name: str
    """Its own name, or else the configured one; it may be empty."""

    address: str
    reached: bool
    tip: str
    """The id in hex of the tip that it reports; empty if it reports none."""

    height: int | None
    """The height of that tip, if this peer has the block."""


IS_ALONE, IN_MINORITY = "this peer is alone", "this peer may be in a minority"
"""The beginnings of the warnings that put confirmations in doubt."""


def topic_of(health: str) -> str:
    """A warning without its numbers and units, so that it is not repeated when they change."""
    return re.sub(r"[\d,]*\d \w+ ?", "", health)


def read_status(statistics: bytes) -> PeerStatistics:
    """Read the statistics of a status. Raises `LocalError` if they are invalid."""
    try:
        return msgspec.json.decode(statistics, type=PeerStatistics)
    except (msgspec.DecodeError, UnicodeDecodeError):
        raise LocalError(
            "cannot read the peer's status: check that it runs the same version"
        ) from None
