"""The two protocols of a race: plain text for clients, frames between a node and a ledger server.

Bare text does not mark its end. The wire reports each piece as it arrives, and the end of input.
The node decides where a transaction ends, because that depends on time.
"""

from __future__ import annotations

import msgspec

from nonsuch.networks.race import messages
from nonsuch.networks.race.messages import End, Fragment, Hello, Message, Reply
from nonsuch.protocols.frames import FrameWire
from nonsuch.protocols.service_detection import KEEPER
from nonsuch.protocols.tls_probe import Plaintext, Probe

ANSWER_BYTES_MAX = 4096
"""Longest hello of a node, or answer of a ledger server: four times what the longest texts need."""

QUESTION_BYTES_MAX = messages.TRANSACTION_BYTES_MAX + 4096
"""Longest request of a node to a ledger server: it may contain a transaction."""

_Framed = Message | Probe | Plaintext
_decoder: msgspec.msgpack.Decoder[_Framed] = msgspec.msgpack.Decoder(_Framed)


class TextWire:
    """A node's end of a connection to a client. It keeps no data."""

    __slots__ = ()

    name = "text"

    def feed(self, data: bytes) -> list[object]:
        """The bytes as a `Fragment`."""
        return [Fragment(data)] if data else []

    def end(self) -> list[object]:
        """The client has closed its half of the connection."""
        return [End()]

    def encode(self, message: object) -> bytes:
        """The bytes of a reply; empty for anything else."""
        return message.text.encode() if isinstance(message, Reply) else b""


class KeeperWire(FrameWire[_Framed]):
    """One end of a connection; `dialled` is true at the node's end, which has called the keeper."""

    __slots__ = ()

    name = "nonsuch"
    service = KEEPER

    def __init__(self, *, dialled: bool) -> None:
        super().__init__(_decoder, ANSWER_BYTES_MAX, *(() if dialled else (Hello,)))

    def _earned(self, _message: _Framed) -> int:
        return QUESTION_BYTES_MAX
