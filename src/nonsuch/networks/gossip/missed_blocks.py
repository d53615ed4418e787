"""What a miner does if it may have missed blocks of third-party miners (`third_party.py`).

They send each block once, and answer no questions, so only their own blocks show where they are. If
one of these is lost, all later ones lack a known parent: there is a *gap*. The same happens to a
miner that starts after the genesis. If all peers run this program, there is no gap.

**A branch without its beginning counts with the work that it has shown, and no more.** The tree
accepts it like a branch with another genesis (`BlockTree.adopt`). So a miner without a chain soon
joins it, and an attacker gains nothing from a parent that does not exist. A miner with a chain may
stay apart from third-party miners, and then reports that.

**Withholding.** A block that does not become the tip of a third-party miner ends its search until
the next block. If all third-party miners get it, no next block comes. So they get no blocks of
ours:

* **After a start.** They may have found any number of blocks while this miner was away. This ends
  when a block of theirs fits our chain, or when they are silent for so long that none is searching.
* **During a gap.** This ends in the same ways, or when their branch becomes our chain. If this
  miner was not away, probably one block was lost. Then it also ends when our chain is longer than
  theirs with that block, unless it would replace `CONFIRMED_BLOCKS` of theirs.

After its start, the miner listens for a moment, so that nodes of our kind can send what it has
missed. Meanwhile it adopts no branch of third-party miners, and does not mine on its old chain.
"""

from __future__ import annotations

import math
from collections.abc import Callable

import msgspec

from nonsuch.chain.orphans import OrphanLimits
from nonsuch.chain.tree import Change, Entry
from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import ROOT, GossipBlock
from nonsuch.networks.gossip.peers import Peer
from nonsuch.networks.gossip.third_party import ABSENT_SECONDS, GREETED_SECONDS, ThirdPartyMiners
from nonsuch.node import LOCAL, STRANGER

UNSURE_BLOCKS = 3
"""A peer that has sent fewer blocks, all of them new, may still run this program."""

CONFIRMED_BLOCKS = 6
"""Confirmations after which a block counts as final. Users of Bitcoin also wait for six."""

SLOW_HASH_RATE, QUIET_BLOCKS = 400_000, 12
"""Hashes a second of a slow miner in Python. It is silent if it has not sent a block in the time
for this many: about a minute with the homework's target. By chance, that happens once in e^12."""

LISTENING_SECONDS = 5.0
"""The pause after a start. We connect to other Nonsuch miners after one second, and they know us by
our echoes after four."""

ORPHANS = OrphanLimits(seconds=3600.0)
"""Blocks without a known parent wait for an hour: their branch may be adopted."""

ADOPTED_BLOCKS = 4
"""A shorter branch is not adopted. Otherwise stray blocks would become the chain of a new network,
whose miners still wait for the genesis."""

WAITING_BLOCKS_MAX = ORPHANS.per_source // 2
"""A branch of this length is adopted even as a side branch, before its first blocks are evicted."""

QUESTION_SECONDS = 10.0
"""Time between two questions for the missing beginning of our chain."""


class _Gap(msgspec.Struct):
    """A branch of third-party miners that lacks a block. `blocks` includes the lost ones.

    It forks at `height` or below; None if that is unknown. `latest` is its last block.
    """

    height: int | None
    blocks: int = 0
    latest: bytes = b""
    senders: set[int] = set()
    is_reported: bool = False


class GapWatcher:
    """Watches the tree of one miner. It calls `on_changes` after an adoption."""

    def __init__(
        self,
        third_party: ThirdPartyMiners,
        on_changes: Callable[[list[Change[GossipBlock]], Peer], None],
    ) -> None:
        self._third_party, self._settings = third_party, third_party.propagation.settings
        self._propagation = propagation = third_party.propagation
        self._core, self._tree = propagation.core, propagation.tree
        self._on_changes = on_changes
        third_party.withholds = self._must_withhold_from
        silent = QUIET_BLOCKS * self._settings.target.work / SLOW_HASH_RATE
        self._silent_seconds = min(max(silent, GREETED_SECONDS), ABSENT_SECONDS)
        self._gap: _Gap | None = None
        self._first_parent = ROOT  # The parent of our chain's first block.
        self._listens = self._was_away = False

    # What the miner reports.

    def start(self) -> None:
        """Note that the miner has started."""
        self._was_away = self._listens = True
        self._core.at(self._core.now + LISTENING_SECONDS, self._end_listening)
        self._await_silence()
        self._note_beginning()

    def _end_listening(self) -> None:
        self._listens = False
        if self._gap is not None:
            self.adopt_if_due(self._gap.latest)

    def on_orphan(self, block: GossipBlock, peer: Peer) -> None:
        """Note a block without a known parent, which may begin or continue a gap."""
        if not peer.may_be_third_party:
            return
        follows_loss = block.parent not in self._tree.orphans
        if self._gap is None and follows_loss:
            self._gap = _Gap(None if self._was_away else self._tree.height)
        self._extend_gap(block, peer, 1 + follows_loss)

    def on_block_added(self, entry: Entry[GossipBlock], peer: Peer, *, is_fresh: bool) -> None:
        """Note that a block has joined the tree. If it `is_fresh`, the peer has just sent it."""
        self._note_beginning()
        if is_fresh and peer.may_be_third_party and self.is_detached(entry):
            self._gap = self._gap or _Gap(None)
            self._extend_gap(entry.block, peer, 1)
            return
        own = peer.number == LOCAL
        third_party = is_fresh and not (peer.state.repeats or peer.state.takes_requests)
        begins = entry.height == 0 and len(self._tree) == 1 and (own or not self._tree.orphans)
        # While the miner listens, the sender may be a node of our kind that was away too.
        if begins or self._is_gap_closed() or (third_party and not self.is_listening):
            self._end_gap()

    def on_known_block(self, entry: Entry[GossipBlock], peer: Peer) -> None:
        """Note a known block. If it comes from a third-party miner, a forwarded copy was faster."""
        # After a start, it may be the first echo of a node of our kind that was away too.
        if not peer.state.repeats and (self.is_detached(entry) or not self._was_away):
            self.on_block_added(entry, peer, is_fresh=True)

    def is_detached(self, entry: Entry[GossipBlock]) -> bool:
        """Whether its branch and our chain share no block, and one of them lacks its beginning."""
        tree = self._tree
        low = tree.ancestor(entry, min(1, entry.height))
        first = low.parent or low
        return not tree.on_best(first) and bool(first.height or tree.lowest)

    # Gaps and withholding.

    def _extend_gap(self, block: GossipBlock, peer: Peer, count: int) -> None:
        if (gap := self._gap) is not None:
            gap.blocks += count
            gap.latest = block.id
            gap.senders.add(peer.number)
            self._await_silence()
        if not self._listens:
            self.adopt_if_due(block.id)
            self._plan_report()

    def _plan_report(self) -> None:
        """After a long cut, miners of our kind need some seconds to know each other again."""
        gap, core = self._gap, self._core
        is_due = gap is not None and not gap.is_reported and gap.blocks >= CONFIRMED_BLOCKS
        if is_due and core.planned_at(self._report_if_apart) == math.inf:
            core.at(core.now + LISTENING_SECONDS, self._report_if_apart)

    def _report_if_apart(self) -> None:
        gap, may_join = self._gap, self._tree.tip is None and self._settings.genesis_hash is None
        if gap is None or may_join:
            return
        if any(gap.senders & {peer.number, STRANGER} for peer in self._third_party.miners()):
            gap.is_reported = True
            self._core.emit(facts.ApartFromMiners(self._tree.height))

    def _is_gap_closed(self) -> bool:
        """Whether there was a gap, and their branch now fits our chain, or may be replaced."""
        gap, tree = self._gap, self._tree
        if gap is None:
            return False
        if (latest := tree.entry(gap.latest)) is not None and not self.is_detached(latest):
            return True
        is_longer = gap.height is not None and tree.height > gap.height + gap.blocks
        return is_longer and gap.blocks < CONFIRMED_BLOCKS

    def _end_gap(self) -> None:
        self._was_away, self._gap = False, None
        self._core.cancel(self._on_silence)
        self._core.cancel(self._report_if_apart)

    def _await_silence(self) -> None:
        self._core.at(self._core.now + self._silent_seconds, self._on_silence)

    def _on_silence(self) -> None:
        self._end_gap()
        self._third_party.send_withheld()

    def _must_withhold_from(self, peer: Peer) -> bool:
        """Whether this peer, which does not repeat, must not get our blocks now."""
        if self._was_away or self._gap is None:
            return self._was_away
        # Without calls, nodes of our kind know each other only after some blocks. Before that, an
        # attacker could make them all keep their blocks from each other.
        is_third_party = self._settings.calls or peer.fresh_count >= UNSURE_BLOCKS
        return is_third_party or not self._gap.senders.isdisjoint((peer.number, STRANGER))

    @property
    def is_listening(self) -> bool:
        """Whether the miner has just started, with a chain that may be old."""
        return self._listens and self._was_away and self._tree.tip is not None

    # A missing beginning.

    def adopt_if_due(self, orphan_id: bytes) -> None:
        """Add an orphan's branch to the tree if it has more work than our chain, or is long."""
        tree = self._tree
        parent = tree.orphans.missing_ancestor(orphan_id)
        if parent is None or self._settings.genesis_hash is not None:
            return
        branch, work = tree.orphans.awaiting(parent), tree.tip.chainwork if tree.tip else 0
        needed = ADOPTED_BLOCKS if branch and branch.work > work else WAITING_BLOCKS_MAX
        if branch and branch.blocks >= needed:
            self._on_changes(tree.adopt(parent), self._propagation.strangers)

    def _note_beginning(self) -> None:
        """If our chain has another beginning now, third-party miners may not know it."""
        tree = self._tree
        parent = tree.best(tree.lowest).block.parent if tree.tip else ROOT
        if parent == self._first_parent:
            return
        self._first_parent, self._was_away = parent, True
        self._await_silence()
        if tree.tip and parent != ROOT:
            tip = tree.tip.block.id.hex()
            self._core.emit(facts.BeginningMissing(parent.hex(), tree.height, tip))
            self._core.at(self._core.now + QUESTION_SECONDS, self._ask_for_beginning)

    def _ask_for_beginning(self) -> None:
        if self._tree.lowest:
            self._core.at(self._core.now + QUESTION_SECONDS, self._ask_for_beginning)
            self._propagation.ask_for_beginning()
