"""The connections to peers that stay open between requests.

A call waits for its turn, takes a kept connection or makes one, runs its core in the caller's
thread, and gives the connection back. All clients of a process share the connections, so a client
has nothing to close, and can be pickled. One thread closes idle connections, and does nothing else.
"""

from __future__ import annotations

import atexit
import math
import os
import random
import threading
import time
from collections.abc import Callable
from functools import partial
from time import monotonic

from nonsuch.live.blocking_driver import BlockingNode
from nonsuch.live.tcp import Address
from nonsuch.networks.peer.clients.client import Answer, NextRequest, PeerClient
from nonsuch.networks.peer.submitting import turns
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.node import LOCAL, Event, Received, Started
from nonsuch.support.system.clock import LOOK_SECONDS
from nonsuch.support.system.forks import after_fork, free_in_forks
from nonsuch.support.system.timers import TimeLimit
from nonsuch.support.text.addresses import HostPort

IDLE_SECONDS = 5.0
"""How long a connection waits for the next request. A peer has room for only some hundred
connections, and at this rate new ones cost nothing."""

CONNECTIONS_MAX = 4
"""Connections to one peer. Further requests wait for their turn, so a class of a hundred programs
with many threads stays below the peer's limit."""

client_wire = partial(PeerWire, dialled=True)

_idle: dict[BlockingNode[PeerClient], tuple[HostPort, int, float]] = {}
"""The kept connections, each with its peer, its process and its end. The thread that removes one
owns it. The process is for forks in C, as uWSGI makes them: these skip `after_fork`."""

_timer_process, _timer_lock = 0, free_in_forks(threading.RLock())


def ask(
    peer: HostPort, asked: NextRequest, observe: Callable[[object], None], limit: TimeLimit
) -> Answer | str:
    """The peer's answer, or why it gives none. Raises what `BlockingNode.run` raises."""
    work = partial(_ask_in_turn, peer, asked, observe, limit)
    return turns.in_turn(peer, CONNECTIONS_MAX, work, limit)


def _ask_in_turn(
    peer: HostPort, asked: NextRequest, observe: Callable[[object], None], limit: TimeLimit
) -> Answer | str:
    event: Event = Received(LOCAL, asked)
    if (node := _take_idle(peer)) is None:
        new = PeerClient(**asked._asdict(), rng=random.Random(), keeps_connection=True)
        node, event = BlockingNode(new, Address(*peer, client_wire)), Started()
    core = node.core
    try:
        node.run(event, lambda: core.is_idle or core.has_ended, observe, limit)
    except BaseException:
        node.close()  # The answer may still come, and would pass for that of the next request.
        raise
    outcome = core.answer or str(core.failure)  # Now, because another thread may take the core.
    if core.is_idle:
        _keep(node, peer)
    return outcome


def _take_idle(peer: HostPort) -> BlockingNode[PeerClient] | None:
    """The latest connection that the peer has not ended, so that the others can expire."""
    for node, (other, process, _) in reversed(_idle.copy().items()):
        if other == peer and process == os.getpid() and _idle.pop(node, None) is not None:
            if node.is_quiet:
                return node
            node.close()
    return None


def _keep(node: BlockingNode[PeerClient], peer: HostPort) -> None:
    global _timer_process
    with _timer_lock:
        _idle[node] = peer, os.getpid(), monotonic() + IDLE_SECONDS
        try:
            if _timer_process != os.getpid():
                threading.Thread(target=_run_timer, name="nonsuch-idle", daemon=True).start()
                _timer_process = os.getpid()
        except RuntimeError:  # The system starts no thread.
            _close_idle()


def _run_timer() -> None:
    global _timer_process
    while True:
        time.sleep(LOOK_SECONDS)
        with _timer_lock:
            _close_idle(monotonic())
            if not (_idle or turns.calls):
                _timer_process = 0
                return


def _close_idle(now: float = math.inf) -> None:
    for node, (*_, end) in _idle.copy().items():
        if end <= now and _idle.pop(node, None) is not None:
            node.close()


atexit.register(_close_idle)
after_fork(_close_idle)
