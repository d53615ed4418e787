"""The order of a program's calls that share a peer's connections, or a wallet.

The first call to arrive is served first: a semaphore would let a fast loop starve the others.
"""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable
from functools import partial
from itertools import islice

from nonsuch.live.log_handlers import HANDLER_SECONDS, is_in_handler
from nonsuch.support.system.forks import after_fork
from nonsuch.support.system.timers import TimeLimit

DELAY_SECONDS_MAX = 30.0
"""The longest time between two calls of `on_delay`. It doubles, because thousands may wait."""

calls: list[tuple[object, threading.Lock]] = []
"""What each call wants, and a lock whose release wakes its thread."""

after_fork(calls.clear)


def in_turn[T](
    wanted: object,
    count: int,
    work: Callable[[], T],
    limit: TimeLimit,
    on_delay: Callable[[], object] = lambda: None,
) -> T:
    """Do the work when this is one of the first `count` calls for what is `wanted`.

    A call from a log handler waits only briefly, because the first calls may wait for that handler.
    """
    gate, seconds = threading.Lock(), HANDLER_SECONDS
    call = wanted, gate
    try:
        calls.append(call)
        while len(first := _first_gates(wanted, count)) == count and gate not in first:
            if not limit.wait(partial(gate.acquire, True), seconds):
                if is_in_handler():
                    break
                on_delay()
                seconds = min(2 * seconds, DELAY_SECONDS_MAX)
        return work()
    finally:
        try:  # noqa: SIM105  # Ctrl-C in a call of `suppress` would keep the turn for ever.
            calls.remove(call)
        except ValueError:  # A fork begins without calls.
            pass
        for waiting in _first_gates(wanted, count):
            with contextlib.suppress(RuntimeError):  # It is awake.
                waiting.release()


def _first_gates(wanted: object, count: int) -> list[threading.Lock]:
    return [*islice((gate for other, gate in calls.copy() if other == wanted), count)]
