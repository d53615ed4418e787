"""Ports of this machine for programs that begin to listen later.

A port that the system chooses is free only now: soon it may be the near end of any connection. So
these ports lie below those that systems choose (from 32768 on Linux, from 49152 elsewhere). Each
test process of a run has ports of its own, so none takes a port that another has just found free.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import random
import socket
import time
from collections.abc import Iterator

FIRST = 20_000
GROUP = 10
"""Ports for each call. Some commands also use the ports after the one that they are given."""

GROUPS = 80
"""Groups for each test process, which uses one after the other."""

WORKERS = 15
"""Test processes that have ports of their own; a 16th shares those of the first."""

_worker = int(os.environ.get("PYTEST_XDIST_WORKER", f"gw{WORKERS - 1}").removeprefix("gw"))
_first = FIRST + _worker % WORKERS * GROUPS * GROUP
_groups = itertools.count(random.randrange(GROUPS))
"""A second run on this machine probably begins elsewhere."""


def free_port() -> int:
    """A port that is free for TCP and UDP."""
    return free_ports(1)[0]


def free_ports(count: int) -> range:
    """Ports in a row that are free for TCP and UDP: gossip needs both."""
    assert count <= GROUP
    for _ in range(GROUPS):
        first = _first + next(_groups) % GROUPS * GROUP
        with contextlib.ExitStack() as stack, contextlib.suppress(OSError):
            for port in range(first, first + GROUP):
                _bind(stack, port)
            return range(first, first + count)
    raise AssertionError("this process has used all its ports within a minute")


@contextlib.contextmanager
def taken(port: int) -> Iterator[None]:
    """Hold a port that a test cannot choose. Other tests that use it soon give it back.

    If it stays in use for a minute, another program keeps it, and it is taken all the same.
    """
    for _ in range(1200):
        with contextlib.ExitStack() as held:
            try:
                _bind(held, port, reuse=True).listen()
            except OSError:
                time.sleep(0.05)
                continue
            yield
            return
    yield


def _bind(held: contextlib.ExitStack, port: int, *, reuse: bool = False) -> socket.socket:
    """Take a port for UDP, and for TCP. Returns the socket for TCP.

    With `reuse`, closed connections of an earlier test do not keep the port for a minute.
    """
    for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
        taker = held.enter_context(socket.socket(type=kind))
        taker.setsockopt(
            socket.SOL_SOCKET, socket.SO_REUSEADDR, reuse and kind == socket.SOCK_STREAM
        )
        taker.bind(("127.0.0.1", port))
    return taker
