"""Half a connection: a peer that has said all may still be answered."""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import AsyncIterator, Iterable
from contextlib import AsyncExitStack, asynccontextmanager

import pytest

from nonsuch.errors import RemoteProtocolError
from nonsuch.live import driver, tcp
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Listener, Network
from nonsuch.node import Close, Disconnected, Effect, Erred, Event, Received, Send
from tests.live.nodes import (
    HOST,
    LINE_BYTES_MAX,
    Courteous,
    Lines,
    Scripted,
    Texts,
    Watched,
    entered,
    keep,
    node_of,
    nothing_left,
    peer_of,
    running,
    texts_node,
)


@asynccontextmanager
async def half_closed(node: Node | Network, text: bytes) -> AsyncIterator[socket.socket]:
    """A peer that has said this, and all."""
    loop = asyncio.get_running_loop()
    with socket.socket() as peer:
        peer.setblocking(False)
        await loop.sock_connect(peer, node.addresses[0])
        await loop.sock_sendall(peer, text)
        peer.shutdown(socket.SHUT_WR)
        yield peer


async def all_from(peer: socket.socket) -> bytes:
    """What a peer hears until the node hangs up."""
    loop, data = asyncio.get_running_loop(), b""
    while more := await loop.sock_recv(peer, 2**16):
        data += more
    return data


async def test_a_client_that_has_closed_its_half_is_answered() -> None:
    core = Courteous()
    async with (
        nothing_left(),
        running(texts_node(core)) as node,
        half_closed(node, b"one\ntwo") as peer,
    ):
        assert await all_from(peer) == b"one two\n"
        assert await core.heard(Disconnected) == Disconnected(1, "answered")
    assert core.said == ["one", "two", None]


async def test_the_end_of_half_a_connection_is_read_once_though_reading_was_held_up(
    journal: Watched, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(driver, "EFFECTS_WAITING_MAX", 100)
    journal.gate.clear()
    core = Scripted(keep)
    listener = Listener(HOST, 0, Texts)
    node = Node(
        core, listeners=[listener], journal=journal, ready=lambda _: core.ready.set(), check=True
    )
    async with nothing_left(), running(node), half_closed(node, b"half") as peer:
        await entered(journal)
        async with peer_of(node) as other:
            other.say(*(str(number) for number in range(40)))
            await core.until(lambda: "39" in core.said)
            other.say("later")
            journal.gate.set()
            assert await other.ask("and more") != ""
            await core.until(lambda: "and more" in core.said)
            assert core.said.count(None) == 1
        peer.close()
        await core.heard(Disconnected, 2)


async def test_busy_clients_that_have_closed_their_halves_are_answered_though_reading_was_held_up(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(tcp, "TURN_SECONDS", 0.0)  # A turn is one message.
    lines = b"".join(b"%d\n" % number for number in range(1000))

    def deliver(events: Iterable[Event]) -> None:
        for event in events:
            if isinstance(event, Received):
                network.send(event.peer, event.message)
                if event.message == "500":
                    network.hold()
                    asyncio.get_running_loop().call_soon(network.go_on)
        network.flush()

    network = Network(deliver, {}, fail=pytest.fail)
    await network.listen(Listener(HOST, 0, Lines))
    async with AsyncExitStack() as stack:
        stack.push_async_callback(network.close, 0)
        clients = [await stack.enter_async_context(half_closed(network, lines)) for _ in range(5)]
        assert [await all_from(peer) for peer in clients] == [lines] * 5


async def test_a_long_answer_to_half_a_connection_arrives_whole() -> None:
    core, line = Courteous(answers=100), b"x" * (LINE_BYTES_MAX - 1)
    async with running(texts_node(core)) as node, half_closed(node, line) as peer:
        assert await all_from(peer) == 100 * (line + b"\n")
        assert await core.heard(Disconnected) == Disconnected(1, "answered")


async def test_an_answer_may_take_its_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tcp, "POLL_SECONDS", 0.001)
    core = Courteous(leaves=False)
    async with running(texts_node(core)) as node, half_closed(node, b"patience") as peer:
        await core.heard(Received, 2)
        async with peer_of(node) as other:
            other.say("meanwhile")
            await core.heard(Received, 3)
        await core.heard(Received, 4)
        assert core.of(Disconnected) == [], "the other one has closed no more than its half either"
        core.leaves = True
        node.deliver((Received(1, None), Received(2, None)))
        assert await all_from(peer) == b"patience\n"
        await core.heard(Disconnected, 2)


async def test_with_a_wire_that_knows_no_halves_half_an_end_is_the_end() -> None:
    core = Courteous()
    async with running(node_of(core)) as node, half_closed(node, b"one\ntwo") as peer:
        assert await all_from(peer) == b""
        assert await core.heard(Disconnected) == Disconnected(1, "it hung up")
    assert core.said == ["one"]


async def test_an_end_that_completes_garbage_is_told_and_its_sender_hung_up_on() -> None:
    core = Courteous()
    async with running(texts_node(core)) as node, half_closed(node, b"one\n!") as peer:
        assert await all_from(peer) == b""
        assert await core.heard(Disconnected) == Disconnected(1, "that is no line")
    assert core.of(Erred) == [Erred(1, RemoteProtocolError.cost, "that is no line")]


async def test_the_end_of_input_of_a_closed_client_is_ignored() -> None:
    def answer(event: Event, _now: float) -> list[Effect]:
        return [Close(event.peer, "go")] if isinstance(event, Received) else []

    core = Scripted(answer)
    async with running(texts_node(core)) as node, half_closed(node, b"one\ntwo") as peer:
        assert await all_from(peer) == b""
        assert await core.heard(Disconnected) == Disconnected(1, "go")
    assert core.said == ["one"]


async def test_half_a_connection_that_is_reset_is_noticed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tcp, "POLL_SECONDS", 0.01)
    core = Courteous(leaves=False)
    async with nothing_left(), running(texts_node(core)) as node:
        async with half_closed(node, b"one") as peer:
            await core.heard(Received, 2)
            peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        gone = await core.heard(Disconnected)
        assert isinstance(gone, Disconnected)
        assert gone.peer == 1
        assert gone.why in {"broken pipe", "connection reset by peer"}
        node.deliver((Received(1, None),))  # and an answer that is too late does no harm
    assert len(core.of(Disconnected)) == 1


async def test_an_answer_to_a_client_that_is_gone_ends_half_a_connection(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(tcp, "POLL_SECONDS", 0.01)

    def answer(event: Event, _now: float) -> list[Effect]:
        return [Send(event.peer, "are you there?")] if isinstance(event, Received) else []

    core = Scripted(answer)
    async with running(texts_node(core)) as node:
        async with half_closed(node, b"one\n"):
            pass
        gone = await core.heard(Disconnected)
    assert isinstance(gone, Disconnected)
    assert gone.peer == 1


async def test_half_a_connection_that_does_not_read_is_cut(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tcp, "HANG_UP_SECONDS", 0.1)
    core = Courteous(answers=200)
    line = b"x" * (LINE_BYTES_MAX - 1)
    async with nothing_left(), running(texts_node(core)) as node, half_closed(node, line):
        assert await core.heard(Disconnected) == Disconnected(1, "answered")


async def test_a_node_that_stops_ends_half_a_connection_too() -> None:
    core = Courteous(leaves=False)
    async with nothing_left(), running(texts_node(core)) as node, half_closed(node, b"x") as peer:
        await core.heard(Received, 2)
        node.stop()
        assert await all_from(peer) == b""
        assert await core.heard(Disconnected) == Disconnected(1, "stopping")
