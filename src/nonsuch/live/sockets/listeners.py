"""Ports where peers connect, and the TLS handshakes there.

The core, which limits its peers, hears of a peer only after the TLS handshake. So handshakes need a
limit of their own, and event loops have none. Therefore a connection is first accepted without TLS,
and then given to the loop again for its handshake if there is room.

When a program closes its connections first, Linux remembers them for a minute. Until then no other
program can listen on the port, unless both programs have set SO_REUSEADDR. Ours set it; many others
do not. So this module waits for such a port, and blames no program that has ended.
"""

from __future__ import annotations

import asyncio
import errno
import functools
import logging
import socket
import ssl
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import NamedTuple, TypeVar, cast

from nonsuch.errors import LocalError
from nonsuch.live.sockets import connections
from nonsuch.live.sockets.connections import DIAL_SECONDS, Connection, ConnectionHandler, reason_of
from nonsuch.live.sockets.outgoing import validate_port
from nonsuch.node import Wire
from nonsuch.protocols import service_detection
from nonsuch.system import sockets
from nonsuch.system.sockets import REUSE, bound_socket, error_text
from nonsuch.text.addresses import HostPort, is_loopback, unmap_ipv4

BACKLOG = 4096
"""Connections that the system keeps until they are accepted: thousands may come at once."""

HANDSHAKES_MAX = 256
"""TLS handshakes at once. They take 75 MB, because asyncio holds 295 KB for each. If one more
client connects, the server closes the oldest handshake if that is slow. Otherwise it disconnects
the new client, which may try again."""

HANDSHAKE_SECONDS = 1.0
"""How long a handshake may last while other clients wait for room. It needs two round trips."""

HOSTS_LOGGED_MAX = 100
"""How many hosts that connect without TLS are named in the log."""

T = TypeVar("T")

KEPT_SECONDS = 60.0
"""How long Linux keeps a closed connection (TCP_TIMEWAIT_LEN)."""

WAITED_SECONDS = KEPT_SECONDS + 10.0
"""How long to wait for the port: the other side may close its end later than the program."""

POLL_SECONDS = 0.25

_log = logging.getLogger("nonsuch")


@dataclass(frozen=True, slots=True)
class Listener:
    """An address where peers connect. With port 0 the system chooses a free one.

    The host `::` stands for all IPv6 and IPv4 addresses of this machine.

    `write_bytes_max` is what one peer may leave unread; it must exceed the longest message.
    """

    host: str
    port: int
    wire: Callable[[], Wire]
    tls: ssl.SSLContext | None = None
    write_bytes_max: int = connections.WRITE_BYTES_MAX


class PendingTls(asyncio.Protocol):
    """A connection to a listener with TLS, before its handshake begins or it is refused."""

    def __init__(self, listeners: Listeners, listener: Listener) -> None:
        self._listeners = listeners
        self._listener = listener

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Begin the handshake: no bytes were read yet."""
        self._listeners.start_handshake(transport.get_extra_info("socket"), self._listener)
        # A handshake uses a duplicate of the socket. Without one, this closes the connection.
        cast(asyncio.Transport, transport).abort()


class _Handshake(NamedTuple):
    """A handshake that `began` at this time of the loop."""

    own: socket.socket
    began: float

    def end(self) -> None:
        """Shut the socket down. Cancelling the task could leave it open for ten seconds."""
        with suppress(OSError):  # The caller may be gone already.
            self.own.shutdown(socket.SHUT_RDWR)


class Listeners:
    """All ports of a node. `handler` gets the connections, after their TLS handshakes.

    `fail` gets the error if a port cannot be opened again.
    """

    def __init__(self, handler: ConnectionHandler, fail: Callable[[LocalError], None]) -> None:
        self._handler = handler
        self._fail = fail
        self._servers: dict[asyncio.Server, Listener] = {}
        self._closed: list[Listener] = []
        self._addresses: dict[tuple[str, int], None] = {}
        self._is_open = True
        self._changing: asyncio.Task[None] | None = None
        self._handshakes: dict[asyncio.Task[None], _Handshake] = {}
        self._ending: set[asyncio.Task[None]] = set()
        self._hosts_logged: set[str] = set()
        self._closing = False

    @property
    def addresses(self) -> list[tuple[str, int]]:
        """Host and port of each listening socket, also while it is closed."""
        return list(self._addresses)

    def is_reached_by(self, connection: Connection) -> bool:
        """Whether a connection that the node has dialled ends at one of these ports."""
        assert connection.transport is not None
        ends = [connection.transport.get_extra_info(name) for name in ("sockname", "peername")]
        if None in ends:  # The connection has ended already.
            return False
        here, there = (unmap_ipv4(end[0]) for end in ends)
        hosts = {there}
        if there == here or is_loopback(there):
            hosts |= {"::"} if ":" in there else {"::", "0.0.0.0"}
        return any(host in hosts and port == ends[1][1] for host, port in self.addresses)

    async def close(self) -> set[asyncio.Task[None]]:
        """Let no more peers in, and return the handshakes that are still to end."""
        self._closing = True
        if self._changing is not None:
            self._changing.cancel()
            await asyncio.wait([self._changing])
        await self._close_ports()
        for handshake in self._handshakes.values():
            handshake.end()
        return {*self._handshakes, *self._ending}

    async def _close_ports(self) -> None:
        """asyncio never closes a connection that it accepted just before its server closed. So its
        loop stops accepting, and gets a turn to finish, before the servers close."""
        servers = list(self._servers)
        for server in servers:
            for raw in server.sockets:
                with suppress(NotImplementedError):  # Python's usual loop for Windows
                    asyncio.get_running_loop().remove_reader(raw)
        await asyncio.sleep(0)
        for server in servers:
            server.close()
            self._closed.append(self._servers.pop(server))

    def set_open(self, *, is_open: bool) -> None:
        """Begin to close all ports, or to open them again."""
        self._is_open = is_open
        if not self._closing and (self._changing is None or self._changing.done()):
            self._changing = asyncio.create_task(self._open_or_close_ports())

    async def _open_or_close_ports(self) -> None:
        """Open or close ports until all are as the last `set_open` wants them."""
        try:
            while self._closed if self._is_open else self._servers:
                await (
                    self._open_port(self._closed.pop()) if self._is_open else self._close_ports()
                )
        except LocalError as error:
            self._fail(error)

    async def listen(self, listener: Listener) -> None:
        """Let peers in. Raises `LocalError` if the port is not available."""
        await self._open_port(listener)
        if not self._is_open:
            self.set_open(is_open=False)

    async def _open_port(self, listener: Listener) -> None:
        factory: Callable[[], asyncio.Protocol] = (
            functools.partial(PendingTls, self, listener)
            if listener.tls
            else functools.partial(_new_connection, self._handler, listener)
        )
        try:
            server = await open_server(factory, listener.host, validate_port(listener.port))
        except (OSError, OverflowError, UnicodeError) as error:
            address = HostPort(listener.host, listener.port)
            why = reason_of(error) + _advice_if_port_taken(error, listener.port)
            raise LocalError(f"cannot listen on {address}: {why}") from None
        names = [raw.getsockname()[:2] for raw in server.sockets]
        self._addresses |= dict.fromkeys(names)
        self._servers[server] = replace(listener, port=names[0][1])  # Port 0 gets the same again.

    def start_handshake(self, raw: socket.socket, listener: Listener) -> None:
        """Begin the handshake on a duplicate of this socket, if there is room for one more."""
        if self._closing:
            return
        with suppress(OSError):  # This process has too many open files.
            own = socket.fromfd(raw.fileno(), raw.family, raw.type)
            if not self._make_handshake_room():
                own.close()
                return
            task = asyncio.create_task(self._run_handshake(own, listener))
            self._handshakes[task] = _Handshake(own, asyncio.get_running_loop().time())
            task.add_done_callback(self._on_handshake_done)

    def _make_handshake_room(self) -> bool:
        """Whether one more handshake may begin. The oldest may be closed for it."""
        if len(self._handshakes) < HANDSHAKES_MAX:
            return True
        task, oldest = next(iter(self._handshakes.items()))
        if asyncio.get_running_loop().time() < oldest.began + HANDSHAKE_SECONDS:
            return False
        del self._handshakes[task]
        self._ending.add(task)
        oldest.end()
        return True

    def _on_handshake_done(self, task: asyncio.Task[None]) -> None:
        self._handshakes.pop(task, None)
        self._ending.discard(task)

    async def _run_handshake(self, own: socket.socket, listener: Listener) -> None:
        try:
            again = own.dup()  # For the alert below: the loop closes `own`.
        except OSError:
            own.close()
            return
        with again, suppress(OSError):  # The core has not heard of this caller yet.
            try:
                await asyncio.get_running_loop().connect_accepted_socket(
                    functools.partial(_new_connection, self._handler, listener),
                    own,
                    ssl=listener.tls,
                    ssl_handshake_timeout=DIAL_SECONDS,
                )
            except ssl.SSLError as error:
                if connections.is_plaintext_peer(error):
                    again.send(service_detection.TLS_ALERT)
                    self._log_missing_tls(unmap_ipv4(again.getpeername()[0]))

    def _log_missing_tls(self, host: str) -> None:
        if host not in self._hosts_logged and len(self._hosts_logged) < HOSTS_LOGGED_MAX:
            self._hosts_logged.add(host)
            advice = "switch TLS on there (--tls, --tls-ca, or a pool's invitation)"
            _log.warning(f"refused {host}, which connects without TLS: {advice}")


async def open_server(
    factory: Callable[[], asyncio.Protocol], host: str, port: int
) -> asyncio.Server:
    """Listen at this address. Raises `OSError` if the port is not available.

    Waits for a port that the system keeps after its program has ended.
    """
    loop = asyncio.get_running_loop()

    async def listen() -> asyncio.Server:
        if host in ("::", "0.0.0.0"):
            return await loop.create_server(factory, sock=bind_to_all(host, port), backlog=BACKLOG)
        sockets.check_unshared(host, port, socket.SOCK_STREAM)
        with sockets.denied_as_taken():
            server = await loop.create_server(factory, host, port, backlog=BACKLOG)
        if not server.sockets:  # Event loops skip an address whose socket the system refuses.
            server.close()
            raise OSError(errno.EAFNOSUPPORT, error_text(errno.EAFNOSUPPORT))
        return server

    return await retry_until_free(port, listen)


def bind_to_all(host: str, port: int) -> socket.socket:
    """A socket on 0.0.0.0 or ::. The second takes IPv4 calls too, unlike one of an event loop."""
    if host != "::":
        return bound_socket(socket.AF_INET, socket.SOCK_STREAM, (host, port), *REUSE)
    both = (socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    return bound_socket(socket.AF_INET6, socket.SOCK_STREAM, ("::", port), *REUSE, both)


def _new_connection(handler: ConnectionHandler, listener: Listener) -> Connection:
    return Connection(handler, listener.wire(), write_bytes_max=listener.write_bytes_max)


def _advice_if_port_taken(error: BaseException, port: int) -> str:
    is_taken = isinstance(error, OSError) and error.errno == errno.EADDRINUSE
    return sockets.port_taken_advice(port) if is_taken else ""


async def retry_until_free(port: int, listen: Callable[[], Awaitable[T]]) -> T:
    """The result of `listen`, which is called again while only ended connections keep the port.

    Raises the error of `listen` if a program uses the port, or if it does not get free in time.
    """
    clock = asyncio.get_running_loop().time
    began = clock()
    has_warned = was_unused = False
    while True:
        try:
            return await listen()
        except OSError as error:
            ended = list(sockets.closed_socket_flags(port))
            waits = clock() < began + WAITED_SECONDS and all(ended)
            if error.errno != errno.EADDRINUSE or not waits or (was_unused and not ended):
                raise
        was_unused = not ended
        if was_unused:  # It got free just now, or a program has it and does not listen.
            continue
        if not has_warned:
            has_warned = True
            _log.warning(
                f"port {port}: the process that used it has exited, and the system frees the port"
                " within a minute; waiting"
            )
        await asyncio.sleep(POLL_SECONDS)
