"""Connections to peers that are not heard: so a machine that has moved takes part again.

A miner knows its peers by fixed addresses. If a machine comes back at another address, its
datagrams still reach the others, but theirs go to the old address. So a miner that hears no
datagram of a peer calls it, over TCP at the same host and port. Both then send each other blocks
through this connection too. The caller ends it when the peer's datagrams arrive again.

A miner also calls each peer that has not repeated a block yet (`propagation.py`). If a block comes
over the connection, the peer runs this program, and gets old blocks in datagrams too. Third-party
miners cannot be called. Such a call ends within seconds, so only longer connections are reported.

**Why a connection.** A miner could also answer the address that an unknown datagram comes from. But
this address may be forged. An attacker could then make many miners send blocks to a victim, or fill
their lists of peers with false addresses. To prevent that, a miner must first ask the address
something that only its owner can answer. TCP does this: a connection is open only after the caller
has sent back a number that it got at its address. The gossip protocol has no such question, and a
new kind of datagram could harm other programs: some take the first datagram that they get for the
genesis block. A TCP call does not concern them. A machine that was started again without a chain
can call too, although it has no block to send.

**What a caller gets.** It is sent blocks like any peer, for as long as it is heard. It replaces
no peer: datagrams still go to all configured addresses. The number of callers is limited,
in total and for each host.
"""

from __future__ import annotations

import math

import msgspec

from nonsuch.basics.token_buckets import REPORTS_BURST, REPORTS_RATE, Budget
from nonsuch.errors import LocalError
from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.propagation import Peer, Propagation, is_heard_lately
from nonsuch.networks.gossip.statistics import NeighbourStatistics
from nonsuch.networks.gossip.wire import GossipLines
from nonsuch.node import Backoff, Connected, Dial, Disconnected
from nonsuch.reporting import Fact
from nonsuch.text.addresses import host_of

PEERS_MAX = 1024
"""Most peers that a miner can be given."""

CALLS_MAX = 8
"""Outgoing connections at once. One that answers is enough to get the chain; more of them make it
harder for attackers to hide it."""

CALLERS_MAX = 128
CALLERS_PER_HOST_MAX = 16
"""Connections from others, in total and from one host. Several machines may share an address."""

REVIEW_SECONDS = 1.0
"""Time between two checks of who is silent."""

SILENT_SECONDS = 5.0
"""The miner connects to a peer after this time without a datagram. A Nonsuch miner sends one each
second."""

QUIET_SECONDS = 10.0
"""A connection ends after this time without a block."""

REPORTED_SECONDS = 5.0
"""A connection is reported if it is open for this long after its first block. Between miners whose
datagrams arrive, it ends after two checks and one datagram: within three seconds."""

PAUSE_SECONDS_MAX = 30.0
"""Longest pause between two attempts to connect to the same peer."""


class _ConfiguredPeer(msgspec.Struct, eq=False):
    """A configured peer, and when it may be called: never while a call to it lasts."""

    peer: Peer
    call_at: float
    pauses: Backoff = msgspec.field(default_factory=lambda: Backoff(1.0, PAUSE_SECONDS_MAX))

    def on_call_ended(self, now: float) -> None:
        self.call_at = now + self.pauses.next_seconds(0.0)


class _TcpLink(msgspec.Struct, eq=False):
    """A connection. `called` is the configured peer at its other end, or None for a caller.

    Its first block was noticed at `works_since`.
    """

    peer: Peer
    since: float
    called: _ConfiguredPeer | None
    works_since: float = math.inf
    is_reported: bool = False


class PeerConnections:
    """The configured peers, and all connections. With `calls`, silent peers are called."""

    def __init__(self, propagation: Propagation, *, calls: bool) -> None:
        self._propagation, self._core = propagation, propagation.core
        self._calls = calls
        self._configured: dict[str, _ConfiguredPeer] = {}
        self._links: dict[int, _TcpLink] = {}
        self._reports = Budget(REPORTS_RATE, REPORTS_BURST)

    def __len__(self) -> int:
        """The number of configured peers."""
        return len(self._configured)

    def neighbours(self, now: float) -> list[NeighbourStatistics]:
        """The other miners, as this one knows them."""
        rows, tree = [], self._propagation.tree
        for peer in self._propagation.peers.values():
            link, entry = self._links.get(peer.number), tree.entry(peer.last_sent)
            tip, height = peer.last_sent.hex(), None if entry is None else entry.height
            heard, has_called = is_heard_lately(peer, now), link is not None and link.called is None
            rows.append(NeighbourStatistics(peer.address, heard, tip, height, has_called))
        return rows

    def on_connected(self, event: Connected) -> None:
        """A peer is there. Raises `LocalError` if too many are configured."""
        if event.wire == GossipLines.name:
            self._on_link_opened(event)
        else:
            self._add_configured_peer(Peer(event.peer, event.address))

    def _add_configured_peer(self, peer: Peer) -> None:
        if len(self) >= PEERS_MAX:
            raise LocalError(f"more than {PEERS_MAX} peers")
        self._propagation.add_peer(peer)
        wait = SILENT_SECONDS if peer.repeats else REVIEW_SECONDS
        self._configured[peer.address] = _ConfiguredPeer(peer, self._core.now + wait)
        self._schedule_review()

    def _schedule_review(self) -> None:
        if (self._links or self._calls) and self._core.planned_at(self._review_links) == math.inf:
            self._core.at(self._core.now + REVIEW_SECONDS, self._review_links)

    def _review_links(self) -> None:
        self._schedule_review()
        for link in self._links.values():
            self._close_or_report_link(link)
        if self._calls:
            self._dial_silent_peers()

    def _close_or_report_link(self, link: _TcpLink) -> None:
        peer, called = link.peer, link.called
        if link.works_since == math.inf and peer.heard_at >= link.since:
            link.works_since = self._core.now
            if called is not None:
                called.pauses.reset()
                self._propagation.mark_repeating(called.peer)
        elif called is not None and called.peer.heard_at > link.since:
            self._core.close(peer.number, "its datagrams arrive again")
        elif self._core.now >= max(peer.heard_at, link.since) + QUIET_SECONDS:
            self._core.close(peer.number, f"silent for {QUIET_SECONDS:g} s")
        elif not link.is_reported and self._core.now >= link.works_since + REPORTED_SECONDS:
            link.is_reported = True
            self._emit_rate_limited(facts.PeerConnected(peer.address, called is not None))

    def _dial_silent_peers(self) -> None:
        """Call peers that are silent or do not repeat: first those that have waited longest."""
        now = self._core.now
        free = CALLS_MAX - sum(entry.call_at == math.inf for entry in self._configured.values())
        silent = [
            entry
            for entry in self._configured.values()
            if now >= entry.call_at
            and (not entry.peer.repeats or now >= entry.peer.heard_at + SILENT_SECONDS)
        ]
        silent.sort(key=lambda entry: entry.call_at)
        for entry in silent[: max(0, free)]:
            entry.call_at = math.inf
            self._core.do(Dial(entry.peer.address))

    def _on_link_opened(self, event: Connected) -> None:
        called = None if event.dialled is None else self._configured.get(event.dialled)
        if called is None and (reason := self._refusal_reason(event.address)):
            self._core.close(event.peer, reason)
            self._emit_rate_limited(facts.PeerDisconnected(event.address, reason))
            return
        peer = Peer(event.peer, event.address, connected=True)
        self._links[event.peer] = _TcpLink(peer, self._core.now, called)
        self._schedule_review()
        self._propagation.greet(peer)

    def _refusal_reason(self, address: str) -> str:
        """Why there is no room for a caller; empty if there is."""
        hosts = [host_of(link.peer.address) for link in self._links.values() if link.called is None]
        if len(hosts) >= CALLERS_MAX:
            return f"limit reached ({CALLERS_MAX} incoming connections)"
        if hosts.count(host_of(address)) >= CALLERS_PER_HOST_MAX:
            return f"limit reached ({CALLERS_PER_HOST_MAX} incoming connections from one host)"
        return ""

    def on_disconnected(self, event: Disconnected) -> None:
        """A connection has ended, or a call has failed."""
        if not event.peer and (called := self._configured.get(event.address)) is not None:
            called.on_call_ended(self._core.now)
        if (link := self._links.pop(event.peer, None)) is not None:
            self._propagation.remove_peer(link.peer)
            if link.called is not None:
                link.called.on_call_ended(self._core.now)
            if link.is_reported:
                self._emit_rate_limited(facts.PeerDisconnected(link.peer.address, event.why))

    def _emit_rate_limited(self, fact: Fact) -> None:
        if self._reports.spend(self._core.now):
            self._core.emit(fact)

    def check(self) -> None:
        """Assert every invariant."""
        peers = self._propagation.peers
        assert len(peers) == len(self._configured) + len(self._links)
        assert all(peers[number] is link.peer for number, link in self._links.items())
        callers = sum(link.called is None for link in self._links.values())
        assert callers <= CALLERS_MAX
        assert len(self._links) - callers <= CALLS_MAX
