"""The network interfaces of this machine."""

from __future__ import annotations

import contextlib
import re
import socket
import sys
from collections.abc import Iterator
from pathlib import Path

_GET_ADDRESS = {"linux": 0x8915, "darwin": 0xC0206921}
"""The request SIOCGIFADDR, by system: an interface's IPv4 address. Python has no name for it."""

_REQUEST_BYTES = 40
"""The size of `struct ifreq` on Linux; other systems need less."""

_NAME_BYTES_MAX = 15
_ADDRESS_BYTES = slice(20, 24)
"""Where an IPv4 address is in `struct ifreq`: after the name, the family and the port."""


def loopback_id() -> str:
    """A name for what 127.0.0.1 means here, until the next boot; empty unless this is Linux.

    Unlike a host name it cannot change, and each container with its own network has another.
    """
    with contextlib.suppress(OSError):
        if sys.platform == "linux":
            boot = Path("/proc/sys/kernel/random/boot_id").read_text("ascii")[:8]
            return f"{boot}{Path('/proc/self/ns/net').stat().st_ino:x}"
    return ""


def interfaces() -> Iterator[tuple[str, str]]:
    """The IPv4 address and the name of each interface; none if the system does not list them."""
    if sys.platform == "win32":
        import psutil

        with contextlib.suppress(OSError, RuntimeError):
            # An interface without a cable or a network has an address too.
            working = {name for name, stats in psutil.net_if_stats().items() if stats.isup}
            for name, addresses in psutil.net_if_addrs().items():
                hosts = (entry.address for entry in addresses if entry.family == socket.AF_INET)
                yield from ((address, name) for address in hosts if name in working)
    elif (request := _GET_ADDRESS.get(sys.platform)) is not None:
        import fcntl

        with contextlib.suppress(OSError), socket.socket(type=socket.SOCK_DGRAM) as probe:
            for name in _interface_names():
                ifreq = name.encode()[:_NAME_BYTES_MAX].ljust(_REQUEST_BYTES, b"\0")
                with contextlib.suppress(OSError):  # This interface has no IPv4 address.
                    answer = fcntl.ioctl(probe, request, ifreq)
                    yield socket.inet_ntoa(answer[_ADDRESS_BYTES]), name


def _interface_names() -> list[str]:
    try:
        return [name for _number, name in socket.if_nameindex()]
    except OSError:  # That, like psutil, needs a netlink socket, which our systemd units forbid.
        table = Path("/proc/self/net/dev").read_text(errors="replace")
        return re.findall(r"^ *(\S+):", table, re.MULTILINE)
