"""The state of a peer at one moment."""

from __future__ import annotations

import re

import msgspec

from nonsuch.errors import LocalError


class Standing(msgspec.Struct, frozen=True):
    """How far a peer is: the part of its state that depends on the kind of its chain."""

    height: int
    """The height of the tip; the genesis has 0."""

    tip: str
    """The id of the tip in hex."""

    work: float
    """Expected number of hashes for the best chain."""

    blocks: int
    """Blocks in the tree, side branches included."""

    waiting: int
    """Transactions from my mempool."""

    reorgs: int
    """How often another branch became the best chain."""

    syncing: bool
    """Whether the peer is fetching blocks."""

    mining: bool


class PeerStatistics(Standing, frozen=True):
    """The state of a peer. Counts begin with its start."""

    name: str
    seconds: float
    """Time since the start."""

    connections: int
    peers: int
    """Connections to peers that have said hello."""

    neighbours: int
    """Configured neighbours, and the discovered peers that this peer has called."""

    neighbours_reached: int
    mined: int
    """Blocks found by this peer."""

    accepted: int
    """Transactions that were accepted."""

    refused: int
    """Transactions of clients that were refused."""

    errors: int
    """Errors of other peers and clients."""

    dropped: int
    """Connections that this peer has ended."""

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
