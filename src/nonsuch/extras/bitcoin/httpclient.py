"""Posts JSON to the HTTP servers of others: Bitcoin nodes and chat services.

httpcore2 speaks HTTP on a connection of ours, which ends with the answer. It follows no redirect,
takes no proxy from the environment, and unpacks nothing.

Requests have a password or a token, and a person may have typed http:// for https://. So the first
request to another machine without TLS is a probe without them, and so is the first after a failure.
"""

from __future__ import annotations

import asyncio
import re
import ssl
import string
from contextlib import aclosing
from http import HTTPStatus
from typing import NamedTuple
from urllib.parse import quote

import httpcore2

from nonsuch.errors import RemoteProtocolError
from nonsuch.live.sockets.outgoing import connect_host, resolve_tcp
from nonsuch.support.system import timers
from nonsuch.support.text.addresses import Url, is_loopback

WRITE_BYTES = 2**16
"""A server that takes this much of a request is not silent."""

_IN_TARGET = "".join(sorted(set(string.punctuation) - set('"<>\\^`{|}')))
"""Characters that stand in a URL as they are (RFC 3986); `%` is already part of an escape."""

USUAL_PORTS = {"https": 443, "http": 80}
"""By scheme. `parse_url` takes the first one for a URL without a scheme."""

_WANTS_TLS = re.compile(rb"\b(HTTPS|SSL|TLS)\b")
"""In the plain answers of nginx, Apache and Go's servers on a port with TLS."""


class HttpReply(NamedTuple):
    """The answer of a server. The names of its headers are in lower case."""

    status: int
    headers: dict[str, str]
    body: bytes


class Stream(httpcore2.AsyncNetworkStream):
    """A connection whose server may be silent for `seconds`. httpcore2 would count our pauses."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, seconds: float
    ) -> None:
        self._reader, self._writer, self._seconds = reader, writer, seconds
        self.beginning, self.has_ended = b"", False

    async def read(self, max_bytes: int, timeout: float | None = None) -> bytes:  # noqa: ASYNC109
        """The next bytes of the answer."""
        async with timers.timeout(self._seconds):
            data = await self._reader.read(max_bytes)
        self.beginning, self.has_ended = self.beginning or data[:1], not data
        return data

    async def write(self, buffer: bytes, timeout: float | None = None) -> None:  # noqa: ASYNC109
        """Send a part of the request."""
        for start in range(0, len(buffer), WRITE_BYTES):
            self._writer.write(buffer[start : start + WRITE_BYTES])
            async with timers.timeout(self._seconds):
                await self._writer.drain()

    async def aclose(self) -> None:
        """A server that hangs would delay an orderly end."""
        self._writer.transport.abort()


class HttpClient:
    """Posts to one URL, whose scheme is `http` or `https`.

    A body of more than `bytes_max` bytes is cut, but it stays longer than that.
    """

    def __init__(
        self, url: Url, *, connect_seconds: float, silent_seconds: float, bytes_max: int
    ) -> None:
        self._url, self._bytes_max = url, bytes_max
        self._connect_seconds, self._silent_seconds = connect_seconds, silent_seconds
        self._target = quote((url.path or "/") + url.query.partition("#")[0], safe=_IN_TARGET)
        self._tls = ssl.create_default_context() if url.scheme == "https" else None
        self._is_exposed = self._tls is None and not is_loopback(url.address.host)
        self._needs_probe = self._is_exposed

    async def connect(self) -> Stream:
        """A connection for one request. Raises `OSError`; for a wrong certificate, `SSLError`."""
        host, port = self._url.address
        try:
            raw = await connect_host(host, port, resolve_tcp, self._connect_seconds)
        except BaseException:
            self._needs_probe = self._is_exposed  # The server may come back with TLS.
            raise
        name = None if self._tls is None else host
        async with timers.timeout(self._connect_seconds):
            streams = await asyncio.open_connection(sock=raw, ssl=self._tls, server_hostname=name)
        return Stream(*streams, self._silent_seconds)

    async def post(self, stream: Stream, body: bytes, headers: dict[str, str]) -> HttpReply:
        """Send a request, and close the connection after the answer.

        Raises `OSError` if the server hangs up or is silent, and `RemoteProtocolError` if it sends
        no HTTP.
        """
        if self._needs_probe:
            reply = await self._request(stream, "GET", "/", None, {})
            if reply.status == HTTPStatus.BAD_REQUEST and _WANTS_TLS.search(reply.body):
                return reply
            self._needs_probe = False
            stream = await self.connect()
        headers = {"Content-Type": "application/json", **headers}
        try:
            return await self._request(stream, "POST", self._target, body, headers)
        except BaseException:
            self._needs_probe = self._is_exposed
            raise

    async def _request(
        self, stream: Stream, method: str, target: str, body: bytes | None, headers: dict[str, str]
    ) -> HttpReply:
        host, port = self._url.address
        url = httpcore2.URL(
            scheme=self._url.scheme, host=host.encode("idna"), port=port, target=target
        )
        fields, content = [("Connection", "close"), *headers.items()], bytearray()
        try:
            async with (
                httpcore2.AsyncHTTP11Connection(url.origin, stream) as http,
                http.stream(method, url, headers=fields, content=body) as reply,
                aclosing(reply.aiter_stream()) as parts,
            ):
                async for part in parts:
                    content += part
                    if len(content) > self._bytes_max:
                        break
        except httpcore2.RemoteProtocolError as error:
            if stream.has_ended and stream.beginning in (b"", b"H"):  # as in HTTP/1.1
                why = "incomplete answer" if stream.beginning else "no answer"
                raise ConnectionError(why) from None
            raise RemoteProtocolError(str(error)) from None
        named = {name.decode().lower(): value.decode("latin-1") for name, value in reply.headers}
        return HttpReply(reply.status, named, bytes(content))
