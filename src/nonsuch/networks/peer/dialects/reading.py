"""Neighbours are read before they see a longer chain of this peer.

A published peer asks for our chain with a heartbeat, replaces its own if ours is longer, and
forgets what was in it. So this peer first reads the chains of all neighbours that are not known to
have its last block; what only they have waits here then. Meanwhile the heartbeat has no answer, for
a second at most. Our own peers lose nothing when they replace a chain, so they are not read again.
"""

from __future__ import annotations

import math
from collections.abc import Iterable

from nonsuch.networks.peer.dialects.messages import Block
from nonsuch.networks.peer.links import BasePeer, Session

WAIT_SECONDS = 1.0
"""The longest time for which a heartbeat waits: much longer than one question and its answer."""


class Reading:
    """Which neighbours are being read, by address, and which callers wait for that."""

    def __init__(self, peer: BasePeer) -> None:
        self._peer = peer
        self._unread: dict[str, None] = {}
        self._callers: dict[int, Session] = {}

    def begin(self, tip: Block, *, is_new: bool) -> list[Session]:
        """Begin to read the neighbours that may have another last block than `tip`.

        Returns those that must be asked. For a new caller, lost neighbours are called at once: the
        caller may be one of them.
        """
        peer = self._peer
        behind = [
            each for each in peer.peers() if each.link and not each.nonsuch and each.tip != tip
        ]
        lost = [link for link in peer.links.values() if is_new and not link.peer]
        for link in lost:
            if peer.planned_at(link.dial) < math.inf:
                link.dial()
        self._unread.update(dict.fromkeys(each.place for each in behind))
        self._unread.update(dict.fromkeys(link.name for link in lost))
        return behind

    def is_unread(self, session: Session) -> bool:
        """Whether a neighbour must still show its chain."""
        return session.place in self._unread

    def shown(self, session: Session, tip: Block) -> None:
        """A neighbour has shown its chain, with this last block."""
        session.tip = tip
        self.lost(session.place)

    def lost(self, address: str) -> None:
        """A neighbour cannot be read, or need not be."""
        self._unread.pop(address, None)

    # Callers.

    def postpone(self, session: Session) -> bool:
        """Let a caller's heartbeat wait, unless all neighbours are read."""
        if self._unread:
            self._callers[session.number] = session
            if self._peer.planned_at(self._give_up) == math.inf:
                self._peer.at(self._peer.now + WAIT_SECONDS, self._give_up)
        return bool(self._unread)

    def _give_up(self) -> None:
        self._unread.clear()

    def release(self, session: Session) -> bool:
        """Whether this caller's heartbeat waits. It must be answered now."""
        return self._callers.pop(session.number, None) is not None

    def take_ready(self) -> Iterable[Session]:
        """The callers whose heartbeats can be answered now."""
        if self._unread:
            return ()
        self._peer.cancel(self._give_up)
        ready, self._callers = self._callers, {}
        return ready.values()
