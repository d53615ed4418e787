"""How a socket takes a port, also one that the system keeps after its program has ended.

When a program closes its connections first, Linux remembers them for a minute. Until then no other
program can listen on the port, unless both programs have set SO_REUSEADDR. Ours set it; many others
do not. So this module waits for such a port, and blames no program that has ended.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import socket
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")

KEPT_SECONDS = 60.0
"""How long Linux keeps a closed connection (TCP_TIMEWAIT_LEN)."""

WAITED_SECONDS = KEPT_SECONDS + 10.0
"""How long to wait for the port: the other side may close its end later than the program."""

LOOK_SECONDS = 0.25

TABLES = (Path("/proc/self/net/tcp"), Path("/proc/self/net/tcp6"))
"""Linux's list of connections; a service may not see /proc/net. Other systems need no waiting."""

_ENDED = frozenset(("04", "05", "06", "09", "0B"))
"""FIN_WAIT1, FIN_WAIT2, TIME_WAIT, LAST_ACK and CLOSING: this side has closed the connection."""

REUSE = (socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
"""The option of `bound` for a port that the system keeps for ended connections."""

_log = logging.getLogger("nonsuch")


def bound(
    family: int,
    kind: int,
    address: tuple[str | int, ...] | tuple[int, bytes] | str,
    *options: tuple[int, int, int],
) -> socket.socket:
    """A socket at this address, with these options: level, name and value. Raises `OSError`."""
    made = socket.socket(family, kind)
    try:
        made.setblocking(False)
        for option in options:
            made.setsockopt(*option)
        made.bind(address)
    except BaseException:
        made.close()
        raise
    return made


async def when_free(port: int, listen: Callable[[], Awaitable[T]]) -> T:
    """The result of `listen`, which is called again while only ended connections keep the port.

    Raises the error of `listen` if a program uses the port, or if it does not get free in time.
    """
    clock = asyncio.get_running_loop().time
    began = clock()
    told = was_unused = False
    while True:
        try:
            return await listen()
        except OSError as error:
            states = set(_states(port))
            waits = clock() < began + WAITED_SECONDS and states <= _ENDED
            if error.errno != errno.EADDRINUSE or not waits or (was_unused and not states):
                raise
        was_unused = not states
        if was_unused:  # It got free just now, or a program has it and does not listen.
            continue
        if not told:
            told = True
            _log.warning(
                f"port {port}: the program that used it has ended, and the system frees the port"
                " within a minute; waiting"
            )
        await asyncio.sleep(LOOK_SECONDS)


def _states(port: int) -> Iterator[str]:
    """The state of each socket on this port, as Linux numbers them."""
    for table in TABLES:
        try:
            _, *rows = table.read_text("ascii").splitlines()
        except (OSError, ValueError):
            continue
        for row in rows:
            _, local, _, state, *_ = row.split()
            if int(local.rpartition(":")[2], 16) == port:
                yield state
