"""Which blocks are sent to third-party miners, such as students' published homework solutions.

They follow no rule of `propagation.py`. They send each of their own blocks once, to all others.
At every valid block that they receive they end their search, even if they know the block, and they
search again only when their longest branch has changed. So a known block stops such a miner until
another one finds a block. Therefore a peer that does not repeat gets only:

* **Our own new blocks**, unless they may be ahead of us (`missed_blocks.py`). Blocks that they have
  not built on yet go first, and older ones from time to time. These cost little there, since the
  new block begins another search. They replace lost datagrams: these programs cannot ask for a
  missing block, and drop all that follow it. They also show other nodes of our kind that we repeat.
  If their branch gets longer than ours in the meantime, the rest is not sent.
* **An answer**, if they have built on a branch with less work than ours. That work is lost anyway.
* **Our tip**, after each minute without a block of ours, if no third-party miner has sent a block
  for ten minutes. Such a miner may have started, and waits for its first block. If the tip has come
  from a node of our kind, its finder does this, unless no such node is heard any more.

Some of these programs send from a temporary port. So a peer that has never sent anything may be one
of them, and a stranger's block may come from any peer.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from nonsuch.chain.tree import Entry, branch
from nonsuch.networks.gossip.messages import GossipBlock
from nonsuch.networks.gossip.peers import Peer, State
from nonsuch.networks.gossip.propagation import Propagation, fork_height
from nonsuch.node import DEADLINE_SECONDS_MAX, LOCAL
from nonsuch.support.basics.token_buckets import Budget

REMINDED_EVERY, REMINDED_BLOCKS = 4, 64
"""Old blocks go before a block of ours if the chain has grown by four since the last time. At most
64 are sent."""

UNCONFIRMED_BLOCKS = 3
"""Blocks that go before each block of ours, at most, if no third-party miner has built on them."""

UNCONFIRMED_RATE, UNCONFIRMED_BURST = 5.0, 10
"""How often in a second that is done. A third-party miner does not search while they come."""

GREETED_SECONDS = 60.0
ABSENT_SECONDS = 600.0
"""How often a peer that has sent nothing gets our tip, and how long no third-party miner may have
sent a block before that."""

PACE_SECONDS, LAST_PACE_SECONDS = 0.003, 0.008
"""Time between two datagrams to a peer that does not repeat, and before the last one. Datagrams may
overtake each other: a block that comes before its parent is dropped there, and an old one after a
new one ends the search."""

PACED_MAX = 4096
"""Blocks that wait for their time: what a fast miner withholds in a minute. If there are more, the
oldest are left out."""


class _PacedBlock(NamedTuple):
    """A block that waits for its time. It is part of an answer, or leads to a block of ours."""

    peers: list[Peer]
    block: GossipBlock
    is_answer: bool


class ThirdPartyMiners:
    """Sends blocks to those peers of a `propagation` that do not repeat.

    Such a peer gets no block of ours while `withholds`, which `GapWatcher` sets, is true for it.
    `_withheld_from` is the height of the first such block (1 for the genesis), or 0. Only one node
    may answer them: `is_ours_to_answer` is false if a peer of our kind has sent us the tip.
    `payload_block` is our latest block with a payload. `_built` has the last block of each such
    peer whose parent we knew.
    """

    withholds: Callable[[Peer], bool]

    def __init__(self, propagation: Propagation) -> None:
        self.propagation, self._core, self._tree = propagation, propagation.core, propagation.tree
        settings = propagation.settings
        # In a study without echoes, the greetings would wake each miner in vain every minute.
        self._greets = not settings.uniform or settings.echo_seconds <= DEADLINE_SECONDS_MAX
        self._withheld_from = 0
        self._unconfirmed_budget = Budget(UNCONFIRMED_RATE, UNCONFIRMED_BURST)
        self._confirmed = b""
        self._built: dict[Peer, bytes] = {}  # Connections repeat, and other peers never leave.
        self.is_ours_to_answer = True
        self.payload_block: GossipBlock | None = None
        self._is_tip_from_our_kind = False
        self._heard_at = -math.inf
        self._reminders = self._reminded_to = 0
        self._paced: deque[_PacedBlock] = deque(maxlen=PACED_MAX)
        self._last_paced_own: Entry[GossipBlock] | None = None
        self._paced_at = -math.inf

    def start(self) -> None:
        """The first peer is there."""
        if self._greets:
            self.propagation.schedule(GREETED_SECONDS, self._send_tip_to_silent)
        if self._withheld_from:
            self.propagation.schedule(0.0, self.send_withheld)  # The others join at this moment.

    def miners(self) -> list[Peer]:
        """The peers that may be third-party miners."""
        return [peer for peer in self.propagation.peers.values() if not peer.state.repeats]

    def note_sender(self, peer: Peer, block: GossipBlock) -> None:
        """Note how much of our tree a third-party miner has."""
        if peer.state.repeats:
            return
        self._heard_at = self._core.now
        if block.parent in self._tree or block.parent == self._tree.root:
            self._confirmed = self._built[peer] = block.id
            self._drop_if_overtaken(self._tree.entry(block.parent))

    def _drop_if_overtaken(self, their_parent: Entry[GossipBlock] | None) -> None:
        """Drop our waiting blocks if they cannot become the tip of third-party miners any more."""
        own = self._last_paced_own
        if own is not None and their_parent is not None and their_parent.chainwork >= own.chainwork:
            self._paced = deque((paced for paced in self._paced if paced.is_answer), PACED_MAX)
            self._last_paced_own = None

    def forward(self, entry: Entry[GossipBlock], sender: Peer) -> None:
        """Send a new block to third-party miners, but only if it is our own."""
        if entry is self._tree.tip:
            self._is_tip_from_our_kind = sender.state.repeats
            self.is_ours_to_answer = self._is_outsider(sender)
        if sender.number == LOCAL:
            self._send_own_block(entry)

    def _is_outsider(self, sender: Peer) -> bool:
        """Whether the sender cannot be a miner of our kind that knows our third-party miners."""
        if sender.state.gets_heartbeats:
            return not self._hears_our_kind()
        return sender.state not in (State.REPEATING, State.SERVING)

    def _hears_our_kind(self) -> bool:
        """Whether datagrams of a configured peer that runs this program arrive."""
        now, peers = self._core.now, self.propagation.repeating_peers()
        return any(not peer.state.connected and peer.is_heard_lately(now) for peer in peers)

    def _has_finder_sent_tip(self) -> bool:
        """Whether a node of our kind sends them the tip. A second copy would end their search."""
        return self._is_tip_from_our_kind and self._hears_our_kind()

    def answer(self, peer: Peer, entry: Entry[GossipBlock]) -> None:
        """Like `Propagation.answer` for a branch with less work, but also to third-party miners."""
        if blocks := self.propagation.next_batch(peer, entry):
            senders = self.propagation.possible_senders(peer)
            self.propagation.send_blocks(self.propagation.askers(peer), blocks)
            miners = [sender for sender in senders if not sender.state.repeats]
            for block in blocks:
                self._queue_block(miners, block, is_answer=True)
            self._send_next_paced()

    def _send_tip_to_silent(self) -> None:
        """Send our tip to peers that have never sent a block, if no third-party miner is heard."""
        self.propagation.schedule(GREETED_SECONDS, self._send_tip_to_silent)
        if not self._has_finder_sent_tip() and self._core.now >= self._heard_at + ABSENT_SECONDS:
            silent = [peer for peer in self.miners() if not peer.last_sent]
            ready = [peer for peer in silent if not self.withholds(peer)]
            self.propagation.send_blocks(ready, self.propagation.tip_blocks())

    def send_withheld(self) -> None:
        """Send the blocks that were withheld, unless they must wait for our next one."""
        if self._withheld_from and self._tree.tip is not None and not self._has_finder_sent_tip():
            self._send_own_block(self._tree.tip)

    def _send_own_block(self, entry: Entry[GossipBlock]) -> None:
        """Send a new block to peers that do not repeat, after the old ones that they may lack."""
        miners = self.miners()
        ready = [peer for peer in miners if not self.withholds(peer)]
        # The search begins before the port opens, so there may be no peers yet.
        if len(ready) < len(miners) or not self.propagation.peers:
            self._withheld_from = self._withheld_from or max(1, entry.height)
        if not ready:
            return
        self.propagation.schedule(GREETED_SECONDS, self._send_tip_to_silent)
        # A stranger's block may come from any peer that has sent nothing.
        stranger = self._built.get(self.propagation.strangers, b"") if len(miners) == 1 else b""
        shared = {peer: fork_height(self._tree, self._built.get(peer, stranger)) for peer in ready}
        reminder_count = self._blocks_due_for_resend(entry)
        old = [*branch(entry.parent, max(reminder_count, self._count_unconfirmed(entry)))][::-1]
        for ancestor in old:
            lacking = [peer for peer in ready if shared[peer] < ancestor.height]
            self._queue_block(lacking, ancestor.block)
            if reminder_count and ancestor is old[0] and ancestor.parent is not None:
                # Not first: a third-party miner that starts takes the first one for the genesis.
                genesis = self._tree.best(self._tree.lowest).block
                self._queue_block([peer for peer in lacking if not peer.last_sent], genesis)
        self._queue_block(ready, entry.block)
        self._last_paced_own = entry
        self._send_next_paced()
        if len(ready) == len(miners):
            self._withheld_from = 0

    def _blocks_due_for_resend(self, entry: Entry[GossipBlock]) -> int:
        """The number of old blocks that are due before this one, from time to time.

        These are the blocks since the last such time; every second time also those before, every
        fourth time twice as many, and so on: a datagram with an old block may be lost too.
        """
        # Heights may be lower than before, if a missing beginning was shorter than assumed.
        grown = entry.height - min(entry.height, self._reminded_to) or REMINDED_BLOCKS
        if grown < REMINDED_EVERY:
            return 0
        self._reminded_to = entry.height
        self._reminders += 1
        return min((self._reminders & -self._reminders) * grown, REMINDED_BLOCKS)

    def _count_unconfirmed(self, entry: Entry[GossipBlock]) -> int:
        """The number of old blocks that are due because no third-party miner has built on them."""
        most = UNCONFIRMED_BLOCKS if self._unconfirmed_budget.spend(self._core.now) else 0
        if self._withheld_from:
            most = min(entry.height - self._withheld_from + REMINDED_BLOCKS, PACED_MAX - 2)
        return min(entry.height - 1 - fork_height(self._tree, self._confirmed), most)

    def _queue_block(self, peers: list[Peer], block: GossipBlock, is_answer: bool = False) -> None:
        if peers:
            self._paced.append(_PacedBlock(peers, block, is_answer))

    def _send_next_paced(self) -> None:
        if self._paced and self._core.now >= self._paced_at:
            peers, block, _ = self._paced.popleft()
            pause = LAST_PACE_SECONDS if len(self._paced) == 1 else PACE_SECONDS
            self._paced_at = self._core.now + pause
            # Datagrams that wait for the disk would leave together. Only a payload's new block
            # waits: after a crash it would be mined twice.
            at_once = block is not self.payload_block or [block] != self.propagation.tip_blocks()
            for peer in peers:
                self._core.send(peer.number, block.announcement, at_once=at_once)
        if self._paced:
            self._core.at(self._paced_at, self._send_next_paced)

    def flush(self) -> None:
        """Send what still waits: this node stops."""
        for peers, block, _ in self._paced:
            self.propagation.send_blocks(peers, [block])
        self._paced.clear()
