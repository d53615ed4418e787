"""Connections to peers that are not heard: so a machine that has moved takes part again.

A miner knows its peers by fixed addresses. If a machine comes back at another address, its
datagrams still reach the others, but theirs go to the old address. So a miner that hears no
datagram of a peer calls it, over TCP at the same host and port. Both then send each other blocks
through this connection too. The caller ends it when the peer's datagrams arrive again.

A miner also calls each peer that has not repeated a block yet (`propagation.py`). If it sends a block
over the connection, it runs this program, and is then sent old blocks in datagrams too. Third-party
miners cannot be called. Such a call ends within seconds, so only longer connections are reported.

**Why a connection.** A miner could also answer the address that an unknown datagram comes from. But
this address may be forged. An attacker could then make many miners send blocks to a victim, or fill
their lists of peers with false addresses. To prevent that, a miner must first ask the address
something that only its owner can answer. TCP does this: a connection is open only after the caller
has sent back a number that it got at its address. The gossip protocol has no such question, and a
new kind of datagram could harm other programs: some take the first datagram that they get for the
genesis block. A TCP call does not concern them. A machine that was started again without a chain
can call too, although it has no block to send.

**What a caller gets.** It is sent blocks like any peer, for as long as it is heard. It takes the
place of no peer: datagrams still go to all configured addresses. The number of callers is limited,
in total and for each host.
"""

from __future__ import annotations

import math

import msgspec

from nonsuch.basics.token_buckets import REPORTS_BURST, REPORTS_RATE, Budget
from nonsuch.chain.tree import BlockTree
from nonsuch.core import BaseCore
from nonsuch.errors import LocalError
from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import Block
from nonsuch.networks.gossip.propagation import Peer, Relay, is_heard
from nonsuch.networks.gossip.statistics import NeighbourStatistics
from nonsuch.networks.gossip.wire import GossipLines
from nonsuch.node import Backoff, Connected, Dial, Disconnected
from nonsuch.reporting import Fact
from nonsuch.text.addresses import host_of

PEERS_MAX = 1024
"""Configured peers."""

CALLS_MAX = 8
"""Outgoing connections at once. One that answers is enough to get the chain; more of them make it
harder for attackers to hide it."""

CALLERS_MAX = 128
CALLERS_PER_HOST_MAX = 16
"""Connections from others, in total and from one host. Several machines may share an address."""

LOOK_SECONDS = 1.0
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


class _Configured(msgspec.Struct, eq=False):
    """A configured peer, and when it may be called: never while a call to it lasts."""

    peer: Peer
    call_at: float
    pauses: Backoff = msgspec.field(default_factory=lambda: Backoff(1.0, PAUSE_SECONDS_MAX))

    def end(self, now: float) -> None:
        """The call has ended."""
        self.call_at = now + self.pauses.next_seconds(0.0)


class _Link(msgspec.Struct, eq=False):
    """A connection. `called` is the configured peer at its other end, or None for a caller.

    Its first block was noticed at `works_since`.
    """

    peer: Peer
    since: float
    called: _Configured | None
    works_since: float = math.inf
    is_reported: bool = False


class Links:
    """The configured peers, and all connections. With `calls`, silent peers are called."""

    def __init__(self, core: BaseCore, relay: Relay, *, calls: bool) -> None:
        self._core = core
        self._relay = relay
        self._calls = calls
        self._configured: dict[str, _Configured] = {}
        self._links: dict[int, _Link] = {}
        self._reports = Budget(REPORTS_RATE, REPORTS_BURST)

    def __len__(self) -> int:
        """The number of configured peers."""
        return len(self._configured)

    def described(self, peer: Peer, tree: BlockTree[Block], now: float) -> NeighbourStatistics:
        """Another miner, as this one knows it."""
        link, entry = self._links.get(peer.number), tree.entry(peer.said)
        height = None if entry is None else entry.height
        said, has_called = peer.said.hex(), link is not None and link.called is None
        return NeighbourStatistics(peer.address, is_heard(peer, now), said, height, has_called)

    def connected(self, event: Connected) -> None:
        """A peer is there. Raises `LocalError` if too many are configured."""
        if event.wire == GossipLines.name:
            self._open(event)
        else:
            self._add(Peer(event.peer, event.address))

    def _add(self, peer: Peer) -> None:
        """Add a configured peer, which datagrams reach."""
        if len(self) >= PEERS_MAX:
            raise LocalError(f"more than {PEERS_MAX} peers")
        self._relay.join(peer)
        wait = SILENT_SECONDS if peer.repeats else LOOK_SECONDS
        self._configured[peer.address] = _Configured(peer, self._core.now + wait)
        self._look_later()

    def _look_later(self) -> None:
        if (self._links or self._calls) and self._core.planned_at(self._look) == math.inf:
            self._core.at(self._core.now + LOOK_SECONDS, self._look)

    def _look(self) -> None:
        """Call silent peers, and end connections that are silent or not needed."""
        self._look_later()
        for link in self._links.values():
            self._check_on(link)
        if self._calls:
            self._call()

    def _check_on(self, link: _Link) -> None:
        """End a connection if it is of no use, and report one that lasts."""
        peer, called = link.peer, link.called
        if link.works_since == math.inf and peer.heard_at >= link.since:
            link.works_since = self._core.now
            if called is not None:
                called.pauses.reset()
                self._relay.repeated(called.peer)
        elif called is not None and called.peer.heard_at > link.since:
            self._core.close(peer.number, "its datagrams arrive again")
        elif self._core.now >= max(peer.heard_at, link.since) + QUIET_SECONDS:
            self._core.close(peer.number, f"silent for {QUIET_SECONDS:g} s")
        elif not link.is_reported and self._core.now >= link.works_since + REPORTED_SECONDS:
            link.is_reported = True
            self._report(facts.PeerConnected(peer.address, called is not None))

    def _call(self) -> None:
        """Call peers that are silent or do not repeat: first those that have waited longest."""
        now = self._core.now
        free = CALLS_MAX - sum(each.call_at == math.inf for each in self._configured.values())
        silent = [
            each
            for each in self._configured.values()
            if now >= each.call_at
            and (not each.peer.repeats or now >= each.peer.heard_at + SILENT_SECONDS)
        ]
        silent.sort(key=lambda each: each.call_at)
        for each in silent[: max(0, free)]:
            each.call_at = math.inf
            self._core.do(Dial(each.peer.address))

    def _open(self, event: Connected) -> None:
        """A connection is open, by a call of this miner or of another."""
        called = None if event.dialled is None else self._configured.get(event.dialled)
        if called is None and (reason := self._objection(event.address)):
            self._core.close(event.peer, reason)
            self._report(facts.PeerDisconnected(event.address, reason))
            return
        peer = Peer(event.peer, event.address, connected=True)
        self._links[event.peer] = _Link(peer, self._core.now, called)
        self._look_later()
        self._relay.greet(peer)

    def _objection(self, address: str) -> str:
        """Why there is no room for a caller; empty if there is."""
        hosts = [host_of(each.peer.address) for each in self._links.values() if each.called is None]
        if len(hosts) >= CALLERS_MAX:
            return f"limit reached ({CALLERS_MAX} incoming connections)"
        if hosts.count(host_of(address)) >= CALLERS_PER_HOST_MAX:
            return f"limit reached ({CALLERS_PER_HOST_MAX} incoming connections from one host)"
        return ""

    def disconnected(self, event: Disconnected) -> None:
        """A connection has ended, or a call has failed."""
        if not event.peer and (called := self._configured.get(event.address)) is not None:
            called.end(self._core.now)
        if (link := self._links.pop(event.peer, None)) is not None:
            self._relay.leave(link.peer)
            if link.called is not None:
                link.called.end(self._core.now)
            if link.is_reported:
                self._report(facts.PeerDisconnected(link.peer.address, event.why))

    def _report(self, fact: Fact) -> None:
        if self._reports.spend(self._core.now):
            self._core.emit(fact)

    def check(self) -> None:
        """Assert every invariant."""
        peers = self._relay.peers
        assert len(peers) == len(self._configured) + len(self._links)
        assert all(peers[number] is link.peer for number, link in self._links.items())
        callers = sum(each.called is None for each in self._links.values())
        assert callers <= CALLERS_MAX
        assert len(self._links) - callers <= CALLS_MAX
