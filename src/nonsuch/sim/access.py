"""The access link of a machine: its delay, its bandwidth, and the largest datagram that it carries.

A packet passes the sender's link outwards and the receiver's link inwards. Each direction of a link
sends one packet after the other, so the connections and datagrams of a machine share it. A datagram
is dropped if too many bytes wait before it. A connection has only one segment waiting at a time: it
loses nothing, and several connections take turns, as with TCP.
"""

from __future__ import annotations

import math
from dataclasses import dataclass

from nonsuch.errors import LocalError
from nonsuch.node import DATAGRAM_BYTES_MAX
from nonsuch.sim.conditions import SECOND

__all__ = ["HEADER_BYTES", "SEGMENT_BYTES", "AccessLink", "PacketQueue"]

SEGMENT_BYTES = 1448
"""Data in one TCP segment on Ethernet."""

HEADER_BYTES = 52
"""Headers of IP and TCP, with timestamps. Datagrams, whose headers are shorter, count the same."""


@dataclass(frozen=True, slots=True)
class AccessLink:
    """How a machine is connected to the network. Both directions are alike."""

    bytes_per_second: float = math.inf
    """The bandwidth of each direction, for data and headers."""

    delay_seconds: float = 0.0
    """What the link adds to the delay of each packet."""

    datagram_bytes_max: int = DATAGRAM_BYTES_MAX
    """Longer datagrams are dropped, as on a path that drops IP fragments."""

    queue_bytes_max: int = 2**16
    """A datagram is dropped if more bytes wait. The default is that of a small router."""

    def __post_init__(self) -> None:
        if not (self.bytes_per_second > 0 and 0 <= self.delay_seconds < math.inf):
            raise LocalError(f"the bandwidth must be above 0, and the delay at least 0: {self}")


class PacketQueue:
    """One direction of an access link. It is busy until `free_at`, in microseconds."""

    __slots__ = ("free_at", "link")

    def __init__(self, link: AccessLink) -> None:
        self.link = link
        self.free_at = 0

    def admits(self, datagram: bytes, now: int) -> bool:
        """Whether the datagram is short enough, and the queue has room."""
        link = self.link
        queue_seconds_max = link.queue_bytes_max / link.bytes_per_second
        has_room = self.free_at - now <= queue_seconds_max * SECOND
        return has_room and len(datagram) <= link.datagram_bytes_max

    def add(self, data: bytes, now: int) -> int:
        """Queue a packet with this data. Returns when its last byte has passed."""
        seconds = (len(data) + HEADER_BYTES) / self.link.bytes_per_second
        self.free_at = max(self.free_at, now) + math.ceil(seconds * SECOND)
        return self.free_at
