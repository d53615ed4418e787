"""Requests to foreign HTTP servers: what they get, and how their answers can fail."""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress

import pytest

from nonsuch.errors import RemoteProtocolError
from nonsuch.extras.bitcoin.httpclient import HttpClient, HttpReply, Stream
from nonsuch.support.system import sockets
from nonsuch.support.text.addresses import parse_url

PORTS = {"http": 80, "https": 443}


def client_of(url: str, bytes_max: int = 100) -> HttpClient:
    parsed = parse_url(url, PORTS, "")
    return HttpClient(parsed, connect_seconds=60, silent_seconds=60, bytes_max=bytes_max)


async def posted(answer: bytes, bytes_max: int = 100) -> HttpReply:
    """The answer to a small request."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"{}")
        writer.write(answer)
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        client = client_of(f"http://127.0.0.1:{port}", bytes_max)
        return await client.post(await client.connect(), b"{}", {})


async def test_an_answer_ends_with_its_length_or_with_the_connection() -> None:
    reply = await posted(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi and more")
    assert reply == HttpReply(200, {"content-length": "2"}, b"hi")
    reply = await posted(b"HTTP/1.0 404 No\r\nRetry-After: 5\r\n\r\nhi")
    assert reply == HttpReply(404, {"retry-after": "5"}, b"hi")


async def test_a_server_that_hangs_up_is_told_from_one_that_speaks_no_http() -> None:
    with pytest.raises(ConnectionError, match="no answer"):
        await posted(b"")
    with pytest.raises(ConnectionError, match="incomplete answer"):
        await posted(b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nhi")
    with pytest.raises(RemoteProtocolError):
        await posted(b"SSH-2.0-OpenSSH_9.2\r\n")


async def test_an_endless_answer_is_not_read_to_its_end() -> None:
    reply = await posted(b"HTTP/1.0 200 OK\r\n\r\n" + bytes(1_000_000), bytes_max=10)
    assert 10 < len(reply.body) < 1_000_000


@pytest.mark.parametrize(
    ("url", "host"),
    [
        ("https://ntfy.sh/x", "ntfy.sh"),
        ("http://[::1]", "[::1]"),
        ("https://[::1]:80", "[::1]:80"),
        ("http://müller.example:8332", "xn--mller-kva.example:8332"),
    ],
)
async def test_the_host_is_named_as_in_the_url(url: str, host: str) -> None:
    client, (near, far) = client_of(url), socket.socketpair()
    with far:
        far.sendall(b"HTTP/1.0 400 Bad Request\r\nContent-Length: 3\r\n\r\nTLS")
        await client.post(Stream(*await asyncio.open_connection(sock=near), 60), b"", {})
        assert f"\r\nHost: {host}\r\n".encode() in far.recv(999)


async def test_a_request_goes_to_no_proxy_and_follows_no_redirect(monkeypatch) -> None:
    with sockets.held_port("127.0.0.1") as closed:
        other = f"http://127.0.0.1:{closed.getsockname()[1]}"
        monkeypatch.setenv("http_proxy", other)
        monkeypatch.setenv("no_proxy", "")
        reply = await posted(f"HTTP/1.0 307 Moved\r\nLocation: {other}\r\n\r\n".encode())
    assert reply.status == 307


# A secret in a request to another machine, without TLS.

NODE = b"HTTP/1.1 405 Method Not Allowed\r\n\r\nJSONRPC server handles only POST requests"
"""Bitcoin Core's answer to a GET."""


class Secretive:
    """A client with secrets, and the `requests` at a server with these answers."""

    def __init__(self, *answers: bytes) -> None:
        self.requests: list[bytes] = []
        self._answers = list(answers)

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.requests.append(await reader.readuntil(b"\r\n\r\n"))
        writer.write(self._answers.pop(0))
        writer.close()

    async def post_until_done(self) -> list[bool]:
        """Whether each request had a secret."""
        async with await asyncio.start_server(self._serve, "127.0.0.1", 0) as server:
            # The client calls this machine at 0.0.0.0, which is no loopback address.
            url = f"http://0.0.0.0:{server.sockets[0].getsockname()[1]}/secret"
            client = client_of(url)
            while self._answers:
                with suppress(OSError, RemoteProtocolError):
                    login = {"Authorization": "Basic secret"}
                    await client.post(await client.connect(), b"", login)
        return [b"secret" in request for request in self.requests]


@pytest.mark.parametrize(
    "answer",
    [
        b"",
        b"\x15\x03\x03\x00\x02\x02\x46",
        b"HTTP/1.1 400 Bad Request\r\n\r\nThe plain HTTP request was sent to HTTPS port",
        b"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.",
        b"HTTP/1.1 400 Bad Request\r\n\r\nYou're speaking plain HTTP to an SSL-enabled server port",
    ],
    ids=["hangs up", "alert", "nginx", "Go", "Apache"],
)
async def test_a_server_with_tls_gets_no_secret_in_clear(answer: bytes) -> None:
    assert await Secretive(answer, answer).post_until_done() == [False, False]


async def test_a_server_without_tls_is_probed_once_and_again_after_a_failure() -> None:
    accepted = b"HTTP/1.1 200 OK\r\n\r\n"
    secrets = await Secretive(NODE, accepted, accepted, b"", NODE, accepted).post_until_done()
    assert secrets == [False, True, True, True, False, True]
