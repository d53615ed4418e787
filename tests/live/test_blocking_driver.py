"""The driver without an event loop, in front of servers that are no correct peers."""

import contextlib
import http.server
import socket
import socketserver
import threading
import time

import pytest

from nonsuch import PeerClient, PeerUnavailable
from nonsuch.live.sockets import connections, outgoing, service_calls
from nonsuch.live.tcp import Address
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.clients import client
from nonsuch.networks.peer.submitting.connections import client_wire
from nonsuch.protocols.frames import framed
from nonsuch.support.system import sockets, timers
from nonsuch.support.system.clock import Stopwatch
from nonsuch.support.system.timers import TimeLimit
from tests.helpers.needs import IPV6
from tests.live.nodes import HOST, LONG_SECONDS, deaf_socket

ACCEPTED = framed(messages.Verdict(True))


@contextlib.contextmanager
def serving(handler):
    with socketserver.ThreadingTCPServer((HOST, 0), handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()


def answering(*parts, pause=0.0):
    """A server that sends these parts after a hello, and then reads to the end."""

    def handle(raw, *_):
        with contextlib.suppress(OSError):
            raw.recv(999)
            for part in parts:
                raw.sendall(part)
                time.sleep(pause)
            while raw.recv(999):
                pass

    return serving(handle)


def found_at(monkeypatch, *addresses, seconds=0.0):
    """The resolver needs `seconds` to find these addresses for "name"."""
    resolve = socket.getaddrinfo

    def answer(host, *more, **options):
        if host != "name":
            return resolve(host, *more, **options)
        time.sleep(seconds)
        return [resolve(*address, type=socket.SOCK_STREAM)[0] for address in addresses]

    monkeypatch.setattr(socket, "getaddrinfo", answer)


def connect(seconds=LONG_SECONDS):
    return outgoing.connect_blocking(Address("name", 1, client_wire), seconds, TimeLimit())


def test_a_name_is_reached_at_its_only_living_address(monkeypatch, caplog):
    with answering(ACCEPTED) as port, sockets.held_port(HOST) as held:
        found_at(monkeypatch, (HOST, held.getsockname()[1]), (HOST, port))
        assert PeerClient(f"name:{port}").transact("hello")
    assert not caplog.text


@IPV6
def test_ipv4_is_called_first_and_ipv6_too(monkeypatch):
    with answering() as port, socket.create_server(("::1", 0), family=socket.AF_INET6) as other:
        found_at(monkeypatch, other.getsockname()[:2], (HOST, port))
        with connect() as raw:
            assert raw.family == socket.AF_INET
        with sockets.held_port(HOST) as held:
            found_at(monkeypatch, other.getsockname()[:2], (HOST, held.getsockname()[1]))
            with connect() as raw:
                assert raw.family == socket.AF_INET6


def test_an_unusable_address_does_not_hide_a_refusal(monkeypatch):
    """A link-local address without its zone is unusable on every machine."""
    with sockets.held_port(HOST) as held:
        found_at(monkeypatch, (HOST, held.getsockname()[1]), ("fe80::1", 1))
        assert isinstance(connect(5.0), ConnectionRefusedError)


@pytest.mark.slow
def test_a_slow_lookup_does_not_use_up_the_time_of_a_call(monkeypatch):
    with answering() as port:
        found_at(monkeypatch, (HOST, port), seconds=1.5)
        with connect(1.0) as raw:
            assert raw.getpeername() == (HOST, port)


def test_a_connection_that_comes_after_the_timeout_is_closed(monkeypatch):
    with socket.create_server((HOST, 0)) as server:
        server.settimeout(LONG_SECONDS)
        found_at(monkeypatch, server.getsockname(), seconds=0.3)
        failure_at("name", 0.01)
        with server.accept()[0] as late:
            assert late.recv(1) == b""


def failure_at(address, timeout=1.0):
    with pytest.raises(PeerUnavailable) as failure:
        PeerClient(address, timeout=timeout).statistics()
    return str(failure.value)


def test_the_error_says_why_no_connection_was_made(monkeypatch):
    monkeypatch.setattr(connections, "DIAL_SECONDS", 0.01)
    with deaf_socket() as deaf:
        assert "no firewall there blocks port" in failure_at(deaf.getsockname()[1])
    monkeypatch.undo()
    with sockets.held_port(HOST) as held:
        port = held.getsockname()[1]
        assert failure_at(port, 3).startswith(
            f"cannot use the peer at {HOST}:{port}: cannot reach {HOST}:{port}: connection refused;"
            " check that the peer runs"
        )


def test_a_name_without_an_address_is_named(monkeypatch):
    def fail(*_, **__):
        raise socket.gaierror(socket.EAI_NONAME, "unknown name")

    monkeypatch.setattr(socket, "getaddrinfo", fail)
    assert "unknown name; type the machine's address" in failure_at("name")


def test_a_silent_resolver_does_not_outlast_the_timeout(monkeypatch):
    is_over = threading.Event()
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_, **__: is_over.wait())
    try:
        assert failure_at("name", 0.1).endswith("no answer (waited 0.1 s)")
    finally:
        is_over.set()


def test_another_service_is_named_at_once():
    with answering(b"SSH-2.0-OpenSSH_9.2\r\n") as port:
        assert failure_at(port, None).endswith(f"{HOST}:{port} is an SSH server, not a peer")


def test_a_web_server_that_waits_for_its_request_is_named(monkeypatch):
    monkeypatch.setattr(service_calls, "SILENT_SECONDS", 0.05)
    monkeypatch.setattr(client, "ASK_AGAIN_SECONDS", LONG_SECONDS)

    class Quiet(http.server.BaseHTTPRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError):
                super().handle()

    with serving(Quiet) as port:
        assert failure_at(port, None).endswith("is a web server, not a peer")


def test_invalid_answers_end_the_call():
    with answering(b"\x00\x00\x00\x01\xc1") as port:
        assert "5 connections ended without a valid answer (no message" in failure_at(port, None)


def test_an_answer_may_come_byte_by_byte():
    with answering(*(bytes([byte]) for byte in ACCEPTED), pause=0.005) as port:
        assert PeerClient(port).transact("hello")


def test_an_endless_answer_does_not_outlast_the_timeout():
    with answering(b"\x00\x01\x00\x00", *[b"x"] * 60_000, pause=0.001) as port:
        assert failure_at(port, 0.2).endswith("no answer (waited 0.2 s)")


def test_a_pause_of_the_program_does_not_count_against_a_limit(monkeypatch):
    times, waits = iter([0, 0, 100, 100.1, 200, 300, 400]), []
    monkeypatch.setattr(timers, "Stopwatch", lambda look: Stopwatch(look, times.__next__))
    with pytest.raises(TimeoutError):
        TimeLimit(1.0).wait(waits.append, LONG_SECONDS)
    assert len(waits) == 5
