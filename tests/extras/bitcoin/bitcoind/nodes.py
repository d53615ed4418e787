"""Nodes for the tests: our own behind JSON-RPC, and one that gives prepared answers."""

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator, Callable

from nonsuch.extras.bitcoin.bitcoind.embedded import EmbeddedNode
from nonsuch.extras.bitcoin.bitcoind.rpc_client import RpcNode
from nonsuch.extras.bitcoin.bitcoind.rpc_server import COOKIE_USER, RpcServer
from tests.helpers.ports import free_port

PASSWORD = "secret"

CHAIN = {"chain": "regtest", "blocks": 5, "headers": 5}


@contextlib.asynccontextmanager
async def served(**options: int) -> AsyncIterator[tuple[EmbeddedNode, RpcServer, RpcNode]]:
    """A node, its server, and a client of it."""
    node = EmbeddedNode(**options)
    server = await RpcServer.start(node, PASSWORD, free_port())
    try:
        url = f"http://{COOKIE_USER}:{PASSWORD}@127.0.0.1:{server.port}"
        yield node, server, await RpcNode.connect(url)
    finally:
        await server.close()
        await node.close()


async def asked(reader: asyncio.StreamReader) -> tuple[str, str]:
    """The login and the method of a request."""
    head = (await reader.readuntil(b"\r\n\r\n")).decode().lower()
    size = int(head.partition("content-length: ")[2].split("\r")[0])
    method = json.loads(await reader.readexactly(size))["method"]
    return head.partition("authorization: ")[2].split("\r")[0], method


@contextlib.asynccontextmanager
async def answering(answer: Callable[[str, str], bytes]) -> AsyncIterator[str]:
    """The URL of a server whose answers `answer` makes, from the login and the method."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(EOFError, ConnectionError):
            writer.write(answer(*await asked(reader)))

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    async with server:
        yield f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}"


def http(body: object, status: int = 200) -> bytes:
    data = json.dumps(body).encode() if not isinstance(body, bytes) else body
    return b"HTTP/1.1 %d X\r\nContent-Length: %d\r\n\r\n%b" % (status, len(data), data)


def result(value: object) -> bytes:
    return http({"result": value, "error": None, "id": 1})


def error(code: int, message: str = "no") -> bytes:
    return http({"result": None, "error": {"code": code, "message": message}, "id": 1}, 500)
