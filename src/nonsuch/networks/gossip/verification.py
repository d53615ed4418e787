"""Checks a gossip miner's store: as a restart does, and also the sizes, which the wire checks.

A block may come before its parent, since a miner can adopt a branch without its beginning
(`missed_blocks.py`). But in the end each branch must reach a genesis: otherwise a store from which
blocks were removed would pass.
"""

from __future__ import annotations

from nonsuch.chain.validation import InvalidBlock, WrongParent
from nonsuch.chain.verification import BrokenRule, StoredChain, ValidChain, Verifier
from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.gossip.messages import ROOT, Announcement, GossipBlock, decode_record
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.networks.gossip.wire import GossipWire


class _VerifyingMiner(Miner):
    """It never starts, but builds the same tree as the miner that wrote the store."""

    def verify(self, stored: StoredChain) -> ValidChain | BrokenRule:
        wire, earlier = GossipWire(), dict[bytes, GossipBlock]()
        for record in stored.records:
            assert isinstance(record, Announcement)
            try:
                wire.feed(wire.encode(record))
                self._restore_block(record, earlier)
            except (InvalidBlock, RemoteProtocolError) as error:
                block = GossipBlock.of(record, self._work)
                return self._broken_rule(block, getattr(error, "rule", "size"), str(error))
        return self._best_chain()

    def _best_chain(self) -> ValidChain | BrokenRule:
        tree, tip = self.tree, self.tree.tip
        if tip is None:
            return ValidChain()
        if detached := [first.block for first in tree.geneses if first.height]:
            reason = "its parent is missing; the miner may have missed blocks of third-party miners"
            return self._broken_rule(detached[0], WrongParent.rule, reason)
        return ValidChain(tip.height, tip.block.id.hex(), tip.chainwork, len(tree) - tip.height - 1)

    def _broken_rule(self, block: GossipBlock, rule: str, reason: str) -> BrokenRule:
        parent = self.tree.entry(block.parent)
        height = parent.height + 1 if parent else 0 if block.parent == ROOT else None
        return BrokenRule(height, block.id.hex(), rule, reason)


def _verify(stored: StoredChain) -> ValidChain | BrokenRule:
    return _VerifyingMiner(GossipSettings(**stored.options)).verify(stored)  # type: ignore[arg-type]


VERIFIER = Verifier(_verify, decode_record, ("target", "genesis_hash"), ("work", "genesis"))
