"""The chain and what waits: one place for a transaction, one tip for all."""

from __future__ import annotations

import random
from hashlib import sha256

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nonsuch.chain.mempool import MempoolFull, TransactionKnown
from nonsuch.chain.tree import (
    SIBLINGS_MAX,
    Duplicate,
    Extended,
    Invalid,
    Orphaned,
    Reorged,
    SideBranch,
)
from nonsuch.chain.validation import (
    DoubleTransaction,
    TimestampTooNew,
    TimestampTooOld,
    WrongGenesis,
)
from nonsuch.errors import LocalError
from nonsuch.networks.peer.block import BLOCK_TRANSACTIONS, Block, Transaction, genesis_block
from nonsuch.networks.peer.blockchain.chain_state import TransactionConfirmed
from nonsuch.networks.peer.blockchain.committed_rule import TransactionTooNew
from nonsuch.networks.peer.blockchain.consensus_rules import WrongTransaction
from nonsuch.networks.peer.blockchain.ledger import Ledger
from nonsuch.networks.peer.records import BlockKept, TransactionPooled
from nonsuch.networks.peer.server.shared_state import new_ledger
from nonsuch.networks.peer.settings import PeerSettings
from nonsuch.work.target import Target
from tests.networks.peer.blocks import make_blocks

SETTINGS = PeerSettings(target=Target.from_work(4), waiting_max=12)
UNIX = 1_700_000_000.0


@pytest.fixture
def ledger() -> Ledger:
    return new_ledger(SETTINGS)


def said(number: int) -> Transaction:
    return Transaction("abcd1234", f"number {number}", number)


def taken_records(ledger: Ledger) -> list[bytes]:
    records, ledger.records = ledger.records, {}
    return list(records)


def put(ledger: Ledger, *blocks: Block) -> list[object]:
    changes = [ledger.connect(block, 1, UNIX)[0] for block in blocks]
    ledger.check()
    return list(changes)


def rivals_on(parent, count):
    """Blocks with the same parent; the first one wins a tie."""
    return sorted((make_blocks(parent, 1)[0] for _ in range(count)), key=lambda block: block.id)


def transactions_of(*blocks):
    return [transaction for block in blocks for transaction in block.transactions]


def state_of(ledger):
    blocks = [(entry.block.id, entry.chainwork, entry.block.keys) for entry in ledger.tree]
    return blocks, ledger.tip.block.id, list(ledger.waiting), ledger.waiting.bytes, ledger.digest


def test_a_chain_grows(ledger: Ledger) -> None:
    blocks = make_blocks(ledger.genesis, 3)
    assert put(ledger, *blocks) == [Extended(block) for block in blocks]
    assert ledger.tip.block is blocks[-1]
    assert all(ledger.is_confirmed(key) for block in blocks for key in block.keys)
    assert not ledger.is_confirmed(blocks[0].keys[0][:8] + bytes(24)), "it only begins like one"
    assert (ledger.reorgs, taken_records(ledger)) == (0, [])


def test_a_block_without_its_parent_is_not_kept(ledger):
    parent, child = make_blocks(ledger.genesis, 2)
    assert put(ledger, child, parent, child) == [Orphaned(child), Extended(parent), Extended(child)]


def test_a_chain_is_better_with_more_work_or_with_as_much_and_a_smaller_tip(ledger):
    work, tips = ledger.tip.chainwork, (bytes(32), ledger.genesis.id, bytes([255] * 32))
    answers = [[ledger.is_better(work + more, tip) for tip in tips] for more in (-1, 0, 1)]
    assert answers == [[False] * 3, [True, False, False], [True] * 3]


def test_an_evicted_block_leaves_the_index_and_comes_back_only_if_it_is_wanted(ledger):
    _, evicted, *_ = rivals = rivals_on(ledger.genesis, SIBLINGS_MAX + 1)
    put(ledger, *rivals)
    assert not ledger.is_confirmed(evicted.keys[0])
    assert ledger.connect(evicted, 1, UNIX, wanted=False) == [Duplicate(evicted)]
    assert put(ledger, evicted) == [SideBranch(evicted)]


def test_another_genesis_is_another_network(ledger: Ledger) -> None:
    (change,) = put(ledger, genesis_block("another", SETTINGS.target))
    assert isinstance(change, Invalid)
    assert isinstance(change.error, WrongGenesis)


def test_a_transaction_is_once_on_a_branch(ledger: Ledger) -> None:
    first, second = make_blocks(ledger.genesis, 2)
    put(ledger, first, second)
    (again,) = make_blocks(second, 1, transactions=first.transactions)
    (change,) = put(ledger, again)
    assert isinstance(change, Invalid)
    assert isinstance(change.error, DoubleTransaction)


def test_one_repeated_transaction_is_found_behind_those_of_another_branch(ledger):
    best, side = rivals_on(ledger.genesis, 2)
    put(ledger, best, side)
    for parent, other in ((best, side), (side, best)):
        five = (*other.transactions[:4], parent.transactions[4])
        (change,) = ledger.connect(*make_blocks(parent, 1, transactions=five), 7, UNIX)
        assert (str(change.error), change.source) == ("a transaction is already in block 1", 7)


def test_only_the_best_chain_confirms_a_transaction(ledger):
    best, side = rivals_on(ledger.genesis, 2)
    assert ledger.rule.admit(side.transactions[0], UNIX) == side.keys[0]
    put(ledger, best, side)
    ledger.rule.admit(side.transactions[1], UNIX)
    assert (len(ledger.waiting), taken_records(ledger)) == (2, [])
    ledger.rule.admit(said(0), UNIX)
    put(ledger, *make_blocks(best, 1, transactions=side.transactions))
    put(ledger, *make_blocks(ledger.tip.block, 1, transactions=[*map(said, range(5))]))
    assert taken_records(ledger) == [*side.keys[:2], said(0).key]
    assert all(map(ledger.is_confirmed, side.keys))


def test_a_transaction_may_be_on_two_branches(ledger: Ledger) -> None:
    (one,) = make_blocks(ledger.genesis, 1)
    (other,) = make_blocks(ledger.genesis, 1, transactions=one.transactions, timestamp=1)
    (behind,) = make_blocks(other, 1)
    put(ledger, one)
    changes = put(ledger, other, behind)
    assert not any(isinstance(change, Invalid) for change in changes)
    (again,) = make_blocks(behind, 1, transactions=one.transactions)
    (change,) = put(ledger, again)
    assert isinstance(change, Invalid), "but on this branch it is there already"


def test_of_two_tips_with_as_much_work_the_smaller_id_is_the_tip() -> None:
    genesis = new_ledger(SETTINGS).genesis
    rivals = [make_blocks(genesis, 1, f"rival {number}")[0] for number in range(6)]
    wanted = min(block.id for block in rivals)
    for seed in range(20):
        ledger = new_ledger(SETTINGS)
        put(ledger, *random.Random(seed).sample(rivals, len(rivals)))
        assert ledger.tip.block.id == wanted


def test_a_block_is_from_after_the_past_and_not_from_the_future(ledger: Ledger) -> None:
    blocks = make_blocks(ledger.genesis, 12)
    put(ledger, *blocks)
    median = blocks[-6].header.timestamp
    errors = []
    for timestamp in (median, int(UNIX) + 7201, median + 1):
        (block,) = make_blocks(blocks[-1], 1, timestamp=timestamp)
        (change,) = put(ledger, block)
        errors.append(type(change.error) if isinstance(change, Invalid) else None)
    assert errors == [TimestampTooOld, TimestampTooNew, None]


# What waits.


def test_what_is_accepted_waits_once(ledger: Ledger) -> None:
    ledger.rule.admit(said(1), UNIX)
    with pytest.raises(TransactionKnown):
        ledger.rule.admit(said(1), UNIX)
    with pytest.raises(TransactionTooNew):
        ledger.rule.admit(Transaction("abcd1234", "from afar", int(UNIX + 7201) * 10**6), UNIX)
    assert list(ledger.waiting) == [said(1)]


def test_a_transaction_must_be_valid_and_at_most_two_hours_ahead(ledger):
    with pytest.raises(WrongTransaction):
        ledger.rule.admit(Transaction("nobody", "", 0), UNIX)
    with pytest.raises(TransactionTooNew) as raised:
        ledger.rule.admit(Transaction("abcd1234", "", int(UNIX + 1000 * 3600) * 10**6), UNIX)
    assert str(raised.value) == (
        "the transaction's time is 1000.0 h ahead of this peer's clock: set the clock that is wrong"
    )
    ledger.rule.admit(latest := Transaction("abcd1234", "", int(UNIX + 7200) * 10**6), UNIX)
    assert (list(ledger.waiting), ledger.waiting.bytes) == ([latest], latest.size)


def test_a_full_pool_refuses(ledger: Ledger) -> None:
    for number in range(SETTINGS.waiting_max):
        ledger.rule.admit(said(number), UNIX)
    with pytest.raises(MempoolFull):
        ledger.rule.admit(said(100), UNIX)


def test_a_block_takes_the_first_five_and_the_sixth_waits(ledger: Ledger) -> None:
    for number in range(BLOCK_TRANSACTIONS - 1):
        ledger.rule.admit(said(number), UNIX)
        assert ledger.rule.template(UNIX) is None
        assert not ledger.rule.idle().could_mine
    ledger.rule.admit(said(4), UNIX)
    ledger.rule.admit(said(5), UNIX)
    template = ledger.rule.template(UNIX)
    assert template is not None
    assert list(template.transactions) == [said(number) for number in range(5)]
    assert ledger.rule.is_next(template)
    assert (template.timestamp, template.bits) == (UNIX, SETTINGS.target.bits)
    (block,) = make_blocks(ledger.genesis, 1, transactions=template.transactions)
    put(ledger, block)
    assert list(ledger.waiting) == [said(5)]
    assert taken_records(ledger) == list(block.keys)
    assert taken_records(ledger) == []
    assert not ledger.rule.is_next(template)
    with pytest.raises(TransactionConfirmed, match=r"^the transaction is already in the chain$"):
        ledger.rule.admit(said(0), UNIX)


def test_a_reorganisation_returns_what_it_takes_out(ledger: Ledger) -> None:
    (short,) = make_blocks(ledger.genesis, 1, "short")
    put(ledger, short)
    ledger.rule.admit(said(1), UNIX)
    shared = (*short.transactions[:2], *(said(number) for number in range(50, 53)))
    (first,) = make_blocks(ledger.genesis, 1, transactions=shared, timestamp=1)
    (second,) = make_blocks(first, 1)
    changes = put(ledger, first, second)
    assert any(isinstance(change, Reorged) for change in changes)
    assert list(ledger.waiting) == [*short.transactions[2:], said(1)]
    # And back again, behind yet another block.
    put(ledger, *make_blocks(short, 2))
    assert list(ledger.waiting) == [*shared[2:], *second.transactions, said(1)]
    assert ledger.reorgs >= 2


def test_a_reorganisation_confirms_what_waits_in_any_block_of_the_new_branch(ledger):
    old, new = rivals_on(ledger.genesis, 2)
    (last,) = make_blocks(new, 1)
    keys = [ledger.rule.admit(block.transactions[2], UNIX) for block in (new, last)]
    put(ledger, old, new, last)
    assert (taken_records(ledger), list(ledger.waiting)) == (keys, transactions_of(old))
    assert ledger.waiting.bytes == sum(transaction.size for transaction in old.transactions)


def test_a_template_is_out_of_date_with_another_tip_or_other_first_transactions(ledger):
    ledger.put_in_front(map(said, range(5)))
    template = ledger.rule.template(UNIX)
    put(ledger, *make_blocks(ledger.genesis, 1))
    assert not ledger.rule.is_next(template)
    template = ledger.rule.template(UNIX)
    assert ledger.rule.is_next(template)
    ledger.put_in_front([said(5)])
    assert not ledger.rule.is_next(template)


def test_a_template_is_just_after_the_median_of_eleven_and_at_most_two_hours_ahead(ledger):
    ledger.put_in_front(map(said, range(5)))
    for seconds in (10, 20, 30, 40, 50, 60, 70, 500, 80, 90, 100, 110, 120):
        put(ledger, *make_blocks(ledger.tip.block, 1, timestamp=int(UNIX) + seconds))
    assert ledger.rule.template(UNIX + 81 - 7200).timestamp == UNIX + 81
    assert ledger.rule.template(UNIX + 80 - 7200) is None


def test_a_short_key_is_not_found_across_two_others(ledger):
    key = ledger.rule.admit(said(0), UNIX)
    assert ledger.unknown_to(bytes(4) + key[:8] + bytes(4), 1) == (said(0),)


def test_the_digest_and_the_short_keys_follow_each_change_of_the_mempool(ledger, monkeypatch):
    monkeypatch.setattr("nonsuch.networks.peer.messages.KNOWN_MAX", 2)
    (block,) = make_blocks(ledger.genesis, 1, transactions=[*map(said, range(5))])
    for change, numbers in (
        (lambda: None, []),
        (lambda: ledger.rule.admit(said(4), UNIX), [4]),
        (lambda: ledger.put_in_front([said(6), said(5)]), [6, 5, 4]),
        (lambda: put(ledger, block), [6, 5]),
        (lambda: put(ledger, *make_blocks(ledger.genesis, 2)), [0, 1, 2, 3, 4, 6, 5]),
    ):
        change()
        keys = [said(number).key for number in numbers]
        assert ledger.digest == sha256(b"".join(sorted(keys))).digest()
        assert ledger.short_keys == b"".join(key[:8] for key in keys[:2])
        assert ledger.unknown_to(ledger.short_keys, 3) == tuple(map(said, numbers[2:5]))


def test_blocks_that_are_dated_ahead_do_not_stop_a_miner(ledger: Ledger) -> None:
    for number in range(5):
        ledger.rule.admit(said(number), UNIX)
    put(ledger, *(make_blocks(ledger.genesis, 1, timestamp=int(UNIX) + 7000)))
    assert ledger.rule.idle().could_mine
    assert ledger.rule.template(UNIX - 200) is None
    template = ledger.rule.template(UNIX)
    assert template is not None
    assert template.timestamp == int(UNIX) + 7001


@given(st.sets(st.integers(0, 40), max_size=12), st.sets(st.integers(0, 40), max_size=12))
def test_equal_pools_have_equal_digests_and_others_tell_what_is_missing(
    one: set[int], other: set[int]
) -> None:
    ours, theirs = new_ledger(SETTINGS), new_ledger(SETTINGS)
    for ledger, numbers in ((ours, sorted(one)), (theirs, sorted(other, reverse=True))):
        for number in numbers:
            ledger.rule.admit(said(number), UNIX)
    assert (ours.digest == theirs.digest) == (one == other)
    missing = ours.unknown_to(theirs.short_keys, 100)
    assert {transaction.timestamp for transaction in missing} == one - other
    assert len(ours.unknown_to(theirs.short_keys, 3)) == min(3, len(one - other))


@pytest.mark.slow
@settings(max_examples=60)
@given(st.randoms(use_true_random=False), st.integers(1, 30))
def test_a_replayed_ledger_has_the_same_state(rng: random.Random, count: int) -> None:
    """Branches that share transactions, and reorganisations back and forth; read from disk."""
    ledger = new_ledger(SETTINGS)
    grown, kept = [ledger.genesis], []
    for _ in range(count):
        five = None
        if rng.random() < 0.5:
            five = [said(number) for number in rng.sample(range(40), BLOCK_TRANSACTIONS)]
        (block,) = make_blocks(rng.choice(grown[-4:]), 1, transactions=five)
        (change,) = put(ledger, block)
        if not isinstance(change, Invalid):
            grown.append(block)
            kept.append(BlockKept.of(block) if rng.random() < 0.8 else BlockKept(block.data))
    again = new_ledger(SETTINGS)
    again.restore_records(kept)
    again.check()
    assert [entry.block.id for entry in again.tree] == [entry.block.id for entry in ledger.tree]
    assert again.tip.block.id == ledger.tip.block.id
    assert list(again.waiting) == list(ledger.waiting)
    assert again.reorgs == ledger.reorgs
    # And it goes on as the other does.
    for block in make_blocks(grown[-1], 3):
        assert [type(change) for change in put(again, block)] == [
            type(change) for change in put(ledger, block)
        ]
    assert list(again.waiting) == list(ledger.waiting)


@settings(max_examples=40)
@given(st.randoms(use_true_random=False), st.integers(1, 25))
def test_peers_with_the_same_blocks_have_the_same_chain(rng: random.Random, count: int) -> None:
    ledger = new_ledger(SETTINGS)
    grown = [ledger.genesis]
    for _ in range(count):
        grown += make_blocks(rng.choice(grown[-4:]), 1)
    tips, pools = set(), set()
    for _ in range(3):
        ledger = new_ledger(SETTINGS)
        waiting = rng.sample(grown[1:], len(grown) - 1)
        while waiting:
            ready = next(block for block in waiting if block.parent in ledger.tree)
            waiting.remove(ready)
            (change,) = put(ledger, ready)
            assert isinstance(change, Extended | Reorged | SideBranch)
        tips.add(ledger.tip.block.id)
        pools.add(ledger.tip.chainwork)
    assert len(tips) == len(pools) == 1


# After a restart, or after the clock was set back.


def test_stored_transactions_wait_again_beyond_the_limit_unless_they_are_confirmed(ledger):
    put(ledger, *make_blocks(ledger.genesis, 1, transactions=[*map(said, range(1, 6))]))
    ledger.restore_records([TransactionPooled(said(number)) for number in range(20)])
    assert ledger.records == dict.fromkeys(ledger.tip.block.keys)
    assert list(ledger.waiting) == [said(0), *map(said, range(6, 20))]


@pytest.mark.parametrize("has_keys", [True, False])
def test_stored_blocks_give_the_same_ties_reorganisations_and_mempool(ledger, has_keys):
    best, second, third, worst = rivals_on(ledger.genesis, 4)
    behind_best = make_blocks(best, 1)[0]
    while (behind_worst := make_blocks(worst, 1)[0]).id < behind_best.id:
        behind_best = make_blocks(best, 1)[0]
    (longest,) = make_blocks(behind_worst, 1, transactions=second.transactions)
    blocks = [third, second, best, worst, behind_best, best, behind_worst, longest]
    blocks += make_blocks(third, 1)  # Its parent was the tip once.
    for count in (4, len(blocks)):
        put(ledger, *blocks[:count])
        again = new_ledger(SETTINGS)
        assert again.digest != ledger.digest
        again.restore_records(
            [BlockKept.of(one) if has_keys else BlockKept(one.data) for one in blocks[:count]]
        )
        again.check()
        assert state_of(again) == state_of(ledger)
    assert list(again.waiting) == transactions_of(best, behind_best, third)
    assert again.reorgs == ledger.reorgs == 3


def test_an_invalid_stored_block_is_named_with_its_fault(ledger):
    first, second, third, fourth = make_blocks(ledger.genesis, 4)
    (foreign,) = make_blocks(genesis_block("another", Target.from_work(2)), 1)
    changed = Block.of(third.header, fourth.transactions)
    doubles = [
        make_blocks(parent, 1, transactions=first.transactions) for parent in (first, second)
    ]
    valid = [BlockKept.of(first), BlockKept.of(second)]
    for record, fault in (
        (BlockKept(b"garbage"), "these bytes are not a block"),
        (BlockKept.of(foreign), "the block has target bits .*"),
        (BlockKept.of(fourth), "its parent is missing"),
        (BlockKept(changed.data), "the root is .*"),
        *((BlockKept(block.data), "a transaction is already in block 1") for (block,) in doubles),
    ):
        with pytest.raises(LocalError, match=f"^block 3 of the journal is invalid: {fault}$"):
            new_ledger(SETTINGS).restore_records([*valid, record])
    ledger.restore_records([*valid, BlockKept.of(changed)])  # With keys, it is checked when read.
    with pytest.raises(LocalError, match="the journal is damaged"):
        transactions_of(ledger.tip.block)


def test_a_clock_that_is_set_back_takes_out_the_blocks_of_the_future_and_all_behind_them(ledger):
    now, back = int(UNIX), UNIX - 7200
    best, side = rivals_on(ledger.genesis, 2)
    chain = [best, *make_blocks(best, 2)]
    for timestamp in (now, now + 1, now):
        chain += make_blocks(chain[-1], 1, timestamp=timestamp)
    put(ledger, side, *chain, *make_blocks(side, 1, timestamp=now + 1))
    assert [ledger.is_ahead_of(back - seconds) for seconds in (59, 60)] == [False, True]
    ledger.rule.admit(said(0), UNIX)
    assert ledger.set_aside(now)[0] == 3
    ledger.check()
    kept = [block.id for block in (ledger.genesis, side, *chain[:-2])]
    assert [entry.block.id for entry in ledger.tree] == kept
    assert list(ledger.waiting) == [*transactions_of(*chain[-2:]), *side.transactions, said(0)]
    assert ledger.reorgs == 2


def test_the_check_that_simulations_rely_on_notices_changes_that_bypass_the_rules():
    better, tip, worse = rivals_on(new_ledger(SETTINGS).genesis, 3)
    (double,) = make_blocks(tip, 1, transactions=tip.transactions)
    wrong_keys = BlockKept(worse.data, BlockKept.of(better).keys)
    for fault, damage in {
        "there is a better tip": lambda: ledger.tree.connect(better),
        "entries and tree differ": lambda: ledger.tree.connect(worse),
        "a transaction is in the chain twice": lambda: ledger.tree.append(double),
        "a waiting transaction is in the chain": lambda: ledger.waiting.add(
            tip.keys[4], said(1), 1
        ),
        "the index names other blocks": lambda: ledger.restore_records([wrong_keys]),
    }.items():
        put(ledger := new_ledger(SETTINGS), tip)
        damage()
        ledger.rule.admit(said(0), UNIX)
        with pytest.raises(AssertionError, match=f"^{fault}$"):
            ledger.check()
