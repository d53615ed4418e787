"""Links between nodes of one machine that can be cut and repaired, and can lose datagrams.

Each node is told the address of a relay instead of its neighbour's, and the relay passes everything
on. So a partition needs no special rights, and the nodes are the usual programs.

A cut link behaves like a pulled cable: connections stay open, but nothing arrives. When the link is
mended, TCP data that was sent meanwhile arrives; datagrams are lost. `loss` is for datagrams only,
since TCP repeats what is lost.

A node must not believe that it has reached a neighbour that is not running. So a relay refuses TCP
connections until it is told that the neighbour is running (`open`), and again after `shut`. It also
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
from nonsuch.system.sockets import held_port, listener_beside, reset_at_close

HOST = "127.0.0.1"
"""Relays are for one machine."""

READ_BYTES = 2**16
"""Bytes that a relay holds for each direction of a connection while its link is cut."""

CONNECTIONS_MAX = 1024
"""Connections of one link at once; more are refused."""

BACKLOG = 128
"""Connections of one port that wait to be accepted."""

REST_SECONDS = 1.0
"""When to listen again after the system had no descriptor left."""


class _Link:
    """The link between two nodes, which has all their connections."""

    def __init__(self) -> None:
        self.mended = asyncio.Event()
        self.mended.set()
        self.connections: set[asyncio.Task[None]] = set()


class _RelayPort:
    """The port at which `caller` reaches `listener`, which listens at `port`, over a link.

    A second socket, which does not listen, reserves the port. So it stays the same when the
    neighbour restarts, and meanwhile the system refuses connections to it. Raises `OSError`.
    """

    def __init__(self, relays: Relays, link: _Link, caller: str, listener: str, port: int) -> None:
        self._relays = relays
        self._link = link
        self.caller = caller
        self._listener = listener
        self._port = port
        self._held = held_port(HOST)
        self.number: int = self._held.getsockname()[1]
        self._listening: socket.socket | None = None
        self._wanted = False

    def open(self) -> None:
        """Take connections."""
        self._wanted = True
        self._listen()

    def _listen(self) -> None:
        if not self._wanted or self._listening is not None:
            return
        try:
            listening = listener_beside(HOST, self.number)
        except OSError:
            self._rest()
            return
        listening.listen(BACKLOG)
        self._listening = listening
        asyncio.get_running_loop().add_reader(listening, self._accept)

    def _rest(self) -> None:
        """Try again after a while."""
        asyncio.get_running_loop().call_later(REST_SECONDS, self._listen)

    def _accept(self) -> None:
        assert self._listening is not None, "the socket listens"
        try:
            near, _ = self._listening.accept()
        except (BlockingIOError, ConnectionAbortedError):
            return  # The caller has hung up already.
        except OSError:
            self._stop()
            self._rest()
            return
        near.setblocking(False)
        connections = self._link.connections
        if len(connections) >= CONNECTIONS_MAX:
            _reset(near)
            return
        task = asyncio.ensure_future(self._relay(near))
        connections.add(task)
        task.add_done_callback(connections.discard)

    def shut(self) -> None:
        """Refuse connections."""
        self._wanted = False
        self._stop()

    def _stop(self) -> None:
        if self._listening is not None:
            asyncio.get_running_loop().remove_reader(self._listening)
            self._listening.close()
            self._listening = None

    def close(self) -> None:
        """Free the port."""
        self.shut()
        self._held.close()

    # Connections.

    async def _relay(self, near: socket.socket) -> None:
        """Relay one connection from its beginning to its end."""
        with near, socket.socket() as far:
            await self._link.mended.wait()
            try:
                await self._dial(far)
            except OSError:
                _reset(near)
                return
            await self._pass_both_on(near, far)

    async def _dial(self, far: socket.socket) -> None:
        far.setblocking(False)
        far.bind((HOST, 0))
        host, number = far.getsockname()
        # Before connecting, because the neighbour reports the connection at once.
        self._relays.calls(self.caller, f"{host}:{number}")
        await asyncio.get_running_loop().sock_connect(far, (HOST, self._port))

    async def _pass_both_on(self, near: socket.socket, far: socket.socket) -> None:
        """Pass both directions on, until both have ended or one of the two nodes is gone."""
        there, back = (self.caller, self._listener), (self._listener, self.caller)
        with contextlib.ExitStack() as opened:  # The link may close while the second one opens.
            near_reader, near_writer = await asyncio.open_connection(sock=near, limit=READ_BYTES)
            opened.callback(near_writer.transport.abort)
            far_reader, far_writer = await asyncio.open_connection(sock=far, limit=READ_BYTES)
            opened.callback(far_writer.transport.abort)
            try:
                async with asyncio.TaskGroup() as both:
                    both.create_task(self._pass_on(near_reader, far_writer, there))
                    both.create_task(self._pass_on(far_reader, near_writer, back))
            except* OSError:
                pass  # Closing its connection tells the other node.

    async def _pass_on(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, way: tuple[str, str]
    ) -> None:
        """Pass one direction on, from its sender to its receiver, and its end too."""
        while data := await reader.read(READ_BYTES):
            await self._link.mended.wait()
            self._relays.passes(*way)
            writer.write(data)
            await writer.drain()
        await self._link.mended.wait()
        with contextlib.suppress(OSError):
            writer.write_eof()


class Relays:
    """All links of a network. Make it in the event loop; `close` ends every link.

    `calls` is told before a node connects to a neighbour through a link: the node's name, and the
    address that the neighbour will see. `passes` is told the names of sender and receiver for each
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
        self._ports: dict[str, list[_RelayPort]] = {}
        self._running: set[str] = set()
        self._transports: list[asyncio.DatagramTransport] = []

    # The ports that nodes are given.

    async def connect(self, one: str, another: str, port: int) -> int:
        """The port at which `one` reaches `another`, which listens on TCP port `port`.

        Raises `LocalError` if no port is free.
        """
        try:
            relay_port = _RelayPort(self, self._link(one, another), one, another, port)
        except OSError as error:
            raise LocalError(f"cannot make a link: {reason_of(error)}") from None
        self._ports.setdefault(another, []).append(relay_port)
        if another in self._running:
            relay_port.open()
        return relay_port.number

    def open(self, name: str) -> None:
        """Accept connections to this node: it is running."""
        self._running.add(name)
        for relay_port in self._ports.get(name, ()):
            relay_port.open()

    def shut(self, name: str) -> None:
        """Refuse connections to this node: it has ended."""
        self._running.discard(name)
        for relay_port in self._ports.get(name, ()):
            relay_port.shut()

    def forget(self, caller: str) -> None:
        """Free the TCP ports at which a dead node has called others, and end its links."""
        for ports in self._ports.values():
            for relay_port in [port for port in ports if port.caller == caller]:
                relay_port.close()
                ports.remove(relay_port)
        for pair in [pair for pair in self._links if caller in pair]:
            for connection in self._links.pop(pair).connections:
                connection.cancel()

    async def join(self, one: str, one_port: int, another: str, another_port: int) -> list[int]:
        """The UDP ports at which `one` reaches `another`, and `another` reaches `one`.

        Raises `LocalError` if no port is free.
        """
        link = self._link(one, another)
        ends = [_End(self, link, one, one_port), _End(self, link, another, another_port)]
        ends[0].other, ends[1].other = ends[1], ends[0]
        return [await self._open(end) for end in ends]

    async def _open(self, end: _End) -> int:
        loop = asyncio.get_running_loop()
        try:
            transport, _ = await loop.create_datagram_endpoint(lambda: end, (HOST, 0))
        except OSError as error:
            raise LocalError(f"cannot make a link: {reason_of(error)}") from None
        self._transports.append(transport)
        return int(transport.get_extra_info("sockname")[1])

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
            for relay_port in ports:
                relay_port.close()
        for transport in self._transports:
            transport.close()
        tasks = [task for link in self._links.values() for task in link.connections]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _link(self, one: str, another: str) -> _Link:
        return self._links.setdefault(frozenset((one, another)), _Link())


def _reset(near: socket.socket) -> None:
    """Reset a connection, so that the caller knows that it did not reach the neighbour."""
    reset_at_close(near)
    near.close()


class _End(asyncio.DatagramProtocol):
    """The UDP port that the node `name` uses to reach the other."""

    def __init__(self, relays: Relays, link: _Link, name: str, port: int) -> None:
        self.name = name
        self._relays = relays
        self._link = link
        self._node = (HOST, port)
        self._transport: asyncio.DatagramTransport | None = None
        self.other: _End | None = None

    def connection_made(self, transport: asyncio.DatagramTransport) -> None:  # type: ignore[override]
        """Keep the transport."""
        self._transport = transport

    def datagram_received(self, data: bytes, address: tuple[str, int]) -> None:
        """Pass a datagram of this end's node on; drop those from other addresses."""
        if address == self._node and self._link.mended.is_set() and not self._relays.drops():
            assert self.other is not None, "`join` sets the other end first"
            self._relays.passes(self.name, self.other.name)
            self.other.hand_over(data)

    def hand_over(self, data: bytes) -> None:
        """Send a datagram to this end's node."""
        if self._transport is not None:
            self._transport.sendto(data, self._node)

    def error_received(self, error: Exception) -> None:
        """Ignore it: the node is not running, and the datagram is lost."""
