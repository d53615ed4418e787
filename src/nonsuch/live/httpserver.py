"""HTTP servers on uvicorn, with limits for their connections.

`HttpServer` is for programs: metrics, and JSON-RPC. `BrowserServer` is for the dashboard, which
thousands of browsers may call.

uvicorn has no setting that limits the time for a request, or that closes a silent connection to
make room for a new one. So this file, and no other, uses parts that uvicorn does not document.
pyproject.toml has an upper bound for its version.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Callable, Generator
from functools import partial
from typing import TYPE_CHECKING

import h11
import uvicorn
from uvicorn.protocols.http.flow_control import FlowControl
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.server import ServerState

from nonsuch.live.sockets.listeners import open_server
from nonsuch.support.system.timers import Timer

if TYPE_CHECKING:
    from starlette.types import ASGIApp

CONNECTIONS_MAX = 100
"""Programs for mining use one to ten, and a Prometheus one. If there are more, the server closes
the one that has sent no complete request for the longest time."""

HEAD_BYTES_MAX = 16 * 1024
"""Largest size of the first line and the headers, which take a few hundred bytes."""

REQUEST_SECONDS = 30.0
"""Longest time to send a request, and between two of them; Bitcoin Core's -rpcservertimeout."""

_INCOMPLETE = (h11.IDLE, h11.SEND_BODY)
"""States of a caller whose request is not complete."""


config_of = partial(uvicorn.Config, ws="none", log_config=None, log_level="error", access_log=False)
"""Settings for uvicorn, without WebSockets and with a log of errors only."""


class BodyWriter:
    """Writes the body of a response directly to its connection, after the head was sent.

    This takes less than half the time of a write through uvicorn.
    """

    def __init__(self, transport: asyncio.Transport, flow: FlowControl) -> None:
        self.abort = transport.abort
        self.drain = flow.drain
        self.has_chunks = True
        """Whether the client speaks HTTP/1.1. Otherwise the body ends with the connection."""
        self._transport = transport
        self._flow = flow

    @property
    def is_ready(self) -> bool:
        """Whether a message can be written now without being queued."""
        return not (self._flow.write_paused or self._transport.is_closing())

    def write(self, message: bytes) -> None:
        """Write a part of the body, as a chunk if possible (RFC 9112, section 7.1)."""
        if self.has_chunks:
            message = b"%x\r\n%b\r\n" % (len(message), message)
        if not self._transport.is_closing():  # uvloop would raise, if the client has just left.
            self._transport.write(message)


class _Connections(ServerState):
    """The connections of a server. Those with an incomplete request are kept in order.

    The head of a request must come within `seconds()`. The application limits the time for a body.
    """

    timed: tuple[object, ...] = (h11.IDLE,)
    """States of a caller in which its time runs."""

    def __init__(self, connections_max: int, seconds: Callable[[], float]) -> None:
        super().__init__()
        self._connections_max = connections_max
        self.seconds = seconds
        self.incomplete: dict[_TimedHttp, None] = {}

    def make_room(self) -> None:
        """Make room for a new connection: if there are too many, close the slowest."""
        if self.count() > self._connections_max:
            slowest = next(iter(self.incomplete))
            del self.incomplete[slowest]
            self.connections.discard(slowest)
            slowest.transport.abort()

    def count(self) -> int:
        """The connections that count towards the limit."""
        return len(self.connections)

    def on_response(self, connection: _TimedHttp) -> None:
        """A connection may send another request. Its time begins with the first byte."""
        self.incomplete[connection] = None

    def abort(self) -> None:
        for connection in list(self.connections):
            connection.transport.abort()


class _ProgramConnections(_Connections):
    """Connections whose time includes the body of a request, and the pause before it."""

    timed = _INCOMPLETE

    def count(self) -> int:
        return sum(not client.transport.is_closing() for client in self.connections)

    def on_response(self, connection: _TimedHttp) -> None:
        connection.start_timeout()


class _TimedHttp(H11Protocol):
    """A connection with a time limit for requests. Each request has it as `state.connection`."""

    server_state: _Connections
    _timeout: Timer | None = None

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self.app_state = {**self.app_state, "connection": BodyWriter(transport, self.flow)}
        self.start_timeout()
        self.server_state.make_room()

    def data_received(self, data: bytes) -> None:
        self.start_timeout()
        super().data_received(data)
        if self.conn.their_state not in self.server_state.timed:
            self._cancel_timeout()
        if self.conn.their_state not in _INCOMPLETE:
            self.server_state.incomplete.pop(self, None)

    def on_response_complete(self) -> None:
        super().on_response_complete()
        if self.conn.their_state in _INCOMPLETE and self in self.connections:
            self.server_state.on_response(self)

    def connection_lost(self, exc: Exception | None) -> None:
        self._cancel_timeout()
        self.server_state.incomplete.pop(self, None)
        super().connection_lost(exc)

    def start_timeout(self) -> None:
        """Begin the time for a request, unless it runs already."""
        if self._timeout is None:
            self.server_state.incomplete.setdefault(self)
            self._timeout = Timer(self.server_state.seconds(), self.transport.abort)

    def _cancel_timeout(self) -> None:
        if self._timeout is not None:
            self._timeout.cancel()
            self._timeout = None


class BrowserServer(uvicorn.Server):
    """A uvicorn server that leaves signals to the program, and reports when it is `ready`.

    It has at most `connections_max` connections, and the head of each request must come within
    `seconds()`. `backlog` connections may wait to be accepted.
    """

    def __init__(
        self,
        config: uvicorn.Config,
        connections_max: int,
        seconds: Callable[[], float],
        backlog: int,
    ) -> None:
        config.http = _TimedHttp
        super().__init__(config)
        self.server_state = self._connections = _Connections(connections_max, seconds)
        self.ready = asyncio.Event()
        self._backlog = backlog

    @contextlib.contextmanager
    def capture_signals(self) -> Generator[None]:
        """Install no handlers."""
        yield

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        """Begin to accept connections."""
        await super().startup(sockets)
        for listener in sockets or ():
            listener.listen(self._backlog)  # asyncio has set this to the number to accept at once.
        self.ready.set()

    async def close(self, seconds: float, serving: asyncio.Future[None]) -> None:
        """End the task of `serve`. Connections that are still open after `seconds` are aborted."""
        self.should_exit = True
        timer = asyncio.get_running_loop().call_later(seconds, self._connections.abort)
        try:
            await serving
        finally:
            timer.cancel()


class HttpServer:
    """Serves an application from `listen` until `close`, at the host and port of its `address`."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app
        self._state = _ProgramConnections(CONNECTIONS_MAX, lambda: REQUEST_SECONDS)
        self._server: asyncio.Server | None = None
        self.address = "", 0

    async def listen(self, host: str, port: int) -> None:
        """Let callers in. Raises `OSError` if the port is not available."""
        config = config_of(
            self._app,
            interface="asgi3",
            timeout_keep_alive=int(REQUEST_SECONDS),
            h11_max_incomplete_event_size=HEAD_BYTES_MAX,
        )
        config.load()
        self._server = await open_server(partial(_TimedHttp, config, self._state, {}), host, port)
        self.address = self._server.sockets[0].getsockname()[:2]

    async def close(self) -> None:
        """Close all connections, and free the port."""
        assert self._server is not None, "it listens"
        self._server.close()
        self._state.abort()
        await asyncio.gather(*self._state.tasks)
