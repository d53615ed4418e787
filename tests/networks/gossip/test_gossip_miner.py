"""Gossip miners, moved by hand: what they keep, whom they tell, and what they shrug off."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

import pytest

from nonsuch.chain.tree import SIBLINGS_MAX
from nonsuch.chain.validation import InsufficientWork
from nonsuch.errors import LocalError
from nonsuch.networks.gossip import facts, miner, tcp_fallback
from nonsuch.networks.gossip.messages import ROOT, GossipBlock, Payload
from nonsuch.networks.gossip.propagation import (
    ANSWER_BURST,
    ANSWER_RATE,
    BATCH_BYTES,
    STRANGER_BURST,
    STRANGER_RATE,
)
from nonsuch.networks.gossip.statistics import GossipStatistics, NeighbourStatistics
from nonsuch.networks.gossip.wire import GossipWire
from nonsuch.node import (
    LOCAL,
    STRANGER,
    Cancel,
    Effect,
    Emit,
    Erred,
    Persist,
    Received,
    Search,
    Searched,
    Send,
    Stopping,
)
from nonsuch.work.goals import First
from nonsuch.work.presets import gossip
from nonsuch.work.target import Target
from tests.networks.bench import told
from tests.networks.gossip.hand import EASY, Hand, chain, converse, kept, lazy, mined, sent, stored

# Blocks that come.


def test_a_new_block_is_kept_and_sent_once_to_each_other_peer() -> None:
    hand = Hand(peers=3)
    genesis, first = chain(2)
    hand.hear(genesis, peer=2)
    effects = hand.hear(first, peer=2)
    assert sent(effects) == [(1, first.announcement), (3, first.announcement)]
    assert kept(effects) == [first.announcement]
    assert hand.stands_on(first)
    again = hand.hear(first, peer=3)
    assert not sent(again)
    assert not kept(again), "it is the tip: there is nothing to add"


def test_neither_the_peers_nor_the_next_search_wait_for_the_disk():
    hand = Hand(mines=True)
    genesis, first = chain(2)
    hand.hear(genesis)
    effects = hand.hear(first)
    assert [type(effect) for effect in effects] == [Send, Emit, Cancel, Search, Persist]
    assert effects[-1] == Persist("chain", first.announcement)
    assert [type(effect) for effect in hand.mine()] == [Emit, Send, Send, Search, Persist]
    beside = hand.hear(mined(b"beside", first.id))
    assert [type(effect) for effect in beside] == [Send, Emit, Persist], "the search goes on"


def test_each_block_is_reported_once_with_its_sender():
    hand = Hand(mines=True, name="ours", first_nonce=300)
    genesis = mined(b"caf\xc3\xa9 \xff")
    own, beside = mined(b"ours 00000001", genesis.id, 300), mined(b"beside", genesis.id)
    name = genesis.id.hex()
    hand.hear(genesis, peer=2)
    hand.mine()
    hand.hear(beside, peer=LOCAL)
    assert hand.facts == [
        facts.GenesisSeen(name),
        facts.BlockAccepted(name, ROOT.hex(), 0, "café \ufffd", "host-2:5000", True, genesis.nonce),
        facts.BlockMined(own.id.hex(), name, 1, "ours 00000001", int.from_bytes(own.p_o_w)),
        facts.BlockAccepted(beside.id.hex(), name, 1, "beside", "strangers", False, beside.nonce),
    ]
    assert (hand.core.is_own(own), hand.core.is_own(beside)) == (True, False)


def test_statistics_count_what_has_happened_since_the_start():
    hand = Hand(peers=7, mines=True, genesis=True)
    assert hand.core.statistics() == GossipStatistics(-1, "", 0, 0, 0, 0, 0, 0, 0, peers=7)
    for _ in range(3):
        hand.mine()
    best = chain(5, name=b"best")
    hand.hear_all([*chain(4), *best, best[0], mined(b"orphan", b"?" * 32), *[lazy(b"")] * 5])
    for _ in range(6):
        hand.submit(b"tea")
    counts = {"mined": 3, "reorgs": 2, "received": 16, "invalid": 5, "payloads": 6, "peers": 7}
    assert hand.core.statistics() == GossipStatistics(4, best[4].id.hex(), 12, 1, **counts)


@pytest.mark.parametrize(("seconds", "orphans"), [(3599, 2), (3600, 1)])
def test_an_orphan_waits_for_an_hour(seconds, orphans):
    hand, blocks = Hand(echo_seconds=10_000), chain(4)
    hand.hear(blocks[1])
    hand.now += seconds
    hand.hear(blocks[3])
    assert hand.core.statistics().orphans == orphans


def test_blocks_in_any_order_make_the_chain() -> None:
    hand = Hand()
    blocks = chain(20)
    for block in reversed(blocks):
        hand.hear(block)
    assert hand.stands_on(blocks[-1])
    assert len(kept(hand.effects)) == 20
    assert len(hand.core.tree.orphans) == 0


def test_most_work_wins_and_the_first_seen_of_equals() -> None:
    hand = Hand()
    (genesis,) = chain(1)
    one, other = chain(2, genesis.id, b"one"), chain(2, genesis.id, b"other")
    for block in (genesis, one[0], other[0]):
        hand.hear(block)
    assert hand.stands_on(one[0])
    effects = hand.hear(other[1])
    assert hand.stands_on(other[1])
    (fact,) = told(effects, facts.Reorganised)
    assert fact == facts.Reorganised(1, 2, 0, other[1].id.hex(), 2)
    hand.hear(one[1])
    assert hand.stands_on(other[1])


def test_a_block_without_work_is_not_even_an_orphan() -> None:
    hand = Hand()
    effects = hand.hear(lazy(b"no work", bytes(range(32))))
    assert len(hand.core.tree.orphans) == 0
    assert not sent(effects)
    (fact,) = told(effects, facts.PeerMisbehaves)
    assert isinstance(fact, facts.PeerMisbehaves)
    assert "target" in fact.reason
    # Told once in a while, counted always.
    for _ in range(100):
        assert not hand.hear(lazy(b"no work", bytes(range(32))))
    assert hand.core.statistics().invalid == 101


def test_the_report_of_a_block_without_work_names_the_mistake() -> None:
    hand = Hand(target=Target(2**240))
    blocks = (GossipBlock(b"tea", bytes(32), nonce.to_bytes(8, "big"), 1) for nonce in range(2**20))
    block = next(each for each in blocks if each.id.endswith(bytes(2)))
    (fact,) = told(hand.hear(block), facts.PeerMisbehaves)
    assert fact.reason == (
        f"the hash {block.id.hex()} is above the target {Target(2**240)}"
        "; it meets the target only if the hash is read little-endian"
    )
    (fact,) = told(hand.hear(lazy(b"no work"), peer=2), facts.PeerMisbehaves)
    assert "only if" not in fact.reason


def test_garbage_is_counted_and_told_now_and_then() -> None:
    hand = Hand()
    assert told(hand.happens(Erred(1, 1000, "no block")), facts.PeerMisbehaves)
    assert not hand.happens(Erred(1, 1000, "no block"))
    assert told(hand.happens(Erred(STRANGER, 1000, "no block")), facts.PeerMisbehaves)
    hand.waits(9.5)
    assert not hand.happens(Erred(1, 1000, "no block"))
    hand.waits(0.5)
    (fact,) = told(hand.happens(Erred(1, 1000, "no block")), facts.PeerMisbehaves)
    assert fact == facts.PeerMisbehaves("host-1:5000", "no block", 4)


# Genesis.


def test_a_genesis_has_work_and_no_parent_and_nothing_else_can_be_one() -> None:
    hand = Hand()
    hand.hear(lazy(b"genesis"))
    assert not len(hand.core.tree)
    genesis, first = chain(2)
    hand.hear(first)
    assert not len(hand.core.tree), "a block with a parent is no genesis"
    hand.hear(genesis)
    assert hand.stands_on(first)


def test_of_two_geneses_the_one_with_more_work_upon_it_is_the_chain() -> None:
    hand = Hand()
    one, other = chain(2, name=b"one"), chain(3, name=b"other")
    for block in (*one, other[0]):
        hand.hear(block)
    assert hand.stands_on(one[-1])
    for block in other[1:]:
        hand.hear(block)
    assert hand.stands_on(other[-1])
    assert hand.told(facts.Reorganised) == [facts.Reorganised(2, 3, -1, other[2].id.hex(), 2)]


def test_a_pinned_genesis_is_the_only_one() -> None:
    good, bad = chain(1, name=b"good"), chain(5, name=b"bad")
    hand = Hand(genesis_hash=good[0].id)
    for block in bad:
        hand.hear(block)
    assert not len(hand.core.tree)
    hand.hear(good[0])
    for block in bad:
        hand.hear(block)
    assert hand.stands_on(good[0])


def test_each_block_of_a_foreign_genesis_counts_against_its_own_sender():
    good, bad = chain(2, name=b"good"), chain(2, name=b"bad")
    hand = Hand(genesis_hash=good[0].id)
    hand.hear(bad[1], peer=2)
    reason = f"the first block is {bad[0].id.hex()}, but must be {good[0].id.hex()}"
    assert hand.hear(bad[0], peer=1) == [
        Emit(facts.PeerMisbehaves(f"host-{peer}:5000", reason, 1)) for peer in (1, 2)
    ]
    assert kept(hand.hear_all(good)) == stored(good)


def test_one_makes_the_genesis_and_the_others_wait() -> None:
    maker, other = Hand(mines=True, genesis=True), Hand(mines=True)
    assert maker.search is not None
    assert other.search is None
    assert maker.search.puzzle == gossip(b"genesis")
    effects = maker.mine()
    assert [peer for peer, _ in sent(effects)] == [1, 2]
    other.hear(GossipBlock.of(sent(effects)[0][1], EASY.work))
    assert other.search is not None


def test_a_genesis_hash_and_the_number_of_peers_are_checked(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with pytest.raises(LocalError, match="a genesis hash must have 64 hex digits"):
        Hand(genesis_hash=bytes(31))
    monkeypatch.setattr(tcp_fallback, "PEERS_MAX", 2)
    with pytest.raises(LocalError, match="more than 2 peers"):
        Hand(peers=3)


def test_a_pin_that_the_own_genesis_does_not_meet_is_an_error() -> None:
    hand = Hand(mines=True, genesis=True, genesis_hash=bytes(32))
    with pytest.raises(LocalError) as raised:
        hand.mine()
    assert str(raised.value) == (
        f"this miner's genesis {mined(b'genesis').id.hex()} is not the pinned one:"
        " unset genesis or genesis_hash"
    )


# What was lost comes again.


def test_a_peer_that_sends_an_orphan_gets_our_tip_and_answers_with_the_blocks_after_it() -> None:
    blocks = chain(100)
    ahead, behind = Hand(peers=2), Hand(peers=2)
    for block in blocks:
        ahead.hear(block, peer=2)
    for block in blocks[:40]:
        behind.hear(block, peer=1)
    ahead.effects.clear()
    behind.effects.clear()
    behind.hear(blocks[-1], peer=1)
    converse(ahead, behind)
    assert behind.stands_on(blocks[-1])


def test_two_forks_that_know_nothing_of_each_other_find_the_point_where_they_parted() -> None:
    common = chain(30)
    longer = chain(50, common[-1].id, b"longer")
    shorter = chain(45, common[-1].id, b"shorter")
    one, two = Hand(peers=2), Hand(peers=2)
    for block in (*common, *longer):
        one.hear(block, peer=2)
    for block in (*common, *shorter):
        two.hear(block, peer=1)
    one.effects.clear()
    two.effects.clear()
    one.waits(1.1)  # It echoes its tip.
    converse(one, two)
    assert two.stands_on(longer[-1])
    assert one.stands_on(longer[-1])


def test_a_peer_without_blocks_gets_a_genesis() -> None:
    blocks = chain(200)
    full, empty = Hand(peers=2), Hand(peers=2)
    for block in blocks:
        full.hear(block, peer=2)
    full.effects.clear()
    full.waits(5)
    converse(full, empty)
    assert empty.stands_on(blocks[-1])


def test_an_answer_with_long_blocks_is_as_short_as_others() -> None:
    blocks: list[GossipBlock] = []
    for number in range(20):
        blocks.append(mined(bytes([number]) * 4096, *(each.id for each in blocks[-1:])))
    hand = Hand()
    for block in blocks:
        hand.hear(block, peer=2)
    answer = [each for peer, each in sent(hand.hear(blocks[0], peer=1)) if peer == 1]
    assert answer == [block.announcement for block in blocks[1 : 1 + len(answer)]]
    assert BATCH_BYTES / 2 < len(answer) * blocks[0].datagram_bytes <= BATCH_BYTES


def test_a_program_that_only_sends_its_own_blocks_is_sent_what_it_missed() -> None:
    hand = Hand(peers=2)
    blocks = chain(5)
    for block in blocks:
        hand.hear(block, peer=2)
    hand.waits(1)
    stale = mined(b"mined on an old tip", blocks[2].id)
    effects = hand.hear(stale, peer=1)
    assert [each for peer, each in sent(effects) if peer == 1] == [
        blocks[3].announcement,
        blocks[4].announcement,
    ]
    # It sends from a port of the moment: all configured peers are told, and nobody else.
    hand.waits(1)
    stale = mined(b"and another one", blocks[2].id)
    effects = hand.hear(stale, peer=STRANGER)
    counts = Counter(peer for peer, each in sent(effects) if each != stale.announcement)
    assert counts == {1: 2, 2: 2}


def echoes(hand: Hand, seconds: int) -> list[int]:
    """The seconds from now in which its first peer is sent something."""
    return [second for second in range(seconds) if sent(hand.waits(1))]


def test_a_program_that_does_not_echo_is_left_in_peace_for_longer_and_longer() -> None:
    """Its search ends at every block that it hears."""
    hand = Hand(peers=1)
    genesis, first = chain(2)
    hand.hear(genesis, peer=STRANGER)
    assert echoes(hand, 300) == [0, 2, 6, 14, 30, 62, 122, 182, 242]
    assert sent(hand.hear(first, peer=STRANGER)) == [
        (1, first.announcement),
        (1, genesis.announcement),
    ], "it may have started again since"
    assert echoes(hand, 120) == [59, 119], "a new block does not begin the pauses again"


def test_a_program_that_echoes_is_echoed_each_second_until_it_is_silent_for_long() -> None:
    hand = Hand(peers=1)
    (genesis,) = chain(1)
    for _ in range(2):
        hand.hear(genesis, peer=1)
    assert echoes(hand, 50) == list(range(50))
    hand.waits(300)
    assert len(echoes(hand, 120)) == 2


# Nobody makes us shout.


def bytes_of(effects: Iterable[Effect], peer: int) -> int:
    wire = GossipWire()
    return sum(len(wire.encode(each)) for to, each in sent(effects) if to == peer)


def test_a_storm_of_old_blocks_is_answered_within_a_budget() -> None:
    hand = Hand(peers=2)
    blocks = chain(300)
    for block in blocks:
        hand.hear(block, peer=2)
    hand.waits(60)
    for source, rate, burst in (
        (1, ANSWER_RATE, ANSWER_BURST),
        (STRANGER, STRANGER_RATE, STRANGER_BURST),
    ):
        hand.waits(5)
        hand.effects.clear()
        for number in range(20_000):
            hand.now += 0.0001  # Ten thousand a second.
            hand.hear(blocks[number % 300], peer=source)
        assert 0 < bytes_of(hand.effects, 1) <= 2.0 * rate + burst


def test_an_orphan_flood_leaves_room_for_others_and_is_asked_about_slowly() -> None:
    hand = Hand(peers=2)
    hand.hear(chain(1)[0], peer=2)
    hand.effects.clear()
    for number in range(3000):
        hand.now += 0.001
        hand.hear(mined(b"orphan", number.to_bytes(32, "big")), peer=1)
    assert len(hand.core.tree.orphans) <= 64
    assert len(sent(hand.effects)) < 3 * (10 + 2) + 10
    honest = chain(3)
    for block in reversed(honest):
        hand.hear(block, peer=2)
    assert hand.stands_on(honest[-1])


def test_a_burst_of_new_blocks_is_not_relayed_each_by_each() -> None:
    hand = Hand(peers=2)
    blocks = chain(500)
    for block in blocks:
        hand.hear(block, peer=1)
    hand.waits(0.06)
    passed_on = [each for peer, each in sent(hand.effects) if peer == 2]
    assert len(passed_on) < 50
    assert passed_on[-1] == blocks[-1].announcement


# Mining.


def test_it_mines_on_the_tip_and_drops_what_is_stale() -> None:
    hand = Hand(mines=True, name="alice")
    genesis, first = chain(2)
    hand.hear(genesis)
    before = hand.search
    assert before is not None
    assert before.puzzle == gossip(b"alice 00000001", genesis.id)
    effects = hand.hear(first)
    assert Cancel(before.task) in effects
    assert hand.search is not None
    assert hand.search.puzzle == gossip(b"alice 00000001", first.id), "it was not mined yet"
    # What it found on the old one, on its way while it was cancelled, is not heard.
    assert not hand.happens(Searched(before.task, 9, (8,)))


def test_miners_with_equal_names_need_not_try_the_same_nonces() -> None:
    (genesis,) = chain(1)
    for first in (0, 2**62):
        hand = Hand(mines=True, first_nonce=first)
        hand.hear(genesis)
        assert hand.search is not None
        assert hand.search.nonces[0] == first
        assert (hand.search.nonces.stop, hand.search.goal) == (2**64, First(EASY))
        hand.mine()
        assert hand.tip is not None
        assert int.from_bytes(hand.tip.p_o_w, "big") >= first
    with pytest.raises(LocalError, match="first nonce"):
        Hand(first_nonce=2**63)


def test_its_own_block_wins_a_tie() -> None:
    hand = Hand(mines=True)
    (genesis,) = chain(1)
    hand.hear(genesis)
    search = hand.search
    assert search is not None
    nonce = next(n for n in search.nonces if EASY.admits(search.puzzle.prove(n).rank))
    own = GossipBlock(search.puzzle.prefix[:-32], genesis.id, nonce.to_bytes(8, "big"), EASY.work)
    hand.mine()
    assert hand.stands_on(own)
    hand.hear(mined(b"a rival", genesis.id))
    assert hand.stands_on(own)


def test_a_search_that_ends_without_a_valid_nonce_makes_no_block():
    hand = Hand(mines=True, genesis=True)
    assert hand.core.searches
    assert not hand.happens(Searched(1, 2**64, ()))
    assert not hand.core.searches
    assert not hand.happens(Searched(1, 99, (mined(b"genesis").nonce,))), "it has ended"
    hand = Hand(mines=True, genesis=True)
    with pytest.raises(InsufficientWork):
        hand.happens(Searched(1, 99, (lazy(b"genesis").nonce,)))
    assert hand.tip is None


def test_a_long_name_is_cut_to_the_size_of_a_block():
    hand = Hand(records=stored(chain(1)), mines=True, name="x" * 5000)
    assert hand.search.puzzle == gossip(b"x" * 4096, hand.tip.id)


def test_a_payload_waits_for_the_genesis_and_for_earlier_payloads_and_takes_no_number():
    hand = Hand(mines=True, genesis=True, genesis_data=b"first", name="ours")
    for data in (b"one", b"two"):
        assert not hand.submit(data), "the search goes on"
        hand.mine()
    hand.mine()
    hand.mine()
    texts = [fact.data for fact in hand.told(facts.BlockMined)]
    assert texts == ["first", "one", "two", "ours 00000002"]


def test_payloads_wait_again_only_while_their_blocks_are_not_in_the_chain():
    common = chain(2)
    hand = Hand(records=stored(common), mines=True, name="ours")
    hand.mine()
    for data in (b"one", b"two"):
        hand.submit(data)
        hand.mine()
    ours = hand.tip
    hand.hear_all(chain(5, common[0].id, b"rival"))
    assert hand.core.statistics().payloads == 2, "neither a numbered block nor that of another"
    assert hand.search.puzzle == gossip(b"one", hand.tip.id)
    hand.hear_all(chain(2, ours.id))
    assert hand.search.puzzle == gossip(b"ours 00000002", hand.tip.id)


def test_the_bytes_of_waiting_payloads_are_limited_also_after_they_return(monkeypatch):
    monkeypatch.setattr(miner, "PAYLOAD_BYTES_MAX", 5)
    hand = Hand(records=stored(chain(1)), mines=True)
    refusal = [facts.PayloadRefused("3 of 5 bytes are taken; there is no room for 4")]
    hand.submit(b"tea")
    assert told(hand.submit(b"milk")) == refusal
    hand.mine()
    hand.hear_all(chain(3))
    assert told(hand.submit(b"milk")) == refusal
    hand.mine()
    assert len(hand.submit(b"coffee")) == 1, "a refusal does not disturb the search"


def test_payloads_are_mined_in_their_order_and_come_back_from_a_lost_branch() -> None:
    hand = Hand(mines=True, counts=False)
    (genesis,) = chain(1)
    hand.hear(genesis)
    assert hand.is_idle(), "nothing to mine yet"
    for data in (b"one", b"two", b"three", b"three"):
        hand.happens(Received(LOCAL, Payload(data)))
    for _ in range(3):
        hand.mine()
    assert hand.tip_data() == b"three"
    # A longer branch leaves all of them out: they wait again, before the fourth.
    for block in chain(4, genesis.id, b"rival"):
        hand.hear(block)
    mined_again: list[bytes] = []
    while not hand.is_idle():
        hand.mine()
        mined_again.append(hand.tip_data())
    assert mined_again == [b"one", b"two", b"three", b"three"]


def test_payloads_come_from_its_own_user_and_fit() -> None:
    hand = Hand(mines=True, counts=False)
    hand.hear(chain(1)[0])
    hand.happens(Received(1, Payload(b"from a peer, if a wire had such a word")))
    assert hand.search is None
    effects = hand.happens(Received(LOCAL, Payload(bytes(4097))))
    reason = "the payload has 4097 bytes, but a block has room for 4096"
    assert told(effects) == [facts.PayloadRefused(reason)]
    assert hand.search is None
    hand.submit(bytes(4096))
    assert hand.search.puzzle == gossip(bytes(4096), hand.tip.id)


def test_payloads_are_refused_when_too_many_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(miner, "PAYLOADS_MAX", 2)
    hand = Hand()
    refused = [
        told(hand.happens(Received(LOCAL, Payload(b"%d" % number))), facts.PayloadRefused)
        for number in range(3)
    ]
    assert [len(each) for each in refused] == [0, 0, 1]


def test_a_payload_goes_before_counting() -> None:
    hand = Hand(mines=True, name="bob")
    (genesis,) = chain(1)
    hand.hear(genesis)
    hand.happens(Received(LOCAL, Payload(b"urgent")))
    assert hand.search is not None
    assert hand.search.puzzle == gossip(b"urgent", genesis.id)


def test_it_can_mine_at_a_given_pace() -> None:
    hand = Hand(mines=True, block_seconds=5.0)
    hand.hear(chain(1)[0])
    hand.mine()
    assert hand.search is None
    hand.waits(4.9)
    hand.hear(mined(b"of another", hand.tip.id))
    hand.submit(b"urgent")
    assert hand.search is None
    hand.waits(0.2)
    assert hand.search is not None


def test_it_knows_what_the_others_sent_and_which_are_silent() -> None:
    hand = Hand(peers=3)
    first, second = chain(2)
    hand.hear(first, 1)
    hand.hear(second, 2)
    hand.hear(second, 2)  # An echo: this one sends something each second.
    known = [
        NeighbourStatistics("host-1:5000", True, first.id.hex(), 0),
        NeighbourStatistics("host-2:5000", True, second.id.hex(), 1),
        NeighbourStatistics("host-3:5000", False, "", None),
    ]
    assert hand.core.neighbours(hand.now) == known
    assert [hand.core.neighbours(now)[1].heard for now in (4.9, 5)] == [True, False]
    assert [each.heard for each in hand.core.neighbours(hand.now + 6)] == [True, False, False]
    assert not any(each.heard for each in hand.core.neighbours(hand.now + 60))


def test_it_stops_its_search_when_it_is_stopped() -> None:
    hand = Hand(mines=True)
    hand.hear(chain(1)[0])
    assert hand.search is not None
    assert hand.happens(Stopping()) == [Cancel(1)]
    assert hand.search is None
    assert not hand.hear(chain(2)[1])


# Its store.


def test_from_its_store_it_goes_on_where_it_was() -> None:
    hand = Hand()
    common = chain(10)
    side = chain(3, common[5].id, b"side")
    for block in (*common, *side):
        hand.hear(block)
    again = Hand(records=kept(hand.effects), mines=True)
    assert again.stands_on(common[-1])
    assert len(again.core.tree) == 13
    assert not kept(again.effects)
    (fact,) = told(again.effects, facts.Restored)
    assert fact == facts.Restored(13, 9, common[-1].id.hex())
    assert again.search is not None
    assert again.search.puzzle.prefix.endswith(common[-1].id)


def test_a_store_is_checked_like_a_stranger() -> None:
    with pytest.raises(LocalError, match="block 1 of the store"):
        Hand(records=[chain(1)[0].announcement, lazy(b"no work").announcement])
    with pytest.raises(
        LocalError, match="block 0 of the store does not belong to this network: the first"
    ):
        Hand(records=[chain(1)[0].announcement], genesis_hash=bytes(32))


def test_siblings_that_are_sent_round_and_round_are_kept_and_told_once() -> None:
    hand = Hand(peers=2)
    (genesis,) = chain(1)
    hand.hear(genesis)
    siblings = [mined(b"sibling %d" % number, genesis.id) for number in range(70)]
    for number in range(1400):
        hand.now += 0.01
        hand.hear(siblings[number % 70], peer=STRANGER)
    assert len(kept(hand.effects)) == 71
    relayed = [each for peer, each in sent(hand.effects) if peer == 1]
    assert len(relayed) < 300


def test_more_siblings_than_a_parent_can_have_may_come_before_it() -> None:
    hand = Hand(peers=2)
    (genesis,) = chain(1)
    for number in range(SIBLINGS_MAX + 2):
        hand.hear(mined(b"sibling %d" % number, genesis.id), peer=1 + number % 2)
    assert len(kept(hand.hear(genesis))) == len(hand.core.tree) == 1 + SIBLINGS_MAX


@pytest.mark.parametrize("length", [1, 2])
def test_an_evicted_branch_that_becomes_the_chain_is_stored_once_and_restored(length):
    hand, (genesis,) = Hand(), chain(1)
    hand.hear(genesis)
    for number in range(SIBLINGS_MAX + 1):
        hand.hear_all(chain(length, genesis.id, b"branch %d" % number))
    *evicted, child = chain(length + 1, genesis.id, b"branch 1")
    assert not hand.hear(evicted[0]), "it is neither new nor an orphan"
    assert kept(hand.hear_all([child, *reversed(evicted)])) == [child.announcement]
    for node in (hand, Hand(records=kept(hand.effects))):
        assert node.stands_on(child)
        assert node.core.tree.height == length + 1
