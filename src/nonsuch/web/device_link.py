"""The link to a page of the dashboard for other devices, and its QR code.

The lesson and a contest show it on a projector, and so does the button “Add devices”. The command
that serves the dashboard knows the address that others reach. If they use a name that a person has
given to it, the link has that name.
"""

from __future__ import annotations

import io
from collections.abc import Callable

import msgspec
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response

from nonsuch.errors import LocalError
from nonsuch.support.text.addresses import MINING_PAGE, is_loopback
from nonsuch.web.access_settings import Access, host_name
from nonsuch.web.fleet import Unsupported
from nonsuch.web.mining.routes import NO_POOL
from nonsuch.web.static import TYPES

PAGES = ("", "learn", MINING_PAGE)
"""The names of pages that have a link: the first one, the lesson, and the one that mines."""

BORDER_MODULES = 4
"""The light border that readers need (ISO/IEC 18004)."""


class Invitation(msgspec.Struct, frozen=True):
    """The `link`, and its parts for people who type it: `address` and `key`.

    If it `is_local`, only this machine can open it: then `command` lets others in, if it is known.
    `remarks` say what else must be done before other devices can open it.
    """

    link: str
    address: str
    key: str = ""
    remarks: tuple[str, ...] = ()
    is_local: bool = False
    command: str = ""


def link_to(page: str, url: str, access: Access, *remarks: str, command: str = "") -> Invitation:
    """The invitation to this page of the dashboard at `url`. The first page has an empty name.

    The link to the page that mines has the key for it. For `command` see `Invitation`.
    """
    address = f"{url.rstrip('/')}/{page}"
    needs_secret = bool(access.token) and not access.is_open
    key = access.mining_key if needs_secret and page == MINING_PAGE else ""
    if needs_secret and not key:
        remarks = (*remarks, "the page asks for the token of this dashboard")
    link = f"{address}?key={key}" if key else address
    typed = address.partition("://")[2].rstrip("/")  # as people type it
    is_local = is_loopback(host_name(typed.partition("/")[0]))
    return Invitation(link, typed, key, remarks, is_local, command)


def qr_code(link: str) -> bytes:
    """The link as a QR code: an SVG image, dark on light in every theme."""
    import segno

    image = io.BytesIO()
    code = segno.make_qr(link, error="m")
    code.save(image, "svg", border=BORDER_MODULES, light="#fff", xmldecl=False, omitsize=True)
    return image.getvalue()


class DeviceLinks:
    """Makes the links. `known` is set by the command: it returns the link to a page by its name."""

    def __init__(self, access: Access, *, has_mining: bool) -> None:
        self._access = access
        self._has_mining = has_mining
        self.known: Callable[[str], Invitation] | None = None

    def to(self, page: str, request: Request) -> Invitation:
        """The link to this page. Raises `LocalError` for an unknown page."""
        if page not in PAGES:
            raise LocalError(f"there is no link to a page {page[:80]!r}")
        if page == MINING_PAGE and not self._has_mining:
            raise Unsupported(NO_POOL)
        host = request.headers.get("host", "")
        if self.known is not None and host_name(host) not in self._access.names:
            return self.known(page)
        scheme = request.headers.get("x-forwarded-proto", request.scope["scheme"])
        url = f"{'https' if scheme == 'https' else 'http'}://{host}"
        return link_to(page, url, self._access)


def add_links(app: Starlette, links: DeviceLinks) -> None:
    """Add the routes. They are no part of the described API."""

    def invitation_for(request: Request) -> Invitation:
        # In older versions of Starlette, the Host header can change `request.url.path`.
        is_to_mine = request.scope["path"].startswith("/api/invitation")
        page = MINING_PAGE if is_to_mine else request.query_params.get("page", "")
        return links.to(page, request)

    async def link(request: Request) -> Response:
        return Response(msgspec.json.encode(invitation_for(request)), media_type="application/json")

    async def code(request: Request) -> Response:
        return Response(qr_code(invitation_for(request).link), media_type=TYPES[".svg"])

    for path in ("/api/link", "/api/invitation"):
        app.add_route(path, link)
        app.add_route(f"{path}.svg", code)
