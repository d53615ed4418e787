"""Connections between miners, for what datagrams cannot do. A miner calls a peer over TCP, at the
same host and port, for three reasons:

* **Their chains differ.** The miner that is behind then requests the missing blocks (`sync.py`).
* **No datagram of the peer arrives.** A machine may have a new address, or a path may drop long
  datagrams. Both miners then send each other new blocks through the connection too.
* **The peer has not repeated a block yet** (`peers.py`). If it answers, it runs this program,
  and gets old blocks in datagrams too. Third-party miners cannot be called.

The caller ends a connection if the peer's datagrams arrive and no request has passed for some
seconds. Only connections that replace datagrams are reported.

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

from nonsuch.errors import LocalError
from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import Hello
from nonsuch.networks.gossip.peers import HELLO, NO_HELLO, RETURNED, Peer, State
from nonsuch.networks.gossip.propagation import Propagation
from nonsuch.networks.gossip.statistics import NeighbourStatistics
from nonsuch.networks.gossip.sync import Sync
from nonsuch.networks.gossip.wire import GossipLines
from nonsuch.node import Backoff, Connected, Dial, Disconnected
from nonsuch.reporting import Fact
from nonsuch.support.basics.token_buckets import REPORTS_BURST, REPORTS_RATE, Budget
from nonsuch.support.text.addresses import host_of

PEERS_MAX = 1024
"""Most peers that a miner can be given."""

CALLS_MAX = 8
"""Outgoing connections at once. One that answers is enough to get the chain; more of them make it
harder for attackers to hide it."""

SYNC_CALLS_MAX = 8
"""Further outgoing connections to peers with another chain. Calls to absent peers last long, and
must not delay these."""

CALLERS_MAX = 256
CALLERS_PER_HOST_MAX = 64
"""Connections from others, in total and from one host. A whole class may share an address."""

REVIEW_SECONDS = 1.0
"""Time between two checks for silent peers, and between two heartbeats on a connection."""

SILENT_SECONDS = 5.0
"""The miner connects to a peer after this time without a datagram. A Nonsuch miner sends one each
second."""

QUIET_SECONDS = 10.0
"""A connection ends after this time without a byte."""

REPORTED_SECONDS = 5.0
"""A connection is reported if it is open for this long after its first block and its last request.
Between miners whose datagrams arrive, it ends within three seconds."""

TURN_SECONDS = 30.0
"""A call ends after this time if all calls are open, and other silent peers wait for one."""

ALONE_SECONDS = 15.0
"""Time after the start until a miner reports that it hears none of its peers."""

PAUSE_SECONDS_MAX = 30.0
"""Longest pause between two attempts to connect to the same peer."""


class _ConfiguredPeer(msgspec.Struct, eq=False):
    """A configured peer, and when it may be called: never while a call to it lasts.

    A call `is_wanted` if the chains differ. The peer `was_silent` when the latest call began.
    """

    peer: Peer
    call_at: float
    is_wanted: bool = False
    was_silent: bool = True
    pauses: Backoff = msgspec.field(default_factory=lambda: Backoff(1.0, PAUSE_SECONDS_MAX))

    def is_silent(self, now: float) -> bool:
        """Whether its datagrams have ceased to come."""
        return self.peer.is_silent(now, SILENT_SECONDS)

    def may_be_called(self, now: float) -> bool:
        """Calls that have failed during its silence say nothing about a peer that is back."""
        is_back = self.call_at < math.inf and self.was_silent and not self.is_silent(now)
        return is_back or now >= self.call_at

    def needs_call(self, now: float) -> bool:
        """Whether one of the three reasons holds."""
        return self.is_wanted or not self.peer.state.repeats or self.is_silent(now)

    def on_call_ended(self, now: float) -> None:
        """If the peer's datagrams came, but no `Hello`, it takes no requests."""
        if not self.was_silent and not (self.peer.call and self.peer.call.state.takes_requests):
            self.peer.change_state(NO_HELLO)
        self.peer.call = None
        self.call_at, self.is_wanted = now + self.pauses.next_seconds(0.0), False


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
    """The configured peers, and all connections. Without the setting `calls`, none is called."""

    def __init__(self, propagation: Propagation, sync: Sync) -> None:
        self._propagation, self._core, self._sync = propagation, propagation.core, sync
        propagation.request_call = self._request_call
        self._calls = propagation.settings.calls
        self._alone_at = math.inf
        self.is_alone = False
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
            heard = peer.is_heard_lately(now) and not self._is_mute(peer)
            has_called = link is not None and link.called is None
            rows.append(NeighbourStatistics(peer.address, heard, tip, height, has_called))
        return rows

    def _is_mute(self, peer: Peer) -> bool:
        """Whether this is a connection that has sent nothing: any program may accept a call."""
        link = self._links.get(peer.number)
        return link is not None and peer.heard_at < link.since

    def on_connected(self, event: Connected) -> None:
        """A peer is there. Raises `LocalError` if too many are configured."""
        if event.wire == GossipLines.name:
            self._on_link_opened(event)
        else:
            self._add_configured_peer(event)

    def _add_configured_peer(self, event: Connected) -> None:
        if len(self) >= PEERS_MAX:
            raise LocalError(f"more than {PEERS_MAX} peers")
        state = State.REPEATING if self._propagation.settings.uniform else State.UNKNOWN
        peer = Peer(event.peer, event.address, state)
        self._propagation.add_peer(peer)
        wait = SILENT_SECONDS if peer.state.repeats else REVIEW_SECONDS
        self._configured[peer.address] = _ConfiguredPeer(peer, self._core.now + wait)
        self._alone_at = self._core.now + ALONE_SECONDS
        self._schedule_review()

    def _schedule_review(self) -> None:
        if (self._links or self._calls) and self._core.planned_at(self._review_links) == math.inf:
            self._core.at(self._core.now + REVIEW_SECONDS, self._review_links)

    def _review_links(self) -> None:
        self._schedule_review()
        self._propagation.send_heartbeat(link.peer for link in self._links.values())
        self._sync.review()
        for link in self._links.values():
            self._close_or_report_link(link)
        if self._calls:
            self._dial_peers()
            self._report_if_alone()

    def _close_or_report_link(self, link: _TcpLink) -> None:
        peer, called, now = link.peer, link.called, self._core.now
        heard_at = max(peer.heard_at, link.since, self._core.receiving_at(peer.number))
        used_until = self._sync.used_until(peer)
        if link.works_since == math.inf and peer.heard_at >= link.since:
            link.works_since = now
            if called is not None:
                called.pauses.reset()
                called.peer.note_call_works(peer, now)
        elif now >= used_until and self._is_replaced_by_datagrams(link):
            self._core.close(peer.number, "its datagrams arrive again")
        elif now >= max(heard_at, self._core.resumed_at) + QUIET_SECONDS:
            self._core.close(peer.number, f"silent for {QUIET_SECONDS:g} s")
        elif not link.is_reported and now >= max(link.works_since, used_until) + REPORTED_SECONDS:
            link.is_reported = self._propagation.tree.tip is not None
            if link.is_reported:
                self._emit_rate_limited(facts.PeerConnected(peer.address, called is not None))

    def _is_replaced_by_datagrams(self, link: _TcpLink) -> bool:
        """A call first waits for its answer, which a full line may delay."""
        called = link.called
        if called is None or link.works_since == math.inf:
            return False
        return called.peer.heard_at > link.since and not called.is_silent(self._core.now)

    def _request_call(self, peer: Peer) -> None:
        entry = self._configured.get(peer.address)
        if not self._calls or entry is None or entry.peer is not peer or not peer.state.repeats:
            return
        if entry.call_at < math.inf and not entry.is_wanted:
            entry.is_wanted = True
            if entry.was_silent:
                entry.call_at = self._core.now
                peer.change_state(RETURNED)
            self._dial_peers()

    def _dial_peers(self) -> None:
        """Call peers with another chain, then those that are silent or do not repeat.

        Of each kind, those go first that have waited longest.
        """
        now, entries = self._core.now, self._configured.values()
        count = sum(entry.call_at == math.inf for entry in entries)
        due = [entry for entry in entries if entry.may_be_called(now) and entry.needs_call(now)]
        for entry in sorted(due, key=lambda entry: (not entry.is_wanted, entry.call_at)):
            if count < CALLS_MAX + entry.is_wanted * SYNC_CALLS_MAX:
                count += 1
                entry.call_at, entry.was_silent = math.inf, entry.is_silent(now)
                self._core.do(Dial(entry.peer.address))
        if any(entry.call_at < math.inf for entry in due):
            self._end_oldest_call()

    def _end_oldest_call(self) -> None:
        """If all calls are open, give other silent peers a turn: one may be the only bridge."""
        links = self._links.values()
        calls = [link for link in links if link.called and not link.peer.state.is_ahead]
        if len(calls) >= CALLS_MAX and self._core.now >= calls[0].since + TURN_SECONDS:
            self._core.close(calls[0].peer.number, "other silent peers wait for a call")

    def _report_if_alone(self) -> None:
        now, propagation = self._core.now, self._propagation
        peers = (*propagation.peers.values(), propagation.strangers)
        others = (peer for peer in peers if not self._is_mute(peer))
        is_alone = now >= self._alone_at and all(
            peer.is_silent(now, ALONE_SECONDS) and not peer.is_heard_lately(now) for peer in others
        )
        if is_alone != self.is_alone:
            self.is_alone = is_alone
            self._emit_rate_limited(facts.NoPeerHeard(len(self)) if is_alone else facts.PeerHeard())

    def on_received(self, number: int, message: object) -> None:
        """Take a message of a connection that is no block."""
        if (link := self._links.get(number)) is None:
            return
        peer = link.peer
        peer.note_heard(self._core.now)
        if isinstance(message, Hello):
            peer.change_state(HELLO)
            if link.called is not None:
                link.called.peer.change_state(HELLO)
            self._propagation.send_heartbeat([peer])
        elif peer.state.takes_requests:
            self._sync.take(peer, message)

    def _on_link_opened(self, event: Connected) -> None:
        called = None if event.dialled is None else self._configured.get(event.dialled)
        if called is None and (reason := self._refusal_reason(event.address)):
            self._core.close(event.peer, reason)
            self._emit_rate_limited(facts.PeerDisconnected(event.address, reason))
            return
        peer = Peer(event.peer, event.address, State.CONNECTED)
        self._links[event.peer] = _TcpLink(peer, self._core.now, called)
        if called is not None:
            called.peer.call = peer
        self._schedule_review()
        self._propagation.add_peer(peer)
        self._core.send(peer.number, Hello())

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
            self._sync.remove(link.peer)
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
        assert len(self._links) - callers <= CALLS_MAX + SYNC_CALLS_MAX
