"""The dashboard's HTTP server, with limits for its connections.

Import it only to start a dashboard, since FastAPI and uvicorn are slow to load.

If there are too many connections, the server closes the one that has taken longest to send its
request. Browsers send theirs at once, so silent connections cannot keep them out.
"""

from __future__ import annotations

import asyncio
import contextlib
import socket
from collections.abc import Generator

import h11
import uvicorn
from uvicorn.protocols.http.h11_impl import H11Protocol
from uvicorn.server import ServerState

from nonsuch.live.run import open_files_max
from nonsuch.text.addresses import Place
from nonsuch.web.api import Dashboard
from nonsuch.web.guard import DASHBOARD_PORT
from nonsuch.web.listener import BACKLOG, listen
from nonsuch.web.stream import Connection

CONNECTIONS_MAX = 1_100
"""A little more than twice the clients of a feed, since browsers also load files."""

FILES_RESERVED = 256
"""Files that this process may need besides the dashboard's connections."""

REQUEST_SECONDS = 10.0
"""Longest time to send a request."""

HEAD_BYTES_MAX = 32 * 1024
"""Largest size of the request line and headers; a browser's take 1 KiB."""

STOP_SECONDS = 0.4
"""Time for streams to end before their connections are closed."""

ACCEPTED_MAX = 100
"""Connections to accept at once. This must be far below the limit of connections, or one could be
closed before its request is read."""

_INCOMPLETE = (h11.IDLE, h11.SEND_BODY)
"""States of a client whose request is not complete."""


class _Connections(ServerState):
    """The connections of a server. Those with an incomplete request are kept in order."""

    def __init__(self, connections_max: int) -> None:
        super().__init__()
        self._connections_max = connections_max
        self.incomplete: dict[_Protocol, None] = {}

    def admit(self) -> None:
        """Make room for a new connection: if there are too many, close the slowest."""
        if len(self.connections) > self._connections_max:
            slowest = next(iter(self.incomplete))
            del self.incomplete[slowest]
            self.connections.discard(slowest)
            slowest.transport.abort()


class _Protocol(H11Protocol):
    """A connection with a time limit for requests, which can be aborted."""

    server_state: _Connections
    _silence: asyncio.TimerHandle | None = None

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        super().connection_made(transport)
        self.app_state = {**self.app_state, "connection": Connection(transport, self.flow)}
        self._expect()
        self.server_state.admit()

    def data_received(self, data: bytes) -> None:
        if self._silence is None:
            self._expect()
        super().data_received(data)
        if self.conn.their_state is not h11.IDLE:
            self._expect_no_more()
        if self.conn.their_state not in _INCOMPLETE:
            self.server_state.incomplete.pop(self, None)

    def on_response_complete(self) -> None:
        super().on_response_complete()
        if self.conn.their_state in _INCOMPLETE and not self.transport.is_closing():
            self.server_state.incomplete[self] = None

    def connection_lost(self, exc: Exception | None) -> None:
        self._expect_no_more()
        self.server_state.incomplete.pop(self, None)
        super().connection_lost(exc)

    def _expect(self) -> None:
        self.server_state.incomplete.setdefault(self)
        self._silence = self.loop.call_later(REQUEST_SECONDS, self.transport.abort)

    def _expect_no_more(self) -> None:
        if self._silence is not None:
            self._silence.cancel()
            self._silence = None


class _Server(uvicorn.Server):
    """A uvicorn server that leaves signals to the program, and tells when it is ready."""

    def __init__(self, config: uvicorn.Config) -> None:
        super().__init__(config)
        files = open_files_max(CONNECTIONS_MAX + FILES_RESERVED)
        possible = CONNECTIONS_MAX if files is None else max(1, files - FILES_RESERVED)
        self.server_state = _Connections(min(CONNECTIONS_MAX, possible))
        self.ready = asyncio.Event()

    @contextlib.contextmanager
    def capture_signals(self) -> Generator[None, None, None]:
        yield

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        await super().startup(sockets)
        for listener in sockets or ():
            listener.listen(BACKLOG)  # asyncio has set this to the number to accept at once.
        self.ready.set()

    def abort(self) -> None:
        """Close every connection now."""
        for connection in list(self.server_state.connections):
            transport: asyncio.Transport | None = connection.transport
            if transport is not None:
                transport.abort()


class Serving:
    """A running dashboard server, from `serve` until `close`."""

    def __init__(self, app: Dashboard, server: _Server, listener: socket.socket) -> None:
        self._app = app
        self._server = server
        self.port: int = listener.getsockname()[1]
        self._task = asyncio.ensure_future(server.serve([listener]))

    @property
    def url(self) -> str:
        """The address of the page."""
        return f"http://{Place(self._app.access.host, self.port)}/"

    @property
    def has_mining(self) -> bool:
        """Whether other devices can mine for the pool that it shows."""
        return self._app.mining is not None

    async def ready(self) -> None:
        """Wait until the server answers. Raises the error if it cannot start."""
        ready = asyncio.ensure_future(self._server.ready.wait())
        await asyncio.wait([ready, self._task], return_when=asyncio.FIRST_COMPLETED)
        ready.cancel()
        if self._task.done():
            self._task.result()

    async def close(self) -> None:
        """End all streams, finish open requests, and free the port. This takes a second at most."""
        self._app.feed.close()
        if self._app.mining is not None:
            await self._app.mining.close()
        self._server.should_exit = True
        loop = asyncio.get_running_loop()
        timer = loop.call_later(STOP_SECONDS, self._server.abort)
        try:
            await self._task
        finally:
            timer.cancel()


async def serve(app: Dashboard, host: str = "127.0.0.1", port: int = DASHBOARD_PORT) -> Serving:
    """Serve a dashboard in the running loop, on this port or the next free one.

    Raises `LocalError` if no port is free, or if the host is not an address of this machine.
    """
    return await serve_on(app, listen(host, port))


async def serve_on(app: Dashboard, listener: socket.socket) -> Serving:
    """Serve a dashboard in the running loop, on a socket that listens."""
    config = uvicorn.Config(
        app,
        http=_Protocol,
        ws="none",
        lifespan="off",
        log_config=None,
        log_level="error",
        access_log=False,
        proxy_headers=False,
        server_header=False,
        timeout_graceful_shutdown=1,
        backlog=ACCEPTED_MAX,
        h11_max_incomplete_event_size=HEAD_BYTES_MAX,
    )
    serving = Serving(app, _Server(config), listener)
    await serving.ready()
    return serving
