"""What miners send each other, and keep on disk."""

import msgspec

import nonsuch
from nonsuch.protocols.frames import FrameWire, record_codec

FRAME_BYTES_MAX = 1024
"""A block has about 100 bytes. A longer frame ends its connection."""


class Block(msgspec.Struct, frozen=True, array_like=True, tag="block"):
    """A block. `parent` is the hash of the block before it, in hex."""

    parent: str
    miner: str
    nonce: int


class Want(msgspec.Struct, frozen=True, array_like=True, tag="want"):
    """A request for the block with this hash."""

    block: str


def puzzle(parent: str, miner: str) -> nonsuch.Puzzle:
    """What a miner hashes with each nonce."""
    return nonsuch.presets.plain(f"{parent} {miner} ".encode())


class Wire(FrameWire[Block | Want]):
    """Turns messages into bytes and back, at one end of a connection."""

    def __init__(self) -> None:
        super().__init__(msgspec.msgpack.Decoder(Block | Want), FRAME_BYTES_MAX)


encode_record, decode_record = record_codec(Block)
"""For the journal. Name each class that the core keeps, such as `Block | Payment`."""
