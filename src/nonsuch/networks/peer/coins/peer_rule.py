"""The coin rule as a `Rule`: it applies the functions of `rule.py` to the tree of a peer.

**Every block in the tree is valid**, also on a side branch. One set of accounts follows the tip,
and a copy follows the side branch that has grown last. The id of an invalid block is remembered, so
its branch is refused at the headers from then on.

**Cheap blocks.** Old parents have easy targets. So a branch must show nearly the work of the best
chain in its headers, before its blocks cost memory or a walk of the accounts.

**A signature is verified once**: not again if the payment waits or is in any block of the tree, and
not at a restart.

`mempool.py` has the payments that wait, and `lookups.py` the answers about them. `holding.py`
passes on what happens to held ones.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from nonsuch.chain import validation
from nonsuch.chain.facts import BlockContent
from nonsuch.chain.tree import Entry
from nonsuch.networks.peer import facts, messages
from nonsuch.networks.peer.block import (
    AnyTransaction,
    Block,
    BranchEnd,
    Header,
    Template,
    genesis_block,
    read_body,
    work_of_bits,
)
from nonsuch.networks.peer.blockchain.chain_parameters import ChainParameters
from nonsuch.networks.peer.blockchain.chain_state import ChainState
from nonsuch.networks.peer.blockchain.rule_interface import (
    NEAR_BLOCKS,
    Idle,
    Rule,
    StoredBlock,
    Terms,
)
from nonsuch.networks.peer.coins import rule
from nonsuch.networks.peer.coins.accounts import Accounts
from nonsuch.networks.peer.coins.holding import CoinHolding
from nonsuch.networks.peer.coins.keys import KEY_BYTES, load_cryptography, read_address
from nonsuch.networks.peer.coins.lookups import Lookups
from nonsuch.networks.peer.coins.mempool import CoinMempool
from nonsuch.networks.peer.coins.payment import COINBASE, Payment, miner_and_payments, payment_text
from nonsuch.networks.peer.records import BlockKept
from nonsuch.support.basics.bounded_dict import BoundedDict

INVALID_MAX = 4096
"""Ids of invalid blocks that are remembered. Each took about the work of a valid block."""


class CoinRule(Rule):
    """Signed payments, and rewards for the key `miner`.

    Raises `LocalError` for an invalid address in the settings, and without `cryptography`.
    """

    def __init__(self, state: ChainState) -> None:
        super().__init__(state)
        load_cryptography()
        self.miner = read_address(state.settings.pay_to) if state.settings.pay_to else b""
        self.mempool = CoinMempool(state)
        self.lookups = Lookups(self.mempool)
        self.holding = CoinHolding(self.mempool, self.lookups)
        self._side_accounts = self.mempool.accounts.copy()
        self._invalid = BoundedDict[bytes, str](INVALID_MAX)

    @staticmethod
    def terms(chain: ChainParameters) -> Terms:
        """See `Rule`."""
        options = f"--block-seconds {chain.block_seconds} --retarget {chain.retarget}"
        return Terms(
            messages.COIN_RULE,
            genesis_block(chain.network, chain.target, rule.VERSION, *chain.coin_leaves()),
            rule.AHEAD_SECONDS_MAX,
            has_coinbase=True,
            near_blocks=NEAR_BLOCKS,
            renew_seconds=1.0,
            genesis_options=f"{options} --reward {chain.reward}",
        )

    # Blocks.

    def check_header(self, header: Header) -> None:
        """See `Rule`."""
        if header.id in self._invalid:
            raise validation.InvalidBlock(self._invalid[header.id])
        rule.check_header(header, self.state.chain.target)

    def check_successor(self, header: Header, parent: BranchEnd) -> None:
        """See `Rule`."""
        rule.check_successor(header, parent, self.state.chain)

    def check_body(self, block: Block) -> None:
        """See `Rule`."""
        try:
            rule.check_body(block)
        except validation.InvalidBlock as error:
            # Any peer can send a false body for a valid header. A text can have a payment's key.
            is_bytes = all(isinstance(data, bytes) for data in block.transactions)
            if is_bytes and validation.merkle_root(block.keys) == block.root:
                self._invalid[block.id] = str(error)
            raise

    def check_in_branch(self, block: Block, parent: Entry[Block], unix: float) -> None:
        """See `Rule`."""
        rule.check_clock(block.timestamp, unix)
        try:
            self.check_successor(block.header, BranchEnd.of(parent))
            accounts, verified = self._accounts_at(parent), self._known_payments(block)
            height, genesis = parent.height + 1, self.state.genesis.id
            rule.check_payments(block, height, accounts.of, genesis, verified)
        except validation.InvalidBlock as error:
            self._invalid[block.id] = str(error)
            raise

    def _accounts_at(self, entry: Entry[Block]) -> Accounts:
        if entry is self.state.tip:
            return self.mempool.accounts
        if self._side_accounts.at is not entry.parent:
            self._side_accounts = self.mempool.accounts.copy()
        self._side_accounts.move_to(entry)
        return self._side_accounts

    def _known_payments(self, block: Block) -> set[object]:
        """Those payments of a new block that wait, or are in another block."""
        known: set[object] = {self.state.waiting.get(key) for key in block.keys}
        payments = set(block.transactions)
        for entry in self.state.possible_holders(block.keys):
            known |= payments.intersection(entry.block.form.transactions)
        return known

    # Payments.

    def check_submission(self, transaction: AnyTransaction, behind: str) -> None:
        """Refuse a payment that a client may have signed by mistake. Other peers may relay it."""
        payment, mempool = rule.read_payment(transaction), self.mempool
        _, sequence = mempool.queues.account_of(payment.payer)
        if payment.sequence < sequence or payment.id in mempool.held.by_id:
            return  # It may be a repeated one.
        if behind:
            raise rule.PaymentRefused(behind)
        if not (held := mempool.held.with_sequence(payment.payer, payment.sequence)):
            return
        if payment.is_cancellation and held[0].is_cancellation:
            key = held[0].id.hex()
            raise rule.PaymentRefused(f"the cancellation {key} is held already: wait for it")
        if not payment.is_cancellation and payment.sequence == sequence:
            raise rule.PaymentRefused(self.lookups.obstacle_of(payment.payer))

    def admit(self, transaction: AnyTransaction, unix: float) -> bytes:
        """See `Rule`."""
        return self.mempool.admit(transaction)

    def follow_tip(self, joined: Sequence[Block], *, is_reorg: bool) -> None:
        """See `Rule`."""
        self.mempool.follow_tip(joined, is_reorg=is_reorg)

    # The next block.

    def template(self, unix: float) -> Template | None:
        """The block to search for; None without an address, or if the tip is too far ahead."""
        tip = self.state.tip
        if not self.miner or tip.block.timestamp > unix + rule.AHEAD_SECONDS_MAX:
            return None
        coinbase = COINBASE.pack(self.miner, tip.height + 1)
        transactions = coinbase, *self.mempool.queues.best(rule.PAYMENTS_BYTES_MAX)
        timestamp = max(int(unix), tip.block.timestamp)
        bits = rule.next_bits(BranchEnd.of(tip), self.state.chain)
        return Template(tip.block.id, transactions, timestamp, bits, rule.VERSION)

    def idle(self) -> Idle:
        """The peer could mine if it has an address for the reward."""
        reason = "the tip is ahead of its clock" if self.miner else "it runs without --pay-to"
        return Idle(bool(self.miner), reason)

    # Answers and facts.

    def answer(self, question: messages.Lookup) -> messages.LookupAnswer:
        """See `Rule`."""
        if isinstance(question, messages.AskAccount):
            return self.lookups.account(question.key)
        shown = question.payment if isinstance(question, messages.AskPayment) else b""
        return self.lookups.payment_status(question.id, shown)

    def describe(self, transaction: AnyTransaction) -> tuple[str, str]:
        """See `Rule`."""
        if isinstance(transaction, bytes):
            name_of = self.lookups.name_of
            return name_of(transaction[:KEY_BYTES]), payment_text(transaction, name_of)
        return super().describe(transaction)

    def _line_of(self, transaction: AnyTransaction) -> str:
        """The content names the payer already."""
        return self.describe(transaction)[1]

    def content_of(self, block: Block, height: int) -> BlockContent:
        """See `Rule`."""
        if block.id == self.state.genesis.id:  # It has no coinbase.
            return facts.content_of(block, height, self._line_of)
        fees = sum(Payment.of(data).fee for data in miner_and_payments(block)[1])
        reward = self.state.chain.reward
        return facts.content_of(block, height, self._line_of, reward=reward, fees=fees)

    def tip_facts(self) -> Iterable[object]:
        """The balances."""
        return [self.lookups.balances_fact()]

    # After a restart.

    def read_block(self, record: BlockKept, header: Header, parent: Entry[Block]) -> StoredBlock:
        """See `Rule`."""
        _, keys = read_body(record.data)
        validation.check_root(header.root, keys)
        return Block(record.data, header.id, work_of_bits(header.bits)), keys

    def start(self, stored: Sequence[object], left: Iterable[AnyTransaction]) -> Iterable[object]:
        """See `Rule`."""
        self.mempool.restore(stored, left)
        advice = "to mine, start it with --pay-to ADDRESS"
        return [] if self.miner else [facts.OnlyValidating(advice)]

    def check(self) -> None:
        """See `Rule`."""
        self.mempool.check()
