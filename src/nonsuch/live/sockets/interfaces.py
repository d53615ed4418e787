"""The addresses of this machine, and those of names.

A machine has an address for each network that it is in: Wi-Fi, cable, a VPN, and bridges to its own
containers. Another machine can use only an address of a network that both are in. Which one that is
cannot be known here, so `own_addresses` gives them all, the most likely first.

Debian and Ubuntu give a machine's own name the address 127.0.1.1. So a node that listens on this
name hears its own machine only, and `own_name_advice` says so.

If a name service does not answer, its question blocks a thread for half a minute. An event loop has
few threads, shares them, and waits for them at the end of the program. So `look_up` gives each
question a thread of its own, which ends with the program.
"""

from __future__ import annotations

import contextlib
import re
import socket
from collections.abc import Callable, Iterable, Sequence
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple

from nonsuch.search.engines.background_loop import call_in_thread
from nonsuch.support.system.network_interfaces import interfaces
from nonsuch.support.text.addresses import ANY_ADDRESS, is_loopback, is_number

ELSEWHERE = {socket.AF_INET: "192.0.2.1", socket.AF_INET6: "2001:db8::1"}
"""Addresses that no machine has (RFC 5737, RFC 3849), to ask for the route to other machines."""

CONTAINER_MARKS = (Path("/.dockerenv"), Path("/run/.containerenv"))
"""Files that exist in containers of Docker and Podman."""

_INTERNAL = re.compile(
    r"docker|br-[0-9a-f]{12}$|virbr|podman|cni|lxc|lxd|vboxnet|vmnet"
    r"|vEthernet \((WSL|Default Switch|nat)|VirtualBox|VMware"
)
"""Names of the bridges to containers and virtual machines of this machine."""

Resolve = Callable[[str], Sequence[str]]
"""Returns the addresses of a host name; none if it is not known."""


SockAddress = tuple[str, int] | tuple[str, int, int, int] | tuple[int, bytes]


class OwnIp(NamedTuple):
    """An address of this machine, and the interface that has it, if it is known."""

    address: str
    interface: str = ""


def own_addresses(host: str = "0.0.0.0") -> list[OwnIp]:
    """The addresses at which other machines may reach what listens on `host`, the likeliest first.

    `host` is 0.0.0.0 or ::. An IPv6 address is only given if there is no IPv4 address.
    """
    addresses = rank_ips(map(OwnIp._make, interfaces()), _outbound_ip(socket.AF_INET))
    if addresses or host == "0.0.0.0":
        return addresses
    return rank_ips((), _outbound_ip(socket.AF_INET6))


def rank_ips(addresses: Iterable[OwnIp], main: str) -> list[OwnIp]:
    """Put `main` first, from which this machine sends to other networks, and link-local ones last.

    Without loopback addresses, and without bridges to this machine's own containers.
    """
    by_ip = {own.address: own for own in addresses}
    first = [by_ip.pop(main, OwnIp(main))] if main else []
    outer = (own for own in by_ip.values() if not _INTERNAL.match(own.interface))
    others = (own for own in outer if not is_loopback(own.address))
    return [*first, *sorted(others, key=lambda own: ip_address(own.address).is_link_local)]


def _outbound_ip(family: socket.AddressFamily) -> str:
    """The address that this machine uses towards others; empty if it has no route to them.

    Connecting a UDP socket only asks the system for the route; nothing is sent.
    """
    with contextlib.suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
        probe.connect((ELSEWHERE[family], 9))
        return str(probe.getsockname()[0])
    return ""


def in_container() -> bool:
    """Whether this machine is a container, whose ports must be published."""
    return any(mark.exists() for mark in CONTAINER_MARKS)


# Names.


def host_ips(host: str) -> Sequence[str]:
    """The addresses of a host name; none if no name service knows it."""
    try:
        infos = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except (OSError, UnicodeError):
        return ()
    return [str(address[0]) for *_, address in infos]


def own_name_advice(host: str, resolve: Resolve = host_ips) -> str:
    """What to type in place of a name at which only this machine can reach what listens there.

    Empty for every other name, for an address, and for `localhost`.
    """
    if host in ANY_ADDRESS or is_loopback(host):
        return ""
    addresses = resolve(host)
    if not addresses or not all(map(is_loopback, addresses)):
        return ""
    better = " or ".join([*(own.address for own in own_addresses()[:1]), "0.0.0.0"])
    return (
        f"{host} is {addresses[0]} on this machine, and other machines cannot reach that: type"
        f" {better} in place of {host}"
    )


async def look_up(host: str, port: int, family: int) -> list[SockAddress]:
    """The addresses of a name, for datagrams; empty if no name service knows it."""
    if is_number(host):
        return []
    try:
        infos = await call_in_thread(
            lambda: socket.getaddrinfo(host, port, family, socket.SOCK_DGRAM)
        )
    except (OSError, ValueError):
        return []
    return [address for *_, address in infos]
