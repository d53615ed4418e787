"""Which blocks are sent to which peer, and when. A lost datagram costs time, but never the chain.

The protocol has no requests, so blocks serve as questions. A peer that sends a block which we have
is sent the blocks that follow it. A peer that sends a block whose parent we lack is sent our tip
and some of its ancestors, at doubling distances; it answers with the blocks that follow the highest
one it knows. Such a list of blocks is what Bitcoin calls a *locator*.

* **Forward.** A new block goes to all peers but its sender. If blocks come too fast, only the last
  one does.
* **Echo.** The tip is sent again from time to time, so that peers notice what was lost.
* **Ask.** For an orphan, its sender gets the locator.
* **Answer.** For a known block that is not our tip, and for a branch with less work than ours, the
  sender gets the blocks that follow on our best chain, one batch at a time.

These messages go only to peers that *repeat*: those that have sent an old block themselves, or were
reached over TCP (`tcp_fallback.py`). Third-party miners would stop mining, so this file sends them
nothing: `miner.py` calls `third_party.py` for them.

**Silent peers.** A peer that repeats gets an echo each second while it is heard. Afterwards it gets
echoes after pauses that double, up to a minute, and only while there is no new block to send. It
may have lost its chain, so it gets the genesis too.

**Limits.** Each peer has its own budget. Sources are easy to forge, so no datagram is sent to an
unknown address, and no peer is banned. Some programs send from a temporary port and look like
strangers: the answer to a stranger goes to all peers, from one small budget.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Collection, Iterable
from functools import partial
from itertools import accumulate

import msgspec

from nonsuch.basics.bounded_dict import BoundedDict
from nonsuch.basics.token_buckets import Budget
from nonsuch.chain.tree import BlockTree, Entry, branch
from nonsuch.core import BaseCore
from nonsuch.networks.gossip.messages import GossipBlock
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.node import DEADLINE_SECONDS_MAX, STRANGER, Send

BATCH_BLOCKS = 32
BATCH_BYTES = 2**16
"""Limits of one answer: half of the smallest receive buffer in use."""

LOCATOR_BLOCKS = 24
"""Ancestors in one locator: enough for four million blocks."""

ASK_SECONDS = 0.1
"""Least time between two questions to a peer while the tip stays the same."""

SYNC_SECONDS = 0.05
"""If a peer that sends us missing blocks is silent for this long, it gets its last block back."""

SYNC_SECONDS_MAX = 1.0
"""After this long without a missing block, the peer has no more, or its blocks were lost."""

ECHO_SECONDS_MAX = 60.0
"""Longest pause between two echoes. A peer that has echoed counts as echoing for as long."""

RARE_COPIES = 3
"""Copies of an echo after such a pause: if a single copy were lost, the next would come up to a
minute later."""

REPEATED_SECONDS, RECENT_BLOCKS = 1.0, 1024
"""A block that a peer sends is an old one if we have had it for this long, or if as many have come
since. Otherwise the peer may just have found it, and a copy from another peer was faster."""

HEARD_SECONDS = 5.0
"""A peer that echoes sends something each second, so after this long it may be gone."""

SILENT_ECHOES = 3
"""A peer that was silent for this many echoes may have no chain, and also gets the genesis."""

ANSWER_RATE, ANSWER_BURST = 2.0**20, 4 * BATCH_BYTES
"""How fast a miner sends a peer the blocks that it seems to lack: about 5,000 blocks a second. An
attacker that forges the peer's address can cause that much traffic to it, which is harmless."""

STRANGER_RATE, STRANGER_BURST = 2.0**16, 2 * BATCH_BYTES
"""The same for each peer, if a stranger's block was the reason."""

FORWARD_RATE, FORWARD_BURST = 100.0, 32
"""A miner forwards each new block up to this rate. If more come, it forwards only the last one."""

FORWARD_SECONDS = 0.05
"""Delay before the last block of a burst is forwarded."""


class Peer(msgspec.Struct, eq=False):
    """The state of one peer, or of all strangers together (number below 0).

    A peer that is `connected` is reached over TCP, all others by datagrams. Answers spend its
    `budget`. `last_sent` is its last block, `last_built` the last new one with a known parent.
    """

    number: int
    address: str
    connected: bool = False
    repeats: bool = False
    fresh_count: int = 0
    budget: Budget = msgspec.field(default_factory=lambda: Budget(ANSWER_RATE, ANSWER_BURST))
    answered_at: float = -math.inf
    answered_to: int = -1
    asked_at: float = -math.inf
    asked_tip: bytes = b""
    progress: int = 0
    latest: GossipBlock | None = None
    heard_at: float = -math.inf
    last_sent: bytes = b""
    last_built: bytes = b""
    echoed_at: float = -math.inf
    offences: int = 0
    reported_at: float = -math.inf


class Propagation:
    """Decides which blocks of one tree the peers that repeat get, and when."""

    def __init__(
        self, core: BaseCore, tree: BlockTree[GossipBlock], settings: GossipSettings
    ) -> None:
        self.core, self.tree = core, tree
        self._uniform = settings.uniform
        self._echo_seconds = self._silent_echo_seconds = settings.echo_seconds
        self._answer_seconds = settings.answer_seconds
        self._forward_budget = Budget(FORWARD_RATE, FORWARD_BURST)
        self.peers: dict[int, Peer] = {}
        self.strangers = Peer(STRANGER, "strangers", budget=Budget(STRANGER_RATE, STRANGER_BURST))
        self._genesis_at = -math.inf
        self._came_at: BoundedDict[bytes, float] = BoundedDict(RECENT_BLOCKS)
        self._last_came_at = -math.inf

    def peer(self, number: int) -> Peer:
        """The peer with this number of the driver, or else `strangers`."""
        return self.peers.get(number, self.strangers)

    def schedule(self, seconds: float, act: Callable[[], None]) -> None:
        """Call `act` after this time, unless it is too long for a timer."""
        if seconds <= DEADLINE_SECONDS_MAX:
            self.core.at(self.core.now + seconds, act)

    @property
    def is_echoing(self) -> bool:
        """Whether echoes are planned. They begin with the first peer."""
        return self.core.planned_at(self._resend_tip_to_active) < math.inf

    def add_peer(self, peer: Peer) -> None:
        """Add a peer."""
        self.peers[peer.number] = peer
        peer.repeats = peer.repeats or peer.connected or self._uniform
        if not self.is_echoing:
            self.schedule(self._echo_seconds, self._resend_tip_to_active)
            self.schedule(self._silent_echo_seconds, self._resend_tip_to_silent)

    def greet(self, peer: Peer) -> None:
        """Add a peer that has connected, and show it our tip.

        If it has a chain, it sends a block back. If it is still silent at the second echo, it also
        gets the genesis.
        """
        peer.heard_at = self.core.now - (SILENT_ECHOES - 1) * self._echo_seconds
        self.add_peer(peer)
        self.send_blocks([peer], self.tip_blocks())

    def remove_peer(self, peer: Peer) -> None:
        """Remove a peer whose connection has ended."""
        self.peers.pop(peer.number, None)
        self.core.cancel(peer)

    def note_sender(self, peer: Peer, block: GossipBlock) -> None:
        """Note that a peer has sent a block with valid work, and whether it repeats blocks."""
        now = self.core.now
        if block.id == peer.last_sent:
            peer.echoed_at = now
        if self._is_long_known(block):
            self.mark_repeating(peer)
        elif now >= peer.echoed_at + ECHO_SECONDS_MAX:
            peer.repeats = peer.connected or self._uniform
            peer.fresh_count += 1
        peer.heard_at, peer.last_sent = now, block.id

    def mark_repeating(self, peer: Peer) -> None:
        """Note that a peer runs a program like this one. A silent peer still counts as such."""
        peer.repeats, peer.echoed_at, peer.fresh_count = True, self.core.now, 0

    def _is_long_known(self, block: GossipBlock) -> bool:
        since = self.tree.orphans.since(block.id)
        if block.id in self.tree:
            since = self._came_at.get(block.id, -math.inf)
        return since is not None and self.core.now >= since + REPEATED_SECONDS

    def repeating_peers(self) -> list[Peer]:
        """The peers that may get known blocks."""
        return [peer for peer in self.peers.values() if peer.repeats]

    def _forward_last_block(self) -> None:
        self.send_blocks(self.repeating_peers(), self.tip_blocks())

    def _resend_tip_to_active(self) -> None:
        self.schedule(self._echo_seconds, self._resend_tip_to_active)
        now = self.core.now
        self._resend_tip([peer for peer in self.repeating_peers() if _is_peer_active(peer, now)])

    def _resend_tip_to_silent(self) -> None:
        """The pauses between these echoes get longer and longer."""
        now = self.core.now
        silent = [peer for peer in self.repeating_peers() if not _is_peer_active(peer, now)]
        if silent and self.tree.tip is not None:
            self._silent_echo_seconds = min(2 * self._silent_echo_seconds, ECHO_SECONDS_MAX)
            for _ in range(RARE_COPIES):
                self._resend_tip(silent)
        self.schedule(self._silent_echo_seconds, self._resend_tip_to_silent)

    def _resend_tip(self, peers: list[Peer]) -> None:
        self.send_blocks(peers, self.tip_blocks())
        self._send_genesis_if_silent(peers)

    def _send_genesis_if_silent(self, peers: Iterable[Peer]) -> None:
        if self.tree.height >= 1:
            since = self.core.now - SILENT_ECHOES * self._echo_seconds
            silent = [peer for peer in peers if peer.heard_at <= since]
            self.send_blocks(silent, [self.tree.best(self.tree.lowest).block])

    def note_arrival(self, block: GossipBlock) -> None:
        """Note that a block has joined the tree."""
        now = self.core.now
        if now >= self._last_came_at + REPEATED_SECONDS:
            self._came_at.clear()  # All are old now, and a simulation has hundreds of miners.
        self._came_at[block.id] = self._last_came_at = now

    def forward(self, entry: Entry[GossipBlock], sender: Peer) -> None:
        """Pass on a new block."""
        now, block = self.core.now, entry.block
        if entry is self.tree.tip:
            self.schedule(self._silent_echo_seconds, self._resend_tip_to_silent)
        if self._forward_budget.spend(now):
            peers = [peer for peer in self.peers.values() if peer.repeats and peer is not sender]
            self.send_blocks(peers, [block])
            if now >= self._genesis_at:
                self._genesis_at = now + self._echo_seconds
                self._send_genesis_if_silent(peers)
        elif self.core.planned_at(self._forward_last_block) == math.inf:
            self.schedule(FORWARD_SECONDS, self._forward_last_block)

    def note_sync_progress(self, peer: Peer, block: GossipBlock) -> None:
        """Note that a peer sent a missing block. After a whole batch, ask for more."""
        if self.is_syncing(peer):
            peer.progress += 1
            peer.latest = block
            if peer.progress >= BATCH_BLOCKS:
                self._ask_for_next_batch(peer)
            else:
                self._schedule_sync_step(peer, SYNC_SECONDS)

    def ask_for_parents(self, peer: Peer) -> None:
        """Ask a peer for the missing parents of its block, by sending it our locator."""
        now, tip, receivers = self.core.now, self.tree.tip, self._repeating_senders(peer)
        tip_id = tip.block.id if tip else b""
        is_new = tip_id != peer.asked_tip and not peer.progress
        if not receivers or (now < peer.asked_at + ASK_SECONDS and not is_new):
            return
        peer.asked_at, peer.asked_tip = now, tip_id
        self._start_sync(peer)
        entries = (self.tree.entry(block_id) for block_id in self.tree.locator(LOCATOR_BLOCKS))
        blocks = [entry.block for entry in entries if entry]
        if peer.budget.spend(now, _datagram_bytes(blocks)):
            self.send_blocks(receivers, blocks)

    def _start_sync(self, peer: Peer) -> None:
        if peer.number in self.peers:
            peer.progress, peer.latest = 0, None
            self._schedule_sync_step(peer, SYNC_SECONDS_MAX)

    def _schedule_sync_step(self, peer: Peer, seconds: float) -> None:
        self.core.at(self.core.now + seconds, partial(self._ask_for_next_batch, peer), key=peer)

    def ask_for_beginning(self) -> None:
        """Ask the peers that repeat for the blocks between our chain and the branch that it left.

        The locator is that of the branch. Without any genesis there is nothing to ask with.
        """
        ancestors = [entry.block for entry in branch(self.tree.whole_tip())]
        steps = [0, *(2**power for power in range(LOCATOR_BLOCKS)), len(ancestors) - 1]
        blocks = [ancestors[step] for step in sorted({*steps}) if 0 <= step < len(ancestors)]
        for peer in self.repeating_peers():
            if peer.budget.spend(self.core.now, _datagram_bytes(blocks)):
                self._start_sync(peer)
                self.send_blocks([peer], blocks)

    def answer(self, peer: Peer, entry: Entry[GossipBlock]) -> None:
        """Send a peer the blocks of our chain that follow its block, or the fork before it."""
        if receivers := self._repeating_senders(peer):
            self.send_blocks(receivers, self.next_batch(peer, entry))

    def next_batch(self, peer: Peer, entry: Entry[GossipBlock]) -> list[GossipBlock]:
        """The blocks of an answer, which are charged to the peer's budget; perhaps none."""
        now, tree = self.core.now, self.tree
        if entry is tree.tip:
            return []
        fork = entry if tree.on_best(entry) else tree.fork(entry)
        height = -1 if fork is None else fork.height
        if height < peer.answered_to and now < peer.answered_at + self._answer_seconds:
            return []  # What follows is on its way: this is the same question again, or an echo.
        blocks = _trim_to_batch(tree.successors(entry.block.id, BATCH_BLOCKS))
        if not peer.budget.spend(now, _datagram_bytes(blocks)):
            return []
        peer.answered_at, peer.answered_to = now, height + len(blocks)
        return blocks

    def _ask_for_next_batch(self, peer: Peer) -> None:
        """Show a peer how far we are, so that it sends more. If it has no more, it stays silent."""
        latest, peer.latest = peer.latest, None
        if latest is not None:
            self._start_sync(peer)
            # Not the tip: the peer's branch may still have less work than ours until it is whole.
            self.send_blocks([peer], [latest])

    def is_syncing(self, peer: Peer) -> bool:
        """Whether the peer was asked for missing blocks and may still send some."""
        return self.core.planned_at(peer) < math.inf

    def possible_senders(self, peer: Peer) -> Collection[Peer]:
        """The peer, or all peers if a stranger asked: it may be one of them on a temporary port."""
        return (peer,) if peer.number in self.peers else self.peers.values()

    def _repeating_senders(self, peer: Peer) -> list[Peer]:
        return [candidate for candidate in self.possible_senders(peer) if candidate.repeats]

    def tip_blocks(self) -> list[GossipBlock]:
        """The tip, if there is one."""
        return [] if self.tree.tip is None else [self.tree.tip.block]

    def send_blocks(self, peers: Iterable[Peer], blocks: list[GossipBlock]) -> None:
        """Send each block to each peer."""
        announcements = [block.announcement for block in blocks]
        self.core.do(*[Send(peer.number, message) for peer in peers for message in announcements])


def _is_peer_active(peer: Peer, now: float) -> bool:
    """Whether the peer has repeated a block lately, or is connected."""
    return peer.connected or now < peer.echoed_at + ECHO_SECONDS_MAX


def is_heard_lately(peer: Peer, now: float) -> bool:
    """Whether the peer has sent something as lately as its program does while it runs."""
    return now < peer.heard_at + (HEARD_SECONDS if _is_peer_active(peer, now) else ECHO_SECONDS_MAX)


def _datagram_bytes(blocks: Iterable[GossipBlock]) -> int:
    return sum(block.datagram_bytes for block in blocks)


def _trim_to_batch(blocks: list[GossipBlock]) -> list[GossipBlock]:
    """The first of these blocks, as many as fit one answer; at least one."""
    totals = accumulate(block.datagram_bytes for block in blocks)
    return blocks[: max(1, sum(total <= BATCH_BYTES for total in totals))]
