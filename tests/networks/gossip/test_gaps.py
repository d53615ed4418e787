"""A miner holds back while published miners may be ahead of it: its blocks would stop them."""

from __future__ import annotations

import pytest

from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.messages import GossipBlock
from nonsuch.networks.gossip.missed_blocks import HELPED_SECONDS, LEAD_BLOCKS, LISTENING_SECONDS
from nonsuch.networks.gossip.third_party import GREETED_SECONDS
from nonsuch.node import STRANGER
from tests.networks.gossip.hand import Hand, chain, mined, sent
from tests.networks.gossip.test_adoption import WHOLE, hear_slowly, miner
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


def forged(count: int) -> list[GossipBlock]:
    return chain(count, bytes(range(32)), b"forged")


@pytest.mark.parametrize("lost", range(1, 21))
def test_after_a_lost_block_ours_are_sent_only_when_they_are_the_longer_branch(lost: int) -> None:
    hand = miner(peers=1)
    hear_slowly(hand, [*WHOLE[:lost], WHOLE[lost + 1]])
    assert not sent(hand.mine() + hand.mine() + hand.waits(1))
    hand.mine()
    hand.waits(1)
    assert to(hand, 1) == ours(3)


def test_a_fast_miner_that_returns_continues_on_the_branch_of_the_others() -> None:
    hand = returned()
    hear_slowly(hand, WHOLE[15:17])
    assert hand.is_idle()
    hear_slowly(hand, WHOLE[17:])
    assert hand.stands_on(WHOLE[-1])
    assert len(hand.told(facts.MiningPaused)) == 1
    assert not sent(hand.effects)
    hand.mine()
    hand.waits(1)
    assert to(hand, 1)[-1] == b"ours 00000101"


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
    hear_slowly(hand, [*WHOLE[5:9], mined(b"beside", WHOLE[5].id), *WHOLE[9:15]])
    assert hand.stands_on(WHOLE[14])
    assert not sent(hand.effects)


def test_among_its_own_kind_it_never_pauses() -> None:
    hand = miner(records=[WHOLE[0].announcement], uniform=True)
    for block in forged(3):
        assert not hand.is_idle()
        hand.hear(block, peer=STRANGER)
    assert sent(hand.mine())


def test_a_pause_ends_when_the_others_are_silent() -> None:
    hand = returned()
    hand.hear(WHOLE[10], peer=1)
    hand.waits(GREETED_SECONDS + 1)
    assert not hand.is_idle()


def test_an_attacker_cannot_keep_a_miner_idle_while_another_builds_on_its_chain() -> None:
    hand = returned()
    for block in forged(int(HELPED_SECONDS / 2) + 2):
        help_from_peer_2(hand)
        hand.hear(block, peer=1)
    assert not hand.is_idle()


@pytest.mark.parametrize(("own", "is_helped"), [(10, True), (LEAD_BLOCKS + 10, False)])
def test_an_attacker_with_few_blocks_cannot_make_running_miners_pause(
    own: int, is_helped: bool
) -> None:
    hand = miner(genesis=True)
    for _ in range(own):
        hand.mine()
    if is_helped:
        help_from_peer_2(hand)
    hear_slowly(hand, forged(8), 0.1)
    assert not hand.is_idle()
