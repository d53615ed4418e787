"""Which blocks are sent to third-party miners, such as students' published homework solutions.

They follow none of the rules of `propagation.py`. They send each of their own blocks once, to all others.
At every valid block that they receive they end their search, even if they know the block, and they
search again only when their longest branch has changed. So a known block stops such a miner until
another one finds a block. Therefore a peer that does not repeat gets only:

* **Our own new blocks**, unless they may be ahead of us (`missed_blocks.py`). The blocks that they have not
  built on yet go first, and older ones from time to time. These cost little there, since the new
  block begins another search. They replace lost datagrams: these programs cannot ask for a missing
  block, and drop all that follow it. They also show other nodes of our kind that we repeat.
* **An answer**, if they have built on a branch with less work than ours. That work is lost anyway.
* **Our tip**, after each minute without a block of ours, if no third-party miner has sent a block
  for ten minutes. Such a miner may have started, and waits for its first block.

Some of these programs send from a temporary port. So a peer that has never sent anything may be one
of them, and a stranger's block may come from any peer.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Callable

from nonsuch.basics.token_buckets import Budget
from nonsuch.chain.tree import BlockTree, Entry, branch
from nonsuch.core import BaseCore
from nonsuch.networks.gossip.messages import Block
from nonsuch.networks.gossip.propagation import Peer, Relay
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.node import DEADLINE_SECONDS_MAX, LOCAL

REMINDED_EVERY, REMINDED_BLOCKS = 4, 64
"""Old blocks go before a block of ours if the chain has grown by four since the last time. At most
64 are sent."""

UNCONFIRMED_BLOCKS = 3
"""Blocks that go before each block of ours, at most, if no third-party miner has built on them."""

UNCONFIRMED_RATE, UNCONFIRMED_BURST = 5.0, 10
"""How often in a second that is done. A third-party miner does not search while they come."""

GREETED_SECONDS = 60.0
PUBLISHED_SECONDS = 600.0
"""How often a peer that has sent nothing gets our tip, and how long no third-party miner may have
sent a block before that."""

PACE_SECONDS, LAST_PACE_SECONDS = 0.003, 0.008
"""Time between two datagrams to a peer that does not repeat, and before the last one. Datagrams may
overtake each other: a block that comes before its parent is dropped there, and an old one after a
new one ends the search."""

PACED_MAX = 4096
"""Blocks that wait for their time: what a fast miner withholds in a minute. If there are more, the
oldest are left out."""


class MixedRelay(Relay):
    """A `Relay` that also serves the peers that do not repeat.

    Such a peer gets no block of ours while `withholds`, which `Gaps` sets, is true for it.
    `_withheld` is the height of the first such block (1 for the genesis), or 0.
    """

    withholds: Callable[[Peer], bool]

    def __init__(self, core: BaseCore, tree: BlockTree[Block], settings: GossipSettings) -> None:
        super().__init__(core, tree, settings)
        self._withheld = 0
        self._unconfirmed_budget = Budget(UNCONFIRMED_RATE, UNCONFIRMED_BURST)
        self._confirmed = self._stranger_built = b""
        self._is_tip_relayed = False
        self._published_at = -math.inf
        self._reminders = self._reminded_to = 0
        self._paced: deque[tuple[list[Peer], Block]] = deque(maxlen=PACED_MAX)
        self._paced_at = -math.inf

    def _start(self) -> None:
        super()._start()
        # In a study without echoes, this timer would wake each miner in vain every minute.
        if not self._uniform or self._echo_seconds <= DEADLINE_SECONDS_MAX:
            self._later(GREETED_SECONDS, self._introduce)
        if self._withheld:
            self._later(0.0, self.release)  # The other peers join in the same moment.

    def others(self) -> list[Peer]:
        """The peers that may be third-party miners."""
        return [peer for peer in self.peers.values() if not peer.repeats]

    def heard(self, peer: Peer, block: Block) -> None:
        """Also note how much of our tree a third-party miner has."""
        super().heard(peer, block)
        if peer.repeats:
            return
        self._published_at = self._core.now
        if block.parent in self._tree or block.parent == self._tree.root:
            self._confirmed = peer.built = block.id
            if peer.number not in self.peers:
                self._stranger_built = block.id

    def relay(self, entry: Entry[Block], sender: Peer) -> None:
        """Also send a block of our own to third-party miners."""
        if entry is self._tree.tip:
            self._is_tip_relayed = sender.repeats and not sender.connected
        if sender.number == LOCAL:
            self._offer(entry)
        super().relay(entry, sender)

    def answer(self, peer: Peer, entry: Entry[Block], *, lags: bool = False) -> None:
        """Also answer a third-party miner if it `lags`: it has built on a branch with less work.

        It must get our blocks only once: if a peer of our kind has sent us the tip, that peer
        answers.
        """
        if not lags or self._is_tip_relayed:
            super().answer(peer, entry)
        elif blocks := self._next_batch(peer, entry):
            self._tell(self._receivers(peer), blocks)
            self._tell_slowly([each for each in self._among(peer) if not each.repeats], blocks)

    def _introduce(self) -> None:
        """Send our tip to peers that have never sent a block, if no third-party miner is heard."""
        self._later(GREETED_SECONDS, self._introduce)
        if self._core.now >= self._published_at + PUBLISHED_SECONDS:
            silent = [each for each in self.others() if not (each.said or self.withholds(each))]
            self._tell(silent, self._tip_blocks())

    def release(self) -> None:
        """Send the blocks that were withheld."""
        if self._withheld and self._tree.tip is not None:
            self._offer(self._tree.tip)

    def _offer(self, entry: Entry[Block]) -> None:
        """Send a new block to peers that do not repeat, after the old ones that they may lack."""
        others = self.others()
        ready = [peer for peer in others if not self.withholds(peer)]
        if len(ready) < len(others) or not self.peers:  # The search begins before the port opens.
            self._withheld = self._withheld or max(1, entry.height)
        if not ready:
            return
        self._later(GREETED_SECONDS, self._introduce)
        # A stranger's block may come from any peer that has sent nothing.
        stranger = self._stranger_built if len(others) == 1 else b""
        has = {peer: self._shared(peer.built or stranger) for peer in ready}
        reminded = self._reminded(entry)
        old = [*branch(entry.parent, max(reminded, self._unconfirmed(entry)))][::-1]
        for each in old:
            lacking = [peer for peer in ready if has[peer] < each.height]
            self._queue(lacking, each.block)
            if reminded and each is old[0] and each.parent is not None:
                # Not first: a third-party miner that starts takes the first one for the genesis.
                self._queue([peer for peer in lacking if not peer.said], self._first())
        self._tell_slowly(ready, [entry.block])
        if len(ready) == len(others):
            self._withheld = 0

    def _reminded(self, entry: Entry[Block]) -> int:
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

    def _unconfirmed(self, entry: Entry[Block]) -> int:
        """The number of old blocks that are due because no third-party miner has built on them."""
        most = UNCONFIRMED_BLOCKS if self._unconfirmed_budget.spend(self._core.now) else 0
        if self._withheld:
            most = min(entry.height - self._withheld + REMINDED_BLOCKS, PACED_MAX - 2)
        return min(entry.height - 1 - self._shared(self._confirmed), most)

    def _shared(self, block_id: bytes) -> int:
        """The height up to which a miner with this block has our chain; -1 if that is unknown."""
        entry = self._tree.entry(block_id)
        fork = None if entry is None else self._tree.fork(entry)
        return -1 if fork is None else fork.height

    def _queue(self, peers: list[Peer], block: Block) -> None:
        if peers:
            self._paced.append((peers, block))

    def _tell_slowly(self, peers: list[Peer], blocks: list[Block]) -> None:
        """Send blocks to peers that do not repeat, one after the other."""
        for block in blocks:
            self._queue(peers, block)
        self._continue()

    def _continue(self) -> None:
        """Send the next of these blocks if it is time."""
        if self._paced and self._core.now >= self._paced_at:
            peers, block = self._paced.popleft()
            pause = LAST_PACE_SECONDS if len(self._paced) == 1 else PACE_SECONDS
            self._paced_at = self._core.now + pause
            for peer in peers:
                # Datagrams that wait for the disk would leave together.
                self._core.send(peer.number, block.announcement, at_once=True)
        if self._paced:
            self._core.at(self._paced_at, self._continue)

    def end(self) -> None:
        """Send what still waits: this node stops."""
        for peers, block in self._paced:
            self._tell(peers, [block])
        self._paced.clear()
