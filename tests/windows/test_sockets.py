"""Nodes keep their promises with the sockets and the clock of Windows (`model_sockets.py`)."""

import asyncio
import contextlib
import errno
import random
import socket
import sys
from time import monotonic

import psutil
import pytest

from nonsuch.live import udp
from nonsuch.live.driver import Node
from nonsuch.live.run import run
from nonsuch.live.sockets import outgoing
from nonsuch.live.sockets.proxies import Proxies
from nonsuch.live.tcp import Listener
from nonsuch.networks.pool.messages import Beat, Hello, Welcome
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.networks.pool.wire import PoolWire
from nonsuch.support.system import sockets
from nonsuch.support.system.event_loop import run_in_loop
from nonsuch.web.listener import listen
from tests.helpers.ports import free_port
from tests.live.datagrams import Words
from tests.windows import model_sockets as model

WINDOWS = pytest.mark.skipif(sys.platform != "win32", reason="needs Windows, or dev.py windows")

HOST, ANY, PORT = "127.0.0.1", "0.0.0.0", 7270
KINDS = (socket.SOCK_STREAM, socket.SOCK_DGRAM)


def ours(kind, host):
    made = sockets.bound_socket(socket.AF_INET, kind, (host, PORT), *sockets.REUSE)
    made.listen()
    return made


def theirs(kind, host, option=None, port=PORT):
    made = socket.socket(socket.AF_INET, kind)
    made.setsockopt(socket.SOL_SOCKET, option, 1)
    made.bind((host, port))
    made.listen()


@WINDOWS
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("option", [None, model.REUSE, model.EXCLUSIVE])
def test_a_listener_shares_its_port_with_no_other(monkeypatch, kind, option):
    table = model.ports(monkeypatch)
    for first, second in ((HOST, HOST), (HOST, ANY), (ANY, HOST), (ANY, ANY)):
        table.sockets = []
        theirs(kind, first, option)
        with pytest.raises(OSError, match="address already in use") as refusal:
            ours(kind, second)
        assert refusal.value.errno == errno.EADDRINUSE
    # A later program on all addresses does not get the callers of an earlier one on a single one.
    for first, second in ((HOST, HOST), (ANY, HOST), (ANY, ANY)):
        table.sockets = []
        ours(kind, first)
        with pytest.raises(OSError, match="cannot bind"):
            theirs(kind, second, option)


@WINDOWS
def test_a_node_starts_if_the_system_gives_no_list_of_its_sockets(monkeypatch):
    def failing(_protocol):
        raise RuntimeError("GetExtendedTcpTable failed")  # psutil/arch/windows/socks.c

    table = model.ports(monkeypatch)
    monkeypatch.setattr(psutil, "net_connections", failing)
    assert ours(socket.SOCK_STREAM, HOST) in table.sockets
    with pytest.raises(OSError, match="address already in use"):
        ours(socket.SOCK_STREAM, HOST)


@WINDOWS
@pytest.mark.parametrize("host", [HOST, ANY])
def test_a_node_restarts_while_its_old_connections_end(monkeypatch, host):
    table = model.ports(monkeypatch)
    table.ending.add(PORT)
    assert ours(socket.SOCK_STREAM, host) in table.sockets


@WINDOWS
def test_a_dashboard_passes_over_ports_that_are_reserved_or_exclusive(monkeypatch):
    model.ports(monkeypatch).reserved.add(PORT)
    theirs(socket.SOCK_STREAM, ANY, model.EXCLUSIVE, PORT + 1)
    assert listen(HOST, PORT).port == PORT + 2


def test_a_closed_port_stops_no_reader_of_datagrams(monkeypatch):
    monkeypatch.setattr(udp, "SHARES_PORT", False)
    closed, port = free_port(), free_port()
    raised = model.refused_datagrams(monkeypatch, closed)

    async def play(peer):
        heard = asyncio.Queue()
        peers = ((HOST, closed), peer.getsockname())
        node = udp.DatagramNetwork(heard.put_nowait, udp.Datagrams(HOST, port, peers, Words))
        await node.listen()
        await heard.get()
        for number in range(3):
            for _ in range(udp.READS_MAX + 1):
                node.send(1, "lost")
            peer.sendto(b"block %d" % number, (HOST, port))
            assert [each.message for each in await heard.get()] == [f"block {number}"]
        await node.close()

    with sockets.bound_socket(socket.AF_INET, socket.SOCK_DGRAM, (HOST, 0)) as peer:
        run_in_loop(asyncio.wait_for(play(peer), 60))
    assert len(raised) == 3 * (udp.READS_MAX + 1)


def test_a_link_goes_on_after_its_datagram_was_refused(monkeypatch):
    async def play(one, other):
        relays, loop = Proxies(random.Random(1)), asyncio.get_running_loop()
        passed = asyncio.Event()
        relays.passes = lambda *_: passed.set()
        ports = await relays.join("one", one.getsockname()[1], "other", other.getsockname()[1])
        raised = model.refused_datagrams(monkeypatch, other.getsockname()[1])
        one.sendto(b"lost", (HOST, ports[0]))
        await passed.wait()
        other.sendto(b"back", (HOST, ports[1]))
        assert await loop.sock_recv(one, 100) == b"back"
        assert raised
        await relays.close()

    place = socket.AF_INET, socket.SOCK_DGRAM, (HOST, 0)
    with sockets.bound_socket(*place) as one, sockets.bound_socket(*place) as other:
        run_in_loop(asyncio.wait_for(play(one, other), 60))


async def test_a_call_to_all_addresses_reaches_this_machine(monkeypatch):
    """The miner of `nonsuch bitcoin --host 0.0.0.0` calls its pool so."""
    model.no_calls_to_zeros(monkeypatch)
    with socket.create_server((HOST, 0)) as server:
        port = server.getsockname()[1]
        with await outgoing.connect_host("0.0.0.0", port, outgoing.resolve_tcp, 20) as raw:
            assert raw.getpeername() == (HOST, port)


async def test_a_slow_refusal_is_told_as_a_refusal(monkeypatch):
    model.slow_refusals(monkeypatch, 0.05)
    with pytest.raises(ConnectionRefusedError):
        await outgoing.connect_host(HOST, 1, outgoing.resolve_tcp, 20)


@WINDOWS
@pytest.mark.last
def test_a_pool_serves_a_thousand_miners(monkeypatch):
    """For a minute after it, Wine 8 needs seconds to list the sockets of the machine."""
    model.narrow_select(monkeypatch)
    nodes = asyncio.Queue()

    def serve(address):
        with contextlib.ExitStack() as stack:
            calls = (socket.create_connection(address, 100) for _ in range(1000))
            miners = {stack.enter_context(each): PoolWire(accepts_puzzles=True) for each in calls}
            for message, answer in ((Hello("miner", wants_answers=True), Welcome), (Beat(), Beat)):
                for miner, wire in miners.items():
                    miner.sendall(wire.encode(message))
                for miner, wire in miners.items():
                    assert isinstance(wire.feed(miner.recv(2**16))[0], answer)

    async def crowd():
        await asyncio.to_thread(serve, *(await nodes.get()).addresses)

    patient = PoolSettings(hello_seconds=100, lease_seconds=100)
    listener = Listener(HOST, 0, lambda: PoolWire(accepts_puzzles=False))
    pool = Pool(patient, random.Random(1))
    run(lambda: Node(pool, listeners=[listener], ready=nodes.put_nowait), crowd, crowd=True)


def test_no_timer_fires_early():
    async def slept():
        began = monotonic()
        await asyncio.sleep(0.004)
        return monotonic() - began

    assert min(run_in_loop(slept()) for _ in range(10)) > 0.0039
