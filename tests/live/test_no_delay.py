"""No TCP connection has Nagle's algorithm, which holds a second short message back for 40 ms.

These tests run on Python's event loop, because uvloop sets the option itself.
"""

import asyncio
import gc
import random
import socket
from contextlib import AsyncExitStack, closing, suppress

import pytest

from nonsuch.cli.access import server_tls
from nonsuch.live.driver import Node
from nonsuch.live.httpserver import HttpServer
from nonsuch.live.pool_credentials import PoolCredentials
from nonsuch.live.sockets.outgoing import connect_to
from nonsuch.live.sockets.proxies import Proxies
from nonsuch.live.tcp import Address, Listener
from nonsuch.node import Connected, Dial, Started
from nonsuch.support.text.addresses import own_host
from nonsuch.web.listener import listen
from tests.helpers.needs import IPV6
from tests.live.nodes import HOST, Lines, Scripted, node_of, running
from tests.live.test_relays import echo

HOSTS = pytest.mark.parametrize(
    "host", [HOST, "localhost", "0.0.0.0", pytest.param("::", marks=IPV6)]
)


@pytest.fixture(autouse=True)
def _names_without_protocol(monkeypatch):
    """As on Windows. asyncio sets the option only if a socket was made with IPPROTO_TCP."""
    resolve = socket.getaddrinfo

    def without_protocol(*arguments, **options):
        return [(*info[:2], 0, *info[3:]) for info in resolve(*arguments, **options)]

    monkeypatch.setattr(socket, "getaddrinfo", without_protocol)


def options_at(port):
    """TCP_NODELAY at each end that this process has of the connections to a port."""
    found = []
    for raw in [one for one in gc.get_objects() if issubclass(type(one), socket.socket)]:
        with suppress(OSError):  # It is closed, or not connected.
            ends = raw.getsockname()[1:2], raw.getpeername()[1:2]
            if raw.type == socket.SOCK_STREAM and (port,) in ends:
                found.append(bool(raw.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)))
    return found


@HOSTS
@pytest.mark.parametrize("has_tls", [False, True], ids=["plain", "tls"])
async def test_both_ends_between_two_nodes_send_at_once(host, has_tls):
    tls, fingerprint = None, ""
    if has_tls:
        pytest.importorskip("cryptography")
        with (own := PoolCredentials(7270)).in_use(renew=False):
            tls, fingerprint = server_tls(own.certificate, None), own.fingerprint()
    served = Scripted()
    listeners = [Listener(host, 0, Lines, tls)]
    server = Node(served, listeners=listeners, threads=1, ready=lambda _: served.ready.set())
    async with running(server):
        port = next(port for ip, port in server.addresses if ip != "::1")
        caller = Scripted(lambda event, _: [Dial()] if isinstance(event, Started) else [])
        address = Address(HOST, port, Lines, fingerprint=fingerprint)
        async with running(node_of(caller, listen=False, dial=address)):
            await served.heard(Connected)
            await caller.heard(Connected)
            assert options_at(port) == [True, True]


async def test_a_call_to_a_resolved_name_sends_at_once():
    with socket.create_server((HOST, 0)) as server:
        port = server.getsockname()[1]
        with await connect_to(socket.getaddrinfo(HOST, port, type=socket.SOCK_STREAM), 60):
            assert options_at(port) == [True]


async def test_a_server_for_metrics_sends_at_once():
    async def app(_scope, _receive, send):
        await send({"type": "http.response.start", "status": 204})
        await send({"type": "http.response.body"})

    server = HttpServer(app)
    await server.listen("0.0.0.0", 0)
    reader, writer = await asyncio.open_connection(HOST, server.address[1])
    with closing(writer):
        writer.write(b"GET / HTTP/1.1\r\nHost: here\r\n\r\n")
        await reader.readline()
        options = options_at(server.address[1])
    await server.close()
    assert options == [True, True]


@HOSTS
async def test_a_dashboard_sends_at_once(host):
    listener = listen(host, 0)
    ip, port = listener.getsockname()[:2]
    async with await asyncio.start_server(echo, sock=listener):
        reader, writer = await asyncio.open_connection(own_host(ip), port)
        with closing(writer):
            writer.write(b"?")
            await reader.readexactly(1)
            assert options_at(port) == [True, True]


async def test_a_proxy_sends_at_once_in_both_directions():
    async with await asyncio.start_server(echo, HOST, 0) as server, AsyncExitStack() as ends:
        proxies = Proxies(random.Random(1))
        ends.push_async_callback(proxies.close)
        far = server.sockets[0].getsockname()[1]
        proxies.open("b")
        near = await proxies.connect("a", "b", far)
        reader, writer = await asyncio.open_connection(HOST, near)
        with closing(writer):
            writer.write(b"?")
            await reader.readexactly(1)
            # On macOS, one more connection reserves the port of the proxy.
            assert options_at(near) + options_at(far) in ([True] * 4, [True] * 5)
