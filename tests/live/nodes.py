"""Nodes, cores and peers for the tests of the driver: what several of them share."""

from __future__ import annotations

import asyncio
import gc
import socket
import ssl
import sys
import threading
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, asynccontextmanager, contextmanager, suppress
from pathlib import Path
from typing import cast

import msgspec
import pytest

from nonsuch.errors import RemoteProtocolError
from nonsuch.live.driver import Node
from nonsuch.live.journal import Journal
from nonsuch.live.tcp import Address, Listener
from nonsuch.node import Close, Dial, Disconnected, Effect, Event, Persist, Received, Send, Started
from nonsuch.work import presets

HOST = "127.0.0.1"


LINE_BYTES_MAX = 2**16


LONG_SECONDS = 60.0
"""Longer than any test may take."""


class Lines:
    """A wire of lines of text. One that begins with `!` is no message."""

    name = "lines"

    def __init__(self) -> None:
        self._rest = b""

    def feed(self, data: bytes) -> list[object]:
        *lines, self._rest = (self._rest + data).split(b"\n")
        if len(self._rest) > LINE_BYTES_MAX or any(line.startswith(b"!") for line in lines):
            raise RemoteProtocolError("that is no line")
        return [line.decode() for line in lines]

    def encode(self, message: object) -> bytes:
        return f"{message}\n".encode() if isinstance(message, str) else b""


Answer = Callable[[Event, float], list[Effect]]


def nothing(_event: Event, _now: float) -> list[Effect]:
    return []


def echo(event: Event, _now: float) -> list[Effect]:
    return [Send(event.peer, event.message)] if isinstance(event, Received) else []


class Scripted:
    """A core that answers by a function, remembers its events and can be waited for."""

    def __init__(self, answer: Answer = nothing) -> None:
        self.answer = answer
        self.events: list[Event] = []
        self.wake_at: float | None = None
        self.ready = asyncio.Event()
        self._news = asyncio.Event()

    def handle(self, event: Event, now: float) -> list[Effect]:
        self.events.append(event)
        self._news.set()
        return self.answer(event, now)

    def deadline(self) -> float | None:
        return self.wake_at

    async def until(self, come: Callable[[], bool]) -> None:
        """Wait, event by event."""
        while not come():
            self._news.clear()
            await self._news.wait()

    async def heard(self, kind: type[Event], count: int = 1) -> Event:
        """Wait for so many events of a kind; return the last of them."""
        await self.until(lambda: len(self.of(kind)) >= count)
        return self.of(kind)[count - 1]

    def of(self, kind: type[Event]) -> list[Event]:
        return [event for event in self.events if isinstance(event, kind)]

    @property
    def said(self) -> list[object]:
        return [event.message for event in self.events if isinstance(event, Received)]


def node_of(
    core: Scripted,
    *,
    listen: bool = True,
    port: int = 0,
    dial: Address | Mapping[str, Address] | None = None,
    journal: Journal | None = None,
    observe: Callable[[object], None] | None = None,
    local: Callable[[object], None] | None = None,
    tls: ssl.SSLContext | None = None,
) -> Node:
    return Node(
        core,
        listeners=[Listener(HOST, port, Lines, tls)] if listen else [],
        dial=dial,
        journal=journal,
        threads=1,
        observe=observe,
        local=local,
        ready=lambda _: core.ready.set(),
        check=True,
    )


@asynccontextmanager
async def running(node: Node) -> AsyncIterator[Node]:
    """The node from when peers can come to when it has stopped, well."""
    assert isinstance(node.core, Scripted)
    async with asyncio.timeout(LONG_SECONDS / 2):
        task = asyncio.create_task(node.run())
        ready = asyncio.create_task(node.core.ready.wait())
        await asyncio.wait([task, ready], return_when=asyncio.FIRST_COMPLETED)
        ready.cancel()
        await asyncio.wait([ready])
        try:
            yield node
        finally:
            node.stop()
            await task


class Peer:
    """A connection to a node, from outside."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self._writer = writer

    def say(self, *lines: str) -> None:
        self.send("".join(f"{line}\n" for line in lines).encode())

    def send(self, data: bytes) -> None:
        self._writer.write(data)

    async def hear(self) -> str:
        """The next line; empty where the node hung up."""
        return (await self._reader.readline()).decode().rstrip("\n")

    def pause(self) -> None:
        """Read no more."""
        self._transport.pause_reading()

    def resume(self) -> None:
        """Read again, if only to notice the end."""
        self._transport.resume_reading()

    @property
    def _transport(self) -> asyncio.Transport:
        # uvloop's has all methods of asyncio's, and is no subclass of it.
        return cast(asyncio.Transport, self._writer.transport)

    async def hear_exactly(self, count: int) -> bytes:
        """So many bytes: `hear` is for short lines."""
        return await self._reader.readexactly(count)

    async def ask(self, line: str) -> str:
        self.say(line)
        return await self.hear()


@asynccontextmanager
async def peer_of(node: Node, tls: ssl.SSLContext | None = None) -> AsyncIterator[Peer]:
    host, port = node.addresses[0]
    reader, writer = await asyncio.open_connection(host, port, ssl=tls)
    try:
        yield Peer(reader, writer)
    finally:
        writer.close()
        with suppress(ConnectionError, ssl.SSLError):  # The node may be faster.
            await writer.wait_closed()


class Flooding(Scripted):
    """Echoes, and floods one peer with a quarter of what it may leave unread at a time."""

    def __init__(self) -> None:
        super().__init__(self.on_event)
        self.flooded = 0

    def on_event(self, event: Event, now: float) -> list[Effect]:
        match event:
            case Received(peer=peer, message="flood me"):
                self.flooded = peer
            case Received(peer=peer, message=message):
                return [Send(peer, message)]
            case Disconnected(peer=peer) if peer == self.flooded:
                self.flooded = 0
            case _:
                pass
        self.wake_at = now if self.flooded else None
        return [Send(self.flooded, "x" * LINE_BYTES_MAX)] * 4


async def be_deaf(node: Node, core: Flooding, tls: ssl.SSLContext | None = None) -> Event:
    """The system keeps some megabytes for a peer that does not read, and the node one."""
    async with peer_of(node, tls) as deaf:
        assert await deaf.ask("before") == "before"
        deaf.pause()
        deaf.say("flood me")
        count = len(core.of(Disconnected)) + 1
        gone = await core.heard(Disconnected, count)
        deaf.resume()
        return gone


def calling(event: Event, _now: float) -> list[Effect]:
    """Call at once, and once more when that came to nothing."""
    return [Dial()] if isinstance(event, Started) else []


def decode(body: bytes) -> object:
    return msgspec.msgpack.decode(body)


class Watched(Journal):
    """A journal that tells what it has done, and can be held up while it does it."""

    def __init__(self, path: Path) -> None:
        super().__init__(path, msgspec.msgpack.encode, decode)
        self.commits = 0
        self.on_disk: list[object] = []
        self.entered = threading.Event()
        self.gate = threading.Event()
        self.gate.set()

    def commit(self, effects: Iterable[Persist]) -> None:
        records = list(effects)
        self.commits += 1
        self.entered.set()
        assert self.gate.wait(LONG_SECONDS)
        super().commit(records)
        self.on_disk += [effect.record for effect in records]


def left_in(journal: Journal) -> list[object]:
    """What another life finds."""
    again = Journal(journal.path, msgspec.msgpack.encode, decode)
    records = list(again.read())
    again.close()
    return records


def keep(event: Event, _now: float) -> list[Effect]:
    """Have each word on disk before it is confirmed; words that end in `?` need not be."""
    if not isinstance(event, Received):
        return []
    confirmed = Send(event.peer, f"kept {event.message}")
    if str(event.message).endswith("?"):
        return [confirmed]
    return [Send(event.peer, f"got {event.message}"), Persist("words", event.message), confirmed]


async def entered(journal: Watched) -> None:
    """Wait until a commit is under way."""
    await asyncio.to_thread(journal.entered.wait, LONG_SECONDS)


PUZZLE = presets.plain(b"driven ")


class Texts(Lines):
    """A wire on which the last line needs no end, and the end is a message: None."""

    def end(self) -> list[object]:
        if self._rest.startswith(b"!"):
            raise RemoteProtocolError("that is no line")
        return [*([self._rest.decode()] if self._rest else []), None]


class Courteous(Scripted):
    """Answers all that a peer has said once it has said all, and closes at `leave`."""

    def __init__(self, answers: int = 1, *, leaves: bool = True) -> None:
        super().__init__(self.on_event)
        self.answers = answers
        self.leaves = leaves

    def on_event(self, event: Event, _now: float) -> list[Effect]:
        if not isinstance(event, Received) or event.message is not None:
            return []
        return self.leave(event.peer) if self.leaves else []

    def leave(self, peer: int) -> list[Effect]:
        heard = [each for each in self.of(Received) if isinstance(each, Received)]
        words = " ".join(str(each.message) for each in heard if each.peer == peer and each.message)
        return [*[Send(peer, words)] * self.answers, Close(peer, "answered")]


def texts_node(core: Scripted, tls: ssl.SSLContext | None = None) -> Node:
    listener = Listener(HOST, 0, Texts, tls, write_bytes_max=2**24)
    return Node(core, listeners=[listener], ready=lambda _: core.ready.set(), check=True)


def sockets() -> set[str]:
    """Sockets that this process has open, by their numbers in the system."""
    if sys.platform == "win32":
        made = (each for each in gc.get_objects() if type(each) is socket.socket)
        return {str(each.fileno()) for each in made if each.fileno() >= 0}
    folder = Path("/proc/self/fd")
    if not folder.exists():
        pytest.skip("sockets cannot be counted here")
    found = set()
    for entry in folder.iterdir():
        with suppress(FileNotFoundError):  # One of them was the folder itself.
            found.add(str(entry.readlink()))
    return {each for each in found if each.startswith("socket:")}


def threads() -> set[threading.Thread]:
    """Threads of ours; one that compiles may take its time."""
    return {
        each
        for each in threading.enumerate()
        if each.name.startswith("nonsuch") and each.name != "nonsuch-compile"
    }


@asynccontextmanager
async def nothing_left() -> AsyncIterator[None]:
    """Check that no task, thread or socket is new at the end. Those of earlier tests may end."""
    tasks, known, before = asyncio.all_tasks(), threads(), sockets()
    yield
    assert asyncio.all_tasks() == tasks
    assert threads() <= known
    # Transports close their sockets in the next round of the loop.
    for _ in range(10):
        await asyncio.sleep(0)
    assert sockets() <= before


@contextmanager
def deaf_socket() -> Iterator[socket.socket]:
    """A socket whose callers are neither accepted nor refused.

    On macOS it is only bound. On other systems it listens, and its queue is full.
    """
    with socket.socket() as deaf, ExitStack() as callers:
        deaf.bind((HOST, 0))
        if sys.platform != "darwin":
            deaf.listen(0)
            for _ in range(3):
                caller = callers.enter_context(socket.socket())
                caller.setblocking(False)
                caller.connect_ex(deaf.getsockname())
        yield deaf
