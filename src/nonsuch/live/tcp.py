"""Peers over TCP, with or without TLS: bytes in, bytes out, and the limits on both.

Event loops read at most 256 KB from a peer at a time. The node decodes and handles them for
`TURN_SECONDS`. If there is more, the peer is busy: the node reads no more from it, and gives busy
peers their turns one by one. Between two turns it reads from all others, so they hardly notice how
much a busy peer sends. So ten thousand connections need no buffers, and a peer that sends faster
than the core can handle is slowed down by its own socket. `connections` has one connection,
`listeners` lets peers in, and `service_calls` calls them.

A peer may close its sending half and still wait for answers, if its wire is `HalfClosable`. The
node reads no more from such a connection, so it checks every second whether the connection has
ended. With TLS there are no half-closed connections: the node handles at once all that the peer has
sent, and only what the core answers at once still reaches the peer.
"""

from __future__ import annotations

import asyncio
import math
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial
from time import monotonic

from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.live.sockets.connections import WRITE_BYTES_MAX, Connection, Read, Unhandled, reason_of
from nonsuch.live.sockets.listeners import Listener, Listeners
from nonsuch.live.sockets.outgoing import Address, Resolve, resolve_tcp
from nonsuch.live.sockets.service_calls import Dialer
from nonsuch.node import (
    Connected,
    Disconnected,
    Erred,
    Event,
    HalfClosable,
    Received,
    Receiving,
    Wire,
)
from nonsuch.protocols import service_detection

__all__ = [
    "STOPPING",
    "WRITE_BYTES_MAX",
    "Address",
    "Connection",
    "Listener",
    "Network",
    "Wire",
    "reason_of",
]

STOPPING = "stopping"
"""Why the connections of a node end when the node itself stops."""

HANG_UP_SECONDS = 2.0
"""How long the last messages to a peer may take after the node has hung up."""

TURN_SECONDS = 0.002
"""How long the node works for a busy peer before it reads from all others."""

PIECE_BYTES = 2048
"""Bytes that are decoded at once: a millisecond for a thousand of the shortest requests."""

POLL_SECONDS = 1.0
"""How often to check whether a peer that has closed its half is still connected."""


class Network:
    """All connections of a node; the first gets the number after `number`.

    `deliver` hands events to its core, which may dial the addresses of `book` by their names.
    `fail` ends the node with an error. `resolve` finds the addresses of a host. The node will
    listen on `own_ports`: a call to such a port waits for that, because it may reach the node.
    With `reports_receiving`, bytes that complete no message are an event too.
    """

    def __init__(
        self,
        deliver: Callable[[Iterable[Event]], None],
        book: Mapping[str, Address],
        number: int = 0,
        *,
        fail: Callable[[LocalError], None],
        resolve: Resolve = resolve_tcp,
        own_ports: Iterable[int] = (),
        reports_receiving: bool = False,
    ) -> None:
        self._deliver = deliver
        self._reports_receiving = reports_receiving
        self._book = book
        self._deferred_dials: dict[int, list[str]] = {port: [] for port in own_ports}
        self._dialer = Dialer(self, book, deliver=deliver, fail=fail, resolve=resolve)
        self._connections: dict[int, Connection] = {}
        self._listeners = Listeners(self, fail, self._connections)
        self._number = number
        self._unsent: dict[Connection, None] = {}
        self._busy: deque[Connection] = deque()
        self._closing = False
        self._is_paused = False
        self._empty = asyncio.Event()

    @property
    def addresses(self) -> list[tuple[str, int]]:
        """Host and port of each listening socket."""
        return self._listeners.addresses

    async def listen(self, listener: Listener) -> None:
        """Let peers in. Raises `LocalError` if the port is not available."""
        await self._listeners.listen(listener)
        for name in self._deferred_dials.pop(listener.port, ()):
            self.dial(name)

    def set_open(self, *, is_open: bool) -> None:
        """Close all ports, or open them again."""
        self._listeners.set_open(is_open=is_open)

    def dial(self, name: str) -> None:
        """Call the address of this name. The core gets the result as an event."""
        address = self._book.get(name)
        if address is not None and address.port in self._deferred_dials:
            self._deferred_dials[address.port].append(name)
        else:
            self._dialer.dial(name)

    # Reports of connections; see `connections.ConnectionHandler`.

    def opened(self, connection: Connection) -> None:
        """A connection was made."""
        name = connection.dialled
        if name is not None:
            # First, because a core that hangs up at once may dial again.
            self._dialer.on_connected(name)
        self._number += 1
        connection.number = self._number
        if self._closing:
            connection.cut(STOPPING)
            return
        self._connections[connection.number] = connection
        if self._is_paused:
            # uvloop begins to read after this call, even if reading was paused.
            asyncio.get_running_loop().call_soon(self._pause_new_connection, connection)
        if name is not None:
            self._dialer.await_greeting(connection, name)
        wire = connection.wire.name
        is_self = name is not None and self._listeners.is_reached_by(connection)
        self._deliver((Connected(connection.number, connection.address, wire, name, is_self),))

    def received(self, connection: Connection, data: bytes) -> None:
        """Bytes have come."""
        if connection.why:  # The node has hung up already.
            return
        first = b"" if connection.is_heard else data
        connection.is_heard = True
        if not (first and self._dialer.rejects_service(connection, first)):
            self._on_bytes(connection, _split_into_reads(connection.wire, data), first)

    def ended(self, connection: Connection) -> bool:
        """The peer will send no more bytes. Returns whether the connection stays open."""
        if connection.why:
            return False
        wire = connection.wire
        if isinstance(wire, HalfClosable):
            self._on_bytes(connection, (wire.end,))
            if not connection.has_tls:
                self._poll_half_closed(connection)
                return True
        # The transport closes after this call. Over TLS, some of the peer's bytes may still wait.
        self._deliver_peer_backlog(connection, math.inf)
        return False

    def _poll_half_closed(self, connection: Connection) -> None:
        """Check every `POLL_SECONDS` whether a connection that is not read any more has ended."""
        if connection.number not in self._connections:
            return
        if fault := connection.take_fault():
            connection.cut(fault)
        else:
            asyncio.get_running_loop().call_later(POLL_SECONDS, self._poll_half_closed, connection)

    def _on_bytes(self, connection: Connection, reads: Sequence[Read], first: bytes = b"") -> None:
        """Handle a single message at once, as most come, and more of them in turns."""
        if connection.waiting is not None:
            connection.waiting.reads.extend(reads)
            return
        messages = self._decode_bytes(connection, reads[0], first)
        if not messages and self._reports_receiving:
            self._deliver((Receiving(connection.number),))
        if len(reads) > 1 or len(messages) > 1:
            connection.waiting = Unhandled(deque(messages), deque(reads[1:]))
            self._deliver_peer_backlog(connection, TURN_SECONDS)
        elif messages:
            self._deliver((Received(connection.number, messages[0]),))

    def _deliver_peer_backlog(self, connection: Connection, seconds: float) -> None:
        """Work for this peer for `seconds`, and leave the rest for its next turn."""
        waiting = connection.waiting
        until = monotonic() + seconds
        while waiting is not None and any(waiting) and not connection.why:
            if not waiting.messages:
                waiting.messages.extend(self._decode_bytes(connection, waiting.reads.popleft()))
            if waiting.messages:
                self._deliver(_pop_messages_until(connection.number, waiting.messages, until))
            if any(waiting) and monotonic() > until:
                connection.hold()
                if not self._busy:
                    asyncio.get_running_loop().call_soon(self._serve_next_busy_peer)
                self._busy.append(connection)
                return
        connection.waiting = None
        if connection.lost:
            self._remove_connection(connection, connection.lost)

    def _serve_next_busy_peer(self) -> None:
        """Let one busy peer have its turn, and read from all others before the next one."""
        connection = self._busy.popleft()
        if self._busy:
            asyncio.get_running_loop().call_soon(self._serve_next_busy_peer)
        self._deliver_peer_backlog(connection, TURN_SECONDS)
        if connection.waiting is None and not self._is_paused:
            connection.go_on()

    def _decode_bytes(self, connection: Connection, read: Read, first: bytes = b"") -> list[object]:
        """Decode the next bytes of a peer. After an error, end the connection."""
        number = connection.number
        try:
            messages = read()
        except RemoteProtocolError as error:
            reason = str(error)
            if first and connection.dialled is None and connection.service is not None:
                reason = service_detection.refusal(connection.service, first, reason)
                connection.write(service_detection.web_answer(first, reason))
                if service_detection.is_typed(connection.service, first):
                    connection.write(f"{reason}\n".encode())
                    self.hang_up(number, reason)  # The core's own refusal would follow as bytes.
            self._deliver((Erred(number, error.cost, reason),))
            # After such an error it is unknown where the next message begins.
            self.hang_up(number, reason)
            return []
        if messages and connection.dialled is not None:
            self._dialer.on_valid_message(connection.dialled)
        return messages

    def closed(self, connection: Connection, why: str) -> None:
        """A connection has ended. What the peer has sent before still counts."""
        if connection.waiting is None or connection.why:
            self._remove_connection(connection, why)
        else:
            connection.lost = why

    def _remove_connection(self, connection: Connection, why: str) -> None:
        self._unsent.pop(connection, None)
        if self._connections.pop(connection.number, None) is not None:
            self._deliver((Disconnected(connection.number, why),))
        if not self._connections:
            self._empty.set()

    # Effects of the core.

    def send(self, peer: int, message: object) -> None:
        """Send a message at the next `flush`, unless the peer is gone."""
        connection = self._connections.get(peer)
        if connection is None or connection.why:
            return
        data = connection.wire.encode(message)
        if data:
            connection.out.append(data)
            connection.unsent += len(data)
            self._unsent[connection] = None
            if connection.unsent > connection.write_bytes_max:
                self.flush()  # If the system does not take it, the connection is cut.

    def flush(self) -> None:
        """Give all waiting messages to the system to send."""
        if not self._unsent:
            return
        unsent, self._unsent = self._unsent, {}
        for connection in unsent:
            data = connection.out[0] if len(connection.out) == 1 else b"".join(connection.out)
            connection.out.clear()
            connection.unsent = 0
            connection.write(data)

    def hold(self) -> None:
        """Read from no peer until `go_on`, new ones included."""
        self._is_paused = True
        for connection in self._connections.values():
            connection.hold()

    def _pause_new_connection(self, connection: Connection) -> None:
        if self._is_paused:
            connection.hold()

    def go_on(self) -> None:
        """Read again, but from a busy peer only after its turns."""
        self._is_paused = False
        for connection in self._connections.values():
            if connection.waiting is None:
                connection.go_on()

    def hang_up(self, peer: int, why: str) -> None:
        """End a connection after its waiting messages, or after `HANG_UP_SECONDS`."""
        connection = self._connections.get(peer)
        if connection is None or connection.why:
            return
        self.flush()
        connection.why = why
        if connection.transport is not None:
            connection.go_on()  # Or TLS would not hear that the peer closes too.
            connection.close()
            asyncio.get_running_loop().call_later(HANG_UP_SECONDS, connection.cut, why)

    async def close(self, seconds: float) -> None:
        """End all connections; waiting messages have `seconds` to be sent."""
        self._closing = True
        tasks = self._dialer.close()
        await self._listeners.close()
        if tasks:
            await asyncio.wait(tasks)
        self.flush()
        for number in list(self._connections):
            self.hang_up(number, STOPPING)
        self._empty.clear()
        if self._connections:
            asyncio.get_running_loop().call_later(seconds, self._abort_connections)
            await self._empty.wait()

    def _abort_connections(self) -> None:
        for connection in list(self._connections.values()):
            connection.cut(STOPPING)


def _split_into_reads(wire: Wire, data: bytes) -> Sequence[Read]:
    if len(data) <= PIECE_BYTES:
        return (partial(wire.feed, data),)
    feed = getattr(wire, "feed_part", wire.feed)
    *pieces, last = (data[i : i + PIECE_BYTES] for i in range(0, len(data), PIECE_BYTES))
    return (*(partial(feed, piece) for piece in pieces), partial(wire.feed, last))


def _pop_messages_until(number: int, messages: deque[object], until: float) -> Iterator[Received]:
    """The next messages of this peer, at least one, up to this time."""
    while messages:
        yield Received(number, messages.popleft())
        if monotonic() > until:
            return
