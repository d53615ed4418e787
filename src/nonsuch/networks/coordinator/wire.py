"""Headers without any frame, in both directions: 108 bytes, and then the next 108.

Any bytes are headers, however they are split, so this wire never refuses data. Invalid headers are
found when they are hashed, and are charged then. The wire can only see that a header has begun and
is not complete, and reports that as `Half`. The core decides how long it may take.
"""

from __future__ import annotations

from nonsuch.networks.coordinator.header import HEADER_BYTES, Half, Header
from nonsuch.protocols.service_detection import COORDINATOR


class HeaderWire:
    """One end of a connection; both ends are alike."""

    __slots__ = ("_rest",)

    name = "coordinator"
    service = COORDINATOR

    def __init__(self) -> None:
        self._rest = b""

    def encode(self, message: object) -> bytes:
        """The bytes of a header; empty for anything else."""
        return message.data if isinstance(message, Header) else b""

    def feed(self, data: bytes) -> list[object]:
        """The complete headers, and `Half` if another one has begun."""
        whole = len(self._rest) + len(data) >= HEADER_BYTES
        buffer = self._rest + data if self._rest else data
        end = len(buffer) - len(buffer) % HEADER_BYTES
        messages: list[object] = [
            Header(buffer[at : at + HEADER_BYTES]) for at in range(0, end, HEADER_BYTES)
        ]
        begins = whole or not self._rest
        self._rest = buffer[end:]
        if self._rest and begins:
            messages.append(Half())
        return messages
