"""The picture of gossip miners: that of a chain, with its first block and its liars."""

from __future__ import annotations

from typing import ClassVar

from nonsuch.networks.gossip import facts
from nonsuch.web.observations import Observation
from nonsuch.web.pictures.chain import ChainPart
from nonsuch.web.pictures.event_sentences import general


class GossipPart(ChainPart):
    """The tables of gossip miners."""

    reported = (facts,)
    nouns: ClassVar = {"gossip": "node"}

    def _on_genesis_seen(self, now: Observation, fact: facts.GenesisSeen) -> None:
        self._move_tip(now, fact.block, 0)

    def _on_peer_misbehaves(self, now: Observation, fact: facts.PeerMisbehaves) -> None:
        sender = self._board.named(fact.peer) or fact.peer
        after = f" was sent an invalid message by {sender}: {fact.reason}."
        self._board.notify_of(now, after, "bad", cause=f"{sender}: {general(fact.reason)}")
        self._board.notify_caught(now, sender, "the other nodes refuse its blocks")
