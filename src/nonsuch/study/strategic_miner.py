"""A gossip miner that follows a strategy: the same object as in the block-level engine.

The strategy decides on which block the miner searches, and when its blocks become public. A hidden
block stays outside the miner's tree, so no echo and no answer to a peer can reveal it.

`world_engine.py` has this miner for a study, and `real_attacker.py` for a real network.
"""

from __future__ import annotations

from itertools import takewhile

from nonsuch.chain.tree import Entry, Joined, Reorged, branch
from nonsuch.networks.gossip.messages import GossipBlock
from nonsuch.networks.gossip.miner import CHAIN_SUBJECT, ITSELF, Miner
from nonsuch.networks.gossip.peers import Peer
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.study.blocks import Blocks
from nonsuch.study.strategies import Strategy, View, check_known

OTHERS = -1
"""The finder of a block of which only the content is known."""


class BlockNumbers:
    """The numbers by which strategies call blocks. `first` is 0, and the others follow it."""

    def __init__(self, blocks: Blocks, first: bytes) -> None:
        self.blocks = blocks
        self.numbers = {first: 0}

    def add(self, block: GossipBlock, finder: int, now: float) -> int:
        """The number of a block. If it is new, `finder` has found it now."""
        if block.id not in self.numbers:
            self.numbers[block.id] = self.blocks.add(finder, self.numbers[block.parent], now)
        return self.numbers[block.id]


class StrategicMiner(Miner):
    """A miner that is honest until a subclass calls `_begin_history`.

    `_known` has the blocks that the strategy has found or heard of, by number. The miner searches
    on `_mined_on`, which is the strategy's tip after each event.
    """

    def __init__(self, settings: GossipSettings) -> None:
        super().__init__(settings)
        self._known: dict[int, Entry[GossipBlock]] = {}
        self._new: list[Entry[GossipBlock]] = []
        self._mined_on: Entry[GossipBlock] | None = None

    def _begin_history(self, strategy: Strategy, view: View, register: BlockNumbers) -> None:
        """Let a new strategy begin, with the tip of the public chain as its block 0."""
        assert self.tree.tip is not None
        self._strategy, self._view, self._register = strategy, view, register
        self._known, self._began_at = {0: self.tree.tip}, self.now
        strategy.begin(view)
        self._switch_to(self._entry_of(strategy.tip))

    # What the miner does in another way.

    def _add_own_block(self, block: GossipBlock) -> None:
        """Hide the block, but store it: after a restart it is public."""
        if self._mined_on is None:
            super()._add_own_block(block)
            return
        self._mined_on = Entry(block, self._mined_on, 0)
        self._new.append(self._mined_on)
        self.keep(CHAIN_SUBJECT, self._record_of(block))
        self._emit_mined(self._mined_on)

    def _is_stored(self, block: GossipBlock) -> bool:
        return self._is_known(block.id) or super()._is_stored(block)

    def _forward(self, entry: Entry[GossipBlock], peer: Peer) -> None:
        """Only the strategy passes blocks on."""
        if self._mined_on is None:
            super()._forward(entry, peer)
        elif peer is not ITSELF:
            self._third_party.forward(entry, peer)  # It only notes the blocks of others.
            self._new.append(entry)

    def _next_parent_id(self) -> bytes:
        return super()._next_parent_id() if self._mined_on is None else self._mined_on.block.id

    def _mine_on_tip(self) -> None:
        """Wait for `settle`: the strategy has not chosen its tip yet."""

    def _requeue_payloads(self, change: Reorged[GossipBlock]) -> None:
        """Payloads follow the strategy's branch, and not the public chain: see `_switch_to`."""
        if isinstance(change, Joined):  # The missing beginning may have some of them.
            ids = (entry.block.id for entry in branch(self._mined_on))
            self._payloads.confirm(filter(None, map(self._own.get, ids)))

    def _report_reorganisation(self, change: Reorged[GossipBlock], height: int) -> None:
        """Reports follow the strategy's branch too."""
        if self._mined_on is None:
            super()._report_reorganisation(change, height)

    def settle(self) -> None:
        """Ask the strategy, and search on its tip."""
        self._run_strategy()
        super().settle()
        super()._mine_on_tip()

    # The strategy.

    def _run_strategy(self) -> None:
        new, self._new = self._new, []
        for entry in new:
            # A block may fork before block 0, or come again after it was evicted.
            if entry.block.parent in self._register.numbers and not self._is_known(entry.block.id):
                self._notify_strategy(entry)
        if new:
            self._switch_to(self._entry_of(self._strategy.tip))

    def _notify_strategy(self, entry: Entry[GossipBlock]) -> None:
        view, is_own = self._view, entry is self._mined_on
        view.now = self.now - self._began_at
        block = self._register.add(entry.block, view.me if is_own else OTHERS, view.now)
        self._known[block] = entry
        if view.finder(block) == OTHERS:
            self._register.blocks.send(block, OTHERS, view.now)
        (self._strategy.found if is_own else self._strategy.heard)(block)

    def _is_known(self, block_id: bytes) -> bool:
        return bool(self._known) and self._register.numbers.get(block_id) in self._known

    def _entry_of(self, block: int) -> Entry[GossipBlock]:
        check_known(self._view.me, block, is_known=block in self._known)
        return self._known[block]

    def _switch_to(self, tip: Entry[GossipBlock]) -> None:
        """Mine on this block. The payloads of the branch that the miner leaves wait again."""
        old: Entry[GossipBlock] | None = self._mined_on or tip
        new: Entry[GossipBlock] | None = tip
        left, joined = [], []
        while (old and old.block.id) != (new and new.block.id):
            if old and (new is None or old.height >= new.height):
                left.append(old.block)
                old = old.parent
            elif new:
                joined.append(new.block)
                new = new.parent
        change = Reorged(tip.block, old, (*left,), (*reversed(joined),))
        super()._requeue_payloads(change)
        # If a missing beginning has changed the heights, the same blocks leave and join.
        if left and all(block.id != left[0].id for block in joined):
            super()._report_reorganisation(change, tip.height)
        self._mined_on = tip

    def _hidden_branch(self, tip: Entry[GossipBlock] | None) -> list[GossipBlock]:
        """The blocks up to `tip` that are not in the tree, oldest first."""
        blocks = (entry.block for entry in branch(tip))
        return [*takewhile(lambda block: block.id not in self.tree, blocks)][::-1]

    def _add_to_tree(self, block: GossipBlock) -> None:
        """Make a block public, if it is hidden. The caller sends it."""
        self._on_new_blocks(self.tree.connect(block, prefer=True, wanted=True), ITSELF)
