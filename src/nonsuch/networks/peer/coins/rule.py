"""The coin rule from top to bottom: what makes a payment and a block valid, and what a block does.

A block is valid if it passes these functions, the cheap ones first:

1. `check_header`: the header alone shows its work.
2. `check_body`: a coinbase and well-formed payments match the header's root.
3. `check_successor` and `check_clock`: the header has the right target and time for its branch.
4. `check_payments`: each payer has the coins and the sequence number, and has signed.

`balance_changes` says what a valid block does. The branch with the most work is the best chain; in
a tie, the one that a peer has seen first stays. If the smaller hash won, a miner could hide a block
with a small hash, and publish it later without a risk. The reward, the interval and the easiest
target are in `blockchain/chain_parameters.py`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Container, Iterator, Sequence

from nonsuch.chain import validation
from nonsuch.chain.mempool import TransactionRefused
from nonsuch.chain.retarget import compact_target
from nonsuch.errors import LocalError
from nonsuch.networks.peer.block import (
    AnyTransaction,
    Block,
    BranchEnd,
    Header,
    target_of_bits,
)
from nonsuch.networks.peer.blockchain.chain_parameters import ChainParameters
from nonsuch.networks.peer.blockchain.consensus_rules import (
    WrongTransaction,
    check_bits,
    check_version,
    text_fault,
)
from nonsuch.networks.peer.coins.keys import KEY_BYTES, SIGNATURE_BYTES, SMALL_ORDER_KEYS, is_signed
from nonsuch.networks.peer.coins.payment import (
    COINBASE,
    PAYMENT_BYTES_MIN,
    Payment,
    miner_and_payments,
)
from nonsuch.support.text.formatting import plural
from nonsuch.work.target import Target

VERSION = 2

PAYMENTS_BYTES_MAX = 250_000
"""Bytes of all payments in a block, so that it fits one frame: 1,562 payments without notes."""

AHEAD_SECONDS_MAX = 30
"""How far a block may be dated ahead of a peer's clock. Until that date, each further block would
have the interval 0, and make the target harder."""

RETARGET_BLOCKS = 20
"""About this many blocks make the target follow a new hash rate."""


class PaymentRefused(TransactionRefused):
    """The payment does not fit the payer's account. On another branch, or later, it may."""


class WrongCoinbase(validation.InvalidBlock):
    """The block does not begin with its miner's key and its height."""

    rule = "coinbase"


# A payment.


def read_payment(data: AnyTransaction) -> Payment:
    """The payment in these bytes. Raises `WrongTransaction` if it is invalid in every chain."""
    if not isinstance(data, bytes):
        raise WrongTransaction("this peer takes only signed payments: use nonsuch wallet pay")
    if len(data) < PAYMENT_BYTES_MIN:
        raise WrongTransaction(f"a payment has at least {PAYMENT_BYTES_MIN} bytes, not {len(data)}")
    payment = Payment.of(data)
    if not payment.amount:
        raise WrongTransaction("the amount is 0: pay at least 1 coin")
    if payment.payer in SMALL_ORDER_KEYS or payment.payee in SMALL_ORDER_KEYS:
        raise WrongTransaction("the payer or the payee has a key of small order")
    if fault := text_fault("note", payment.note):
        raise WrongTransaction(fault)
    return payment


def check_account(payment: Payment, balance: int, sequence: int) -> None:
    """Raise `PaymentRefused` unless a payer with this balance and sequence number can pay it.

    Each sequence number is valid once. So no peer can replay a payment, and of two payments that
    spend the same coins, a chain has only one.
    """
    if payment.sequence < sequence:
        raise PaymentRefused(
            f"another payment of this payer already has the sequence number {payment.sequence}"
        )
    if payment.sequence > sequence:
        raise PaymentRefused(f"the payer's payment with the sequence number {sequence} is missing")
    if payment.cost > balance:
        raise PaymentRefused(
            f"the payer can spend {plural(balance, 'coin')}, but the payment needs {payment.cost:,}"
        )


def check_signature(payment: Payment, genesis: bytes) -> None:
    """Raise `WrongTransaction` unless the payer has signed it for the network of this genesis."""
    signed, signature = payment.data[:-SIGNATURE_BYTES], payment.data[-SIGNATURE_BYTES:]
    if not is_signed(payment.payer, genesis + signed, signature):
        raise WrongTransaction("the signature is not the payer's, or is for another network")


# A block alone.


def check_header(header: Header, easiest: Target) -> None:
    """Raise `InvalidBlock` unless the header has our version, and meets a target that we allow."""
    check_version(header, VERSION)
    try:
        target = target_of_bits(header.bits)
    except LocalError:
        raise validation.WrongTarget(f"the target bits {header.bits:08x} are invalid") from None
    if target > easiest:
        raise validation.WrongTarget(f"the target bits {header.bits:08x} are too easy")
    validation.check_work(header.rank, target)


def check_body(block: Block) -> None:
    """Raise `InvalidBlock` unless a coinbase and well-formed payments match the header's root."""
    coinbase = block.transactions[0] if block.transactions else None
    if not isinstance(coinbase, bytes) or len(coinbase) != COINBASE.size:
        raise WrongCoinbase("the block does not begin with a coinbase")
    if coinbase[:KEY_BYTES] in SMALL_ORDER_KEYS:
        raise WrongCoinbase("the miner has a key of small order")
    size = sum(len(read_payment(data).data) for data in block.transactions[1:])
    validation.check_size(size, PAYMENTS_BYTES_MAX)
    validation.check_root(block.root, block.keys)


# A block in its branch.


def next_bits(parent: BranchEnd, chain: ChainParameters) -> int:
    """The target after this parent: easier if the parent came late, and harder if it came early.

    This is WTEMA. Unlike ASERT, it does not make up for the blocks that a pause has cost.
    """
    if not chain.adjusts:
        return parent.header.bits
    block_seconds = chain.block_seconds
    interval = block_seconds if parent.interval is None else parent.interval
    weighted = (RETARGET_BLOCKS - 1) * block_seconds + interval
    value = target_of_bits(parent.header.bits).value * weighted // (RETARGET_BLOCKS * block_seconds)
    return compact_target(value, chain.target).bits


def check_successor(header: Header, parent: BranchEnd, chain: ChainParameters) -> None:
    """Raise `InvalidBlock` if the header is dated before its parent, or has the wrong target."""
    if header.timestamp < parent.header.timestamp:
        raise validation.TimestampTooOld("the block is dated before its parent")
    check_bits(header, next_bits(parent, chain))


def check_clock(timestamp: int, unix: float) -> None:
    """Raise `TimestampTooNew` if a block's time is too far ahead. Later, the block may be valid."""
    validation.check_timestamp(timestamp, (), unix, ahead_seconds_max=AHEAD_SECONDS_MAX)


def check_payments(
    block: Block,
    height: int,
    account_of: Callable[[bytes], tuple[int, int]],
    genesis: bytes,
    verified: Container[object],
) -> None:
    """Raise `InvalidBlock` unless each payment is valid at its position in the block.

    `account_of` gives a key's balance and sequence number after the parent. The signatures of the
    `verified` payments are known to be valid.
    """
    miner, encoded = miner_and_payments(block)
    if block.transactions[0] != COINBASE.pack(miner, height):
        raise WrongCoinbase(f"the coinbase does not have the height {height}")
    payments = [Payment.of(data) for data in encoded]
    gained, paid_count = defaultdict[bytes, int](int), defaultdict[bytes, int](int)
    for payment in payments:
        payer = payment.payer
        balance, sequence = account_of(payer)
        try:
            check_account(payment, balance + gained[payer], sequence + paid_count[payer])
        except PaymentRefused as error:
            raise WrongTransaction(f"block {height} has an invalid payment: {error}") from None
        gained[payer] -= payment.cost
        gained[payment.payee] += payment.amount
        paid_count[payer] += 1
    for payment in payments:
        if payment.data not in verified:
            check_signature(payment, genesis)


def balance_changes(
    miner: bytes, payments: Sequence[Payment], reward: int
) -> Iterator[tuple[bytes, int]]:
    """What a valid block adds to each balance. The miner can spend its coins in the next block."""
    for payment in payments:
        yield payment.payer, -payment.cost
        yield payment.payee, payment.amount
    yield miner, reward + sum(payment.fee for payment in payments)
