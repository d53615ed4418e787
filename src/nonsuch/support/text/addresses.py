"""Addresses as people type them, port numbers, and addresses with a special meaning.

The system takes a number for a host: 8332 is 0.0.32.140 to it, and 10.1 is 10.0.0.1. People who
type a number mean a port, or have left out a part. So every text from a person is read here, and a
number is never a host.
"""

from __future__ import annotations

import ipaddress
import re
import unicodedata
from collections.abc import Mapping
from contextlib import suppress
from typing import NamedTuple

from nonsuch.errors import LocalError

PORT_MAX = 65_535

ANY_ADDRESS = frozenset({"", "0.0.0.0", "::"})
"""Hosts that stand for all addresses of a machine."""

THIS_MACHINE = "127.0.0.1"

MINING_PAGE = "mine"
"""The path of the page that mines, in a dashboard's link for other devices."""

USER_PORT_MIN = 1024
"""The first port on which a program without special rights may listen."""

IPV4_PARTS = 4
BYTE_MAX = 255

# The patterns stay texts until they are needed: each start would compile them all.
_PORT = r"[0-9]{1,5}"
_URL_HOST = r"\w+://([^/]+)"
_HOST_PORT = r"(?:\[(?P<ipv6>[^\[\]]+)\]|(?P<host>[\w.-]+))(?::(?P<port>[0-9]{1,5}))?"
_NUMBER = r"(?:\d+|0[xX][0-9a-fA-F]*)"
_URL = (
    r"(?:(?P<scheme>[\w+.-]+)://)?(?:(?P<login>[^/?#]*)@)?(?P<address>[^/?#@]*)"
    r"(?P<path>[^?#@]*)(?P<query>[^@]*)"
)
_URL_LIST = r"""(?x)
    @ ([0-9]+ | \S* [.:] \w+) , .* @      # ann@7270,ben@7271
    | ^ ([^@]+ @) .* , \s* \2             # key@lab,key@home
    | ^ ([0-9.]+ :)? [0-9]{4,5} , .* @    # 7270,key@7271
    | ^ [^?]* , \s* https?://             # http://lab/hook,http://home/hook
    | \?key= .* , .* \?key=               # lab?key=one,home?key=two
"""


class HostPort(NamedTuple):
    """A host and a port."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class Url(NamedTuple):
    """The parts of `SCHEME://USER:PASSWORD@HOST:PORT/PATH?QUERY`; `login` is before the @."""

    scheme: str
    login: str
    address: HostPort
    path: str
    query: str


def split_commas(text: str) -> list[str]:
    """The items of a list such as `5001, 5002`, without spaces around them and empty ones."""
    return [item.strip() for item in text.split(",") if item.strip()]


def refuse_url_list(text: str) -> None:
    """Raise `LocalError` for a list that would pass for one address with a long key or path.

    A comma alone is no sign of a list: keys, passwords and paths may have one.
    """
    if "," in text and re.search(_URL_LIST, text):
        raise LocalError("the address is a list with commas: type only one address")


def _refuse_list(text: str, what: str) -> None:
    if "," in text:
        raise LocalError(f"{what} must be one address, without commas, not {text[:80]!r}")


def address_text(address: object, what: str) -> str:
    """A program's address as a text. None and False would pass for the names of hosts."""
    if address is None or isinstance(address, bool):
        raise LocalError(f'{what} must be "HOST:PORT" or a port, not {address}')
    return str(address)


def parse_host_port(text: str, what: str, default_port: int) -> HostPort:
    """Read `host:port`, `host`, `[ipv6]:port`, `ipv6`, or a port of this machine.

    For any other text it raises `LocalError`, in which `what` names the argument or option.
    """
    stripped = text.strip()
    if url := re.match(_URL_HOST, stripped):
        raise LocalError(f"{what} must be HOST:PORT, not the URL {stripped[:80]!r}: type {url[1]}")
    _refuse_list(text, what)
    _refuse_ambiguous_ipv6(stripped, what)
    if re.fullmatch(_PORT, stripped):
        stripped = f"{THIS_MACHINE}:{stripped}"
    elif _is_ipv6(stripped):
        stripped = f"[{stripped}]"
    match = re.fullmatch(_HOST_PORT, stripped)
    if match and (
        _is_ipv6(match["ipv6"] or "") or (match["host"] and not is_number(match["host"]))
    ):
        address = HostPort(match["host"] or match["ipv6"], int(match["port"] or default_port))
        if 1 <= address.port <= PORT_MAX:
            return address
    if match and (fault := _ipv4_mistake(match["host"] or "")):
        raise LocalError(f"{what} is HOST:PORT or HOST, and {fault}")
    raise LocalError(
        f"{what} is HOST:PORT, such as {THIS_MACHINE}:{default_port}, with a port from 1 to"
        f" {PORT_MAX}, not {text[:80]!r}"
    )


def parse_url(text: str, ports: Mapping[str, int], advice: str) -> Url:
    """Read a URL whose host is as in `parse_host_port`. `ports` has each scheme's default port.

    The first scheme may be left out. For any other text it raises `LocalError` with the `advice`
    alone, because the text may have a password.
    """
    refuse_url_list(text)
    match = re.fullmatch(_URL, text.strip())
    scheme = next(iter(ports)) if match is None else match["scheme"] or next(iter(ports))
    port = ports.get(scheme.lower())
    if match is not None and port is not None:
        with suppress(LocalError):
            address = parse_host_port(match["address"], "the host", port)
            return Url(scheme.lower(), match["login"] or "", address, match["path"], match["query"])
    raise LocalError(advice)


def validate_host(host: str) -> str:
    """The same host. Raises `LocalError` if it is a list, or a number such as a port."""
    _refuse_list(host, "the host")
    if is_number(host):
        why = _ipv4_mistake(host) or "a port has an option or an argument of its own"
        raise LocalError(
            f"{host[:80]!r} is not a host: type an address such as {THIS_MACHINE}, or a name; {why}"
        )
    return host


def _ipv4_mistake(host: str) -> str:
    """What is wrong with an IPv4 address such as 192.168.120; empty if it is not like one."""
    parts = host.split(".")
    if len(parts) == 1 or not all(part.isascii() and part.isdigit() for part in parts):
        return ""
    if len(parts) != IPV4_PARTS:
        count = f"{len(parts)} numbers in place of {IPV4_PARTS}"
        return f"the address {host[:80]!r} has {count}: check its dots, as in 192.168.1.20"
    if large := next((part for part in parts if int(part[:4]) > BYTE_MAX), ""):
        number = f"the number {large[:9]}, and {BYTE_MAX} is the highest"
        return f"the address {host[:80]!r} has {number}"
    return ""


def is_number(host: str) -> bool:
    """Whether the system would make an IPv4 address of a text that is not a whole one."""
    parts = unicodedata.normalize("NFKC", host).removesuffix(".").split(".")
    if not all(re.fullmatch(_NUMBER, part) for part in parts):
        return False
    try:
        ipaddress.IPv4Address(host)
    except ValueError:
        return True
    return False


def _refuse_ambiguous_ipv6(text: str, what: str) -> None:
    """Raise `LocalError` for `::1:7270`: its end can be a port or the last part of the address."""
    host, _, port = text.rpartition(":")
    is_port = re.fullmatch(_PORT, port) and USER_PORT_MIN <= int(port) <= PORT_MAX
    if is_port and _is_ipv6(host):
        whole = f", or [{text}] for an address without a port" if _is_ipv6(text) else ""
        raise LocalError(f"{what} {text!r} is ambiguous: type [{host}]:{port}{whole}")


def _is_ipv6(text: str) -> bool:
    try:
        ipaddress.IPv6Address(text)
    except ValueError:
        return False
    return True


def host_of(address: str) -> str:
    """The host in `host:port`. A text without a port is returned as it is."""
    return address.rpartition(":")[0] or address


def own_host(host: str) -> str:
    """The address at which this machine reaches a server of its own that listens on `host`."""
    if host not in ANY_ADDRESS:
        return host
    return "::1" if host == "::" else THIS_MACHINE


def is_loopback(host: str) -> bool:
    """Whether a host is this machine's loopback address, or `localhost`."""
    if host == "localhost":
        return True
    try:
        return ipaddress.ip_address(host.partition("%")[0]).is_loopback
    except ValueError:
        return False


def unmap_ipv4(host: str) -> str:
    """The IPv4 address 192.0.2.7 for `::ffff:192.0.2.7`, as a socket for both protocols writes it.

    Every other host is returned as it is (RFC 4291, section 2.5.5.2).
    """
    if not host.startswith("::ffff:"):
        return host
    mapped = ipaddress.IPv6Address(host).ipv4_mapped
    return host if mapped is None else str(mapped)
