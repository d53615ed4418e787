"""The blockchain and the mempool under the coin rule, which is in `rule.py`.

**Every block in the tree is valid**, also on a side branch. One set of accounts follows the tip,
and a copy follows the side branch that has grown last. The id of an invalid block is remembered, so
its branch is refused at the headers from then on.

**Cheap blocks.** Old parents have easy targets. So a branch must show nearly the work of the best
chain in its headers, before its blocks cost memory or a walk of the accounts.

**A signature is verified once**: not again if the payment waits or is in any block of the tree, and
not at a restart.

**Held payments.** After a new tip, a waiting payment may no longer fit its payer's account, and a
full mempool takes room from the longest queue. The peer then holds the payment, also on disk, and
lets it wait again as soon as it fits. Events and answers call such a payment "dropped". If its
cancellation does not fit yet either, the peer holds that in front of it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

from nonsuch.basics.bounded_dict import BoundedDict
from nonsuch.chain import validation
from nonsuch.chain.mempool import MempoolFull, TransactionKnown, TransactionRefused
from nonsuch.chain.tree import Entry, Reorged
from nonsuch.networks.peer import messages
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
from nonsuch.networks.peer.coins import rule
from nonsuch.networks.peer.coins.accounts import Accounts
from nonsuch.networks.peer.coins.held_payments import HeldPayments
from nonsuch.networks.peer.coins.keys import (
    KEY_BYTES,
    SIGNATURE_BYTES,
    SMALL_ORDER_KEYS,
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
from nonsuch.networks.peer.records import BlockKept, PaymentDropped, TransactionPooled
from nonsuch.networks.peer.settings import PeerSettings

NEAR_BLOCKS = 6
"""A branch is kept if it has the work of the best chain without this many of its last blocks."""

INVALID_MAX = 4096
"""Ids of invalid blocks that are remembered. Each took about the work of a valid block."""


class CancellationHeld(TransactionRefused):
    """The peer keeps the cancellation, but it cannot join the mempool yet."""


class CoinLedger(Ledger):
    """A ledger with `accounts` at its tip, the `queues` of the mempool, and `held` payments.

    Raises `LocalError` for an invalid address in the settings, and without `cryptography`.
    """

    rule_name = messages.COIN_RULE
    ahead_seconds_max = rule.AHEAD_SECONDS_MAX
    has_fixed_target = has_short_blocks = False
    renew_seconds = 1.0

    def __init__(self, settings: PeerSettings) -> None:
        load_cryptography()
        chain = settings.chain
        super().__init__(
            settings, genesis_block(chain.network, chain.target, rule.VERSION, *chain.coin_leaves())
        )
        self._miner = read_address(settings.pay_to) if settings.pay_to else b""
        self.names = {read_address(address): name for name, address in settings.watched}
        self.accounts = Accounts(self.tip, chain.reward)
        self.queues = PayerQueues(self.accounts)
        self.held = HeldPayments(self.accounts)
        self._without_room: dict[bytes, None] = {}  # Payers whose next payment lacks only that.
        self._side_accounts = self.accounts.copy()
        self._invalid = BoundedDict[bytes, str](INVALID_MAX)

    # Blocks.

    def check_header(self, header: Header) -> None:
        """See `Ledger`."""
        if header.id in self._invalid:
            raise validation.InvalidBlock(self._invalid[header.id])
        rule.check_header(header, self.chain.target)

    def check_successor(self, header: Header, parent: BranchEnd) -> None:
        """See `Ledger`."""
        rule.check_successor(header, parent, self.chain)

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
        if self.queues.by_payer or self.held.by_id:
            miner, encoded = miner_and_payments(block)
            payments = [Payment.of(data) for data in encoded]
            # Only these payers have fewer coins, or a new sequence number.
            payers = dict.fromkeys(payment.payer for payment in payments)
            self._queue_again([payment for key in payers for payment in self.queues.take(key)])
            self._try_held([*payers, *(payment.payee for payment in payments), miner])

    def _on_reorg(self, change: Reorged[Block]) -> None:
        super()._on_reorg(change)
        self._review_mempool()

    # Payments.

    def _admit(self, transaction: AnyTransaction, unix: float) -> bytes:
        payment = rule.read_payment(transaction)
        key = payment.id
        # Any peer can repeat old payments, so no block is decoded for them.
        blocks = [one for one in self._possible_holders((key,)) if payment.data in one.block.data]
        if any(map(self.tree.on_best, blocks)):
            raise TransactionConfirmed("the payment is already in the chain")
        if key in self.waiting:
            raise TransactionKnown("the payment is already in the mempool")
        if not (must_hold := self._is_early_cancellation(payment)):
            self.check_fit(payment)
        if not any(payment.data in entry.block.form.transactions for entry in blocks):
            rule.check_signature(payment, self.genesis.id)
        if must_hold:
            self._hold(payment)
            raise CancellationHeld("the cancellation is held until it fits the payer's account")
        self._enqueue(payment)
        self._records.pop(key, None)  # The caller stores it.
        return key

    def _is_early_cancellation(self, payment: Payment) -> bool:
        """Whether it is the first for a held payment, and lacks its coin or an earlier payment."""
        rivals = self.held.with_sequence(payment.payer, payment.sequence)
        if not payment.is_cancellation or not rivals or rivals[0].is_cancellation:
            return False
        coins, sequence = self.queues.account_of(payment.payer)
        return payment.sequence > sequence or (payment.sequence == sequence and not coins)

    def check_fit(self, payment: Payment) -> None:
        """Raise `PaymentRefused` or `MempoolFull` unless a signed payment can join the mempool."""
        self._check_next(payment)
        self._room_giver(payment)

    def _check_next(self, payment: Payment) -> None:
        rule.check_account(payment, *self.queues.account_of(payment.payer))
        if payment.data[-SIGNATURE_BYTES:][:KEY_BYTES] in SMALL_ORDER_KEYS:
            # It is valid in a block, but a verifier with libsodium would refuse that block.
            raise rule.PaymentRefused("the signature's R has small order: sign with RFC 8032")

    def _room_giver(self, payment: Payment) -> bytes | None:
        """The payer that must give up its last payment; None if there is room."""
        try:
            self.waiting.check_room(payment.id, len(payment.data))
        except MempoolFull:
            is_overfull = len(self.waiting) > self._settings.waiting_max  # By a reorganisation.
            if is_overfull or (giver := self.queues.much_longer_than(payment.payer)) is None:
                raise
            return giver
        return None

    def _enqueue(self, payment: Payment) -> None:
        """Make room for a payment that fits its account, and queue it. Raises `MempoolFull`."""
        while giver := self._room_giver(payment):
            self._without_room[giver] = None
            self._hold(self.queues.pop(giver))
        self.queues.append(payment)
        self.held.discard(payment.id)

    def _confirm_transactions(self, keys: Collection[bytes]) -> None:
        super()._confirm_transactions(keys)
        if self.held.by_id:
            self._records |= {key: None for key in keys if self.held.discard(key)}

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
        self._try_held([*self.held.by_payer])

    def _queue_again(self, payments: Iterable[Payment]) -> None:
        for payment in (payment for payment in payments if payment.id in self.waiting):
            self.held.discard(payment.id)
            try:
                self._check_next(payment)
            except rule.PaymentRefused:
                self._hold(payment)
            else:
                self.queues.append(payment)

    def _hold(self, payment: Payment) -> None:
        self.waiting.confirm((payment.id,))
        self._clear_caches()
        self.held.add(payment)
        self._records[payment.id] = PaymentDropped(payment.data)
        for forgotten in self.held.excess():
            self.held.discard(forgotten.id)
            self._records[forgotten.id] = None

    def _try_held(self, payers: Iterable[bytes]) -> None:
        """Let held payments wait again: those of these payers, and those that have lacked room."""
        due, self._without_room = self._without_room | dict.fromkeys(payers), {}
        for payer in due:
            while any(map(self._try_again, self.held_next(payer))):
                pass

    def held_next(self, payer: bytes) -> list[Payment]:
        """The held payments that have the payer's next sequence number."""
        return [*self.held.with_sequence(payer, self.queues.account_of(payer)[1])]

    def _try_again(self, payment: Payment) -> bool:
        try:
            self._check_next(payment)
            self._enqueue(payment)
        except MempoolFull:
            self._without_room[payment.payer] = None
        except rule.PaymentRefused:
            pass
        else:
            self.waiting.add(payment.id, payment.data, len(payment.data))
            self._records.pop(payment.id, None)  # Others get the payments in this order.
            self._records[payment.id] = TransactionPooled(payment.data)
        return payment.id in self.waiting

    def describe(self, transaction: AnyTransaction) -> tuple[str, str]:
        """See `Ledger`."""
        if isinstance(transaction, bytes):
            return self.name_of(transaction[:KEY_BYTES]), payment_text(transaction, self.name_of)
        return super().describe(transaction)

    def line_of(self, transaction: AnyTransaction) -> str:
        """See `Ledger`. The content names the payer already."""
        return self.describe(transaction)[1]

    def _fields_of(self, block: Block) -> dict[str, int | str]:
        if block.id == self.genesis.id:  # It has no coinbase.
            return super()._fields_of(block)
        fees = sum(Payment.of(data).fee for data in miner_and_payments(block)[1])
        return super()._fields_of(block) | {"reward": self.chain.reward, "fees": fees}

    def name_of(self, key: bytes) -> str:
        """The name of a watched key, or else the beginning of its address."""
        return self.names.get(key) or short_address(key)

    # The next block.

    def template(self, unix: float) -> Template | None:
        """The block to search for; None without an address, or if the tip is too far ahead."""
        tip = self.tip
        if not self._miner or tip.block.timestamp > unix + rule.AHEAD_SECONDS_MAX:
            return None
        coinbase = COINBASE.pack(self._miner, tip.height + 1)
        transactions = coinbase, *self.queues.best(rule.PAYMENTS_BYTES_MAX)
        timestamp = max(int(unix), tip.block.timestamp)
        bits = rule.next_bits(BranchEnd.of(tip), self.chain)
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
        for record in stored:
            if isinstance(record, PaymentDropped):
                self.held.add(Payment.of(record.payment))
        super().restore_records(stored)

    def _other_genesis_text(self) -> str:
        chain = self.chain
        return (
            f"{super()._other_genesis_text()}, or with other values than --block-seconds"
            f" {chain.block_seconds} --retarget {chain.retarget} --reward {chain.reward}"
        )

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
        return payment.id in self.held.by_id or self.held.is_replaced(payment)

    def _check_state(self) -> None:
        super()._check_state()
        balances = self.accounts.balances.values()
        assert self.accounts.at is self.tip, "the accounts are not at the tip"
        assert sum(balances) == self.chain.reward * self.tip.height, "coins were made or lost"
        assert all(balance > 0 for balance in balances), "a payer has overspent"
        queued = [payment.data for queue in self.queues.by_payer.values() for payment in queue]
        assert set(queued) == set(self.waiting), "the queues and the mempool differ"
        assert not any(key in self.waiting for key in self.held.by_id), "a held payment waits"
