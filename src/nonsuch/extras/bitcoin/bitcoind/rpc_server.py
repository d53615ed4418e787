"""JSON-RPC over HTTP for the embedded node, as Bitcoin Core serves it to programs for mining.

A user and a password protect it, since pages in a browser can also send requests to this machine.
"""

from __future__ import annotations

import asyncio
import hmac
from base64 import b64encode
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import msgspec
from msgspec import UNSET, Meta, Raw, Struct, UnsetType

from nonsuch.errors import LocalError, as_local_error
from nonsuch.extras.bitcoin.bitcoind.embedded import EmbeddedNode
from nonsuch.extras.bitcoin.bitcoind.rpc_methods import NO_METHOD, RpcError, RpcMethods
from nonsuch.live.httpserver import HttpServer
from nonsuch.support.system.durable_files import write_private
from nonsuch.support.system.permissions import ensure_private_folder

if TYPE_CHECKING:
    from starlette.types import Receive, Scope, Send

PORT = 18443
"""Bitcoin Core's port for JSON-RPC on regtest."""

HOST = "127.0.0.1"

COOKIE_USER = "__cookie__"

REQUEST_BYTES_MAX = 8 * 1024 * 1024 + 1024
"""The largest block in hex."""

BATCH_MAX = 1000
"""Calls in one request. Programs for mining put some ten together."""

INVALID_REQUEST = -32600
PARSE_ERROR = -32700

_NOT_JSON = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)

_Calls = Annotated[list[Raw], Meta(max_length=BATCH_MAX)]

_STATUS = {INVALID_REQUEST: HTTPStatus.BAD_REQUEST, NO_METHOD: HTTPStatus.NOT_FOUND}
"""Bitcoin Core, src/httprpc.cpp: the status of errors in JSON-RPC 1.0; 500 for all others."""

_NO_ID = Raw(b"null")


class _RpcCall(Struct, frozen=True):
    method: str
    params: list[object] | dict[str, object] | None = None
    id: Raw | UnsetType = UNSET
    jsonrpc: str = "1.0"

    @property
    def is_new(self) -> bool:
        """Whether this is JSON-RPC 2.0."""
        return self.jsonrpc == "2.0"


class _Error(Struct, frozen=True):
    code: int
    message: str


class RpcServer(HttpServer):
    """Serves a node until `close`. Make one with `start`."""

    def __init__(self, node: EmbeddedNode, password: str) -> None:
        super().__init__(self._serve_request)
        self._methods = RpcMethods(node)
        self._login = b"Basic " + b64encode(f"{COOKIE_USER}:{password}".encode())

    @classmethod
    async def start(cls, node: EmbeddedNode, password: str, port: int = PORT) -> RpcServer:
        """Listen on this machine. Raises `LocalError` if the port is taken."""
        server = cls(node, password)
        try:
            await server.listen(HOST, port)
        except OSError as error:
            raise LocalError(
                f"cannot listen on {HOST}:{port} ({error.strerror}): stop the other node, or choose"
                " another --port"
            ) from None
        return server

    @property
    def port(self) -> int:
        """The port at which it listens."""
        return self.address[1]

    async def _serve_request(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Answer a request, unless the caller hangs up: a long poll may take hours."""
        headers = [(b"Content-Type", b"application/json")]
        body = await _read_body(receive)
        if body is None:
            status, answer = HTTPStatus.REQUEST_ENTITY_TOO_LARGE, b""
            headers.append((b"Connection", b"close"))
        else:
            login = dict(scope["headers"]).get(b"authorization", b"")
            answering = asyncio.ensure_future(self._answer_request(scope["method"], login, body))
            gone = asyncio.ensure_future(receive())
            await asyncio.wait([answering, gone], return_when=asyncio.FIRST_COMPLETED)
            gone.cancel()
            if not answering.done():
                answering.cancel()
                await asyncio.wait([answering])
                return
            status, answer = answering.result()
            answer += b"\n" if answer else b""  # ckpool reads lines.
        if status == HTTPStatus.UNAUTHORIZED:
            headers.append((b"WWW-Authenticate", b'Basic realm="jsonrpc"'))
        headers.append((b"Content-Length", b"%d" % len(answer)))
        await send({"type": "http.response.start", "status": status, "headers": headers})
        await send({"type": "http.response.body", "body": answer})

    async def _answer_request(
        self, method: str, login: bytes, body: bytes
    ) -> tuple[HTTPStatus, bytes]:
        if method != "POST":
            return HTTPStatus.METHOD_NOT_ALLOWED, b"JSONRPC server handles only POST requests"
        if not hmac.compare_digest(login, self._login):
            return HTTPStatus.UNAUTHORIZED, b""
        if body.lstrip()[:1] != b"[":
            return await self._answer_call(body)
        try:
            calls = msgspec.json.decode(body, type=_Calls)
        except msgspec.ValidationError:
            why = f"a request has at most {BATCH_MAX} calls"
            return _encode_answer(_NO_ID, error=_Error(INVALID_REQUEST, why))
        except _NOT_JSON:
            return _encode_answer(_NO_ID, error=_Error(PARSE_ERROR, "Parse error"))
        answers = [data for call in calls if (data := (await self._answer_call(bytes(call)))[1])]
        if calls and not answers:
            return HTTPStatus.NO_CONTENT, b""
        return HTTPStatus.OK, b"[" + b",".join(answers) + b"]"

    async def _answer_call(self, body: bytes) -> tuple[HTTPStatus, bytes]:
        """The answer to one call. It is empty if the caller wants none."""
        try:
            call = msgspec.json.decode(body, type=_RpcCall)
        except msgspec.ValidationError as error:
            return _encode_answer(_NO_ID, error=_Error(INVALID_REQUEST, str(error)))
        except _NOT_JSON:
            return _encode_answer(_NO_ID, error=_Error(PARSE_ERROR, "Parse error"))
        number, is_new = _NO_ID if call.id is UNSET else call.id, call.is_new
        try:
            result = await self._methods.call(call.method, call.params or ())
        except RpcError as error:
            answer = _encode_answer(number, error=_Error(error.code, str(error)), is_new=is_new)
        else:
            answer = _encode_answer(number, result, is_new=is_new)
        return (HTTPStatus.NO_CONTENT, b"") if is_new and call.id is UNSET else answer


async def _read_body(receive: Receive) -> bytes | None:
    """The body of a request; None if it is too long, or does not arrive whole."""
    body, is_whole = bytearray(), False
    while not is_whole:
        message = await receive()
        body += message.get("body", b"")
        if len(body) > REQUEST_BYTES_MAX or message["type"] == "http.disconnect":
            return None
        is_whole = not message.get("more_body", False)
    return bytes(body)


def _encode_answer(
    request: Raw, result: object = None, *, error: _Error | None = None, is_new: bool = False
) -> tuple[HTTPStatus, bytes]:
    """The status and body of an answer. JSON-RPC 2.0 has either a result or an error."""
    if is_new:
        part = {"result": result} if error is None else {"error": error}
        return HTTPStatus.OK, msgspec.json.encode({"jsonrpc": "2.0", **part, "id": request})
    answer = msgspec.json.encode({"result": result, "error": error, "id": request})
    if error is None:
        return HTTPStatus.OK, answer
    return _STATUS.get(error.code, HTTPStatus.INTERNAL_SERVER_ERROR), answer


def write_cookie(path: Path, password: str) -> None:
    """Write a password into a file that only the user can read."""
    advice = "name another one with --cookie FILE"
    with as_local_error(f"cannot write the cookie file {path}", advice=advice):
        ensure_private_folder(path.parent)
        write_private(path, f"{COOKIE_USER}:{password}".encode())
