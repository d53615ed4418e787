"""A miner holds back while published miners may be ahead of it: its blocks would stop them."""

from __future__ import annotations

import pytest

from nonsuch.networks.gossip import facts, missed_blocks, third_party
from nonsuch.networks.gossip.missed_blocks import LISTENING_SECONDS
from nonsuch.networks.gossip.third_party import GREETED_SECONDS
from nonsuch.node import STRANGER
from tests.networks.gossip.hand import EASY, Hand, chain, mined, sent, stored
from tests.networks.gossip.test_adoption import WHOLE, forged, hear_slowly, miner
from tests.networks.gossip.test_gossip_published import to


def returned(**settings: object) -> Hand:
    """A miner with five blocks in its store, which has mined 100 more since its start."""
    hand = miner(records=[each.announcement for each in WHOLE[:5]], **settings)
    assert hand.is_idle()
    hand.waits(LISTENING_SECONDS)
    for _ in range(100):
        hand.mine()
    return hand


def help_from_peer_2(hand: Hand) -> None:
    """Another miner of our kind builds on the chain."""
    assert hand.tip is not None
    hand.waits(1)
    hand.hear(hand.tip, peer=2)
    hand.hear(mined(b"help", hand.tip.id), peer=2)
    hand.waits(1)


def ours(count: int) -> list[bytes]:
    return [b"ours %08d" % (number + 1) for number in range(count)]


@pytest.mark.parametrize("lost", range(1, 21))
def test_after_a_lost_block_ours_are_sent_only_when_they_are_the_longer_branch(lost: int) -> None:
    hand = miner(peers=1)
    hear_slowly(hand, [*WHOLE[:lost], WHOLE[lost + 1]])
    assert not sent(hand.mine() + hand.mine() + hand.waits(1))
    hand.mine()
    hand.waits(1)
    assert to(hand, 1) == ours(3)


def test_after_six_blocks_of_a_gap_ours_do_not_replace_them_and_the_log_says_so() -> None:
    hand = miner(peers=1)
    hear_slowly(hand, [*WHOLE[:10], *WHOLE[11:15]])
    assert not hand.told(facts.ApartFromMiners)
    hand.hear(WHOLE[15], STRANGER)
    for _ in range(20):
        hand.mine()
    hand.waits(5)
    assert not sent(hand.effects)
    assert hand.told(facts.ApartFromMiners) == [facts.ApartFromMiners(29)]


def test_the_log_does_not_say_so_if_the_sender_turns_out_to_be_of_our_kind():
    hand = miner()
    hear_slowly(hand, WHOLE[:10])
    hand.hear_all(WHOLE[11:20], peer=1)
    hand.waits(1)
    hand.hear(WHOLE[19], peer=1)  # An echo.
    hand.waits(30)
    assert not hand.told(facts.ApartFromMiners)


@pytest.mark.parametrize("sender", [1, STRANGER])
def test_a_fast_miner_that_returns_stays_apart_says_so_once_and_stops_nobody(sender) -> None:
    hand = returned()
    for block in chain(100, WHOLE[15].id):
        hand.hear(block, sender)
        hand.mine()
        hand.waits(4)
    assert hand.tip.data == b"ours 00000200"
    assert not sent(hand.effects)
    (apart,) = hand.told(facts.ApartFromMiners)
    assert "a new --store" in apart.advice


def test_it_withholds_also_if_a_node_of_our_kind_forwards_their_blocks_first() -> None:
    hand, theirs = returned(), chain(80, WHOLE[15].id)
    hear_slowly(hand, theirs[:40])
    for block in theirs[40:]:
        hand.hear(WHOLE[0], peer=2)  # An echo.
        hand.hear(block, peer=2)
        hand.hear(block, peer=1)
        hand.waits(4)
    assert receivers(hand) == {2}


def test_a_longer_chain_of_our_kind_is_withheld_from_miners_that_may_lack_it() -> None:
    hand = miner(echo_seconds=1000)
    hear_slowly(hand, forged(4))
    hand.hear(hand.tip, peer=2)
    hand.hear_all(WHOLE, peer=2)
    assert hand.stands_on(WHOLE[-1])
    assert receivers(hand) == {2}


def test_a_miner_that_returns_sends_all_its_blocks_if_no_other_is_heard() -> None:
    hand = returned()
    assert not sent(hand.waits(GREETED_SECONDS - LISTENING_SECONDS - 1))
    hand.waits(10)
    assert to(hand, 1)[-100:] == ours(100)


def test_a_miner_that_returns_sends_all_its_blocks_if_the_others_have_not_gone_on() -> None:
    hand = returned()
    hand.hear(WHOLE[5], peer=1)
    hand.mine()
    hand.waits(1)
    assert to(hand, 1)[-101:] == ours(101)


def test_with_a_pinned_genesis_it_mines_on_alone_and_leaves_the_others_in_peace() -> None:
    hand = returned(genesis_hash=WHOLE[0].id)
    for block in WHOLE[10:]:
        hear_slowly(hand, [block])
        hand.mine()
    assert not sent(hand.effects)


def test_the_sides_of_an_adopted_branch_are_not_answered() -> None:
    hand = miner()
    hear_slowly(hand, [*WHOLE[5:9], mined(b"beside", WHOLE[5].id), *WHOLE[9:15]], 0.5)
    hand.waits(1)
    assert hand.stands_on(WHOLE[14])
    assert not sent(hand.effects)


def test_among_its_own_kind_it_never_pauses() -> None:
    hand = miner(records=[WHOLE[0].announcement], uniform=True)
    for block in forged(3):
        assert not hand.is_idle()
        hand.hear(block, peer=STRANGER)
    assert sent(hand.mine())


@pytest.mark.parametrize("start", [returned, lambda: miner(genesis=True)])
def test_no_orphans_pause_a_miner(start) -> None:
    hand = start()
    for _ in range(50):
        hand.mine()
    for block in [*forged(40), *(mined(b"orphan", bytes([n]) * 32) for n in range(1, 13))]:
        hand.hear(block)
        hand.waits(10)
        assert not hand.is_idle()


def restarted(**settings):
    """A miner with five blocks in its store, after the pause of its start."""
    hand = miner(records=stored(WHOLE[:5]), echo_seconds=1000, **settings)
    hand.waits(LISTENING_SECONDS)
    return hand


def receivers(hand):
    """The peers that get its next block."""
    effects = hand.mine() + hand.waits(0.5)
    return {peer for peer, announcement in sent(effects) if announcement.data == hand.tip.data}


def test_blocks_in_the_first_five_seconds_do_not_show_where_the_others_are():
    """They may come from a node of our kind that was away too."""
    hand = miner(records=stored(WHOLE[:5]))
    hand.waits(4.5)
    hand.hear(WHOLE[5], peer=1)
    hand.hear(WHOLE[5], peer=2)
    assert hand.is_idle()
    hand.waits(0.5)
    assert receivers(hand) == set()
    hand.hear(mined(b"theirs", hand.tip.id))
    assert receivers(hand) == {1, 2}
    assert hand.told(facts.MiningPaused) == [
        facts.MiningPaused("other miners may have a longer chain")
    ]
    assert hand.told(facts.MiningContinues) == [facts.MiningContinues(5)]


def test_after_a_restart_a_block_of_our_kind_does_not_end_the_withholding():
    hand = restarted()
    help_from_peer_2(hand)
    hand.hear(mined(b"another genesis"), peer=2)
    assert receivers(hand) == {2}


@pytest.mark.parametrize(("orphans", "peers"), [(0, {1, 2}), (1, set())])
def test_a_miner_that_sees_the_genesis_first_has_missed_nothing(orphans, peers):
    hand = miner(genesis_hash=WHOLE[0].id)
    hand.hear_all([*forged(orphans), WHOLE[0]])
    hand.waits(LISTENING_SECONDS)
    assert receivers(hand) == peers


@pytest.mark.parametrize(("block_seconds", "silence"), [(1, 60), (16, 192), (64, 600)])
def test_it_withholds_for_twelve_blocks_of_a_slow_miner_but_one_to_ten_minutes(
    monkeypatch, block_seconds, silence
):
    monkeypatch.setattr(missed_blocks, "SLOW_HASH_RATE", EASY.work / block_seconds)
    hand = restarted()
    hand.mine()
    hand.waits(silence)
    assert min(hand.timeline()) == silence


@pytest.mark.parametrize(
    ("blocks", "sender", "calls", "peers"),
    [(2, 1, False, {2}), (3, 1, False, set()), (2, 1, True, set()), (2, STRANGER, False, set())],
)
def test_during_a_gap_only_a_peer_that_may_be_of_our_kind_gets_blocks(blocks, sender, calls, peers):
    hand = miner(calls=calls)
    hand.hear_all(WHOLE[:blocks], peer=2)
    hand.hear(WHOLE[10], sender)
    assert receivers(hand) == peers


def test_a_peer_that_has_repeated_a_block_needs_three_new_ones_again_to_be_left_out():
    hand = miner(echo_seconds=1000)
    hand.hear_all(WHOLE[:3], peer=2)
    hand.waits(1)
    hand.hear(WHOLE[2], peer=2)
    hand.waits(60)
    hand.hear_all(WHOLE[3:5], peer=2)
    hand.hear(WHOLE[10])
    assert receivers(hand) == {2}


@pytest.mark.parametrize(
    ("heard", "peers"),
    [
        pytest.param([(1, 4), (2, 0)], {2}, id="an echo leaves it open"),
        pytest.param([(1, 4), (2, 1)], {2}, id="one of several missing blocks leaves it open"),
        pytest.param([(1, 2), (2, 1)], {1, 2}, id="the only missing block closes it"),
        pytest.param([(1, 4), (2, 1), (1, 1)], {1, 2}, id="their block on our chain closes it"),
        pytest.param([(2, 4)], {1, 2}, id="an orphan from our kind opens none"),
        pytest.param([(2, 4), (1, 5)], {1, 2}, id="nor does its child"),
        pytest.param([(STRANGER, 0), (STRANGER, 4)], {2}, id="any stranger opens one"),
    ],
)
def test_a_gap_between_a_third_party_miner_and_a_node_of_our_kind(heard, peers):
    hand = miner(calls=True)
    hand.hear(WHOLE[0])
    hand.waits(1)
    for peer, height in [(2, 0), *heard]:
        hand.hear(WHOLE[height], peer)
    assert receivers(hand) == peers


def test_a_node_that_could_not_mine_anyway_reports_no_pause():
    for hand in (restarted(mines=False), miner()):
        hand.hear(WHOLE[10])
        assert not hand.told(facts.MiningPaused)


def test_the_gap_of_a_restart_ends_when_a_node_of_our_kind_sends_the_missing_block():
    hand = restarted()
    hand.hear(WHOLE[6])
    hand.hear_all(WHOLE[4:6], peer=2)
    assert receivers(hand) == {1, 2}


def test_withheld_blocks_that_have_lost_cause_no_message_later():
    hand = restarted()
    hand.mine()
    hand.hear_all(WHOLE[5:7])
    hand.waits(GREETED_SECONDS)
    assert not sent(hand.effects)


def test_withheld_blocks_are_sent_once_with_64_older_ones():
    hand = miner(peers=1, records=stored(chain(70)))
    hand.waits(LISTENING_SECONDS)
    hand.mine()
    hand.mine()
    hand.waits(GREETED_SECONDS)
    assert hand.heights() == [6, 0, *range(7, 72)]
    hand.mine()
    hand.waits(1)
    assert hand.heights() == [69, 70, 71, 72]


def test_if_too_many_blocks_were_withheld_the_oldest_are_left_out(monkeypatch):
    monkeypatch.setattr(third_party, "PACED_MAX", 80)
    hand = returned()
    hand.waits(GREETED_SECONDS)
    assert hand.heights() == [26, 0, *range(27, 105)]


def test_blocks_that_were_withheld_from_one_peer_follow_a_minute_after_its_last_orphan():
    hand = miner()
    hand.hear(WHOLE[0])
    hand.waits(10)
    hand.hear(WHOLE[5])
    assert receivers(hand) == {2}
    hand.waits(GREETED_SECONDS)
    assert hand.timeline() == {70: [1]}


def test_it_goes_on_withholding_if_the_adopted_branch_has_another_gap():
    hand = miner(peers=1)
    hand.hear(WHOLE[0])
    hand.waits(LISTENING_SECONDS)
    hand.hear_all([*WHOLE[2:10], WHOLE[11]])
    assert hand.stands_on(WHOLE[9])
    assert not any(receivers(hand) for _ in range(2))
