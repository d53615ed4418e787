"""The connections to peers that stay open between requests, and the thread that has them.

All clients of a process share them, so a client has nothing to close, and can be pickled. One
connection serves requests that follow each other; requests at the same time get a few more. An idle
connection ends soon, and so does the thread.
"""

from __future__ import annotations

import asyncio
import random
import sys
import threading
import weakref
from collections.abc import Callable, Coroutine
from typing import TypeVar

from nonsuch.errors import LocalError
from nonsuch.live.client_thread import ClientThread
from nonsuch.live.driver import Node
from nonsuch.live.tcp import Address
from nonsuch.networks.peer.client import Answer, NextRequest, PeerClient
from nonsuch.networks.peer.facts import Answered
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.node import LOCAL, Received
from nonsuch.search.engines.background_loop import run_beside
from nonsuch.system.forks import after_fork
from nonsuch.system.greenlets import has_green_threads

T = TypeVar("T")
Observer = Callable[[object], None]

IDLE_SECONDS = 5.0
"""How long a connection and the thread wait for the next request. A peer has room for only some
hundred connections, and at this rate new ones cost nothing."""

CONNECTIONS_MAX = 4
"""Connections to one peer. Further requests wait for their turn, so a class of a hundred programs
with many threads stays below the peer's limit."""

THREAD_NAME = "nonsuch-peer-client"


class _Connection:
    """A node whose core gets one request after the other."""

    def __init__(self, core: PeerClient, dial: Address) -> None:
        self.core, self._is_over = core, asyncio.Event()
        self._observe: Observer = lambda _: None
        self.node = Node(core, dial=dial, observe=self._on_fact)
        self.running = asyncio.ensure_future(self.node.run())
        self.running.add_done_callback(lambda _: self._is_over.set())

    @property
    def is_free(self) -> bool:
        """Whether it is open, and its caller has taken the latest answer."""
        return self.core.is_idle and not self._is_over.is_set()

    def _on_fact(self, fact: object) -> None:
        self._observe(fact)
        if isinstance(fact, Answered):
            self._is_over.set()

    async def answer(self, observe: Observer) -> Answer | None:
        """That to the core's request; None if it needs a new connection. Raises `LocalError`."""
        self._observe = observe
        try:
            await self._is_over.wait()
        except asyncio.CancelledError:
            self.node.stop()
            raise
        finally:
            self._observe = lambda _: None  # It would keep dropped `LocalPeers` running.
        if self.running.done():
            self.running.result()
        if self.core.failure is not None:
            raise LocalError(self.core.failure)
        self._is_over.clear()
        return self.core.answer


class PeerConnections:
    """Those of one event loop to one peer."""

    def __init__(self, host: str, port: int) -> None:
        self._dial = Address(host, port, lambda: PeerWire(dialled=True))
        self._turns = asyncio.Semaphore(CONNECTIONS_MAX)
        self._connections: list[_Connection] = []

    @staticmethod
    def to(host: str, port: int) -> PeerConnections:
        """Those of the running loop. They exist as long as one of them is open."""
        key = asyncio.get_running_loop(), host, port
        return _open.get(key) or _open.setdefault(key, PeerConnections(host, port))

    async def ask(self, asked: NextRequest, observe: Observer) -> Answer:
        """The peer's answer. `observe` gets the core's facts. Raises `LocalError`."""
        async with self._turns:
            while True:
                connection = self._reuse(asked) or self._connect(asked)
                if (answer := await connection.answer(observe)) is not None:
                    return answer

    def _reuse(self, asked: NextRequest) -> _Connection | None:
        """Send the request on the first free connection, so that the others can end."""
        if connection := next((one for one in self._connections if one.is_free), None):
            connection.node.deliver([Received(LOCAL, asked)])
        return connection

    def _connect(self, asked: NextRequest) -> _Connection:
        core = PeerClient(**asked._asdict(), rng=random.Random(), idle_seconds=IDLE_SECONDS)
        self._connections.append(connection := _Connection(core, self._dial))
        connection.running.add_done_callback(lambda _: self._connections.remove(connection))
        return connection


_open = weakref.WeakValueDictionary[tuple[object, str, int], PeerConnections]()


class _Calls:
    """The owner of the thread. Running calls refer to it, and so does a task while calls come."""

    def __init__(self) -> None:
        self.thread, self.is_used = ClientThread(self, THREAD_NAME), True
        self.thread.loop.start(self._stay_while_used())

    async def _stay_while_used(self) -> None:
        while self.is_used:
            self.is_used = False
            await asyncio.sleep(IDLE_SECONDS)


_calls = weakref.WeakValueDictionary[str, _Calls]()
after_fork(_calls.clear)


def run_call(work: Coroutine[object, object, T]) -> T:
    """The result of a coroutine, also in a thread that runs an event loop, as a notebook does.

    The program's end does not wait for the thread or close it: a peer has nothing to withdraw.
    """
    if sys.is_finalizing():  # No other thread runs any more, so the call would wait for ever.
        work.close()
        raise LocalError("Python is shutting down: ask the peer earlier, at the latest in atexit")
    # With gevent, a loop that stays would forbid all others. A log handler runs in the thread.
    if has_green_threads() or threading.current_thread().name == THREAD_NAME:
        return run_beside(lambda _: work)
    calls = _calls.get(THREAD_NAME) or _calls.setdefault(THREAD_NAME, _Calls())
    calls.is_used = True
    return calls.thread.run(work)
