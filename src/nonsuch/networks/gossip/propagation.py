"""Which blocks are sent to which peer, and when. A lost datagram costs time, but never the chain.

The protocol has no requests, so blocks serve as questions. A peer that sends a block which we have
is sent the blocks that follow it. A peer that sends a block whose parent we lack is sent our tip
and some of its ancestors, at doubling distances; it answers with the blocks that follow the highest
one it knows. Such a list of blocks is what Bitcoin calls a *locator*.

* **Relay.** A new block goes to all peers but its sender. If blocks come too fast, only the last
  one does.
* **Echo.** The tip is sent again from time to time, so that peers notice what was lost.
* **Ask.** For an orphan, its sender gets the locator.
* **Answer.** For a known block that is not our tip, and for a branch with less work than ours, the
  sender gets the blocks that follow on our best chain, one batch at a time.

These messages go only to peers that *repeat*: those that have sent an old block themselves, or were
reached over TCP (`tcp_fallback.py`). Other programs would stop mining; they get our own blocks, and a
subclass in `third_party.py` decides what else.

**Silent peers.** A peer that repeats gets an echo each second while it is heard. Afterwards it gets
echoes after pauses that double, up to a minute, and only while there is no new block to send. It
may have lost its chain, so it gets the genesis too.

**Limits.** Each peer has its own budget. Sources are easy to forge, so no datagram is sent to an
unknown address, and no peer is banned. Some programs send from a temporary port and look like
strangers: the answer to a stranger goes to all peers, from one small budget.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from functools import partial

import msgspec

from nonsuch.basics.bounded_dict import Recent
from nonsuch.basics.token_buckets import Budget
from nonsuch.chain.tree import BlockTree, Entry, branch
from nonsuch.core import BaseCore
from nonsuch.networks.gossip.messages import Block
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
"""If a peer that sends us missing blocks is silent for this long, it is told how far we are."""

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
"""Bytes a second that one peer is sent because it seems to lack them: some five thousand blocks.

An attacker that forges the peer's address can cause that much traffic to it, which is harmless.
"""

STRANGER_RATE, STRANGER_BURST = 2.0**16, 2 * BATCH_BYTES
"""The same for each peer, if a stranger's block was the reason."""

RELAY_RATE, RELAY_BURST = 100.0, 32
"""New blocks a second that are relayed one by one. If more come, only the last is relayed."""

RELAY_SECONDS = 0.05
"""Delay before the last block of a burst is relayed."""


class Peer(msgspec.Struct, eq=False):
    """The state of one peer, or of all strangers together (number below 0).

    A peer that is `connected` is reached over TCP, all others by datagrams. `said` is the last
    block that it has sent; `built` is the last new one with a known parent.
    """

    number: int
    address: str
    connected: bool = False
    repeats: bool = False
    fresh: int = 0
    answers: Budget = msgspec.field(default_factory=lambda: Budget(ANSWER_RATE, ANSWER_BURST))
    answered_at: float = -math.inf
    answered_to: int = -1
    asked_at: float = -math.inf
    asked_tip: bytes = b""
    progress: int = 0
    latest: Block | None = None
    heard_at: float = -math.inf
    said: bytes = b""
    built: bytes = b""
    echoed_at: float = -math.inf
    offences: int = 0
    told_at: float = -math.inf


class Relay:
    """Decides which blocks of one tree the peers that repeat get, and when."""

    def __init__(self, core: BaseCore, tree: BlockTree[Block], settings: GossipSettings) -> None:
        self._core = core
        self._tree = tree
        self._uniform = settings.uniform
        self._echo_seconds = self._pause = settings.echo_seconds
        self._answer_seconds = settings.answer_seconds
        self._budget = Budget(RELAY_RATE, RELAY_BURST)
        self.peers: dict[int, Peer] = {}
        self.strangers = Peer(STRANGER, "strangers", answers=Budget(STRANGER_RATE, STRANGER_BURST))
        self._genesis_at = -math.inf
        self._came_at: Recent[bytes, float] = Recent(RECENT_BLOCKS)
        self._last_came_at = -math.inf

    def peer(self, number: int) -> Peer:
        """The peer with this number of the driver, or else `strangers`."""
        return self.peers.get(number, self.strangers)

    def _later(self, seconds: float, act: Callable[[], None]) -> None:
        if seconds <= DEADLINE_SECONDS_MAX:
            self._core.at(self._core.now + seconds, act)

    def join(self, peer: Peer) -> None:
        """Add a peer."""
        self.peers[peer.number] = peer
        peer.repeats = peer.repeats or peer.connected or self._uniform
        if self._core.planned_at(self._echo) == math.inf:
            self._start()

    def _start(self) -> None:
        self._later(self._echo_seconds, self._echo)
        self._later(self._pause, self._echo_rarely)

    def greet(self, peer: Peer) -> None:
        """Add a peer that has connected, and show it our tip.

        If it has a chain, it sends a block back. If it is still silent at the second echo, it also
        gets the genesis.
        """
        peer.heard_at = self._core.now - (SILENT_ECHOES - 1) * self._echo_seconds
        self.join(peer)
        self._tell([peer], self._tip_blocks())

    def leave(self, peer: Peer) -> None:
        """Remove a peer whose connection has ended."""
        self.peers.pop(peer.number, None)
        self._core.cancel(peer)

    def heard(self, peer: Peer, block: Block) -> None:
        """Note that a peer has sent a block with valid work, and whether it repeats blocks."""
        now = self._core.now
        if block.id == peer.said:
            peer.echoed_at = now
        if self._is_old(block):
            self.repeated(peer)
        elif now >= peer.echoed_at + ECHO_SECONDS_MAX:
            peer.repeats = peer.connected or self._uniform
            peer.fresh += 1
        peer.heard_at, peer.said = now, block.id

    def repeated(self, peer: Peer) -> None:
        """Note that a peer runs a program like this one. A silent peer still counts as such."""
        peer.repeats, peer.echoed_at, peer.fresh = True, self._core.now, 0

    def _is_old(self, block: Block) -> bool:
        since = self._tree.orphans.since(block.id)
        if block.id in self._tree:
            since = self._came_at.get(block.id, -math.inf)
        return since is not None and self._core.now >= since + REPEATED_SECONDS

    def _repeating(self) -> list[Peer]:
        return [peer for peer in self.peers.values() if peer.repeats]

    def _relay_last(self) -> None:
        """Pass on the last block of a burst."""
        self._tell(self._repeating(), self._tip_blocks())

    def _echo(self) -> None:
        """Send our tip to peers that echo."""
        self._later(self._echo_seconds, self._echo)
        now = self._core.now
        self._send_echo([each for each in self._repeating() if _echoes(each, now)])

    def _echo_rarely(self) -> None:
        """Send it to those that are silent, after longer and longer pauses."""
        others = [each for each in self._repeating() if not _echoes(each, self._core.now)]
        if others and self._tree.tip is not None:
            self._pause = min(2 * self._pause, ECHO_SECONDS_MAX)
            for _ in range(RARE_COPIES):
                self._send_echo(others)
        self._later(self._pause, self._echo_rarely)

    def _send_echo(self, peers: list[Peer]) -> None:
        """Send our tip, and the genesis to peers that may have no chain."""
        self._tell(peers, self._tip_blocks())
        self._begin(peers)

    def _begin(self, peers: Iterable[Peer]) -> None:
        """Send the genesis to those of these peers that have been silent."""
        if self._tree.height >= 1:
            silent = self._core.now - SILENT_ECHOES * self._echo_seconds
            self._tell([peer for peer in peers if peer.heard_at <= silent], [self._first()])

    def _first(self) -> Block:
        return self._tree.best(self._tree.lowest).block

    def relay(self, entry: Entry[Block], sender: Peer) -> None:
        """Pass on a new block."""
        now, block = self._core.now, entry.block
        if now >= self._last_came_at + REPEATED_SECONDS:
            self._came_at.clear()  # All are old now, and a simulation has hundreds of miners.
        self._came_at[block.id] = self._last_came_at = now
        if entry is self._tree.tip:
            self._later(self._pause, self._echo_rarely)
        if self._budget.spend(now):
            peers = [each for each in self.peers.values() if each.repeats and each is not sender]
            self._tell(peers, [block])
            if now >= self._genesis_at:
                self._genesis_at = now + self._echo_seconds
                self._begin(peers)
        elif self._core.planned_at(self._relay_last) == math.inf:
            self._later(RELAY_SECONDS, self._relay_last)

    def progressed(self, peer: Peer, block: Block) -> None:
        """Note that a peer sent a missing block. After a whole batch, ask for more."""
        if self.is_syncing(peer):
            peer.progress += 1
            peer.latest = block
            if peer.progress >= BATCH_BLOCKS:
                self._step(peer)
            else:
                self._await(peer, SYNC_SECONDS)

    def ask(self, peer: Peer) -> None:
        """Ask a peer for the missing parents of its block, by sending it our locator."""
        now, tip, receivers = self._core.now, self._tree.tip, self._receivers(peer)
        tip_id = tip.block.id if tip else b""
        is_new = tip_id != peer.asked_tip and not peer.progress
        if not receivers or (now < peer.asked_at + ASK_SECONDS and not is_new):
            return
        peer.asked_at, peer.asked_tip = now, tip_id
        self._sync(peer)
        known = (self._tree.entry(each) for each in self._tree.locator(LOCATOR_BLOCKS))
        blocks = [entry.block for entry in known if entry]
        if peer.answers.spend(now, _bytes(blocks)):
            self._tell(receivers, blocks)

    def _sync(self, peer: Peer) -> None:
        """Expect missing blocks from a peer."""
        if peer.number in self.peers:
            peer.progress, peer.latest = 0, None
            self._await(peer, SYNC_SECONDS_MAX)

    def _await(self, peer: Peer, seconds: float) -> None:
        self._core.at(self._core.now + seconds, partial(self._step, peer), key=peer)

    def ask_for_beginning(self) -> None:
        """Ask the peers that repeat for the blocks between our chain and the branch that it left.

        The locator is that of the branch. Without any genesis there is nothing to ask with.
        """
        known = [entry.block for entry in branch(self._tree.whole_tip())]
        steps = [0, *(2**power for power in range(LOCATOR_BLOCKS)), len(known) - 1]
        blocks = [known[step] for step in sorted({*steps}) if 0 <= step < len(known)]
        for peer in self._repeating():
            if peer.answers.spend(self._core.now, _bytes(blocks)):
                self._sync(peer)
                self._tell([peer], blocks)

    def answer(self, peer: Peer, entry: Entry[Block]) -> None:
        """Send a peer the blocks of our chain that follow its block, or the fork before it."""
        if receivers := self._receivers(peer):
            self._tell(receivers, self._next_batch(peer, entry))

    def _next_batch(self, peer: Peer, entry: Entry[Block]) -> list[Block]:
        """The blocks of an answer, which are charged to the peer's budget; perhaps none."""
        now, tree = self._core.now, self._tree
        if entry is tree.tip:
            return []
        fork = entry if tree.on_best(entry) else tree.fork(entry)
        height = -1 if fork is None else fork.height
        if height < peer.answered_to and now < peer.answered_at + self._answer_seconds:
            return []  # What follows is on its way: this is the same question again, or an echo.
        blocks = _bounded(tree.successors(entry.block.id, BATCH_BLOCKS))
        if not peer.answers.spend(now, _bytes(blocks)):
            return []
        peer.answered_at, peer.answered_to = now, height + len(blocks)
        return blocks

    def _step(self, peer: Peer) -> None:
        """Tell a peer how far we are, so that it sends more. If it has no more, it stays silent."""
        latest, peer.latest = peer.latest, None
        if latest is not None:
            self._sync(peer)
            # Not the tip: the peer's branch may still have less work than ours until it is whole.
            self._tell([peer], [latest])

    def is_syncing(self, peer: Peer) -> bool:
        """Whether the peer was asked for missing blocks and may still send some."""
        return self._core.planned_at(peer) < math.inf

    def _among(self, peer: Peer) -> Iterable[Peer]:
        """The peer, or all peers if a stranger asked: it may be one of them on a temporary port."""
        return (peer,) if peer.number in self.peers else self.peers.values()

    def _receivers(self, peer: Peer) -> list[Peer]:
        """Those of `_among` that repeat."""
        return [each for each in self._among(peer) if each.repeats]

    def _tip_blocks(self) -> list[Block]:
        return [] if self._tree.tip is None else [self._tree.tip.block]

    def _tell(self, peers: Iterable[Peer], blocks: list[Block]) -> None:
        announcements = [block.announcement for block in blocks]
        self._core.do(*[Send(peer.number, each) for peer in peers for each in announcements])


def _echoes(peer: Peer, now: float) -> bool:
    """Whether the peer has repeated a block lately, or is connected."""
    return peer.connected or now < peer.echoed_at + ECHO_SECONDS_MAX


def is_heard(peer: Peer, now: float) -> bool:
    """Whether the peer has sent something as lately as its program does while it runs."""
    return now < peer.heard_at + (HEARD_SECONDS if _echoes(peer, now) else ECHO_SECONDS_MAX)


def _bytes(blocks: Iterable[Block]) -> int:
    return sum(block.datagram_bytes for block in blocks)


def _bounded(blocks: list[Block]) -> list[Block]:
    """The first of these blocks, as many as fit one answer; at least one."""
    total = 0
    for number, block in enumerate(blocks):
        total += block.datagram_bytes
        if total > BATCH_BYTES and number:
            return blocks[:number]
    return blocks
