"""Datagrams in virtual time: each may be lost, late, duplicated, or sent under a false address.

A datagram is bytes: the wire of the sender's node encodes it and the receiver's decodes it, as in
real networks. `Conditions` say how often one is lost, arrives twice, waits longer or has a wrong
bit. Each has a delay of its own, so they overtake each other. Datagrams are lost, without a notice
to the sender, if a partition separates the machines when one is sent or arrives, or if the receiver
is down. A restarted node may get datagrams that were meant for the node before the restart.

Buffers are limited, as in real networks: one for each pair of machines, and one for each source in
the receiver's system, which fills while the node is frozen. Datagrams for a full buffer are lost.
An access link (`access.py`) has a smaller one, and may drop long datagrams.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from nonsuch.errors import LocalError
from nonsuch.node import DATAGRAM_BYTES_MAX, STRANGER, Connected, Wire
from nonsuch.sim.network import Network, decode_events
from nonsuch.sim.surroundings import Surroundings

__all__ = ["RECEIVE_BYTES_MAX", "WAY_BYTES_MAX", "DatagramNetwork", "Datagrams"]

ELSEWHERE = ""
"""The source address of a machine that has moved, and of temporary ports: no peer has this name."""

OVERHEAD_BYTES = 768
"""What Linux adds to the size of a small datagram when it counts its memory."""

RECEIVE_BYTES_MAX = 2**20
"""The buffer for unread datagrams of one source, overhead included; as in `live`."""

WAY_BYTES_MAX = 2**22
"""The buffer for datagrams from one machine to another: a good router's memory."""


@dataclass(frozen=True, slots=True)
class Datagrams:
    """The datagram peers of a node, by name. The node knows them by their numbers, from 1.

    Datagrams to a peer that is not in the world are lost. With `temporary_port`, the node sends
    from another port than the one on which it listens, so the others do not recognize it. Raises
    `LocalError` if a name is repeated.
    """

    peers: tuple[str, ...]
    wire: Callable[[], Wire]
    temporary_port: bool = False

    def __post_init__(self) -> None:
        if len(set(self.peers)) < len(self.peers):
            raise LocalError(f"a peer is named twice: {', '.join(self.peers)}")


class _DatagramHost:
    """A machine with datagrams. It `listens` once its core knows its peers.

    `unread` has the number of bytes that wait from each peer.
    """

    def __init__(self, datagrams: Datagrams) -> None:
        self.peers = datagrams.peers
        self.temporary_port = datagrams.temporary_port
        self.numbers = {name: number for number, name in enumerate(datagrams.peers, 1)}
        self.wire = datagrams.wire()
        self.listens = False
        self.unread: dict[int, int] = {}


class DatagramNetwork:
    """All datagrams of a world, under the conditions and partitions of its network."""

    def __init__(self, surroundings: Surroundings, network: Network) -> None:
        self._world = surroundings
        self._network = network
        self._hosts: dict[str, _DatagramHost] = {}
        self._under_way: dict[tuple[str, str], int] = {}

    def add(self, name: str, datagrams: Datagrams) -> None:
        """Add a machine that `Network.add` has added before."""
        self._hosts[name] = _DatagramHost(datagrams)

    def start(self, name: str) -> None:
        """Start a machine, without the unread datagrams from before its restart."""
        host = self._hosts.get(name)
        if host is not None:
            host.listens = False
            host.unread.clear()

    def greet(self, name: str) -> None:
        """Give a started core a `Connected` for each of its peers."""
        host = self._hosts.get(name)
        if host is None:
            return
        host.listens = True
        for number, peer in enumerate(host.peers, 1):
            self._world.deliver(name, Connected(number, peer, host.wire.name))

    def send(self, name: str, number: int, message: object) -> bool:
        """Send a datagram; False if this number is not that of a datagram peer."""
        host = self._hosts.get(name)
        if host is None or not 0 < number <= len(host.peers):
            return False
        data = host.wire.encode(message)
        if data:
            source = ELSEWHERE if host.temporary_port else name
            self.set_out(name, host.peers[number - 1], data, source)
        return True

    def set_out(self, sender: str, target: str, data: bytes, source: str) -> None:
        """Send bytes from `sender`, with `source` as their source address."""
        conditions, rng = self._network.conditions, self._world.rng
        if target not in self._hosts or len(data) > DATAGRAM_BYTES_MAX:
            return
        if self._network.has_moved(target):
            return
        if source == sender and self._network.has_moved(sender):
            source = ELSEWHERE
        queued = self._network.queue_datagram(sender, target, data)
        if queued is None or self._network.between(sender, target) is not None:
            return
        if conditions.loss and rng.random() < conditions.loss:
            return
        self._schedule_arrival((sender, target), data, source, queued)
        if conditions.duplication and rng.random() < conditions.duplication:
            self._schedule_arrival((sender, target), data, source, queued)

    def _schedule_arrival(
        self, way: tuple[str, str], data: bytes, source: str, queued: int
    ) -> None:
        load = self._under_way.get(way, 0) + _buffered_size(data)
        if load > WAY_BYTES_MAX:
            return
        self._under_way[way] = load
        delay, reordering = self._network.delay(), self._network.conditions.reordering
        if reordering and self._world.rng.random() < reordering:
            delay += self._network.delay()
        when = self._world.microseconds + queued + delay
        self._world.call_at(when, partial(self._on_arrival, way, data, source))

    def _on_arrival(self, way: tuple[str, str], data: bytes, source: str) -> None:
        self._under_way[way] -= _buffered_size(data)
        sender, target = way
        host, garbling = self._hosts[target], self._network.conditions.garbling
        if not host.listens or not self._network.is_up(target):
            return
        if self._network.between(sender, target) is not None:
            return
        if garbling and self._world.rng.random() < garbling:
            data = self._flip_random_bit(data)
        number = host.numbers.get(source, STRANGER)
        unread = host.unread.get(number, 0) + _buffered_size(data)
        if unread <= RECEIVE_BYTES_MAX:
            host.unread[number] = unread
            self._world.when_awake(target, partial(self._deliver_datagram, target, number, data))

    def _flip_random_bit(self, data: bytes) -> bytes:
        if not data:
            return data
        rng, garbled = self._world.rng, bytearray(data)
        garbled[rng.randrange(len(garbled))] ^= 1 << rng.randrange(8)
        return bytes(garbled)

    def _deliver_datagram(self, name: str, number: int, data: bytes) -> None:
        host = self._hosts[name]
        host.unread[number] -= _buffered_size(data)
        for event in decode_events(host.wire, number, data):
            self._world.deliver(name, event)


def _buffered_size(data: bytes) -> int:
    return OVERHEAD_BYTES + len(data)
