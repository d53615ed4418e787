"""Requests to foreign HTTP servers: what they get, and how their answers can fail."""

from __future__ import annotations

import asyncio

import pytest

from nonsuch.errors import RemoteProtocolError
from nonsuch.live.httpclient import HttpClient, Reply
from nonsuch.text.addresses import read_url

PORTS = {"http": 80, "https": 443}


async def posted(answer: bytes, bytes_max: int = 100) -> Reply:
    """The answer to a small request."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.readuntil(b"{}")
        writer.write(answer)
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        client = HttpClient(read_url(f"http://127.0.0.1:{port}", PORTS, ""))
        return await client.post(await client.connect(), b"{}", {}, bytes_max=bytes_max)


async def test_an_answer_ends_with_its_length_or_with_the_connection() -> None:
    reply = await posted(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi and more")
    assert reply == Reply(200, {"content-length": "2"}, b"hi")
    reply = await posted(b"HTTP/1.0 404 No\r\nRetry-After: 5\r\n\r\nhi")
    assert reply == Reply(404, {"retry-after": "5"}, b"hi")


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
def test_the_host_is_named_as_in_the_url(url: str, host: str) -> None:
    assert HttpClient(read_url(url, PORTS, "")).host == host
