"""The blockchain and the mempool under the coin rule, which is in `rule.py`.

**Every block in the tree is valid**, also on a side branch. One set of accounts follows the tip,
and a copy follows the side branch that has grown last. The id of an invalid block is remembered, so
its branch is refused at the headers from then on.

**Cheap blocks.** Old parents have easy targets. So a branch must show nearly the work of the best
chain in its headers, before its blocks cost memory or a walk of the accounts.

**A signature is verified once**: not again if the payment waits or is in any block of the tree, and
not at a restart.

**Dropped payments.** After a new tip, a waiting payment may no longer fit its payer's account. It
then leaves the mempool, but stays on disk, so that a wallet can ask what has become of it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from nonsuch.basics.bounded_dict import BoundedDict
from nonsuch.chain import validation
from nonsuch.chain.tree import Entry, Reorged
from nonsuch.networks.peer import messages
from nonsuch.networks.peer.block import (
    AnyTransaction,
    Block,
    BranchEnd,
    Header,
    Template,
    genesis_block,
    key_of,
    read_body,
    target_of_bits,
    work_of_bits,
)
from nonsuch.networks.peer.coins import rule
from nonsuch.networks.peer.coins.accounts import Accounts
from nonsuch.networks.peer.coins.keys import (
    KEY_BYTES,
    load_cryptography,
    read_address,
    short_address,
)
from nonsuch.networks.peer.coins.payer_queues import PayerQueues
from nonsuch.networks.peer.coins.payment import (
    COINBASE,
    Payment,
    miner_and_payments,
    payment_text,
)
from nonsuch.networks.peer.ledger import Ledger, TransactionConfirmed
from nonsuch.networks.peer.records import BlockKept, PaymentDropped
from nonsuch.networks.peer.settings import PeerSettings

NEAR_BLOCKS = 6
"""A branch is kept if it has the work of the best chain without this many of its last blocks."""

INVALID_MAX = 4096
"""Ids of invalid blocks that are remembered. Each took about the work of a valid block."""

DROPPED_MAX = 10_000
"""The latest dropped payments, which a peer keeps: twice a full mempool."""


class CoinLedger(Ledger):
    """A ledger with `accounts` at its tip. `dropped` has payments by their ids, the oldest first.

    Raises `LocalError` for an invalid address in the settings, and without `cryptography`.
    """

    rule_name = messages.COIN_RULE
    ahead_seconds_max = rule.AHEAD_SECONDS_MAX
    has_fixed_target = has_short_blocks = False
    renew_seconds = 1.0

    def __init__(self, settings: PeerSettings) -> None:
        load_cryptography()
        interval = settings.block_seconds.to_bytes(8, "big")
        super().__init__(
            settings, genesis_block(settings.network, settings.target, rule.VERSION, interval)
        )
        self._easiest = target_of_bits(self.bits)
        self._miner = read_address(settings.pay_to) if settings.pay_to else b""
        self.names = {read_address(address): name for name, address in settings.watched}
        self.accounts = Accounts(self.tip)
        self.queues = PayerQueues(self.accounts)
        self.dropped: dict[bytes, bytes] = {}
        self._side_accounts = self.accounts.copy()
        self._invalid = BoundedDict[bytes, str](INVALID_MAX)

    # Blocks.

    def check_header(self, header: Header) -> None:
        """See `Ledger`."""
        if header.id in self._invalid:
            raise validation.InvalidBlock(self._invalid[header.id])
        rule.check_header(header, self._easiest)

    def check_successor(self, header: Header, parent: BranchEnd) -> None:
        """See `Ledger`."""
        rule.check_successor(header, parent, self._settings.block_seconds, self._easiest)

    def check_body(self, block: Block) -> None:
        """See `Ledger`."""
        try:
            rule.check_body(block)
        except validation.InvalidBlock as error:
            # Any peer can send a false body for a valid header. A text can have a payment's key.
            is_bytes = all(isinstance(data, bytes) for data in block.transactions)
            if is_bytes and validation.merkle_root(block.keys) == block.root:
                self._invalid[block.id] = str(error)
            raise

    def is_too_new(self, timestamp: int, unix: float) -> bool:
        """See `Ledger`. The rule decides, as it does for a whole block."""
        try:
            rule.check_clock(timestamp, unix)
        except validation.TimestampTooNew:
            return True
        return False

    def is_worth_keeping(self, work: int) -> bool:
        """See `Ledger`."""
        return work >= self.tree.best(max(0, self.tip.height - NEAR_BLOCKS)).chainwork

    def _validate_in_branch(self, block: Block, parent: Entry[Block]) -> None:
        rule.check_clock(block.timestamp, self._unix)
        try:
            self.check_successor(block.header, BranchEnd.of(parent))
            accounts, verified = self._accounts_at(parent), self._known_payments(block)
            rule.check_payments(block, parent.height + 1, accounts.of, self.genesis.id, verified)
        except validation.InvalidBlock as error:
            self._invalid[block.id] = str(error)
            raise

    def _accounts_at(self, entry: Entry[Block]) -> Accounts:
        if entry is self.tip:
            return self.accounts
        if self._side_accounts.at is not entry.parent:
            self._side_accounts = self.accounts.copy()
        self._side_accounts.move_to(entry)
        return self._side_accounts

    def _known_payments(self, block: Block) -> set[object]:
        """Those payments of a new block that wait, or are in another block."""
        known: set[object] = {self.waiting.get(key) for key in block.keys}
        payments = set(block.transactions)
        for entry in self._possible_holders(block.keys):
            known |= payments.intersection(entry.block.form.transactions)
        return known

    def _possible_holders(self, keys: Iterable[bytes]) -> Iterator[Entry[Block]]:
        """The blocks that the index names. To hash all their payments again would take too long."""
        orders = {order for _, order in self._index.candidates(keys)}
        return filter(None, (self._entries[order] for order in orders))

    def _on_extended(self, block: Block) -> None:
        super()._on_extended(block)
        self.accounts.move_to(self.tip)
        if self.queues.by_payer:  # Only these payers have fewer coins, or a new sequence number.
            payers = dict.fromkeys(Payment.of(data).payer for data in miner_and_payments(block)[1])
            self._queue_again([payment for key in payers for payment in self.queues.take(key)])

    def _on_reorg(self, change: Reorged[Block]) -> None:
        super()._on_reorg(change)
        self._review_mempool()

    # Payments.

    def _admit(self, transaction: AnyTransaction, unix: float) -> bytes:
        payment = rule.read_payment(transaction)
        self.check_payment(payment)
        self.queues.append(payment)
        self.dropped.pop(key := payment.id, None)
        return key

    def check_payment(self, payment: Payment) -> None:
        """Raise what `submit` would raise for a well-formed payment."""
        key = payment.id
        # Any peer can repeat old payments, so no block is decoded for them.
        blocks = [one for one in self._possible_holders((key,)) if payment.data in one.block.data]
        if any(map(self.tree.on_best, blocks)):
            raise TransactionConfirmed("the payment is already in the chain")
        self.waiting.check_room(key, len(payment.data))
        rule.check_account(payment, *self.queues.account_of(payment.payer))
        if not any(payment.data in entry.block.form.transactions for entry in blocks):
            rule.check_signature(payment, self.genesis.id)

    def _confirm_transactions(self, keys: Collection[bytes]) -> None:
        super()._confirm_transactions(keys)
        self._records |= {key: None for key in keys if self.dropped.pop(key, None)}

    def _returning(self, blocks: Iterable[Block]) -> Iterator[AnyTransaction]:
        return (data for block in blocks for data in miner_and_payments(block)[1])

    def _review_mempool(self) -> None:
        """Make all queues anew. Of two payments with one sequence number, the first stays."""
        self.accounts.move_to(self.tip)
        payments = sorted(map(rule.read_payment, self.waiting), key=lambda one: one.sequence)
        # Other peers get the mempool in its order, and refuse a payment before its predecessor.
        self.waiting.confirm(payment.id for payment in payments)
        self._put_in_front(payment.data for payment in payments)
        self.queues = PayerQueues(self.accounts)
        self._queue_again(payments)

    def _queue_again(self, payments: Iterable[Payment]) -> None:
        for payment in (payment for payment in payments if payment.id in self.waiting):
            try:
                rule.check_account(payment, *self.queues.account_of(payment.payer))
            except rule.PaymentRefused:
                self._drop(payment)
            else:
                self.queues.append(payment)

    def _drop(self, payment: Payment) -> None:
        self.waiting.confirm((payment.id,))
        self.dropped[payment.id] = payment.data
        self._records[payment.id] = PaymentDropped(payment.data)
        if len(self.dropped) > DROPPED_MAX:
            oldest = next(iter(self.dropped))
            del self.dropped[oldest]
            self._records[oldest] = None

    def describe(self, transaction: AnyTransaction) -> tuple[str, str]:
        """See `Ledger`."""
        if isinstance(transaction, bytes):
            return self.name_of(transaction[:KEY_BYTES]), payment_text(transaction, self.name_of)
        return super().describe(transaction)

    def line_of(self, transaction: AnyTransaction) -> str:
        """See `Ledger`. The content names the payer already."""
        return self.describe(transaction)[1]

    def name_of(self, key: bytes) -> str:
        """The name of a watched key, or else the beginning of its address."""
        return self.names.get(key) or short_address(key)

    # The next block.

    def template(self, unix: float) -> Template | None:
        """The block to search for; None without an address, or if the tip is too far ahead."""
        tip, seconds = self.tip, self._settings.block_seconds
        if not self._miner or tip.block.timestamp > unix + rule.AHEAD_SECONDS_MAX:
            return None
        coinbase = COINBASE.pack(self._miner, tip.height + 1)
        transactions = coinbase, *self.queues.best(rule.PAYMENTS_BYTES_MAX)
        timestamp = max(int(unix), tip.block.timestamp)
        bits = rule.next_bits(BranchEnd.of(tip), seconds, self._easiest)
        return Template(tip.block.id, transactions, timestamp, bits, rule.VERSION)

    @property
    def could_mine(self) -> bool:
        """Whether the peer has an address for the reward."""
        return bool(self._miner)

    @property
    def idle_reason(self) -> str:
        """See `Ledger`."""
        return "the tip is ahead of its clock" if self._miner else "it runs without --pay-to"

    # After a restart.

    def restore_records(self, stored: Sequence[object]) -> None:
        """See `Ledger`."""
        dropped = (record.payment for record in stored if isinstance(record, PaymentDropped))
        self.dropped = {key_of(data): data for data in dropped}
        super().restore_records(stored)

    def _other_genesis_text(self) -> str:
        seconds = self._settings.block_seconds
        return f"{super()._other_genesis_text()} or other --block-seconds than {seconds}"

    def _check_transaction(self, transaction: AnyTransaction) -> None:
        rule.read_payment(transaction)

    def _read_stored_block(
        self, record: BlockKept, header: Header, parent: Entry[Block]
    ) -> tuple[Block, Sequence[bytes]]:
        _, keys = read_body(record.data)
        validation.check_root(header.root, keys)
        return Block(record.data, header.id, work_of_bits(header.bits)), keys

    def _is_settled(self, transaction: AnyTransaction) -> bool:
        self.accounts.move_to(self.tip)
        payment = rule.read_payment(transaction)
        return payment.id in self.dropped or payment.sequence < self.accounts.of(payment.payer)[1]

    def _check_state(self) -> None:
        super()._check_state()
        balances = self.accounts.balances.values()
        assert self.accounts.at is self.tip, "the accounts are not at the tip"
        assert sum(balances) == rule.REWARD * self.tip.height, "coins were made or lost"
        assert all(balance > 0 for balance in balances), "a payer has overspent"
        queued = [payment.data for queue in self.queues.by_payer.values() for payment in queue]
        assert set(queued) == set(self.waiting), "the queues and the mempool differ"
