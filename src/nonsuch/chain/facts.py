"""The log events of any blockchain node. The dashboard draws its tree of blocks from them.

A network may have its own classes with the same names and more fields. Blocks are named in hex.
A dashboard shows a block's `nonce` if it is an `int`.
"""

from __future__ import annotations

from nonsuch.reporting import Fact, Sentence

__all__ = ["BlockAccepted", "BlockContent", "BlockMined", "Reorganised", "Restored"]


class BlockMined(Fact, frozen=True):
    """A node found a block. Without `parent`, the parent is the node's tip."""

    block: str
    height: int
    parent: str = ""
    data: str = ""
    nonce: object = None


class BlockAccepted(Fact, frozen=True):
    """A node accepted a block that came from `peer`. `best` says whether it is the new tip."""

    block: str
    height: int
    parent: str = ""
    data: str = ""
    best: bool = True
    peer: str = ""
    nonce: object = None


class BlockContent(Fact, frozen=True):
    """What a block of a node contains, for people that open it on a dashboard.

    If it has transactions, `data` has one on each line, and `keys` names them in the same order.
    `fields` has further values of the block, such as its target. `payments` has the bytes of each
    line's transaction in hex, if the chain has coins. `best` is False for a stale block.
    """

    is_frequent = True

    block: str
    height: int
    parent: str
    nonce: int
    data: str
    keys: tuple[str, ...] = ()
    fields: dict[str, int | str] = {}  # noqa: RUF012  # msgspec copies an empty default.
    payments: tuple[str, ...] = ()
    best: bool = True


class Restored(Fact, frozen=True):
    """A node has read its chain from its disk."""

    blocks: int
    height: int
    tip: str


class Reorganised(Fact, frozen=True):
    """Another branch has more work: `left` blocks left the chain, and `joined` blocks joined it.

    A node switches at the first block with more work. `in_download`, more blocks may follow.
    """

    left: int
    joined: int
    fork_height: int
    tip: str
    height: int
    in_download: bool = False

    def for_people(self) -> dict[str, object]:
        """The line at the end of a download has the whole count."""
        unfinished = ("joined", "tip", "height") if self.in_download else ()
        return dict.fromkeys(("in_download", *unfinished))


class WaitingForPool(Fact, frozen=True):
    """The pool of a node with `--pool` does not search. Reported once for each kind of cause."""

    sentence = Sentence(" is waiting for the pool: {why}.", "bad")

    why: str


class PoolSearching(Fact, frozen=True):
    """After `WaitingForPool`, the pool searches for this node."""

    sentence = Sentence(" is mining with the pool at {address}.", "good")

    address: str
