"""The blockchain and the mempool: what peers agree on, without their messages.

**Each transaction is held once.** On any branch a transaction is in at most one block. An index
says which blocks of the tree may contain it, and a block that repeats a transaction of its branch
is invalid. A waiting transaction is never in the best chain: those in a new block leave the
mempool, and those that a reorganisation takes out of the chain go back to its front.

**Blocks from the future** can be set aside: they leave the tree, and return when their time comes.

**The rule** is all that differs between two kinds of peer: the form of a transaction, the checks of
a block, the winner of a tie, and the next block. `committed_ledger.py` has the default rule, and
`coins/ledger.py` the coin rule.
"""

from __future__ import annotations

import hashlib
import math
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import islice

import msgspec

from nonsuch.chain import validation
from nonsuch.chain.facts import BlockContent
from nonsuch.chain.index import CandidateIndex, Candidates
from nonsuch.chain.mempool import Mempool, TransactionRefused
from nonsuch.chain.orphans import OrphanLimits
from nonsuch.chain.tree import (
    BlockTree,
    Change,
    Entry,
    Extended,
    Invalid,
    Reorged,
    SideBranch,
    branch,
)
from nonsuch.chain.validation import AHEAD_SECONDS_MAX
from nonsuch.errors import LocalError, RecordsRefused
from nonsuch.networks.peer.block import (
    ROOT,
    AnyTransaction,
    Block,
    BranchEnd,
    Header,
    Template,
    key_of,
    keys_of,
    read_body,
    read_header,
    size_of,
    target_of_bits,
)
from nonsuch.networks.peer.consensus_rules import (
    WrongTransaction,
)
from nonsuch.networks.peer.facts import DESCRIBED_MAX
from nonsuch.networks.peer.messages import (
    KNOWN_MAX,
    SHORT_KEY_BYTES,
    CompactBlock,
    join_short_keys,
    split_short_keys,
)
from nonsuch.networks.peer.records import (
    BlockKept,
    BlocksSetAside,
    ChainRecord,
    PaymentDropped,
    TransactionPooled,
)
from nonsuch.networks.peer.settings import PeerSettings

CORRECTED_SECONDS = 60.0
"""A clock that is set back by less than this makes no difference."""

ASIDE_BLOCKS_MAX = 2**18
"""Blocks from the future that a peer sets aside: a month of blocks that take ten seconds. If there
are more, they stay in the chain."""

WAITING_BYTES_MAX = 2**22
"""Most bytes in the mempool: five thousand of the longest transactions take half of it."""


class TransactionConfirmed(TransactionRefused):
    """The transaction is already in the best chain."""


class Ledger(ABC):
    """A tree of blocks and the waiting transactions. `unix` is always Unix time in seconds."""

    rule_name: str
    """The name of the rule in a hello."""

    ahead_seconds_max = AHEAD_SECONDS_MAX
    """How far a block may be dated ahead of our clock."""

    has_fixed_target = True
    """Whether all blocks have the same work, whatever the chain's parameters are."""

    has_short_blocks = True
    """Whether all blocks of a request fit into one answer."""

    renew_seconds = math.inf
    """Time after which a search takes a new template, even if its own is still for the tip."""

    def __init__(self, settings: PeerSettings, genesis: Block) -> None:
        self._settings = settings
        self.chain = settings.chain
        self.genesis = genesis
        self.bits = genesis.header.bits
        # A block is checked against the index of its branch, so its parent must be known: the tree
        # keeps no orphans, and missing blocks are fetched in order.
        no_orphans = OrphanLimits(count=0, bytes=0, per_source=0)
        self.tree: BlockTree[Block] = BlockTree(
            ROOT, self._validate, orphans=no_orphans, forget=self._remove_from_index
        )
        self.waiting = Mempool[bytes, AnyTransaction](settings.waiting_max, WAITING_BYTES_MAX)
        self.reorgs = 0
        self._records: dict[bytes, PaymentDropped | TransactionPooled | None] = {}
        # Entries by the numbers that the index uses; None if the tree has forgotten the entry.
        self._entries: list[Entry[Block] | None] = []
        self._index = CandidateIndex()
        self._unix = 0.0
        self._latest_timestamp = 0
        # Each block after the latest timestamp of its branch; sorted by that, and parents first.
        self._aside: deque[tuple[int, Block]] = deque()
        self._digest: bytes | None = None
        self._is_checked = False
        self._keys: list[bytes] | None = None
        self.tree.connect(self.genesis)
        self._add_to_index(self.tip)

    @property
    def tip(self) -> Entry[Block]:
        """The last block of the best chain; there is always one."""
        tip = self.tree.tip
        assert tip is not None, "a ledger always has its genesis"
        return tip

    def is_better(self, work: int, tip: bytes) -> bool:
        """Whether a chain with this work and this last block would replace ours."""
        ours = self.tip
        return work > ours.chainwork or (work == ours.chainwork and self._wins_tie(tip))

    def _wins_tie(self, block_id: bytes) -> bool:
        return self._tie_key(block_id) < self._tie_key(self.tip.block.id)

    def _tie_key(self, block_id: bytes) -> int:
        """Of two branches with the same work, the lower key wins, and then the older branch."""
        return 0

    def is_confirmed(self, key: bytes) -> bool:
        """Whether the transaction with this key is in the best chain."""
        return any(map(self.tree.on_best, self.blocks_with(key)))

    def blocks_with(self, key: bytes) -> Iterator[Entry[Block]]:
        """The blocks of all branches that contain the transaction with this key."""
        return self._blocks_holding(self._index.candidates((key,)))

    # Blocks. Each check raises `InvalidBlock`.

    @abstractmethod
    def check_header(self, header: Header) -> None:
        """Check a header alone."""

    def check_successor(self, header: Header, parent: BranchEnd) -> None:  # noqa: B027
        """Check a header in its branch, whose blocks may not have come yet."""

    @abstractmethod
    def check_body(self, block: Block) -> None:
        """Check the transactions of a block alone."""

    @abstractmethod
    def _validate_in_branch(self, block: Block, parent: Entry[Block]) -> None:
        """Check all that depends on the block's branch, or on our clock."""

    def is_worth_keeping(self, work: int) -> bool:
        """Whether a branch with this work has paid for the memory of its blocks."""
        return True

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
            self._validate_in_branch(block, parent)

    def _on_tree_change(self, change: Change[Block]) -> None:
        if isinstance(change, Extended | Reorged | SideBranch):
            entry = self.tree.entry(change.block.id)
            assert entry is not None, "the block has just joined the tree"
            self._add_to_index(entry)
            if isinstance(change, Extended):
                self._on_extended(change.block)
            elif isinstance(change, Reorged):
                self.reorgs += 1
                self._on_reorg(change)
            self._clear_caches()

    def _add_to_index(self, entry: Entry[Block]) -> None:
        assert entry.order == len(self._entries), "entries must come in order"
        self._entries.append(entry)
        self._index.add(entry.block.keys, entry.order)
        self._latest_timestamp = max(self._latest_timestamp, entry.block.timestamp)

    def _remove_from_index(self, entry: Entry[Block]) -> None:
        """Remove an entry from the index, because it has left the tree."""
        self._entries[entry.order] = None
        self._index.remove(entry.block.keys, entry.order)

    def _blocks_holding(self, candidates: Candidates) -> Iterator[Entry[Block]]:
        """The candidates that really contain the transaction with their key."""
        for key, order in candidates:
            entry = self._entries[order]
            assert entry is not None, "the index names a forgotten block"
            if key in entry.block.keys:
                yield entry

    def _on_extended(self, block: Block) -> None:
        self._confirm_transactions(block.keys)

    def _on_reorg(self, change: Reorged[Block]) -> None:
        """Transactions that left the chain wait again, unless the new branch has them too."""
        joined = dict.fromkeys(key for block in change.connected for key in block.keys)
        left = self._returning(reversed(change.disconnected))
        self._confirm_transactions(joined)
        self._put_in_front(transaction for transaction in left if key_of(transaction) not in joined)

    def _returning(self, blocks: Iterable[Block]) -> Iterator[AnyTransaction]:
        """The transactions of these blocks that another block could take."""
        return (transaction for block in blocks for transaction in block.transactions)

    def _put_in_front(self, transactions: Iterable[AnyTransaction]) -> None:
        self.waiting.restore((key_of(one), one, size_of(one)) for one in transactions)
        self._clear_caches()

    def _confirm_transactions(self, keys: Collection[bytes]) -> None:
        if not self.waiting:
            return
        self._records |= {key: None for key in keys if key in self.waiting}
        self.waiting.confirm(keys)

    def take_records(self) -> dict[bytes, PaymentDropped | TransactionPooled | None]:
        """The new record of each transaction that has left or rejoined the mempool, or None."""
        records, self._records = self._records, {}
        return records

    # Transactions.

    def submit(self, transaction: AnyTransaction, unix: float) -> bytes:
        """Let a transaction wait for a block. Returns its key.

        Raises `WrongTransaction`, or a `TransactionRefused` such as `TransactionConfirmed`.
        """
        key = self._admit(transaction, unix)
        self.waiting.add(key, transaction, size_of(transaction))
        self._clear_caches()
        return key

    @abstractmethod
    def _admit(self, transaction: AnyTransaction, unix: float) -> bytes:
        """The key of a transaction that may wait. Raises what `submit` raises."""

    def restore(self, transactions: Iterable[AnyTransaction]) -> list[bytes]:
        """Earlier transactions wait again, in this order, even if there are more than the limit.

        Returns the keys of those that are already in the best chain.
        """
        keyed = {key_of(transaction): transaction for transaction in transactions}
        confirmed = [key for key in keyed if self.is_confirmed(key)]
        gone = set(confirmed)
        self._put_in_front(keyed[key] for key in keyed if key not in gone)
        return confirmed

    @property
    def digest(self) -> bytes:
        """A digest of all waiting transactions, in any order: it is equal for equal mempools."""
        if self._digest is None:
            self._digest = hashlib.sha256(b"".join(sorted(self._waiting_keys()))).digest()
        return self._digest

    @property
    def short_keys(self) -> bytes:
        """The short keys of all waiting transactions, joined, as `AskTransactions` sends them."""
        return join_short_keys(self._waiting_keys()[:KNOWN_MAX])

    def unknown_to(self, short_keys: bytes, limit: int) -> tuple[AnyTransaction, ...]:
        """Up to `limit` waiting transactions whose short keys are not in `short_keys`."""
        short = set(split_short_keys(short_keys))
        pairs = zip(self._waiting_keys(), self.waiting, strict=True)
        missing = (transaction for key, transaction in pairs if key[:SHORT_KEY_BYTES] not in short)
        return tuple(islice(missing, limit))

    def rebuild(self, compact: CompactBlock) -> Block | None:
        """The announced block; None if a transaction is missing, or if the root is another one.

        Two keys may begin alike, so another root proves no lie. The transactions of the tip count
        too: they have left the mempool, but a rival of the tip has most of them.
        """
        tip, header = self.tip.block, Header(compact.header)
        pairs = zip(
            (*tip.keys, *self._waiting_keys()), (*tip.transactions, *self.waiting), strict=True
        )
        known = {key[:SHORT_KEY_BYTES]: transaction for key, transaction in pairs}
        try:
            found = [known[short] for short in split_short_keys(compact.keys)]
        except KeyError:
            return None
        block = Block.of(header, (compact.coinbase, *found))
        return block if validation.merkle_root(block.keys) == header.root else None

    def _waiting_keys(self) -> list[bytes]:
        if self._keys is None:
            self._keys = [*keys_of(self.waiting)]
        return self._keys

    def _clear_caches(self) -> None:
        self._digest = self._keys = None
        self._is_checked = False

    # For people.

    def describe(self, transaction: AnyTransaction) -> tuple[str, str]:
        """The sender and the content of a transaction, valid or not."""
        if isinstance(transaction, bytes):
            return "", transaction.hex()
        return transaction.sender, transaction.content

    def line_of(self, transaction: AnyTransaction) -> str:
        """A valid transaction as one line."""
        return ": ".join(self.describe(transaction))

    def content_of(self, block: Block, height: int) -> BlockContent:
        """The event that says what a valid block contains."""
        header, described = block.header, block.transactions[:DESCRIBED_MAX]
        data, keys = "\n".join(map(self.line_of, described)), tuple(key.hex() for key in block.keys)
        payments = tuple(one.hex() for one in described if isinstance(one, bytes))
        ids = block.id.hex(), height, block.parent.hex()
        return BlockContent(*ids, header.nonce, data, keys, self._fields_of(block), payments)

    def _fields_of(self, block: Block) -> dict[str, int | str]:
        header = block.header
        proof = {"target": header.target_text, "bits": f"{header.bits:08x}"}
        numbers = {"timestamp": header.timestamp, "version": header.version}
        return {**proof, "root": header.root.hex(), **numbers, "transactions": len(block.keys)}

    # The next block.

    @abstractmethod
    def template(self, unix: float) -> Template | None:
        """The block to search for on the tip; None if there is nothing to mine now."""

    @property
    @abstractmethod
    def could_mine(self) -> bool:
        """Whether only the time can prevent a template."""

    @property
    def idle_reason(self) -> str:
        """Why the peer has no template; empty if too few transactions wait."""
        return ""

    def is_next(self, template: Template) -> bool:
        """Whether a template is still for the next block."""
        return template.parent == self.tip.block.id

    # Blocks from the future.

    def is_too_new(self, timestamp: int, unix: float) -> bool:
        """Whether a block with this timestamp is not valid yet."""
        return timestamp > unix + self.ahead_seconds_max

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
            self.reorgs += 1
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

    def restore_records(self, stored: Sequence[object]) -> None:
        """Restore the tree and the mempool from a journal. Raises `RecordsRefused`."""
        self.restore_blocks(one for one in stored if isinstance(one, ChainRecord))
        pooled = [record.transaction for record in stored if isinstance(record, TransactionPooled)]
        try:
            for transaction in pooled:
                self._check_transaction(transaction)
        except WrongTransaction as error:
            raise RecordsRefused(f"a transaction in the journal is invalid: {error}") from None
        self._records = dict.fromkeys(self.restore(pooled))  # Their blocks are on disk as well.
        self._review_mempool()

    @abstractmethod
    def _check_transaction(self, transaction: AnyTransaction) -> None:
        """Raise `WrongTransaction` if a transaction has an invalid form."""

    def _review_mempool(self) -> None:  # noqa: B027
        """Make the mempool fit the best chain."""

    def restore_blocks(self, records: Iterable[ChainRecord]) -> None:
        """Add the blocks from our own disk; `records.py` says what is checked again.

        Call this before any transaction waits. If it raises `LocalError`, the ledger is unusable.
        """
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
                self.check_header(header)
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
        self.reorgs += len(left)
        self._return_to_mempool(left)

    def restore_untrusted(self, record: BlockKept, header: Header, unix: float) -> None:
        """Add a stored block with all checks. Raises `InvalidBlock` and `msgspec.DecodeError`."""
        if len(self.tree) == 1:
            try:
                self._refuse_other_rules(header)
            except LocalError as error:
                raise validation.WrongGenesis(str(error)) from None
        self.check_header(header)
        if header.parent not in self.tree:
            raise validation.WrongParent("its parent is missing")
        block = Block.of(header, read_body(record.data)[0])
        self.check_body(block)
        if record.keys and record.keys != BlockKept.of(block).keys:
            raise WrongTransaction("the keys in its record are not those of its transactions")
        if isinstance(change := self.connect(block, 0, unix)[0], Invalid):
            raise change.error

    def _refuse_other_rules(self, first: Header) -> None:
        """The genesis depends on the network's name, which the journal does not have."""
        if first.bits != self.bits:
            raise LocalError(f"it has other target bits; use --target {target_of_bits(first.bits)}")
        if first.parent not in self.tree:
            raise LocalError(
                f"its parent is missing; if the chain was made with {self._other_genesis_text()},"
                " use that value"
            )

    def _other_genesis_text(self) -> str:
        return f"another --network than {self.chain.network!r}"

    @abstractmethod
    def _read_stored_block(
        self, record: BlockKept, header: Header, parent: Entry[Block]
    ) -> tuple[Block, Sequence[bytes]]:
        """The block in a record, and the keys of its transactions or their beginnings."""

    def _index_stored_block(self, record: BlockKept, header: Header, parent: Entry[Block]) -> Block:
        block, keys = self._read_stored_block(record, header, parent)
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

    def _return_to_mempool(self, left: list[tuple[Block, ...]]) -> None:
        # In the order of separate reorganisations: the blocks that left last come first.
        blocks = dict.fromkeys(block for reorg in reversed(left) for block in reversed(reorg))
        self._put_in_front(one for one in self._returning(blocks) if not self._is_settled(one))

    def _is_settled(self, transaction: AnyTransaction) -> bool:
        """Whether a transaction of a block that once left the chain need not wait again."""
        return self.is_confirmed(key_of(transaction))

    def check(self) -> None:
        """Assert every invariant, unless nothing has changed since the last check."""
        if not self._is_checked:
            self._is_checked = True
            self._check_state()

    def _check_state(self) -> None:
        tree = self.tree
        tree.check()
        tip = self.tip
        assert not any(self.is_better(entry.chainwork, entry.block.id) for entry in tree), (
            "there is a better tip"
        )
        keys = {entry: entry.block.keys for entry in tree}
        confirmed = [key for entry in branch(tip) for key in keys[entry]]
        assert len(confirmed) == len(set(confirmed)), "a transaction is in the chain twice"
        for key in confirmed:
            assert key not in self.waiting, "a waiting transaction is in the chain"
        self._check_index(keys)

    def _check_index(self, keys: dict[Entry[Block], tuple[bytes, ...]]) -> None:
        here = [entry for entry in self._entries if entry is not None]
        assert here == list(self.tree), "entries and tree differ"
        index = CandidateIndex()
        for entry in here:
            assert self._entries[entry.order] is entry
            index.add(keys[entry], entry.order)
        assert index == self._index, "the index names other blocks"


def recent_timestamps(entry: Entry[Block]) -> Iterator[int]:
    """The timestamps whose median the next block must exceed."""
    return (ancestor.block.timestamp for ancestor in branch(entry, validation.MEDIAN_BLOCKS))
