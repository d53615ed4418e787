"""What one node knows of its network at a moment, as facts for its own dashboard.

The dashboard of `nonsuch up` gets the facts of every node. The dashboard of a single node has only
that node's facts, which do not say everything: a peer logs no heartbeats. So the dashboard also
asks the node for its view, once a second. A pool answers with its statistics, other nodes with the
facts of this module.

A page also begins with what a node has stored, and a recording with what the page shows
(`Part.stored`). Both report that with the same facts, such as `BlockStored`, which are not news.
"""

from __future__ import annotations

from collections.abc import Iterable
from itertools import islice

import msgspec

SEEN_MAX = 500
"""Nodes in one report. A peer or gossip miner knows fewer; of more agents, the first are shown."""


class BlockStored(msgspec.Struct, frozen=True):
    """A block from before the page or the recording began.

    Only a recording knows its `miner`, and the number of nodes that have `seen` it.
    """

    block: str
    height: int
    parent: str
    miner: str = ""
    seen: int = 0


class NodeSeen(msgspec.Struct, frozen=True):
    """A node as another one knows it. What is not known is None or empty.

    `heard` is false if nothing was heard from it for so long that it may be gone.
    """

    name: str
    role: str
    address: str = ""
    heard: bool = True
    tip: str | None = None
    height: int | None = None
    rate: float | None = None


class NodesSeen(msgspec.Struct, frozen=True):
    """All nodes that the reporting node knows. A node of its last report that is missing has left.

    `nodes` has `SEEN_MAX` entries at most. If the report `is_partial`, the node changes its
    connections, so a missing node may still run.
    """

    nodes: tuple[NodeSeen, ...]
    is_partial: bool = False

    @classmethod
    def by(cls, nodes: Iterable[NodeSeen], *, is_partial: bool = False) -> NodesSeen:
        """The report of these nodes. One without a name has its address instead.

        Several may have one name: the dashboard numbers them (`Board.caller`).
        """
        named = (msgspec.structs.replace(node, name=node.name or node.address) for node in nodes)
        return cls(tuple(islice(named, SEEN_MAX)), is_partial)
