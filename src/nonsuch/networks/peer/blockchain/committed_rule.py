"""The committed rule as a `Rule`: `consensus_rules.py`, and the checks that need the chain.

**There is one tip.** The branch with most work is the best chain. If two have the same work, the
one whose last block has the smaller id wins; which came first does not matter. So peers that know
the same blocks have the same tip at once. They need not wait for the next block, which may take
long because it needs five transactions.

**Time goes forward.** A block's timestamp lies above the median of the eleven before it, and at
most two hours ahead of our clock.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from nonsuch.chain import validation
from nonsuch.chain.facts import BlockContent
from nonsuch.chain.mempool import TransactionRefused
from nonsuch.chain.tree import Entry, branch
from nonsuch.chain.validation import AHEAD_SECONDS_MAX
from nonsuch.networks.peer import facts, messages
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
from nonsuch.networks.peer.blockchain import consensus_rules
from nonsuch.networks.peer.blockchain.chain_parameters import ChainParameters
from nonsuch.networks.peer.blockchain.chain_state import TransactionConfirmed
from nonsuch.networks.peer.blockchain.rule_interface import Idle, Rule, StoredBlock, Terms
from nonsuch.networks.peer.records import BlockKept, unpack_keys


class TransactionTooNew(TransactionRefused):
    """The transaction's time is in the future, or our clock is wrong."""


class CommittedRule(Rule):
    """Five transactions in each block, and a fixed target."""

    @staticmethod
    def terms(chain: ChainParameters) -> Terms:
        """See `Rule`."""
        return Terms(
            messages.RULE,
            genesis_block(chain.network, chain.target),
            AHEAD_SECONDS_MAX,
            smaller_id_wins=True,
            has_fixed_target=True,
            has_short_blocks=True,
        )

    def check_header(self, header: Header) -> None:
        """See `Rule`."""
        consensus_rules.check_header(header, self.state.bits)

    def check_body(self, block: Block) -> None:
        """See `Rule`."""
        consensus_rules.check_body(block)

    def check_in_branch(self, block: Block, parent: Entry[Block], unix: float) -> None:
        """See `Rule`."""
        validation.check_timestamp(block.timestamp, _recent_timestamps(parent), unix)
        self._refuse_duplicates(block.keys, parent)

    def _refuse_duplicates(self, keys: Sequence[bytes], parent: Entry[Block]) -> None:
        """Raise `DoubleTransaction` if the branch that ends in `parent` has one of these."""
        for holder in self.state.blocks_with(keys):
            if self.state.tree.includes(parent, holder):
                height = holder.height
                raise validation.DoubleTransaction(f"a transaction is already in block {height}")

    def admit(self, transaction: AnyTransaction, unix: float) -> bytes:
        """See `Rule`."""
        ahead = consensus_rules.check_transaction(transaction).timestamp / MICROSECONDS - unix
        if ahead > AHEAD_SECONDS_MAX:
            raise TransactionTooNew(
                f"the transaction's time is {ahead / 3600:.1f} h ahead of this peer's clock: set"
                " the clock that is wrong"
            )
        if self.state.is_confirmed(key := key_of(transaction)):
            raise TransactionConfirmed("the transaction is already in the chain")
        self.state.append(key, transaction)
        return key

    # The next block.

    def template(self, unix: float) -> Template | None:
        """The block to search for on the tip; None while fewer than five transactions wait.

        It is also None if blocks came so fast that the next one would be too far in the future: a
        timestamp must be above the median of the previous ones. With a lower limit than that for
        other peers' blocks, a liar could date six blocks ahead, and then mine alone.
        """
        transactions = self.state.waiting.first(BLOCK_TRANSACTIONS)
        times = sorted(_recent_timestamps(self.state.tip))
        timestamp = max(int(unix), times[len(times) // 2] + 1)
        if len(transactions) < BLOCK_TRANSACTIONS or timestamp > unix + AHEAD_SECONDS_MAX:
            return None
        return Template(self.state.tip.block.id, transactions, timestamp, self.state.bits)

    def idle(self) -> Idle:
        """The peer could mine if enough transactions wait."""
        return Idle(len(self.state.waiting) >= BLOCK_TRANSACTIONS)

    def is_next(self, template: Template) -> bool:
        """Whether a template is still for the next block: same tip, same first transactions."""
        first = self.state.waiting.first(BLOCK_TRANSACTIONS)
        return super().is_next(template) and template.transactions == tuple(first)

    # Answers and facts.

    def answer(self, question: messages.Lookup) -> messages.PaymentStatus | messages.Refused:
        """The state of a transaction, without its text. There are no accounts."""
        if not isinstance(question, messages.AskTransaction):
            return messages.Refused(consensus_rules.WITHOUT_COINS)
        state, key = self.state, question.id
        if entry := next(filter(state.tree.on_best, state.blocks_with((key,))), None):
            return state.confirmed_status(entry)
        return messages.PaymentStatus("waiting" if key in state.waiting else "unknown")

    def content_of(self, block: Block, height: int) -> BlockContent:
        """See `Rule`."""
        return facts.content_of(block, height, lambda one: ": ".join(self.describe(one)))

    # After a restart.

    def read_block(self, record: BlockKept, header: Header, parent: Entry[Block]) -> StoredBlock:
        """See `Rule`."""
        work = self.state.genesis.work
        if record.keys:
            return KeptBlock(record.data, header.id, work), unpack_keys(record.keys)
        _, keys = read_body(record.data)
        consensus_rules.check_keys(keys, header.root)
        self._refuse_duplicates(keys, parent)
        return Block(record.data, header.id, work), keys

    def start(self, stored: Sequence[object], left: Iterable[AnyTransaction]) -> Iterable[object]:
        """See `Rule`."""
        self.state.put_in_front(one for one in left if not self.state.is_confirmed(key_of(one)))
        self.state.restore(stored, consensus_rules.check_transaction)
        return ()


def _recent_timestamps(entry: Entry[Block]) -> Iterator[int]:
    """The timestamps whose median the next block must exceed."""
    return (ancestor.block.timestamp for ancestor in branch(entry, validation.MEDIAN_BLOCKS))
