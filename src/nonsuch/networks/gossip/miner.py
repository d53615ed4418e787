"""A gossip miner, and the longest-chain rule.

1. **Mine** on the tip: find a nonce for which SHA-256(data, parent, nonce) meets the target.
2. **Check** each block that comes. Without valid work it is dropped. Otherwise it joins the tree of
   blocks, or waits there for its parent as an *orphan*. The wire has checked its form before.
3. **Choose** the branch with most work as the chain (`BlockTree.connect`). The target is fixed, so
   this is the longest one. Of equal branches the one seen first stays, but an own block wins a tie.
4. **Follow**: pass each new block on (`propagation.py`), and store it. If the tip has changed, the search
   on the old one stops at once. The miner's payloads wait in a queue; those that a reorganisation
   removes from the chain return to it.

The root of the tree is an id that no block has, 32 zero bytes, which a genesis block names as its
parent. So a genesis needs work like any other block, and of several the branch with most work wins.
If the settings pin a genesis, no other is accepted.

Other people's miners cannot repeat a lost block. The exceptions for them are in `missed_blocks.py`: on a
first reading, skip the lines with `_gaps`.
"""

from __future__ import annotations

import math
from typing import TypeAlias

import msgspec

from nonsuch import node
from nonsuch.basics.bounded_dict import Recent
from nonsuch.chain.mempool import Mempool, TransactionRefused
from nonsuch.chain.tree import (
    BlockTree,
    Change,
    Duplicate,
    Entry,
    Extended,
    Invalid,
    Joined,
    Orphaned,
    Reorged,
    SideBranch,
)
from nonsuch.chain.validation import InvalidBlock, check_genesis, check_work
from nonsuch.core import BaseCore
from nonsuch.errors import LocalError
from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import (
    DATA_BYTES_MAX,
    NONCE_SIZE,
    ROOT,
    Announcement,
    Block,
    Payload,
)
from nonsuch.networks.gossip.missed_blocks import ORPHANS, Gaps
from nonsuch.networks.gossip.propagation import Peer
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.networks.gossip.statistics import GossipStatistics, NeighbourStatistics
from nonsuch.networks.gossip.tcp_fallback import Links
from nonsuch.networks.gossip.third_party import MixedRelay
from nonsuch.work.goals import First
from nonsuch.work.miner_mistakes import mistake_in_work
from nonsuch.work.nonce import NONCE_COUNT_MAX
from nonsuch.work.presets import gossip

PAYLOADS_MAX = 10_000
PAYLOAD_BYTES_MAX = 2**24
"""Limits for payloads that wait to be mined."""

OWN_BLOCKS_MAX = 10_000
"""Own blocks that are remembered, so that their payloads return if they leave the chain."""

TOLD_SECONDS = 10.0
"""Least time between two reports about the same misbehaving peer."""

CHECKED_BLOCKS, CHECKED_EVERY = 32, 64

CHAIN_SUBJECT = "chain"

_Growth: TypeAlias = Extended[Block] | Reorged[Block] | SideBranch[Block]


class Miner(BaseCore):
    """The core of a gossip miner. The driver numbers the peers; see `nonsuch.live.udp`."""

    def __init__(self, settings: GossipSettings) -> None:
        super().__init__()
        self._settings = settings
        self._work = settings.target.work
        self._goal = First(settings.target)
        self.tree: BlockTree[Block] = BlockTree(ROOT, self._validate, orphans=ORPHANS)
        self._relay = relay = MixedRelay(self, self.tree, settings)
        self._links = Links(self, relay, calls=settings.calls)
        self._gaps = Gaps(self, self.tree, relay, settings, mine=self._mine, follow=self._follow)
        # Payloads have numbers from 1, since two may be equal. `_own` has that of each own block.
        self._payloads: Mempool[int, tuple[int, bytes]] = Mempool(PAYLOADS_MAX, PAYLOAD_BYTES_MAX)
        self._payload_number = 0
        self._own: Recent[bytes, int] = Recent(OWN_BLOCKS_MAX)
        self._counted = 0
        self._task = 0
        self._template: _Template | None = None
        self._base: bytes | None = None
        self._checks = 0

    # The rule.

    def _mine(self) -> None:
        """Stop the current search, and begin one for the block after the tip."""
        self._stop_search()
        waits = self._gaps.is_paused or self.planned_at(self._mine) < math.inf
        if waits or not self._settings.mines:
            return
        self._template = template = self._next_template()
        if template is None:
            return
        self._task += 1
        puzzle = gossip(template.data, template.parent)
        nonces = range(self._settings.first_nonce, NONCE_COUNT_MAX)
        self.do(node.Search(self._task, puzzle, nonces, self._goal))

    def on_searched(self, event: node.Searched) -> None:
        """Publish the block."""
        template = self._template
        if template is None or event.task != self._task:
            return
        self._template = None
        if not event.nonces:
            return  # More than 2**63 nonces were tried: this does not happen in practice.
        p_o_w = event.nonces[0].to_bytes(NONCE_SIZE, "big")
        block = Block(template.data, template.parent, p_o_w, self._work)
        check_work(block.rank, self._settings.target)
        if self._settings.block_seconds:
            self.at(self.now + self._settings.block_seconds, self._mine)
        self._publish(block, template)

    def _publish(self, block: Block, template: _Template) -> None:
        """Add an own block to the tree, send and store it, and mine the next."""
        self._own[block.id] = template.payload
        if template.payload:
            self._payloads.confirm([template.payload])
        else:
            self._counted += 1
        self.counts["mined"] += 1
        before = self.tree.tip
        changes = self.tree.connect(block, source=node.LOCAL, now=self.now, prefer=True)
        entry = self.tree.entry(block.id)
        if entry is None:
            raise LocalError(
                f"this miner's genesis {block.id.hex()} is not the pinned one:"
                " unset genesis or genesis_hash"
            )
        name, parent = block.id.hex(), block.parent.hex()
        self.emit(facts.BlockMined(name, parent, entry.height, block.text, block.nonce))
        self._follow(changes, before, _OWN)

    def on_received(self, event: node.Received) -> None:
        """Take a block."""
        if isinstance(event.message, Announcement):
            self._take(event.message, self._relay.peer(event.peer))

    def _take(self, announcement: Announcement, peer: Peer) -> None:
        """Check a block of another miner, and add it to the tree, which chooses the tip."""
        self.counts["received"] += 1
        block = Block.of(announcement, self._work)
        try:
            check_work(block.rank, self._settings.target)
        except InvalidBlock as error:
            self._charge(peer, str(error), block)
            return
        self._relay.heard(peer, block)
        if (entry := self.tree.entry(block.id)) is not None:
            self._gaps.known(peer)
            self._relay.answer(peer, entry, lags=not self.tree.on_best(entry) and self._lags(entry))
            return
        before = self.tree.tip
        changes = self.tree.connect(block, source=peer.number, now=self.now)
        self._follow(changes, before, peer, block)

    def _validate(self, block: Block, parent: Entry[Block] | None) -> None:
        """Check that a genesis is the pinned one, if there is one. Other rules need no parent."""
        pinned = self._settings.genesis_hash
        if parent is None and pinned is not None:
            check_genesis(block.id, pinned)

    def _follow(
        self,
        changes: list[Change[Block]],
        before: Entry[Block] | None,
        peer: Peer,
        sent: Block | None = None,
    ) -> None:
        """Do what follows from changes of the tree, whose tip was `before`.

        The peer has just `sent` one of their blocks; the others have waited for it.
        """
        kept: list[Announcement] = []
        for change in changes:
            match change:
                case Joined():
                    self._gaps.joined(change.block)
                    self._exchange_payloads(change)
                case Extended() | Reorged() | SideBranch():
                    self._on_growth(change, peer, is_fresh=change.block is sent)
                    # An evicted block is on disk already, from the first time that it came.
                    if change.block.id not in self.tree.evicted:
                        kept.append(change.block.announcement)
                case Orphaned():
                    self._gaps.orphaned(change.block, peer)
                    self._relay.ask(peer)
                case Invalid():
                    self._charge(self._relay.peer(change.source), str(change.error))
                case Duplicate() if change.block.id in self.tree.orphans:
                    self._relay.ask(peer)  # The first question for its parent may have been lost.
                case _:
                    pass
        if self.tree.tip is not before or peer is _OWN:
            self._mine()
        # Records go last: effects behind them wait for the disk.
        for record in kept:
            self.keep(CHAIN_SUBJECT, record)

    def _on_growth(self, change: _Growth, peer: Peer, *, is_fresh: bool) -> None:
        """Relay a block that has joined the tree, and report it."""
        block = change.block
        entry = self.tree.entry(block.id)
        if entry is None:
            return  # It was evicted at once, by a sibling that waited with it.
        self._gaps.grown(block, peer, is_fresh=is_fresh)
        self._relay.relay(entry, peer)
        self._relay.progressed(peer, block)
        behind = is_fresh and isinstance(change, SideBranch) and self._lags(entry)
        if behind and not self._relay.is_syncing(peer):
            self._relay.answer(peer, entry, lags=True)
        if isinstance(change, Reorged):
            self._exchange_payloads(change)
        self._tell(change, entry, peer)

    def _lags(self, entry: Entry[Block]) -> bool:
        assert self.tree.tip is not None
        return entry.chainwork < self.tree.tip.chainwork

    # What is mined.

    def _parent(self) -> bytes:
        """The id of the block that the next one follows."""
        if self._base is not None and self._base in self.tree:
            return self._base
        return ROOT if self.tree.tip is None else self.tree.tip.block.id

    def _next_template(self) -> _Template | None:
        parent = self._parent()
        settings = self._settings
        if parent == ROOT:
            return _Template(settings.genesis_data, ROOT) if settings.genesis else None
        if self._payloads:
            [(number, data)] = self._payloads.first(1)
            return _Template(data, parent, number)
        if not settings.counts:
            return None
        # All numbers have the same width, so that the search kernel can be reused.
        data = f"{settings.name} {self._counted + 1:08d}".encode()
        return _Template(data[:DATA_BYTES_MAX], parent)

    def _add_payload(self, data: bytes) -> None:
        if len(data) > DATA_BYTES_MAX:
            reason = f"the payload has {len(data)} bytes, but a block has room for {DATA_BYTES_MAX}"
            self.emit(facts.PayloadRefused(reason))
            return
        self._payload_number += 1
        try:
            self._payloads.add(self._payload_number, (self._payload_number, data), len(data))
        except TransactionRefused as error:
            self.emit(facts.PayloadRefused(str(error)))
            return
        template = self._template
        if template is None or (not template.payload and template.parent != ROOT):
            self._mine()  # Otherwise the payload waits for its turn.

    def _exchange_payloads(self, change: Reorged[Block]) -> None:
        """Return payloads of blocks that left the chain to the queue; remove those that joined."""
        disconnected = [*self._gaps.replaced(change, self.is_own)]
        # Disconnected blocks come tip first, but payloads must return in their original order.
        left = [(self._own.get(block.id, 0), block.data) for block in reversed(disconnected)]
        joined = [self._own.get(block.id, 0) for block in change.connected]
        self._payloads.restore((key, (key, data), len(data)) for key, data in left if key)
        self._payloads.confirm(filter(None, joined))

    def _stop_search(self) -> None:
        if self._template is not None:
            self._template = None
            self.do(node.Cancel(self._task))

    # Other events.

    def on_started(self, event: node.Started) -> None:
        """Build the tree from the store, with the same checks as for received blocks."""
        for number, record in enumerate(event.records):
            assert isinstance(record, Announcement)
            block = Block.of(record, self._work)
            try:
                check_work(block.rank, self._settings.target)
                self._gaps.restoring(block)
                for change in self.tree.connect(block):
                    if isinstance(change, Invalid):
                        raise change.error
            except InvalidBlock as error:
                reason = f"block {number} of the store does not belong to this network: {error}"
                raise LocalError(reason) from None
        if (tip := self.tree.tip) is not None:
            self.emit(facts.Restored(len(self.tree), tip.height, tip.block.id.hex()))
        self._gaps.start()
        self._mine()

    def on_connected(self, event: node.Connected) -> None:
        """A peer is there."""
        self._links.connected(event)

    def on_disconnected(self, event: node.Disconnected) -> None:
        """A connection has ended, or a call has failed."""
        self._links.disconnected(event)

    def on_local(self, message: object) -> None:
        """Take a payload or a block from the node's own user."""
        if isinstance(message, Payload):
            self._add_payload(message.data)
        elif isinstance(message, Announcement):
            self._take(message, self._relay.strangers)

    def on_erred(self, event: node.Erred) -> None:
        """A peer has sent invalid bytes."""
        self._charge(self._relay.peer(event.peer), event.reason)

    def on_stopping(self, event: node.Stopping) -> None:
        """End the search, and send what still waits."""
        self._stop_search()
        self._relay.end()
        self.end()

    def settle(self) -> None:
        """Begin or end a pause."""
        self._gaps.settle()

    # Reports.

    def _tell(self, change: _Growth, entry: Entry[Block], peer: Peer) -> None:
        """Report a new block."""
        block = entry.block
        parent, name = block.parent.hex(), block.id.hex()
        best = not isinstance(change, SideBranch)
        if block.parent == ROOT:
            self.emit(facts.GenesisSeen(name))
        if block.id not in self._own:
            described = name, parent, entry.height, block.text
            self.emit(facts.BlockAccepted(*described, peer.address, best, block.nonce))
        if isinstance(change, Reorged):
            self.counts["reorgs"] += 1
            left, joined = len(change.disconnected), len(change.connected)
            fork = -1 if change.fork is None else change.fork.height
            self.emit(facts.Reorganised(left, joined, fork, name, entry.height))

    def _charge(self, peer: Peer, reason: str, unworked: Block | None = None) -> None:
        """Count an offence, and report some. No peer is banned, since sources can be forged.

        Only a report looks for the mistake in an `unworked` block, which takes some 30 hashes.
        """
        self.counts["invalid"] += 1
        peer.offences += 1
        # One host can open many connections, so all connections share a limit.
        limit = self._relay.strangers if peer.connected else peer
        if self.now >= limit.told_at + TOLD_SECONDS:
            limit.told_at = self.now
            if unworked and (found := mistake_in_work([unworked.attempt], self._settings.target)):
                reason += f"; it meets the target only if {found.condition}"
            self.emit(facts.PeerMisbehaves(peer.address, reason, peer.offences))

    # For experiments, statistics and the simulator.

    def mine_on(self, block_id: bytes | None, now: float) -> list[node.Effect]:
        """Mine on this block of the tree, and not on the tip, until called with None.

        This is for experiments with miners that do not follow the rules.
        """
        self.now, self._base = now, block_id
        self._mine()
        effects, self._effects = self._effects, []
        return effects

    @property
    def searches(self) -> bool:
        """Whether a search is running."""
        return self._template is not None

    def is_own(self, block: Block) -> bool:
        """Whether this miner found the block since it was started."""
        return block.id in self._own

    def statistics(self) -> GossipStatistics:
        """The current statistics. This is cheap."""
        tip = self.tree.tip
        return GossipStatistics(
            height=self.tree.height,
            tip="" if tip is None else tip.block.id.hex(),
            blocks=len(self.tree),
            orphans=len(self.tree.orphans),
            mined=self.counts["mined"],
            reorgs=self.counts["reorgs"],
            received=self.counts["received"],
            invalid=self.counts["invalid"],
            payloads=len(self._payloads),
            peers=len(self._links),
        )

    def neighbours(self, now: float) -> list[NeighbourStatistics]:
        """The other miners, as this one knows them."""
        return [self._links.described(peer, self.tree, now) for peer in self._relay.peers.values()]

    def check_invariants(self) -> None:
        """Assert every invariant."""
        # A check of many blocks takes long, so do it only now and then.
        self._checks += 1
        blocks = len(self.tree) + len(self.tree.orphans)
        if blocks < CHECKED_BLOCKS or not self._checks % CHECKED_EVERY:
            self.tree.check()
        self._links.check()
        template = self._template
        assert template is None or template.parent == self._parent(), "a stale search"
        assert self._settings.mines or template is None


class _Template(msgspec.Struct, frozen=True):
    """The block being mined: data, parent, and the number of its payload, or 0."""

    data: bytes
    parent: bytes
    payload: int = 0


_OWN = Peer(node.LOCAL, "itself")
