"""Each client that has a secret, on a slow line to a server on another machine."""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress

import pytest

import nonsuch
from tests.helpers.ports import free_port
from tests.processes.conftest import Network, Process

TOKEN = "made-up-token-0123456789"

OTHER_MACHINE = "0.0.0.0"
"""A client calls this machine at this address, but does not treat it as a loopback address."""

DELAY_SECONDS = 0.6


class Line:
    """A proxy that delays the server's first answer. `sent` is all that the clients have sent."""

    def __init__(self, server_port: int, sockets: ExitStack) -> None:
        self.sent = bytearray()
        self._server_port = server_port
        self._sockets = sockets
        self._listener = self._kept(socket.create_server(("127.0.0.1", 0)))
        self.address = f"{OTHER_MACHINE}:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def _kept(self, raw: socket.socket) -> socket.socket:
        self._sockets.callback(_close, raw)
        return raw

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                client = self._kept(self._listener.accept()[0])
                server = self._kept(socket.create_connection(("127.0.0.1", self._server_port)))
                for way in (client, server, self.sent, 0), (server, client, [], DELAY_SECONDS):
                    threading.Thread(target=_forward, args=way, daemon=True).start()


def _close(raw: socket.socket) -> None:
    with raw, suppress(OSError):
        raw.shutdown(socket.SHUT_RDWR)  # It wakes a thread that waits for this socket.


def _forward(source: socket.socket, sink: socket.socket, seen, delay_seconds: float) -> None:
    with suppress(OSError):
        while data := source.recv(65536):
            seen.extend(data)
            time.sleep(delay_seconds)
            delay_seconds = 0
            with suppress(OSError):  # What the client sends after the server's end counts too.
                sink.sendall(data)
        sink.shutdown(socket.SHUT_WR)


@pytest.fixture
def line_to() -> Iterator[Callable[[int], Line]]:
    with ExitStack() as sockets:
        yield lambda port: Line(port, sockets)


def tls_options(network: Network) -> tuple[str, ...]:
    certificate, key = network.certificate()
    return "--tls-cert", str(certificate), "--tls-key", str(key)


def relay(network: Network, address: str) -> Process:
    options = ("--upstream", address, "--port", str(free_port()), "--json")
    return network.start("pool", *options, NONSUCH_UPSTREAM_TOKEN=TOKEN)


def ledger_server(network: Network, *options: str) -> Process:
    ledger = ("--ledger", str(network.folder / "ledger.json"), "--port", str(network.port))
    server = network.start("race", "keeper", *ledger, "--json", *options, NONSUCH_TOKEN=TOKEN)
    server.wait_for("listening")
    return server


def race_node(network: Network, address: str) -> Process:
    options = ("A", str(free_port()), "--keeper", address, "--journal", "off", "--json")
    return network.start("race", "node", *options, "--threads", "1", NONSUCH_TOKEN=TOKEN)


def assert_kept_the_token(client: Process, line: Line) -> None:
    assert client.wait() == 2
    assert "speaks TLS: connect with --tls" in client.errors
    assert "the token was not sent" in client.errors
    assert line.sent
    assert TOKEN.encode() not in line.sent


def test_no_client_of_a_pool_with_tls_sends_its_token_in_clear(network, line_to) -> None:
    network.pool(*tls_options(network), NONSUCH_TOKEN=TOKEN)
    line = line_to(network.port)
    commands = [("status",), ("miner", "--threads", "1"), ("submit", "hello", "--upto", "9")]
    clients = [
        network.start(name, line.address, *rest, NONSUCH_TOKEN=TOKEN) for name, *rest in commands
    ]
    clients.append(relay(network, line.address))
    with pytest.raises(nonsuch.LocalError, match="the token was not sent"):
        nonsuch.submit(line.address, "hello", upto=9, token=TOKEN)
    for client in clients:
        assert_kept_the_token(client, line)


def test_a_race_node_keeps_its_token_from_a_ledger_server_with_tls(network, line_to) -> None:
    ledger_server(network, *tls_options(network))
    line = line_to(network.port)
    assert_kept_the_token(race_node(network, line.address), line)


def test_a_bitcoin_miner_keeps_its_password_from_a_pool_with_tls(network, line_to) -> None:
    port, cookie = str(free_port()), ("--cookie", str(network.folder / "cookie"))
    network.start("bitcoin", "node", "--port", port, *cookie, "--json").wait_for("node served")
    options = ("--node", f"http://{OTHER_MACHINE}:{port}", *cookie, *tls_options(network))
    pool = ("bitcoin", "pool", "--port", str(network.port), "--journal", "off", "--json")
    network.start(*pool, *options).wait_for("listening")
    line = line_to(network.port)
    login = ("--user", "alice", "--password", TOKEN, "--threads", "1")
    miner = network.start("bitcoin", "miner", line.address, *login)
    assert miner.wait() == 2
    assert "speaks TLS" in miner.errors
    assert TOKEN.encode() not in line.sent


def test_a_pool_without_tls_gets_the_token_and_drops_no_connection(network, line_to) -> None:
    pool = network.pool(NONSUCH_TOKEN=TOKEN)
    line = line_to(network.port)
    network.start("miner", line.address, "--threads", "1", NONSUCH_TOKEN=TOKEN)
    proof = nonsuch.submit(line.address, "hello", upto=999, token=TOKEN)
    assert proof.nonce == nonsuch.solve("hello", 999).nonce
    assert line.sent.count(b"probe") == line.sent.count(TOKEN.encode()) >= 2
    assert not pool.has_seen("peer dropped")


def test_a_ledger_server_without_tls_gets_the_token(network, line_to) -> None:
    server = ledger_server(network)
    line = line_to(network.port)
    race_node(network, line.address)
    server.wait_for("node joined")
    assert b"probe" in line.sent
    assert not server.has_seen("peer dropped")
