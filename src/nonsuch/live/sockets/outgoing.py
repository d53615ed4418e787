"""Outgoing connections: an address, its protocol, and the choice among a host's IP addresses.

All IP addresses of a name are tried in parallel, each a quarter of a second after the one before,
and the first that answers is used (RFC 8305, "happy eyeballs"). So an address that does not answer
costs a quarter of a second. asyncio's loop can do that and uvloop cannot; therefore the sockets are
connected here, and either loop gets the connected one.

If no address answers, all are tried again every second. The system itself would repeat the packets
that were lost after ever longer pauses, and find a cable that is back only seconds later.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from ipaddress import IPv4Address
from itertools import cycle, zip_longest
from pathlib import Path
from selectors import EVENT_WRITE
from time import monotonic

from nonsuch.errors import LocalError
from nonsuch.live.sockets.pinning import FingerprintCheck, WrongFingerprint
from nonsuch.node import Wire
from nonsuch.protocols.service_detection import HTTP_PROBE, Service, service_of
from nonsuch.search.engines.background_loop import call_in_thread, start_call
from nonsuch.support.system.interruptible_waits import Latch
from nonsuch.support.system.sockets import NO_DELAY, begin_connection, connect_error, ready_sockets
from nonsuch.support.system.timers import TimeLimit
from nonsuch.support.text.addresses import PORT_MAX, HostPort, is_number, own_host

ATTEMPT_SECONDS = 0.25
"""How long one address may take before the next one is tried as well: RFC 8305, section 5."""

RETRY_SECONDS = 1.0
"""How long all addresses may be silent before they are tried again."""

ATTEMPTS_MAX = 32
"""Attempts for one connection. Connecting times out after ten seconds
(`connections.DIAL_SECONDS`)."""

ANSWER_BYTES = 2**16
"""How much to read of a server's answer to `service_detection.HTTP_PROBE`, or to a probe."""

AddressInfo = tuple[int, int, int, str, tuple[str | int, ...] | tuple[int, bytes]]
"""One result of `getaddrinfo`: family, type, protocol, name, address."""

Resolve = Callable[[str, int], Awaitable[Iterable[AddressInfo]]]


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


async def resolve_tcp(host: str, port: int) -> Iterable[AddressInfo]:
    """All addresses of a host, as the system orders them. Raises `OSError` if it has no address."""
    if is_number(host):
        raise OSError(f"{host} is a number, not a host")
    try:
        return _without_lookup(host, port) or await call_in_thread(partial(_look_up, host, port))
    except LocalError as error:  # No thread is left.
        raise OSError(str(error)) from None


def _without_lookup(host: str, port: int) -> list[AddressInfo]:
    """Empty for a name. On a busy machine, a thread takes longer than a short request."""
    with suppress(ValueError):
        IPv4Address(host)
        return [(socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP, "", (host, port))]
    return []


def _look_up(host: str, port: int) -> Sequence[AddressInfo]:
    try:
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    except UnicodeError as error:  # Two dots stand in a row.
        raise OSError(str(error)) from None


async def connect_host(host: str, port: int, resolve: Resolve) -> socket.socket:
    """A connection to the first address that answers. Raises the last `OSError` if none does."""
    # Linux takes a call to 0.0.0.0 for one to this machine, and Windows refuses it.
    infos = _interleave_families(list(await resolve(own_host(host), validate_port(port))))
    waiting = list(infos)
    attempts: list[asyncio.Task[socket.socket]] = []
    error: BaseException = OSError(f"{host} has no address")
    refusals = 0
    try:
        while waiting or attempts:
            if waiting:
                attempts.append(asyncio.create_task(connect_to(waiting.pop(0))))
            patience = ATTEMPT_SECONDS if waiting else RETRY_SECONDS
            done, _ = await asyncio.wait(
                attempts, timeout=patience, return_when=asyncio.FIRST_COMPLETED
            )
            if not done and not waiting and len(attempts) + len(infos) <= ATTEMPTS_MAX:
                waiting = list(infos)
            for attempt in [task for task in attempts if task.done()]:
                attempts.remove(attempt)
                if (failed := attempt.exception()) is None:
                    return attempt.result()
                error = failed
                refusals += isinstance(failed, ConnectionRefusedError)
            if refusals >= len(infos):  # Windows needs 2 s for a refusal; more attempts wait then.
                break
        raise error
    finally:
        await _cancel_attempts(attempts)


def _interleave_families(infos: Sequence[AddressInfo]) -> list[AddressInfo]:
    """IPv6 and IPv4 in turn, beginning with the system's first choice: RFC 8305, section 4."""
    preferred = [info for info in infos if info[0] == infos[0][0]]
    others = [info for info in infos if info[0] != infos[0][0]]
    return [info for pair in zip_longest(preferred, others) for info in pair if info is not None]


async def connect_to(info: AddressInfo) -> socket.socket:
    """A connection to this one address."""
    family, kind, protocol, _name, address = info
    raw = socket.socket(family, kind, protocol)
    try:
        raw.setblocking(False)
        raw.setsockopt(*NO_DELAY)
        await asyncio.get_running_loop().sock_connect(raw, address)
    except BaseException:
        raw.close()
        raise
    return raw


async def _cancel_attempts(attempts: Sequence[asyncio.Task[socket.socket]]) -> None:
    """End the attempts that are no longer needed, and close what they have opened."""
    for attempt in attempts:
        attempt.cancel()
    for ended in await asyncio.gather(*attempts, return_exceptions=True):
        if isinstance(ended, socket.socket):
            ended.close()


# The same without an event loop: under gevent, a client cannot have one.


def connect_blocking(address: Address, seconds: float, limit: TimeLimit) -> socket.socket | OSError:
    """Like `connect_host`, within `seconds`. Its error is returned, since `limit` may raise one."""
    host, until = own_host(address.host), monotonic() + seconds
    infos: Sequence[AddressInfo] = _without_lookup(host, address.port)
    if not infos:
        try:  # Neither a time limit nor Ctrl-C could end a lookup in this thread.
            lookup = start_call(partial(_look_up, host, address.port))
        except LocalError as refusal:
            return OSError(str(refusal))
        if not limit.wait(Latch(lookup).wait, seconds):
            return TimeoutError()
        if isinstance(error := lookup.exception(), OSError):
            return error
        infos = _interleave_families(lookup.result())
    return _first_connection(infos, until, limit)


def _first_connection(
    infos: Sequence[AddressInfo], until: float, limit: TimeLimit
) -> socket.socket | OSError:
    attempts: dict[socket.socket, AddressInfo] = {}
    errors: dict[AddressInfo, OSError] = {}
    try:
        for info in cycle(infos):
            try:
                if info not in errors:
                    attempts[begin_connection(*info[:3], info[4])] = info
            except OSError as error:
                errors[info] = error
            patience = RETRY_SECONDS if info is infos[-1] else ATTEMPT_SECONDS
            wait = partial(ready_sockets, [*attempts], EVENT_WRITE)
            for raw in limit.wait(wait, patience if attempts else 0.0):
                tried = attempts.pop(raw)
                if (failed := connect_error(raw)) is None:
                    return raw
                errors[tried] = failed
                raw.close()
            if len(errors) == len({*infos}):
                return [*errors.values()][-1]
            if monotonic() >= until:
                break
        return TimeoutError()
    finally:
        for raw in attempts:
            raw.close()


# What does a server say that waits for another protocol?


async def probe_http(address: Address, seconds: float, resolve: Resolve) -> bytes:
    """The first bytes that a server answers to an HTTP request; empty if it does not answer."""
    reader = asyncio.StreamReader()
    transport: asyncio.Transport | None = None
    try:
        async with asyncio.timeout(seconds):
            raw = await connect_host(address.host, address.port, resolve)
            transport = await transport_of(
                raw, address, lambda: asyncio.StreamReaderProtocol(reader)
            )
            transport.write(HTTP_PROBE)
            return await reader.read(ANSWER_BYTES)
    except (OSError, TimeoutError):
        return b""
    finally:
        if transport is not None:
            transport.abort()
