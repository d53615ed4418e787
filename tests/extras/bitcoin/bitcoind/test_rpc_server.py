"""The test node's HTTP server: kept connections, long polls, and callers that break its limits."""

import asyncio

import pytest

from nonsuch.extras.bitcoin.bitcoind import rpc_server as server_module
from nonsuch.extras.bitcoin.bitcoind.rpc_server import RpcServer
from nonsuch.live import httpserver
from tests.extras.bitcoin.bitcoind.nodes import served

LOGIN = "Authorization: Basic X19jb29raWVfXzpzZWNyZXQ="


def post(body: str) -> bytes:
    head = f"POST / HTTP/1.1\r\nHost: x\r\n{LOGIN}\r\nContent-Length: {len(body)}\r\n\r\n"
    return (head + body).encode()


async def sent(server: RpcServer, data: bytes) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    reader, writer = await asyncio.open_connection("127.0.0.1", server.port)
    writer.write(data)
    return reader, writer


async def test_calls_on_one_connection_are_answered_one_after_the_other() -> None:
    calls = [post(f'{{"method":"getblockhash","params":[{each}],"id":{each}}}') for each in (0, 1)]
    async with served() as (_node, server, _client):
        reader, writer = await sent(server, b"".join(calls))
        first = await reader.readuntil(b'"id":0}\n')
        assert first.startswith(b"HTTP/1.1 200 ")
        second = await reader.readuntil(b'"id":1}\n')
        assert second.startswith(b"HTTP/1.1 500 ")
        writer.close()


async def test_ckpool_can_read_an_answer_line_by_line() -> None:
    """ckpool (src/ckpool.c) sends this head, and wants `200 OK` and a line that begins with {."""
    body = '{"method": "getblockcount"}\n'
    head = f"POST / HTTP/1.1\n{LOGIN}\nHost: 127.0.0.1:18443\nContent-type: application/json\n"
    async with served() as (_node, server, _client):
        reader, writer = await sent(server, f"{head}Content-Length: {len(body)}\n\n{body}".encode())
        assert await reader.readline() == b"HTTP/1.1 200 OK\r\n"
        while not (line := await reader.readline()).startswith(b"{"):
            assert line
        assert line == b'{"result":0,"error":null,"id":null}\n'
        writer.close()


async def test_a_long_poll_ends_when_its_caller_hangs_up() -> None:
    begun, ended = asyncio.Event(), asyncio.Event()

    async def described(longpollid: str) -> bytes:
        begun.set()
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()
        return b""

    async with served() as (node, server, _client):
        node.described = described
        call = '{"method":"getblocktemplate","params":[{"rules":["segwit"],"longpollid":"x"}]}'
        _, writer = await sent(server, post(call))
        await begun.wait()
        writer.close()
        await ended.wait()


@pytest.mark.parametrize(
    ("limit", "value", "data"),
    [
        ("REQUEST_SECONDS", 0.05, b""),
        ("REQUEST_SECONDS", 0.05, post("x" * 9)[:-1]),
        ("CONNECTIONS_MAX", 0, b""),
        ("REQUEST_BYTES_MAX", 8, post("x" * 9)),
        ("HEAD_BYTES_MAX", 100, b"POST / HTTP/1.1\r\nHost: " + b"x" * 100),
    ],
)
async def test_a_caller_that_breaks_a_limit_loses_its_connection(
    monkeypatch: pytest.MonkeyPatch, limit: str, value: float, data: bytes
) -> None:
    async with served() as (node, _server, _client):
        module = server_module if limit == "REQUEST_BYTES_MAX" else httpserver
        monkeypatch.setattr(module, limit, value)
        strict = await RpcServer.start(node, "secret", 0)
        try:
            reader, writer = await sent(strict, data)
            assert (await reader.read()).partition(b"\r\n")[0] in (
                b"",
                b"HTTP/1.1 400 Bad Request",
                b"HTTP/1.1 413 Content Too Large",
            )
            writer.close()
        finally:
            await strict.close()


async def test_silent_callers_make_room_for_others() -> None:
    call = post('{"method":"getblockcount","params":[],"id":1}')
    async with served() as (_node, server, _client):
        talking = await sent(server, call)
        await talking[0].readuntil(b'"id":1}\n')
        silent = [await sent(server, b"") for _ in range(3 * httpserver.CONNECTIONS_MAX)]
        for _ in range(3):
            reader, writer = await sent(server, call)
            await reader.readuntil(b'"id":1}\n')
            writer.close()
        assert await silent[0][0].read() == b""
        for _, writer in (talking, *silent):
            writer.close()
