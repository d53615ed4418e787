"""TLS: handshakes that succeed, fail, never finish or come in crowds."""

from __future__ import annotations

import asyncio
import gc
import os
import shutil
import socket
import ssl
import struct
import subprocess
import time
import tracemalloc
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from nonsuch.extras.bitcoin.bitcoind.interface import NodeWrong
from nonsuch.extras.bitcoin.bitcoind.rpc_client import RpcNode
from nonsuch.live import tcp
from nonsuch.live.driver import Node
from nonsuch.live.sockets import handshakes
from nonsuch.live.tcp import Address, Connection
from nonsuch.node import (
    Close,
    Connected,
    Dial,
    Disconnected,
    Effect,
    Event,
    Finish,
    Received,
    Send,
    Started,
)
from nonsuch.protocols.service_detection import TLS_ALERT
from tests.live.nodes import (
    HOST,
    LONG_SECONDS,
    Courteous,
    Flooding,
    Lines,
    Scripted,
    be_deaf,
    calling,
    echo,
    node_of,
    nothing_left,
    peer_of,
    running,
    texts_node,
)


@pytest.fixture(scope="module")
def certificate(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Path]:
    """A certificate for this host, signed by itself, and its key."""
    openssl = shutil.which("openssl")
    if openssl is None:
        pytest.skip("there is no openssl command here")
    folder = tmp_path_factory.mktemp("tls")
    certificate, key = folder / "certificate.pem", folder / "key.pem"
    command = [openssl, "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"]
    command += ["-nodes", "-days", "2", "-subj", "/CN=localhost", "-keyout", str(key)]
    command += ["-addext", f"subjectAltName=IP:{HOST},DNS:localhost", "-out", str(certificate)]
    command += ["-config", os.devnull] * (os.name == "nt")  # Its usual file may be missing there.
    made = subprocess.run(command, capture_output=True, text=True, check=False)
    if made.returncode:
        pytest.skip(f"this openssl makes no such certificate: {made.stderr}")
    return certificate, key


def server_side(certificate: tuple[Path, Path]) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*certificate)
    return context


def client_side(certificate: tuple[Path, Path]) -> ssl.SSLContext:
    return ssl.create_default_context(cafile=str(certificate[0]))


async def test_nodes_talk_over_tls(certificate: tuple[Path, Path]) -> None:
    def ask(event: Event, _now: float) -> list[Effect]:
        match event:
            case Started():
                return [Dial()]
            case Connected(peer=peer):
                return [Send(peer, "x" * 50_000), Send(peer, "secret")]
            case Received(message="secret"):
                return [Finish()]
            case _:
                return []

    async with nothing_left():
        server = Scripted(echo)
        async with running(node_of(server, tls=server_side(certificate))) as node:
            core = Scripted(ask)
            address = Address(*node.addresses[0], Lines, client_side(certificate))
            async with asyncio.timeout(LONG_SECONDS / 2):
                await node_of(core, listen=False, dial=address).run()
            assert core.said == ["x" * 50_000, "secret"]
            gone = await server.heard(Disconnected)
            assert isinstance(gone, Disconnected)
            assert gone.peer == 1


async def test_a_call_fails_if_the_certificate_is_not_trusted(
    certificate: tuple[Path, Path],
) -> None:
    """For a node that needs this one server it is the end: trying again would not help."""
    server = Scripted(echo)
    async with running(node_of(server, tls=server_side(certificate))) as node:
        address = Address(*node.addresses[0], Lines, ssl.create_default_context())
        core = Scripted(lambda event, _: [Dial("it")] if isinstance(event, Started) else [])
        async with running(node_of(core, listen=False, dial={"it": address})):
            gone = await core.heard(Disconnected)
        assert isinstance(gone, Disconnected)
        assert gone.peer == 0
        assert "a certificate that is not trusted here" in gone.why
        with pytest.raises(LocalError, match="--tls-ca"):
            await node_of(Scripted(calling), listen=False, dial=address).run()
        with pytest.raises(NodeWrong, match=r"certificate of .* is not trusted here .*: add it to"):
            await RpcNode.connect(f"https://{HOST}:{node.addresses[0][1]}")
    assert server.of(Connected) == []


async def test_over_tls_garbage_and_deaf_peers_end_alone(certificate: tuple[Path, Path]) -> None:
    core, tls = Flooding(), client_side(certificate)
    async with (
        running(node_of(core, tls=server_side(certificate))) as node,
        peer_of(node, tls) as good,
        peer_of(node, tls) as bad,
    ):
        assert await good.ask("before") == "before"
        assert await bad.ask("before") == "before"
        bad.say("!")
        assert await bad.hear() == ""
        assert await core.heard(Disconnected) == Disconnected(2, "that is no line")
        # One that speaks no TLS at all is never a peer.
        reader, writer = await asyncio.open_connection(*node.addresses[0])
        writer.write(b"GET / HTTP/1.1\r\n\r\n")
        assert b"\n" not in await reader.read()
        writer.close()
        await writer.wait_closed()
        gone = await be_deaf(node, core, tls)
        assert gone == Disconnected(3, "it does not read what it is sent")
        assert await good.ask("after") == "after"
    assert len(core.of(Connected)) == 3


class Client:
    """A client that can close its half, and send a part of a record."""

    def __init__(self, peer: socket.socket, tls: ssl.SSLContext) -> None:
        self._peer = peer
        self._came, self._goes = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = tls.wrap_bio(self._came, self._goes, server_hostname=HOST)

    async def _done[T](self, call: Callable[[], T]) -> T:
        """Repeat this call until it needs no more bytes of the node."""
        while True:
            with suppress(ssl.SSLWantReadError):
                return call()
            await self.send(self._goes.read())
            if not self._came.write(await asyncio.get_running_loop().sock_recv(self._peer, 2**16)):
                self._came.write_eof()

    async def connect(self, node: Node) -> None:
        self._peer.setblocking(False)
        await asyncio.get_running_loop().sock_connect(self._peer, node.addresses[0])
        await self._done(self._tls.do_handshake)

    def record(self, data: bytes) -> bytes:
        """What to send for this data."""
        self._tls.write(data)
        return self._goes.read()

    def end(self) -> bytes:
        """What to send to close this half."""
        with suppress(ssl.SSLWantReadError):
            self._tls.unwrap()
        return self._goes.read()

    async def send(self, data: bytes) -> None:
        if data:
            await asyncio.get_running_loop().sock_sendall(self._peer, data)

    async def all(self) -> bytes:
        """What the client hears until the node closes its half too."""
        heard = b""
        with suppress(ssl.SSLZeroReturnError, ssl.SSLEOFError):
            while more := await self._done(self._tls.read):
                heard += more
        return heard


@pytest.mark.parametrize("fin", [False, True])
async def test_a_client_that_closes_its_half_gets_all_answers(
    certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch, fin: bool
) -> None:
    """Some programs close TCP's half too, and others only that of TLS."""
    monkeypatch.setattr(tcp, "TURN_SECONDS", 0.0)  # A turn is one message.
    lines = b"".join(b"%d\n" % number for number in range(5000))
    with socket.socket() as peer:
        async with running(node_of(Scripted(echo), tls=server_side(certificate))) as node:
            client = Client(peer, client_side(certificate))
            await client.connect(node)
            await client.send(client.record(lines) + client.end())
            if fin:
                peer.shutdown(socket.SHUT_WR)
            assert await client.all() == lines


async def test_a_busy_client_that_the_node_closes_is_gone_when_it_closes_too(
    certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tcp, "TURN_SECONDS", 0.0)  # A turn is one message.
    core = Scripted(lambda event, _: [Close(event.peer, "go")] if event == last else [])
    last = Received(1, "last")
    with socket.socket() as peer:
        async with running(node_of(core, tls=server_side(certificate))) as node:
            client = Client(peer, client_side(certificate))
            await client.connect(node)
            await client.send(client.record(b"more\n" * 1000 + b"last\n"))
            await core.heard(Received)
            more = client.record(b"more\n" * 1000)
            await client.send(more[:-1])
            assert await client.all() == b""
            with suppress(ConnectionError):  # The node may be faster.
                await client.send(more[-1:] + client.end())
            assert await core.heard(Disconnected) == Disconnected(1, "go")


@pytest.mark.slow
async def test_connections_that_have_ended_leave_nothing_to_the_collector(
    certificate: tuple[Path, Path],
) -> None:
    """Each holds OpenSSL's buffers, and collections are rare."""
    core, tls = Scripted(echo), client_side(certificate)
    async with running(node_of(core, tls=server_side(certificate))) as node:
        gc.collect()
        gc.disable()
        try:
            for _ in range(5):
                async with peer_of(node, tls) as peer:
                    assert await peer.ask("here") == "here"
            await core.heard(Disconnected, 5)
            await asyncio.sleep(0)  # The call that told of the last one returns.
            assert not any(isinstance(each, Connection) for each in gc.get_objects())
        finally:
            gc.enable()


class Silent:
    """Connections to a node of which not a word comes, as many as it lets stand at once."""

    def __init__(self, node: Node, count: int) -> None:
        self._address = node.addresses[0]
        self._count = count
        self.peers: list[socket.socket] = []

    def come(self) -> socket.socket:
        """One more."""
        peer = socket.create_connection(self._address)
        peer.setblocking(False)
        self.peers.append(peer)
        return peer

    def __enter__(self) -> Silent:
        for _ in range(self._count):
            self.come()
        return self

    def __exit__(self, *_: object) -> None:
        for peer in self.peers:
            peer.close()


async def is_closed(peer: socket.socket) -> bool:
    """Wait for the end of a connection, and for nothing else."""
    with suppress(ConnectionResetError):
        return await asyncio.get_running_loop().sock_recv(peer, 1) == b""
    return True


def is_open(peer: socket.socket) -> bool:
    with suppress(BlockingIOError):
        peer.recv(1)
        return False
    return True


async def is_let_in(node: Node, tls: ssl.SSLContext) -> None:
    """Come again until the node answers: it does not tell when there is room again."""
    answer = ""
    while answer != "here":
        with suppress(OSError):
            async with peer_of(node, tls) as peer:
                answer = await peer.ask("here")
        await asyncio.sleep(0.01)


SOME = 3
"""Callers, and handshakes at once, here."""


@pytest.fixture
def few_handshakes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(handshakes, "PENDING_MAX", SOME)
    monkeypatch.setattr(handshakes, "HANDSHAKES_MAX", SOME)
    monkeypatch.setattr(handshakes, "HANDSHAKE_SECONDS", 60.0)


@pytest.mark.usefixtures("few_handshakes")
async def test_a_connection_above_the_limit_of_callers_is_closed_at_once(
    certificate: tuple[Path, Path],
) -> None:
    core, tls = Scripted(echo), client_side(certificate)
    async with nothing_left(), running(node_of(core, tls=server_side(certificate))) as node:
        with Silent(node, SOME) as silent:
            for _ in range(5 * SOME):
                assert await is_closed(silent.come())
            with pytest.raises((ConnectionError, ssl.SSLError)):
                async with peer_of(node, tls):
                    pass
            assert all(is_open(peer) for peer in silent.peers[:SOME])
            assert not core.of(Connected)
            silent.peers[0].close()
            await is_let_in(node, tls)
            # One whose handshake is done takes nobody's place.
            async with peer_of(node, tls) as one:
                assert await one.ask("here") == "here"
                await is_let_in(node, tls)
                assert await one.ask("still here") == "still here"
            assert all(is_open(peer) for peer in silent.peers[1:SOME])


@pytest.mark.usefixtures("few_handshakes")
async def test_a_handshake_that_is_too_slow_makes_room_for_a_new_one(
    certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(handshakes, "HANDSHAKE_SECONDS", 0.0)
    core, tls = Scripted(echo), client_side(certificate)
    async with nothing_left(), running(node_of(core, tls=server_side(certificate))) as node:
        with Silent(node, SOME) as silent:
            async with peer_of(node, tls) as one:
                assert await one.ask("here") == "here"
                assert await is_closed(silent.peers[0])
                assert all(is_open(peer) for peer in silent.peers[1:])


@pytest.mark.usefixtures("few_handshakes")
@pytest.mark.parametrize("words", [b"", b"\x16\x03\x01\x02\x00\x01", b"GET / HTTP/1.1\r\n\r\n"])
async def test_unfinished_handshakes_make_room_in_time(
    certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch, words: bytes
) -> None:
    monkeypatch.setattr(handshakes, "DIAL_SECONDS", 0.5)
    core, tls = Scripted(echo), client_side(certificate)
    async with nothing_left(), running(node_of(core, tls=server_side(certificate))) as node:
        with Silent(node, SOME) as silent:
            for peer in silent.peers:
                peer.sendall(words)
            await is_let_in(node, tls)
            for peer in silent.peers:
                while not await is_closed(peer):
                    pass  # It was told what is wrong.
    assert len(core.of(Connected)) == 1


@pytest.mark.usefixtures("few_handshakes")
async def test_reset_handshakes_make_room(certificate: tuple[Path, Path]) -> None:
    tls = client_side(certificate)
    async with (
        nothing_left(),
        running(node_of(Scripted(echo), tls=server_side(certificate))) as node,
    ):
        for _ in range(5):
            with Silent(node, SOME) as silent:
                for peer in silent.peers:
                    peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        await is_let_in(node, tls)


def client_hello() -> bytes:
    sent = ssl.MemoryBIO()
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    with suppress(ssl.SSLWantReadError):
        tls.wrap_bio(ssl.MemoryBIO(), sent, server_hostname=HOST).do_handshake()
    return sent.read()


def count_handshakes(monkeypatch: pytest.MonkeyPatch, tls: ssl.SSLContext) -> list[None]:
    """A list that grows with each handshake that begins with these settings."""
    begun: list[None] = []
    wrap = tls.wrap_bio
    monkeypatch.setattr(tls, "wrap_bio", lambda *a, **k: begun.append(None) or wrap(*a, **k))
    return begun


async def until(has_come: Callable[[], bool]) -> None:
    while not has_come():  # noqa: ASYNC110  # The node has no event for this.
        await asyncio.sleep(0.01)


async def is_answered(node: Node, tls: ssl.SSLContext) -> bool:
    """One call, without a second attempt."""
    async with peer_of(node, tls) as peer:
        return await peer.ask("here") == "here"


async def test_a_crowd_waits_for_its_handshakes_and_no_call_fails(
    certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(handshakes, "HANDSHAKES_MAX", SOME)
    monkeypatch.setattr(handshakes, "HANDSHAKE_SECONDS", LONG_SECONDS)
    core, tls = Scripted(echo), client_side(certificate)
    async with nothing_left(), running(node_of(core, tls=server_side(certificate))) as node:
        assert all(await asyncio.gather(*(is_answered(node, tls) for _ in range(8 * SOME))))


@pytest.mark.slow
async def test_a_node_that_is_the_slow_side_closes_no_handshake(
    certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    """The node stands still for longer than both limits, and another caller waits for room."""
    monkeypatch.setattr(handshakes, "HANDSHAKES_MAX", 1)
    monkeypatch.setattr(handshakes, "DIAL_SECONDS", 1.0)
    pauses, settings, tls = [1.2], server_side(certificate), client_side(certificate)
    settings.sni_callback = lambda *_: time.sleep(pauses.pop()) if pauses else None
    async with running(node_of(Scripted(echo), tls=settings)) as node:
        assert all(await asyncio.gather(is_answered(node, tls), is_answered(node, tls)))
    assert not pauses


@pytest.mark.parametrize("length", [0, 40, None], ids=["nothing", "a part", "a ClientHello"])
async def test_a_client_does_not_wait_behind_callers_that_never_finish(
    certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch, length: int | None
) -> None:
    """They fill the room many times over. The client gets the first room that is free."""
    monkeypatch.setattr(handshakes, "HANDSHAKES_MAX", 1)
    monkeypatch.setattr(handshakes, "HANDSHAKE_SECONDS", LONG_SECONDS)
    settings, words = server_side(certificate), client_hello()[:length]
    async with nothing_left(), running(node_of(Scripted(echo), tls=settings)) as node:
        with Silent(node, 20) as silent:
            for peer in silent.peers:
                peer.sendall(words)
            waiting = node._network._listeners._handshakes
            await until(lambda: not words or len(waiting._ready) == len(silent.peers) - 1)
            call = asyncio.create_task(is_answered(node, client_side(certificate)))
            if words:
                await until(lambda: len(waiting._ready) == len(silent.peers))
                next(iter(waiting._running)).transport.abort()
            assert await call


async def test_a_slow_handshake_is_closed_for_a_caller_that_waits(
    certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(handshakes, "HANDSHAKES_MAX", 1)
    monkeypatch.setattr(handshakes, "HANDSHAKE_SECONDS", 0.0)
    async with running(node_of(Scripted(echo), tls=server_side(certificate))) as node:
        with Silent(node, 1) as silent:
            silent.peers[0].sendall(client_hello())
            assert not await is_closed(silent.peers[0])  # The node has answered.
            assert await is_answered(node, client_side(certificate))
            while not await is_closed(silent.peers[0]):
                pass


async def test_callers_that_have_given_up_cost_no_handshake(
    certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a restart, the system's queue can be full of them."""
    settings, words = server_side(certificate), client_hello()
    begun = count_handshakes(monkeypatch, settings)
    async with running(node_of(Scripted(echo), tls=settings)) as node:
        with Silent(node, 20) as silent:
            for peer in silent.peers:
                peer.sendall(words)
        assert await is_answered(node, client_side(certificate))
    assert len(begun) == 1


async def test_callers_get_only_half_of_the_free_files(
    certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(handshakes, "files_limit", lambda: 2 * SOME + 1)
    monkeypatch.setattr(handshakes, "HANDSHAKE_SECONDS", LONG_SECONDS)
    async with (
        running(node_of(Scripted(echo), tls=server_side(certificate))) as node,
        peer_of(node, client_side(certificate)) as peer,
    ):
        assert await peer.ask("here") == "here"
        with Silent(node, SOME) as silent:
            assert await is_closed(silent.come())
            assert all(is_open(caller) for caller in silent.peers[:SOME])


async def test_a_caller_that_sends_too_much_before_its_handshake_is_closed(
    certificate: tuple[Path, Path], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(handshakes, "HANDSHAKES_MAX", 0)
    async with running(node_of(Scripted(), tls=server_side(certificate))) as node:
        with Silent(node, 1) as silent:
            silent.peers[0].sendall(client_hello().ljust(handshakes.FIRST_BYTES_MAX + 1))
            assert await is_closed(silent.peers[0])


async def test_an_idle_peer_takes_no_large_buffer(certificate: tuple[Path, Path]) -> None:
    """Python counts its own memory only. `bench pool crowd` measures that of OpenSSL too."""
    core, tls, count = Scripted(), client_side(certificate), 10
    async with running(node_of(core, tls=server_side(certificate))) as node:
        with ExitStack() as stack:
            tracemalloc.start()
            stack.callback(tracemalloc.stop)
            for _ in range(count):
                client = Client(stack.enter_context(socket.socket()), tls)
                await client.connect(node)
                await client.send(client.record(b"here\n"))
            await core.heard(Received, count)
            assert tracemalloc.get_traced_memory()[0] < count * 40 * 1024


async def test_a_damaged_record_ends_its_connection(
    certificate: tuple[Path, Path],
) -> None:
    core = Scripted(echo)
    with socket.socket() as peer:
        async with running(node_of(core, tls=server_side(certificate))) as node:
            client = Client(peer, client_side(certificate))
            await client.connect(node)
            await client.send(client.record(b"whole\n"))
            await core.heard(Received)
            record = client.record(b"damaged\n")
            await client.send(record[:-1] + bytes([record[-1] ^ 1]))
            await core.heard(Disconnected)
    assert core.said == ["whole"]


async def test_a_client_that_is_refused_at_once_hears_why(certificate: tuple[Path, Path]) -> None:
    """Its first message comes with the end of its handshake, and is unread at the refusal."""
    refusal: list[Effect] = [Send(1, "full"), Close(1, "full")]
    core = Scripted(lambda event, _: refusal if isinstance(event, Connected) else [])
    with socket.socket() as peer:
        async with running(node_of(core, tls=server_side(certificate))) as node:
            client = Client(peer, client_side(certificate))
            await client.connect(node)
            await client.send(client.record(b"hello\n"))
            assert await client.all() == b"full\n"
            await client.send(client.record(b"more\n") + client.end())
            assert await core.heard(Disconnected) == Disconnected(1, "full")
    assert not core.said


async def test_a_reset_behind_the_end_of_a_handshake_is_no_error(
    certificate: tuple[Path, Path], caplog: pytest.LogCaptureFixture
) -> None:
    tls = client_side(certificate)
    async with (
        nothing_left(),
        running(node_of(Scripted(echo), tls=server_side(certificate))) as node,
    ):
        with socket.socket() as peer:
            client = Client(peer, tls)
            await client.connect(node)
            peer.sendall(client.record(b"hello\n"))
            peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        assert await is_answered(node, tls)
    assert not caplog.records


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
async def test_bytes_may_come_one_by_one(
    certificate: tuple[Path, Path], version: ssl.TLSVersion
) -> None:
    class Slow(Client):
        async def send(self, data: bytes) -> None:
            for byte in data:
                await super().send(bytes([byte]))
                await asyncio.sleep(0)

    tls = client_side(certificate)
    tls.maximum_version = version
    with socket.socket() as peer:
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        async with running(node_of(Scripted(echo), tls=server_side(certificate))) as node:
            client = Slow(peer, tls)
            await client.connect(node)
            await client.send(client.record(b"one\n") + client.record(b"two\n") + client.end())
            assert await client.all() == b"one\ntwo\n"


@pytest.mark.parametrize("rounds", range(8))
async def test_a_node_that_stops_ends_handshakes_however_far_they_are(
    certificate: tuple[Path, Path], rounds: int
) -> None:
    core = Scripted(echo)
    async with nothing_left(), running(node_of(core, tls=server_side(certificate))) as node:
        with Silent(node, SOME) as silent:
            for _ in range(rounds):
                await asyncio.sleep(0)
            node.stop()
            assert [await is_closed(peer) for peer in silent.peers] == [True] * SOME
            silent.peers[0].close()
    assert not core.of(Connected)


async def test_a_caller_without_tls_is_told_and_so_are_people_once(
    certificate: tuple[Path, Path], caplog: pytest.LogCaptureFixture
) -> None:
    async with nothing_left(), running(node_of(Scripted(), tls=server_side(certificate))) as node:
        for words in (b"\x00\x00\x00\x2f\x97", b"GET / HTTP/1.1\r\n\r\n"):
            async with peer_of(node) as peer:
                peer.send(words)
                assert await peer.hear_exactly(len(TLS_ALERT)) == TLS_ALERT
    (told,) = [record.getMessage() for record in caplog.records if record.name == "nonsuch"]
    assert told.startswith(f"refused {HOST}, which connects without TLS")


async def test_what_comes_right_behind_a_handshake_is_heard(certificate: tuple[Path, Path]) -> None:
    """A whole visit at once: with TLS 1.3 the words travel with the handshake's last part."""
    core = Scripted(echo)
    async with running(node_of(core, tls=server_side(certificate))) as node:
        for number in range(1, 11):
            async with peer_of(node, client_side(certificate)) as peer:
                peer.say("in haste")
            await core.heard(Disconnected, number)
    assert core.said == ["in haste"] * 10


async def test_over_tls_what_an_end_completes_is_heard_and_the_connection_ends(
    certificate: tuple[Path, Path],
) -> None:
    core = Courteous()
    async with running(texts_node(core, server_side(certificate))) as node:
        async with peer_of(node, client_side(certificate)) as peer:
            peer.send(b"one\ntwo")
        await core.heard(Disconnected)
    assert core.said == ["one", "two", None]
