"""Links for other devices, to mine or to open a page of the dashboard, and their QR codes."""

from __future__ import annotations

import io

import msgspec

from nonsuch.text.addresses import MINING_PAGE, is_loopback
from nonsuch.web.access import Access, host_name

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
