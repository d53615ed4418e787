"""The callers of ports with TLS, until their handshakes are complete.

A core limits its peers, but hears of a caller only after the handshake. Before, a caller is in one
of three states:

| State | It waits for | It is closed |
|---|---|---|
| silent | its own first bytes | after `DIAL_SECONDS`; after `HANDSHAKE_SECONDS` if room is needed |
| ready | the node | never: the node is the slow side |
| running | its own answer | like a silent one |

A handshake takes milliseconds, so thousands of callers may have to wait. That costs less than
to refuse them, because they would call again at once. The newest ready caller is served first:
the oldest may give up before its handshake ends, and thousands that never finish theirs must not
stand before each later one.
"""

from __future__ import annotations

import asyncio
import logging
import math
import ssl
from collections import OrderedDict
from collections.abc import Callable, Sized
from dataclasses import dataclass, field
from typing import cast

from nonsuch.live.sockets.connections import DIAL_SECONDS, peer_address
from nonsuch.live.sockets.tls_connections import TlsConnection
from nonsuch.protocols.service_detection import TLS_ALERT
from nonsuch.support.system.clock import Stopwatch
from nonsuch.support.system.open_files import files_limit
from nonsuch.support.text.addresses import host_of

PENDING_MAX = 2**14
"""Clients that may wait for the end of their TLS handshakes, with about 3 KiB each. They get at
most half of the free files. If one more connects, the server closes a slow one, or else the new
one, which may try again."""

HANDSHAKES_MAX = 512
"""TLS handshakes at once, with about 50 KiB each. Others wait until one ends or is slow."""

HANDSHAKE_SECONDS = 1.0
"""How long a client may delay its handshake while others wait for room. The time in which the
server is busy does not count."""

BEGUN_AT_ONCE = 16
"""Handshakes that begin before the node reads from its peers again: less than 0.1 s of work."""

FIRST_BYTES_MAX = 2**13
"""What a caller may send before it gets an answer: four times a ClientHello with ML-KEM."""

CHECK_SECONDS = 0.05
"""How often to look for slow callers. A longer round of the event loop counts as two such times at
most, so the node has read ten times from a caller before that one is slow."""

HOSTS_LOGGED_MAX = 100
"""How many hosts that connect without TLS are named in the log."""

_HANDSHAKE_RECORD = b"\x16"
"""The first byte of each client: RFC 8446, section 5.1."""

_log = logging.getLogger("nonsuch")


@dataclass(slots=True, eq=False)
class PendingTls(asyncio.Protocol):
    """A caller. After its handshake, the transport belongs to a connection of `_new_connection`."""

    _handshakes: Handshakes
    _new_connection: Callable[[], TlsConnection]
    transport: asyncio.Transport = field(init=False)
    _first: bytes = b""
    _connection: TlsConnection | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Wait for the first bytes."""
        self.transport = cast(asyncio.Transport, transport)
        self._handshakes.admit(self)

    def data_received(self, data: bytes) -> None:
        """Go on with the handshake, or keep these bytes until it begins."""
        if self._connection is not None:
            self._shake_hands(self._connection, data)
        elif not (self._first or data).startswith(_HANDSHAKE_RECORD):
            self._handshakes.refuse_plaintext(self.transport)
        elif len(self._first) + len(data) > FIRST_BYTES_MAX:
            self.transport.abort()
        else:
            self._first += data
            # One more read comes first, and shows if the caller has given up meanwhile.
            asyncio.get_running_loop().call_soon(self._handshakes.mark_ready, self)

    def begin(self) -> None:
        """Answer the first bytes."""
        if not self.transport.is_closing():
            self._connection = self._new_connection()
            self._shake_hands(self._connection, self._first)

    def _shake_hands(self, connection: TlsConnection, data: bytes) -> None:
        try:
            connection.shake_hands(self.transport, data)
        except ssl.SSLWantReadError:
            return
        except ssl.SSLError:
            self.transport.close()
        if not self.transport.is_closing():  # Also after a reset, which the answer may have found.
            self._handshakes.remove(self)
            self.transport.set_protocol(connection)
            connection.connection_made(self.transport)
            connection.data_received(b"")  # A message may have come with the handshake's end.

    def connection_lost(self, _error: Exception | None) -> None:
        """The core has not heard of this caller."""
        self._handshakes.remove(self)


class Handshakes:
    """All callers of a node by their states. Its `connections` use up open files too."""

    def __init__(self, connections: Sized) -> None:
        self._connections = connections
        self._silent: OrderedDict[PendingTls, float] = OrderedDict()
        self._ready: dict[PendingTls, float] = {}
        self._running: OrderedDict[PendingTls, float] = OrderedDict()
        self._stopwatch = Stopwatch(CHECK_SECONDS)
        self._now = 0.0
        self._check: asyncio.Handle | None = None
        self._turn: asyncio.Handle | None = None
        self._hosts_logged: set[str] = set()
        self._has_newcomer = self._closing = False

    def __len__(self) -> int:
        return len(self._silent) + len(self._ready) + len(self._running)

    def admit(self, caller: PendingTls) -> None:
        """Add a new caller if there is room for it, or else close it."""
        files = (files_limit() or math.inf) - len(self._connections)
        has_room = len(self) < min(PENDING_MAX, files / 2) or any(
            self._close_oldest(callers, HANDSHAKE_SECONDS)
            for callers in (self._silent, self._running)
        )
        if has_room and not self._closing:
            self._silent[caller], self._has_newcomer = self._now, True
            self._plan_check()
        else:
            caller.transport.abort()

    def mark_ready(self, caller: PendingTls) -> None:
        """A caller has sent its first bytes."""
        if caller in self._silent:
            self._ready[caller] = self._silent.pop(caller)
            self._plan_turn()

    def remove(self, caller: PendingTls) -> None:
        """A caller has become a peer, or is gone."""
        for callers in (self._silent, self._ready, self._running):
            callers.pop(caller, None)

    def refuse_plaintext(self, transport: asyncio.Transport) -> None:
        """Show a caller that this port needs TLS, and log that once for its host."""
        host = host_of(peer_address(transport))
        transport.write(TLS_ALERT)
        transport.close()
        if host not in self._hosts_logged and len(self._hosts_logged) < HOSTS_LOGGED_MAX:
            self._hosts_logged.add(host)
            advice = "switch TLS on there (--tls, --tls-ca, or a pool's invitation)"
            _log.warning(f"refused {host}, which connects without TLS: {advice}")

    def close(self) -> None:
        """Close all callers, and admit no more."""
        self._closing = True
        for caller in (*self._silent, *self._ready, *self._running):
            caller.transport.abort()

    def _plan_turn(self) -> None:
        self._turn = self._turn or asyncio.get_running_loop().call_soon(self._take_turn)

    def _take_turn(self) -> None:
        """Accept callers first: uvloop takes one in each round, and the oldest of them first."""
        had_newcomer, self._has_newcomer, self._turn = self._has_newcomer, False, None
        if had_newcomer:
            self._plan_turn()
        else:
            self._begin_newest()

    def _begin_newest(self) -> None:
        for _ in range(BEGUN_AT_ONCE):
            is_full = len(self._running) >= HANDSHAKES_MAX
            if not self._ready or (
                is_full and not self._close_oldest(self._running, HANDSHAKE_SECONDS)
            ):
                return
            caller, _ = self._ready.popitem()
            self._running[caller] = self._now
            caller.begin()
        self._plan_turn()

    def _plan_check(self) -> None:
        loop = asyncio.get_running_loop()
        self._check = self._check or loop.call_later(CHECK_SECONDS, self._close_late_callers)

    def _close_late_callers(self) -> None:
        self._check, self._now = None, self._stopwatch.read()
        for callers in (self._silent, self._running):
            while self._close_oldest(callers, DIAL_SECONDS):
                pass
        if self:
            self._begin_newest()  # There may be room now, or callers may come without a pause.
            self._plan_check()

    def _close_oldest(self, callers: OrderedDict[PendingTls, float], seconds: float) -> bool:
        """Close the first of these if the node has waited `seconds` for it; True if it did."""
        is_slow = bool(callers) and self._now >= next(iter(callers.values())) + seconds
        if is_slow:
            callers.popitem(last=False)[0].transport.abort()
        return is_slow
