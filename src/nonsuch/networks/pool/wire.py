"""The pool's own protocol: the frames of `protocols/frames.py`, with a limit for their length.

A miner's messages are small; only a client's carry a puzzle. Before its hello a peer may send at
most `HELLO_BYTES_MAX`, so a thousand unknown peers that each announce a long frame cost four
megabytes. The beat of a miner with many slots names many leases, so its limit rises with its slots.
"""

from __future__ import annotations

import msgspec

from nonsuch.networks.pool.messages import MESSAGE_BYTES_MAX, Capacity, Hello, Message, leases_max
from nonsuch.protocols.frames import FrameWire, framed
from nonsuch.protocols.service_detection import POOL
from nonsuch.protocols.tls_probe import Plaintext, Probe

HELLO_BYTES_MAX = 4096
"""Longest first frame of a connection: four times a hello with the longest token and name."""

MINER_BYTES_MAX = 8192
"""Longest frame that a miner may send: three times a result with 256 shares of nine bytes."""

BEAT_BYTES = 32
NUMBER_BYTES = 9
"""Longest heartbeat without leases, and what each lease in it adds."""

FRAME_BYTES_MAX = 3 * MESSAGE_BYTES_MAX
"""Enough for a puzzle with the longest text before and after its nonce, and the other fields."""

_Framed = Message | Probe | Plaintext
_decoder: msgspec.msgpack.Decoder[_Framed] = msgspec.msgpack.Decoder(_Framed)


class PoolWire(FrameWire[_Framed]):
    """One end of a connection. `accepts_puzzles` is true unless this is the pool's end."""

    __slots__ = ("_token",)

    name = "nonsuch"
    service = POOL

    def __init__(self, *, accepts_puzzles: bool) -> None:
        frame_bytes_max = FRAME_BYTES_MAX if accepts_puzzles else HELLO_BYTES_MAX
        super().__init__(_decoder, frame_bytes_max, Hello, Capacity)
        self._token = ""

    def use_token(self, token: str) -> None:
        """See `SendsToken`."""
        self._token = token

    def encode(self, message: object) -> bytes:
        """See `Wire`."""
        if self._token and isinstance(message, Hello):
            message = msgspec.structs.replace(message, token=self._token)
        return framed(message)

    def _earned(self, message: _Framed) -> int:
        match message:
            case Hello(role="client"):
                return FRAME_BYTES_MAX
            case Capacity(slots=slots) if self._frame_bytes_max > HELLO_BYTES_MAX:
                # After a miner's slots were reduced, it still names the leases it had before.
                wanted = BEAT_BYTES + leases_max(slots) * NUMBER_BYTES
                return max(self._frame_bytes_max, wanted)
            case Hello():
                return MINER_BYTES_MAX
            case _:
                return self._frame_bytes_max
