"""A proxy through which a benchmark watches the traffic between two real nodes."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable

Watcher = Callable[[bytes], object]


async def start_proxy(port: int, from_caller: Watcher, to_caller: Watcher) -> int:
    """Returns its own port. It passes each connection on to `port`, until the event loop ends."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        answers, requests = await asyncio.open_connection("127.0.0.1", port)
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.gather(
                _copy(reader, requests, from_caller), _copy(answers, writer, to_caller)
            )

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    return int(server.sockets[0].getsockname()[1])


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, watch: Watcher) -> None:
    with contextlib.suppress(ConnectionError), contextlib.closing(writer):
        while data := await reader.read(2**16):
            watch(data)
            writer.write(data)
            await writer.drain()
