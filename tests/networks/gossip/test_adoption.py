"""Published miners never repeat a block. So a branch is accepted without its lost beginning."""

from __future__ import annotations

import pytest

from nonsuch.cli.node_dashboard import ChainView
from nonsuch.networks.gossip import facts, missed_blocks
from nonsuch.networks.gossip.cli.blocktree import draw_tree
from nonsuch.networks.gossip.messages import GossipBlock, Payload
from nonsuch.networks.gossip.missed_blocks import ADOPTED_SECONDS
from nonsuch.networks.gossip.scenarios.splits import GossipSplitScenario
from nonsuch.node import LOCAL, STRANGER, Received
from tests.networks.bench import told
from tests.networks.gossip.hand import Hand, chain, converse, kept, mined, stored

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
    assert hand.core.tree.adopted, "nobody sends the beginning of a branch that has lost"
    assert [*dict(run.best_chain("ours"))] == [block.id for block in reversed(WHOLE)]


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
    assert len([*ChainView().new(tree)]) == 16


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


def adopted_at(hand):
    """When the miner adopts a branch if no more blocks come; None if not within 70 s."""
    for _ in range(70):
        if told(hand.waits(1), facts.BeginningMissing):
            return hand.now
    return None


@pytest.mark.parametrize(
    ("known", "count", "when"), [(0, 3, None), (0, 4, 50), (1, 7, None), (1, 8, 50)]
)
def test_a_branch_needs_30_seconds_and_four_blocks_or_eight_to_replace_a_chain(known, count, when):
    hand = miner(uniform=True, echo_seconds=1000)
    hand.hear_all(WHOLE[:known])
    hand.waits(20)
    hand.hear_all(WHOLE[10 : 10 + count])
    hand.waits(0.5)
    hand.hear_all([mined(b"stray", bytes([number]) * 32) for number in (1, 2)], peer=2)
    hand.waits(0.5)
    assert adopted_at(hand) == when


@pytest.mark.parametrize(
    ("count", "pace", "quiet"), [(1, 5, 30), (3, 2, 30), (2, 4, 48), (4, 5, 60)]
)
def test_our_chain_must_be_quiet_for_30_seconds_and_twelve_block_intervals(count, pace, quiet):
    hand = miner(echo_seconds=1000)
    hand.hear_all(WHOLE[10:18])
    for block in WHOLE[:count]:
        hand.waits(pace)
        hand.hear(block)
    assert adopted_at(hand) == count * pace + quiet


@pytest.mark.parametrize("earlier", [0, 3])
@pytest.mark.parametrize(("own", "when"), [(7, 31), (8, None)])
def test_a_branch_must_have_grown_more_than_our_chain_in_the_same_time(earlier, own, when):
    hand = miner(records=stored(WHOLE[:2]), uniform=True, echo_seconds=1000)
    for _ in range(earlier):
        hand.mine()
    hand.waits(1)
    hand.hear_all(WHOLE[10:18])
    hand.waits(1)
    for _ in range(own):
        hand.mine()
    assert adopted_at(hand) == when


@pytest.mark.parametrize(("own", "when"), [(10, 31), (11, None)])
def test_the_work_of_the_others_on_both_chains_must_exceed_ours(own, when):
    hand = miner(uniform=True, echo_seconds=1000)
    hand.hear_all(WHOLE[:3])
    for _ in range(own):
        hand.mine()
    hand.waits(1)
    hand.hear_all(WHOLE[10:18])
    assert adopted_at(hand) == when


def test_after_an_adoption_it_asks_for_the_beginning_which_may_have_its_payload():
    hand = miner(records=stored(WHOLE[:1]), uniform=True, echo_seconds=1000)
    hand.submit(b"a payload")
    hand.mine()
    lost, *rest = chain(9, hand.tip.id)
    hand.hear_all(rest)
    hand.waits(40)
    assert hand.timeline()[40] == [1, 0]
    assert hand.core.statistics().payloads == 1
    hand.hear(lost)
    assert hand.core.statistics().payloads == 0


@pytest.mark.parametrize(
    ("confirmations", "is_whole", "waiting"), [(5, False, 2), (6, False, 1), (6, True, 2)]
)
def test_six_confirmations_keep_a_payload_only_in_an_adoption(confirmations, is_whole, waiting):
    hand = miner(records=stored(WHOLE[:1]), uniform=True, echo_seconds=1000)
    for count in (confirmations, 0):
        hand.submit(b"a payload")
        hand.mine()
        hand.hear_all(chain(count, hand.tip.id))
    hand.hear_all(WHOLE[1 if is_whole else 2 : 10])
    hand.waits(ADOPTED_SECONDS)
    assert hand.stands_on(WHOLE[9])
    assert hand.core.statistics().payloads == waiting


@pytest.mark.parametrize(("known", "quiet"), [(0, 12 * 30 / 8), (1, 30)])
def test_one_branch_is_adopted_at_a_time_and_does_not_count_as_growth(known, quiet):
    hand = miner(records=stored(WHOLE[:known]), uniform=True, echo_seconds=1000)
    hand.hear_all(WHOLE[known:1] + WHOLE[2:10])
    hand.hear_all(WHOLE[12:20], peer=2)
    assert [adopted_at(hand), adopted_at(hand)] == [30, 30 + quiet]


@pytest.mark.parametrize(("own", "when"), [(7, 31), (8, None)])
def test_a_beginning_that_comes_does_not_count_as_growth(own, when):
    hand = miner(records=stored([WHOLE[0], WHOLE[10]]), uniform=True, echo_seconds=1000)
    hand.hear_all(WHOLE[20:28], peer=2)
    hand.hear_all(WHOLE[1:5])
    hand.waits(1)
    hand.hear_all(WHOLE[5:10])
    for _ in range(own):
        hand.mine()
    assert adopted_at(hand) == when


def test_only_the_latest_blocks_of_others_show_their_pace(monkeypatch):
    monkeypatch.setattr(missed_blocks, "JOINED_BLOCKS", 2)
    hand = miner(echo_seconds=1000)
    for block, seconds in zip(WHOLE[:4], (20, 5, 3, 0), strict=True):
        hear_slowly(hand, [block], seconds)
    hand.hear_all(WHOLE[10:18])
    assert adopted_at(hand) == 28 + 12 * 4
