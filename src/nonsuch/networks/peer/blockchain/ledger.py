"""The blockchain and the mempool: what peers agree on, without their messages.

The ledger is the same under every rule, and asks its `rule` (`rule_interface.py`) for all that
differs. `chain_state.py` has its data. The transactions of a new block leave the mempool, and those
that a reorganisation takes out of the chain go back to its front.

**Blocks from the future** can be set aside: they leave the tree, and return when their time comes.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice

import msgspec

from nonsuch.chain import validation
from nonsuch.chain.index import CandidateIndex
from nonsuch.chain.tree import Change, Entry, Extended, Invalid, Reorged, SideBranch, branch
from nonsuch.errors import LocalError, RecordsRefused
from nonsuch.networks.peer.block import (
    AnyTransaction,
    Block,
    Header,
    key_of,
    read_body,
    read_header,
    target_of_bits,
)
from nonsuch.networks.peer.blockchain.chain_state import ChainState
from nonsuch.networks.peer.blockchain.consensus_rules import WrongTransaction
from nonsuch.networks.peer.blockchain.rule_interface import Rule
from nonsuch.networks.peer.records import BlockKept, BlocksSetAside, ChainRecord
from nonsuch.networks.peer.settings import PeerSettings

CORRECTED_SECONDS = 60.0
"""A clock that is set back by less than this makes no difference."""

ASIDE_BLOCKS_MAX = 2**18
"""Blocks from the future that a peer sets aside: a month of blocks that take ten seconds. If there
are more, they stay in the chain."""


class Ledger(ChainState):
    """The chain under a `rule`, with its `terms`. `unix` is always Unix time in seconds."""

    def __init__(self, settings: PeerSettings, rule: type[Rule]) -> None:
        self.terms = rule.terms(settings.chain)
        super().__init__(settings, self.terms.genesis, self._validate)
        self.reorgs = 0
        self._unix = 0.0
        self._latest_timestamp = 0
        # Each block after the latest timestamp of its branch; sorted by that, and parents first.
        self._aside: deque[tuple[int, Block]] = deque()
        self.tree.connect(self.genesis)
        self._add_to_index(self.tip)
        self.rule = rule(self)

    def is_better(self, work: int, tip: bytes) -> bool:
        """Whether a chain with this work and this last block would replace ours."""
        ours = self.tip
        return work > ours.chainwork or (work == ours.chainwork and self._wins_tie(tip))

    def _wins_tie(self, block_id: bytes) -> bool:
        return self._tie_key(block_id) < self._tie_key(self.tip.block.id)

    def _tie_key(self, block_id: bytes) -> int:
        """Of two branches with the same work, the lower key wins, and then the older branch."""
        return int.from_bytes(block_id) if self.terms.smaller_id_wins else 0

    def is_worth_keeping(self, work: int) -> bool:
        """Whether a branch with this work has paid for the memory of its blocks."""
        height = int(max(0, self.tip.height - self.terms.near_blocks))
        return work >= self.tree.best(height).chainwork

    def connect(
        self, block: Block, source: int, unix: float, *, wanted: bool = True
    ) -> list[Change[Block]]:
        """Add a block whose header and body were checked alone; see `BlockTree.connect`."""
        self._unix = unix
        prefer = self._wins_tie(block.id)
        changes = self.tree.connect(block, source=source, now=unix, prefer=prefer, wanted=wanted)
        for change in changes:
            self._on_tree_change(change)
        return changes

    def _validate(self, block: Block, parent: Entry[Block] | None) -> None:
        if parent is None:
            validation.check_genesis(block.id, self.genesis.id)
        else:
            self.rule.check_in_branch(block, parent, self._unix)

    def _on_tree_change(self, change: Change[Block]) -> None:
        if isinstance(change, Extended | Reorged | SideBranch):
            entry = self.tree.entry(change.block.id)
            assert entry is not None, "the block has just joined the tree"
            self._add_to_index(entry)
            if isinstance(change, Extended):
                self.remove(change.block.keys)
                self.rule.follow_tip((change.block,), is_reorg=False)
            elif isinstance(change, Reorged):
                self._on_reorg(change)
            self._clear_caches()

    def _add_to_index(self, entry: Entry[Block]) -> None:
        assert entry.order == len(self._entries), "entries must come in order"
        self._entries.append(entry)
        self._index.add(entry.block.keys, entry.order)
        self._latest_timestamp = max(self._latest_timestamp, entry.block.timestamp)

    def _on_reorg(self, change: Reorged[Block]) -> None:
        """Transactions that left the chain wait again, unless the new branch has them too."""
        self.reorgs += 1
        joined = dict.fromkeys(key for block in change.connected for key in block.keys)
        left = self._returning(reversed(change.disconnected))
        self.remove(joined)
        self.put_in_front(transaction for transaction in left if key_of(transaction) not in joined)
        self.rule.follow_tip(change.connected, is_reorg=True)

    def _returning(self, blocks: Iterable[Block]) -> Iterator[AnyTransaction]:
        """The transactions of these blocks that another block could take."""
        first = int(self.terms.has_coinbase)
        return (transaction for block in blocks for transaction in block.transactions[first:])

    # Blocks from the future.

    def is_too_new(self, timestamp: int, unix: float) -> bool:
        """Whether a block with this timestamp is not valid yet."""
        return timestamp > unix + self.terms.ahead_seconds_max

    def seconds_ahead_of(self, unix: float) -> float:
        """How far the newest block of the tree is ahead of this time."""
        return self._latest_timestamp - unix

    def is_ahead_of(self, unix: float) -> bool:
        """Whether the tree has blocks that are too new: our clock was set back since they came."""
        return self.is_too_new(self._latest_timestamp, unix + CORRECTED_SECONDS)

    def set_aside(self, after: int) -> tuple[int, Reorged[Block] | None]:
        """Set aside the blocks dated `after` this time, and all that follow them, if there is room.

        Returns their number, and the change of the tip. Their transactions wait again.
        """
        entries = self._entries_after(after)
        if len(self._aside) + len(entries) > ASIDE_BLOCKS_MAX:
            return 0, None
        if change := self._move_aside(entries):
            self._on_reorg(change)
        self._clear_caches()
        return len(entries), change

    def _entries_after(self, after: int) -> list[Entry[Block]]:
        entries: dict[Entry[Block], None] = {}
        for entry in islice(self.tree, 1, None):  # The first is the genesis.
            if entry.parent in entries or entry.block.timestamp > after:
                entries[entry] = None
        return [*entries]

    def _move_aside(self, entries: Sequence[Entry[Block]]) -> Reorged[Block] | None:
        earlier = [block for _, block in self._aside if block.id not in self.tree]
        dated: dict[bytes, tuple[int, Block]] = {}
        for block in (*(entry.block for entry in entries), *earlier):
            inherited = dated[block.parent][0] if block.parent in dated else 0
            dated[block.id] = max(block.timestamp, inherited), block
        self._aside = deque(sorted(dated.values(), key=lambda pair: pair[0]))
        change = self.tree.remove(entries, lambda block: self._tie_key(block.id))
        self._latest_timestamp = max(entry.block.timestamp for entry in self.tree)
        return change

    def has_due_block(self, unix: float) -> bool:
        """Whether the time has come for a block that was set aside."""
        return bool(self._aside) and not self.is_too_new(self._aside[0][0], unix)

    def take_due_block(self) -> Block:
        """That block, for `connect`. It may be in the tree again already."""
        return self._aside.popleft()[1]

    # After a restart.

    def restore_records(self, stored: Sequence[object]) -> Iterable[object]:
        """Restore the tree and the mempool from a journal, and return the rule's facts.

        `records.py` says what is checked again. After `RecordsRefused`, the ledger is unusable.
        """
        left = self._restore_blocks(one for one in stored if isinstance(one, ChainRecord))
        self.reorgs += len(left)
        # In the order of separate reorganisations: the blocks that left last come first.
        blocks = dict.fromkeys(block for reorg in reversed(left) for block in reversed(reorg))
        return self.rule.start(stored, self._returning(blocks))

    def _restore_blocks(self, records: Iterable[ChainRecord]) -> list[tuple[Block, ...]]:
        """Returns the blocks that have left the best chain, for each reorganisation."""
        tree, entries = self.tree, self._entries
        tip, number = self.tip, 0
        left: list[tuple[Block, ...]] = []
        try:
            for record in records:
                if isinstance(record, BlocksSetAside):
                    if reorg := self._move_aside(self._entries_after(record.after)):
                        left.append(reorg.disconnected)
                    tip = self.tip
                    continue
                number += 1
                header = read_header(record.data)
                if number == 1:
                    self._refuse_other_rules(header)
                self.rule.check_header(header)
                if header.parent == tip.block.id:
                    tip = tree.append(self._index_stored_block(record, header, tip))
                    entries.append(tip)
                elif header.id not in tree:
                    change = self._restore_side_block(record, header)
                    if isinstance(change, Reorged):
                        left.append(change.disconnected)
                    tip = self.tip
        except (validation.InvalidBlock, LocalError, msgspec.DecodeError) as error:
            raise RecordsRefused(f"block {number} of the journal is invalid: {error}") from None
        return left

    def restore_untrusted(self, record: BlockKept, header: Header, unix: float) -> None:
        """Add a stored block with all checks. Raises `InvalidBlock` and `msgspec.DecodeError`."""
        if len(self.tree) == 1:
            try:
                self._refuse_other_rules(header)
            except LocalError as error:
                raise validation.WrongGenesis(str(error)) from None
        self.rule.check_header(header)
        if header.parent not in self.tree:
            raise validation.WrongParent("its parent is missing")
        block = Block.of(header, read_body(record.data)[0])
        self.rule.check_body(block)
        if record.keys and record.keys != BlockKept.of(block).keys:
            raise WrongTransaction("the keys in its record are not those of its transactions")
        if isinstance(change := self.connect(block, 0, unix)[0], Invalid):
            raise change.error

    def _refuse_other_rules(self, first: Header) -> None:
        """The genesis depends on the network's name, which the journal does not have."""
        if first.bits != self.bits:
            raise LocalError(f"it has other target bits; use --target {target_of_bits(first.bits)}")
        if first.parent not in self.tree:
            other = f"another --network than {self.chain.network!r}"
            if options := self.terms.genesis_options:
                other += f", or with other values than {options}"
            advice = f"if the chain was made with {other}, use that value"
            raise LocalError(f"its parent is missing; {advice}")

    def _index_stored_block(self, record: BlockKept, header: Header, parent: Entry[Block]) -> Block:
        block, keys = self.rule.read_block(record, header, parent)
        self._index.add(keys, len(self._entries))
        self._latest_timestamp = max(self._latest_timestamp, header.timestamp)
        return block

    def _restore_side_block(self, record: BlockKept, header: Header) -> Change[Block]:
        tree = self.tree
        parent = tree.entry(header.parent)
        if parent is None:
            raise LocalError("its parent is missing")
        block = self._index_stored_block(record, header, parent)
        change = tree.restore(block, parent, prefer=self._wins_tie(header.id))
        self._entries.append(tree.entry(header.id))
        return change

    def check(self) -> None:
        """Assert every invariant, unless nothing has changed since the last check."""
        if self._is_checked:
            return
        self._is_checked = True
        tree = self.tree
        tree.check()
        assert not any(self.is_better(entry.chainwork, entry.block.id) for entry in tree), (
            "there is a better tip"
        )
        keys = {entry: entry.block.keys for entry in tree}
        confirmed = [key for entry in branch(self.tip) for key in keys[entry]]
        assert len(confirmed) == len(set(confirmed)), "a transaction is in the chain twice"
        for key in confirmed:
            assert key not in self.waiting, "a waiting transaction is in the chain"
        here = [entry for entry in self._entries if entry is not None]
        assert here == list(self.tree), "entries and tree differ"
        index = CandidateIndex()
        for entry in here:
            assert self._entries[entry.order] is entry
            index.add(keys[entry], entry.order)
        assert index == self._index, "the index names other blocks"
        self.rule.check()
