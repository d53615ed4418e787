"""The messages between a pool and its Bitcoin node, inside one process.

The core gets these messages from `LOCAL`, and sends `FoundBlock`, `BlockAsked` and `ChainAsked`
there. `extras/bitcoin/bitcoind/follower.py` speaks with the node.
"""

from __future__ import annotations

from typing import Literal

from msgspec import Struct

from nonsuch.extras.bitcoin.template import Template

Result = Literal["won", "lost", "refused", "unreached"]
"""What became of a block: it is in the best chain, another block won the race, the node refused it,
or the node did not answer."""


class NewTemplate(Struct, frozen=True):
    """The node describes the next block. The core mines on this from now on."""

    template: Template


class NodeTold(Struct, frozen=True):
    """How the node is. `why` is empty if it answers, else what is wrong and what to do."""

    why: str = ""


class FoundBlock(Struct, frozen=True):
    """A block for the node, in hex. The core sends it without waiting for the disk."""

    number: int
    hash: str
    height: int
    data: str


class BlockAsked(Struct, frozen=True):
    """Is this block in the best chain now? The core asks after its `BlockJudged`, and gets another.

    If the node does not answer, the core asks again when the chain grows.
    """

    number: int
    hash: str


class ChainAsked(Struct, frozen=True):
    """Which blocks of the best chain are at this height or above?"""

    height: int


class MinedBlock(Struct, frozen=True):
    """A block of the chain: the script of its coinbase, and whom it pays.

    `outputs` are the satoshis and the script of each output that is worth something. If there is
    none, the first one stands for all.
    """

    hash: str
    height: int
    timestamp: int
    script: bytes
    outputs: tuple[tuple[int, bytes], ...]


class ChainTold(Struct, frozen=True):
    """Blocks of the best chain from a height on, as far as the node has them."""

    blocks: tuple[MinedBlock, ...]


ToNode = FoundBlock | BlockAsked | ChainAsked
"""What the core sends."""


class BlockJudged(Struct, frozen=True):
    """What became of the `FoundBlock` with this number, and why if it did not win."""

    number: int
    result: Result
    why: str = ""
