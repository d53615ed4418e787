"""Peers that talk to each other over their real wire, and a net that is one queue."""

from __future__ import annotations

import random
from collections import deque
from collections.abc import Callable, Iterable

from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.node import (
    Close,
    Connected,
    Disconnected,
    Effect,
    Emit,
    Erred,
    Event,
    Received,
    Send,
    Started,
    Tick,
)
from tests.networks.bench import Bench

__all__ = ["UNIX", "Net"]

UNIX = 1_700_000_000.0

End = tuple[str, int]


class Machine(Bench[Peer]):
    """A peer of a net, which carries its messages."""

    checks = False

    def __init__(self, net: Net, name: str, peer: Peer) -> None:
        super().__init__(peer)
        self.net = net
        self.name = name
        self.connections = 0

    def carry_out(self, effect: Effect) -> None:
        super().carry_out(effect)
        if isinstance(effect, Close):
            self.net._close((self.name, effect.peer), effect.why)
        elif isinstance(effect, Emit):
            self.net.facts.append((self.name, effect.fact))

    def deliver(self, peer: int, message: object) -> None:
        for send in self.net.edit(self.name, Send(peer, message)):
            self.net._send((self.name, send.peer), send.message)


class Net:
    """Machines by name. Their messages are encoded, counted, and decoded at the other end."""

    def __init__(self) -> None:
        self.now = 0.0
        self.machines: dict[str, Machine] = {}
        self.facts: list[tuple[str, object]] = []
        self.bytes = 0
        self.edit: Callable[[str, Send], Iterable[Send]] = lambda _, send: [send]
        self._ends: dict[End, tuple[End, PeerWire]] = {}
        self._queue: deque[tuple[End, bytes]] = deque()

    def add(self, name: str, settings: PeerSettings, *kept: object) -> Peer:
        """A peer, which has started."""
        peer = Peer(settings, random.Random(name), UNIX)
        self.machines[name] = Machine(self, name, peer)
        self.happens(name, Started(kept))
        return peer

    def connect(self, name: str, other: str) -> None:
        """The first calls the second, which is its neighbour with this name."""
        ends = []
        for each in (name, other):
            self.machines[each].connections += 1
            ends.append((each, self.machines[each].connections))
        dialler, listener = ends
        self._ends[dialler] = listener, PeerWire(dialled=True)
        self._ends[listener] = dialler, PeerWire(dialled=False)
        self.happens(other, Connected(listener[1], f"{name}:1", PeerWire.name))
        self.happens(name, Connected(dialler[1], f"{other}:1", PeerWire.name, other))

    def happens(self, name: str, event: Event) -> list[Effect]:
        """Give an event to a peer."""
        machine = self.machines[name]
        machine.now = self.now
        return machine.happens(event)

    def told(self, name: str, kind: type[object]) -> list[object]:
        """The facts of this kind that a peer has reported."""
        return self.machines[name].told(kind)

    def _send(self, end: End, message: object) -> None:
        if end in self._ends:
            other, wire = self._ends[end]
            data = wire.encode(message)
            self.bytes += len(data)
            self._queue.append((other, data))

    def _close(self, end: End, why: str) -> None:
        if end in self._ends:
            other, _ = self._ends.pop(end)
            self._ends.pop(other, None)
            self.happens(end[0], Disconnected(end[1], why))
            self.happens(other[0], Disconnected(other[1], "it hung up"))

    def settle(self) -> None:
        """Until nothing is on its way."""
        while self._queue:
            end, data = self._queue.popleft()
            if end not in self._ends:
                continue
            try:
                messages = self._ends[end][1].feed(data)
            except RemoteProtocolError as error:
                self.happens(end[0], Erred(end[1], error.cost, str(error)))
                continue
            for message in messages:
                self.happens(end[0], Received(end[1], message))

    def waits(self, seconds: float) -> None:
        """Let time pass for all, and deliver what they send."""
        until = self.now + seconds
        while True:
            self.settle()
            due = [
                (deadline, name)
                for name, machine in self.machines.items()
                if (deadline := machine.core.deadline()) is not None and deadline <= until
            ]
            if not due:
                break
            deadline, name = min(due)
            self.now = max(self.now, deadline)
            self.happens(name, Tick())
        self.now = until

    def check(self) -> None:
        """Assert every invariant."""
        for machine in self.machines.values():
            machine.core.check_invariants()
