"""Peers over UDP: a fixed list, never connected and never gone. All other senders are strangers.

Every peer has a socket of its own. All of them share the node's port, and each is *connected* to
its peer, so that the system sorts datagrams by their source, into one buffer for each peer. A peer
that floods the node fills only its own buffer, and loses only its own datagrams. One more socket,
the common one, is not connected and gets everything else. Sockets take turns: each is read once
before any is read again.

If a system cannot share a port like this, the common socket gets everything, and a table of
addresses distinguishes the peers.

**Machines move.** No datagram is sent from a connected socket, so that the system chooses the
source address anew for each of them: a new network or address of this machine costs nothing. A
connected socket keeps the address that this machine had when it was made. If its peer is heard on
the common socket instead, a new socket is made. The names of peers are looked up for as long as the
node runs. A datagram from an unknown address can only make the next look-up come earlier; the name
service alone says where a peer is.

**Machines are switched off.** While Linux asks the local network for an absent machine (ARP, three
seconds each time), it keeps the datagrams for it, and they fill the buffer of the socket that has
sent them. So the common socket sends only until its buffer is full. Then a new socket on the same
port sends, which receives nothing, and is replaced in the same way. The system still sends what a
closed socket has left, and limits what it keeps for one machine (`unres_qlen_bytes` in arp(7)).

Nothing that a peer or the network does ends any of this. If a queue is full, datagrams are lost.
Each peer's last datagram is kept: it is sent again when the peer's name leads to a new address, and
every second while the peer's machine reports that no program has the port.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import random
import socket
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from nonsuch import node
from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.live.sockets.interfaces import SockAddress, look_up
from nonsuch.live.tcp import reason_of
from nonsuch.node import Backoff, Connected, Erred, Event, Received, Wire
from nonsuch.support.system.sockets import (
    SHARED,
    SHARES_PORT,
    Option,
    bound_socket,
    prefer_first_socket,
)

_log = logging.getLogger("nonsuch")

PEERS_MAX = 1024
"""Peers that one node may have."""

OWN_SOCKETS_MAX = 256
"""Peers with a socket of their own: a quarter of the files that a process may usually open."""

RECEIVE_BYTES = 2**20
"""Receive buffer of each socket: about a thousand small datagrams, as systems count them."""

RECEIVES = (socket.SOL_SOCKET, socket.SO_RCVBUF, RECEIVE_BYTES)

READS_MAX = 16
"""Datagrams that one socket may deliver in its turn: a few milliseconds of work."""

SEND_BYTES = 2**20
"""Buffer of the socket that sends: a new block for each of a thousand peers."""

SENDS = (socket.SOL_SOCKET, socket.SO_SNDBUF, SEND_BYTES)

RESEND_SECONDS = 1.0
"""How soon a datagram is sent again if no program received it: systems report that once a second
(RFC 1812, 4.3.2.8)."""

REMADE_SECONDS = 5.0
"""The least time between two sockets for one peer."""

LOOK_UPS_MAX = 32
"""Names that are looked up at once, each in a thread. The name of a machine that is switched off
may take seconds, and those of a class must not keep a running machine's name waiting."""

LOOK_UP_SECONDS_MAX = 30.0
"""The longest pause between two look-ups of a name."""

UNKNOWN_SECONDS_MAX = 5.0
"""The same while the name is unknown: its machine may be about to start."""

LOOK_UP_SECONDS_MIN = 2.0
"""The shortest pause, however many datagrams come from unknown addresses."""


@dataclass(frozen=True, slots=True)
class Datagrams:
    """The address for datagrams, and the peers. With port 0 the system chooses a free one.

    `peers` are hosts and ports; the core knows them by their numbers in this order, from 1. They
    must have the same address family as `host`, and may have both if that is `::`. The wire must
    keep no state: it gets one whole datagram at a time. Raises `LocalError` for too many peers, a
    repeated peer, and an invalid port.
    """

    host: str
    port: int
    peers: tuple[tuple[str, int], ...]
    wire: Callable[[], Wire]

    def __post_init__(self) -> None:
        if len(self.peers) > PEERS_MAX:
            raise LocalError(f"too many peers: {len(self.peers)}; at most {PEERS_MAX} are possible")
        for host, port in self.peers:
            if not 0 < port < 2**16:
                raise LocalError(f"the peer {host}:{port} needs a port from 1 to 65535")
            if self.peers.count((host, port)) > 1:
                raise LocalError(f"the peer {host}:{port} is named twice")
        if not 0 <= self.port < 2**16:
            raise LocalError(f"cannot listen on {self.host}:{self.port}: ports are 0 to 65535")


@dataclass(slots=True, eq=False)
class _Peer:
    """A peer: its `address` once its name is known, and its own `socket` if it has one.

    `last` is the last datagram sent to it; `resend_timer` is the timer for sending that one again.
    """

    number: int
    host: str
    port: int
    address: SockAddress | None = None
    socket: socket.socket | None = None
    made_at: float = -math.inf
    last: bytes = b""
    resend_timer: asyncio.TimerHandle | None = None


class DatagramNetwork:
    """All datagrams of a node. `deliver` hands events to its core."""

    def __init__(self, deliver: Callable[[Iterable[Event]], None], datagrams: Datagrams) -> None:
        self._deliver = deliver
        self._datagrams = datagrams
        self._wire = datagrams.wire()
        self._peers = [_Peer(number, *address) for number, address in enumerate(datagrams.peers, 1)]
        self._numbers: dict[tuple[object, object], int] = {}
        self._socket: socket.socket | None = None
        self._sender: socket.socket | None = None
        self._watched: dict[socket.socket, _Peer | None] = {}
        self._is_paused = False
        self._tasks: list[asyncio.Task[None]] = []
        self._look_ups = asyncio.Semaphore(LOOK_UPS_MAX)
        # By port: set when an unknown address sends from it, because a peer may have moved there.
        self._stranger_heard: dict[object, asyncio.Event] = {}
        # One byte longer than allowed, to notice datagrams that are too long.
        self._buffer = memoryview(bytearray(node.DATAGRAM_BYTES_MAX + 1))

    @property
    def addresses(self) -> list[tuple[str, int]]:
        """Host and port, once the node listens."""
        return [] if self._socket is None else [self._socket.getsockname()[:2]]

    async def listen(self) -> None:
        """Take the port, and report the peers to the core.

        Raises `LocalError` if the port is not available, or a peer has another address family.
        """
        if not isinstance(asyncio.get_running_loop(), asyncio.SelectorEventLoop):
            # The usual loop on Windows has no `add_reader`; uvloop stops reading after an error.
            raise LocalError("this event loop is not for datagrams: use a SelectorEventLoop")
        raw = await _bind_exclusively(self._datagrams.host, self._datagrams.port)
        raw.setsockopt(*SENDS)
        self._watch_socket(raw, None)
        if SHARES_PORT:
            # Set only now. A socket that was bound without this option has the port alone, so a
            # second program with the same port is refused. From here on, sockets of the same user
            # that set the option may share the port: those of the peers.
            for option in SHARED:
                raw.setsockopt(*option)
        self._socket = self._sender = raw
        # A socket on `::` reaches IPv4 addresses too.
        family = socket.AF_UNSPEC if raw.getsockname()[0] == "::" else raw.family
        for peer in self._peers:
            self._resolve_peer(peer, family)
        name = self._wire.name
        self._deliver(
            [Connected(peer.number, f"{peer.host}:{peer.port}", name) for peer in self._peers]
        )

    def _watch_socket(self, raw: socket.socket, peer: _Peer | None) -> None:
        if not self._is_paused:
            asyncio.get_running_loop().add_reader(raw, self._read_datagrams, raw, peer)
        self._watched[raw] = peer

    def _close_socket(self, raw: socket.socket) -> None:
        asyncio.get_running_loop().remove_reader(raw)
        del self._watched[raw]
        raw.close()

    # Addresses of peers.

    def _resolve_peer(self, peer: _Peer, family: int) -> None:
        """Use a numeric address at once, and look a name up in the background."""
        try:
            kind = socket.SOCK_DGRAM
            infos = socket.getaddrinfo(peer.host, peer.port, type=kind, flags=socket.AI_NUMERICHOST)
        except (OSError, ValueError):
            self._tasks.append(asyncio.create_task(self._keep_resolving(peer, family)))
            return
        if family not in (infos[0][0], socket.AF_UNSPEC):
            here = self._datagrams.host
            raise LocalError(f"{here} cannot reach {peer.host}: use IPv4 or IPv6 for both")
        self._set_peer_address(peer, _map_to_ipv6(infos[0][4], family))

    async def _keep_resolving(self, peer: _Peer, family: int) -> None:
        """Look a name up again and again: its machine may start later, or move."""
        pauses = Backoff(ceiling_seconds=LOOK_UP_SECONDS_MAX)
        stranger_heard = self._stranger_heard.setdefault(peer.port, asyncio.Event())
        is_reported = False
        while True:
            async with self._look_ups:
                answers = await look_up(peer.host, peer.port, family)
            addresses = [_map_to_ipv6(answer, family) for answer in answers]
            if addresses and peer.address not in addresses:
                pauses.reset()
                self._set_peer_address(peer, addresses[0])
                self._resend_last_datagram(peer)
            elif peer.address is None and not is_reported:
                is_reported = True
                _log.warning(
                    f"cannot find an address for the peer {peer.host!r}: check its name, or start"
                    " its machine; the node keeps trying"
                )
            pause = pauses.next_seconds(random.random())
            seconds = pause if addresses else min(pause, UNKNOWN_SECONDS_MAX)
            await self._wait_for_next_look_up(seconds, stranger_heard)

    @staticmethod
    async def _wait_for_next_look_up(seconds: float, stranger_heard: asyncio.Event) -> None:
        """Wait this long, or until the peer may have moved."""
        await asyncio.sleep(min(seconds, LOOK_UP_SECONDS_MIN))
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(stranger_heard.wait(), seconds - LOOK_UP_SECONDS_MIN)
        stranger_heard.clear()

    def _set_peer_address(self, peer: _Peer, address: SockAddress) -> None:
        moved, peer.address = peer.address is not None, address
        if moved:  # Another peer may have its old address now.
            pairs = ((other.address, other.number) for other in self._peers)
            self._numbers = {at[:2]: number for at, number in pairs if at is not None}
        else:
            self._numbers[address[0], address[1]] = peer.number
        self._renew_peer_socket(peer, address)

    def _renew_peer_socket(self, peer: _Peer, address: SockAddress) -> None:
        if not SHARES_PORT or peer.number > OWN_SOCKETS_MAX:
            return
        peer.made_at = asyncio.get_running_loop().time()
        if peer.socket is not None:
            self._close_socket(peer.socket)
        peer.socket = self._open_connected_socket(address)
        if peer.socket is not None:
            self._watch_socket(peer.socket, peer)

    def _open_connected_socket(self, address: SockAddress) -> socket.socket | None:
        """A socket for datagrams from this address; None if the system refuses one."""
        assert self._socket is not None
        own, kind = self._socket.getsockname(), socket.SOCK_DGRAM
        try:
            raw = bound_socket(self._socket.family, kind, own, *SHARED, RECEIVES)
        except OSError:
            return None
        try:
            raw.connect(address)
        except OSError:
            raw.close()
            return None
        return raw

    # Datagrams in.

    def _read_datagrams(self, ready: socket.socket, owner: _Peer | None) -> None:
        """Read one turn of a peer's own socket, or of the common one.

        The sender is always taken from the source address: for a moment after `bind`, until
        `connect` has reached all processors, a peer's socket may get datagrams of others.
        """
        events: list[Event] = []
        for _ in range(READS_MAX):
            try:
                count, source = ready.recvfrom_into(self._buffer)
            except BlockingIOError:
                break
            except OSError:
                self._on_send_refused(owner)
                continue
            number = self._numbers.get(source[:2], node.STRANGER)
            if owner is None:
                self._detect_address_change(number, source[1])
            events += self._decode_to_events(number, count)
        if events:
            self._deliver(events)

    def _on_send_refused(self, peer: _Peer | None) -> None:
        """No program has received the last datagram: send it again later."""
        if peer is not None and peer.resend_timer is None:
            loop = asyncio.get_running_loop()
            peer.resend_timer = loop.call_later(RESEND_SECONDS, self._resend_last_datagram, peer)

    def _detect_address_change(self, number: int, port: object) -> None:
        """The common socket got a datagram: perhaps the peer or this machine has moved."""
        if number == node.STRANGER:
            if port in self._stranger_heard:
                self._stranger_heard[port].set()
            return
        peer = self._peers[number - 1]
        now = asyncio.get_running_loop().time()
        if peer.address is not None and now >= peer.made_at + REMADE_SECONDS:
            self._renew_peer_socket(peer, peer.address)

    def _decode_to_events(self, number: int, count: int) -> Sequence[Event]:
        if count > node.DATAGRAM_BYTES_MAX:
            return (Erred(number, RemoteProtocolError.cost, "the datagram is too long"),)
        try:
            messages = self._wire.feed(bytes(self._buffer[:count]))
        except RemoteProtocolError as error:
            return (Erred(number, error.cost, str(error)),)
        return [Received(number, message) for message in messages]

    # Effects of the core.

    def send(self, number: int, message: object) -> None:
        """Send a datagram at once. It is lost if a queue is full or the address unknown."""
        data = self._wire.encode(message)
        if data:
            peer = self._peers[number - 1]
            peer.last = data
            self._resend_last_datagram(peer)

    def _resend_last_datagram(self, peer: _Peer) -> None:
        if peer.resend_timer is not None:
            peer.resend_timer.cancel()
            peer.resend_timer = None
        if self._sender is not None and peer.address is not None and peer.last:
            with contextlib.suppress(OSError):
                try:
                    self._sender.sendto(peer.last, peer.address)
                except BlockingIOError:
                    if SHARES_PORT:
                        self._renew_sender(self._sender).sendto(peer.last, peer.address)

    def _renew_sender(self, full: socket.socket) -> socket.socket:
        """Send from a socket with an empty buffer. Raises `OSError` if the system refuses one."""
        own = full.getsockname()
        raw = bound_socket(full.family, full.type, own, *SHARED, SENDS, *_both_families(own[0]))
        try:
            prefer_first_socket(raw)
        except OSError:
            raw.close()
            raise
        if full is not self._socket:
            full.close()
        self._sender = raw
        return raw

    def pause_reading(self) -> None:
        """Read nothing: the system keeps datagrams while its buffers have room."""
        self._is_paused = True
        for raw in self._watched:
            asyncio.get_running_loop().remove_reader(raw)

    def resume_reading(self) -> None:
        """Read again."""
        self._is_paused = False
        for raw, peer in self._watched.items():
            asyncio.get_running_loop().add_reader(raw, self._read_datagrams, raw, peer)

    async def close(self) -> None:
        """Close all sockets and end the look-ups."""
        for task in self._tasks:
            task.cancel()
        if self._tasks:
            await asyncio.wait(self._tasks)
        for peer in self._peers:
            if peer.resend_timer is not None:
                peer.resend_timer.cancel()
        for raw in list(self._watched):
            self._close_socket(raw)
        if self._sender is not None:
            self._sender.close()
        self._socket = self._sender = None


def _map_to_ipv6(address: SockAddress, family: int) -> SockAddress:
    """An address as the node's socket writes it: on `::` it has IPv4 addresses as `::ffff:…`."""
    if family != socket.AF_UNSPEC or len(address) != 2:
        return address
    host, port = address
    return f"::ffff:{host!s}", int(port), 0, 0


def _both_families(host: object) -> list[Option]:
    """Options with which a socket on `::` has IPv4 too, whatever the system's default is."""
    return [(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)] if host == "::" else []


async def _bind_exclusively(host: str, port: int) -> socket.socket:
    """A socket that has this port alone. Raises `LocalError` if the port is not available."""
    loop = asyncio.get_running_loop()
    kind, flags = socket.SOCK_DGRAM, socket.AI_PASSIVE
    try:
        infos = await loop.getaddrinfo(host or None, port, type=kind, flags=flags)
        # If the name has IPv4 and IPv6 addresses, take IPv4: more peers have it.
        family, *_, address = min(infos, key=lambda info: info[0] != socket.AF_INET)
        return bound_socket(family, kind, address, RECEIVES, *_both_families(address[0]))
    except (OSError, ValueError) as error:
        raise LocalError(f"cannot listen on {host}:{port}: {reason_of(error)}") from None
