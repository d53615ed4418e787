"""Access control of the dashboard.

The guard sees every request first. A request must pass all of these checks:

* **Host.** The Host header must have a name of this server. Otherwise a page of another site could
  let its own name point here (DNS rebinding) and read the dashboard with the user's browser. A
  server for this machine accepts `localhost` and its addresses. One for other machines also accepts
  the machine's own names, and one that listens on all addresses accepts any address, since an
  address cannot be redirected. `Access.names` are further names, such as that of a proxy.
* **Token**, if one is set; it is required if other machines can connect. A request has it as a
  bearer token, or once in the address (`?token=…`). The answer to the latter is a cookie and a
  redirect to the address without the token. A browser that has neither gets a page that asks for
  the token. Everybody may read an open dashboard, and mine there: only changes need its token,
  and the whole picture if there is a public one (`Feed.public`).
* **Key.** Pages that mine need only the key that is in their link. It is computed from the token,
  and opens these pages and nothing else. So a class can mine, but cannot stop nodes or use the
  token with other commands.
* **Origin**, for requests that change something. The cookie is `SameSite=Lax`: browsers send it if
  a person follows a link from another site, but with no other request of that site. A link only
  reads (GET), and GET requests change nothing. Requests that change something (POST) need the
  header `X-Nonsuch` and a JSON body. A page of another origin, even another port of the same host,
  must ask for permission to send these (a CORS preflight), and never gets it. If the browser sends
  an Origin header, it must name this server.
* **Size and time** of the request body are limited.

The headers of each answer protect the user's browser: the page can load nothing from other hosts,
cannot be shown in a frame, and runs only scripts that are files of this package, or parts of them.
"""

from __future__ import annotations

import hmac
from http import HTTPStatus
from urllib.parse import quote, urlencode

from starlette.datastructures import MutableHeaders
from starlette.requests import Request
from starlette.responses import HTMLResponse, JSONResponse, Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from nonsuch.support.system.timers import timeout
from nonsuch.web.access_settings import CONTROL, Access, host_name

BODY_BYTES_MAX = 512 * 1024
"""Longest body of a request: enough for a message of 64 KiB with each byte escaped in JSON."""

BODY_SECONDS = 10.0
"""A client must send the body of its request within this time."""

COOKIE_SECONDS = 30 * 86_400

HAS_TOKEN = "nonsuch.has_token"
"""In the scope of a request: whether it has the token, or needs none."""

STREAMS = ("/api/stream", "/api/mining/")
"""Paths of answers that do not end, which a request for the headers alone cannot have."""

POLICY = (
    "default-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none';"
    " object-src 'none'"
)

WORKER_POLICY = f"{POLICY}; script-src 'self' 'wasm-unsafe-eval'"
"""For the workers that mine: they may also run WebAssembly, which this server generates."""

_LOGIN_PAGE = """<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>Nonsuch</title>
<link rel="icon" href="icon.svg" type="image/svg+xml">
<link rel="stylesheet" href="style.css">
<link rel="stylesheet" href="mine/mine.css">
</head>
<body>
<header class="top"><img src="icon.svg" alt="" width="28" height="28"><h1>Nonsuch</h1></header>
<main class="mine">
<form id="form" class="panel">
{wrong}<label class="field">{label}
<input name="{name}" {attrs} required autofocus></label>
<button class="main large">Open</button>
<section><h2>Where is the {name}?</h2>
{where}</section>
</form>
</main>
</body>
</html>
"""
"""For a browser without the token."""

_LOGIN_FILES = frozenset({"/icon.svg", "/style.css", "/mine/mine.css"})
"""The files of this page. Every copy of the package has them, so they need no token."""

_WRONG = '<p class="notice" role="alert">This {name} is wrong. {advice}</p>\n'

_LOGIN_TEXTS = {
    "token": (
        "Token of this dashboard",
        'type="password" autocomplete="current-password"',
        "Copy all of it, without anything else.",
        """<p>The person who has started this dashboard has it.</p>
<ul class="places">
<li>The terminal shows a link that ends with <code>?token=</code> and the token.</li>
<li>If there is no such link, the token is in the file that <code>--token-file</code> names, or in
the variable <code>NONSUCH_TOKEN</code>.</li>
</ul>
""",
    ),
    "key": (
        "Key for mining",
        'autocomplete="off" autocapitalize="none" spellcheck="false"',
        "“Add devices” on the dashboard shows the present one.",
        "<p>The dashboard shows it: click “Add devices” there.</p>\n",
    ),
}
"""What the page asks for: its label, the attributes of its field, advice if it is wrong, and where
people find it."""


def _login_page(name: str, *, is_wrong: bool) -> str:
    label, attrs, advice, where = _LOGIN_TEXTS[name]
    wrong = _WRONG.format(name=name, advice=advice) if is_wrong else ""
    return _LOGIN_PAGE.format(wrong=wrong, label=label, name=name, attrs=attrs, where=where)


_HEADERS = {
    "content-security-policy": POLICY,
    "x-content-type-options": "nosniff",
    "x-frame-options": "DENY",
    "referrer-policy": "no-referrer",
    "cross-origin-opener-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
    "cache-control": "no-store",
}
"""Headers of all answers that do not set them themselves."""


class _Refusal(Exception):
    """The request is refused with this answer."""

    def __init__(self, response: Response) -> None:
        super().__init__()
        self.response = response


def _refusal(status: HTTPStatus, text: str, headers: dict[str, str] | None = None) -> _Refusal:
    return _Refusal(JSONResponse({"text": f"{text[:1].upper()}{text[1:]}."}, status, headers))


def _get_header(request: Request, name: str) -> str:
    """The value of this header; empty if it is missing or occurs more than once."""
    values = request.headers.getlist(name)
    return values[0].strip() if len(values) == 1 else ""


def _cookie_names(request: Request) -> tuple[str, str]:
    """The cookies for the token and the key. All ports of a host get the same cookies."""
    port = request.scope["server"][1]
    return f"nonsuch-{port}", f"nonsuch-mining-{port}"


def _is_mining_path(path: str) -> bool:
    """Whether a page that mines needs this: its own routes, and scripts and styles."""
    if f"{path}/".startswith(("/mine/", "/api/mining/")):
        return True
    return path.endswith((".js", ".css", ".svg")) and not path.startswith("/api/")


class Guard:
    """Wraps an application with the checks above."""

    def __init__(self, app: ASGIApp, access: Access) -> None:
        self._app = app
        self.access = access

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Check a request; then refuse it or pass it on."""
        request, respond = Request(scope), _with_security_headers(send)
        try:
            self._validate_request(request, scope["path"])
            scope = {**scope, HAS_TOKEN: self._has_token(request)}
            if request.method == "POST":
                receive = _replay_body(await _read_body(request, receive), receive)
        except _Refusal as refusal:
            refusal.response.headers["connection"] = "close"  # The rest of the request is not read.
            await refusal.response(scope, receive, respond)
            return
        if request.method == "HEAD":  # The server leaves out the body.
            scope = {**scope, "method": "GET"}
        await self._app(scope, receive, respond)

    def _validate_request(self, request: Request, path: str) -> None:
        """Check everything but the body. Raises `_Refusal`."""
        self._validate_host(request)
        if request.method not in ("GET", "HEAD", "POST"):
            text = f"the method {request.method} is not supported: use GET, HEAD or POST"
            raise _refusal(HTTPStatus.METHOD_NOT_ALLOWED, text, {"allow": "GET, HEAD, POST"})
        if self.access.token:
            self._require_token(request, path)
        if request.method == "POST":
            self._validate_origin(request)
            _require_json_headers(request)
        elif request.method == "HEAD" and path.startswith(STREAMS):
            text = "the stream supports GET only, not HEAD"
            raise _refusal(HTTPStatus.METHOD_NOT_ALLOWED, text, {"allow": "GET"})

    def _validate_host(self, request: Request) -> None:
        name = host_name(_get_header(request, "host"))
        if not name or not self.access.has_name(name):
            raise _refusal(
                HTTPStatus.MISDIRECTED_REQUEST,
                f"the host name {name[:80]!r} is not allowed: use the address that the dashboard"
                " printed when it started, or add the name with --alias",
            )

    def _validate_origin(self, request: Request) -> None:
        """Check the Origin header of requests that change something. Programs need not send one."""
        if "origin" not in request.headers:
            return
        origin = _get_header(request, "origin").lower()
        scheme, _, host = origin.partition("://")
        # A proxy may have replaced the Host header, so the proxy's names are valid too.
        ours = (_get_header(request, "host").lower(), *self.access.names)
        if scheme not in ("http", "https") or host not in ours:
            raise _refusal(
                HTTPStatus.FORBIDDEN,
                f"a page of {origin[:80]!r} may not change anything here;"
                " if a proxy is in front of this dashboard, let it keep the Host header",
            )

    def _require_token(self, request: Request, path: str) -> None:
        access = self.access
        if request.method == "GET":
            self._redirect_with_cookie(request, path)
        if self._has_token(request):
            return
        if request.method != "POST" and (access.is_open or path in _LOGIN_FILES):
            return
        key_cookie = request.cookies.get(_cookie_names(request)[1], "")
        if _is_mining_path(path) and (access.is_open or access.is_mining_key(key_cookie)):
            return
        headers = {"www-authenticate": 'Bearer realm="nonsuch"'}
        if request.method == "GET" and "text/html" in _get_header(request, "accept"):
            name = "key" if path == "/mine" else "token"
            page = _login_page(name, is_wrong=name in request.query_params)
            raise _Refusal(HTMLResponse(page, HTTPStatus.UNAUTHORIZED, headers))
        text = (
            "this dashboard needs its token: open it once with ?token=…, or send the header"
            " Authorization: Bearer …"
        )
        raise _refusal(HTTPStatus.UNAUTHORIZED, text, headers)

    def _has_token(self, request: Request) -> bool:
        """Whether the request has the token, or its cookie; true if no token is set."""
        access = self.access
        if not access.token:
            return True
        scheme, _, token = _get_header(request, "authorization").partition(" ")
        if scheme.lower() == "bearer" and access.is_token(token.strip()):
            return True
        cookie = request.cookies.get(_cookie_names(request)[0], "")
        return hmac.compare_digest(cookie.encode(errors="replace"), access.cookie.encode())

    def _redirect_with_cookie(self, request: Request, path: str) -> None:
        """Exchange a correct token or key in the address for a cookie, and redirect without it.

        People may type one of them where the other belongs. A key leads to the page that mines.
        """
        access, query = self.access, request.query_params
        token_cookie, key_cookie = _cookie_names(request)
        typed = [query[name] for name in ("token", "key") if name in query]
        rest = [pair for pair in query.multi_items() if pair[0] not in ("token", "key")]
        if any(map(access.is_token, typed)):
            cookie = f"{token_cookie}={access.cookie}"
            if access.is_open and path == "/" and CONTROL not in query:
                rest.append((CONTROL, ""))
        elif any(map(access.is_mining_key, typed)):
            cookie = f"{key_cookie}={access.mining_key}"
            path = path if _is_mining_path(path) else "/mine"
        else:
            return
        location = "/" + quote(path.lstrip("/")) + (f"?{urlencode(rest)}" if rest else "")
        cookie += f"; Path=/; Max-Age={COOKIE_SECONDS}; HttpOnly; SameSite=Lax"
        if _get_header(request, "x-forwarded-proto") == "https":
            cookie += "; Secure"  # The browser uses TLS to a proxy, so never send it without.
        headers = {"location": location, "set-cookie": cookie}
        raise _refusal(HTTPStatus.SEE_OTHER, "the token was accepted", headers)


def _require_json_headers(request: Request) -> None:
    """Check what pages of another origin cannot send without permission. Raises `_Refusal`."""
    if _get_header(request, "x-nonsuch") != "1":
        text = "requests that change something need the header X-Nonsuch: 1"
        raise _refusal(HTTPStatus.FORBIDDEN, text)
    kind = _get_header(request, "content-type").partition(";")[0].strip().lower()
    if kind != "application/json":
        text = "the body must be JSON, with the header Content-Type: application/json"
        raise _refusal(HTTPStatus.UNSUPPORTED_MEDIA_TYPE, text)


async def _read_body(request: Request, receive: Receive) -> bytes:
    """The request body. Raises `_Refusal` if it is too long or takes too much time."""
    too_long = f"the body may have at most {BODY_BYTES_MAX:,} bytes"
    if int(_get_header(request, "content-length") or 0) > BODY_BYTES_MAX:  # The server checks it.
        raise _refusal(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, too_long)
    body = bytearray()
    try:
        async with timeout(BODY_SECONDS):
            is_whole = False
            while not is_whole:
                message = await receive()
                body += message.get("body", b"")
                if len(body) > BODY_BYTES_MAX:
                    raise _refusal(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, too_long)
                is_whole = not message.get("more_body", False)
    except TimeoutError:
        text = f"the body did not come within {BODY_SECONDS:g} s"
        raise _refusal(HTTPStatus.REQUEST_TIMEOUT, text) from None
    return bytes(body)


def _replay_body(body: bytes, receive: Receive) -> Receive:
    """A `receive` that gives the body, which was read already, and then what follows."""
    waiting = [body]

    async def again() -> Message:
        if waiting:
            return {"type": "http.request", "body": waiting.pop(), "more_body": False}
        return await receive()

    return again


def _with_security_headers(send: Send) -> Send:

    async def send_with_headers(message: Message) -> None:
        if message["type"] == "http.response.start":
            headers = MutableHeaders(scope=message)
            for name, value in _HEADERS.items():
                headers.setdefault(name, value)
        await send(message)

    return send_with_headers
