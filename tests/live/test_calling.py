"""Calls: whose address answers first, and what becomes of a call that another service answers."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import functools
import socket
import ssl
import sys
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from contextlib import asynccontextmanager

import pytest
from aiohappyeyeballs import AddrInfoType

from nonsuch.errors import LocalError
from nonsuch.live import tcp
from nonsuch.live.driver import Node
from nonsuch.live.sockets import connections, outgoing, service_calls
from nonsuch.live.sockets.outgoing import Address, connect_host
from nonsuch.live.tcp import Network
from nonsuch.networks.coordinator.wire import HeaderWire
from nonsuch.networks.pool.messages import Hello, Welcome
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.networks.race.wire import KeeperWire
from nonsuch.node import Connected, Dial, Disconnected, Effect, Event, Received, Send, Started
from nonsuch.support.system import sockets
from tests.live.nodes import HOST, LONG_SECONDS, deaf_socket

TOKEN = "a secret"  # not a real one
WEB_PAGE = b"HTTP/1.0 400 Bad Request\r\n\r\n"
TLS_ALERT = b"\x15\x03\x03\x00\x02\x02\x46"
IDLE_OPTION = "TCP_KEEPALIVE" if sys.platform == "darwin" else "TCP_KEEPIDLE"

Serve = Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]


def pool_wire() -> PoolWire:
    return PoolWire(accepts_puzzles=True)


@asynccontextmanager
async def serving(serve: Serve) -> AsyncIterator[int]:
    """A foreign server; its port."""

    async def visit(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            await serve(reader, writer)
        finally:
            writer.close()

    async with asyncio.timeout(LONG_SECONDS / 2):
        server = await asyncio.start_server(visit, HOST, 0)
        async with server:
            yield int(server.sockets[0].getsockname()[1])


def saying(words: bytes, *, behind: bytes = b"") -> Serve:
    """One that says these words, at once or behind the others."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if behind:
            await reader.readuntil(behind)
        writer.write(words)
        await reader.read()

    return serve


class Greeter:
    """A core that calls one address, says hello, and calls no more."""

    def __init__(self, name: str = "") -> None:
        self.name = name
        self.events: list[Event] = []
        self.gone = asyncio.Event()

    def handle(self, event: Event, _now: float) -> list[Effect]:
        self.events.append(event)
        match event:
            case Started():
                return [Dial(self.name)]
            case Connected(peer=peer):
                return [Send(peer, Hello("miner", token=TOKEN))]
            case Disconnected():
                self.gone.set()
            case _:
                pass
        return []

    def deadline(self) -> float | None:
        return None


# Which address?


def found_at(
    *addresses: tuple[str, int],
) -> Callable[[str, int], Awaitable[Iterable[AddrInfoType]]]:
    """What a resolver finds."""

    async def resolve(_host: str, _port: int) -> Sequence[AddrInfoType]:
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", each) for each in addresses]

    return resolve


@asynccontextmanager
async def deaf_address() -> AsyncIterator[tuple[str, int]]:
    with deaf_socket() as deaf:
        yield deaf.getsockname()


async def test_a_dead_address_costs_a_moment_and_not_the_call() -> None:
    async with serving(saying(b"")) as port, deaf_address() as deaf:
        with await connect_host("name", port, found_at(deaf, (HOST, port)), LONG_SECONDS) as raw:
            assert raw.getpeername() == (HOST, port)


async def test_an_address_that_refuses_is_followed_by_the_next_at_once() -> None:
    async with serving(saying(b"")) as port:
        with sockets.held_port(HOST) as held:
            closed = HOST, held.getsockname()[1]
            resolve = found_at(closed, (HOST, port))
            with await connect_host("name", port, resolve, LONG_SECONDS) as raw:
                assert raw.getpeername() == (HOST, port)
            with pytest.raises(ConnectionRefusedError):
                await connect_host("name", port, found_at(closed), LONG_SECONDS)


@pytest.mark.parametrize("order", [1, -1], ids=["last", "first"])
async def test_an_unusable_address_does_not_hide_a_refusal(order: int) -> None:
    """A link-local address without its zone is unusable on every machine."""
    with sockets.held_port(HOST) as held:
        port = held.getsockname()[1]
        infos = [
            (socket.AF_INET, socket.SOCK_STREAM, 0, "", (HOST, port)),
            (socket.AF_INET6, socket.SOCK_STREAM, 0, "", ("fe80::1", port, 0, 0)),
        ]
        with pytest.raises(ConnectionRefusedError):
            await outgoing.connect_to(infos[::order], 5.0)


async def test_a_silent_address_does_not_hide_a_refusal(monkeypatch: pytest.MonkeyPatch) -> None:
    async def connect(_raw: socket.socket, address: tuple[str, int]) -> None:
        if address[1] == 1:
            raise ConnectionRefusedError
        await asyncio.Event().wait()

    monkeypatch.setattr(asyncio.get_running_loop(), "sock_connect", connect)
    with pytest.raises(ConnectionRefusedError):
        await connect_host("name", 1, found_at((HOST, 1), (HOST, 2)), 0.5)


async def test_a_slow_lookup_does_not_use_up_the_time_of_a_call(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(service_calls, "DIAL_SECONDS", 0.01)

    async def resolve(_host: str, _port: int) -> Sequence[AddrInfoType]:
        await asyncio.sleep(0.2)
        raise socket.gaierror(socket.EAI_AGAIN, "the name server is silent")

    gone: asyncio.Queue[Iterable[Event]] = asyncio.Queue()
    book = {"it": Address("pool.example", 7270, pool_wire)}
    network = Network(gone.put_nowait, book, fail=pytest.fail, resolve=resolve)
    network.dial("it")
    (event,) = await gone.get()
    assert "the name server is silent; type the machine's address" in event.why
    await network.close(1.0)


async def test_a_call_that_is_given_up_leaves_no_attempt_behind() -> None:
    async with deaf_address() as deaf:
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.05):
                await connect_host("name", 1, found_at(deaf, deaf), LONG_SECONDS)
        assert asyncio.all_tasks() == {asyncio.current_task()}


def test_a_node_on_uvloop_can_stop_just_as_its_call_succeeds() -> None:
    uvloop = pytest.importorskip("uvloop")

    async def stop_when_connected(port: int) -> None:
        closing: asyncio.Queue[asyncio.Task[None]] = asyncio.Queue()

        def deliver(events) -> None:
            if any(isinstance(event, Connected) for event in events):
                closing.put_nowait(asyncio.create_task(network.close(0.0)))

        network = Network(deliver, {"": Address(HOST, port, pool_wire)}, fail=pytest.fail)
        network.dial("")
        async with asyncio.timeout(LONG_SECONDS):
            await (await closing.get())

    with socket.create_server((HOST, 0)) as server:
        uvloop.run(stop_when_connected(server.getsockname()[1]))


# What a person reads if a call fails.


async def failed(port: int, tls: ssl.SSLContext | None = None) -> str:
    """Why the call of a node failed."""
    core = Greeter("it")
    node = Node(core, dial={"it": Address(HOST, port, pool_wire, tls)})
    task = asyncio.create_task(node.run())
    await core.gone.wait()
    node.stop()
    await task
    (gone,) = [event for event in core.events if isinstance(event, Disconnected)]
    return gone.why


async def test_a_machine_that_does_not_answer_may_have_a_firewall(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(service_calls, "DIAL_SECONDS", 0.1)
    async with deaf_address() as (host, port):
        why = await failed(port)
    assert why.startswith(f"no answer from {host}:{port}: check that the pool runs")
    assert why.endswith(f"no firewall there blocks port {port}")


async def test_a_machine_that_refuses_has_no_node_or_one_for_itself() -> None:
    with sockets.held_port(HOST) as closed:
        port = int(closed.getsockname()[1])
        why = await failed(port)
    assert why == f"cannot reach {HOST}:{port}: connection refused; check that the pool runs"


def test_a_race_node_names_its_ledger_server_and_not_itself() -> None:
    address = Address(HOST, 5010, lambda: KeeperWire(dialled=True))
    why = service_calls.describe_unreachable(ConnectionRefusedError(), address)
    assert why.endswith("check that the ledger server runs")


async def test_a_server_that_never_ends_its_handshake_has_no_firewall(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    limits = list[asyncio.Timeout]()

    @contextlib.asynccontextmanager
    async def timeout(seconds: float) -> AsyncIterator[None]:
        async with asyncio.timeout(seconds) as limit:
            limits.append(limit)
            yield

    async def serve(reader: asyncio.StreamReader, _writer: asyncio.StreamWriter) -> None:
        await reader.readexactly(1)
        limits[-1].reschedule(0.0)  # The handshake has begun, and its time is over.
        await reader.read()

    monkeypatch.setattr(service_calls, "timeout", timeout)
    async with serving(serve) as port:
        why = await failed(port, ssl.create_default_context())
    assert why == f"cannot reach {HOST}:{port}: it does not finish the TLS handshake"


@pytest.mark.parametrize(
    ("error", "advice"),
    [
        (ConnectionRefusedError(errno.ECONNREFUSED, ""), "listens for other machines"),
        (OSError(errno.EHOSTUNREACH, ""), "no firewall there blocks port 7270"),
        (OSError(errno.ENETUNREACH, ""), "this machine is in a network"),
        (socket.gaierror(socket.EAI_NONAME, "unknown"), "type the machine's address in place"),
    ],
    ids=["refused", "no route", "no network", "no name"],
)
async def test_every_error_of_the_system_comes_with_what_to_check(
    error: OSError, advice: str
) -> None:
    async def resolve(_host: str, _port: int) -> Sequence[AddrInfoType]:
        raise error

    gone: asyncio.Future[Disconnected] = asyncio.get_running_loop().create_future()

    def deliver(events: Iterable[Event]) -> None:
        for event in events:
            assert isinstance(event, Disconnected)
            gone.set_result(event)

    book = {"it": Address("pool.example", 7270, pool_wire)}
    network = Network(deliver, book, fail=pytest.fail, resolve=resolve)
    network.dial("it")
    assert advice in (await gone).why
    await network.close(1.0)


# Another service answers.


@pytest.mark.parametrize(
    ("words", "sentence"),
    [(WEB_PAGE, "is a web server; a pool listens on 7270"), (TLS_ALERT, "connect with --tls")],
    ids=["web", "TLS"],
)
async def test_a_node_that_needs_one_server_ends_if_another_service_answers(
    words: bytes, sentence: str
) -> None:
    async with serving(saying(words)) as port:
        node = Node(Greeter(), dial=Address(HOST, port, pool_wire))
        with pytest.raises(LocalError, match=rf"^{HOST}:{port} .*{sentence}"):
            await node.run()


async def test_a_server_that_waits_for_other_words_is_asked(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Python's own web server waits for the end of a line, and an agent says nothing at all."""
    monkeypatch.setattr(service_calls, "SILENT_SECONDS", 0.01)
    async with serving(saying(WEB_PAGE, behind=b"HTTP/1.0\r\n\r\n")) as port:
        for wire in (pool_wire, HeaderWire):
            node = Node(Greeter(), dial=Address(HOST, port, wire))
            with pytest.raises(LocalError, match="is a web server"):
                await node.run()


async def test_a_node_of_many_neighbours_reads_the_reason_and_goes_on() -> None:
    core = Greeter("neighbour")
    async with serving(saying(WEB_PAGE)) as port:
        node = Node(core, dial={"neighbour": Address(HOST, port, pool_wire)})
        task = asyncio.create_task(node.run())
        await core.gone.wait()
        node.stop()
        await task
    (gone,) = [event for event in core.events if isinstance(event, Disconnected)]
    assert gone.why == f"{HOST}:{port} is a web server; a pool listens on 7270"


async def test_a_server_that_was_right_once_is_called_again_whatever_answers() -> None:
    words = [pool_wire().encode(Welcome(1.0)), WEB_PAGE]

    async def serve(_reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.write(words.pop(0))

    class Persistent(Greeter):
        def handle(self, event: Event, now: float) -> list[Effect]:
            if isinstance(event, Disconnected) and words:
                return [Dial()]
            return super().handle(event, now)

    core = Persistent()
    async with serving(serve) as port:
        node = Node(core, dial=Address(HOST, port, pool_wire))
        task = asyncio.create_task(node.run())
        await core.gone.wait()
        node.stop()
        await task
    assert core.events[2] == Received(1, Welcome(1.0))
    (gone,) = [event for event in core.events if isinstance(event, Disconnected)]
    assert "is a web server" in gone.why


async def test_a_server_without_tls_is_told_from_one_that_is_away() -> None:
    async with serving(saying(b"\x00\x00\x00\x17" + bytes(23), behind=b"\x03")) as port:
        node = Node(Greeter(), dial=Address(HOST, port, pool_wire, ssl.create_default_context()))
        with pytest.raises(LocalError, match="does not speak TLS: connect without --tls"):
            await node.run()


# What the system is asked for.


@pytest.mark.posix
def test_a_silent_connection_is_looked_after_where_the_option_has_macs_name(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    option = getattr(socket, IDLE_OPTION)
    monkeypatch.delattr(socket, IDLE_OPTION)
    monkeypatch.setattr(socket, "TCP_KEEPALIVE", option, raising=False)
    with socket.socket() as raw:
        sockets.keep_alive(raw, connections.KEEP_ALIVE_SECONDS)
        assert raw.getsockopt(socket.IPPROTO_TCP, option) == connections.KEEP_ALIVE_SECONDS


@pytest.mark.posix
async def test_a_node_that_has_called_a_server_soon_notices_that_its_own_address_is_gone() -> None:
    """The system asks a silent server early: Stratum and a coordinator's headers have no ping."""
    made: list[connections.Connection] = []
    both = asyncio.Event()

    class Handler:
        def opened(self, connection: connections.Connection) -> None:
            made.append(connection)
            if len(made) == 2:
                both.set()

        def closed(self, connection: connections.Connection, why: str) -> None:
            pass

    handler, loop = Handler(), asyncio.get_running_loop()
    server = await loop.create_server(lambda: connections.Connection(handler, pool_wire()), HOST, 0)
    place = server.sockets[0].getsockname()
    await loop.create_connection(lambda: connections.Connection(handler, pool_wire(), ""), *place)
    await both.wait()
    seconds = {}
    for each in made:
        raw = each.transport.get_extra_info("socket")
        tcp = functools.partial(raw.getsockopt, socket.IPPROTO_TCP)
        idle, tries = tcp(getattr(socket, IDLE_OPTION)), tcp(socket.TCP_KEEPCNT)
        seconds[each.dialled] = idle + tries * tcp(socket.TCP_KEEPINTVL)
        each.cut("done")
    assert seconds[""] <= 10 < seconds[None]
    server.close()


@pytest.mark.posix
async def test_a_port_that_airplay_has_is_told_by_that_name(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with socket.socket() as taken:
        taken.bind((HOST, 0))
        taken.listen()
        port = int(taken.getsockname()[1])
        monkeypatch.setattr(sockets, "AIRPLAY_PORTS", (port,))
        for platform, hint in (("darwin", "by AirPlay; "), ("linux", "; choose another port")):
            monkeypatch.setattr(sockets.sys, "platform", platform)
            network = Network(lambda _events: None, {}, fail=pytest.fail)
            with pytest.raises(LocalError, match=f"address already in use ?{hint}"):
                await network.listen(tcp.Listener(HOST, port, pool_wire))
