"""The picture of peers: that of a chain, with their neighbours and transactions."""

from __future__ import annotations

from nonsuch.networks.peer import facts
from nonsuch.web.observations import Observation
from nonsuch.web.pictures.chain import ChainPart
from nonsuch.web.pictures.sentences import general


class PeerPart(ChainPart):
    """The tables of peers."""

    reported = (facts,)

    def _transaction_accepted(self, now: Observation, fact: facts.TransactionAccepted) -> None:
        self._came(now, fact.peer, "message")

    def _neighbour_reached(self, now: Observation, fact: facts.NeighbourReached) -> None:
        if fact.attempts > 1:
            self._board.tell_of(now, " connected to a neighbour, after some attempts.")

    def _is_alone(self, now: Observation) -> bool:
        """Whether the node is cut off. Then it loses all neighbours, which is told once."""
        row = self._board.nodes.get(now.node)
        if row is None or not row.cut:
            return False
        after = " has lost its neighbours, because it is cut off."
        self._board.tell_of(now, after, "bad", cause="cut")
        return True

    def _neighbour_lost(self, now: Observation, fact: facts.NeighbourLost) -> None:
        if self._is_alone(now):
            return
        # In a controlled network, a neighbour has a different address for each node.
        neighbour = self._board.named(fact.address) or "a neighbour"
        self._board.tell_of(now, f" lost {neighbour}: {fact.why}.", "bad")

    def _clocks_differ(self, now: Observation, fact: facts.ClocksDiffer) -> None:
        found = f" compared its clock with others ({fact.peer})"
        self._board.tell_of(now, f"{found}: {fact.advice}.", "bad", cause=fact.peer)

    def _peer_joined(self, now: Observation, fact: facts.PeerJoined) -> None:
        if fact.name in self._board.nodes.rows:
            self._board.learn_address(fact.name, fact.address)
        name = fact.name or f"A peer at {fact.address}"
        reporter = self._board.about.row.reporter
        after = f" connected to {reporter}." if reporter else " found a neighbour."
        self._board.tell_of(now, after, of=name)

    def _peer_dropped(self, now: Observation, fact: facts.PeerDropped) -> None:
        if self._is_alone(now):
            return
        whose = self._board.named(fact.address) or "a neighbour"
        after = f" closed the connection of {whose}: {fact.reason}."
        self._refused(now, whose, after, fact.reason)

    def _chain_refused(self, now: Observation, fact: facts.ChainRefused) -> None:
        whose = self._board.named(fact.peer) or fact.peer
        after = f" refused the chain of {whose}: {fact.reason}."
        self._refused(now, whose, after, fact.reason)

    def _refused(self, now: Observation, whose: str, after: str, reason: str) -> None:
        self._board.tell_of(now, after, "bad", cause=f"{whose}: {general(reason)}")
        self._board.tell_caught(now, whose, "the other peers refuse its blocks")
