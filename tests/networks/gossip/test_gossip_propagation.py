"""Which blocks a peer that runs this program is sent, and at which times."""

from __future__ import annotations

import pytest

from nonsuch.networks.gossip import propagation
from nonsuch.node import DEADLINE_SECONDS_MAX, STRANGER, Disconnected
from tests.networks.gossip.hand import Hand, chain, lazy, mined, sent, stored
from tests.networks.gossip.test_gossip_links import FIRST, call

BLOCKS = chain(80)
ORPHAN = BLOCKS[-1]


def holding(count, **settings):
    """A miner with `count` blocks. By default, no echo disturbs the story."""
    return Hand(records=stored(BLOCKS[:count]), **{"echo_seconds": 1000, **settings})


# Forward.


def test_after_32_blocks_at_once_only_the_tip_is_forwarded_50_ms_later():
    hand = holding(0)
    hand.hear_all(BLOCKS[:34])
    hand.waits(0.025)
    hand.hear_all(BLOCKS[34:40])
    hand.waits(1)
    assert hand.timeline(2) == {0: [*range(32)], 0.025: [34, 35], 0.05: [39]}


def test_with_new_blocks_a_silent_peer_gets_the_genesis_once_a_second_and_no_echo():
    hand = holding(1, echo_seconds=1)
    for block in BLOCKS[1:5]:
        hand.hear(block)
        hand.waits(0.5)
    assert hand.timeline(2) == {0: [1, 0], 0.5: [2], 1: [3, 0], 1.5: [4]}
    hand.hear(mined(b"beside the tip", BLOCKS[3].id))
    hand.waits(1)
    assert hand.timeline(2) == {2: [4, 0], 2.5: [4, 0] * 3}, "only a new tip delays the echo"


# Echo.


def test_a_peer_gets_the_genesis_after_three_silent_echoes_and_rare_echoes_after_a_minute():
    hand = holding(3, peers=1, echo_seconds=10)
    hand.hear(BLOCKS[2])
    hand.waits(50)
    assert hand.timeline() == {10: [2], 20: [2], 30: [2, 0], 40: [2, 0], 50: [2, 0]}
    hand.waits(190)
    assert hand.timeline() == {now: [2, 0] * 3 for now in (60, 80, 120, 180, 240)}


def test_the_pauses_between_echoes_do_not_grow_before_there_is_a_chain():
    hand = holding(0, echo_seconds=1)
    hand.waits(10)
    hand.hear(BLOCKS[0], peer=2)
    hand.waits(3)
    assert hand.timeline() == {10: [0], 11: [0] * 3, 13: [0] * 3}


def test_a_caller_gets_echoes_with_the_others_and_the_genesis_from_the_second_on():
    hand = holding(3, echo_seconds=2, uniform=False)
    hand.waits(0.5)
    call(hand, FIRST, "10.0.0.9:4000")
    hand.waits(1.5)
    call(hand, FIRST + 1, "10.0.0.9:4001")
    hand.waits(2)
    assert hand.timeline(FIRST) == {2: [2], 4: [2, 0]}
    assert hand.timeline(FIRST + 1) == {4: [2, 0]}


def test_a_miner_whose_echoes_are_too_rare_for_a_timer_never_wakes():
    hand = holding(1, echo_seconds=2 * DEADLINE_SECONDS_MAX)
    hand.waits(60)
    assert hand.core.deadline() is None
    hand = holding(1, echo_seconds=DEADLINE_SECONDS_MAX)
    hand.now = DEADLINE_SECONDS_MAX
    assert sent(hand.ticks())


# Which peers repeat.


@pytest.mark.parametrize(("seconds", "heights"), [(59.5, [2]), (60, [])])
def test_a_peer_counts_as_third_party_again_after_a_minute_without_an_old_block(seconds, heights):
    hand = holding(1, uniform=False)
    hand.waits(10)
    hand.hear(BLOCKS[0])
    hand.waits(seconds)
    hand.hear(BLOCKS[1])
    hand.hear(BLOCKS[2], peer=2)
    assert hand.heights() == heights


def test_a_caller_runs_this_program_even_if_it_sends_only_new_blocks():
    hand = holding(0, uniform=False)
    call(hand, FIRST, "10.0.0.9:4000")
    hand.hear(BLOCKS[0], peer=FIRST)
    hand.hear(BLOCKS[1])
    assert hand.heights(FIRST) == [1]


@pytest.mark.parametrize(
    ("seconds", "later", "is_old"), [(0.5, 2, False), (1, 2, True), (0.5, 3, True)]
)
def test_a_block_is_old_after_a_second_or_after_many_others(monkeypatch, seconds, later, is_old):
    monkeypatch.setattr(propagation, "RECENT_BLOCKS", 3)
    hand = holding(0, uniform=False)
    hand.waits(10)
    hand.hear(BLOCKS[0], peer=2)
    hand.waits(0.5)
    hand.hear_all(BLOCKS[1 : 1 + later], peer=2)
    hand.waits(seconds - 0.5)
    assert bool(hand.hear(BLOCKS[0])) == is_old


def test_a_peer_without_work_does_not_count_as_heard():
    hand = holding(1)
    hand.hear(lazy(b"no work"))
    assert not hand.core.neighbours(hand.now)[0].heard


# Ask.


def test_the_sender_of_an_orphan_gets_a_locator_and_again_only_after_100_ms():
    hand = holding(20)
    for _ in range(4):
        hand.hear(ORPHAN)
        hand.waits(0.05)
    assert hand.timeline() == {now: [19, 18, 17, 15, 11, 3, 0] for now in (0, 0.1)}
    assert not hand.timeline(2)


@pytest.mark.parametrize(("helper", "locator"), [(2, BLOCKS[1::-1]), (1, [])])
def test_with_a_new_tip_it_asks_again_at_once_unless_the_peer_is_answering(helper, locator):
    hand = holding(1)
    hand.hear(ORPHAN)
    hand.hear(BLOCKS[1], peer=helper)
    assert sent(hand.hear(ORPHAN)) == [(1, block.announcement) for block in locator]


def test_for_the_orphan_of_a_stranger_all_peers_that_repeat_are_asked():
    hand = holding(1, peers=3, uniform=False)
    hand.hear(ORPHAN, peer=STRANGER)
    for peer in (1, 3):
        hand.hear(BLOCKS[0], peer)
    hand.hear_all([ORPHAN, BLOCKS[1]], peer=STRANGER)
    hand.waits(2)
    assert [hand.heights(peer) for peer in (1, 2, 3, STRANGER)] == [[0, 1], [], [0, 1], []]


def test_it_asks_for_more_after_each_batch_and_once_when_the_blocks_stop():
    hand = holding(1, peers=1)
    hand.hear(ORPHAN)
    for block in BLOCKS[1:70]:
        hand.waits(0.01)
        hand.hear(block)
    hand.waits(5)
    assert hand.timeline() == {0: [0], 0.32: [32], 0.64: [64], 0.74: [69]}


@pytest.mark.parametrize(("seconds", "later"), [(0.9, {0.95: [1]}), (1, {1: [1, 2]})])
def test_for_a_second_after_a_question_a_shorter_branch_counts_as_its_answer(seconds, later):
    """The peer then gets its own block back. Later it seems to lag, and gets our chain."""
    hand = holding(3)
    hand.hear(ORPHAN)
    hand.waits(seconds)
    hand.hear(mined(b"theirs", BLOCKS[0].id))
    hand.waits(2)
    assert hand.timeline() == {0: [2, 1, 0], **later}


def test_a_caller_that_has_left_is_not_asked_for_more():
    hand = holding(1)
    call(hand, FIRST, "10.0.0.9:4000")
    hand.hear_all([ORPHAN, BLOCKS[1]], peer=FIRST)
    hand.happens(Disconnected(FIRST, "reset"))
    assert not sent(hand.waits(2))


@pytest.mark.parametrize(
    ("known", "locator"), [(0, []), (1, [0]), (9, [8, 7, 6, 4, 0]), (12, [11, 10, 9, 7, 3, 0])]
)
def test_all_peers_are_asked_for_a_missing_beginning_every_ten_seconds(known, locator):
    hand = Hand(records=stored(BLOCKS[:known] + BLOCKS[20:33]), echo_seconds=1000)
    hand.waits(20)
    assert hand.timeline(1) == hand.timeline(2) == ({10: locator, 20: locator} if known else {})
    hand.hear_all(BLOCKS[known:20])
    hand.waits(30)
    assert hand.timeline() == {20.05: [19]}, "one question for more, and then it has all"


# Answer.


def test_an_answer_has_32_blocks_and_is_not_repeated_while_it_is_on_its_way():
    hand = holding(40)
    hand.waits(1)
    for seconds, height, answer in [
        (0, 2, range(3, 35)),
        (0, 33, []),
        (0, 34, range(35, 40)),
        (0.125, 38, []),
        (0.125, 38, [39]),
        (0, 39, []),
        (1, 38, []),
    ]:
        hand.waits(seconds)
        hand.hear(BLOCKS[height])
        assert hand.heights() == [*answer]
    assert not hand.heights(2)


@pytest.mark.parametrize("shared", [0, 3])
def test_the_answer_to_another_branch_begins_after_the_fork(shared):
    hand = holding(40)
    hand.hear_all([*chain(2, BLOCKS[shared].parent, b"other"), BLOCKS[shared + 30]])
    assert hand.heights() == [*range(shared, shared + 32)]
    hand.hear(BLOCKS[shared + 31])
    assert hand.heights() == [*range(shared + 32, 40)]


def test_a_branch_with_equal_work_is_answered_only_when_it_is_echoed():
    hand, equal = holding(3), mined(b"equal", BLOCKS[1].id)
    for answer in ([], [2]):
        hand.hear(equal)
        assert hand.heights() == answer


SIZE = BLOCKS[0].datagram_bytes


@pytest.mark.parametrize(
    ("room", "answer"), [(1, [1]), (3 * SIZE - 1, [1, 2]), (3 * SIZE, [1, 2, 3])]
)
def test_an_answer_has_the_blocks_that_fit_and_at_least_one(monkeypatch, room, answer):
    monkeypatch.setattr(propagation, "BATCH_BYTES", room)
    hand = holding(5)
    hand.hear(BLOCKS[0])
    assert hand.heights() == answer


@pytest.mark.parametrize(("sender", "budget"), [(1, "ANSWER"), (STRANGER, "STRANGER")])
def test_questions_and_answers_spend_the_bytes_of_one_budget(monkeypatch, sender, budget):
    monkeypatch.setattr(propagation, f"{budget}_RATE", SIZE)
    monkeypatch.setattr(propagation, f"{budget}_BURST", 3 * SIZE)
    hand = holding(3, answer_seconds=5)
    for block in (ORPHAN, BLOCKS[0], BLOCKS[0], ORPHAN, ORPHAN, ORPHAN):
        hand.hear(block, sender)
        hand.waits(1)
    assert hand.timeline() == {0: [2, 1, 0], 2: [1, 2], 5: [2, 1, 0]}


def test_questions_for_a_beginning_spend_the_budget_too(monkeypatch):
    monkeypatch.setattr(propagation, "ANSWER_RATE", SIZE / 8)
    monkeypatch.setattr(propagation, "ANSWER_BURST", 2 * SIZE)
    hand = Hand(records=stored([*BLOCKS[:2], *BLOCKS[20:23]]), echo_seconds=1000)
    hand.waits(30)
    assert hand.timeline() == {10: [1, 0], 30: [1, 0]}
