"""The statistics of a gossip miner."""

from __future__ import annotations

from typing import Annotated, ClassVar

import msgspec

from nonsuch.reporting import Counter, Gauge


class GossipStatistics(msgspec.Struct, frozen=True):
    """A snapshot. Counts begin at the start of the process."""

    metrics_prefix: ClassVar = "nonsuch_gossip"

    height: Annotated[int, Gauge("Height of the tip, or -1 before the first block")]
    tip: str
    """Id of the tip in hex."""

    blocks: Annotated[int, Gauge("Blocks in the tree, side branches included")]
    orphans: Annotated[int, Gauge("Blocks that wait for a parent")]
    mined: Annotated[int, Counter("Blocks found by this miner")]
    reorgs: Annotated[int, Counter("Times that another branch became the best chain")]
    received: Annotated[int, Counter("Well-formed blocks received")]
    invalid: Annotated[int, Counter("Invalid datagrams and blocks received")]
    payloads: Annotated[int, Gauge("Payloads that wait to be mined")]
    peers: Annotated[int, Gauge("Peers configured")]


class NeighbourStatistics(msgspec.Struct, frozen=True):
    """Another miner, as this one knows it."""

    address: str
    heard: bool
    """Whether it has sent something as lately as a running miner does."""

    tip: str
    """Id in hex of the last block that it has sent; empty if there is none."""

    height: int | None
    """The height of that block, if it is in the tree."""

    has_called: bool = False
    """Whether it is not configured here, and has called this one."""
