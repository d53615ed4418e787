"""Notices wrong IDs. People type them, into commands and configuration files.

A peer says its ID, and a random number that only this process has, when a connection begins. So two
peers with the same ID can be told from one peer with two connections. After a peer was started
again, its old connection may stay open for a while. Therefore two IDs are compared only when both
peers have been heard since the later one came.

A wrong ID does no harm to the chain, but people confuse the peers. So this is reported, and nothing
else happens.
"""

from __future__ import annotations

from nonsuch.basics.token_buckets import REPORTS_BURST, REPORTS_RATE, Budget
from nonsuch.networks.peer import facts
from nonsuch.networks.peer.shared_state import Session, State

COMPARED_HEARTBEATS = 2
"""Number of heartbeats before a peer's ID is compared with others: by then each was heard."""


class Names:
    """Compares the IDs of connected peers with each other and with the configuration."""

    def __init__(self, peer: State) -> None:
        self._peer = peer
        self._reports = Budget(REPORTS_RATE, REPORTS_BURST)

    def joined(self, session: Session) -> None:
        """A peer has said its ID."""
        link, name = session.link, session.name
        if link is not None and link.configured_id not in ("", name):
            advice = "correct the ID or the address in this peer's configuration file"
            self._peer.emit(facts.NeighbourMisnamed(link.name, name, link.configured_id, advice))

    def heard(self, session: Session) -> None:
        """A peer has sent a heartbeat: compare its ID with the others, once."""
        seconds = COMPARED_HEARTBEATS * self._peer.settings.heartbeat_seconds
        if session.is_compared or self._peer.now < session.since + seconds:
            return
        peers = self._peer.peers()
        for each in peers:
            each.is_compared = each.is_compared or each.node == session.node
        if session.name == self._peer.settings.name:
            self._tell(session, "this peer")
        for other in peers:
            if (
                other.name == session.name
                and other.node != session.node
                and other.heard_at > session.since
                and other.since <= session.since
            ):
                other.is_compared = True
                self._tell(session, other.place)
                return

    def _tell(self, session: Session, other: str) -> None:
        if self._reports.spend(self._peer.now):
            advice = "start one of them with another ID"
            self._peer.emit(facts.SameId(session.name, f"{other} and {session.place}", advice))
