"""The connections of a world, and what happens to them under its `Conditions`.

**Partitions.** A *loud* partition resets every connection between its sides and refuses new ones. A
*silent* one behaves like a pulled cable: messages vanish without a notice, and dialling fails after
a long time, unless the partition heals before. When it heals, a stream that has lost a message
cannot continue: it has a *hole*. Nothing after the hole is delivered, and both ends see the
connection reset. A stream that has lost nothing continues. A machine without power is as silent,
until it is started again.

**Two ends.** Each end of a connection learns of its end separately: one may still be sending when
the other is long closed. An end learns of it after all messages that were on their way, and only
once.

**Messages or bytes.** Usually the cores' messages travel as objects. If the dialling node has
`Wires`, its connections carry encoded bytes, as in `live`. There `loss`, `duplication`,
`reordering` and `garbling` have no effect, because a byte stream never has gaps.

After a core has hung up, it gets no more messages from that connection, and soon a `Disconnected`.
The other end gets the messages that were sent before, and then a `Disconnected`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial

from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.node import Connected, Disconnected, Erred, Event, Received, Wire
from nonsuch.sim.conditions import HOSTILE, LAN, PERFECT, SECOND, TORTURE, Conditions
from nonsuch.sim.connection import Connection, End, Host, Wires
from nonsuch.sim.surroundings import Surroundings

__all__ = ["HOSTILE", "LAN", "PERFECT", "TORTURE", "Conditions", "Network", "Partition", "Wires"]

MOVED_SECONDS = 60.0
"""When the system notices that the other end of a connection has moved: TCP keep-alive, as in
`live`."""

CALLER_MOVED_SECONDS = 9.0
"""When the system of a node that has called a server notices this, or that it has moved itself."""

KNOCK_MICROSECONDS = SECOND
"""How often a request to connect is repeated without an answer, as in `live.sockets.connecting`."""

GARBAGE_COST = 1000
"""The cost of an invalid message, as in `RemoteProtocolError`."""


@dataclass(frozen=True, slots=True, eq=False)
class Partition:
    """Sides that do not reach each other. Nodes on no side reach all others.

    With `one_way`, only messages from an earlier side to a later one are stopped.
    """

    sides: tuple[frozenset[str], ...]
    silent: bool = True
    one_way: bool = False

    def stops(self, sender: str, receiver: str) -> bool:
        """Whether messages from `sender` to `receiver` are stopped."""
        here, there = self._side(sender), self._side(receiver)
        if here is None or there is None or here == there:
            return False
        return here < there or not self.one_way

    def _side(self, name: str) -> int | None:
        return next((at for at, side in enumerate(self.sides) if name in side), None)


def heard(wire: Wire, peer: int, data: bytes) -> list[Event]:
    """The events for bytes from a peer: its messages, or one error."""
    try:
        return [Received(peer, message) for message in wire.feed(data)]
    except RemoteProtocolError as error:
        return [Erred(peer, error.cost, str(error))]


class Network:
    """All connections of a world, and what happens to them.

    `conditions` may be changed at any time. Messages on their way are not affected.
    """

    def __init__(self, surroundings: Surroundings, conditions: Conditions) -> None:
        self.conditions = conditions
        self._around = surroundings
        self._hosts: dict[str, Host] = {}
        self._wires: dict[str, Wires | Mapping[str, Wires] | None] = {}
        self._connections: dict[int, Connection] = {}
        self._partitions: list[Partition] = []
        self._count = 0

    @property
    def connections(self) -> int:
        """The number of connections, including those that only one end has closed."""
        return len(self._connections)

    # Machines start and end.

    def add(
        self,
        name: str,
        *,
        listens: bool,
        dials: Mapping[str, str],
        wires: Wires | Mapping[str, Wires] | None,
        first: int,
    ) -> None:
        """Add a machine, which is down until `start`.

        `wires` are for the connections that it dials, the same for all, or by the name of the node
        at the other end. Connections get the numbers after `first`.
        """
        self._hosts[name] = Host(name, listens=listens, dials=dials, first=first)
        self._wires[name] = wires

    def start(self, name: str) -> None:
        """Start a machine. Peers from before a power failure now see their connections reset."""
        host = self._hosts[name]
        host.state, host.is_open = "up", True
        host.life += 1
        host.number = host.first
        dark, host.dark = host.dark, []
        for connection in dark:
            for end in connection.ends:
                self._end_from_afar_later(end, "connection reset")

    def set_open(self, name: str, *, is_open: bool) -> None:
        """Close a machine's port, or open it again."""
        self._hosts[name].is_open = is_open

    def crash(self, name: str, *, silent: bool) -> None:
        """Kill the process: its system hangs up for it. With `silent`, the power fails instead."""
        for end in self._shut(name, "dark" if silent else "down"):
            self._lose(end)
            self._gone(end)

    def _lose(self, end: End) -> None:
        """This end's machine has crashed: tell the other end now, or later if its power failed."""
        if end.host.state == "dark":
            end.host.dark.append(end.connection)
        else:
            self._end_from_afar_later(end.other, "connection reset")

    def leave(self, name: str) -> None:
        """End a node in an orderly way: its last messages still arrive."""
        for end in self._shut(name, "down"):
            if not end.why:
                self._end_from_afar_later(end.other, "it hung up")
            self._gone(end)

    def _shut(self, name: str, state: str) -> list[End]:
        """End a machine's process. Returns its ends of connections, which are still open."""
        host = self._hosts[name]
        host.state = state
        host.life += 1
        host.dialling.clear()
        return list(host.ends.values())

    def move(self, name: str) -> None:
        """Give a machine an address that no other machine knows. Its connections do not move."""
        host = self._hosts[name]
        host.moved = True
        for connection in [end.connection for end in host.ends.values()]:
            waits = CALLER_MOVED_SECONDS, MOVED_SECONDS
            for end, seconds in zip(connection.ends, waits, strict=True):
                end.hole = True
                noticed = self._around.microseconds + round(seconds * SECOND)
                self._around.call_at(noticed, partial(self._end, end, "no answer"))

    def has_moved(self, name: str) -> bool:
        """Whether no other machine knows its address."""
        return self._hosts[name].moved

    def is_up(self, name: str) -> bool:
        """Whether the machine runs, and messages can reach it."""
        return self._hosts[name].state == "up"

    # Effects of the cores.

    def send(self, name: str, peer: int, message: object) -> None:
        """Send a message, unless this end of the connection is closed."""
        end = self._hosts[name].ends.get(peer)
        if end is None or end.why:
            return
        if end.wire is not None:
            message = end.wire.encode(message)
            if not message:
                return
        receiver, conditions, rng = end.other, self.conditions, self._around.rng
        if self._partitions and self._is_silenced(end, receiver):
            receiver.hole = True
        elif conditions.cut and rng.random() < conditions.cut:
            self._reset(end.connection, "connection reset")
        elif receiver.wire is not None:
            self._around.call_at(self._behind(receiver), partial(self._arrive, receiver, message))
        elif not (conditions.loss and rng.random() < conditions.loss):
            self._set_out(receiver, message)
            if conditions.duplication and rng.random() < conditions.duplication:
                self._set_out(receiver, message)

    def hang_up(self, name: str, peer: int, why: str) -> None:
        """End a connection after the messages that were sent."""
        end = self._hosts[name].ends.get(peer)
        if end is None or end.why:
            return
        end.why = why or "hung up"
        self._end_from_afar_later(end.other, "it hung up")
        self._around.call_at(self._soon(), partial(self._end, end, end.why))

    def has_hung_up(self, name: str, peer: int) -> bool:
        """Whether this node's core has hung up: then it gets no more messages."""
        end = self._hosts[name].ends.get(peer)
        return end is not None and bool(end.why)

    def dial(self, name: str, address: str) -> None:
        """Try to connect, unless the node is already dialling this address."""
        host = self._hosts[name]
        whom = host.dials.get(address)
        if whom is None:
            raise LocalError(f"{name} dials {address!r}, which is not in its `dials`")
        if address in host.dialling:
            return
        host.dialling.add(address)
        target = self._hosts.get(whom)
        if target is None:
            raise LocalError(f"{name} dials {whom}, which is not in this world")
        now = self._soon()
        until = now + round(self.conditions.dial_seconds_max * SECOND)
        self._around.call_at(now, partial(self._knock, host, host.life, address, target, until))

    # How a connection begins.

    def _knock(self, host: Host, life: int, address: str, target: Host, until: int) -> None:
        """The request to connect arrives, or is lost and sent again."""
        if host.life != life:
            return
        partition = self.between(host.name, target.name)
        if target.state == "dark" or target.moved or (partition is not None and partition.silent):
            again = self._around.microseconds + KNOCK_MICROSECONDS
            if again < until:
                knock = partial(self._knock, host, life, address, target, until)
                self._around.call_at(again, knock)
            else:
                self._fail_later(host, address, until, "no answer")
        elif partition is not None:
            self._fail_later(host, address, self._soon(), "no route")
        elif target.state == "down" or not (target.listens and target.is_open):
            self._fail_later(host, address, self._soon(), "connection refused")
        else:
            self._accept(host, address, target)

    def _accept(self, host: Host, address: str, target: Host) -> None:
        self._count += 1
        wires = self._wires[host.name]
        if isinstance(wires, Mapping):
            wires = wires.get(target.name)
        connection = Connection(self._count, host, target, address, wires)
        self._connections[connection.number] = connection
        ours, theirs = connection.ends
        # The answer arrives first; messages can only follow it.
        ours.arrives_at = self._soon()
        self._around.call_at(ours.arrives_at, partial(self._answered, ours, host.life))
        self._open(theirs)

    def _answered(self, end: End, life: int) -> None:
        if end.host.life != life:
            self._lose(end)
            self._gone(end)
        elif self._partitions and self._is_silenced(end.other, end):
            # The other end keeps a connection that was never complete, until the network heals.
            end.other.hole = True
            self._gone(end)
            until = self._around.microseconds + round(self.conditions.dial_seconds_max * SECOND)
            self._fail_later(end.host, end.connection.dialled, until, "no answer")
        else:
            end.host.dialling.discard(end.connection.dialled)
            self._open(end)

    def _open(self, end: End) -> None:
        host = end.host
        host.number += 1
        end.number = host.number
        host.ends[end.number] = end
        connection = end.connection
        dialled = connection.dialled if end is connection.ends[0] else None
        event = Connected(end.number, end.other.host.name, connection.wire, dialled)
        self._around.deliver(host.name, event)

    def _fail_later(self, host: Host, address: str, when: int, why: str) -> None:
        self._around.call_at(when, partial(self._fail, host, host.life, address, why))

    def _fail(self, host: Host, life: int, address: str, why: str) -> None:
        if host.life == life:
            host.dialling.discard(address)
            why = f"cannot reach {host.dials[address]}: {why}"
            self._around.deliver(host.name, Disconnected(0, why, address))

    # How messages travel.

    def delay(self) -> int:
        """A random time that a message takes, in microseconds."""
        conditions, rng = self.conditions, self._around.rng
        seconds = conditions.delay_seconds_min
        tail = conditions.delay_seconds_mean - seconds
        if tail > 0:
            seconds += rng.expovariate(1 / tail)
        if conditions.clogging and rng.random() < conditions.clogging:
            seconds += rng.expovariate(1.0) * conditions.clogging_seconds_mean
        return round(seconds * SECOND)

    def _soon(self) -> int:
        return self._around.microseconds + self.delay()

    def _behind(self, end: End) -> int:
        """When a message that is sent now reaches this end: after all earlier ones."""
        end.arrives_at = max(end.arrives_at, self._soon())
        return end.arrives_at

    def _set_out(self, receiver: End, message: object) -> None:
        reordering = self.conditions.reordering
        if reordering and self._around.rng.random() < reordering:
            when = max(receiver.arrives_at, self._soon()) + self.delay()  # others may overtake it
        else:
            when = self._behind(receiver)
        self._around.call_at(when, partial(self._arrive, receiver, message))

    def _arrive(self, end: End, message: object) -> None:
        if end.gone or end.hole or end.why:
            return
        if self._partitions and self._is_silenced(end.other, end):
            end.hole = True
            return
        garbling, name = self.conditions.garbling, end.host.name
        if end.wire is not None:
            assert isinstance(message, bytes)
            self._read(end, end.wire, message)
        elif garbling and self._around.rng.random() < garbling:
            self._around.deliver(name, Erred(end.number, GARBAGE_COST, "garbage"))
        else:
            self._around.deliver(name, Received(end.number, message))

    def _read(self, end: End, wire: Wire, data: bytes) -> None:
        """Decode bytes with this end's wire. After invalid bytes the connection ends."""
        name = end.host.name
        for event in heard(wire, end.number, data):
            self._around.deliver(name, event)
            if isinstance(event, Erred):
                self.hang_up(name, end.number, event.reason)

    # How a connection ends.

    def cut(self, one: str, another: str) -> None:
        """Reset every connection between these two."""
        for connection in list(self._connections.values()):
            if {end.host.name for end in connection.ends} == {one, another}:
                self._reset(connection, "connection reset")

    def _reset(self, connection: Connection, why: str) -> None:
        """Tell both ends, each after its own delay, even through a partition."""
        connection.broken = True
        for end in connection.ends:
            if not end.gone:
                self._around.call_at(self._behind(end), partial(self._end, end, why))

    def _end_from_afar_later(self, end: End, why: str) -> None:
        """Send this end the notice that the other end is closed."""
        if not end.gone:
            self._around.call_at(self._behind(end), partial(self._end_from_afar, end, why))

    def _end_from_afar(self, end: End, why: str) -> None:
        if self._partitions and self._is_silenced(end.other, end):
            end.hole = True
        if not end.hole:
            self._end(end, why)

    def _end(self, end: End, why: str) -> None:
        if not end.gone:
            self._gone(end)
            self._around.deliver(end.host.name, Disconnected(end.number, end.why or why))

    def _gone(self, end: End) -> None:
        end.gone = True
        end.host.ends.pop(end.number, None)
        if end.other.gone:
            self._connections.pop(end.connection.number, None)

    # Partitions.

    def partition(self, partition: Partition) -> None:
        """Separate these sides from now on."""
        for name in sorted(frozenset().union(*partition.sides)):
            if name not in self._hosts:
                raise LocalError(f"{name} is not in this world")
        self._partitions.append(partition)
        if not partition.silent:
            for connection in list(self._connections.values()):
                if self._separates(partition, connection):
                    self._reset(connection, "no route")

    def heal(self, partition: Partition | None = None) -> None:
        """End one partition, or all. Streams with a hole end, unless they are still separated."""
        keep = self._partitions if partition is not None else []
        self._partitions = [each for each in keep if each is not partition]
        for connection in list(self._connections.values()):
            has_hole = any(end.hole for end in connection.ends)
            parted = any(self._separates(each, connection) for each in self._partitions)
            if has_hole and not parted and not connection.broken:
                self._reset(connection, "connection reset")

    @staticmethod
    def _separates(partition: Partition, connection: Connection) -> bool:
        one, another = (end.host.name for end in connection.ends)
        return partition.stops(one, another) or partition.stops(another, one)

    def _is_silenced(self, sender: End, receiver: End) -> bool:
        one, another = sender.host.name, receiver.host.name
        return any(each.silent and each.stops(one, another) for each in self._partitions)

    def between(self, one: str, another: str) -> Partition | None:
        """A partition that stops messages from `one` to `another`, if any."""
        stops = (each for each in self._partitions if each.stops(one, another))
        return next(stops, None)
