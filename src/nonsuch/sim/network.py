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
`reordering` and `garbling` have no effect, because a byte stream never has gaps. If one of
the two machines has an access link (`access.py`), these bytes pass it in segments. Objects have no
size: they only take its delay.

After a core has hung up, it gets no more messages from that connection, and soon a `Disconnected`.
The other end gets the messages that were sent before, and then a `Disconnected`.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial

from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.node import Connected, Disconnected, Erred, Event, Received, Receiving, Wire
from nonsuch.sim.access import HEADER_BYTES, SEGMENT_BYTES, AccessLink
from nonsuch.sim.conditions import HOSTILE, LAN, PERFECT, SECOND, TORTURE, Conditions
from nonsuch.sim.connection import Connection, End, Host, Wires
from nonsuch.sim.surroundings import Surroundings

__all__ = ["HOSTILE", "LAN", "PERFECT", "TORTURE", "Conditions", "Network", "Partition", "Wires"]

MOVED_SECONDS = 60.0
"""When the system notices that the other end of a connection has moved: TCP keep-alive, as in
`live`."""

CALLER_MOVED_SECONDS = 9.0
"""When the system of a node that has called a server notices this, or that it has moved itself."""

CONNECT_RETRY_MICROSECONDS = SECOND
"""How often a request to connect is repeated without an answer, as in `live.sockets.connecting`."""

UNSENT_BYTES_MAX = 2**20
"""Bytes of one connection that may wait for an access link. Then it is cut, as in `live`."""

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
        here, there = self._side_index(sender), self._side_index(receiver)
        if here is None or there is None or here == there:
            return False
        return here < there or not self.one_way

    def _side_index(self, name: str) -> int | None:
        return next((index for index, side in enumerate(self.sides) if name in side), None)


def decode_events(wire: Wire, peer: int, data: bytes) -> list[Event]:
    """The events for bytes from a peer: its messages, or one error."""
    try:
        return [Received(peer, message) for message in wire.feed(data)]
    except RemoteProtocolError as error:
        return [Erred(peer, error.cost, str(error))]


class Network:
    """All connections of a world, and what happens to them.

    `conditions` may be changed at any time. Messages on their way are not affected. `traffic` has
    the bytes that were sent to or from an access link, with headers, by sender and receiver.
    """

    def __init__(self, surroundings: Surroundings, conditions: Conditions) -> None:
        self.conditions = conditions
        self.traffic = Counter[tuple[str, str]]()
        self._world = surroundings
        self._hosts: dict[str, Host] = {}
        self._wires: dict[str, Wires | Mapping[str, Wires] | None] = {}
        self._connections: dict[int, Connection] = {}
        self._partitions: list[Partition] = []
        self._last_number = 0

    @property
    def connections(self) -> int:
        """The number of connections, including those that only one end has closed."""
        return len(self._connections)

    def backlog(self) -> Counter[tuple[str, str]]:
        """The bytes that wait in connections for an access link, by sender and receiver."""
        waiting = Counter[tuple[str, str]]()
        for connection in self._connections.values():
            for end in connection.ends:
                waiting[end.other.host.name, end.host.name] += len(end.unsent)
        return waiting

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
                self._send_close_notice(end, "connection reset")

    def set_access(self, name: str, link: AccessLink) -> None:
        """Give a machine this access link, for the packets that are queued from now on."""
        host = self._hosts[name]
        host.access = host.outward.link = host.inward.link = link

    def set_open(self, name: str, *, is_open: bool) -> None:
        """Close a machine's port, or open it again."""
        self._hosts[name].is_open = is_open

    def crash(self, name: str, *, silent: bool) -> None:
        """Kill the process: its system hangs up for it. With `silent`, the power fails instead."""
        for end in self._shut_down_host(name, "dark" if silent else "down"):
            self._notify_peer_of_crash(end)
            self._remove_end(end)

    def _notify_peer_of_crash(self, end: End) -> None:
        """Notify the other end now, or later if the power of this end's machine has failed."""
        if end.host.state == "dark":
            end.host.dark.append(end.connection)
        else:
            self._send_close_notice(end.other, "connection reset")

    def leave(self, name: str) -> None:
        """End a node in an orderly way: its last messages still arrive."""
        for end in self._shut_down_host(name, "down"):
            if not end.why:
                self._send_close_notice(end.other, "it hung up")
            self._remove_end(end)

    def _shut_down_host(self, name: str, state: str) -> list[End]:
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
                noticed = self._world.microseconds + round(seconds * SECOND)
                self._world.call_at(noticed, partial(self._disconnect_end, end, "no answer"))

    def has_moved(self, name: str) -> bool:
        """Whether no other machine knows its address."""
        return self._hosts[name].moved

    def is_up(self, name: str) -> bool:
        """Whether the machine runs, and messages can reach it."""
        return self._hosts[name].state == "up"

    def name_of(self, name: str, peer: int) -> str:
        """The node at the other end of this node's connection; empty if it has none such."""
        end = self._hosts[name].ends.get(peer)
        return "" if end is None else end.other.host.name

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
        receiver = end.other
        if end.wire is None or not (end.host.access or receiver.host.access):
            self._transmit(end, message)
            return
        assert isinstance(message, bytes)
        is_idle = not receiver.unsent
        receiver.unsent += message
        if len(receiver.unsent) > UNSENT_BYTES_MAX and not end.connection.broken:
            self._reset_connection(end.connection, "too many unread bytes")
        if is_idle:
            self._queue_segment(receiver)

    def _transmit(self, end: End, message: object) -> None:
        receiver, conditions, rng = end.other, self.conditions, self._world.rng
        if self._partitions and self._is_silently_cut(end, receiver):
            receiver.hole = True
        elif conditions.cut and rng.random() < conditions.cut:
            self._reset_connection(end.connection, "connection reset")
        elif receiver.wire is not None:
            self._arrive_in_order(receiver, partial(self._on_arrival, receiver, message))
        elif not (conditions.loss and rng.random() < conditions.loss):
            self._schedule_arrival(receiver, message)
            if conditions.duplication and rng.random() < conditions.duplication:
                self._schedule_arrival(receiver, message)

    def hang_up(self, name: str, peer: int, why: str) -> None:
        """End a connection after the messages that were sent."""
        end = self._hosts[name].ends.get(peer)
        if end is None or end.why:
            return
        end.why = why or "hung up"
        self._send_close_notice(end.other, "it hung up")
        self._world.call_at(self._random_arrival(), partial(self._disconnect_end, end, end.why))

    def has_hung_up(self, name: str, peer: int) -> bool:
        """Whether this node's core has hung up: then it gets no more messages."""
        end = self._hosts[name].ends.get(peer)
        return end is not None and bool(end.why)

    def dial(self, name: str, address: str) -> None:
        """Try to connect, unless the node is already dialling this address."""
        host = self._hosts[name]
        target_name = host.dials.get(address)
        if target_name is None:
            raise LocalError(f"{name} dials {address!r}, which is not in its `dials`")
        if address in host.dialling:
            return
        host.dialling.add(address)
        target = self._hosts.get(target_name)
        if target is None:
            raise LocalError(f"{name} dials {target_name}, which is not in this world")
        when = self._random_arrival() + self._access_delay(host, target)
        until = when + round(self.conditions.dial_seconds_max * SECOND)
        request = partial(self._on_dialled, host, host.life, address, target, until)
        self._world.call_at(when, request)

    # How a connection begins.

    def _on_dialled(self, host: Host, life: int, address: str, target: Host, until: int) -> None:
        """The request to connect arrives, or is lost and sent again."""
        if host.life != life:
            return
        partition = self.between(host.name, target.name)
        if target.state == "dark" or target.moved or (partition is not None and partition.silent):
            again = self._world.microseconds + CONNECT_RETRY_MICROSECONDS
            if again < until:
                request = partial(self._on_dialled, host, life, address, target, until)
                self._world.call_at(again, request)
            else:
                self._fail_dial_at(host, address, until, "no answer")
        elif partition is not None:
            self._fail_dial_at(host, address, self._random_arrival(), "no route")
        elif target.state == "down" or not (target.listens and target.is_open):
            self._fail_dial_at(host, address, self._random_arrival(), "connection refused")
        else:
            self._accept_connection(host, address, target)

    def _accept_connection(self, host: Host, address: str, target: Host) -> None:
        self._last_number += 1
        wires = self._wires[host.name]
        if isinstance(wires, Mapping):
            wires = wires.get(target.name)
        connection = Connection(self._last_number, host, target, address, wires)
        self._connections[connection.number] = connection
        ours, theirs = connection.ends
        # The answer arrives first; messages can only follow it.
        ours.arrives_at = self._random_arrival() + self._access_delay(host, target)
        self._world.call_at(ours.arrives_at, partial(self._on_dial_answered, ours, host.life))
        self._notify_connected(theirs)

    def _on_dial_answered(self, end: End, life: int) -> None:
        if end.host.life != life:
            self._notify_peer_of_crash(end)
            self._remove_end(end)
        elif self._partitions and self._is_silently_cut(end.other, end):
            # The other end keeps a connection that was never complete, until the network heals.
            end.other.hole = True
            self._remove_end(end)
            until = self._world.microseconds + round(self.conditions.dial_seconds_max * SECOND)
            self._fail_dial_at(end.host, end.connection.dialled, until, "no answer")
        else:
            end.host.dialling.discard(end.connection.dialled)
            self._notify_connected(end)

    def _notify_connected(self, end: End) -> None:
        host = end.host
        host.number += 1
        end.number = host.number
        host.ends[end.number] = end
        connection = end.connection
        dialled = connection.dialled if end is connection.ends[0] else None
        event = Connected(end.number, end.other.host.name, connection.wire, dialled)
        self._world.deliver(host.name, event)

    def _fail_dial_at(self, host: Host, address: str, when: int, why: str) -> None:
        self._world.call_at(when, partial(self._fail_dial, host, host.life, address, why))

    def _fail_dial(self, host: Host, life: int, address: str, why: str) -> None:
        if host.life == life:
            host.dialling.discard(address)
            why = f"cannot reach {host.dials[address]}: {why}"
            self._world.deliver(host.name, Disconnected(0, why, address))

    # Access links.

    @staticmethod
    def _access_delay(source: Host, target: Host) -> int:
        if not (source.access or target.access):
            return 0
        seconds = source.outward.link.delay_seconds + target.inward.link.delay_seconds
        return round(seconds * SECOND)

    def _queue_segment(self, receiver: End) -> None:
        source, target, now = receiver.other.host, receiver.host, self._world.microseconds
        segment = bytes(receiver.unsent[:SEGMENT_BYTES])
        self.traffic[source.name, target.name] += len(segment) + HEADER_BYTES
        passed_at = max(source.outward.add(segment, now), target.inward.add(segment, now))
        self._world.call_at(passed_at, partial(self._on_segment_passed, receiver, segment))

    def _on_segment_passed(self, receiver: End, segment: bytes) -> None:
        is_over = receiver.gone or receiver.hole or receiver.connection.broken
        if is_over or receiver.other.host.state == "dark":
            receiver.unsent.clear()
        else:
            del receiver.unsent[: len(segment)]
            self._transmit(receiver.other, segment)
        if receiver.unsent:
            self._queue_segment(receiver)
        elif receiver.after_unsent:
            self._send_close_notice(receiver, receiver.after_unsent)

    def queue_datagram(self, sender: str, receiver: str, data: bytes) -> int | None:
        """The microseconds that a datagram takes in both access links; None if one drops it."""
        source, target, now = self._hosts[sender], self._hosts[receiver], self._world.microseconds
        if not (source.access or target.access):
            return 0
        self.traffic[sender, receiver] += len(data) + HEADER_BYTES
        if not source.outward.admits(data, now):
            return None
        sent_at = source.outward.add(data, now)
        if not target.inward.admits(data, now):
            return None
        passed_at = max(sent_at, target.inward.add(data, now))
        return passed_at - now + self._access_delay(source, target)

    # How messages travel.

    def delay(self) -> int:
        """A random time that a message takes, in microseconds."""
        conditions, rng = self.conditions, self._world.rng
        seconds = conditions.delay_seconds_min
        tail = conditions.delay_seconds_mean - seconds
        if tail > 0:
            seconds += rng.expovariate(1 / tail)
        if conditions.clogging and rng.random() < conditions.clogging:
            seconds += rng.expovariate(1.0) * conditions.clogging_seconds_mean
        return round(seconds * SECOND)

    def _random_arrival(self) -> int:
        return self._world.microseconds + self.delay()

    def _arrive_in_order(self, end: End, arrive: Callable[[], None]) -> None:
        """Call this when a message that is sent now reaches this end: after all earlier ones."""
        when = self._random_arrival() + self._access_delay(end.other.host, end.host)
        end.arrives_at = max(end.arrives_at, when)
        self._world.call_at(end.arrives_at, arrive)

    def _schedule_arrival(self, receiver: End, message: object) -> None:
        arrive = partial(self._on_arrival, receiver, message)
        if self.conditions.reordering and self._world.rng.random() < self.conditions.reordering:
            when = max(receiver.arrives_at, self._random_arrival()) + self.delay()
            self._world.call_at(when, arrive)  # Others may overtake it.
        else:
            self._arrive_in_order(receiver, arrive)

    def _on_arrival(self, end: End, message: object) -> None:
        if end.gone or end.hole or end.why:
            return
        if self._partitions and self._is_silently_cut(end.other, end):
            end.hole = True
            return
        garbling, name = self.conditions.garbling, end.host.name
        if end.wire is not None:
            assert isinstance(message, bytes)
            self._deliver_bytes(end, end.wire, message)
        elif garbling and self._world.rng.random() < garbling:
            self._world.deliver(name, Erred(end.number, GARBAGE_COST, "garbage"))
        else:
            self._world.deliver(name, Received(end.number, message))

    def _deliver_bytes(self, end: End, wire: Wire, data: bytes) -> None:
        """Decode bytes with this end's wire. After invalid bytes the connection ends."""
        name = end.host.name
        for event in decode_events(wire, end.number, data) or [Receiving(end.number)]:
            self._world.deliver(name, event)
            if isinstance(event, Erred):
                self.hang_up(name, end.number, event.reason)

    # How a connection ends.

    def cut(self, one: str, another: str) -> None:
        """Reset every connection between these two."""
        for connection in list(self._connections.values()):
            if {end.host.name for end in connection.ends} == {one, another}:
                self._reset_connection(connection, "connection reset")

    def _reset_connection(self, connection: Connection, why: str) -> None:
        """Notify both ends, each after its own delay, even through a partition."""
        connection.broken = True
        for end in connection.ends:
            if not end.gone:
                self._arrive_in_order(end, partial(self._disconnect_end, end, why))

    def _send_close_notice(self, end: End, why: str) -> None:
        if end.unsent:
            end.after_unsent = why
        elif not end.gone:
            self._arrive_in_order(end, partial(self._on_close_notice, end, why))

    def _on_close_notice(self, end: End, why: str) -> None:
        if self._partitions and self._is_silently_cut(end.other, end):
            end.hole = True
        if not end.hole:
            self._disconnect_end(end, why)

    def _disconnect_end(self, end: End, why: str) -> None:
        if not end.gone:
            self._remove_end(end)
            self._world.deliver(end.host.name, Disconnected(end.number, end.why or why))

    def _remove_end(self, end: End) -> None:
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
                if self._is_separated_by(partition, connection):
                    self._reset_connection(connection, "no route")

    def heal(self, partition: Partition | None = None) -> None:
        """End one partition, or all. Streams with a hole end, unless they are still separated."""
        partitions = self._partitions if partition is not None else []
        self._partitions = [active for active in partitions if active is not partition]
        for connection in list(self._connections.values()):
            has_hole = any(end.hole for end in connection.ends)
            parted = any(self._is_separated_by(active, connection) for active in self._partitions)
            if has_hole and not parted and not connection.broken:
                self._reset_connection(connection, "connection reset")

    @staticmethod
    def _is_separated_by(partition: Partition, connection: Connection) -> bool:
        dialler, listener = (end.host.name for end in connection.ends)
        return partition.stops(dialler, listener) or partition.stops(listener, dialler)

    def _is_silently_cut(self, sender: End, receiver: End) -> bool:
        source, target = sender.host.name, receiver.host.name
        return any(cut.silent and cut.stops(source, target) for cut in self._partitions)

    def between(self, one: str, another: str) -> Partition | None:
        """A partition that stops messages from `one` to `another`, if any."""
        stopping = (partition for partition in self._partitions if partition.stops(one, another))
        return next(stopping, None)
