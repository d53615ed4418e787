"""Ports where peers connect. At a port with TLS, `handshakes.py` has the callers first.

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
from collections.abc import Awaitable, Callable, Sized
from contextlib import suppress
from dataclasses import dataclass, replace

from nonsuch.errors import LocalError
from nonsuch.live.sockets import connections
from nonsuch.live.sockets.connections import Connection, ConnectionHandler, reason_of
from nonsuch.live.sockets.handshakes import Handshakes, PendingTls
from nonsuch.live.sockets.outgoing import validate_port
from nonsuch.live.sockets.tls_connections import TlsConnection
from nonsuch.node import Wire
from nonsuch.support.system import sockets
from nonsuch.support.system.sockets import REUSE, bound_socket, error_text
from nonsuch.support.text.addresses import HostPort, is_loopback, unmap_ipv4

BACKLOG = 4096
"""Connections that the system keeps until they are accepted: thousands may come at once."""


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
    `on_bound` gets the host and the port of each socket, before a peer can connect to it.
    """

    host: str
    port: int
    wire: Callable[[], Wire]
    tls: ssl.SSLContext | None = None
    write_bytes_max: int = connections.WRITE_BYTES_MAX
    on_bound: Callable[[str, int], None] | None = None


class Listeners:
    """All ports of a node. `handler` gets the connections, after their TLS handshakes.

    `fail` gets the error if a port cannot be opened again. `peers` are the node's connections.
    """

    def __init__(
        self, handler: ConnectionHandler, fail: Callable[[LocalError], None], peers: Sized
    ) -> None:
        self._handler = handler
        self._fail = fail
        self._servers: dict[asyncio.Server, Listener] = {}
        self._closed: list[Listener] = []
        self._addresses: dict[tuple[str, int], None] = {}
        self._is_open = True
        self._changing: asyncio.Task[None] | None = None
        self._handshakes = Handshakes(peers)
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

    async def close(self) -> None:
        """Let no more peers in, and end all handshakes."""
        self._closing = True
        self._handshakes.close()
        if self._changing is not None:
            self._changing.cancel()
            await asyncio.wait([self._changing])
        await self._close_ports()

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
        factory = functools.partial(self._new_protocol, listener)
        try:
            port = validate_port(listener.port)
            server = await open_server(factory, listener.host, port, listener.on_bound)
        except (OSError, OverflowError, UnicodeError) as error:
            address = HostPort(listener.host, listener.port)
            why = reason_of(error) + _advice_if_port_taken(error, listener.port)
            raise LocalError(f"cannot listen on {address}: {why}") from None
        names = [raw.getsockname()[:2] for raw in server.sockets]
        self._addresses |= dict.fromkeys(names)
        self._servers[server] = replace(listener, port=names[0][1])  # Port 0 gets the same again.

    def _new_protocol(self, listener: Listener) -> asyncio.Protocol:
        if listener.tls is None:
            return Connection(self._handler, listener.wire(), None, listener.write_bytes_max)
        tls, bytes_max = listener.tls, listener.write_bytes_max
        return PendingTls(
            self._handshakes, lambda: TlsConnection(self._handler, listener.wire(), bytes_max, tls)
        )


async def open_server(
    factory: Callable[[], asyncio.Protocol],
    host: str,
    port: int,
    on_bound: Callable[[str, int], None] | None = None,
) -> asyncio.Server:
    """Listen at this address. Raises `OSError` if the port is not available.

    Waits for a port that the system keeps after its program has ended. For `on_bound` see
    `Listener`; it is not called for a host that stands for all addresses.
    """
    loop = asyncio.get_running_loop()

    async def listen() -> asyncio.Server:
        if host in ("::", "0.0.0.0"):
            return await loop.create_server(factory, sock=bind_to_all(host, port), backlog=BACKLOG)
        sockets.check_unshared(host, port, socket.SOCK_STREAM)
        with sockets.denied_as_taken():
            server = await loop.create_server(
                factory, host, port, backlog=BACKLOG, start_serving=on_bound is None
            )
        if not server.sockets:  # Event loops skip an address whose socket the system refuses.
            server.close()
            raise OSError(errno.EAFNOSUPPORT, error_text(errno.EAFNOSUPPORT))
        for raw in server.sockets:
            raw.setsockopt(*sockets.NO_DELAY)
            if on_bound is not None:
                on_bound(*raw.getsockname()[:2])
        await server.start_serving()
        return server

    return await retry_until_free(port, listen)


def bind_to_all(host: str, port: int) -> socket.socket:
    """A socket on 0.0.0.0 or ::. The second takes IPv4 calls too, unlike one of an event loop."""
    if host != "::":
        return bound_socket(socket.AF_INET, socket.SOCK_STREAM, (host, port), *REUSE)
    both = (socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    return bound_socket(socket.AF_INET6, socket.SOCK_STREAM, ("::", port), *REUSE, both)


def _advice_if_port_taken(error: BaseException, port: int) -> str:
    is_taken = isinstance(error, OSError) and error.errno == errno.EADDRINUSE
    return sockets.port_taken_advice(port) if is_taken else ""


async def retry_until_free[T](port: int, listen: Callable[[], Awaitable[T]]) -> T:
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
