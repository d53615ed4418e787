"""What published miners are sent: every valid block ends their search, also one that they know."""

from __future__ import annotations

import pytest

from nonsuch.networks.gossip import third_party
from nonsuch.networks.gossip.messages import Hello, Payload
from nonsuch.networks.gossip.propagation import REPEATED_SECONDS
from nonsuch.networks.gossip.third_party import REMINDED_BLOCKS
from nonsuch.networks.gossip.wire import GossipLines
from nonsuch.node import LOCAL, STRANGER, Connected, Dial, Received, Send, Stopping
from tests.networks.gossip.hand import Hand, chain, mined, sent, stored


def to(hand: Hand, peer: int) -> list[bytes]:
    """The data of all blocks that this peer was sent."""
    return [announcement.data for number, announcement in sent(hand.effects) if number == peer]


def test_an_idle_miner_sends_nothing_to_miners_that_never_repeat_a_block() -> None:
    hand = Hand(peers=3, uniform=False)
    for number, block in enumerate(chain(10)):
        hand.hear(block, peer=(1, 2, STRANGER)[number % 3])
        hand.waits(20)
    hand.hear(mined(b"without a known parent", bytes(range(32))), peer=1)
    hand.waits(300)
    assert not sent(hand.effects)


@pytest.mark.parametrize("count", [1, 2, 10])
def test_blocks_that_were_mined_before_the_port_was_open_are_sent_once_in_order(count) -> None:
    """A published miner takes the first datagram for the genesis, and waits until it comes."""
    hand = Hand(peers=0, uniform=False, mines=True, genesis=True)
    for _ in range(count):
        hand.mine()
    for peer in (1, 2):
        hand.happens(Connected(peer, f"host-{peer}:5000", "gossip"))
    hand.waits(1)
    whole = [hand.core.tree.best(height).block.data for height in range(count)]
    assert to(hand, 1) == to(hand, 2) == whole


def test_only_a_peer_that_repeats_a_block_gets_the_blocks_of_others_and_echoes() -> None:
    hand = Hand(peers=3, uniform=False)
    genesis, first, second = chain(3)
    hand.hear(genesis, peer=1)
    hand.hear(genesis, peer=2)
    hand.hear(first, peer=1)
    assert not sent(hand.effects), "two copies that come at once are no echo"
    hand.waits(REPEATED_SECONDS)
    hand.hear(first, peer=2)
    hand.hear(second, peer=1)
    hand.waits(2)
    assert set(to(hand, 2)) == {second.data}
    assert len(to(hand, 2)) == 3
    assert not to(hand, 1) + to(hand, 3)


def test_a_peer_that_repeats_a_block_without_a_known_parent_is_asked_for_it() -> None:
    """Two of our nodes may lose each other before they have seen that they repeat blocks."""
    hand = Hand(peers=1, uniform=False)
    genesis, *_, last = chain(5)
    hand.hear(genesis, peer=1)
    hand.hear(last, peer=1)
    hand.waits(REPEATED_SECONDS)
    assert not sent(hand.effects)
    assert sent(hand.hear(last, peer=1)) == [(1, genesis.announcement)]


def test_a_miner_gets_again_only_those_blocks_that_it_has_not_built_on() -> None:
    """Each old block ends its search. But one of ours may have been lost."""
    for peer in (1, STRANGER):
        hand = Hand(peers=1, uniform=False, mines=True, name="ours")
        for block in chain(10):
            hand.hear(block, peer=peer)
        for _ in range(2):
            hand.mine()
            hand.waits(1)
        assert to(hand, 1) == [b"ours 00000001", b"ours 00000001", b"ours 00000002"]


def test_old_blocks_do_not_wait_for_the_disk_and_then_leave_together() -> None:
    hand = Hand(peers=1, uniform=False, mines=True, genesis=True)
    effects = hand.mine() + hand.mine() + hand.waits(1)
    assert [each.at_once for each in effects if isinstance(each, Send)] == [True] * 3


def test_only_the_new_block_of_a_payload_waits_for_the_disk() -> None:
    hand = Hand(peers=1, uniform=False, mines=True, genesis=True)
    hand.happens(Received(LOCAL, Payload(b"tea")))
    effects = hand.mine() + hand.mine() + hand.waits(1) + hand.mine() + hand.waits(1)
    sends = [each for each in effects if isinstance(each, Send) and each.message.data == b"tea"]
    assert [each.at_once for each in sends] == [False, True]


def test_a_miner_is_not_sent_echoes_because_a_copy_of_its_block_was_faster() -> None:
    hand = Hand(peers=2, uniform=False)
    genesis, first = chain(2)
    hand.hear(genesis, peer=2)
    hand.waits(REPEATED_SECONDS)
    hand.hear(genesis, peer=2)
    hand.hear(first, peer=2)
    hand.waits(10)
    beside = mined(b"beside the chain", genesis.id)
    hand.hear(beside, peer=2)
    hand.hear(beside, peer=1)
    hand.waits(10)
    assert to(hand, 2)
    assert not to(hand, 1)


def test_old_blocks_go_before_a_new_one_of_ours_in_their_order() -> None:
    hand = Hand(peers=2, uniform=False, mines=True, name="ours")
    blocks = chain(100)
    for number, block in enumerate(blocks[:99]):
        hand.hear(block, peer=2 if number else 1)
    hand.mine()
    hand.waits(1)
    latest = [block.data for block in blocks[99 - REMINDED_BLOCKS : 99]]
    assert to(hand, 1) == [*latest, b"ours 00000001"]
    hand.effects.clear()
    hand.waits(100)
    assert not sent(hand.effects), "each own block is sent once"


def test_a_published_miner_that_starts_in_a_quiet_network_gets_one_block_to_begin_with() -> None:
    hand = Hand(peers=1, uniform=False, records=[block.announcement for block in chain(5)])
    hand.waits(50)
    assert not to(hand, 1), "others may mine on this chain: they need time for their next block"
    hand.waits(20)
    assert to(hand, 1) == [b"block 4"]
    hand.hear(mined(b"its first", chain(5)[-1].id), peer=STRANGER)
    hand.waits(300)
    assert to(hand, 1) == [b"block 4"]


def test_a_miner_that_ends_sends_its_last_block_to_all() -> None:
    hand = Hand(peers=1, uniform=False, mines=True, name="ours")
    for block in chain(10):
        hand.hear(block, peer=1)
    hand.mine()
    hand.happens(Stopping())
    assert to(hand, 1)[-1] == b"ours 00000001"


def test_a_peer_that_can_be_called_runs_this_program_and_gets_everything() -> None:
    hand = Hand(peers=2, uniform=False, calls=True)
    genesis, first = chain(2)
    for _ in range(6):
        hand.hear(genesis, peer=STRANGER)
        hand.waits(1)
    called = [each.address for each in hand.effects if isinstance(each, Dial)]
    assert called == ["host-1:5000", "host-2:5000"]
    hand.happens(Connected(100, "10.0.0.1:5000", GossipLines.name, called[1]))
    hand.happens(Received(100, genesis.announcement))
    hand.waits(1)
    hand.hear(first, peer=STRANGER)
    assert first.data in to(hand, 2)
    assert not to(hand, 1)


@pytest.mark.parametrize("sender", [1, STRANGER])
def test_a_miner_on_a_shorter_branch_gets_our_chain_with_pauses_between_the_blocks(sender):
    hand, blocks = Hand(uniform=False), chain(5)
    hand.hear_all(blocks)
    hand.waits(1)
    hand.hear(blocks[4], peer=2)
    hand.hear(mined(b"late", blocks[0].id), sender)
    hand.waits(0.5)
    assert hand.timeline() == {1: [1], 1.003: [2], 1.006: [3], 1.014: [4]}
    assert hand.timeline(2) == {1: [1, 1, 2, 3, 4] if sender == STRANGER else [1]}


def test_a_miner_whose_block_is_in_our_chain_or_has_equal_work_gets_no_answer():
    hand, blocks = Hand(uniform=False), chain(3)
    equal = mined(b"equal", blocks[1].id)
    hand.hear_all([*blocks, equal], peer=2)
    hand.hear_all([blocks[1], equal])
    assert not sent(hand.effects)


@pytest.mark.parametrize("is_forwarded", [False, True])
@pytest.mark.parametrize(("tip_from", "answer"), [(2, []), (3, [1, 2]), (100, [1, 2])])
def test_the_node_of_our_kind_whose_datagram_brought_the_tip_answers_instead(
    tip_from, answer, is_forwarded
):
    blocks = chain(3)
    hand, late = Hand(3, stored(blocks[:2]), uniform=False), mined(b"late", blocks[0].id)
    hand.happens(Connected(100, "10.0.0.9:4000", GossipLines.name))
    hand.hear(blocks[1], peer=2)
    hand.hear(blocks[2], tip_from)
    if is_forwarded:
        hand.hear(late, peer=2)
    hand.hear(late)
    hand.waits(0.5)
    assert hand.heights() == answer


def test_after_a_restart_it_answers_and_a_stop_sends_the_rest_of_the_answer():
    blocks = chain(5)
    hand = Hand(records=stored(blocks), uniform=False)
    hand.hear(mined(b"late", blocks[0].id))
    hand.happens(Stopping())
    assert hand.timeline() == {0: [1, 2, 3, 4]}


def test_three_unconfirmed_blocks_go_before_each_of_ours_and_more_before_every_fourth():
    hand = Hand(uniform=False, mines=True)
    hand.hear(chain(1)[0])
    reminded = {4: 4, 8: 8, 12: 4, 16: 16, 20: 4, 24: 8}
    for height in range(1, 25):
        hand.mine()
        hand.waits(1)
        first = height - reminded.get(height, 3)
        lacking = [*range(max(1, first), height + 1)]
        assert hand.heights(1) == lacking
        if height in reminded:
            lacking.insert(1 if first else 0, 0)
        assert hand.heights(2) == lacking, "a silent peer may lack the genesis too"


def test_in_a_burst_only_ten_blocks_have_unconfirmed_ones_before_them():
    hand = Hand(peers=1, uniform=False, mines=True)
    hand.hear(chain(1)[0])
    for _ in range(11):
        hand.mine()
    hand.waits(1)
    assert hand.heights()[-5:] == [7, 8, 9, 10, 11]
    assert to(hand, 1).count(b"miner 00000010") == 1


@pytest.mark.parametrize(("peers", "heights"), [(1, [4]), (2, [0, 1, 2, 3, 4])])
def test_a_strangers_block_shows_what_a_peer_has_only_if_there_is_no_other_peer(peers, heights):
    hand = Hand(peers, uniform=False, mines=True)
    hand.hear_all(chain(4), peer=STRANGER)
    hand.mine()
    hand.waits(1)
    assert hand.heights() == heights


def test_a_block_from_a_node_of_our_kind_confirms_nothing_for_third_party_miners():
    hand, blocks = Hand(uniform=False, mines=True), chain(3)
    hand.hear(blocks[0])
    hand.waits(1)
    hand.hear_all(blocks, peer=2)
    hand.mine()
    hand.waits(1)
    assert hand.heights() == [1, 2, 3]


def test_a_silent_peer_gets_the_tip_each_minute_once_no_miner_was_heard_for_ten():
    hand = Hand(uniform=False, mines=True, echo_seconds=2e9)
    hand.hear(chain(1)[0])
    hand.waits(670)
    hand.mine()
    hand.waits(60)
    assert hand.timeline(1) == {670: [1]}
    assert hand.timeline(2) == {600: [0], 660: [0], 670: [1], 730: [1]}


@pytest.mark.parametrize("tip_from", [1, 100], ids=["datagram", "connection"])
def test_a_silent_peer_gets_the_tip_of_another_of_ours_only_when_that_one_is_gone(tip_from):
    """The miner that has found it has sent it, and a second copy would end the peer's search."""
    hand, [genesis] = Hand(uniform=False, calls=True), chain(1)
    hand.waits(1)
    hand.happens(Connected(100, "10.0.0.1:5000", GossipLines.name, "host-1:5000"))
    hand.happens(Received(100, Hello()))
    hand.waits(1)
    hand.hear(genesis, tip_from)
    for _ in range(130):
        hand.hear(genesis)
        hand.waits(1)
    assert not hand.timeline(2)
    hand.waits(60)
    assert hand.timeline(2) == {180: [0]}


def test_a_later_peer_does_not_delay_the_tip_for_a_silent_one():
    hand = Hand(peers=1, records=stored(chain(1)), uniform=False)
    hand.waits(30)
    hand.happens(Connected(2, "host-2:5000", "gossip"))
    hand.waits(30)
    assert hand.timeline(1) == hand.timeline(2) == {60: [0]}


def test_if_too_many_blocks_wait_for_their_time_the_oldest_are_left_out(monkeypatch):
    monkeypatch.setattr(third_party, "PACED_MAX", 2)
    hand = Hand(records=stored(chain(5)), uniform=False)
    hand.hear(mined(b"another genesis"))
    hand.waits(1)
    assert hand.heights() == [3, 4]


def sending_old_blocks():
    """A miner that has found block 21, and has just begun to send the 20 before it to peer 2."""
    hand, blocks = Hand(peers=3, uniform=False, mines=True), chain(21)
    hand.hear(blocks[0], peer=2)
    hand.hear_all(blocks[1:], peer=1)
    hand.mine()
    return hand, blocks


@pytest.mark.parametrize("sender", [1, STRANGER])
@pytest.mark.parametrize("is_forwarded", [False, True])
def test_a_block_of_ours_that_they_overtake_while_it_waits_is_not_sent(sender, is_forwarded):
    """It would end their searches, as each old block before it would, and begin no new one."""
    hand, blocks = sending_old_blocks()
    hand.happens(Connected(100, "10.0.0.9:4000", GossipLines.name))
    theirs = chain(2, blocks[-1].id, b"theirs")
    if is_forwarded:
        hand.hear_all(theirs, peer=100)
    hand.hear_all(theirs, sender)
    hand.waits(1)
    assert hand.heights(1) == hand.heights(2) == []
    assert hand.heights(3) == [0]


def test_a_block_of_ours_that_ties_with_theirs_is_still_sent():
    hand, blocks = sending_old_blocks()
    hand.hear(mined(b"equal", blocks[-1].id))
    hand.waits(1)
    assert hand.heights(2) == [*range(1, 22)]


def test_an_answer_is_still_sent_if_they_overtake_our_block():
    hand, blocks = sending_old_blocks()
    hand.hear(mined(b"late", blocks[17].id), peer=2)
    hand.hear_all(chain(2, blocks[-1].id, b"theirs"))
    hand.waits(1)
    assert hand.heights(2) == [18, 19, 20, 21]
