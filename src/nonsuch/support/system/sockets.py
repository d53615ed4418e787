"""Sockets: how they take a port, their options, and their errors.

**A port has one listener.** Windows needs more than an option for that. There SO_REUSEADDR lets a
socket take a port that is in use. Without options, one program may listen on 0.0.0.0 and another on
127.0.0.1, which then gets callers of the first. So `check_unshared` looks at the other listeners,
and a socket on all addresses keeps later ones away with SO_EXCLUSIVEADDRUSE. While old connections
of a port end, Windows refuses that option; a restarted pool then does without it, and does not
wait.

On macOS, SO_REUSEADDR lets 0.0.0.0 and 127.0.0.1 share a port in the same way, so `check_unshared`
tries the other addresses. No option there keeps a later program of the same user away. And macOS
does not refuse a call to a TCP socket that is only bound: the caller waits for a minute or more.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import functools
import os
import selectors
import socket
import struct
import sys
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from nonsuch.support.system.network_interfaces import interfaces

Option = tuple[int, int, int]
"""The level, name and value of a socket's option."""

Address = tuple[str | int, ...] | tuple[int, bytes] | str

NO_DELAY: Option = socket.IPPROTO_TCP, socket.TCP_NODELAY, 1
"""Every TCP socket needs it, and a listener passes it on to its connections. Otherwise a second
short message waits until the first is acknowledged (RFC 9293, section 3.7.4): 40 ms on Linux.
asyncio sets it only for sockets that were made with IPPROTO_TCP."""

KEEP_ALIVE_TRIES = 3

OWN_CALL_SECONDS = 5.0
"""For a call from this process to itself. The system answers it at once."""

AIRPLAY_PORTS = (5000, 7000)
"""Ports that macOS itself uses, unless its AirPlay receiver is turned off."""

TABLES = (Path("/proc/self/net/tcp"), Path("/proc/self/net/tcp6"))
"""Linux's list of connections; a service may not see /proc/net."""

_ENDED = frozenset(("04", "05", "06", "09", "0B"))
"""FIN_WAIT1, FIN_WAIT2, TIME_WAIT, LAST_ACK and CLOSING: this side has closed the connection."""

_SO_ATTACH_REUSEPORT_CBPF, _BPF_RET = 51, 6
"""From Linux's asm-generic/socket.h and linux/bpf_common.h; Python has no names for them."""

_ANY = ("", "0.0.0.0", "::")

_WINSOCK_TEXTS = {
    10040: "message too long",
    10047: "address family not supported by protocol",
    10048: "address already in use",
    10049: "cannot assign requested address",
    10051: "network is unreachable",
    10053: "software caused connection abort",
    10054: "connection reset by peer",
    10060: "connection timed out",
    10061: "connection refused",
    10065: "no route to host",
}
"""`os.strerror` knows no error of a socket on Windows, and Windows' own texts are paragraphs."""

if sys.platform == "win32":
    REUSE: tuple[Option, ...] = ()
    SHARED: tuple[Option, ...] = ()
    _RESET = struct.pack("HH", 1, 0)
else:
    REUSE: tuple[Option, ...] = ((socket.SOL_SOCKET, socket.SO_REUSEADDR, 1),)
    """Options for a TCP port that the system keeps for ended connections."""

    SHARED: tuple[Option, ...] = ((socket.SOL_SOCKET, socket.SO_REUSEPORT, 1),)
    """Options for a port that several sockets of this user have."""

    _RESET = struct.pack("ii", 1, 0)
    """A linger time of 0 (`struct linger`, socket(7))."""

SHARES_PORT = sys.platform == "linux"
"""Whether the system sorts datagrams by source if several sockets share a port."""


# Ports.


def bound_socket(family: int, kind: int, address: Address, *options: Option) -> socket.socket:
    """A socket at this address, with these options; for TCP also `NO_DELAY`. Raises `OSError`."""
    if isinstance(address, tuple) and isinstance(port := address[1], int):
        check_unshared(str(address[0]), port, kind)
        if sys.platform == "win32" and port and address[0] in _ANY:
            with contextlib.suppress(OSError):
                alone = socket.SOL_SOCKET, socket.SO_EXCLUSIVEADDRUSE, 1
                return _bind_new_socket(family, kind, address, alone, *options)
    return _bind_new_socket(family, kind, address, *options)


def _bind_new_socket(family: int, kind: int, address: Address, *options: Option) -> socket.socket:
    sock = socket.socket(family, kind)
    try:
        sock.setblocking(False)
        for option in (*options, NO_DELAY) if kind == socket.SOCK_STREAM else options:
            sock.setsockopt(*option)
        with denied_as_taken():
            sock.bind(address)
    except BaseException:
        sock.close()
        raise
    return sock


def prefer_first_socket(sock: socket.socket) -> None:
    """On Linux: of the unconnected sockets on this one's port, only the first gets datagrams.

    Otherwise the system divides the senders among them. Raises `OSError`.
    """
    # A classic BPF program of one instruction, "return 0": the index of the socket (socket(7)).
    program = ctypes.create_string_buffer(struct.pack("HBBI", _BPF_RET, 0, 0, 0))
    length_and_address = struct.pack("HP", 1, ctypes.addressof(program))
    sock.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_REUSEPORT_CBPF, length_and_address)


def check_unshared(host: str, port: int, kind: int) -> None:
    """Raise `OSError` if the system would let a listener at this address share its port."""
    if sys.platform == "win32" and port:
        protocol = "tcp" if kind == socket.SOCK_STREAM else "udp"
        try:
            others = [other for other, number in listeners(protocol) if number == port]
        except RuntimeError:
            return  # A node must start without the list; `bind` still refuses the same address.
        if others and not set(_ANY).isdisjoint([host, *others]):
            raise _os_error(errno.EADDRINUSE)
    if sys.platform == "darwin" and port and kind == socket.SOCK_STREAM:
        is_shared = any(_is_bound(other, port) for other in _overlapping_hosts(host))
        if is_shared and not _may_share_with_airplay(host, port):
            raise _os_error(errno.EADDRINUSE)


def _overlapping_hosts(host: str) -> list[str]:
    """The other addresses at which a listener would compete with `host` for callers."""
    if host not in _ANY:
        return ["::" if ":" in host else "0.0.0.0"]
    return [address for address, _name in interfaces()] + (["::1"] if host == "::" else [])


def _is_bound(host: str, port: int) -> bool:
    """On macOS: whether a TCP socket has this very address. Only root may list all sockets."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    alone = [(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)] if ":" in host else []
    try:
        _bind_new_socket(family, socket.SOCK_STREAM, (host, port), *REUSE, *alone).close()
    except OSError as error:
        return error.errno == errno.EADDRINUSE
    return False


def _may_share_with_airplay(host: str, port: int) -> bool:
    """AirPlay has the usual port of a race, but only other machines call it. So both can work."""
    is_local = host in ("127.0.0.1", "::1", "localhost") and port in AIRPLAY_PORTS
    return is_local and all(_is_bound("0.0.0.0", airplay) for airplay in AIRPLAY_PORTS)


def listeners(protocol: str) -> list[tuple[str, int]]:
    """On Windows: the address of each listener of this machine, for "tcp", "udp" or "inet".

    Raises `RuntimeError` if the system gives no list, as Wine does while the list grows.
    """
    import psutil

    states = psutil.CONN_LISTEN, psutil.CONN_NONE
    return [entry.laddr for entry in psutil.net_connections(protocol) if entry.status in states]


def taken_ports(ports: Iterable[int]) -> Iterator[int]:
    """Those of these ports that a program without options cannot take for both protocols."""
    if sys.platform == "win32":
        # The firewall would ask its question for a UDP socket on all addresses.
        host, taken = "127.0.0.1", {port for _, port in listeners("inet")}
    else:
        host, taken = "", set[int]()
    for port in ports:
        try:
            for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
                _bind_new_socket(socket.AF_INET, kind, (host, port)).close()
        except OSError:
            taken.add(port)
        if port in taken:
            yield port


@contextlib.contextmanager
def denied_as_taken() -> Iterator[None]:
    """On Windows every user may take every port. It denies one that is exclusive or reserved."""
    try:
        yield
    except OSError as error:
        if sys.platform == "win32" and error.errno in (errno.EACCES, errno.EADDRINUSE):
            raise _os_error(errno.EADDRINUSE) from None
        raise


def held_port(host: str) -> socket.socket:
    """A free TCP port, at which the system refuses calls until a `listener_beside` listens."""
    held = "0.0.0.0" if sys.platform == "win32" else host
    sock = bound_socket(socket.AF_INET, socket.SOCK_STREAM, (held, 0), *REUSE, *SHARED)
    return _keep_port_reserved(sock) if sys.platform == "darwin" else sock


def _keep_port_reserved(sock: socket.socket) -> socket.socket:
    """Replace a bound socket by one end of a connection, which keeps the port and gets no calls."""
    with sock:
        sock.settimeout(OWN_CALL_SECONDS)
        sock.listen()
        with socket.create_connection(sock.getsockname(), OWN_CALL_SECONDS):
            return sock.accept()[0]


def listener_beside(host: str, port: int) -> socket.socket:
    """A second socket at a `held_port`. It does not listen yet."""
    return bound_socket(socket.AF_INET, socket.SOCK_STREAM, (host, port), *REUSE, *SHARED)


def reserve_port(host: str, port: int) -> socket.socket:
    """Keep other networks from a port that a node needs. Raises `OSError` if it is taken.

    Gossip miners listen for both protocols, so holding the port for one of them is in their way.
    This holds the port at another address; on Linux a name, which exists as long as its socket.
    """
    if sys.platform == "linux":
        held = bound_socket(socket.AF_UNIX, socket.SOCK_DGRAM, f"\0nonsuch port {port}")
    elif sys.platform == "win32":
        held = bound_socket(socket.AF_INET, socket.SOCK_STREAM, ("127.0.0.2", port))
    else:  # Clients of "localhost" call ::1 first, and a TCP socket would let them wait.
        held = bound_socket(socket.AF_INET6, socket.SOCK_DGRAM, ("::1", port))
    try:
        bound_socket(socket.AF_INET, socket.SOCK_STREAM, (host, port), *REUSE).close()
        bound_socket(socket.AF_INET, socket.SOCK_DGRAM, (host, port)).close()
    except OSError:
        held.close()
        raise
    return held


def closed_socket_flags(port: int) -> Iterator[bool]:
    """For each socket on this TCP port, whether its program has closed it. Only Linux knows."""
    for table in TABLES if sys.platform == "linux" else ():
        try:
            _, *rows = table.read_text("ascii").splitlines()
        except (OSError, ValueError):
            continue
        for row in rows:
            _, local, _, state, *_ = row.split()
            if int(local.rpartition(":")[2], 16) == port:
                yield state in _ENDED


def port_taken_advice(port: int) -> str:
    """What follows the words "address already in use"."""
    if sys.platform == "darwin" and port in AIRPLAY_PORTS:
        return " by AirPlay; choose another port, or turn off AirPlay Receiver in System Settings"
    reserves = ", or reserved by Windows" if sys.platform == "win32" else ""
    return f"{reserves}; choose another port, or stop the process that listens there"


# Connections.


def ready_sockets(
    sockets: Sequence[socket.socket], event: int, seconds: float
) -> list[socket.socket]:
    """Those that are ready for this event of `selectors`, as soon as one is, or after `seconds`."""
    if not sockets:  # Windows cannot wait for an empty set.
        time.sleep(seconds)
        return []
    # `poll` needs no descriptor of its own, and takes high ones. gevent may replace it at any time.
    with getattr(selectors, "PollSelector", selectors.SelectSelector)() as selector:
        for raw in sockets:
            selector.register(raw, event, raw)
        return [key.data for key, _ in selector.select(seconds)]


def hang_up(raw: socket.socket) -> None:
    """End a connection, also if a fork has inherited it just before `keep_socket_from_forks`."""
    with raw, contextlib.suppress(OSError):
        raw.shutdown(socket.SHUT_RDWR)


@functools.cache
def _keep_alive_options(seconds: int) -> tuple[tuple[int, int], ...]:
    options = (
        ("TCP_KEEPIDLE", seconds),
        ("TCP_KEEPALIVE", seconds),  # the same on macOS
        ("TCP_KEEPINTVL", seconds // KEEP_ALIVE_TRIES),
        ("TCP_KEEPCNT", KEEP_ALIVE_TRIES),
        ("TCP_USER_TIMEOUT", 2000 * seconds),
    )
    return tuple((getattr(socket, name), value) for name, value in options if hasattr(socket, name))


def keep_alive(raw: socket.socket, seconds: int) -> None:
    """Have the system notice that a peer's machine or cable is gone, or that this one has moved.

    It asks a peer that is silent for `seconds`, and gives up after as many more.
    """
    # uvloop would make a socket object for each option, and thousands of peers may come at once.
    # A real socket gets no second object: after Ctrl-C, both would close the descriptor.
    is_real = isinstance(raw, socket.socket)
    own = raw if is_real else socket.socket(raw.family, raw.type, raw.proto, raw.fileno())
    try:
        own.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for option, value in _keep_alive_options(seconds):
            own.setsockopt(socket.IPPROTO_TCP, option, value)
    except OSError:
        pass  # macOS refuses options after a reset, and an old Windows does not know these.
    finally:
        if not is_real:
            own.detach()


def pending_error(raw: socket.socket) -> str:
    """The error of a connection that is not read, since the last call; empty if it has none."""
    if sys.platform == "win32":  # It may keep a reset until the next read or write.
        with contextlib.ExitStack() as stack:
            own = socket.socket(raw.family, raw.type, raw.proto, raw.fileno())
            stack.callback(own.detach)
            try:
                own.send(b"")
            except (ConnectionResetError, ConnectionAbortedError) as error:
                return reason(error)
            except OSError:  # Its buffer is full, for example.
                pass
    number = raw.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)
    return error_text(number) if number else ""


def reset_at_close(connection: socket.socket) -> None:
    """Let `close` reset this connection, in place of its usual end."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET)


def error_text(number: int) -> str:
    """What an error number of the system means, in a few words."""
    if sys.platform == "win32" and number > 10_000:
        return _WINSOCK_TEXTS.get(number) or ctypes.FormatError(number).rstrip(".")
    return os.strerror(number).lower()


def reason(error: OSError) -> str:
    """The same for an error. Its own text may repeat an address or a path."""
    if sys.platform == "win32" and error.errno == errno.EINVAL and error.strerror:
        return error.strerror  # Python gives most errors of Windows this number.
    return error_text(error.errno) if error.errno else str(error)


def _os_error(number: int) -> OSError:
    return OSError(number, error_text(number))
