"""Links between nodes of one machine that can be cut and repaired, and can lose datagrams.

Each node gets the address of a proxy instead of its neighbour's, and the proxy passes everything
on. So a partition needs no special rights, and the nodes are the usual programs.

A cut link behaves like a pulled cable: connections stay open, but nothing arrives. When the link is
mended, TCP data that was sent meanwhile arrives; datagrams are lost. `loss` is for datagrams only,
since TCP repeats what is lost.

A node must not believe that it has reached a neighbour that is not running. So a proxy refuses TCP
connections until it learns that the neighbour is running (`open`), and again after `shut`. It also
connects to the neighbour before it passes anything on, and if that fails it resets the caller's
connection.

    node a ── port for a ── [link] ── port for b ── node b
"""

from __future__ import annotations

import asyncio
import contextlib
import random
import socket
from collections.abc import Callable, Iterable

from nonsuch.errors import LocalError
from nonsuch.live.tcp import reason_of
from nonsuch.support.system.sockets import NO_DELAY, held_port, listener_beside, reset_at_close

HOST = "127.0.0.1"
"""Proxies are for one machine."""

READ_BYTES = 2**16
"""Bytes that a proxy holds for each direction of a connection while its link is cut."""

CONNECTIONS_MAX = 1024
"""Connections of one link at once; more are refused."""

BACKLOG = 128
"""Connections of one port that wait to be accepted."""

RETRY_SECONDS = 1.0
"""When to listen again after the system had no descriptor left."""

NUMBERS_TRIED_MAX = 32
"""Free TCP ports that are tried for a link with datagrams. The UDP port may be taken."""


class _Link:
    """The link between two nodes, which has all their connections."""

    def __init__(self) -> None:
        self.mended = asyncio.Event()
        self.mended.set()
        self.connections: set[asyncio.Task[None]] = set()


class _TcpProxy:
    """The port at which `caller` reaches `listener`, which listens at `port`, over a link.

    A second socket, which does not listen, reserves the port. So it stays the same when the
    neighbour restarts, and meanwhile the system refuses connections to it. Raises `OSError`.
    """

    def __init__(
        self, proxies: Proxies, link: _Link, caller: str, listener: str, port: int
    ) -> None:
        self._proxies = proxies
        self._link = link
        self.caller = caller
        self._listener = listener
        self._port = port
        self._reservation = held_port(HOST)
        self.number: int = self._reservation.getsockname()[1]
        self._listening: socket.socket | None = None
        self._wanted = False

    def open(self) -> None:
        self._wanted = True
        self._start_listening()

    def _start_listening(self) -> None:
        if not self._wanted or self._listening is not None:
            return
        try:
            listening = listener_beside(HOST, self.number)
        except OSError:
            self._retry_listening_later()
            return
        listening.listen(BACKLOG)
        self._listening = listening
        asyncio.get_running_loop().add_reader(listening, self._accept_connection)

    def _retry_listening_later(self) -> None:
        asyncio.get_running_loop().call_later(RETRY_SECONDS, self._start_listening)

    def _accept_connection(self) -> None:
        assert self._listening is not None, "the socket listens"
        try:
            near, _ = self._listening.accept()
        except (BlockingIOError, ConnectionAbortedError):
            return  # The caller has hung up already.
        except OSError:
            self._stop_listening()
            self._retry_listening_later()
            return
        near.setblocking(False)
        connections = self._link.connections
        if len(connections) >= CONNECTIONS_MAX:
            _reset_connection(near)
            return
        task = asyncio.ensure_future(self._proxy_connection(near))
        connections.add(task)
        task.add_done_callback(connections.discard)

    def shut(self) -> None:
        self._wanted = False
        self._stop_listening()

    def _stop_listening(self) -> None:
        if self._listening is not None:
            asyncio.get_running_loop().remove_reader(self._listening)
            self._listening.close()
            self._listening = None

    def close(self) -> None:
        """Free the port."""
        self.shut()
        self._reservation.close()

    # Connections.

    async def _proxy_connection(self, near: socket.socket) -> None:
        with near, socket.socket() as far:
            await self._link.mended.wait()
            try:
                await self._connect_to_target(far)
            except OSError:
                _reset_connection(near)
                return
            await self._forward_both_ways(near, far)

    async def _connect_to_target(self, far: socket.socket) -> None:
        far.setblocking(False)
        far.setsockopt(*NO_DELAY)
        far.bind((HOST, 0))
        host, number = far.getsockname()
        # Before connecting, because the neighbour reports the connection at once.
        self._proxies.calls(self.caller, f"{host}:{number}")
        await asyncio.get_running_loop().sock_connect(far, (HOST, self._port))

    async def _forward_both_ways(self, near: socket.socket, far: socket.socket) -> None:
        """Pass both directions on, until both have ended or one of the two nodes is gone."""
        there, back = (self.caller, self._listener), (self._listener, self.caller)
        with contextlib.ExitStack() as opened:  # The link may close while the second one opens.
            near_reader, near_writer = await asyncio.open_connection(sock=near, limit=READ_BYTES)
            opened.callback(near_writer.transport.abort)
            far_reader, far_writer = await asyncio.open_connection(sock=far, limit=READ_BYTES)
            opened.callback(far_writer.transport.abort)
            try:
                async with asyncio.TaskGroup() as both:
                    both.create_task(self._forward_stream(near_reader, far_writer, there))
                    both.create_task(self._forward_stream(far_reader, near_writer, back))
            except* OSError:
                pass  # Closing its connection notifies the other node.

    async def _forward_stream(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, way: tuple[str, str]
    ) -> None:
        """Pass one direction on, from its sender to its receiver, and its end too."""
        while data := await reader.read(READ_BYTES):
            await self._link.mended.wait()
            self._proxies.passes(*way)
            writer.write(data)
            await writer.drain()
        await self._link.mended.wait()
        with contextlib.suppress(OSError):
            writer.write_eof()


class Proxies:
    """All links of a network. Make it in the event loop; `close` ends every link.

    `calls` is called before a node connects to a neighbour through a link, with the node's name and
    the address that the neighbour will see. `passes` gets the names of sender and receiver for each
    datagram, and for each piece of a TCP stream, which usually is a message.
    """

    def __init__(
        self,
        rng: random.Random,
        calls: Callable[[str, str], None] = lambda _name, _address: None,
        passes: Callable[[str, str], None] = lambda _sender, _receiver: None,
    ) -> None:
        self.loss = 0.0
        self.calls = calls
        self.passes = passes
        self._rng = rng
        self._links: dict[frozenset[str], _Link] = {}
        self._ports: dict[str, list[_TcpProxy]] = {}
        self._running: set[str] = set()
        self._transports: list[asyncio.DatagramTransport] = []

    # The ports that nodes are given.

    async def connect(self, caller: str, callee: str, port: int) -> int:
        """The port at which `caller` reaches `callee`, which listens on TCP port `port`.

        Raises `LocalError` if no port is free.
        """
        try:
            proxy = _TcpProxy(self, self._link_between(caller, callee), caller, callee, port)
        except OSError as error:
            raise LocalError(f"cannot make a link: {reason_of(error)}") from None
        self._ports.setdefault(callee, []).append(proxy)
        if callee in self._running:
            proxy.open()
        return proxy.number

    def open(self, name: str) -> None:
        """Accept connections to this node: it is running."""
        self._running.add(name)
        for proxy in self._ports.get(name, ()):
            proxy.open()

    def shut(self, name: str) -> None:
        """Refuse connections to this node: it has ended."""
        self._running.discard(name)
        for proxy in self._ports.get(name, ()):
            proxy.shut()

    def forget(self, caller: str) -> None:
        """Free the TCP ports at which a dead node has called others, and end its links."""
        for ports in self._ports.values():
            for proxy in [port for port in ports if port.caller == caller]:
                proxy.close()
                ports.remove(proxy)
        for pair in [pair for pair in self._links if caller in pair]:
            for connection in self._links.pop(pair).connections:
                connection.cancel()

    async def join(self, first: str, first_port: int, second: str, second_port: int) -> list[int]:
        """The ports at which `first` reaches `second`, and `second` reaches `first`.

        Each passes UDP and TCP, since gossip miners use one number for both. Raises `LocalError`
        if no port is free.
        """
        link = self._link_between(first, second)
        one = _UdpProxy(self, link, first, first_port)
        another = _UdpProxy(self, link, second, second_port)
        one.other, another.other = another, one
        return [
            await self._open_both_ports(one, second, second_port),
            await self._open_both_ports(another, first, first_port),
        ]

    async def _open_both_ports(self, end: _UdpProxy, callee: str, port: int) -> int:
        loop = asyncio.get_running_loop()
        for _ in range(NUMBERS_TRIED_MAX):
            number = await self.connect(end.name, callee, port)
            with contextlib.suppress(OSError):
                transport, _ = await loop.create_datagram_endpoint(lambda: end, (HOST, number))
                self._transports.append(transport)
                return number
        raise LocalError("cannot make a link: no port is free for both UDP and TCP")

    # Cuts and losses.

    def isolate(self, alone: Iterable[str]) -> None:
        """Cut each of these nodes off from all others, and mend all other links."""
        cut = frozenset(alone)
        for pair, link in self._links.items():
            if pair & cut:
                link.mended.clear()
            else:
                link.mended.set()

    def drops(self) -> bool:
        """Whether to lose a datagram, at random."""
        return self.loss > 0 and self._rng.random() < self.loss

    async def close(self) -> None:
        """End all links and their connections."""
        for ports in self._ports.values():
            for proxy in ports:
                proxy.close()
        for transport in self._transports:
            transport.close()
        tasks = [task for link in self._links.values() for task in link.connections]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _link_between(self, first: str, second: str) -> _Link:
        return self._links.setdefault(frozenset((first, second)), _Link())


def _reset_connection(near: socket.socket) -> None:
    """Reset a connection, so that the caller knows that it did not reach the neighbour."""
    reset_at_close(near)
    near.close()


class _UdpProxy(asyncio.DatagramProtocol):
    """The UDP port that the node `name` uses to reach the other."""

    def __init__(self, proxies: Proxies, link: _Link, name: str, port: int) -> None:
        self.name = name
        self._proxies = proxies
        self._link = link
        self._node = (HOST, port)
        self._transport: asyncio.DatagramTransport | None = None
        self.other: _UdpProxy | None = None

    def connection_made(self, transport: asyncio.DatagramTransport) -> None:  # type: ignore[override]
        self._transport = transport

    def datagram_received(self, data: bytes, address: tuple[str, int]) -> None:
        """Pass a datagram of this end's node on; drop those from other addresses."""
        if address == self._node and self._link.mended.is_set() and not self._proxies.drops():
            assert self.other is not None, "`join` sets the other end first"
            self._proxies.passes(self.name, self.other.name)
            self.other.send_to_node(data)

    def send_to_node(self, data: bytes) -> None:
        if self._transport is not None:
            self._transport.sendto(data, self._node)

    def error_received(self, error: Exception) -> None:
        """Ignore it: the node is not running, and the datagram is lost."""
