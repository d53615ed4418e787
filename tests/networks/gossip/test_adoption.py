"""A branch without its beginning counts with the work that it has shown, and no more."""

from __future__ import annotations

import pytest

from nonsuch.cli.node_dashboard import ChainView
from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.cli.blocktree import draw_tree
from nonsuch.networks.gossip.messages import GossipBlock, decode_record, encode_record
from nonsuch.networks.gossip.missed_blocks import LISTENING_SECONDS, ORPHANS
from nonsuch.networks.gossip.scenarios.splits import GossipSplitScenario
from nonsuch.node import STRANGER
from tests.networks.bench import told
from tests.networks.gossip.hand import Hand, chain, converse, kept, mined, sent, stored

WHOLE = chain(30)


def miner(**settings: object) -> Hand:
    return Hand(**{"peers": 2, "uniform": False, "mines": True, "name": "ours", **settings})


def hear_slowly(hand: Hand, blocks: list[GossipBlock], seconds: float = 5.0) -> None:
    for block in blocks:
        hand.hear(block, peer=STRANGER)
        hand.waits(seconds)


def forged(count: int) -> list[GossipBlock]:
    return chain(count, bytes(range(32)), b"forged")


def test_a_miner_that_starts_after_the_genesis_takes_part_and_says_so_once() -> None:
    hand = miner()
    hear_slowly(hand, WHOLE[10:14], 1)
    assert hand.is_idle(), "a node of our kind may still send the whole chain"
    hand.waits(1)
    assert hand.search.puzzle.prefix.endswith(WHOLE[13].id)
    hear_slowly(hand, WHOLE[14:18])
    assert hand.stands_on(WHOLE[17])
    (fact,) = told(hand.effects, facts.BeginningMissing)
    assert fact == facts.BeginningMissing(WHOLE[9].id.hex(), 4, WHOLE[13].id.hex())
    assert not hand.told(facts.GenesisSeen)
    assert not hand.told(facts.ApartFromMiners)
    hand.mine()
    assert sent(hand.waits(1))[-1] == (2, hand.tip.announcement)


def test_a_miner_without_a_chain_joins_at_the_fourth_block_of_a_branch() -> None:
    hand = miner()
    hand.waits(LISTENING_SECONDS)
    hand.hear_all([*WHOLE[10:13], *(mined(b"stray", bytes([n]) * 32) for n in range(1, 9))])
    assert hand.tip is None
    assert not hand.told(facts.ApartFromMiners)
    hand.hear(WHOLE[13])
    assert hand.search.puzzle.prefix.endswith(WHOLE[13].id)


@pytest.mark.parametrize("seconds", [0, 5, 70])
@pytest.mark.parametrize("length", [3, 8, 4 * ORPHANS.per_source])
def test_a_chain_is_replaced_exactly_when_the_branch_has_shown_more_work(length, seconds):
    ours, theirs = chain(length), forged(length + 1)
    hand = miner(records=stored(ours), echo_seconds=1000, peers=1)
    hand.waits(LISTENING_SECONDS)
    hear_slowly(hand, theirs[:-1], min(seconds, 300 / length))
    hand.waits(1000)
    assert hand.stands_on(ours[-1])
    assert not hand.is_idle()
    assert miner(records=[*stored(ours), *kept(hand.effects)]).stands_on(ours[-1])
    hand.hear(theirs[-1])
    assert hand.stands_on(theirs[-1])
    assert miner(records=[*stored(ours), *kept(hand.effects)]).stands_on(theirs[-1])


def test_a_store_of_0_5_0_in_which_eight_blocks_have_replaced_the_chain_opens_whole():
    hand = miner(records=stored([*WHOLE, *forged(8)]))
    assert hand.stands_on(WHOLE[-1])
    assert len(hand.core.tree) == 38


def with_payload(count, peer=STRANGER):
    """A miner that has heard `count` blocks on its payload, and all that are built on it."""
    hand = miner(records=stored(WHOLE[:1]))
    hand.waits(LISTENING_SECONDS)
    hand.submit(b"a payload")
    hand.mine()
    after = chain(30, hand.tip.id, b"after")
    for block in after[:count]:
        hand.hear(WHOLE[0], peer=2)  # An echo.
        hand.hear(block, peer)
    return hand, after


@pytest.mark.parametrize("restarts", [0, 1, 2])
@pytest.mark.parametrize(("count", "peer", "waiting"), [(5, 1, 1), (6, 1, 0), (9, 2, 1)])
def test_a_payload_of_a_replaced_chain_waits_unless_third_party_miners_built_six_blocks_on_it(
    count, peer, waiting, restarts
):
    (hand, after), disk = with_payload(count, peer), stored(WHOLE[:1])

    def restarted():
        disk.extend(decode_record(encode_record(record)) for record in kept(hand.effects))
        return miner(records=disk)

    hand = restarted() if restarts else hand
    hear_slowly(hand, after[count + 1 :])
    (fact,) = hand.told(facts.PayloadsRepeated | facts.PayloadsSkipped)
    assert (fact.first, isinstance(fact, facts.PayloadsRepeated)) == ("a payload", waiting)
    hand = restarted() if restarts > 1 else hand
    assert hand.stands_on(after[-1])
    assert hand.core.statistics().payloads == waiting
    hand.hear(after[count])
    assert hand.core.statistics().payloads == 0


def test_a_confirmed_payload_waits_again_if_the_missing_beginning_lacks_it():
    (hand, _), other = with_payload(6), chain(20, WHOLE[0].id, b"other")
    hear_slowly(hand, other[1:])
    assert (hand.stands_on(other[-1]), hand.core.statistics().payloads) == (True, 0)
    hand.hear(other[0])
    assert b"a payload" in hand.search.puzzle.prefix


def test_the_split_scenario_counts_a_whole_chain_that_has_beaten_an_adopted_branch(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    hand, run = miner(), GossipSplitScenario(0)
    monkeypatch.setattr(type(run.world), "core_of", lambda *_: hand.core)
    lost = chain(12, name=b"lost")
    hear_slowly(hand, lost[4:])
    assert hand.stands_on(lost[-1])
    assert not [*run.best_chain("ours")], "its beginning is missing"
    hand.hear_all(WHOLE)
    assert [*dict(run.best_chain("ours"))] == [block.id for block in reversed(WHOLE)]


@pytest.mark.parametrize("found", [False, True])
def test_its_store_opens_again_with_and_without_the_beginning(found: bool) -> None:
    hand = miner()
    hear_slowly(hand, WHOLE[:5])
    hear_slowly(hand, WHOLE[9:20])
    if found:
        for block in WHOLE[5:9]:
            hand.hear(block, peer=1)
        assert told(hand.effects, facts.BeginningFound) == [
            facts.BeginningFound(WHOLE[19].id.hex(), 19)
        ]
    again = miner(records=kept(hand.effects))
    assert again.stands_on(WHOLE[19])
    assert len(again.core.tree) == len(hand.core.tree) == (20 if found else 16)
    assert again.core.tree.height == hand.core.tree.height
    hear_slowly(again, WHOLE[20:22])
    assert again.stands_on(WHOLE[21])


def test_another_node_of_our_kind_that_comes_later_gives_the_beginning() -> None:
    hand = miner()
    hear_slowly(hand, WHOLE[:5])
    hear_slowly(hand, WHOLE[9:20])
    again = miner(records=kept(hand.effects), uniform=True, mines=False)
    other = miner(records=[each.announcement for each in WHOLE[:20]], uniform=True, mines=False)
    converse(other, again)
    assert again.core.tree.height == 19


def test_people_see_the_chain_from_its_first_known_block_on() -> None:
    hand = miner()
    hear_slowly(hand, WHOLE[:5])
    hear_slowly(hand, WHOLE[9:20])
    tree = hand.core.tree
    picture = draw_tree(tree, hand.core.is_own, 30).plain
    assert [line.split()[0] for line in picture.splitlines()[:-1]] == [
        str(height) for height in range(11, 0, -1)
    ]
    assert "16 blocks, 5 stale" in picture
    assert len([*ChainView().new(tree)]) == 16


def test_with_a_pinned_genesis_the_beginning_must_be_known() -> None:
    hand = miner(genesis_hash=WHOLE[0].id)
    hear_slowly(hand, WHOLE[3:])
    assert hand.tip is None
    assert "--genesis-hash" in hand.told(facts.ApartFromMiners)[0].advice


def test_a_branch_is_accepted_even_if_it_grows_faster_than_its_blocks_can_wait() -> None:
    hand, blocks = miner(), chain(130)
    hear_slowly(hand, blocks[1:], 0.25)
    assert hand.stands_on(blocks[-1])


def test_after_an_adoption_it_asks_for_the_beginning():
    hand = miner(records=stored(WHOLE[:2]), uniform=True, echo_seconds=1000)
    hand.waits(LISTENING_SECONDS)
    hand.hear_all(WHOLE[10:14], STRANGER)
    hand.timeline()
    hand.waits(20)
    assert hand.timeline() == {15: [1, 0], 25: [1, 0]}


def test_the_orphans_of_a_node_of_our_kind_wait_for_their_parents():
    hand = miner(uniform=True)
    hand.waits(LISTENING_SECONDS)
    hand.hear_all(WHOLE[10:])
    assert hand.tip is None


def test_a_sibling_of_the_first_known_block_is_no_reason_to_answer():
    hand = miner()
    hear_slowly(hand, [*WHOLE[5:9], mined(b"beside", WHOLE[4].id)])
    assert hand.stands_on(WHOLE[8])
    assert not sent(hand.effects)
