"""A peer with coins: its mempool, its reorganisations, its restarts, and its answers to wallets."""

from __future__ import annotations

import itertools
import random
from types import SimpleNamespace

import pytest

from nonsuch.chain.facts import BlockContent
from nonsuch.errors import RecordsRefused
from nonsuch.networks.peer import facts, messages, records
from nonsuch.networks.peer.block import Block, Header, key_of, target_of_bits
from nonsuch.networks.peer.blockchain.chain_state import TransactionConfirmed
from nonsuch.networks.peer.coins import rule
from nonsuch.networks.peer.coins.accounts import Accounts
from nonsuch.networks.peer.coins.keys import Wallet, short_address
from nonsuch.networks.peer.server.shared_state import QUESTIONS_BURST, new_ledger
from nonsuch.networks.peer.settings import WATCHED_MAX
from nonsuch.node import LOCAL, Clock, Connected, Received, Tick
from tests.networks.peer.coins import (
    ALICE,
    BOB,
    CAROL,
    FUNDED,
    GENESIS,
    MINER,
    Chain,
    Desk,
    pay,
    settings,
)
from tests.networks.peer.pair import UNIX

TO_BOB, TO_CAROL = pay(ALICE, BOB, 30), pay(ALICE, CAROL, 40)


def count_calls(monkeypatch, owner, name):
    calls, function = [], getattr(owner, name)
    monkeypatch.setattr(owner, name, lambda *given: calls.append(given) or function(*given))
    return calls


def test_a_payer_has_only_what_its_waiting_payments_leave():
    desk, second = Desk(FUNDED), pay(ALICE, CAROL, 4, 1, fee=1)
    desk.accepts(TO_BOB, second)
    assert "already has the sequence number 0" in desk.refusal(TO_CAROL)
    assert "can spend 15 coins" in desk.refusal(pay(ALICE, CAROL, 16, 2))
    assert "can spend 0 coins" in desk.refusal(pay(BOB, CAROL, 1))
    waiting = tuple(messages.PaymentStatus("waiting", data) for data in (second, TO_BOB))
    assert desk.ask(messages.AskAccount(ALICE.key)) == messages.Account(
        GENESIS.id, 1, 50, 15, 2, waiting
    )
    assert desk.ask(messages.AskAccount(BOB.key)).payments == waiting[1:]
    assert desk.status(second) == waiting[0]
    desk.takes(FUNDED.mine(TO_BOB))
    desk.accepts(pay(ALICE, CAROL, 15, 2), pay(BOB, CAROL, 30))


def test_a_repeated_payment_is_accepted_again_and_paid_once():
    desk, chain = Desk(FUNDED), FUNDED.mine(TO_BOB)
    desk.accepts(TO_BOB)
    for blocks in (FUNDED, chain.grow(2)):
        desk.takes(blocks)
        desk.restart()
        assert desk.ask(messages.SubmitPayment(TO_BOB)) == messages.Verdict(True)
    assert desk.status(TO_BOB) == messages.PaymentStatus("confirmed", TO_BOB, chain.tip.id, 2, 3)
    assert desk.states(TO_CAROL, chain.tip.transactions[0]) == ["unknown", "unknown"]
    assert (desk.balances(BOB), len(desk.disk.read())) == ([30], 4)


def test_a_signature_is_verified_once_and_after_all_other_checks(monkeypatch):
    calls = count_calls(monkeypatch, rule, "is_signed")
    desk, second = Desk(FUNDED, waiting_max=5), pay(ALICE, BOB, 1, 1)
    desk.accepts(TO_BOB)
    desk.ask(messages.SubmitPayment(TO_BOB))
    desk.refusal(TO_CAROL)
    desk.takes(FUNDED.mine(TO_BOB))
    desk.takes(FUNDED.mine(TO_BOB, second, miner=BOB))
    assert desk.status(second) == messages.PaymentStatus(
        "dropped", second, reason="it is valid, and can be sent again"
    )
    desk.accepts(second, *(pay(ALICE, BOB, 1, sequence) for sequence in range(2, 6)))
    assert "no room" in desk.refusal(pay(ALICE, BOB, 1, 6))
    desk.takes(FUNDED.grow(2))
    desk.restart()
    assert len(calls) == len(desk.ledger.waiting) == 6


def test_a_block_with_payments_of_a_stale_block_and_the_mempool_needs_no_signature(monkeypatch):
    ledger, funded, onward = new_ledger(settings()), FUNDED.mine(miner=BOB), pay(BOB, CAROL, 1)
    assert ledger.is_worth_keeping(2 * GENESIS.work)
    for block in (*funded.mine().blocks, funded.mine(TO_BOB).tip):
        ledger.connect(block, 1, UNIX)
    key = ledger.rule.admit(onward, UNIX)
    calls = count_calls(monkeypatch, rule, "is_signed")
    ledger.connect(funded.mine().mine(TO_BOB, onward).tip, 1, UNIX)
    assert (calls, ledger.records) == ([], {key: None})
    with pytest.raises(TransactionConfirmed, match="already in the chain"):
        ledger.rule.admit(onward, UNIX)


def test_a_block_takes_higher_fees_first_and_each_payer_in_order(monkeypatch):
    desk = Desk(FUNDED.mine(miner=BOB).mine(miner=CAROL))
    a0, a1, a2 = (pay(ALICE, BOB, 1, n, fee=fee) for n, fee in enumerate((1, 9, 0)))
    b0, c0 = pay(BOB, ALICE, 1), pay(CAROL, BOB, 1, fee=2)
    desk.accepts(a0, a1, a2, b0, c0)
    for size, count in {800: 5, 799: 4, 160: 1}.items():
        monkeypatch.setattr(rule, "PAYMENTS_BYTES_MAX", size)
        assert desk.ledger.rule.template(UNIX).transactions[1:] == (c0, a0, a1, b0, a2)[:count]


def test_a_reorganisation_returns_payments_in_their_order():
    payments = [pay(ALICE, BOB, 1, sequence) for sequence in range(4)]
    desk = Desk(FUNDED.mine(*payments[:2]).mine(payments[2]))
    desk.accepts(payments[3])
    desk.takes(FUNDED.mine(payments[0]).grow(2))
    for _ in range(2):
        assert list(desk.ledger.waiting) == payments[1:]
        assert not desk.told(facts.PaymentDropped)
        desk.restart()


@pytest.mark.parametrize("was_mined", [False, True])
def test_a_rival_replaces_a_payment_and_those_that_needed_its_coins(was_mined):
    desk = Desk(FUNDED, watched=(("Alice", ALICE.address), ("Bob", BOB.address)))
    payments = TO_BOB, pay(ALICE, BOB, 20, 1)
    desk.accepts(*payments)
    desk.takes(FUNDED.mine(*payments) if was_mined else FUNDED)
    desk.takes(FUNDED.mine(TO_CAROL).mine())
    for _ in range(2):
        first, second = desk.told(facts.PaymentDropped)
        assert (first.key, first.content) == (key_of(TO_BOB).hex(), "Alice pays Bob 30")
        assert "rival payment of Alice with the same sequence number (0)" in first.reason
        assert "can spend 10 coins" in second.reason
        assert desk.status(TO_BOB) == messages.PaymentStatus(
            "replaced", TO_BOB, reason=first.reason, rival_confirmations=2, is_held=True
        )
        assert desk.status(payments[1]) == messages.PaymentStatus(
            "dropped", payments[1], reason=second.reason, is_held=True
        )
        coins = desk.told(facts.Balances)[-1].coins
        assert (coins["Alice"], coins["Bob"], coins[short_address(CAROL.key)]) == (10, 0, 40)
        desk.restart()
    accepted = desk.told(facts.TransactionAccepted)[0]
    assert (accepted.sender, accepted.content) == ("Alice", "Alice pays Bob 30")
    assert desk.told(BlockContent)[0].data == "Alice gets the reward"


def test_a_peer_reports_the_coins_of_recent_payers_and_payees_also_after_a_restart():
    desk = Desk(FUNDED.mine(pay(ALICE, BOB, 50)), pay_to="")
    due = {short_address(one.key): coins for one, coins in ((MINER, 50), (ALICE, 0), (BOB, 50))}
    assert desk.told(facts.Balances)[-1].coins == due
    desk.restart()
    assert desk.told(facts.Balances)[-1].coins == due
    desk.takes(FUNDED.grow(2))
    assert desk.told(facts.Balances)[-1].coins[short_address(BOB.key)] == 0


def test_many_payees_displace_neither_a_watched_address_nor_the_latest_payee():
    payees = [Wallet(bytes([number]) * 32) for number in range(10, 10 + WATCHED_MAX)]
    rich = FUNDED.mine(miner=ALICE)
    many = rich.mine(*(pay(ALICE, payee, 1, number) for number, payee in enumerate(payees)))
    desk = Desk(many.mine(pay(ALICE, CAROL, 7, WATCHED_MAX)), watched=(("Bob", BOB.address),))
    coins = desk.told(facts.Balances)[-1].coins
    assert len(coins) == len(desk.ledger.rule.mempool.accounts.recent) == WATCHED_MAX
    assert (coins["Bob"], coins[short_address(CAROL.key)]) == (0, 7)


def test_a_payee_whose_address_begins_like_a_watched_one_does_not_hide_its_coins():
    similar = SimpleNamespace(key=ALICE.key[:-1] + b"\0")
    desk = Desk(FUNDED.mine(pay(ALICE, similar, 1)), watched=(("", ALICE.address),))
    assert desk.told(facts.Balances)[-1].coins[short_address(ALICE.key)] == 49


@pytest.mark.parametrize("coins_come_first", [False, True])
def test_a_lost_reward_drops_a_payment_which_returns_later(coins_come_first):
    other = Chain().grow(3)
    desk = Desk(FUNDED.mine(TO_BOB), other)
    desk.restart()
    assert desk.states(TO_BOB) == ["dropped"]
    other = other.mine(miner=ALICE)
    desk.takes(other if coins_come_first else other.mine(TO_BOB))
    assert not desk.ledger.rule.mempool.held.by_id
    desk.takes(other.grow(2))
    desk.restart()
    assert desk.states(TO_BOB) == ["waiting"]


def test_an_account_lists_its_latest_twenty_payments_of_the_best_chain():
    payments = [pay(ALICE, CAROL if n == 3 else BOB, 1, n) for n in range(25)]
    common = FUNDED.mine(*payments[:10])
    desk = Desk(common.mine(pay(ALICE, CAROL, 2, 10)), common.mine().mine(*payments[10:24]))
    desk.accepts(payments[24])
    for wallet, latest in ((ALICE, payments[:4:-1]), (CAROL, payments[3:4]), (MINER, [])):
        assert desk.ask(messages.AskAccount(wallet.key)).payments == tuple(map(desk.status, latest))


@pytest.mark.parametrize("seed", range(3))
def test_random_forks_and_restarts_give_the_balances_of_the_verifier(seed):
    rng, wallets, desk, chains = random.Random(seed), (ALICE, BOB, CAROL), Desk(), [Chain()]
    for _ in range(25):
        parent, alone = rng.choice(chains[-3:]), new_ledger(settings())
        alone.restore_records(parent.records)
        accounts = [(payer, *alone.rule.mempool.accounts.of(payer.key)) for payer in wallets]
        payments = [
            pay(payer, rng.choice(wallets), rng.randrange(1, balance), sequence, fee=1)
            for payer, balance, sequence in accounts
            if balance > 1 and rng.random() < 0.5
        ]
        chains.append(parent.mine(*payments, miner=rng.choice(wallets), seconds=rng.randrange(12)))
        desk.takes(chains[-1])
        before = desk.ledger.digest, desk.ledger.rule.mempool.accounts.balances
        if rng.random() < 0.3:
            desk.restart()
        assert (desk.ledger.digest, desk.ledger.rule.mempool.accounts.balances) == before
    assert sum(desk.balances(*wallets)) == 50 * desk.ledger.tip.height
    assert desk.ledger.reorgs


def test_a_long_side_branch_walks_the_accounts_once(monkeypatch):
    booked = count_calls(monkeypatch, Accounts, "_book")
    desk = Desk(FUNDED.grow(21))
    assert len(booked) == 22
    desk.takes(FUNDED.mine().grow(20, miner=BOB))
    assert len(booked) == 22 + 20 + 19


def test_a_corrected_clock_takes_payments_out_of_blocks_from_the_future():
    desk, onward = Desk(FUNDED), pay(CAROL, BOB, 1)
    desk.accepts(TO_BOB)
    desk.takes(FUNDED.mine(TO_CAROL, timestamp=int(UNIX)))
    desk.accepts(onward)
    assert desk.ledger.rule.template(UNIX - 30).timestamp == UNIX
    desk.happens(Received(LOCAL, Clock(UNIX - 100)))
    assert desk.ask(messages.AskTemplate()).reason == "the tip is ahead of its clock"
    desk.core._clock_skew._set_blocks_aside()
    desk.happens(Tick())
    assert desk.states(TO_BOB, TO_CAROL, onward) == ["dropped", "waiting", "dropped"]
    assert records.PaymentDropped(onward, 1) in desk.disk.read()


def test_a_corrected_clock_reports_a_payment_whose_rival_remains():
    desk = Desk(FUNDED.mine(TO_BOB, timestamp=int(UNIX)), FUNDED.mine(TO_CAROL))
    desk.happens(Received(LOCAL, Clock(UNIX - 100)))
    desk.core._clock_skew._set_blocks_aside()
    assert desk.states(TO_BOB, TO_CAROL) == ["replaced", "confirmed"]
    assert len(desk.told(facts.PaymentDropped)) == 1


def test_a_journal_with_changed_payments_or_other_rules_is_refused():
    block = FUNDED.mine(TO_BOB).tip
    changed = records.BlockKept.of(Block.of(block.header, (block.transactions[0], TO_CAROL)))
    for record, why in ((changed, "root"), (records.TransactionPooled(b""), "160 bytes")):
        with pytest.raises(RecordsRefused, match=why):
            new_ledger(settings()).restore_records([*FUNDED.records, record])
    with pytest.raises(RecordsRefused, match=r"'nonsuch', or .* than --block-seconds 11"):
        new_ledger(settings(block_seconds=11)).restore_records(FUNDED.records)


def test_a_search_is_renewed_at_once_for_a_tip_and_after_a_second_for_payments():
    desk = Desk(mines=True)
    assert (list(desk.searches), desk.ledger.rule.idle().could_mine) == ([1], True)
    desk.takes(FUNDED)
    desk.accepts(TO_BOB)
    desk.waits(0.9)
    assert list(desk.searches) == [2]
    desk.waits(0.2)
    assert desk.searches[3].puzzle.prefix == desk.ledger.rule.template(UNIX + 1).prefix


def test_without_an_address_a_peer_only_validates_and_says_so():
    desk = Desk(FUNDED, mines=True, pay_to="")
    assert (desk.searches, len(desk.told(facts.OnlyValidating))) == ({}, 1)
    assert "--pay-to" in desk.ask(messages.AskTemplate()).reason
    assert "wallet pay" in desk.ask(messages.SubmitTransaction("abcd1234", "text")).reason


def test_a_client_mines_a_lone_payment_with_gp_and_up():
    desk = Desk(FUNDED.grow(9, seconds=0))
    desk.accepts(TO_BOB)
    work = desk.ask(messages.AskTemplate())
    headers = (Header(work.prefix + nonce.to_bytes(8)) for nonce in itertools.count())
    found = next(header for header in headers if target_of_bits(work.bits).admits(header.rank))
    assert (found.bits, found.timestamp) == (work.bits, UNIX)
    assert desk.ask(messages.OfferProof(work.number, found.nonce)).accepted
    assert desk.balances(BOB, MINER) == [30, 500]


@pytest.mark.parametrize(
    ("damage", "words"),
    [
        (lambda ledger: ledger.rule.mempool.accounts.move_to(ledger.tip.parent), "not at the tip"),
        (lambda ledger: ledger.rule.mempool.accounts.balances.clear(), "made or lost"),
        (
            lambda ledger: ledger.rule.mempool.accounts.balances.update({b"a": 1, b"b": -1}),
            "overspent",
        ),
        (lambda ledger: ledger.rule.mempool.queues.take(ALICE.key), "mempool differ"),
        (
            lambda ledger: ledger.rule.mempool.held.add(rule.read_payment(TO_BOB), 0),
            "held payment waits",
        ),
        (
            lambda ledger: ledger.rule.mempool.held.add(
                rule.read_payment(pay(ALICE, BOB, 1, 1)), 0
            ),
            "held payment fits",
        ),
        (lambda ledger: ledger._entries.pop(), "entries and tree"),
    ],
)
def test_each_invariant_can_fail(damage, words):
    desk = Desk(FUNDED)
    desk.accepts(TO_BOB)
    damage(desk.ledger)
    desk.ledger._clear_caches()
    with pytest.raises(AssertionError, match=words):
        desk.ledger.check()


@pytest.mark.parametrize("is_new", [True, False])
def test_only_a_new_payment_pays_for_the_question_before_it(is_new):
    desk = Desk(FUNDED.grow(4, miner=ALICE))
    desk.happens(Connected(1, "10.0.0.1:5", "nonsuch"))
    desk.happens(Received(1, messages.Hello("client", rule=messages.COIN_RULE)))
    for sequence in range(int(QUESTIONS_BURST) + 2):
        desk.happens(Received(1, messages.AskAccount(ALICE.key)))
        desk.happens(Received(1, messages.SubmitPayment(pay(ALICE, BOB, 1, sequence * is_new))))
    assert desk.core.counts["errors"] == (0 if is_new else 1)


def test_the_genesis_has_no_reward_on_the_page_of_a_peer():
    assert "reward" not in Desk().ledger.rule.content_of(GENESIS, 0).fields
