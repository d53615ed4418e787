"""Published miners never repeat a block. So a branch is accepted without its lost beginning."""

from __future__ import annotations

import pytest

from nonsuch.cli.node_dashboard import ChainView
from nonsuch.networks.gossip import facts
from nonsuch.networks.gossip.cli.blocktree import draw_tree
from nonsuch.networks.gossip.messages import GossipBlock, Payload
from nonsuch.networks.gossip.missed_blocks import ADOPTED_SECONDS
from nonsuch.node import LOCAL, STRANGER, Received
from tests.networks.bench import told
from tests.networks.gossip.hand import Hand, chain, converse, kept

WHOLE = chain(30)


def miner(**settings: object) -> Hand:
    return Hand(**{"peers": 2, "uniform": False, "mines": True, "name": "ours", **settings})


def hear_slowly(hand: Hand, blocks: list[GossipBlock], seconds: float = 5.0) -> None:
    for block in blocks:
        hand.hear(block, peer=STRANGER)
        hand.waits(seconds)


def test_a_miner_that_starts_after_the_genesis_takes_part_and_says_so_once() -> None:
    hand = miner()
    hear_slowly(hand, WHOLE[10:15])
    assert hand.is_idle()
    hear_slowly(hand, WHOLE[15:18])
    assert hand.stands_on(WHOLE[17])
    assert hand.search is not None
    assert hand.search.puzzle.prefix.endswith(WHOLE[17].id)
    (fact,) = told(hand.effects, facts.BeginningMissing)
    assert fact == facts.BeginningMissing(WHOLE[9].id.hex(), 6, WHOLE[15].id.hex())
    assert not told(hand.effects, facts.GenesisSeen)


def test_one_lost_block_does_not_part_it_from_the_others_for_ever() -> None:
    hand = miner()
    hear_slowly(hand, WHOLE[:8])
    hand.happens(Received(LOCAL, Payload(b"a payload")))
    hand.mine()
    hear_slowly(hand, WHOLE[9:20])
    assert hand.stands_on(WHOLE[19])
    assert hand.search is not None
    assert b"a payload" in hand.search.puzzle.prefix, "its block has left the chain"


def test_a_payload_that_others_have_built_on_is_not_mined_again() -> None:
    hand = miner()
    hand.hear(WHOLE[0], peer=1)
    hand.happens(Received(LOCAL, Payload(b"a payload")))
    hand.mine()
    assert hand.tip is not None
    after = chain(20, hand.tip.id, b"after")
    hear_slowly(hand, after[:6])
    hear_slowly(hand, after[7:])
    assert hand.stands_on(after[-1])
    assert hand.search is not None
    assert b"a payload" not in hand.search.puzzle.prefix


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
        str(height) for height in range(15, 4, -1)
    ]
    assert "16 blocks, 5 stale" in picture
    assert len([*ChainView().new(tree)]) == 11


def test_while_others_build_on_our_chain_no_branch_without_a_beginning_is_accepted() -> None:
    """An attacker has kept blocks on a parent that does not exist, and sends them one by one."""
    hand = miner()
    hear_slowly(hand, WHOLE[:5])
    secret = chain(60, bytes(range(32)), b"secret")
    for number, block in enumerate(WHOLE[5:15]):
        hear_slowly(hand, secret[6 * number : 6 * number + 6], 2.0)
        hand.hear(block, peer=1)
    assert hand.stands_on(WHOLE[14])


def test_an_attacker_alone_must_have_done_more_work_than_we() -> None:
    hand = miner(genesis=True)
    for _ in range(20):
        hand.mine()
        hand.waits(2)
    secret = chain(25, bytes(range(32)), b"secret")
    hear_slowly(hand, secret[:19], ADOPTED_SECONDS / 10)
    assert not told(hand.effects, facts.BeginningMissing)
    hear_slowly(hand, secret[19:], ADOPTED_SECONDS / 10)
    assert told(hand.effects, facts.BeginningMissing)


def test_with_a_pinned_genesis_the_beginning_must_be_known() -> None:
    hand = miner(genesis_hash=WHOLE[0].id)
    hear_slowly(hand, WHOLE[3:])
    assert hand.tip is None


def test_a_branch_is_accepted_even_if_it_grows_faster_than_its_blocks_can_wait() -> None:
    hand, blocks = miner(), chain(130)
    hear_slowly(hand, blocks[1:], 0.25)
    assert hand.stands_on(blocks[-1])
