"""What makes a payment and a block valid under the coin rule, and what the manual says of it."""

from __future__ import annotations

import hashlib
import itertools
import re
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from nonsuch.chain.validation import InsufficientWork, InvalidBlock, TimestampTooNew
from nonsuch.errors import LocalError
from nonsuch.networks.peer.block import Block, BranchEnd, Template, Transaction, target_of_bits
from nonsuch.networks.peer.coins import keys, rule
from nonsuch.networks.peer.coins.payment import COINBASE, FIELDS, Transfer, payment_text
from nonsuch.networks.peer.server.shared_state import new_ledger
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.support.basics import bech32
from tests.networks.peer import coin_verifier
from tests.networks.peer.coins import (
    ALICE,
    BOB,
    CAROL,
    CHAIN,
    EASIEST,
    FUNDED,
    GENESIS,
    MINER,
    Desk,
    pay,
)
from tests.networks.peer.pair import UNIX

PAGE = Path(__file__).parents[3] / "docs/reference/peer-protocol.md"

IDENTITY = SimpleNamespace(key=bytes([1]) + bytes(31))
NOT_UTF_8 = FIELDS.pack(ALICE.key, BOB.key, 1, 0, 0, 0) + b"\xff"

INVALID_PAYMENTS = {
    "signature is not the payer's": pay(ALICE, BOB, 5, signer=BOB),
    "for another network": pay(ALICE, BOB, 5, genesis=bytes(32)),
    "can spend 50 coins, but the payment needs 51": pay(ALICE, BOB, 50, fee=1),
    "needs 18,446,744,073,709,551,617": pay(ALICE, BOB, 2**64 - 1, fee=2),
    "can spend 0 coins": pay(MINER, BOB, 1),
    "sequence number 0 is missing": pay(ALICE, BOB, 5, 1),
    "amount is 0": pay(ALICE, BOB, 0),
    "payee has a key of small order": pay(ALICE, IDENTITY, 1),
    "payer or the payee has a key": pay(IDENTITY, BOB, 1, signer=BOB),
    "a note has at most 70": pay(ALICE, BOB, 1, note="x" * 71),
    "a note may not have": pay(ALICE, BOB, 1, note="\x1b[2J"),
    "control characters": NOT_UTF_8 + ALICE.private_key.sign(GENESIS.id + NOT_UTF_8),
    "at least 160 bytes, not 159": pay(ALICE, BOB, 1)[:-1],
}

INVALID_BLOCKS = {reason: FUNDED.mine(data) for reason, data in INVALID_PAYMENTS.items()} | {
    "already has the sequence number 0": FUNDED.mine(*[pay(ALICE, BOB, 1)] * 2),
    "block 3 has an invalid payment": FUNDED.mine(pay(ALICE, BOB, 1)).mine(pay(ALICE, BOB, 1)),
    "can spend 9 coins": FUNDED.mine(*(pay(ALICE, BOB, 20, n, fee=n) for n in range(3))),
    "the payment needs 3": FUNDED.mine(pay(BOB, CAROL, 3), pay(ALICE, BOB, 5)),
    "dated before its parent": FUNDED.mine(seconds=-1),
    "has version 1": FUNDED.mine(version=1),
    "too easy": FUNDED.mine(bits=EASIEST.bits + 1),
    "has target bits": FUNDED.mine(seconds=9).mine(bits=EASIEST.bits),
    "does not begin": FUNDED.mine(transactions=[]),
    "begin with a coinbase": FUNDED.mine(transactions=[pay(ALICE, BOB, 1)]),
    "not have the height 2": FUNDED.mine(transactions=[COINBASE.pack(BOB.key, 1)]),
    "miner has a key of small order": FUNDED.mine(miner=IDENTITY),
}


@pytest.mark.parametrize("reason", INVALID_PAYMENTS)
def test_an_invalid_payment_is_refused_with_its_reason(reason):
    desk = Desk(FUNDED)
    assert reason in desk.refusal(INVALID_PAYMENTS[reason])
    assert not desk.ledger.waiting


@pytest.mark.parametrize("reason", INVALID_BLOCKS)
def test_the_peer_and_the_verifier_refuse_an_invalid_block(reason):
    desk, chain = Desk(), INVALID_BLOCKS[reason]
    with pytest.raises(InvalidBlock, match=reason):
        desk.takes(chain)
    with pytest.raises(InvalidBlock, match=reason):  # From now on, its header is enough.
        desk.ledger.rule.check_header(chain.tip.header)
    assert desk.ledger.tip.block.id == chain.tip.parent
    assert sum(desk.balances(ALICE, BOB, MINER)) == 50 * (len(chain.blocks) - 1)
    with pytest.raises(AssertionError):
        coin_verifier.balances(
            [(b.header_data, [*b.transactions]) for b in (GENESIS, *chain.blocks)]
        )


def test_coins_move_on_within_a_block_and_the_miner_gets_the_fees():
    payments = [
        pay(ALICE, BOB, 20, fee=2, note="\N{COIN}" * 70),
        pay(ALICE, ALICE, 28, 1),
        pay(ALICE, BOB, 28, 2),
        pay(BOB, CAROL, 47, fee=1),
    ]
    desk = Desk(FUNDED.mine(*payments, seconds=0))
    assert desk.balances(ALICE, BOB, CAROL, MINER) == [0, 0, 47, 53]


def test_a_false_body_does_not_spoil_a_valid_header():
    desk, chain = Desk(FUNDED), FUNDED.mine(pay(ALICE, BOB, 5))
    coinbase, text = chain.tip.transactions[0], Transaction("abcd1234", "", 0)
    for reason, body in {
        "root": (coinbase,),
        "signed": (coinbase, text),
        "coinbase": (text,),
    }.items():
        with pytest.raises(InvalidBlock, match=reason):
            desk.ledger.rule.check_body(Block.of(chain.tip.header, body))
    desk.takes(chain)
    assert desk.balances(BOB) == [5]


def test_a_header_needs_valid_bits_and_their_work():
    with pytest.raises(InvalidBlock, match="bits 00000000 are invalid"):
        rule.check_header(Template(GENESIS.id, [], 0, 0, 2).header(0), EASIEST)
    with pytest.raises(InsufficientWork):
        rule.check_header(Template(GENESIS.id, [], 0, 0x1D00FFFF, 2).header(0), EASIEST)


def test_a_block_has_at_most_250_000_bytes_of_payments():
    payments = [pay(ALICE, BOB, 1, note="x" * 40)] * 1249
    rule.check_body(FUNDED.mine(*payments, payments[0]).tip)
    with pytest.raises(InvalidBlock, match="250001 bytes"):
        rule.check_body(FUNDED.mine(*payments, pay(ALICE, BOB, 1, note="x" * 41)).tip)


def test_a_block_that_is_too_new_is_valid_a_second_later():
    desk, chain = Desk(), FUNDED.mine(timestamp=int(UNIX) + 31)
    with pytest.raises(TimestampTooNew):
        desk.takes(chain)
    desk.waits(1)
    desk.takes(chain)
    assert desk.ledger.tip.height == 2


@pytest.mark.parametrize(("interval", "factor"), [(None, 1), (0, 0.95), (10, 1), (210, 2)])
def test_the_target_follows_the_interval_of_the_parent(interval, factor):
    header = Template(GENESIS.id, [], 0, 0x1D400000, 2).header(0)
    bits = rule.next_bits(BranchEnd(header, interval, 0), CHAIN)
    ratio = target_of_bits(bits).value / target_of_bits(header.bits).value
    assert ratio == pytest.approx(factor, rel=1e-4)


def test_the_most_work_wins_and_in_a_tie_the_first():
    ties = FUNDED.mine(miner=BOB), FUNDED.mine(miner=CAROL)
    for first, second in itertools.permutations(ties):
        assert Desk(first, second).ledger.tip.block.id == first.tip.id
    longer, heavier = FUNDED.grow(22), FUNDED.grow(20, seconds=0, miner=BOB)
    for chains in itertools.permutations((longer, heavier)):
        assert Desk(*chains).balances(BOB, MINER) == [1000, 0]


def test_the_example_of_the_manual_has_the_right_bytes():
    page = PAGE.read_text(encoding="utf-8")
    genesis = new_ledger(PeerSettings(coins=True)).genesis.id
    salt = SimpleNamespace(getrandbits={64: 7}.get)
    payment = Transfer(ALICE.key, BOB.key, 5, 1, "tea").sign(ALICE, genesis, 0, salt)
    lines = f"genesis{genesis.hex()}payer{ALICE.address}payment{payment.data.hex()}"
    assert f"{lines}id{payment.id.hex()}" in re.sub(r"\s", "", page)
    keys.short_address.cache_clear()
    assert payment_text(payment.data[:159]) == "an incomplete payment"
    names = ALICE.address[:11], BOB.address[:11]
    assert payment_text(payment.data) == "{}… pays {}… 5, fee 1 (tea)".format(*names)


def test_the_manuals_signature_with_a_small_r_is_valid_only_in_a_block():
    page = PAGE.read_text(encoding="utf-8")
    signature = bytes.fromhex("".join(re.findall(r"^[RS]  +(\w{64})$", page, re.MULTILINE)))
    signed = FIELDS.pack(ALICE.key, BOB.key, 5, 1, 0, 7) + b"tea"
    usual = new_ledger(PeerSettings(coins=True)).genesis.id
    assert signature == small_r_signature(usual + signed)
    assert keys.is_signed(ALICE.key, usual + signed, signature)
    desk, data = Desk(FUNDED), signed + small_r_signature(GENESIS.id + signed)
    assert "R has small order" in desk.refusal(data)
    desk.takes(FUNDED.mine(data))
    assert desk.states(data) == ["confirmed"]
    desk.takes(FUNDED.grow(3))
    assert (desk.states(data), len(desk.ledger.waiting)) == (["dropped"], 0)


def small_r_signature(text):
    """Alice signs as in RFC 8032, section 5.1.6, but with r = 0."""
    order = 2**252 + 27742317777372353535851937790883648493
    secret = int.from_bytes(hashlib.sha512(bytes([1]) * 32).digest()[:32], "little")
    factor = int.from_bytes(hashlib.sha512(IDENTITY.key + ALICE.key + text).digest(), "little")
    return IDENTITY.key + (factor * (secret & 2**254 - 8 | 2**254) % order).to_bytes(32, "little")


def test_keys_need_cryptography_and_are_those_of_rfc_8032(monkeypatch):
    keys.load_cryptography.cache_clear()
    with monkeypatch.context() as patch:
        patch.setitem(sys.modules, "cryptography.exceptions", None)
        with pytest.raises(LocalError, match="coins need the package cryptography"):
            new_ledger(PeerSettings(coins=True))
    secret = "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60"  # 7.1, test 1
    wallet = keys.Wallet(bytes.fromhex(secret))
    assert wallet.key.hex() == "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a"
    assert wallet.address == coin_verifier.address(wallet.key)


def test_the_keys_of_small_order_are_those_of_the_curve():
    assert len(keys.SMALL_ORDER_KEYS) == 14
    assert all(map(coin_verifier.is_small_order, keys.SMALL_ORDER_KEYS))
    with pytest.raises(LocalError, match="small order"):
        keys.read_address(keys.address_of(IDENTITY.key))


def test_each_typing_error_in_an_address_is_found():
    address, symbols = ALICE.address, bech32.to_symbols(ALICE.key)
    assert address == coin_verifier.address(ALICE.key)
    assert keys.read_address(f" {address.upper()}\n") == ALICE.key
    wrong = {
        bech32.encode("ns", symbols, bech32.BECH32),
        bech32.encode("ns", [0] * 8, bech32.BECH32M),
    }
    for at, typed, skipped in itertools.product(range(3, 62), ("", *"qp1bü\udcff"), (0, 1)):
        wrong.add(address[:at] + typed + address[at + skipped :])
    for text in wrong - {address}:
        with pytest.raises(LocalError, match=r"missing or wrong character: copy it again$"):
            keys.read_address(text)
    for text, shown in {"b" * 20: "b" * 20, "s" * 21: "ssss…"}.items():
        with pytest.raises(LocalError, match=f"^'{shown}' is not an address"):
            keys.read_address(text)
