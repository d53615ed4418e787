"""Fetching missing blocks over a connection, from a miner that takes requests.

    Heartbeat ──▶ its chain is longer ──▶ AskBlocks ──▶ a batch of blocks ──▶ BatchEnd ──▶ … or done

Each request continues after the last block received (`chain/sync.py`), so a fork may have any
depth. The blocks of a batch are validated like all others.

**One source at a time.** A miner asks the peer that has waited longest, and keeps asking it while
its batches bring new blocks. A peer may lie about its chain, or send slowly. No download is ended
for that: another peer is asked as well, and the one whose batch brings nothing new waits again.
If a peer has had to wait and then brings the missing blocks, peers with a small lead wait no more.

**A missing beginning** (`missed_blocks.py`). Such a chain may continue ours, whatever its height.
So a miner fetches every tip of such a peer, and the whole chain of any other peer if it lacks a
beginning itself.
"""

from __future__ import annotations

import math
from functools import partial

import msgspec

from nonsuch.chain.sync import locator_after
from nonsuch.chain.tree import Change, Entry, Reorged
from nonsuch.networks.gossip.messages import AskBlocks, BatchEnd, GossipBlock, Heartbeat
from nonsuch.networks.gossip.peers import HAS_BLOCKS, HAS_NO_BLOCKS, Peer
from nonsuch.networks.gossip.propagation import FORWARD_BURST, Propagation, trim_to_batch
from nonsuch.node import Backoff

ANSWER_BLOCKS = 320
"""Blocks of one batch, at most. `BATCH_BYTES` has no room for more of the shortest ones."""

BUDGET_SECONDS = 0.02
"""Delay of a batch for which the peer's budget is too small."""

STALLED_SECONDS, WAIT_SECONDS_MAX = 3.0, 30.0
"""Another peer is asked as well if no batch has brought a new block for the first time, or if that
peer has waited for the second. Both double for a peer whose batch another one has overtaken."""

PATIENCE_MAX = 64
"""The largest factor for these times. On a slow line, each further batch costs seconds."""

NEAR_BLOCKS, WARY_SECONDS = 32, 3600.0
"""After a wait in vain, peers with at most this lead are asked at once for this long. Their answers
are usually short, and a liar that connects again must not delay each lost block."""

IDLE_SECONDS, NEXT_REQUEST_SECONDS = 2.0, 30.0
"""How long a call stays open after a download, and after a batch that is not the last: on a slow
line, the next request comes late."""

USELESS_SECONDS_MAX = 60.0
"""Longest pause before a peer is asked again whose batches are empty or invalid."""

DOWNLOAD_BLOCKS = 32
"""A download is long if it has put more blocks in a row on the chain. A claimed height costs
nothing, but a minority of the hash rate does not win that often against a miner that searches."""

DOWNLOAD_SECONDS, DOWNLOAD_SECONDS_MAX = 10.0, 600.0
"""How long a long download may pause the search without a new block, and in all. On a slow line,
seconds pass between two batches. Any peer outruns a miner that pauses, so after the maximum it must
show as many blocks again."""


class _Download(msgspec.Struct):
    """The `blocks` in a row up to `tip`, which the `peer` has brought last, `at` this time.

    It has been long `since` then.
    """

    peer: Peer
    tip: Entry[GossipBlock]
    at: float
    blocks: int
    since: float


class _Source(msgspec.Struct, eq=False):
    """A connected miner, and the chain that it `claims`. It may be asked from `ask_at` on.

    Its latest batch has ended with `last`; `newest` is the latest block that it brought first.
    """

    peer: Peer
    claims: Heartbeat
    last: bytes = b""
    newest: bytes = b""
    is_asked: bool = False
    asked_at: float = -math.inf
    has_waited: bool = False
    waits_since: float = math.inf
    patience: int = 1
    ask_at: float = -math.inf
    pauses: Backoff = msgspec.field(default_factory=lambda: Backoff(1.0, USELESS_SECONDS_MAX))


class Sync:
    """Asks connected miners for the blocks that this one lacks, and answers their requests."""

    def __init__(self, propagation: Propagation) -> None:
        self._propagation, self._core, self._tree = propagation, propagation.core, propagation.tree
        self._sources: dict[Peer, _Source] = {}
        self._used_until: dict[Peer, float] = {}
        self._latest = b""
        self._download: _Download | None = None
        self._progress_at = self._wary_until = -math.inf

    def take(self, peer: Peer, message: object) -> None:
        """Take a message of a connection that is no block."""
        if isinstance(message, Heartbeat):
            self._on_heartbeat(peer, message)
        elif isinstance(message, AskBlocks):
            self._answer(peer, message)
        elif isinstance(message, BatchEnd):
            self._on_batch_end(peer, message.last)

    def remove(self, peer: Peer) -> None:
        """Forget a peer whose connection has ended."""
        self._core.cancel((AskBlocks, peer))
        self._used_until.pop(peer, None)
        if self._sources.pop(peer, None) is not None:
            self.review()

    def used_until(self, peer: Peer) -> float:
        """How long the connection to this peer must stay open for requests."""
        return self._used_until.get(peer, -math.inf)

    def is_far_ahead(self, peer: Peer, height: int) -> bool:
        """Whether we download the peer's chain, and many more blocks follow this height."""
        return peer.state.is_ahead and self._sources[peer].claims.height > height + FORWARD_BURST

    def note_new_tip(
        self, peer: Peer, tip: Entry[GossipBlock], change: Change[GossipBlock]
    ) -> None:
        """Note that a block of a peer that is ahead has become our tip."""
        last, now = self._download, self._core.now
        base, blocks, since = tip.parent, 1, now
        if isinstance(change, Reorged):
            base, blocks = change.fork, len(change.connected)
        if last and last.tip is base and now < last.since + DOWNLOAD_SECONDS_MAX:
            blocks += last.blocks
            since = last.since if last.blocks > DOWNLOAD_BLOCKS else now
        self._download = _Download(peer, tip, now, blocks, since)

    def is_in_long_download(self) -> bool:
        """Whether the next batch would make a block on our tip stale."""
        last = self._download
        if last is None or last.blocks <= DOWNLOAD_BLOCKS or last.tip is not self._tree.tip:
            return False
        goes_on = last.peer in self._sources and last.peer.state.is_ahead
        return goes_on and self._core.now < last.at + DOWNLOAD_SECONDS

    def lacks_beginning(self, peer: Peer) -> bool:
        """Whether the chain of this peer has no genesis, so that its blocks may be orphans."""
        source = self._sources.get(peer)
        return source is not None and not source.claims.is_whole

    # Asking.

    def _on_heartbeat(self, peer: Peer, heartbeat: Heartbeat) -> None:
        source = self._sources.setdefault(peer, _Source(peer, heartbeat))
        if source.claims.is_whole != heartbeat.is_whole:
            source.last = b""
        source.claims = heartbeat
        peer.note_tip(heartbeat.tip)
        self._note_need(source)
        if peer.state.is_ahead and not source.is_asked:
            self.review()

    def note_new_block(self, peer: Peer, block: GossipBlock) -> None:
        """Note that a peer was the first to send this block."""
        source = self._sources.get(peer)
        if source is not None and source.is_asked:
            self._latest = source.newest = block.id
            self._progress_at = self._core.now

    def _on_batch_end(self, peer: Peer, last: bytes) -> None:
        source, tree = self._sources.get(peer), self._tree
        if source is None or not source.is_asked:
            return
        is_useful = last != source.last and (last in tree or last in tree.orphans)
        source.is_asked, source.last = False, last
        if is_useful:
            source.pauses.reset()
            self._latest = last
        else:
            source.ask_at = self._core.now + source.pauses.next_seconds(0.0)
        is_first = last == source.newest
        is_overtaken = not is_first and any(other.is_asked for other in self._sources.values())
        source.patience = min(2 * source.patience, PATIENCE_MAX) if is_overtaken else 1
        if is_useful and is_first and self._has_missing_blocks(source):
            self._ask(source)
            return
        if is_first and source.has_waited:
            self._wary_until = self._core.now + WARY_SECONDS
        source.has_waited = False
        self.review()

    def review(self) -> None:
        """Ask the peers whose turn it is. Call this each second."""
        sources, now = self._sources.values(), self._core.now
        for source in sources:
            self._note_need(source)
        waiting = [s for s in sources if s.waits_since < math.inf and now >= s.ask_at]
        asked = (max(s.asked_at, self._progress_at) for s in sources if s.is_asked)
        is_busy = any(now < since + WAIT_SECONDS_MAX for since in asked)
        for source in sorted(waiting, key=lambda source: source.waits_since):
            waited = (now - source.waits_since) / source.patience
            stalled = min(waited, (now - self._progress_at) / source.patience)
            is_near = 0 < source.claims.height - self._tree.height <= NEAR_BLOCKS
            is_due = stalled >= STALLED_SECONDS or waited >= WAIT_SECONDS_MAX
            if not is_busy or is_due or (is_near and now < self._wary_until):
                self._ask(source)
                is_busy = True
            else:
                source.has_waited = True

    def _note_need(self, source: _Source) -> None:
        peer, now = source.peer, self._core.now
        waits = not source.is_asked and self._has_missing_blocks(source)
        source.waits_since = min(source.waits_since, now) if waits else math.inf
        peer.change_state(HAS_BLOCKS if waits or source.is_asked else HAS_NO_BLOCKS)
        if peer.state.is_ahead:
            self._used_until[peer] = max(self.used_until(peer), now + IDLE_SECONDS)

    def _has_missing_blocks(self, source: _Source) -> bool:
        claims, tree = source.claims, self._tree
        if claims.height < 0 or claims.tip == source.last:
            return False
        if not claims.is_whole:
            return claims.tip not in tree
        if claims.tip in tree.orphans:
            return True  # The miner may withhold its blocks until this orphan joins its tree.
        return self._beats_our_chain(claims) or self._may_have_our_beginning(source)

    def _beats_our_chain(self, claims: Heartbeat) -> bool:
        """A miner that does not count may get no next block, so the lower hash ends a tie."""
        tip = self._tree.tip
        if tip is None or claims.height != tip.height or self._propagation.settings.counts:
            return claims.height > self._tree.height
        return claims.tip < tip.block.id and claims.tip not in self._tree

    def _may_have_our_beginning(self, source: _Source) -> bool:
        return source.claims.is_whole and self._tree.lowest > 0

    def _ask(self, source: _Source) -> None:
        source.is_asked, source.asked_at, source.waits_since = True, self._core.now, math.inf
        if self._may_have_our_beginning(source):
            locator = [block.id for block in self._propagation.beginning_locator()]
        else:
            # Another connection may have brought more of the branch. With an adopted branch, its
            # latest block could make the answer skip the missing beginning.
            latest = b"" if self._tree.adopted else self._latest
            locator = [latest, *locator_after(self._tree, source.last or latest)]
        ids = dict.fromkeys(filter(None, [source.last, *locator]))
        self._core.send(source.peer.number, AskBlocks((*ids,)))

    # Answering.

    def _answer(self, peer: Peer, request: AskBlocks) -> None:
        """Send what follows the highest block of the locator that our chain has."""
        core, tree = self._core, self._tree
        shared = (e for e in map(tree.entry, request.locator) if e and tree.on_best(e))
        fork = max(shared, key=lambda entry: entry.height, default=None)
        start = tree.root if fork is None else fork.block.id
        blocks = trim_to_batch(tree.successors(start, ANSWER_BLOCKS))
        has_more = bool(blocks) and tree.entry(blocks[-1].id) is not tree.tip
        self._used_until[peer] = core.now + (NEXT_REQUEST_SECONDS if has_more else IDLE_SECONDS)
        if self._propagation.spend_budget(peer, blocks):
            self._propagation.send_blocks([peer], blocks)
            core.send(peer.number, BatchEnd(blocks[-1].id if blocks else start))
        else:
            again = partial(self._answer, peer, request)
            core.at(core.now + BUDGET_SECONDS, again, key=(AskBlocks, peer))
