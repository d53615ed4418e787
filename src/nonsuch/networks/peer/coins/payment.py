"""The bytes of a payment, and of the coinbase with which each block begins. Numbers are big-endian.

    payer 32 · payee 32 · amount 8 · fee 8 · sequence 8 · salt 8 · note · signature 64
    miner 32 · height 8

The id of a payment is SHA-256 of its bytes. The salt is random: Ed25519 is deterministic, so two
commands that pay the same amount at once would otherwise make one payment, and both report it.
"""

from __future__ import annotations

import random
import struct
from collections.abc import Callable
from typing import cast

import msgspec

from nonsuch.networks.peer.block import Block, key_of
from nonsuch.networks.peer.coins.keys import KEY_BYTES, SIGNATURE_BYTES, Wallet, short_address
from nonsuch.networks.peer.messages import join_short_keys

FIELDS = struct.Struct(">32s32sQQQQ")
PAYER, PAYEE = slice(KEY_BYTES), slice(KEY_BYTES, 2 * KEY_BYTES)
COINBASE = struct.Struct(">32sQ")

PAYMENT_BYTES_MIN = FIELDS.size + SIGNATURE_BYTES

COINS_MAX = 2**53
"""The most coins that a user can type. No chain has that many, and JSON keeps the number exact."""


class Payment(msgspec.Struct, frozen=True, gc=False):
    """The fields in `data`. `sequence` is the number of the payer's earlier payments."""

    data: bytes
    payer: bytes
    payee: bytes
    amount: int
    fee: int
    sequence: int
    salt: int

    @classmethod
    def of(cls, data: bytes) -> Payment:
        """The payment in at least `PAYMENT_BYTES_MIN` bytes, valid or not."""
        return cls(data, *FIELDS.unpack_from(data))

    @property
    def id(self) -> bytes:
        """SHA-256 of its bytes."""
        return key_of(self.data)

    @property
    def short_number(self) -> bytes:
        """The short key of its payer and its sequence number. Its rivals have the same."""
        return join_short_keys([key_of(self.payer + self.sequence.to_bytes(8))])

    @property
    def cost(self) -> int:
        """The coins that leave the payer's account."""
        return self.amount + self.fee

    @property
    def is_cancellation(self) -> bool:
        """Whether it pays one coin to its payer: a rival that is signed on purpose."""
        return self.payee == self.payer and self.amount == 1

    @property
    def note(self) -> str:
        """Its text; a control character, which no valid note has, if the bytes are not UTF-8."""
        try:
            return self.data[FIELDS.size : -SIGNATURE_BYTES].decode()
        except UnicodeDecodeError:
            return "\N{SUBSTITUTE}"


class Transfer(msgspec.Struct, frozen=True):
    """What a user wants to pay."""

    payer: bytes
    payee: bytes
    amount: int
    fee: int = 0
    note: str = ""

    def sign(self, wallet: Wallet, genesis: bytes, sequence: int, rng: random.Random) -> Payment:
        """The payment for the network with this genesis id; forged if another wallet signs it."""
        numbers = self.amount, self.fee, sequence, rng.getrandbits(64)
        signed = FIELDS.pack(self.payer, self.payee, *numbers) + self.note.encode()
        return Payment.of(signed + wallet.private_key.sign(genesis + signed))


def miner_and_payments(block: Block) -> tuple[bytes, tuple[bytes, ...]]:
    """The miner's key and the bytes of the payments, in a block whose body was validated."""
    transactions = cast("tuple[bytes, ...]", block.form.transactions)
    return transactions[0][:KEY_BYTES], transactions[1:]


def payment_text(data: bytes, name_of: Callable[[bytes], str] = short_address) -> str:
    """A payment or a coinbase for people, valid or not: `Alice pays Bob 5, fee 1 (lunch)`."""
    if len(data) == COINBASE.size:
        return f"{name_of(data[:KEY_BYTES])} gets the reward"
    if len(data) < PAYMENT_BYTES_MIN:
        return "an incomplete payment"
    payment = Payment.of(data)
    fee = f", fee {payment.fee:,}" if payment.fee else ""
    note = f" ({payment.note})" if payment.note else ""
    return f"{name_of(payment.payer)} pays {name_of(payment.payee)} {payment.amount:,}{fee}{note}"
