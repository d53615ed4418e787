"""Outgoing connections: an address, its protocol, and the choice among a host's IP addresses.

A node calls the IP addresses of a name in parallel, and uses the first that answers (RFC 8305,
"happy eyeballs"). uvloop cannot do that, so either loop gets a socket that is connected already.

The time limit of a call begins after the lookup of the name. The system's resolver has limits of
its own, and needs 5 s for each name server that is silent.
"""

from __future__ import annotations

import asyncio
import math
import socket
import ssl
import sys
from collections.abc import Awaitable, Callable, Iterable, Sequence
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from ipaddress import IPv4Address
from pathlib import Path

from aiohappyeyeballs import AddrInfoType, start_connection

from nonsuch.errors import LocalError
from nonsuch.live.sockets.pinning import FingerprintCheck, WrongFingerprint
from nonsuch.node import Wire
from nonsuch.protocols.service_detection import HTTP_PROBE, Service, service_of
from nonsuch.search.engines.background_loop import call_in_thread, start_call
from nonsuch.support.subprocesses.executor import settle
from nonsuch.support.system.forks import keep_socket_from_forks
from nonsuch.support.system.interruptible_waits import Latch
from nonsuch.support.system.sockets import NO_DELAY
from nonsuch.support.system.timers import TimeLimit, timeout
from nonsuch.support.text.addresses import PORT_MAX, HostPort, is_number, own_host

ATTEMPT_SECONDS = 0.25
"""How long one address may take before the next one is tried as well: RFC 8305, section 5."""

ANSWER_BYTES = 2**16
"""How much to read of a server's answer to `service_detection.HTTP_PROBE`, or to a probe."""

_NUMERIC = socket.NI_NUMERICHOST | socket.NI_NUMERICSERV

Resolve = Callable[[str, int], Awaitable[Iterable[AddrInfoType]]]


@dataclass(frozen=True, slots=True)
class Address:
    """Where to call, and with which wire. A node ends if a `needed` service is not there.

    If the node never sends a token there, `has_token=False` saves the round trip of `tls_probe.py`.
    A `fingerprint` takes the place of `tls`: see `pinning.py`. If the address `may_be_own`, and the
    user's own `pool --invite` listens there, the node uses that pool's fingerprint and token.
    Before each call, the node reads host, port and fingerprint from the `invitation_file` again,
    and also the key if it `sends_key`.
    """

    host: str
    port: int
    wire: Callable[[], Wire]
    tls: ssl.SSLContext | None = None
    needed: bool = False
    has_token: bool = True
    fingerprint: str = ""
    may_be_own: bool = False
    invitation_file: Path | None = None
    sends_key: bool = False

    def __str__(self) -> str:
        return str(HostPort(self.host, self.port))

    @property
    def service(self) -> Service | None:
        """The service that the wire belongs to, if it has one."""
        return service_of(self.wire())


async def transport_of(
    raw: socket.socket, address: Address, protocol: Callable[[], asyncio.BaseProtocol]
) -> asyncio.Transport:
    """Give a connection to the event loop, with a TLS handshake if the address needs one."""
    if address.fingerprint:
        check = FingerprintCheck(address.fingerprint, protocol)
        encrypted = replace(address, tls=check.tls, fingerprint="")
        transport = await transport_of(raw, encrypted, lambda: check)
        if not check.has_passed:
            raise WrongFingerprint
        return transport
    name = None if address.tls is None else address.host
    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_connection(
        protocol, sock=raw, ssl=address.tls, server_hostname=name
    )
    return transport


def validate_port(port: int) -> int:
    """Raise `OverflowError` for an invalid port: uvloop would use its low 16 bits."""
    if not 0 <= port <= PORT_MAX:
        raise OverflowError(f"{port} is not a port: ports are 0 to {PORT_MAX}")
    return port


# One of a name's addresses.


async def resolve_tcp(host: str, port: int) -> Iterable[AddrInfoType]:
    """All addresses of a host, as the system orders them. Raises `OSError` if it has no address."""
    if is_number(host):
        raise OSError(f"{host} is a number, not a host")
    try:
        return _without_lookup(host, port) or await call_in_thread(partial(_look_up, host, port))
    except LocalError as error:  # No thread is left.
        raise OSError(str(error)) from None


def _without_lookup(host: str, port: int) -> list[AddrInfoType]:
    """Empty for a name. On a busy machine, a thread takes longer than a short request."""
    with suppress(ValueError):
        IPv4Address(host)
        return [(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", (host, port))]
    return []


def _look_up(host: str, port: int) -> list[AddrInfoType]:
    try:
        return [*socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)]
    except UnicodeError as error:  # Two dots stand in a row.
        raise OSError(str(error)) from None


async def connect_host(host: str, port: int, resolve: Resolve, seconds: float) -> socket.socket:
    """A connection to a host, within `seconds` after its lookup. Raises `OSError`."""
    # Linux takes a call to 0.0.0.0 for one to this machine, and Windows refuses it.
    return await connect_to(list(await resolve(own_host(host), validate_port(port))), seconds)


class _Attempt(socket.socket):
    """Keeps the error that has closed it: aiohappyeyeballs joins different errors into one text."""

    error: BaseException | None = None

    def close(self) -> None:
        self.error = self.error or sys.exception()
        super().close()


async def connect_to(infos: Sequence[AddrInfoType], seconds: float) -> socket.socket:
    """A connection to the first address that answers within `seconds`. Raises `OSError`."""
    attempts: list[_Attempt] = []

    def new_socket(info: AddrInfoType) -> socket.socket:
        attempts.append(raw := _Attempt(*info[:3]))
        raw.setsockopt(*NO_DELAY)
        return raw

    try:
        async with timeout(seconds):
            return await start_connection(
                infos, happy_eyeballs_delay=ATTEMPT_SECONDS, socket_factory=new_socket
            )
    except OSError as error:
        errors = [raw.error for raw in attempts if isinstance(raw.error, OSError)]
        raise _clearest([*errors, error]) from None


def _clearest(errors: Sequence[OSError]) -> OSError:
    """A refusal shows that the machine is there, and silence that a route to it is there."""
    return max(errors, key=lambda e: (isinstance(e, ConnectionError), isinstance(e, TimeoutError)))


# The same without an event loop: under gevent, a client cannot have one.


def connect_blocking(address: Address, seconds: float, limit: TimeLimit) -> socket.socket | OSError:
    """A connection, with `seconds` for each address. It returns errors: `limit` may raise one."""
    connect = partial(_connect_in_turn, own_host(address.host), address.port, seconds)
    try:  # Neither a time limit nor Ctrl-C could end the call in this thread.
        call = start_call(connect)
    except LocalError:  # No thread is left.
        settle(call := Future[socket.socket](), connect)
    try:
        limit.wait(Latch(call).wait, math.inf)
    except BaseException:
        call.add_done_callback(_close_late_connection)
        raise
    return error if isinstance(error := call.exception(), OSError) else call.result()


def _connect_in_turn(host: str, port: int, seconds: float) -> socket.socket:
    """IPv4 comes first: nodes listen there by default, and Windows needs 2 s for a refusal."""
    errors = []
    for *_, found in sorted(_look_up(host, port), key=lambda info: info[0] != socket.AF_INET):
        numeric, _ = socket.getnameinfo(found, _NUMERIC)  # It has the zone of an IPv6 address.
        try:
            raw = socket.create_connection((numeric, found[1]), seconds)
        except OSError as error:
            errors.append(error)
        else:
            keep_socket_from_forks(raw)
            raw.setblocking(False)
            raw.setsockopt(*NO_DELAY)
            return raw
    raise _clearest(errors)


def _close_late_connection(call: Future[socket.socket]) -> None:
    if call.exception() is None:
        call.result().close()


# What does a server say that waits for another protocol?


async def probe_http(address: Address, seconds: float, resolve: Resolve) -> bytes:
    """The first bytes that a server answers to an HTTP request; empty if it does not answer."""
    reader = asyncio.StreamReader()
    transport: asyncio.Transport | None = None
    try:
        async with asyncio.timeout(seconds):
            raw = await connect_host(address.host, address.port, resolve, seconds)
            transport = await transport_of(
                raw, address, lambda: asyncio.StreamReaderProtocol(reader)
            )
            transport.write(HTTP_PROBE)
            return await reader.read(ANSWER_BYTES)
    except OSError:
        return b""
    finally:
        if transport is not None:
            transport.abort()
