"""The same payment again: in `pickle` it is another transaction, and in `text` it is rejected."""

from __future__ import annotations

import pytest

from nonsuch.networks.peer.dialects import ledger as records
from nonsuch.networks.peer.dialects.messages import (
    REQUEST_BYTES_MAX,
    Block,
    Entry,
    Heartbeat,
    HeartbeatAnswer,
    Relayed,
    UpdateProof,
    Verdict,
)
from nonsuch.networks.peer.dialects.pickle import PickleClientWire, PickleServerWire
from nonsuch.networks.peer.original_chain import OriginalChain
from nonsuch.node import LOCAL, Persist
from tests.networks.peer.test_dialect_peer import (
    CYCLE,
    Desk,
    chain,
    changed,
    entry,
    kept,
    sent,
    transaction,
)

COFFEE = transaction(0)


def mined(*blocks: list[Entry], date: str = "2023-11-14 22:13:21.000000") -> tuple[Block, ...]:
    built = OriginalChain("pickle", date)
    for entries, proof in zip(blocks, CYCLE, strict=False):
        built.append(built.next_block(entries, proof, date))
    return built.shown


def others(first: int) -> list[Entry]:
    return [entry(number) for number in range(first, first + 5)]


def test_five_equal_payments_in_one_moment_make_a_block_and_the_sixth_waits() -> None:
    desk = Desk()
    client = desk.called()
    effects = [each for _ in range(6) for each in desk.hears(client, COFFEE)]
    assert sent(effects, client) == [Verdict(True)] * 6
    effects += desk.hears(LOCAL, UpdateProof(5))
    assert desk.blocks[1].transactions == (COFFEE.text,) * 5
    effects += desk.says(0)
    again = Desk(*kept([*desk.started, *effects]).values())
    assert again.blocks == desk.blocks
    assert len({*again.blocks[1].times, *(time for _, time in again.peer.waiting)}) == 7


def test_in_text_a_repeated_payment_is_rejected_in_the_mempool_and_in_the_chain() -> None:
    desk = Desk(dialect="text")
    client = desk.called()
    assert [desk.asked(client, COFFEE) for _ in range(2)] == [Verdict(True), Verdict(False)]
    desk.says(1, 2, 3, 4)
    desk.hears(LOCAL, UpdateProof(5))
    assert desk.asked(client, COFFEE) == Verdict(False)
    assert desk.peer.statistics(desk.now).refused == 2


def test_a_relayed_transaction_stays_the_same_one() -> None:
    desk = Desk()
    peer = desk.called()
    desk.says(0)
    earlier = COFFEE.text, "2023-11-14 22:13:19.000000"
    for relayed in (entry(0), earlier, earlier):
        assert desk.asked(peer, Relayed(*relayed)) == Verdict(True)
    assert desk.asked(peer, Relayed("tx|nobody|x", "now")) == Verdict(False)
    assert list(desk.peer.waiting) == [entry(0), earlier]


def test_the_longest_entry_of_a_neighbour_can_be_relayed() -> None:
    desk = Desk(neighbours=["a"])
    peer, longest = desk.calls("a"), ("tx|abcd1234|" + "😀" * 70, "😀" * 1024)
    heartbeat = HeartbeatAnswer((longest,), desk.blocks, False, True)
    relayed = desk.asked(peer, heartbeat)
    assert isinstance(relayed, Relayed)
    data = PickleClientWire().encode(relayed)
    assert len(data) <= REQUEST_BYTES_MAX
    assert PickleServerWire().feed(data) == [relayed]


def test_equal_payments_wait_again_unless_the_new_branch_has_exactly_them() -> None:
    desk = Desk(neighbours=["a"])
    desk.says(0, 0, 0, 0, 0)
    ours = list(desk.peer.waiting)
    desk.hears(LOCAL, UpdateProof(5))
    elsewhere = COFFEE.text, "2023-11-14 22:13:19.000000"
    longer = mined([ours[1], elsewhere, *others(1)[:3]], others(10))
    desk.hears(desk.calls("a"), HeartbeatAnswer((), longer, False))
    assert list(desk.peer.waiting) == [ours[0], *ours[2:]]


def test_payments_that_a_published_peer_was_shown_with_later_times_come_back_as_they_are() -> None:
    desk = Desk(neighbours=["a"])
    peer = desk.calls("a")
    desk.says(0, 0, 0, 0, 0, 0)
    ours = list(desk.peer.waiting)
    desk.hears(peer, HeartbeatAnswer((), mined(others(10)), False))
    desk.waits(11)
    shown = desk.asked(desk.called(), Heartbeat()).pool
    assert min(time for _, time in shown) >= desk.blocks[-1].timestamp
    desk.hears(peer, HeartbeatAnswer(shown, None, False))
    assert list(desk.peer.waiting) == ours
    desk.hears(peer, HeartbeatAnswer(shown, mined(others(10), list(shown)), False))
    assert list(desk.peer.waiting) == ours[5:]


def test_a_block_without_times_confirms_one_earlier_payment_for_each_text() -> None:
    desk = Desk(neighbours=["a"])
    peer = desk.calls("a")
    desk.says(0, 0)
    desk.waits(2)
    desk.says(1)
    first, *rest = desk.peer.waiting
    genesis, block = mined(others(0))
    desk.hears(peer, HeartbeatAnswer((first,), (genesis, changed(block, times=())), False))
    assert list(desk.peer.waiting) == rest


@pytest.mark.parametrize("dialect", ["pickle", "text"])
def test_an_old_journal_opens_and_its_transactions_are_mined_once(dialect: str) -> None:
    """Its blocks have no times, and the subject of a transaction is made from its text."""
    blocks = [changed(block, times=()) for block in chain(1, dialect=dialect)]
    disk = [Persist(records.block_subject(b.index), records.ChainBlock(b)) for b in blocks]
    for text, time in (entry(4), *others(5)):  # The first one is in the block.
        disk.append(Persist(records.entry_subject(text), records.WaitingEntry((text, time))))
    disk += Desk(*kept(disk).values(), dialect=dialect).started
    desk = Desk(*kept(disk).values(), dialect=dialect)
    assert list(desk.peer.waiting) == others(5)
    disk += desk.hears(LOCAL, UpdateProof(33))
    disk += desk.says(0)
    last = Desk(*kept(disk).values(), dialect=dialect)
    assert last.blocks[:2] == tuple(blocks)
    assert len(last.blocks) == 3
    assert [text for text, _ in last.peer.waiting] == [COFFEE.text] * (dialect == "pickle")
