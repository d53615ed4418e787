"""A connection in virtual time: two ends, which notice its end at different times."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from nonsuch.node import Wire
from nonsuch.sim.access import AccessLink, PacketQueue

__all__ = ["Connection", "End", "Host", "Wires"]

Wires = tuple[Callable[[], Wire], Callable[[], Wire]]
"""Functions that make the wires of a connection's two ends, the dialler's first."""


@dataclass(slots=True, eq=False, repr=False)
class Host:
    """A machine as the network sees it.

    `dials` has the names of nodes by the addresses that its core dials, `dialling` the addresses
    that it dials now, and `dark` the connections that were open when its power failed. Peers get
    the numbers after `first`. If it has `moved`, no other machine knows its address. Its core
    may close its port: `is_open` is then false. `access` is its own link, if it has one; `outward`
    and `inward` are the two directions of that.
    """

    name: str
    listens: bool
    dials: Mapping[str, str]
    first: int
    state: str = "down"
    life: int = 0
    number: int = 0
    moved: bool = False
    dialling: set[str] = field(default_factory=set)
    ends: dict[int, End] = field(default_factory=dict)
    dark: list[Connection] = field(default_factory=list)
    is_open: bool = True
    access: AccessLink | None = None
    outward: PacketQueue = field(default_factory=lambda: PacketQueue(AccessLink()))
    inward: PacketQueue = field(default_factory=lambda: PacketQueue(AccessLink()))


@dataclass(slots=True, eq=False, repr=False)
class End:
    """One end of a connection.

    `arrives_at` is when the last message on its way to this end arrives. `hole` is set once such a
    message was lost. `why` is set when this end's core hangs up, and `gone` when this end is
    closed. `number` is 0 until the core knows the connection. Without a `wire`, messages are passed
    as objects.

    `unsent` has the bytes for this end that wait for an access link, or are passing it.
    `after_unsent` is the reason in a notice of the connection's end that follows them.
    """

    host: Host
    wire: Wire | None
    connection: Connection = field(init=False)
    other: End = field(init=False)
    number: int = 0
    arrives_at: int = 0
    hole: bool = False
    gone: bool = False
    why: str = ""
    unsent: bytearray = field(default_factory=bytearray)
    after_unsent: str = ""


class Connection:
    """Two ends, the dialler's first. The dialler called the address `dialled`.

    `broken` is set once it was reset: both ends notice it after the messages on their way to them.
    """

    def __init__(
        self, number: int, dialler: Host, listener: Host, dialled: str, wires: Wires | None
    ) -> None:
        self.number = number
        self.dialled = dialled
        self.broken = False
        ours, theirs = (None, None) if wires is None else (make() for make in wires)
        self.wire = "" if ours is None else ours.name
        first, second = End(dialler, ours), End(listener, theirs)
        first.connection = second.connection = self
        first.other, second.other = second, first
        self.ends = first, second
