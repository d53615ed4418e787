"""The log events of any blockchain node. The dashboard draws its tree of blocks from them.

A network may have its own classes with the same names and more fields. Blocks are named in hex.
"""

from __future__ import annotations

from nonsuch.reporting import Fact

__all__ = ["BlockAccepted", "BlockMined", "Reorganised", "Restored"]


class BlockMined(Fact, frozen=True):
    """A node found a block. Without `parent`, the parent is the node's tip."""

    block: str
    height: int
    parent: str = ""
    data: str = ""


class BlockAccepted(Fact, frozen=True):
    """A node accepted a block that came from `peer`. `best` says whether it is the new tip."""

    block: str
    height: int
    parent: str = ""
    data: str = ""
    best: bool = True
    peer: str = ""


class Restored(Fact, frozen=True):
    """A node has read its chain from its disk."""

    blocks: int
    height: int
    tip: str


class Reorganised(Fact, frozen=True):
    """Another branch has more work: `left` blocks left the chain, and `joined` blocks joined it."""

    left: int
    joined: int
    fork_height: int
    tip: str
    height: int
