"""The dashboard's port. A command can take it before it has imported the web server."""

from __future__ import annotations

import errno
import socket

from nonsuch.errors import LocalError
from nonsuch.live.sockets.listeners import bind_to_all
from nonsuch.support.system.sockets import REUSE, bound_socket
from nonsuch.support.text.addresses import PORT_MAX

PORTS_TRIED_MAX = 50
"""Ports to try after one that is taken."""

BACKLOG = 4096
"""Connections that the system holds until they are accepted."""


def listen(host: str, port: int) -> socket.socket:
    """A socket that listens on this port or the next free one.

    Raises `LocalError` if no port is free, or if the host is not an address of this machine.
    """
    last = min(PORT_MAX, port + PORTS_TRIED_MAX) if port else 0
    for candidate in range(port, last + 1):
        try:
            return _listening_socket(host, candidate)
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                raise LocalError(f"cannot listen on {host}:{candidate}: {error.strerror}") from None
    raise LocalError(f"ports {port} to {last} of {host} are taken: choose another port")


def _listening_socket(host: str, port: int) -> socket.socket:
    family, kind, _, _, address = socket.getaddrinfo(
        host or None, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
    )[0]
    sock = bind_to_all(host, port) if host == "::" else bound_socket(family, kind, address, *REUSE)
    try:
        sock.listen(BACKLOG)  # Without this, another process could take the port as well.
    except OSError:
        sock.close()
        raise
    return sock
