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
from collections.abc import Callable, Iterator

import msgspec

from nonsuch.chain.orphans import Awaiting, OrphanLimits
from nonsuch.chain.tree import BlockTree, Change, Entry, Reorged
from nonsuch.core import BaseCore
from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import ROOT, Block
from nonsuch.networks.gossip.propagation import Peer
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.networks.gossip.third_party import GREETED_SECONDS, PUBLISHED_SECONDS, MixedRelay
from nonsuch.node import LOCAL, STRANGER

UNSURE_BLOCKS = 3
"""A peer that has sent fewer blocks, all of them new, may still run this program."""

CONFIRMED_BLOCKS = 6
"""Confirmations after which a block counts as final. Users of Bitcoin also wait for six."""

PUBLISHED_HASH_RATE = 400_000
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

ADOPTED_BLOCKS, REPLACING_BLOCKS = 4, 8
"""Known blocks of a branch, at least: before it is accepted if we have no chain, and before it
replaces our chain."""

JOINED_BLOCKS, QUIET_BLOCKS = 64, 12
"""Blocks of others by which their pace is measured, and how many they would find in the quiet time.
The probability that they find none is e^-12."""

LOOK_SECONDS = 1.0
"""Time between two looks at the blocks that wait."""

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
    is_told: bool = False


class Gaps:
    """Watches the tree of one miner, which does not search while `is_paused`.

    It calls `mine` when a pause begins or ends, and `follow` when it has changed the tree.
    """

    def __init__(
        self,
        core: BaseCore,
        tree: BlockTree[Block],
        relay: MixedRelay,
        settings: GossipSettings,
        *,
        mine: Callable[[], None],
        follow: Callable[[list[Change[Block]], Entry[Block] | None, Peer], None],
    ) -> None:
        self._core, self._tree, self._relay, self._settings = core, tree, relay, settings
        self._mine, self._follow = mine, follow
        relay.withholds = self._withholds
        self._work = settings.target.work
        self._adopts = settings.genesis_hash is None
        silent = QUIET_BLOCKS * self._work / PUBLISHED_HASH_RATE
        self._silent_seconds = min(max(silent, GREETED_SECONDS), PUBLISHED_SECONDS)
        self._gap: _Gap | None = None
        self._lead = 0
        self._helped_at = -math.inf
        self._listens = self._was_away = self.is_paused = False
        # The work of each tip and when it came. Pairs would take 48 more bytes for each block.
        self._tips: deque[int] = deque(maxlen=TIPS_MAX)
        self._tips_at: deque[float] = deque(maxlen=TIPS_MAX)
        self._joined: deque[float] = deque(maxlen=JOINED_BLOCKS + 1)
        self._balance = 0

    # What the miner reports.

    def restoring(self, block: Block) -> None:
        """If this block of the store begins a branch that was adopted, adopt it again."""
        tree = self._tree
        known = (tree, (ROOT,), tree.adopted, tree.orphans, tree.evicted)
        if not any(block.parent in each for each in known):
            tree.adopt(block.parent)

    def start(self) -> None:
        """Note that the miner has started."""
        self._ask_later()
        self._was_away = self._listens = True
        self._core.at(self._core.now + LISTENING_SECONDS, self._end_listening)
        self._core.at(self._core.now + self._silent_seconds, self._end_in_silence)

    def _end_listening(self) -> None:
        self._listens = False

    def orphaned(self, block: Block, peer: Peer) -> None:
        """Note a block without a known parent, which may begin or continue a gap."""
        self._look_later()
        if peer.repeats and peer is not self._relay.strangers:
            return
        now, follows_loss = self._core.now, block.parent not in self._tree.orphans
        if self._gap is None and follows_loss:
            self._gap = _Gap(now, None if self._was_away else self._tree.height)
        if (gap := self._gap) is not None:
            gap.blocks += 1 + follows_loss
            gap.latest, gap.at = block.id, now
            gap.senders.add(peer.number)
            self._core.at(now + self._silent_seconds, self._end_in_silence)

    def grown(self, block: Block, peer: Peer, *, is_fresh: bool) -> None:
        """Note that a block has joined the tree. If it `is_fresh`, the peer has just sent it."""
        own, published = peer.number == LOCAL, is_fresh and not peer.repeats
        self._count_work(own=own)
        self._lead += -1 if published else 1
        if not own and not published:
            self._helped_at = self._core.now
        begins = block.parent == ROOT and len(self._tree) == 1 and (own or not self._tree.orphans)
        # While the miner listens, the sender may be a node of our kind that was away too.
        if begins or self._is_closed() or (published and not self._is_listening()):
            self._end()

    def known(self, peer: Peer) -> None:
        """Note a known block. If it comes from a third-party miner, a relayed copy was faster."""
        # After a start, it may be the first echo of a node of our kind that was away too.
        if not peer.repeats and not self._was_away:
            self._end()

    def joined(self, tip: Block) -> None:
        """Note that the beginning of an adopted branch has come."""
        self._recount()
        self._core.emit(facts.BeginningFound(tip.id.hex(), self._tree.height))

    # Withholding and pausing.

    def _is_closed(self) -> bool:
        """Whether there was a gap, and our chain now has their branch or is longer."""
        gap, tree = self._gap, self._tree
        if gap is None:
            return False
        is_longer = gap.height is not None and tree.height > gap.height + gap.blocks
        return gap.latest in tree or is_longer

    def _end(self) -> None:
        self._was_away, self._gap = False, None
        self._core.cancel(self._end_in_silence)

    def _end_in_silence(self) -> None:
        self._end()
        self._relay.release()

    def _withholds(self, peer: Peer) -> bool:
        """Whether this peer, which does not repeat, must not get our blocks now."""
        if self._was_away or self._gap is None:
            return self._was_away
        # Without calls, nodes of our kind know each other only after some blocks. Before that, an
        # attacker could make them all keep their blocks from each other.
        is_published = self._settings.calls or peer.fresh >= UNSURE_BLOCKS
        return is_published or not self._gap.senders.isdisjoint((peer.number, STRANGER))

    def settle(self) -> None:
        """Pause or continue the search, if that has changed."""
        gap, gives_way = self._gap, self._gives_way()
        is_paused = (gives_way or self._is_listening()) and bool(self._relay.others())
        if is_paused != self.is_paused:
            self.is_paused = is_paused
            self._mine()
        if is_paused and gives_way and self._settings.mines and gap and not gap.is_told:
            gap.is_told = True
            reason = "other miners build on a block that this one has missed"
            self._core.emit(facts.MiningPaused(reason))

    def _is_listening(self) -> bool:
        """Whether the miner pauses because it has just started, with a chain that may be old."""
        return self._listens and self._was_away and self._tree.tip is not None

    def _gives_way(self) -> bool:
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

    def _count_work(self, *, own: bool) -> None:
        """Note that a block of ours, or of another miner, has joined the tree."""
        assert self._tree.tip is not None
        chainwork = self._tree.tip.chainwork
        if not self._tips or self._tips[-1] != chainwork:
            self._tips.append(chainwork)
            self._tips_at.append(self._core.now)
        if not own:
            self._balance += self._work
            self._joined.append(self._core.now)
        elif not self._was_away:
            self._balance -= self._work

    def _recount(self) -> None:
        """Note that a branch was adopted, or has got its beginning: its work is not growth."""
        self._tips.clear()
        self._tips_at.clear()

    def _look_later(self) -> None:
        if self._core.planned_at(self._look) == math.inf:
            self._core.at(self._core.now + LOOK_SECONDS, self._look)

    def _look(self) -> None:
        """Forget blocks that have waited too long, and accept a branch if that is due."""
        orphans = self._tree.orphans
        orphans.expire(self._core.now)
        if orphans:
            self._look_later()
        for parent in orphans.missing(len(orphans)):
            if self._adopts and (branch := orphans.awaiting(parent)) and self._is_due(branch):
                self._adopt(parent)
                return

    def _growth(self, since: float) -> int:
        """The work that was added to our chain since then."""
        if self._tree.tip is None or not self._tips:
            return 0
        earlier = bisect_right(self._tips_at, since)
        before = self._tips[earlier - 1] if earlier else self._tips[0] - self._work
        return self._tree.tip.chainwork - before

    def _is_due(self, branch: Awaiting) -> bool:
        """Whether the four rules for an adoption hold."""
        now = self._core.now
        # If blocks come fast, the first ones of the branch were evicted meanwhile.
        since = min(branch.since, self._gap.since if self._gap else math.inf)
        quiet_since, pace = since, 0.0
        if len(self._joined) > 1:
            pace = (self._joined[-1] - self._joined[0]) / (len(self._joined) - 1)
        if self._joined:
            quiet_since = self._joined[-1]
        enough = ADOPTED_BLOCKS if self._tree.tip is None else REPLACING_BLOCKS
        return (
            branch.blocks >= enough
            and now >= since + ADOPTED_SECONDS
            and branch.work > self._growth(branch.since)
            and now >= quiet_since + max(ADOPTED_SECONDS, QUIET_BLOCKS * pace)
            and self._balance + branch.work > 0
        )

    def _adopt(self, parent: bytes) -> None:
        """Accept a branch without its beginning."""
        before = self._tree.tip
        changes = self._tree.adopt(parent)
        tip = self._tree.tip
        assert tip is not None
        self._ask_later()
        self._core.emit(facts.BeginningMissing(parent.hex(), len(changes), tip.block.id.hex()))
        if self._gap is not None:
            self._gap.height = None  # If the gap remains, its height means nothing now.
        self._follow(changes, before, self._relay.strangers)
        self._recount()

    def _ask_later(self) -> bool:
        """Plan to ask for the beginning of our chain. Returns whether it is missing."""
        tree = self._tree
        lacks = tree.tip is not None and tree.best(tree.lowest).block.parent != ROOT
        if lacks:
            self._core.at(self._core.now + QUESTION_SECONDS, self._ask)
        else:
            self._core.cancel(self._ask)
        return lacks

    def _ask(self) -> None:
        if self._ask_later():
            self._relay.ask_for_beginning()

    def replaced(self, change: Reorged[Block], is_own: Callable[[Block], bool]) -> Iterator[Block]:
        """The blocks that have left the chain, tip first, but not those of a missing beginning.

        That has the same blocks as our old chain up to an unknown point. If a block is uncertain,
        its payload is mined again: better twice than not at all.
        """
        is_adopted = change.connected and change.connected[0].parent in self._tree.adopted
        others = 0
        for block in change.disconnected:
            others += not is_own(block)
            if is_adopted and others == CONFIRMED_BLOCKS:
                return
            yield block
