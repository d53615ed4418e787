"""Connections: what comes in, what goes out, and peers that are slow, deaf or talk nonsense."""

from __future__ import annotations

import asyncio
import contextlib
import pickle
import random
import socket

import pytest

from nonsuch.errors import RemoteProtocolError
from nonsuch.live import tcp
from nonsuch.live.driver import Node
from nonsuch.live.sockets import connections
from nonsuch.live.tcp import Listener
from nonsuch.networks.peer.dialects.pickle import PickleServerWire
from nonsuch.networks.peer.dialects.text import TextServerWire
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.networks.race.wire import KeeperWire
from nonsuch.node import (
    Close,
    Connected,
    Disconnected,
    Effect,
    Erred,
    Event,
    Received,
    Send,
    Started,
    Stopping,
)
from tests.live.nodes import (
    HOST,
    LINE_BYTES_MAX,
    Flooding,
    Lines,
    Scripted,
    be_deaf,
    echo,
    node_of,
    peer_of,
    running,
)


async def test_a_peer_comes_speaks_and_goes() -> None:
    core = Scripted(echo)
    async with running(node_of(core)) as node:
        assert core.events == [Started(())]
        async with peer_of(node) as peer:
            assert await peer.ask("one") == "one"
            peer.say("two", "three")
            assert [await peer.hear(), await peer.hear()] == ["two", "three"]
        gone = await core.heard(Disconnected)
    came = core.events[1]
    assert isinstance(came, Connected)
    assert (came.peer, came.wire) == (1, "lines")
    assert came.address.startswith(f"{HOST}:")
    assert core.events[2:5] == [Received(1, "one"), Received(1, "two"), Received(1, "three")]
    assert gone == Disconnected(1, "it hung up")
    assert core.events[-1] == Stopping()


async def test_numbers_of_peers_are_never_used_twice() -> None:
    core = Scripted(echo)
    async with running(node_of(core)) as node:
        for number in range(1, 6):
            async with peer_of(node) as peer:
                assert await peer.ask("x") == "x"
            assert await core.heard(Disconnected, number) == Disconnected(number, "it hung up")


async def test_messages_to_a_closed_connection_or_unknown_to_the_wire_are_dropped() -> None:
    def answer(event: Event, _now: float) -> list[Effect]:
        if not isinstance(event, Received):
            return []
        return [Send(0, "x"), Send(99, "x"), Send(event.peer, 5), Send(event.peer, "heard")]

    async with running(node_of(Scripted(answer))) as node, peer_of(node) as peer:
        assert await peer.ask("x") == "heard"


async def test_a_peer_is_told_why_before_it_is_hung_up_on() -> None:
    def answer(event: Event, _now: float) -> list[Effect]:
        if not isinstance(event, Received):
            return []
        said = [Send(event.peer, "word " * 1000), Send(event.peer, "go"), Send(event.peer, "now")]
        return [*said, Close(event.peer, "enough"), Send(event.peer, "too late")]

    core = Scripted(answer)
    async with running(node_of(core)) as node, peer_of(node) as peer:
        peer.say("x")
        assert (await peer.hear()).startswith("word")
        assert [await peer.hear() for _ in range(3)] == ["go", "now", ""]
        assert await core.heard(Disconnected) == Disconnected(1, "enough")


async def test_slow_peers_a_byte_at_a_time_beside_a_fast_one() -> None:
    core = Scripted(echo)
    async with (
        running(node_of(core)) as node,
        peer_of(node) as slow,
        peer_of(node) as slower,
        peer_of(node) as fast,
    ):
        for number, byte in enumerate(b"slow and steady"):
            slow.send(bytes([byte]))
            slower.send(bytes([byte ^ 1]))
            assert await fast.ask(f"{number}") == f"{number}"
        slow.send(b"\n")
        slower.send(b"\n")
        assert await slow.hear() == "slow and steady"
        assert await slower.hear() == bytes(byte ^ 1 for byte in b"slow and steady").decode()


@pytest.mark.slow
async def test_each_peer_gets_its_turn_however_much_another_has_said(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(tcp, "TURN_SECONDS", 0.0)  # A turn is one message.
    core = Scripted(echo)
    lines = [f"{number}" for number in range(2000)]
    async with running(node_of(core)) as node, peer_of(node) as calm:
        async with peer_of(node) as busy:
            assert await calm.ask("before") == await busy.ask("before")
            busy.say(*lines)
            calm.say("now")
            assert await calm.hear() == "now"
            assert len(core.said) < 100
        gone = await core.heard(Disconnected)  # It has hung up, and all that it said counts.
        assert [event.message for event in core.of(Received) if event.peer == gone.peer][
            1:
        ] == lines
        assert core.events[-1] == gone


async def test_a_calm_peer_does_not_wait_for_a_turn_of_each_busy_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(tcp, "TURN_SECONDS", 0.0)  # A turn is one message.
    core = Scripted(echo)
    async with running(node_of(core)) as node, contextlib.AsyncExitStack() as stack:
        calm, *busy = [await stack.enter_async_context(peer_of(node)) for _ in range(51)]
        for peer in busy:
            peer.say(*["more"] * 1000)
        await core.heard(Received, 51)
        before = len(core.said)
        assert await calm.ask("now") == "now"
        assert len(core.said) - before < 2 * len(busy)


async def test_garbage_is_reported_and_ends_only_the_connection_of_its_sender() -> None:
    core = Scripted(echo)
    async with running(node_of(core)) as node, peer_of(node) as good, peer_of(node) as bad:
        assert await good.ask("before") == "before"
        assert await bad.ask("before") == "before"
        bad.say("!garbage", "and more of it")
        assert await bad.hear() == ""
        gone = await core.heard(Disconnected)
        assert isinstance(gone, Disconnected)
        assert await good.ask("after") == "after"
    assert gone.why == "that is no line"
    erred = [event for event in core.events if isinstance(event, Erred)]
    assert erred == [Erred(gone.peer, RemoteProtocolError.cost, "that is no line")]
    assert core.events.index(erred[0]) < core.events.index(gone)
    assert core.said == ["before", "before", "after"]


async def test_a_peer_that_does_not_read_is_disconnected_and_the_others_are_not() -> None:
    core = Flooding()
    async with running(node_of(core)) as node, peer_of(node) as good:
        assert await good.ask("before") == "before"
        gone = await be_deaf(node, core)
        assert gone == Disconnected(2, "it does not read what it is sent")
        assert await good.ask("after") == "after"


async def test_a_peer_that_does_not_read_is_cut_in_the_middle_of_what_it_would_be_told() -> None:
    """Whatever a core says at once: no more is kept than the peer may leave unread."""
    encoded: list[int] = []

    class Counted(Lines):
        def encode(self, message: object) -> bytes:
            encoded.append(1)
            return super().encode(message)

    def answer(event: Event, _now: float) -> list[Effect]:
        return [Send(event.peer, line)] * 10 if isinstance(event, Received) else []

    core, line = Scripted(answer), "x" * LINE_BYTES_MAX
    node = Node(core, listeners=[Listener(HOST, 0, Counted)], ready=lambda _: core.ready.set())
    async with running(node):
        with socket.socket() as deaf:
            deaf.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            deaf.connect(node.addresses[0])
            deaf.sendall(b"x\n" * 100)
            gone = await core.heard(Disconnected)
    assert gone == Disconnected(1, "it does not read what it is sent")
    # The system keeps some megabytes of its own.
    assert len(encoded) < 300, "of a thousand"


async def test_a_peer_that_reads_is_sent_more_than_it_may_leave_unread() -> None:
    core = Scripted(echo)
    line = "x" * (LINE_BYTES_MAX - 1)
    async with running(node_of(core)) as node, peer_of(node) as peer:
        for _ in range(4 * connections.WRITE_BYTES_MAX // LINE_BYTES_MAX):
            peer.say(line)
            assert await peer.hear_exactly(LINE_BYTES_MAX) == f"{line}\n".encode()
        assert not core.of(Disconnected)


async def test_a_closed_peer_that_does_not_read_the_reason_is_disconnected(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(tcp, "HANG_UP_SECONDS", 0.1)
    kept: list[int] = []

    def answer(event: Event, _now: float) -> list[Effect]:
        if not isinstance(event, Received):
            return []
        kept.append(event.peer)
        # Little enough not to be cut for, and too much for a socket that nobody reads.
        return [*[Send(event.peer, "x" * LINE_BYTES_MAX)] * 15, Close(event.peer, "go")]

    core = Scripted(answer)
    async with running(node_of(core)) as node:
        with socket.socket() as deaf:
            deaf.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            deaf.connect(node.addresses[0])
            deaf.sendall(b"x\n")
            assert await core.heard(Disconnected) == Disconnected(1, "go")
    assert kept == [1]


async def test_a_browser_is_told_which_service_has_the_port() -> None:
    core = Scripted()
    listener = Listener(HOST, 0, lambda: PoolWire(accepts_puzzles=True))
    async with running(Node(core, listeners=[listener], ready=lambda _: core.ready.set())) as node:
        reader, writer = await asyncio.open_connection(*node.addresses[0])
        writer.write(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")
        page = await reader.read()
        writer.close()
    assert page.startswith(b"HTTP/1.0 400 Bad Request\r\n")
    assert page.endswith(b"\r\n\r\na pool listens here: this client speaks HTTP\n")


async def answer_of(core, wire, request: bytes) -> bytes:
    """All that a node sends to a caller which sends this and waits, as `nc` does."""
    ready = asyncio.Event()
    node = Node(core, listeners=[Listener(HOST, 0, wire)], ready=lambda _: ready.set())
    serving = asyncio.ensure_future(node.run())
    await ready.wait()
    reader, writer = await asyncio.open_connection(*node.addresses[0])
    writer.write(request)
    answer = await reader.read()
    writer.close()
    node.stop()
    await serving
    return answer


def a_peer():
    return Peer(PeerSettings(mines=False), random.Random(0), 0.0), lambda: PeerWire(dialled=False)


@pytest.mark.parametrize(
    "typed", ["pb", "pb\n", "h", "gp\r\n", "up|5", "cc\n", "tx|abcd1234|café\n", "tx abcd1234 x\n"]
)
async def test_a_peer_answers_a_typed_request_with_one_line_that_names_the_option(typed) -> None:
    assert await answer_of(*a_peer(), typed.encode()) == (
        b"a peer listens here: it does not read plain text; start it with --dialect text,"
        b" or use nonsuch ask\n"
    )


async def test_a_peer_names_the_option_for_a_caller_that_sends_pickles() -> None:
    assert b"--dialect pickle" in await answer_of(*a_peer(), pickle.dumps("hb", 4))


@pytest.mark.parametrize(
    ("wire", "typed", "advice"),
    [
        (PickleServerWire, b"pb\n", b"--dialect text, or use nonsuch ask with --dialect pickle\n"),
        (TextServerWire, b"tx abcd1234 x\n", b"tx|SENDER|CONTENT, pb, hb, gp, up|PROOF and cc\n"),
        (lambda: PoolWire(accepts_puzzles=True), b"status\n", b"or nonsuch status\n"),
        (lambda: KeeperWire(dialled=False), b"hello\n", b"to the port of a node\n"),
    ],
)
async def test_other_servers_answer_typed_text_with_a_line_too(wire, typed, advice) -> None:
    assert (await answer_of(Scripted(), wire, typed)).endswith(advice)


async def test_several_listeners() -> None:
    core = Scripted(echo)
    listeners = [Listener(HOST, 0, Lines) for _ in range(3)]
    node = Node(core, listeners=listeners, ready=lambda _: core.ready.set())
    async with running(node):
        assert len({port for _, port in node.addresses}) == 3
        for _, port in node.addresses:
            reader, writer = await asyncio.open_connection(HOST, port)
            await close(reader, writer)


async def close(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.write(b"x\n")
    assert await reader.readline() == b"x\n"
    writer.close()
    await writer.wait_closed()
