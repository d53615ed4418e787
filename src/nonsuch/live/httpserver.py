"""A small HTTP server in the event loop of a node, for programs: metrics, and JSON-RPC.

The dashboard has a server of its own, because thousands of browsers may call it.
"""

from __future__ import annotations

import asyncio
from functools import partial

import h11
import uvicorn
from starlette.types import ASGIApp
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.server import ServerState

from nonsuch.live.sockets.listening import opened

CONNECTIONS_MAX = 100
"""Programs for mining use one to ten, and a Prometheus one. If there are more, the server closes
the one that has sent no complete request for the longest time."""

HEAD_BYTES_MAX = 16 * 1024
"""Largest size of the first line and the headers, which take a few hundred bytes."""

REQUEST_SECONDS = 30.0
"""Longest time to send a request, and between two of them; Bitcoin Core's -rpcservertimeout."""

_INCOMPLETE = (h11.IDLE, h11.SEND_BODY)
"""States of a caller whose request is not complete."""


class _Connection(H11Protocol):
    """The connection of a caller, which must send each request in time."""

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self._expect_request()
        callers = [each for each in self.connections if isinstance(each, _Connection)]
        callers = [each for each in callers if not each.transport.is_closing()]
        if len(callers) > CONNECTIONS_MAX:
            silent = [each for each in callers if not each._late.cancelled()]
            min(silent, key=lambda each: each._late.when()).transport.abort()

    def _expect_request(self) -> None:
        self._late = self.loop.call_later(REQUEST_SECONDS, self.transport.abort)

    def data_received(self, data: bytes) -> None:
        super().data_received(data)
        if self.conn.their_state not in _INCOMPLETE:
            self._late.cancel()

    def on_response_complete(self) -> None:
        super().on_response_complete()
        if self.conn.their_state in _INCOMPLETE:
            self._expect_request()

    def connection_lost(self, exc: Exception | None) -> None:
        self._late.cancel()
        super().connection_lost(exc)


class HttpServer:
    """Serves an application from `listen` until `close`, at the host and port of its `address`."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app
        self._state = ServerState()
        self._server: asyncio.Server | None = None
        self.address = "", 0

    async def listen(self, host: str, port: int) -> None:
        """Let callers in. Raises `OSError` if the port is not available."""
        config = uvicorn.Config(
            self._app,
            interface="asgi3",
            ws="none",
            log_config=None,
            log_level="error",
            access_log=False,
            timeout_keep_alive=int(REQUEST_SECONDS),
            h11_max_incomplete_event_size=HEAD_BYTES_MAX,
        )
        config.load()
        self._server = await opened(partial(_Connection, config, self._state, {}), host, port)
        self.address = self._server.sockets[0].getsockname()[:2]

    async def close(self) -> None:
        """Close all connections, and free the port."""
        assert self._server is not None, "it listens"
        self._server.close()
        for connection in self._state.connections:
            connection.transport.abort()
        await asyncio.gather(*self._state.tasks)
