"""The blocks and the waiting transactions of a peer: the part of its ledger that a rule may use.

**Each transaction is held once.** On any branch a transaction is in at most one block. An index
says which blocks of the tree may contain it. A waiting transaction is never in the best chain.

A rule reads the tree, and may change the mempool. Only `ledger.py` adds or removes blocks.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from itertools import islice

from nonsuch.chain import validation
from nonsuch.chain.index import CandidateIndex
from nonsuch.chain.mempool import Mempool, TransactionRefused
from nonsuch.chain.orphans import OrphanLimits
from nonsuch.chain.tree import BlockTree, Entry
from nonsuch.errors import RecordsRefused
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.block import AnyTransaction, Block, Header, key_of, keys_of, size_of
from nonsuch.networks.peer.blockchain.consensus_rules import WrongTransaction
from nonsuch.networks.peer.records import PaymentDropped, TransactionPooled
from nonsuch.networks.peer.settings import PeerSettings

WAITING_BYTES_MAX = 2**22
"""Most bytes in the mempool: five thousand of the longest transactions take half of it."""

_Validate = Callable[[Block, Entry[Block] | None], None]


class TransactionConfirmed(TransactionRefused):
    """The transaction is already in the best chain."""


class TransactionHeld(TransactionRefused):
    """The rule keeps the transaction, but it cannot join the mempool yet."""


class ChainState:
    """A `tree` of blocks, and the transactions that are `waiting`. The tree calls `validate`.

    `records` has the new record of each transaction that has left or rejoined the mempool, or None.
    `rivals` has the keys of a waiting transaction and of the latest one that it has kept out.
    """

    def __init__(self, settings: PeerSettings, genesis: Block, validate: _Validate) -> None:
        self.settings, self.chain, self.genesis = settings, settings.chain, genesis
        self.bits = genesis.header.bits
        # A block is checked against the index of its branch, so its parent must be known: the tree
        # keeps no orphans, and missing blocks are fetched in order.
        no_orphans = OrphanLimits(count=0, bytes=0, per_source=0)
        self.tree: BlockTree[Block] = BlockTree(
            genesis.parent, validate, orphans=no_orphans, forget=self._remove_from_index
        )
        self.waiting = Mempool[bytes, AnyTransaction](settings.waiting_max, WAITING_BYTES_MAX)
        self.records: dict[bytes, PaymentDropped | TransactionPooled | None] = {}
        self.rivals: tuple[bytes, ...] = ()
        # Entries by the numbers that the index uses; None if the tree has forgotten the entry.
        self._entries: list[Entry[Block] | None] = []
        self._index = CandidateIndex()
        self._digest: bytes | None = None
        self._is_checked = False
        self._keys: list[bytes] | None = None

    @property
    def tip(self) -> Entry[Block]:
        """The last block of the best chain; there is always one."""
        tip = self.tree.tip
        assert tip is not None, "a ledger always has its genesis"
        return tip

    # The index.

    def is_confirmed(self, key: bytes) -> bool:
        """Whether the transaction with this key is in the best chain."""
        return any(map(self.tree.on_best, self.blocks_with((key,))))

    def blocks_with(self, keys: Iterable[bytes]) -> Iterator[Entry[Block]]:
        """The blocks of all branches that contain a transaction with one of these keys."""
        for key, order in self._index.candidates(keys):
            entry = self._entries[order]
            assert entry is not None, "the index names a forgotten block"
            if key in entry.block.keys:
                yield entry

    def possible_holders(self, keys: Iterable[bytes]) -> Iterator[Entry[Block]]:
        """The same blocks, and rarely others. This is faster, because it hashes no transaction."""
        orders = {order for _, order in self._index.candidates(keys)}
        return filter(None, (self._entries[order] for order in orders))

    def confirmed_status(self, entry: Entry[Block], payment: bytes = b"") -> messages.PaymentStatus:
        """What a client is answered about a transaction in this block of the best chain."""
        count = self.tip.height - entry.height + 1
        return messages.PaymentStatus("confirmed", payment, entry.block.id, entry.height, count)

    def _remove_from_index(self, entry: Entry[Block]) -> None:
        """Remove an entry from the index, because it has left the tree."""
        self._entries[entry.order] = None
        self._index.remove(entry.block.keys, entry.order)

    # The mempool.

    def append(self, key: bytes, transaction: AnyTransaction) -> None:
        """Add a transaction at the end of the mempool. Raises what `Mempool.add` raises."""
        self.waiting.add(key, transaction, size_of(transaction))
        self._clear_caches()

    def put_in_front(self, transactions: Iterable[AnyTransaction]) -> None:
        """Earlier transactions wait again, in this order, even if there are more than the limit."""
        self.waiting.restore((key_of(one), one, size_of(one)) for one in transactions)
        self._clear_caches()

    def remove(self, keys: Collection[bytes]) -> None:
        """Take the transactions with these keys out of the mempool, and delete their records."""
        if self.waiting:
            self.records |= {key: None for key in keys if key in self.waiting}
            self.waiting.confirm(keys)
            self._clear_caches()

    def restore(self, stored: Sequence[object], check: Callable[[AnyTransaction], object]) -> None:
        """Let the transactions of a journal wait. Raises `RecordsRefused` if one fails `check`."""
        pooled = [record.transaction for record in stored if isinstance(record, TransactionPooled)]
        try:
            for transaction in pooled:
                check(transaction)
        except WrongTransaction as error:
            raise RecordsRefused(f"a transaction in the journal is invalid: {error}") from None
        keyed = {key_of(transaction): transaction for transaction in pooled}
        self.records = dict.fromkeys(filter(self.is_confirmed, keyed))  # Their blocks are on disk.
        self.put_in_front(keyed[key] for key in keyed if key not in self.records)

    # For other peers.

    @property
    def digest(self) -> bytes:
        """A digest of all waiting transactions, in any order: it is equal for equal mempools."""
        if self._digest is None:
            self._digest = hashlib.sha256(b"".join(sorted(self._waiting_keys()))).digest()
        return self._digest

    @property
    def short_keys(self) -> bytes:
        """The short keys of all waiting transactions, joined, as `AskTransactions` sends them."""
        return messages.join_short_keys(self._waiting_keys()[: messages.KNOWN_MAX])

    def unknown_to(self, short_keys: bytes, limit: int) -> tuple[AnyTransaction, ...]:
        """Up to `limit` waiting transactions whose short keys are not in `short_keys`."""
        short = set(messages.split_short_keys(short_keys))
        pairs = zip(self._waiting_keys(), self.waiting, strict=True)
        missing = (one for key, one in pairs if key[: messages.SHORT_KEY_BYTES] not in short)
        return tuple(islice(missing, limit))

    def rebuild(self, compact: messages.CompactBlock) -> Block | None:
        """The announced block; None if a transaction is missing, or if the root is another one.

        Two keys may begin alike, so another root proves no lie. The transactions of the tip count
        too: they have left the mempool, but a rival of the tip has most of them.
        """
        tip, header = self.tip.block, Header(compact.header)
        pairs = zip(
            (*tip.keys, *self._waiting_keys()), (*tip.transactions, *self.waiting), strict=True
        )
        known = {key[: messages.SHORT_KEY_BYTES]: transaction for key, transaction in pairs}
        try:
            found = [known[short] for short in messages.split_short_keys(compact.keys)]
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
