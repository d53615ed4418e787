"""The core of a client, run in its caller's thread, without an event loop.

The core keeps one connection, and needs no disk and no search. It runs only during a call of `run`,
so its facts reach the program in the caller. The checks and the texts are those of
`sockets/service_calls.py`, without TLS and tokens.

The thread blocks only in short waits, outside each `try`. So what a signal handler raises reaches
the caller, even a `TimeoutError`, and under gevent other greenlets go on.
"""

from __future__ import annotations

import contextlib
import math
import socket
from collections import deque
from collections.abc import Callable
from functools import partial
from selectors import EVENT_READ
from time import monotonic

from nonsuch import node
from nonsuch.errors import RemoteProtocolError
from nonsuch.live.sockets import connections, service_calls
from nonsuch.live.sockets.outgoing import ANSWER_BYTES, Address, connect_blocking
from nonsuch.live.sockets.service_calls import OtherService, describe_unreachable
from nonsuch.protocols import service_detection
from nonsuch.support.system.sockets import hang_up, keep_alive, ready_sockets
from nonsuch.support.system.timers import TimeLimit


class BlockingNode[C: node.Core]:
    """A `core` that may dial one `address`. Only one thread at a time may use it."""

    def __init__(self, core: C, address: Address) -> None:
        self.core, self.address = core, address
        self._events = deque[node.Event]()
        self._sockets: list[socket.socket] = []  # The connection, while it is open.
        self._wire, self._number = address.wire(), 0
        self._is_heard = self._is_right_service = False
        self._probe_at = math.inf

    def run(
        self,
        event: node.Event,
        is_done: Callable[[], bool],
        observe: Callable[[object], None],
        limit: TimeLimit,
    ) -> None:
        """Pass this event to the core, and then all that follow, until it `is_done`.

        Raises what `observe` or `limit` raises, and `OtherService`. After that, only `close` it.
        """
        self._events.append(event)
        while self._events:
            for effect in self.core.handle(self._events.popleft(), monotonic()):
                self._execute_effect(effect, observe, limit)
            while not (self._events or is_done()):
                self._wait(limit)

    @property
    def is_quiet(self) -> bool:
        """Whether nothing has happened to the connection since `run` has returned."""
        return not ready_sockets(self._sockets, EVENT_READ, 0.0)

    def close(self, why: str = "done") -> None:
        """End the connection, if there is one."""
        if self._sockets:
            hang_up(self._sockets.pop())
            self._probe_at = math.inf
            self._events.append(node.Disconnected(self._number, why))

    # Effects out.

    def _execute_effect(
        self, effect: node.Effect, observe: Callable[[object], None], limit: TimeLimit
    ) -> None:
        if isinstance(effect, node.Send) and self._sockets:
            try:  # A request is short, so only a peer that has stopped reading leaves no room.
                self._sockets[0].sendall(self._wire.encode(effect.message))
            except OSError as error:
                self.close(connections.reason_of(error))
        elif isinstance(effect, node.Emit):
            observe(effect.fact)
        elif isinstance(effect, node.Close):
            self.close(effect.why)
        elif isinstance(effect, node.Dial):
            self._dial(limit)

    def _dial(self, limit: TimeLimit) -> None:
        raw = connect_blocking(self.address, connections.DIAL_SECONDS, limit)
        if isinstance(raw, OSError):
            self._events.append(node.Disconnected(0, describe_unreachable(raw, self.address)))
            return
        self._sockets.append(raw)
        keep_alive(raw, connections.SERVER_KEEP_ALIVE_SECONDS)
        self._wire, self._number, self._is_heard = self.address.wire(), self._number + 1, False
        if not self._is_right_service:
            self._probe_at = monotonic() + service_calls.SILENT_SECONDS
        self._events.append(node.Connected(self._number, str(self.address), self._wire.name, ""))

    # Events in.

    @property
    def _seconds_to_tick(self) -> float:
        return (self.core.deadline() or math.inf) - monotonic()

    def _wait(self, limit: TimeLimit) -> None:
        seconds = min(self._seconds_to_tick, self._probe_at - monotonic())
        if limit.wait(partial(ready_sockets, self._sockets, EVENT_READ), seconds):
            self._read()
        elif monotonic() >= self._probe_at:
            self._probe(limit)
        else:
            self._events.append(node.Tick())

    def _read(self) -> None:
        try:
            data = self._sockets[0].recv(ANSWER_BYTES)
        except BlockingIOError:
            return
        except OSError as error:
            self.close(connections.reason_of(error))
            return
        if not data:
            self.close("it hung up")
        elif self._is_heard or not self._rejects_service(data):
            self._decode(data)

    def _decode(self, data: bytes) -> None:
        self._is_heard, self._probe_at = True, math.inf
        try:
            received = [node.Received(self._number, one) for one in self._wire.feed(data)]
        except RemoteProtocolError as error:
            self._events.append(node.Erred(self._number, error.cost, str(error)))
            self.close(str(error))
        else:
            self._is_right_service |= bool(received)
            self._events += received or [node.Receiving(self._number)]

    # Is it the right service?

    def _probe(self, limit: TimeLimit) -> None:
        """Ask a silent server what it is: perhaps it waits for another protocol."""
        self._probe_at, seconds = math.inf, service_calls.ANSWER_SECONDS
        if isinstance(raw := connect_blocking(self.address, seconds, limit), OSError):
            return
        with raw:
            with contextlib.suppress(OSError):
                raw.send(service_detection.HTTP_PROBE)
            wait = partial(ready_sockets, [raw, *self._sockets], EVENT_READ)
            if limit.wait(wait, min(seconds, self._seconds_to_tick)) == [raw]:
                with contextlib.suppress(OSError):
                    self._rejects_service(raw.recv(ANSWER_BYTES))

    def _rejects_service(self, beginning: bytes) -> bool:
        """Whether these bytes are of another service. If ours was there before, it may return."""
        found, wanted = service_detection.detect_service(beginning), self.address.service
        if wanted is None or found in (None, wanted):
            return False
        why = service_detection.wrong_service(str(self.address), found, wanted)
        if not self._is_right_service:
            raise OtherService(why, found)
        self.close(why)
        return True
