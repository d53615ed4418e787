"""The sockets of a Mac. The sources are files of its kernel XNU, in `bsd/netinet`."""

import _socket
import array
import contextlib
import errno
import os
import struct
import weakref
from _socket import AF_INET, AF_INET6, AF_UNIX, SO_REUSEADDR, SO_REUSEPORT, SO_SNDBUF, SOL_SOCKET

from macos_files import error

DATAGRAM_BYTES = 9216
PATH_BYTES = 104
BACKLOG_MAX = 128

SO_ATTACH_FILTER = 26
NO_REFUSALS = array.array(
    "B",
    struct.pack("HBBI", 0x20, 0, 0, 4)  # Load the sequence number of a TCP packet.
    + struct.pack("HBBI", 0x15, 0, 1, 0)  # A refusal has the number 0 (RFC 9293, 3.10.7.1).
    + struct.pack("HBBI", 0x06, 0, 0, 0)  # Drop it,
    + struct.pack("HBBI", 0x06, 0, 0, 2**32 - 1),  # and keep all other packets.
)
"""A filter for a socket of Linux, in classic BPF."""


def change(socket):
    names_of_options(socket)
    shared_ports(socket.socket)
    silent_ports(socket.socket)
    common_reservations(socket.socket)
    no_empty_backlog(socket.socket)
    fewer_addresses(socket.socket)
    short_datagrams(socket.socket)


def around(kind, *names):
    """Replaces these methods by a function, whose first argument is the method that it replaces."""

    def replace(new):
        def method(real):
            return lambda self, *arguments: new(real, self, *arguments)

        for name in names:
            setattr(kind, name, method(getattr(kind, name)))

    return replace


def is_tcp(own):
    return own.type == _socket.SOCK_STREAM and own.family in (AF_INET, AF_INET6)


def names_of_options(socket):
    """TCP_KEEPIDLE is called TCP_KEEPALIVE, and some options do not exist (`tcp.h`)."""
    socket.TCP_KEEPALIVE = socket.TCP_KEEPIDLE
    for name in ("TCP_KEEPIDLE", "TCP_USER_TIMEOUT", "TCP_CORK", "TCP_INFO"):
        delattr(socket, name)
        socket.__all__.remove(name)


def shared_ports(kind):
    """With SO_REUSEADDR, only the very same address is in use (`in_pcbbind` in `in_pcb.c`).

    So 0.0.0.0 and 127.0.0.1 share a port. Linux allows that if both sockets have SO_REUSEPORT.
    """

    @around(kind, "listen", "detach")  # uvloop detaches a socket, and then listens.
    def let_others_in(real, self, *arguments):
        if not is_tcp(self) or self.fileno() < 0:
            return real(self, *arguments)
        number, result = self.fileno(), real(self, *arguments)
        with contextlib.suppress(OSError):
            same = _socket.socket(self.family, self.type, self.proto, number)
            same.setsockopt(SOL_SOCKET, SO_REUSEPORT, 1)
            same.detach()
        return result

    @around(kind, "bind")
    def bind(real, self, address):
        try:
            real(self, address)
        except OSError as refusal:
            reuses = is_tcp(self) and self.getsockopt(SOL_SOCKET, SO_REUSEADDR)
            if refusal.errno != errno.EADDRINUSE or not reuses or has_listener(self, *address[:2]):
                raise
            self.setsockopt(SOL_SOCKET, SO_REUSEPORT, 1)
            real(self, address)


def has_listener(own, host, port):
    """Whether Linux lists a listener at this very address. 0.0.0.0 and :: count as the same."""
    numeric = _socket.getaddrinfo(host or None, port, own.family, 0, 0, _socket.AI_PASSIVE)[0][4][0]
    words = array.array("I", _socket.inet_pton(own.family, numeric))
    wanted = ("".join(f"{each:08X}" for each in words) + f":{port:04X}").lstrip("0")
    for table in ("/proc/self/net/tcp", "/proc/self/net/tcp6"):
        with contextlib.suppress(FileNotFoundError), open(table, encoding="ascii") as rows:  # noqa: PTH123
            if any((row[1].lstrip("0"), row[3]) == (wanted, "0A") for row in map(str.split, rows)):
                return True
    return False


def silent_ports(kind):
    """A socket that is only bound drops calls without a refusal (TCPS_CLOSED in `tcp_input.c`).

    Here such a socket holds a name that all processes see. A caller that finds the name does not
    get the refusals of Linux, so it calls again and again.
    """
    releases = weakref.WeakKeyDictionary()

    def name_of(host, port, *_):
        return f"\0macos model {host} {port}"

    def local_socket():
        return contextlib.closing(_socket.socket(AF_UNIX, _socket.SOCK_DGRAM))

    @around(kind, "bind")
    def hold_name(real, self, address):
        real(self, address)
        if is_tcp(self):
            with contextlib.suppress(OSError), local_socket() as holder:
                holder.bind(name_of(*self.getsockname()))
                releases[self] = weakref.finalize(self, os.close, holder.detach())

    @around(kind, "listen", "connect", "connect_ex", "detach", "close")
    def release_name(real, self, *arguments):
        if self in releases:
            releases.pop(self)()
        return real(self, *arguments)

    @around(kind, "connect", "connect_ex")
    def call(real, self, address):
        if is_tcp(self):
            with contextlib.suppress(OSError, UnicodeError), local_socket() as seeker:
                seeker.connect(name_of(*address))
                place, size = NO_REFUSALS.buffer_info()
                self.setsockopt(SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", size // 8, place))
        return real(self, address)


def common_reservations(kind):
    """A network reserves a port at ::1 on a Mac, and by a name on Linux (see `reserve_port`).

    Tests of both systems share this machine's ports, so the first reservation takes the name too.
    """
    releases = weakref.WeakKeyDictionary()

    @around(kind, "bind")
    def hold_name(real, self, address):
        is_shared = any(self.getsockopt(SOL_SOCKET, name) for name in (SO_REUSEADDR, SO_REUSEPORT))
        if is_shared or self.type != _socket.SOCK_DGRAM or address[0] != "::1" or not address[1]:
            return real(self, address)
        with contextlib.closing(_socket.socket(AF_UNIX, _socket.SOCK_DGRAM)) as holder:
            holder.bind(f"\0nonsuch port {address[1]}")
            real(self, address)
            releases[self] = weakref.finalize(self, os.close, holder.detach())
        return None

    @around(kind, "close")
    def release_name(real, self):
        if self in releases:
            releases.pop(self)()
        return real(self)


def no_empty_backlog(kind):
    """A backlog is at most 128, and 0 means 128 too (`solisten` in `../kern/uipc_socket.c`)."""

    @around(kind, "listen")
    def listen(real, self, backlog=0):
        real(self, backlog if 0 < backlog < BACKLOG_MAX else BACKLOG_MAX)


def fewer_addresses(kind):
    """Of 127.0.0.0/8, only the interface's own address can be bound (`in_pcbbind`).

    The name of a local socket is a short path, and never an abstract name (`../sys/un.h`).
    """

    @around(kind, "bind")
    def bind(real, self, address):
        if self.family == AF_INET and address[0][:4] == "127." and address[0] != "127.0.0.1":
            raise error(errno.EADDRNOTAVAIL)
        if self.family == AF_UNIX and os.fsencode(address).startswith(b"\0"):
            raise error(errno.ENOENT)
        if self.family == AF_UNIX and len(os.fsencode(address)) >= PATH_BYTES:
            raise OSError("AF_UNIX path too long")
        real(self, address)


def short_datagrams(kind):
    """A datagram must fit into SO_SNDBUF, at first 9,216 (`udp_sendspace` in `udp_usrreq.c`)."""
    sizes = weakref.WeakKeyDictionary()

    @around(kind, "setsockopt")
    def remember_size(real, self, *option):
        real(self, *option)
        if option[:2] == (SOL_SOCKET, SO_SNDBUF):
            sizes[self] = option[2]

    @around(kind, "send", "sendto")
    def send(real, self, data, *more):
        if len(data) > sizes.get(self, DATAGRAM_BYTES) and self.type == _socket.SOCK_DGRAM:
            raise error(errno.EMSGSIZE)
        return real(self, data, *more)
