"""`--discover`: which addresses a peer learns, passes on, keeps and calls.

A heartbeat says where its sender listens, and whether it discovers. Only a peer that discovers is
sent `Addresses`. It passes on only addresses that it has reached itself; therefore it calls each
caller back once. A peer that does not discover may not call, so it passes on the addresses of the
peers that are connected to it.

**Islands.** During a partition, each side fills its connections with its own peers. So a peer that
has enough connections still makes a new one from time to time, and then ends an old one.

**Fairness.** Addresses form a *crowd* if they have the same host, or if the same host has named
them. Each crowd has about the same chance to be called, and the largest one loses an address or a
connection first. An address that was only named never displaces one that was reached.
"""

from __future__ import annotations

import ipaddress
import math
from collections import Counter
from collections.abc import Callable, Collection, Iterable

import msgspec

from nonsuch.networks.peer import facts, messages, records
from nonsuch.networks.peer.server.shared_state import Neighbour, PeerSession, SharedState
from nonsuch.node import Backoff, Disconnected
from nonsuch.support.text.addresses import ANY_ADDRESS, PORT_MAX, HostPort, host_of, is_loopback

PEERS_WANTED = 8
"""Peers that a peer with `--discover` stays connected to. Further ones may call it."""

CALLED_MIN = 3
"""Peers that it calls itself in any case, so that callers cannot be its only peers."""

ADDRESSES_KNOWN_MAX = 128
"""Reached addresses that a peer keeps, and as many that others have only named."""

CROWD_MIN = 16
"""A smaller crowd counts as this large. Otherwise a few addresses would get most calls."""

CALLS_MAX = 16
"""Calls that wait for an answer at once. So others cannot make it call more addresses a second."""

FAILURES_MAX = 5
"""Failed calls after which it forgets an address that it has never reached."""

REVIEW_SECONDS = 1.0
"""Time between two decisions about calls and connections."""

RENEW_SECONDS = 30.0
"""Time until a peer replaces one connection, and the longest wait to call an address again."""

UNCALLED_SECONDS = 40.0
"""Time in which other peers call a peer that they can reach: more than their longest wait."""


class _Known(msgspec.Struct, eq=False):
    """An address, and the `source` that has named it.

    It `is_kept` on disk once it was reached. `node` has answered the last call; empty if none has.
    """

    address: str
    source: str
    is_kept: bool = False
    node: bytes = b""
    call_at: float = -math.inf
    backoff: Backoff = msgspec.field(default_factory=lambda: Backoff(1.0, RENEW_SECONDS))


class _Call(Neighbour):
    """One call to a known address, and its connection. `told` is true until it is welcomed."""

    is_configured = False
    is_call_back = False

    def __init__(self, peer: SharedState, known: _Known, ended: Callable[[_Call], None]) -> None:
        super().__init__(peer, known.address, "")
        self.known = known
        self.told = True  # Many addresses are out of date, so a failure is not reported.
        self._ended = ended

    def welcomed(self) -> None:
        self.told = False

    def disconnected(self, event: Disconnected) -> None:
        self.peer = 0
        self._ended(self)


class Discovery:
    """The addresses that a peer knows, and its calls to them."""

    def __init__(self, peer: SharedState) -> None:
        self._peer = peer
        self._known: dict[str, _Known] = {}
        self._calls: dict[str, _Call] = {}
        self._renew_at = 0.0
        self._was_called = False
        self._call_due_at = math.inf

    @property
    def is_unreachable(self) -> bool:
        """Whether this peer discovers, and no peer has ever called it, although one should have."""
        return not self._was_called and self._peer.now >= self._call_due_at

    def _expect_call(self, peers: list[PeerSession]) -> None:
        """A peer that discovers calls back. If we reach no named address, all may be like ours."""
        has_failed = any(one.backoff.failures and not one.is_kept for one in self._known.values())
        if any(session.discovers for session in peers) or (peers and has_failed):
            self._call_due_at = min(self._call_due_at, self._peer.now + UNCALLED_SECONDS)

    def start(self, stored: Iterable[object]) -> None:
        """Restore the addresses, and begin to call them."""
        if self._peer.settings.discover:
            for record in stored:
                if isinstance(record, records.AddressKept):
                    self._known[record.address] = _Known(record.address, record.source, True)
            self._renew_at = self._peer.now + RENEW_SECONDS
            self._review()

    # What other peers say.

    def on_called(self) -> None:
        """Another peer has called, and said hello."""
        self._was_called = True

    def on_welcome(self, session: PeerSession) -> bool:
        """A peer has answered our call. Returns whether the connection is needed."""
        peer, call = self._peer, session.link
        if not isinstance(call, _Call):
            session.listens = self._callable(session.address, session)
            if known := self._learn(session.listens, session):
                self._on_reached(known, session)
            return True
        call.welcomed()
        session.listens = call.name
        self._on_reached(call.known, session)
        if call.is_call_back or self._connections_to(call.known):
            peer.release(session, "this peer is already connected")
            return False
        self._renew_at = peer.now + RENEW_SECONDS
        return True

    def on_heartbeat(self, session: PeerSession, beat: messages.Heartbeat) -> None:
        """Note where a caller listens, and answer the first heartbeat of a peer that discovers."""
        if beat.address and session.link is None and not session.listens:
            host, _, port = beat.address.rpartition(":")
            host = host_of(session.address) if host.strip("[]") in ANY_ADDRESS else host
            session.listens = self._callable(f"{host}:{port}", session)
            self._learn(session.listens, session)
            if session.listens and not self._peer.settings.discover:
                self._plan_news()
        if beat.discovers and not session.discovers:
            session.discovers = True
            self._send_addresses(session)

    def on_addresses(self, session: PeerSession, message: messages.Addresses) -> None:
        """Note the addresses that a peer names, unless it sends them too often."""
        if session.questions.spend(self._peer.now):
            for address in message.addresses:
                self._learn(self._callable(address, session), session)

    def _is_here(self, session: PeerSession) -> bool:
        host = host_of(session.address)
        return is_loopback(host) or host in self._peer.settings.own_hosts

    def _callable(self, address: str, session: PeerSession) -> str:
        """The address in its usual form; empty if it may not pass to or from this other peer.

        A host must be a number: the owner of a name could make it mean any address.
        """
        host, _, port = address.rpartition(":")
        try:
            ip, number = ipaddress.ip_address(host.strip("[]")), int(port)
        except ValueError:
            return ""
        ip = getattr(ip, "ipv4_mapped", None) or ip
        is_special = ip.is_unspecified or ip.is_multicast or ip.is_link_local or ip.is_reserved
        is_usable = self._is_here(session) if ip.is_loopback else not is_special
        is_valid = 0 < number <= PORT_MAX and "%" not in host
        return str(HostPort(str(ip), number)) if is_usable and is_valid else ""

    # The known addresses.

    def _learn(self, address: str, session: PeerSession) -> _Known | None:
        if address and address not in self._known and self._peer.settings.discover:
            source = session.address if self._is_here(session) else host_of(session.address)
            if isinstance(session.link, _Call):  # Peers that name each other remain one crowd.
                source = session.link.known.source
            self._add(_Known(address, source))
        return self._known.get(address)

    def _add(self, known: _Known) -> None:
        self._known[known.address] = known
        alike = [other for other in self._known.values() if other.is_kept == known.is_kept]
        if len(alike) > ADDRESSES_KNOWN_MAX:
            crowd = _crowd_sizes(alike)
            self.forget(max(alike, key=lambda other: (crowd(other), not other.node)).address)

    def _on_reached(self, known: _Known, session: PeerSession) -> None:
        if not known.node:
            self._plan_news()
        known.node = session.node
        if not known.is_kept:
            known.is_kept, address = True, known.address
            self._peer.replace(_subject(address), records.AddressKept(address, known.source))
            self._add(known)
            if not session.is_configured:
                self._peer.emit(facts.PeerDiscovered(session.name, address))

    def forget(self, address: str) -> None:
        """Do not call this address again, unless a peer names it again."""
        known = self._known.pop(address, None)
        if known is not None and known.is_kept:
            self._peer.replace(_subject(address), None)

    # Passing them on.

    def _plan_news(self, seconds: float = REVIEW_SECONDS) -> None:
        peer = self._peer
        peer.at(min(peer.planned_at(self._send_news), peer.now + seconds), self._send_news)

    def _send_news(self) -> None:
        for session in self._peer.peers():
            if session.discovers:
                self._send_addresses(session)

    def _send_addresses(self, session: PeerSession) -> None:
        self._plan_news(RENEW_SECONDS)  # During a partition, the receiver may forget them.
        peer = self._peer
        nodes = {known.address: known.node for known in self._known.values() if known.node}
        if not peer.settings.discover:
            nodes = {other.listens: other.node for other in peer.peers()}
        nodes.pop(session.listens, None)  # After a restart it has another `node`.
        others = [address for address, node in nodes.items() if node != session.node]
        if usable := [address for address in others if self._callable(address, session)]:
            chosen = peer.rng.sample(usable, min(len(usable), messages.ADDRESSES_MAX))
            peer.send(session.number, messages.Addresses(tuple(chosen)))

    # Calls.

    def _review(self) -> None:
        peer = self._peer
        # Two peers that call each other at the same moment may both hang up, so the time varies.
        peer.at(peer.now + REVIEW_SECONDS * (1 + peer.rng.random() / 2), self._review)
        self._release_second_connections()
        peers = peer.peers()
        self._expect_call(peers)
        called = sum(session.link is not None for session in peers)
        missing = max(PEERS_WANTED - len({session.node for session in peers}), CALLED_MIN - called)
        if missing < 0 and not peer.standing().syncing:
            self._release_one(peers)
        self._call_some(max(missing, int(peer.now >= self._renew_at)))
        for session in peers:
            known = None if session.is_called_back else self._known.get(session.listens)
            if known and known.node != session.node and (call := self._call(known)):
                call.is_call_back = session.is_called_back = True

    def _connections_to(self, known: _Known) -> list[PeerSession]:
        """Any caller can claim the `node` of another peer, so its host must be right too."""
        host = host_of(known.address).strip("[]")
        return [
            session
            for session in self._peer.peers()
            if session.node == known.node
            and (session.link or self._is_here(session) or host_of(session.address) == host)
        ]

    def _release_second_connections(self) -> None:
        """The other one may be a call back, which its caller ends at once. So wait a little."""
        peer = self._peer
        for session in peer.peers():
            if isinstance(session.link, _Call):
                both = self._connections_to(session.link.known)
                if sum(peer.now > one.since + peer.settings.hello_seconds for one in both) > 1:
                    peer.release(session, "this peer is already connected")

    def _release_one(self, peers: list[PeerSession]) -> None:
        """End the oldest connection of the largest crowd, but keep one peer that cannot call."""
        ours = {one.link.known: one for one in peers if isinstance(one.link, _Call)}
        if passive := [known for known, session in ours.items() if not session.discovers]:
            del ours[passive[0]]
        if ours:
            self._peer.release(
                ours[max(ours, key=_crowd_sizes(ours))], "enough peers are connected"
            )

    def _call_some(self, count: int) -> None:
        everyone = self._known.values() if count else ()
        free = [one for one in everyone if self._may_call(one) and not self._connections_to(one)]
        crowd = _crowd_sizes(everyone)
        for _ in range(min(count, len(free))):
            called = _crowd_sizes([call.known for call in self._calls.values()])
            weights = [1 / max(crowd(known), CROWD_MIN) / (1 + called(known)) for known in free]
            [known] = self._peer.rng.choices(free, weights)
            free.remove(known)
            self._call(known)

    def _may_call(self, known: _Known) -> bool:
        peer = self._peer
        is_linked = known.address in self._calls or known.address in peer.links
        return not is_linked and peer.now >= known.call_at

    def _call(self, known: _Known) -> _Call | None:
        if self._may_call(known) and sum(call.told for call in self._calls.values()) < CALLS_MAX:
            self._calls[known.address] = call = _Call(self._peer, known, self._on_call_ended)
            return call
        return None

    def _on_call_ended(self, call: _Call) -> None:
        peer, known = self._peer, call.known
        peer.unlink(self._calls.pop(call.name), "")
        if call.told:
            known.node = b""
        elif call.has_lasted:
            known.backoff.reset()
        known.call_at = peer.now + known.backoff.next_seconds(peer.rng.random())
        if not known.is_kept and known.backoff.failures >= FAILURES_MAX:
            self.forget(known.address)

    def check(self) -> None:
        """Assert every invariant."""
        assert len(self._known) <= 2 * ADDRESSES_KNOWN_MAX
        assert sum(call.told for call in self._calls.values()) <= CALLS_MAX


def _crowd_sizes(addresses: Collection[_Known]) -> Callable[[_Known], int]:
    """How many of these addresses share an address's source, plus how many share its host."""
    sources = Counter(known.source for known in addresses)
    hosts = Counter(host_of(known.address) for known in addresses)
    return lambda known: sources[known.source] + hosts[host_of(known.address)]


def _subject(address: str) -> str:
    return f"address:{address}"
