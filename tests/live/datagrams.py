"""Nodes, wires and sockets for the tests of datagrams."""

from __future__ import annotations

import asyncio
import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from nonsuch.errors import RemoteProtocolError
from nonsuch.live.driver import Node
from nonsuch.live.udp import Datagrams
from nonsuch.node import LOCAL, Effect, Event, Received
from tests.helpers.ports import free_port
from tests.live.nodes import HOST, LONG_SECONDS, Scripted

LINUX = pytest.mark.skipif(sys.platform != "linux", reason="only Linux sorts datagrams by source")


class Words:
    """A wire of datagrams that are text. One that begins with `!` is no message."""

    name = "words"

    def feed(self, data: bytes) -> list[object]:
        if data.startswith(b"!"):
            raise RemoteProtocolError("that is no word")
        return [data.decode()]

    def encode(self, message: object) -> bytes:
        return message.encode() if isinstance(message, str) else b""


def node_of(core: Scripted, *peers: tuple[str, int], port: int = 0, host: str = HOST) -> Node:
    return Node(
        core,
        datagrams=Datagrams(host, port, peers, Words),
        ready=lambda _: core.ready.set(),
        check=True,
    )


@contextmanager
def sender(host: str = HOST, port: int = 0) -> Iterator[socket.socket]:
    """A socket of somebody out there."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM) as made:
        made.setblocking(False)
        made.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 2**18)  # macOS begins with 9,216.
        made.bind((host, port))
        yield made


def place(made: socket.socket) -> tuple[str, int]:
    host, port = made.getsockname()[:2]
    return str(host), int(port)


def free_place() -> tuple[str, int]:
    """An address at which no program listens yet."""
    return HOST, free_port()


async def heard_by(made: socket.socket) -> tuple[str, tuple[str, int]]:
    """The next datagram, and where it comes from."""
    loop = asyncio.get_running_loop()
    data, source = await asyncio.wait_for(loop.sock_recvfrom(made, 2**16), LONG_SECONDS / 2)
    return data.decode(), source


def order(node: Node, *effects: Effect) -> None:
    """Have a core that obeys do this."""
    node.deliver([Received(LOCAL, effects)])


def obey(event: Event, _now: float) -> list[Effect]:
    """Do what the user says."""
    if isinstance(event, Received) and event.peer == LOCAL:
        assert isinstance(event.message, tuple)
        return list(event.message)
    return []


def words_of(core: Scripted, peer: int) -> list[object]:
    received = [event for event in core.events if isinstance(event, Received)]
    return [event.message for event in received if event.peer == peer]


async def heard_from(core: Scripted, peer: int, count: int = 1) -> list[object]:
    """The words of a peer, once there are so many."""
    await core.until(lambda: len(words_of(core, peer)) >= count)
    return words_of(core, peer)
