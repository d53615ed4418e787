"""The nodes that a step plays: their connections and datagrams, and the log of their messages."""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from time import monotonic
from typing import cast

from nonsuch.checking.results import PROGRAM, CannotTell, LoggedMessage, Wrong
from nonsuch.checking.shared_resources import shared_resources
from nonsuch.errors import RemoteProtocolError
from nonsuch.support.system.sockets import reset_at_close

LOGGED_MAX = 60
"""The log of a step keeps this many of its first messages, and as many of its last."""

SHOWN_CHARACTERS_MAX = 400

RECEIVED_BYTES_MAX = 2**24
"""Bytes that one link takes from a program. The longest honest message has some 20,000."""

DATAGRAMS_MAX = 10_000
"""Different datagrams that a socket keeps. A fast miner with an easy target may send more."""

CALLS_MAX = 2_000
"""Connections that a listener accepts in one step. A program may open one for each request."""

LINK_ROUNDS = 2
"""After `accept`, asyncio makes a transport in one round, and calls the `Link` in the next."""

Reader = Callable[[bytes], Iterable[object]]
"""Takes the next bytes of a connection, and gives the complete messages: the `feed` of a wire."""


def shown(message: object) -> str:
    """A message for people: bytes as text if they are text, and else as hex digits."""
    text = str(message)
    if isinstance(message, bytes | bytearray):
        start = message[: 4 * SHOWN_CHARACTERS_MAX]
        text = start.decode(errors="replace").replace("\r", r"\r").replace("\n", r"\n")
        if "\ufffd" in text[:SHOWN_CHARACTERS_MAX] or not text.isprintable():
            text = f"{len(message)} bytes: {start.hex()}"
    if len(text) <= SHOWN_CHARACTERS_MAX:
        return text
    return f"{text[: SHOWN_CHARACTERS_MAX - 1]}…"


def unreachable(host: str, error: BaseException) -> CannotTell:
    """The finding if this machine fails to send to the program."""
    return CannotTell(f"The checker cannot reach your program at {host}: {error}.")


class Log:
    """The messages of a step. `changed` is set at each; `failure` is an error of a callback."""

    def __init__(self) -> None:
        self.changed = asyncio.Event()
        self.failure: Exception | None = None
        self.count = self.received_bytes = 0
        self.sent = self.came = ""
        self._began = monotonic()
        self._first: list[LoggedMessage] = []
        self._last: deque[LoggedMessage] = deque(maxlen=LOGGED_MAX)

    @property
    def messages(self) -> tuple[LoggedMessage, ...]:
        """The first and the last messages."""
        return (*self._first, *self._last)

    def add(self, sender: str, receiver: str, message: object) -> None:
        """Log a message; without a `receiver`, something that the sender does."""
        entry = LoggedMessage(round(monotonic() - self._began, 3), sender, receiver, shown(message))
        (self._first if self.count < LOGGED_MAX else self._last).append(entry)
        self.count += 1
        if receiver == PROGRAM:
            self.sent = entry.text
        elif receiver:
            self.came = entry.text
        self.changed.set()

    @contextlib.contextmanager
    def callback(self) -> Iterator[None]:
        """Keep the error of this block for the step, since asyncio would only print it."""
        try:
            yield
        except RemoteProtocolError as error:
            self.failure = self.failure or Wrong(f"Your message is invalid: {error}.")
        except Exception as error:  # noqa: BLE001
            self.failure = self.failure or error
        self.changed.set()


class Link(asyncio.Protocol):
    """A TCP connection between the program and the node `name`.

    What comes is added to `received`; a step removes what it has used. With a `reader`, its
    messages are added to `messages` instead. `handle` is called after each arrival, and may answer.
    The link `is_closed` when the program has ended its side.
    """

    def __init__(
        self,
        log: Log,
        name: str,
        reader: Reader | None = None,
        opened: Callable[[Link], object] = lambda _: None,
    ) -> None:
        self.name = name
        self.reader = reader
        self.handle: Callable[[], object] = lambda: None
        self.received = bytearray()
        self.messages: deque[object] = deque()
        self.is_closed = False
        self._log = log
        self._on_opened = opened
        self._received_bytes = 0
        self._transport: asyncio.Transport | None = None

    def send(self, data: bytes, message: object = None) -> None:
        """Send bytes; reports show `message` in their place. A closed link drops them."""
        self._log.add(self.name, PROGRAM, data if message is None else message)
        if self._transport is not None and not self._transport.is_closing():
            self._transport.write(data)

    def end_input(self) -> None:
        """End our side of the connection. The program can still answer."""
        self._log.add(self.name, "", "ends its input")
        if self._transport is not None:
            with contextlib.suppress(OSError):
                self._transport.write_eof()

    def hang_up(self) -> None:
        """Close the connection, as a node does that leaves."""
        self._log.add(self.name, "", "hangs up")
        if self._transport is not None:
            self._transport.close()

    def close(self) -> None:
        """Reset the connection. After a usual end, the system would keep the program's port."""
        if self._transport is not None:
            with contextlib.suppress(OSError):
                reset_at_close(self._transport.get_extra_info("socket"))
            self._transport.abort()

    # What asyncio calls.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """The connection is open."""
        self._transport = cast(asyncio.Transport, transport)
        self._on_opened(self)

    def data_received(self, data: bytes) -> None:
        """Log and keep what has come."""
        self._received_bytes += len(data)
        self._log.received_bytes += len(data)
        with self._log.callback():
            if self._received_bytes > RECEIVED_BYTES_MAX:
                self.close()
                raise Wrong(f"Your program sends more than {RECEIVED_BYTES_MAX:,} bytes.")
            self._store_received(data)
            self.handle()

    def _store_received(self, data: bytes) -> None:
        if self.reader is None:
            self._log.add(PROGRAM, self.name, data)
            self.received += data
            return
        try:
            for message in self.reader(data):
                self._log.add(PROGRAM, self.name, message)
                self.messages.append(message)
        except RemoteProtocolError:
            self._log.add(PROGRAM, self.name, data)
            raise

    def eof_received(self) -> bool:
        """The program has ended its side. Ours stays open until `close` resets it."""
        self._log.add(PROGRAM, "", f"closes the connection of {self.name}")
        self.is_closed = True
        return True

    def connection_lost(self, exc: Exception | None) -> None:
        """The connection has ended."""
        self.is_closed = True
        self._log.changed.set()


class Acceptor(socket.socket):
    """Takes over a bound socket. If few files are left, it accepts no call, and the step fails."""

    def __init__(self, log: Log, own: socket.socket) -> None:
        super().__init__(own.family, own.type, own.proto, own.detach())
        self._log = log
        self._is_accepting = True

    async def stop_accepting(self) -> None:
        """Wait until each accepted call has its `Link`. Without one, its socket would stay open."""
        self._is_accepting = False
        for _ in range(LINK_ROUNDS):
            await asyncio.sleep(0)

    def accept(self) -> tuple[socket.socket, object]:
        """asyncio calls this up to 100 times in a row, before any `Link` hears of a connection."""
        if not self._is_accepting:
            raise BlockingIOError
        try:
            shared_resources().need_files()
        except OSError as error:
            self._log.failure = self._log.failure or error
            self._log.changed.set()
            raise BlockingIOError from None
        return super().accept()


class Listener:
    """The TCP `port` of the node `name`. `accepted` gets each of its `links` before their bytes."""

    def __init__(self, log: Log, name: str, port: int, accepted: Callable[[Link], object]) -> None:
        self.name = name
        self.port = port
        self.links: list[Link] = []
        self.servers: list[asyncio.Server] = []
        self._log = log
        self._accepted = accepted

    def accept(self) -> Link:
        """The link for a call of the program."""
        return Link(self._log, self.name, opened=self._on_link_opened)

    def _on_link_opened(self, link: Link) -> None:
        self.links.append(link)
        self._log.add(PROGRAM, "", f"connects to {self.name}")
        with self._log.callback():
            if len(self.links) > CALLS_MAX:
                raise Wrong(f"Your program opens more than {CALLS_MAX:,} connections.")
            self._accepted(link)

    def close(self) -> None:
        """Reset all its connections."""
        for link in self.links:
            link.close()

    def stop(self) -> None:
        """Also refuse new connections, as a node does that has crashed."""
        self._log.add(self.name, "", "stops")
        for server in self.servers:
            server.close()
        self.close()


class Datagrams(asyncio.DatagramProtocol):
    """The UDP `port` of the node `name`. `received` has each datagram once, in their order."""

    def __init__(self, log: Log, name: str, own: socket.socket) -> None:
        self.name = name
        self.port: int = own.getsockname()[1]
        self.received: list[bytes] = []
        self._known: set[bytes] = set()
        self._bytes = 0
        self._log = log
        self._socket = own

    def send(self, data: bytes, address: tuple[str, int], message: object = None) -> None:
        """Send a datagram to the program; reports show `message` in its place."""
        self._log.add(self.name, PROGRAM, data if message is None else message)
        try:
            self._socket.sendto(data, address)
        except ConnectionError:
            pass  # The program has closed its port, and the step will miss its answer.
        except OSError as error:
            raise unreachable(address[0], error) from None

    def datagram_received(self, data: bytes, addr: tuple[str | object, int]) -> None:
        """Log and keep a new datagram."""
        has_room = len(self.received) < DATAGRAMS_MAX and self._bytes < RECEIVED_BYTES_MAX
        if has_room and data not in self._known:
            self._known.add(data)
            self._bytes += len(data)
            self.received.append(data)
            self._log.add(PROGRAM, self.name, data)
