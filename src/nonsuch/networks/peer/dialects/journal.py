"""The records of a peer that speaks a dialect: its chain by index, and what waits for a block.

A block that replaces another in the chain also replaces it on disk. The chain never gets shorter,
so no old block stays.
"""

from __future__ import annotations

import hashlib

import msgspec

from nonsuch.networks.peer.dialects.messages import Block, Entry, Number
from nonsuch.protocols.frames import record_codec

PROOF_SUBJECT = "proof"


class ChainBlock(msgspec.Struct, frozen=True, array_like=True, tag=0):
    """The block with this index."""

    block: Block


class WaitingEntry(msgspec.Struct, frozen=True, array_like=True, tag=1):
    """An accepted transaction that waits for a block."""

    entry: Entry


class NextProof(msgspec.Struct, frozen=True, array_like=True, tag=2):
    """A client's proof for the block after one with the proof `last`. It waits for transactions."""

    last: Number
    proof: Number


def block_subject(index: int) -> str:
    """The subject of the block with this index."""
    return f"block:{index}"


def entry_subject(text: str) -> str:
    """The subject of a transaction."""
    return f"tx:{hashlib.sha256(text.encode()).hexdigest()}"


encode_record, decode_record = record_codec(ChainBlock | WaitingEntry | NextProof)
