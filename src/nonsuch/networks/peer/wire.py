"""The peer's own protocol: the frames of `protocols/frames.py`, with a limit for their length.

The end that was called may send long answers. The end that has called may only send short messages;
after a peer's hello it may send long ones too, but a client never needs to.
"""

from __future__ import annotations

import msgspec

from nonsuch.networks.peer.encoding_cache import EncodedOnce
from nonsuch.networks.peer.messages import Hello, Message
from nonsuch.protocols.frames import FrameWire, framed
from nonsuch.protocols.service_detection import PEER

CLIENT_BYTES_MAX = 4096
"""Longest frame that a client may send: four times the longest hello or transaction."""

FRAME_BYTES_MAX = 2**18
"""Longest frame of a peer. 2,000 headers, or 20,000 transactions' short keys, fill 75 % of it."""

_decoder: msgspec.msgpack.Decoder[Message] = msgspec.msgpack.Decoder(Message)
_framed = EncodedOnce(framed)


class PeerWire(FrameWire[Message]):
    """One end of a connection; `dialled` is true at the end that has called the other."""

    __slots__ = ()

    name = "nonsuch"
    service = PEER

    def __init__(self, *, dialled: bool) -> None:
        super().__init__(_decoder, FRAME_BYTES_MAX if dialled else CLIENT_BYTES_MAX, Hello)

    def encode(self, message: object) -> bytes:
        """The bytes of a message."""
        return _framed(message)

    def _earned(self, hello: Message) -> int:
        is_peer = isinstance(hello, Hello) and hello.role == "peer"
        return FRAME_BYTES_MAX if is_peer else self._frame_bytes_max
