"""The settings of a dashboard's access control, which `access_control.py` applies to each request.

Commands need them also if they serve no dashboard, so this module does not import Starlette.
"""

from __future__ import annotations

import hashlib
import ipaddress
import re
import socket

import msgspec
from msgspec.structs import force_setattr

from nonsuch.errors import LocalError
from nonsuch.live.sockets.interfaces import own_name_advice
from nonsuch.protocols import tokens
from nonsuch.support.text.addresses import ANY_ADDRESS, is_loopback

DASHBOARD_PORT = 8000
"""The dashboard's default port. If it is taken, the next free one is used."""

CONTROL = "control"
"""In the address of an open dashboard: show what the token allows (`page/stream.js`).

All tabs of a browser share the cookie, and one of them may be on a projector."""

LOOPBACK_NAMES = frozenset({"localhost", "127.0.0.1", "::1"})

_HOST = re.compile(r"[a-z0-9_-]+(\.[a-z0-9_-]+)*")


class Access(msgspec.Struct, frozen=True):
    """Where a dashboard listens, its further names, its token, and whether it may change anything.

    If the command has made the token, the printed `link_has_token`.

    Everybody may read a dashboard that `is_open`: only its changes need the token. Raises
    `LocalError` if other machines could read any other one without a token, or change anything,
    which includes every dashboard with a further name, and for an invalid host name.
    """

    host: str = "127.0.0.1"
    names: tuple[str, ...] = ()
    token: str = ""
    control: bool = False
    is_open: bool = False
    link_has_token: bool = False

    def __post_init__(self) -> None:
        force_setattr(self, "names", tuple(map(_normalize_host_name, self.names)))
        reached = [name for name in (self.host, *self.names) if not is_loopback(name)]
        if reached and not self.token:
            if advice := own_name_advice(self.host):
                raise LocalError(advice)
            if self.is_open and not self.control:
                return
            raise LocalError(
                f"other machines can reach {reached[0] or 'every address'}, so the dashboard"
                " needs a token: set one with --token-file, or NONSUCH_TOKEN in the environment"
            )

    @property
    def is_local(self) -> bool:
        """Whether only this machine can reach the dashboard."""
        return all(map(is_loopback, (self.host, *self.names)))

    def link(self, url: str) -> str:
        """The link with which the owner reads the dashboard at this address."""
        return f"{url}?token={self.token}" if self.link_has_token and not self.is_open else url

    def has_name(self, name: str) -> bool:
        """Whether this is a name of this server."""
        if name in {self.host.lower(), *self.names}:
            return True
        if is_loopback(self.host):
            return name in LOOPBACK_NAMES
        if self.host in ANY_ADDRESS and (name in LOOPBACK_NAMES or _parse_ip(name) is not None):
            return True
        own = socket.gethostname().lower()
        return name in (own, f"{own.partition('.')[0]}.local")  # the latter by multicast DNS

    def is_token(self, text: str) -> bool:
        """Whether this is the token."""
        return tokens.is_token(text, self.token)

    @property
    def cookie(self) -> str:
        """The cookie that a browser gets in place of the token."""
        return hashlib.sha256(b"nonsuch dashboard\0" + self.token.encode()).hexdigest()

    @property
    def mining_key(self) -> str:
        """The key that lets devices mine, and nothing else; empty without a token."""
        return tokens.key_of(self.token)

    def is_mining_key(self, text: str) -> bool:
        """Whether this is the key for mining."""
        return tokens.is_key(text, self.token)


def host_name(header: str) -> str:
    """The host of `127.0.0.1:8000` or `[::1]:8000`, without the port."""
    if header.startswith("["):
        name, closed, rest = header[1:].partition("]")
        return name.lower() if closed and rest[:1] in ("", ":") else ""
    return header.partition(":")[0].lower().removesuffix(".")


def _normalize_host_name(name: str) -> str:
    """A host name as browsers send it. Raises `LocalError` if it is invalid."""
    if (address := _parse_ip(name)) is not None:
        return str(address)
    try:
        written = name.encode("idna").decode().lower().removesuffix(".")
    except UnicodeError:
        written = ""
    if not _HOST.fullmatch(written):
        raise LocalError(
            f"{name[:80]!r} is not a host name: give one such as pool.example, without http://,"
            " port or path"
        )
    return written


def _parse_ip(name: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(name)
    except ValueError:
        return None
