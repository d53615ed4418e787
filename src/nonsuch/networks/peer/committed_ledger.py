"""The blockchain and the mempool under the committed rule: the rules that need the chain.

**There is one tip.** The branch with most work is the best chain. If two have the same work, the
one whose last block has the smaller id wins; which came first does not matter. So peers that know
the same blocks have the same tip at once. They need not wait for the next block, which may take
long because it needs five transactions.

**Time goes forward.** A block's timestamp lies above the median of the eleven before it, and at
most two hours ahead of our clock.
"""

from __future__ import annotations

from collections.abc import Sequence

from nonsuch.chain import validation
from nonsuch.chain.index import Candidates
from nonsuch.chain.mempool import TransactionRefused
from nonsuch.chain.tree import Entry
from nonsuch.chain.validation import AHEAD_SECONDS_MAX
from nonsuch.networks.peer.block import (
    BLOCK_TRANSACTIONS,
    MICROSECONDS,
    AnyTransaction,
    Block,
    Header,
    KeptBlock,
    Template,
    genesis_block,
    key_of,
    read_body,
)
from nonsuch.networks.peer.consensus_rules import (
    check_body,
    check_header,
    check_keys,
    check_transaction,
)
from nonsuch.networks.peer.ledger import Ledger, TransactionConfirmed, recent_timestamps
from nonsuch.networks.peer.messages import RULE
from nonsuch.networks.peer.records import BlockKept, unpack_keys
from nonsuch.networks.peer.settings import PeerSettings


class TransactionTooNew(TransactionRefused):
    """The transaction's time is in the future, or our clock is wrong."""


class PeerLedger(Ledger):
    """A ledger with five transactions in each block, and a fixed target."""

    rule_name = RULE

    def __init__(self, settings: PeerSettings) -> None:
        chain = settings.chain
        super().__init__(settings, genesis_block(chain.network, chain.target))

    def _tie_key(self, block_id: bytes) -> int:
        return int.from_bytes(block_id)

    def check_header(self, header: Header) -> None:
        """See `Ledger`."""
        check_header(header, self.bits)

    def check_body(self, block: Block) -> None:
        """See `Ledger`."""
        check_body(block)

    def _validate_in_branch(self, block: Block, parent: Entry[Block]) -> None:
        validation.check_timestamp(block.timestamp, recent_timestamps(parent), self._unix)
        self._refuse_duplicates(self._index.candidates(block.keys), parent)

    def _refuse_duplicates(self, candidates: Candidates, parent: Entry[Block]) -> None:
        """Raise `DoubleTransaction` if the branch that ends in `parent` has one of these."""
        for holder in self._blocks_holding(candidates):
            if self.tree.includes(parent, holder):
                height = holder.height
                raise validation.DoubleTransaction(f"a transaction is already in block {height}")

    def _admit(self, transaction: AnyTransaction, unix: float) -> bytes:
        ahead = check_transaction(transaction).timestamp / MICROSECONDS - unix
        if ahead > AHEAD_SECONDS_MAX:
            raise TransactionTooNew(
                f"the transaction's time is {ahead / 3600:.1f} h ahead of this peer's clock: set"
                " the clock that is wrong"
            )
        if self.is_confirmed(key := key_of(transaction)):
            raise TransactionConfirmed("the transaction is already in the chain")
        return key

    # The next block.

    def template(self, unix: float) -> Template | None:
        """The block to search for on the tip; None while fewer than five transactions wait.

        It is also None if blocks came so fast that the next one would be too far in the future: a
        timestamp must be above the median of the previous ones. With a lower limit than that for
        other peers' blocks, a liar could date six blocks ahead, and then mine alone.
        """
        transactions = self.waiting.first(BLOCK_TRANSACTIONS)
        times = sorted(recent_timestamps(self.tip))
        timestamp = max(int(unix), times[len(times) // 2] + 1)
        if len(transactions) < BLOCK_TRANSACTIONS or timestamp > unix + AHEAD_SECONDS_MAX:
            return None
        return Template(self.tip.block.id, transactions, timestamp, self.bits)

    @property
    def could_mine(self) -> bool:
        """Whether enough transactions wait for a block."""
        return len(self.waiting) >= BLOCK_TRANSACTIONS

    def is_next(self, template: Template) -> bool:
        """Whether a template is still for the next block: same tip, same first transactions."""
        first = self.waiting.first(BLOCK_TRANSACTIONS)
        return super().is_next(template) and template.transactions == tuple(first)

    # After a restart.

    def _check_transaction(self, transaction: AnyTransaction) -> None:
        check_transaction(transaction)

    def _read_stored_block(
        self, record: BlockKept, header: Header, parent: Entry[Block]
    ) -> tuple[Block, Sequence[bytes]]:
        if record.keys:
            return KeptBlock(record.data, header.id, self.genesis.work), unpack_keys(record.keys)
        _, keys = read_body(record.data)
        check_keys(keys, header.root)
        self._refuse_duplicates(self._index.candidates(keys), parent)
        return Block(record.data, header.id, self.genesis.work), keys
