"""Notices wrong IDs. People type them, into commands and configuration files.

A peer says its ID, and a random number that only this process has, when a connection begins. So two
peers with the same ID differ from one peer with two connections. After a peer was started
again, its old connection may stay open for a while. Therefore two IDs are compared only when both
peers have been heard since the later one came.

A wrong ID does no harm to the chain, but people confuse the peers. So this is reported, and nothing
else happens.
"""

from __future__ import annotations

from nonsuch.networks.peer import facts
from nonsuch.networks.peer.server.shared_state import PeerSession, SharedState
from nonsuch.support.basics.token_buckets import REPORTS_BURST, REPORTS_RATE, Budget

COMPARED_HEARTBEATS = 2
"""Number of heartbeats before a peer's ID is compared with others: by then each was heard."""


class IdConflicts:
    """Compares the IDs of connected peers with each other and with the configuration."""

    def __init__(self, peer: SharedState) -> None:
        self._peer = peer
        self._reports = Budget(REPORTS_RATE, REPORTS_BURST)

    def on_peer_joined(self, session: PeerSession) -> None:
        """A peer has said its ID."""
        link, name = session.link, session.name
        if link is not None and link.configured_id not in ("", name):
            advice = "correct the ID or the address in this peer's configuration file"
            self._peer.emit(facts.NeighbourMisnamed(link.name, name, link.configured_id, advice))

    def on_heartbeat(self, session: PeerSession) -> None:
        """A peer has sent a heartbeat: compare its ID with the others, once."""
        seconds = COMPARED_HEARTBEATS * self._peer.settings.heartbeat_seconds
        if session.is_compared or self._peer.now < session.since + seconds:
            return
        peers = self._peer.peers()
        for peer in peers:
            peer.is_compared = peer.is_compared or peer.node == session.node
        if session.name == self._peer.settings.name:
            self._emit_same_id(session, "this peer")
        for other in peers:
            if (
                other.name == session.name
                and other.node != session.node
                and other.heard_at > session.since
                and other.since <= session.since
            ):
                other.is_compared = True
                self._emit_same_id(session, other.known_address)
                return

    def _emit_same_id(self, session: PeerSession, other_address: str) -> None:
        if self._reports.spend(self._peer.now):
            advice = "start one of them with another ID"
            peers = f"{other_address} and {session.known_address}"
            self._peer.emit(facts.SameId(session.name, peers, advice))
