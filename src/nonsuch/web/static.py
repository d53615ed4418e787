"""The files of the page. They are read once, and served from memory.

Only these files can be requested, by their exact names, so a request cannot reach other paths.
Their types are listed here, since those that the system knows differ between machines.
"""

from __future__ import annotations

import base64
import functools
import hashlib
import re
from collections.abc import Mapping
from html import escape
from http import HTTPStatus
from pathlib import Path, PurePosixPath

from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from nonsuch.errors import as_local_error
from nonsuch.web.access_control import POLICY, WORKER_POLICY

PAGE = Path(__file__).with_name("page")
"""The folder with the files."""

TYPES = {
    ".html": "text/html; charset=utf-8",
    ".css": "text/css; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".json": "application/json",
    ".svg": "image/svg+xml",
    ".txt": "text/plain; charset=utf-8",
}

LESSON = "learn.html"
"""The file of the first lesson."""

_PAGES = {"": "index.html", "learn": LESSON, "mine": "mine.html"}
"""The files behind addresses without an ending."""

_WORKER = "mine/worker.js"
"""The script of the workers that mine."""

_INLINE = re.compile(rb'<script(?: type="importmap")?>(.*?)</script>', re.DOTALL)

_NO_VIEW = b"export default {};\n"
"""The `view.js` of a network that has none. The page then shows a chain (`views.js`)."""


def policy_for(page: bytes) -> str:
    """The content security policy of a page: its own inline scripts may run, and no others."""
    digests = (hashlib.sha256(script).digest() for script in _INLINE.findall(page))
    sources = " ".join(f"'sha256-{base64.b64encode(digest).decode()}'" for digest in digests)
    return f"{POLICY}; script-src 'self' {sources}" if sources else POLICY


def text_response(text: str, status: HTTPStatus) -> Response:
    """A sentence for the reader: what was done, or what was wrong."""
    return JSONResponse({"text": text}, status)


class File:
    """One file, ready to be sent."""

    __slots__ = ("body", "kind", "policy", "tag")

    def __init__(self, body: bytes, kind: str, policy: str = POLICY) -> None:
        self.body = body
        self.kind = kind
        self.policy = policy_for(body) if kind == TYPES[".html"] else policy
        self.tag = f'"{hashlib.sha256(body).hexdigest()[:32]}"'

    def answer(self, request: Request) -> Response:
        """The file, unless the browser has it already.

        Browsers must ask each time whether their copy is current. So they never show the page of
        another version.
        """
        headers = {
            "cache-control": "no-cache",
            "content-security-policy": self.policy,
            "content-type": self.kind,
            "etag": self.tag,
        }
        if self.tag in request.headers.get("if-none-match", ""):
            return Response(None, HTTPStatus.NOT_MODIFIED, headers)
        return Response(self.body, headers=headers)


def _read_page_files(folder: Path) -> dict[str, bytes]:
    with as_local_error(f"cannot read the page in {folder}"):
        paths = (path for path in folder.rglob("*") if path.suffix in TYPES and path.is_file())
        return {path.relative_to(folder).as_posix(): path.read_bytes() for path in paths}


class Page:
    """All files of a folder. The one for an empty name is `first`, or else the dashboard.

    `program` is what readers type before the name of a command, and `network` is what the dashboard
    shows. The files in the folder of its `view` get the names `networks/NETWORK/…`, and are read
    when a browser first asks for one. So are the network's files that are `served` at addresses of
    their own. Raises `LocalError` if the files are unreadable.
    """

    def __init__(
        self,
        folder: Path = PAGE,
        first: str = "",
        program: str = "nonsuch",
        network: str = "",
        view: Path | None = None,
        served: Mapping[str, Path] | None = None,
    ) -> None:
        self._pages = {**_PAGES, "": first or _PAGES[""]}
        self._network = network
        self._view_folder = view
        self._served = served or {}
        self._html_attributes = f'data-network="{escape(network)}" data-program="{escape(program)}"'
        bodies = _read_page_files(folder)
        self._files = {name: self._prepare_file(name, body) for name, body in bodies.items()}

    @functools.cached_property
    def _network_view_files(self) -> dict[str, File]:
        folder = self._view_folder
        bodies = {"view.css": b""} | (_read_page_files(folder) if folder else {"view.js": _NO_VIEW})
        return {name: self._prepare_file(name, body) for name, body in bodies.items()}

    def _prepare_file(self, name: str, body: bytes) -> File:
        suffix = PurePosixPath(name).suffix
        if suffix == ".html":  # `program.js` and `views.js` read it there.
            body = body.replace(b"<html ", f"<html {self._html_attributes} ".encode(), 1)
        kind = TYPES.get(suffix, TYPES[".txt"])
        return File(body, kind, WORKER_POLICY if name == _WORKER else POLICY)

    def find(self, name: str) -> File | None:
        """The file with this name, or the page at this address."""
        if name in self._served and name not in self._files:
            path = self._served[name]
            with as_local_error(f"cannot read {path}"):
                self._files[name] = self._prepare_file(path.name, path.read_bytes())
        own = name.removeprefix(f"networks/{self._network}/")
        if own != name:
            return self._network_view_files.get(own)
        return self._files.get(self._pages.get(name, name))

    def answer(self, name: str, request: Request) -> Response:
        """The same as an answer."""
        file = self.find(name)
        if file is None:
            text = "There is no such page.\n"
            return Response(text, HTTPStatus.NOT_FOUND, media_type="text/plain")
        return file.answer(request)
