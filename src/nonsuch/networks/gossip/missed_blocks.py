"""What a miner does if it may have missed blocks of third-party miners (`third_party.py`).

They send each block once, and answer no questions, so only their own blocks show where they are. If
one of these is lost, all later ones lack a known parent: there is a *gap*. The same happens to a
miner that starts after the genesis. The miner then withholds its blocks, pauses, and finally adopts
their branch. If all peers run this program, nothing is withheld and the miner never pauses.

**Withholding.** A block that does not become the tip of a third-party miner ends its search until
the next block. If all third-party miners get it, no next block comes. So they get no blocks of
ours:

* **After a start.** They may have found any number of blocks while this miner was away. This ends
  when a block of theirs joins our tree, or when they are silent for so long that none is searching.
* **During a gap.** This ends in the same ways, or when their branch is adopted. If this miner was
  not away, probably one block was lost. Then it also ends when our chain is longer than theirs with
  that block.

**Pausing.** Our chain must not replace a long run of their blocks. So the miner pauses its search
if the gap began while it was away, or if their branch has `CONFIRMED_BLOCKS` blocks. This lets the
rules for adoption hold, however fast the miner is. It also pauses for a moment after its start, so
that other nodes of our kind can send what it has missed.

**Adoption.** The miner must not mine a branch of its own, or nothing, for ever. So it accepts a
branch without its beginning (`BlockTree.adopt`) if all of this holds:

1. Its first known block came at least `ADOPTED_SECONDS` ago, and others have followed.
2. Since then it has grown by more work than our chain.
3. In this time no other miner has built on our chain. If the blocks of others are rare, this takes
   longer: `QUIET_BLOCKS` times as long as they need for a block on average.
4. The others have shown more work than we have done since our start, on our chain and on theirs.
   What we mine before we know where they are does not count.
5. A third-party miner has sent orphans in this time, or a node of our kind has its tip there.
6. We are not fetching a chain, which may have the branch's beginning. If no block of it joins our
   tree, it is only a claim, and prolongs the third rule by at most `CLAIMED_SECONDS`.

**Attacks.** An attacker can open a gap with blocks on a parent that does not exist. Nodes of our
kind still get all blocks, and each block of another miner on our chain ends a pause. If several of
ours mine, all would pause together and adopt the attacker's branch. So those that were not away
pause only if third-party miners have made most of the blocks since their start.

The blocks of such a branch may be old ones, which an attacker has kept secret, on a
parent that does not exist. While any honest miner reaches us, its blocks join our chain, and the
third rule holds the attacker off: honest miners find no block in this time with a probability of
0.000006. If the attacker is the only other miner, the fourth rule needs more work from it than from
us. Nodes that run this program send each other missing blocks within seconds, long before the first
rule holds. `tests/scenarios/gossip_attacks.py` measures what such attacks gain.
"""

from __future__ import annotations

import math
from bisect import bisect_right
from collections import deque
from collections.abc import Callable, Container

import msgspec

from nonsuch.chain.orphans import Awaiting, OrphanLimits
from nonsuch.chain.tree import Change, Reorged
from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import ROOT, GossipBlock
from nonsuch.networks.gossip.peers import Peer
from nonsuch.networks.gossip.third_party import ABSENT_SECONDS, GREETED_SECONDS, ThirdPartyMiners
from nonsuch.node import LOCAL, STRANGER

UNSURE_BLOCKS = 3
"""A peer that has sent fewer blocks, all of them new, may still run this program."""

CONFIRMED_BLOCKS = 6
"""Confirmations after which a block counts as final. Users of Bitcoin also wait for six."""

SLOW_HASH_RATE = 400_000
"""Hashes a second of a slow miner in Python. It is silent if it has not sent a block in the time
for `QUIET_BLOCKS`: about a minute with the homework's target."""

LISTENING_SECONDS = 5.0
"""The pause after a start. We connect to other Nonsuch miners after one second, and they know us by
our echoes after four."""

PAUSE_SECONDS_MAX, HELPED_SECONDS = 600.0, 60.0
"""Longest pause for one gap, and the same after a start if another of ours does not pause: while
that one builds on our chain, no branch is adopted."""

LEAD_BLOCKS = 32
"""If our only miner has made this many more blocks than the third-party ones, it does not pause:
they would need too long to do as much work, which an adoption requires."""

ADOPTED_SECONDS = 30.0
"""Time after the first block of a branch until it can be accepted without its beginning."""

CLAIMED_SECONDS = 60.0
"""Longest delay of an adoption by claims: twice the wait of an honest peer behind a liar."""

ADOPTED_BLOCKS, REPLACING_BLOCKS = 4, 8
"""Known blocks of a branch, at least: before it is accepted if we have no chain, and before it
replaces our chain."""

JOINED_BLOCKS, QUIET_BLOCKS = 64, 12
"""Blocks of others by which their pace is measured, and how many they would find in the quiet time.
The probability that they find none is e^-12."""

REVIEW_SECONDS = 1.0
"""Time between two reviews of the blocks that wait."""

TIPS_MAX = 1024
"""Tips of our chain that are remembered, to know how it has grown."""

ORPHANS = OrphanLimits(seconds=3600.0)
"""Blocks without a known parent wait for an hour: their branch may be adopted."""

QUESTION_SECONDS = 10.0
"""Time between two questions for the missing beginning of our chain."""


class _Gap(msgspec.Struct):
    """A branch of third-party miners that lacks a block. `blocks` includes the lost ones.

    It forks at `height` or below; None if the miner was away. Its `latest` block came at `at`.
    """

    since: float
    height: int | None
    blocks: int = 0
    latest: bytes = b""
    at: float = 0.0
    senders: set[int] = set()


class GapWatcher:
    """Watches the tree of one miner, which does not search while `is_paused`.

    It calls `restart_search` when a pause begins or ends, and `on_changes` after an adoption.
    """

    def __init__(
        self,
        third_party: ThirdPartyMiners,
        restart_search: Callable[[], None],
        on_changes: Callable[[list[Change[GossipBlock]], Peer], None],
    ) -> None:
        self._third_party, self._settings = third_party, third_party.propagation.settings
        self._propagation = propagation = third_party.propagation
        self._core, self._tree = propagation.core, propagation.tree
        self._restart_search, self._on_changes = restart_search, on_changes
        third_party.withholds = self._must_withhold_from
        self._work = self._settings.target.work
        self._adopts = self._settings.genesis_hash is None
        silent = QUIET_BLOCKS * self._work / SLOW_HASH_RATE
        self._silent_seconds = min(max(silent, GREETED_SECONDS), ABSENT_SECONDS)
        self._gap: _Gap | None = None
        self._lead = 0
        self._helped_at = -math.inf
        self._orphan_at = [-math.inf, -math.inf]  # The latest of a peer, and of a stranger.
        self._listens = self._was_away = self.is_paused = self._is_pause_reported = False
        # The work of each tip and when it came. Pairs would take 48 more bytes for each block.
        self._tips: deque[int] = deque(maxlen=TIPS_MAX)
        self._tips_at: deque[float] = deque(maxlen=TIPS_MAX)
        self._foreign_at: deque[float] = deque(maxlen=JOINED_BLOCKS + 1)  # Times of others' blocks.
        self._work_balance = 0

    # What the miner reports.

    def readopt_branch(self, block: GossipBlock) -> None:
        """If this block of the store begins a branch that was adopted, adopt it again."""
        tree = self._tree
        id_sets = (tree, (ROOT,), tree.adopted, tree.orphans, tree.evicted)
        if not any(block.parent in ids for ids in id_sets):
            tree.adopt(block.parent)

    def start(self) -> None:
        """Note that the miner has started."""
        self._schedule_gap_request()
        self._was_away = self._listens = True
        self._core.at(self._core.now + LISTENING_SECONDS, self._end_startup_pause)
        self._core.at(self._core.now + self._silent_seconds, self._on_gap_timeout)

    def _end_startup_pause(self) -> None:
        self._listens = False

    def on_orphan(self, block: GossipBlock, peer: Peer) -> None:
        """Note a block without a known parent, which may begin or continue a gap."""
        self._schedule_review()
        if not peer.may_be_third_party:
            return
        now, follows_loss = self._core.now, block.parent not in self._tree.orphans
        self._orphan_at[peer is self._propagation.strangers] = now
        if self._gap is None and follows_loss:
            self._gap = _Gap(now, None if self._was_away else self._tree.height)
        if (gap := self._gap) is not None:
            gap.blocks += 1 + follows_loss
            gap.latest, gap.at = block.id, now
            gap.senders.add(peer.number)
            self._core.at(now + self._silent_seconds, self._on_gap_timeout)

    def on_block_mined(self) -> None:
        """Count our work. A miner with a strategy adds the block to the tree later, or never."""
        self._lead += 1
        if not self._was_away:
            self._work_balance -= self._work

    def on_block_added(self, block: GossipBlock, peer: Peer, *, is_fresh: bool) -> None:
        """Note that a block has joined the tree. If it `is_fresh`, the peer has just sent it."""
        own, third_party = peer.number == LOCAL, is_fresh and not peer.state.repeats
        self._count_block_work(own=own)
        if third_party:
            self._lead -= 1
        elif not own:
            self._lead += 1
            self._helped_at = self._core.now
        begins = block.parent == ROOT and len(self._tree) == 1 and (own or not self._tree.orphans)
        # While the miner listens, the sender may be a node of our kind that was away too.
        if begins or self._is_gap_closed() or (third_party and not self._is_in_startup_pause()):
            self._end_gap()

    def on_known_block(self, peer: Peer) -> None:
        """Note a known block. If it comes from a third-party miner, a forwarded copy was faster."""
        # After a start, it may be the first echo of a node of our kind that was away too.
        if not peer.state.repeats and not self._was_away:
            self._end_gap()

    def on_beginning_found(self, tip: GossipBlock) -> None:
        """Note that the beginning of an adopted branch has come."""
        self._forget_chain_growth()
        self._core.emit(facts.BeginningFound(tip.id.hex(), self._tree.height))

    # Withholding and pausing.

    def _is_gap_closed(self) -> bool:
        """Whether there was a gap, and our chain now has their branch or is longer."""
        gap, tree = self._gap, self._tree
        if gap is None:
            return False
        is_longer = gap.height is not None and tree.height > gap.height + gap.blocks
        return gap.latest in tree or is_longer

    def _end_gap(self) -> None:
        self._was_away, self._gap = False, None
        self._core.cancel(self._on_gap_timeout)

    def _on_gap_timeout(self) -> None:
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

    def settle(self) -> None:
        """Pause or continue the search, if that has changed."""
        gives_way = self._must_pause_for_gap()
        is_paused = (gives_way or self._is_in_startup_pause()) and bool(self._third_party.miners())
        if is_paused != self.is_paused:
            self.is_paused = is_paused
            self._restart_search()
        if is_paused and gives_way and self._settings.mines and not self._is_pause_reported:
            self._is_pause_reported = True
            reason = "other miners build on a block that this one has missed"
            self._core.emit(facts.MiningPaused(reason))
        elif self._is_pause_reported and not is_paused:
            self._is_pause_reported = False
            self._core.emit(facts.MiningContinues(self._tree.height))

    def _is_in_startup_pause(self) -> bool:
        """Whether the miner pauses because it has just started, with a chain that may be old."""
        return self._listens and self._was_away and self._tree.tip is not None

    def _must_pause_for_gap(self) -> bool:
        """Whether the miner pauses because the branch of third-party miners is to be adopted."""
        gap = self._gap
        if gap is None or self._tree.tip is None or not self._adopts:
            return False
        if self._helped_at >= gap.at or self._core.now >= gap.since + PAUSE_SECONDS_MAX:
            return False
        if gap.height is None:
            return self._helped_at < gap.since + HELPED_SECONDS
        allowed = LEAD_BLOCKS if self._helped_at == -math.inf else 0
        # Blocks that were evicted may be sent again, so only those that still wait count as work.
        lead = self._lead - min(gap.blocks, len(self._tree.orphans))
        return gap.blocks >= CONFIRMED_BLOCKS and lead < allowed

    # Adoption.

    def _count_block_work(self, *, own: bool) -> None:
        assert self._tree.tip is not None
        chainwork = self._tree.tip.chainwork
        if not self._tips or self._tips[-1] != chainwork:
            self._tips.append(chainwork)
            self._tips_at.append(self._core.now)
        if not own:
            self._work_balance += self._work
            self._foreign_at.append(self._core.now)

    def _forget_chain_growth(self) -> None:
        """Note that a branch was adopted, or has got its beginning: its work is not growth."""
        self._tips.clear()
        self._tips_at.clear()

    def _schedule_review(self) -> None:
        if self._core.planned_at(self._review_orphans) == math.inf:
            self._core.at(self._core.now + REVIEW_SECONDS, self._review_orphans)

    def _review_orphans(self) -> None:
        """Forget blocks that have waited too long, and accept a branch if that is due."""
        orphans = self._tree.orphans
        orphans.expire(self._core.now)
        if orphans:
            self._schedule_review()
        for parent in orphans.missing(len(orphans)):
            branch = orphans.awaiting(parent) if self._adopts else None
            if branch and self._may_adopt(branch) and self._is_in_use(parent, branch):
                self._adopt_branch(parent)
                return

    def _work_added_since(self, since: float) -> int:
        if self._tree.tip is None or not self._tips:
            return 0
        earlier = bisect_right(self._tips_at, since)
        before = self._tips[earlier - 1] if earlier else self._tips[0] - self._work
        return self._tree.tip.chainwork - before

    def _may_adopt(self, branch: Awaiting) -> bool:
        """Whether the rules for an adoption hold, except the fifth."""
        now = self._core.now
        # If blocks come fast, the first ones of the branch were evicted meanwhile.
        since = min(branch.since, self._gap.since if self._gap else math.inf)
        times = self._foreign_at or [since]
        pace = (times[-1] - times[0]) / max(1, len(times) - 1)
        enough = ADOPTED_BLOCKS if self._tree.tip is None else REPLACING_BLOCKS
        quiet_until = times[-1] + max(ADOPTED_SECONDS, QUIET_BLOCKS * pace)
        if any(peer.state.is_ahead for peer in self._propagation.peers.values()):
            quiet_until = max(quiet_until, since + ADOPTED_SECONDS) + CLAIMED_SECONDS
        return (
            branch.blocks >= enough
            and now >= since + ADOPTED_SECONDS
            and branch.work > self._work_added_since(branch.since)
            and now >= quiet_until
            and self._work_balance + branch.work > 0
        )

    def _is_in_use(self, parent: bytes, branch: Awaiting) -> bool:
        """Otherwise a node of our kind has left it. A stranger that then asks is such a node."""
        of_peer, of_stranger = self._orphan_at
        has_asked = of_stranger < self._propagation.requested_at
        if of_peer >= branch.since or (of_stranger >= branch.since and not has_asked):
            return True
        peers = self._propagation.repeating_peers()
        return any(self._tree.orphans.missing_ancestor(peer.last_sent) == parent for peer in peers)

    def _adopt_branch(self, parent: bytes) -> None:
        changes = self._tree.adopt(parent)
        tip = self._tree.tip
        assert tip is not None
        self._schedule_gap_request()
        self._core.emit(facts.BeginningMissing(parent.hex(), len(changes), tip.block.id.hex()))
        if self._gap is not None:
            self._gap.height = None  # If the gap remains, its height means nothing now.
        self._on_changes(changes, self._propagation.strangers)
        self._forget_chain_growth()

    def _schedule_gap_request(self) -> bool:
        """Plan to ask for the beginning of our chain. Returns whether it is missing."""
        lacks = not self._propagation.has_whole_chain
        if lacks:
            self._core.at(self._core.now + QUESTION_SECONDS, self._ask_for_chain_start)
        else:
            self._core.cancel(self._ask_for_chain_start)
        return lacks

    def _ask_for_chain_start(self) -> None:
        if self._schedule_gap_request():
            self._propagation.ask_for_beginning()

    def blocks_left(self, change: Reorged[GossipBlock], own: Container[bytes]) -> list[GossipBlock]:
        """The blocks that have left the chain, tip first, but not those of a missing beginning.

        That has the same blocks as our old chain up to an unknown point. If a block is uncertain,
        its payload is mined again: better twice than not at all.
        """
        is_adopted = change.connected and change.connected[0].parent in self._tree.adopted
        others = 0
        for index, block in enumerate(change.disconnected):
            others += block.id not in own
            if is_adopted and others == CONFIRMED_BLOCKS:
                return [*change.disconnected[:index]]
        return [*change.disconnected]
