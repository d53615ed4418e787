"""Posts JSON to the HTTP servers of others: Bitcoin nodes and chat services.

Each request has a connection of its own, which ends with the answer. The time is limited by the
callers, because they report what took too long.

Requests have a password or a token, and a person may have typed http:// for https://. So the first
request to another machine without TLS is a probe without them, and so is the first after a failure.
"""

from __future__ import annotations

import asyncio
import re
import ssl
import string
from collections.abc import Callable
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import quote

import h11

from nonsuch.errors import RemoteProtocolError
from nonsuch.live.sockets.outgoing import connect_host, resolve_tcp
from nonsuch.support.text.addresses import HostPort, Url, is_loopback

READ_BYTES = 2**18
WRITE_BYTES = 2**16

_IN_TARGET = "".join(sorted(set(string.punctuation) - set('"<>\\^`{|}')))
"""Characters that stand in a URL as they are (RFC 3986); `%` is already part of an escape."""

USUAL_PORTS = {"https": 443, "http": 80}
"""By scheme. `parse_url` takes the first one for a URL without a scheme."""

_WANTS_TLS = re.compile(rb"\b(HTTPS|SSL|TLS)\b")
"""In the plain answers of nginx, Apache and Go's servers on a port with TLS."""

Streams = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class HttpReply(NamedTuple):
    """The answer of a server. The names of its headers are in lower case."""

    status: int
    headers: dict[str, str]
    body: bytes


class HttpClient:
    """Posts to one URL, whose scheme is `http` or `https`."""

    def __init__(self, url: Url) -> None:
        self._address = url.address
        self._has_default_port = url.address.port == USUAL_PORTS[url.scheme]
        self._target = quote((url.path or "/") + url.query.partition("#")[0], safe=_IN_TARGET)
        self._tls = ssl.create_default_context() if url.scheme == "https" else None
        self._is_exposed = self._tls is None and not is_loopback(url.address.host)
        self._needs_probe = self._is_exposed

    @property
    def host(self) -> str:
        """The value of the header `Host`."""
        name = self._address.host.encode("idna").decode()
        address = str(HostPort(name, self._address.port))
        return address.rpartition(":")[0] if self._has_default_port else address

    async def connect(self) -> Streams:
        """A connection for one request. Raises `OSError`; for a wrong certificate, `SSLError`."""
        try:
            raw = await connect_host(*self._address, resolve_tcp)
        except BaseException:
            self._needs_probe = self._is_exposed  # The server may come back with TLS.
            raise
        name = None if self._tls is None else self._address.host
        return await asyncio.open_connection(sock=raw, ssl=self._tls, server_hostname=name)

    async def post(
        self,
        streams: Streams,
        body: bytes,
        headers: dict[str, str],
        *,
        bytes_max: int,
        on_bytes: Callable[[], None] = lambda: None,
    ) -> HttpReply:
        """Send a request, and close the connection after the answer.

        A body of more than `bytes_max` bytes is cut, but it stays longer than that.
        `on_bytes` is called whenever a part of the request has left, or one of the answer has come.
        Raises `OSError` if the server hangs up, and `RemoteProtocolError` if it sends no HTTP.
        """
        common = [("Host", self.host), ("Connection", "close")]
        if self._needs_probe:
            probe = h11.Request(method="GET", target="/", headers=common)
            reply = await _send_request(streams, probe, b"", READ_BYTES, on_bytes)
            if reply.status == HTTPStatus.BAD_REQUEST and _WANTS_TLS.search(reply.body):
                return reply
            self._needs_probe = False
            streams = await self.connect()
        content = [("Content-Type", "application/json"), ("Content-Length", str(len(body)))]
        fields = [*common, *content, *headers.items()]
        request = h11.Request(method="POST", target=self._target, headers=fields)
        try:
            return await _send_request(streams, request, body, bytes_max, on_bytes)
        except BaseException:
            self._needs_probe = self._is_exposed
            raise


async def _send_request(
    streams: Streams,
    request: h11.Request,
    body: bytes,
    bytes_max: int,
    on_bytes: Callable[[], None],
) -> HttpReply:
    reader, writer = streams
    http = h11.Connection(h11.CLIENT)
    try:
        events = request, h11.Data(data=body), h11.EndOfMessage()
        data = b"".join(http.send(event) or b"" for event in events)
        for start in range(0, len(data), WRITE_BYTES):
            writer.write(data[start : start + WRITE_BYTES])
            await writer.drain()
            on_bytes()
        return await _read_reply(http, reader, bytes_max, on_bytes)
    finally:
        writer.transport.abort()  # A server that hangs would delay an orderly end.


async def _read_reply(
    http: h11.Connection, reader: asyncio.StreamReader, bytes_max: int, on_bytes: Callable[[], None]
) -> HttpReply:
    status, headers, body = 0, dict[str, str](), bytearray()
    has_bytes = has_ended = False
    try:
        while True:
            match http.next_event():
                case h11.Response(status_code=status, headers=fields):
                    headers = {name.decode(): value.decode("latin-1") for name, value in fields}
                case h11.Data(data=data) if len(body) <= bytes_max:
                    body += data
                case h11.Data() | h11.EndOfMessage():
                    return HttpReply(status, headers, bytes(body))
                case h11.NEED_DATA:
                    data = await reader.read(READ_BYTES)
                    on_bytes()
                    has_bytes, has_ended = has_bytes or bool(data), not data
                    http.receive_data(data)
                case _:
                    pass
    except h11.RemoteProtocolError as error:
        if has_ended and (status or not has_bytes):
            raise ConnectionError("incomplete answer" if status else "no answer") from None
        raise RemoteProtocolError(str(error)) from None
