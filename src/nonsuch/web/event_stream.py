"""The event stream as an HTTP response.

Messages are written directly to the connection. A client that does not read only blocks its own
connection. When its queue is full, the connection is aborted: a normal close would wait until the
client has read everything.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable

from starlette.requests import Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from nonsuch.live.httpserver import BodyWriter
from nonsuch.web.feed import FeedClient

Abort = Callable[[], object]
Join = Callable[[Abort], FeedClient]


class EventStream(Response):
    """The messages of a new client as server-sent events, until the client or the server ends them.

    `join` gets what ends the client's connection, and returns the client. `leave` gets the client
    when its stream has ended.
    """

    def __init__(self, request: Request, join: Join, leave: Callable[[FeedClient], None]) -> None:
        super().__init__()
        self._connection: BodyWriter = request.state.connection
        self._connection.has_chunks = request.scope["http_version"] == "1.1"
        self._leave = leave
        self._client = join(self._connection.abort)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Send the head, then queued messages as fast as the client reads."""
        client, connection = self._client, self._connection
        watching = asyncio.ensure_future(self._wait_for_disconnect(receive))
        try:
            headers = [
                (b"content-type", b"text/event-stream; charset=utf-8"),
                (b"x-accel-buffering", b"no"),  # Proxies must pass each event on at once.
            ]
            await send({"type": "http.response.start", "status": 200, "headers": headers})
            client.write_to(connection)
            while await client.wait_for_message():
                await connection.drain()
                if data := client.take():
                    connection.write(data)
            await send({"type": "http.response.body", "body": b"", "more_body": False})
        finally:
            self._leave(client)
            watching.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await watching

    async def _wait_for_disconnect(self, receive: Receive) -> None:
        while (await receive())["type"] != "http.disconnect":
            pass
        self._client.close()
