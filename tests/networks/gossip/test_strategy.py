"""A miner with a strategy among real peers, and each miner's part of the chain."""

import random
from functools import partial

import pytest

from nonsuch import LocalError
from nonsuch.chain.tree import SIBLINGS_MAX
from nonsuch.networks.gossip.facts import BlockMined, ChainShare, Reorganised, StrategyBegun
from nonsuch.networks.gossip.messages import ROOT, AskBlocks, Hello
from nonsuch.networks.gossip.wire import GossipLines
from nonsuch.node import STRANGER, Connected, Erred, Persist, Received, Stopping
from nonsuch.study import DoubleSpend, Selfish, Strategy, real_attacker
from nonsuch.study.real_attacker import LEAD_BLOCKS_MAX, RealAttacker
from nonsuch.work.presets import gossip
from tests.helpers.threads import traced_memory
from tests.networks.gossip.hand import Hand, chain, lazy, mined, sent, stored

BLOCKS = chain(3)
TIP = BLOCKS[-1].id
RECORDS = stored(BLOCKS)


def attacker(strategy=Selfish, records=RECORDS, *, lead=0, **settings):
    make = partial(RealAttacker, make=strategy, share=0.4, rng=random.Random(0))
    hand = Hand(records=records, make=make, mines=True, name="ours", **settings)
    for _ in range(lead):
        hand.mine()
    return hand


def published(effects, to=1):
    """The numbers of the own blocks that a peer was sent."""
    blocks = [block.data for peer, block in sent(effects) if peer == to]
    return [int(data[5:]) for data in blocks if data.startswith(b"ours")]


def test_no_echo_question_or_answer_reveals_a_hidden_block():
    hand = attacker(lead=3)
    assert [block for _, block in sent(hand.hear(BLOCKS[0]))] == RECORDS[1:], "a late neighbour"
    assert sent(hand.hear(mined(b"an orphan", b"?" * 32)))
    hand.happens(Connected(9, "caller:1", GossipLines.name))
    assert 9 in dict(sent(hand.waits(1)))
    hand.happens(Received(9, Hello()))
    assert sent(hand.happens(Received(9, AskBlocks(()))))
    assert sent(hand.waits(120))
    assert {block for _, block in sent(hand.effects)} == set(RECORDS)
    assert hand.core.chain_share() == ChainShare(0, 2, 0.0, hidden=3)
    assert [fact.height for fact in hand.told(BlockMined)] == [3, 4, 5]


def test_a_selfish_miner_matches_each_honest_block_and_then_overtakes():
    hand, honest = attacker(lead=3), chain(2, TIP, b"honest")
    search = hand.search
    effects = hand.hear(honest[0])
    assert [(peer, block.data) for peer, block in sent(effects)] == [
        (1, b"ours 00000001"),
        (2, b"ours 00000001"),
    ]
    assert isinstance(effects[-1], Persist), "its block does not wait for the disk"
    assert published(hand.hear(honest[1])) == [2, 3]
    assert hand.search is search, "it tries no nonce twice"
    assert hand.core.chain_share() == ChainShare(3, 5, 0.6)
    assert len(hand.disk.read()) == len(set(hand.disk.read())) == 5


def test_a_miner_that_keeps_its_lead_reports_no_reorganisation():
    hand = attacker(lead=5)
    for block in chain(4, TIP, b"honest"):
        hand.hear(block)
    assert published(hand.effects) == [1, 2, 3, 4, 5]
    assert hand.told(Reorganised) == []
    assert hand.core.statistics().reorgs == 0


def test_a_miner_that_gives_its_branch_up_reports_one_reorganisation():
    hand, honest = attacker(lead=1), chain(2, TIP, b"honest")
    hand.hear(honest[0])
    hand.hear(honest[1])
    assert hand.told(Reorganised) == [Reorganised(1, 2, 2, honest[1].id.hex(), 4)]
    assert hand.core.statistics().reorgs == 1


def test_junk_does_not_make_it_publish_or_give_up():
    hand = attacker(lead=2)
    search = hand.search
    hand.happens(Erred(1, 1, "not JSON"))
    hand.hear(lazy(b"no work", TIP))
    hand.hear_all(chain(2, ROOT, b"another genesis"))
    hand.hear_all(chain(2, BLOCKS[0].id, b"an old fork"))
    hand.hear_all(chain(9, b"?" * 32, b"orphans"))
    assert hand.search is search
    assert not published(hand.effects)


def test_hidden_blocks_count_as_work_against_a_branch_without_a_beginning():
    hand = attacker(records=(), genesis=True, uniform=False, lead=60)
    search = hand.search
    hand.hear_all(chain(9, b"?" * 32, b"orphans"))
    hand.waits(50)
    assert hand.search is search


def test_a_third_party_miner_gets_the_whole_hidden_branch_at_the_end():
    hand = attacker(records=(), genesis=True, uniform=False, lead=91)
    assert set(published(hand.happens(Stopping()))) == set(range(2, 92)), "1 is the genesis"


def test_a_block_for_one_third_party_miner_can_go_to_all_later():
    class Polite(Strategy):
        def found(self, block):
            self.view.send([block], to=[1])
            super().found(block)

    hand = attacker(Polite, records=(), genesis=True, uniform=False, lead=2)
    hand.waits(1)
    assert published(hand.effects, to=2) == [2]


@pytest.mark.parametrize("start", [partial(Hand, mines=True), partial(attacker, Strategy)])
def test_a_payload_in_a_beginning_that_was_missing_is_not_mined_again(start):
    hand = start(records=RECORDS, counts=False)
    hand.submit(b"tea")
    hand.mine()
    lost, *later = chain(12, hand.tip.id)
    hand.hear_all(later, STRANGER)
    hand.waits(40)
    assert hand.search.puzzle == gossip(b"tea", later[-1].id)
    hand.hear(lost)
    assert hand.is_idle()


def test_it_sends_its_genesis_at_once():
    hand = attacker(records=(), genesis=True, lead=2)
    assert [block.data for _, block in sent(hand.effects)] == [b"genesis"] * 2


@pytest.mark.parametrize("fork", [ROOT, BLOCKS[0].id], ids=["genesis", "block"])
def test_a_new_strategy_begins_if_the_chain_forks_before_its_first_block(fork):
    hand, other = attacker(), chain(6, fork, b"other")
    hand.hear_all(other)
    assert len(hand.told(StrategyBegun)) == 2
    assert hand.search.puzzle == gossip(b"ours 00000001", other[-1].id)
    assert not sent(hand.mine())


def test_it_follows_a_branch_without_a_beginning_and_keeps_its_lead_when_that_comes():
    hand, blocks = attacker(records=()), chain(12)
    hand.hear_all(blocks[6:], STRANGER)
    hand.waits(40)
    assert not sent(hand.mine() + hand.mine())
    assert published(hand.hear_all(blocks[:6])) == [1, 2]
    assert hand.core.chain_share() == ChainShare(2, 13, 2 / 13)
    assert hand.told(Reorganised) == []


def test_a_miner_without_rivals_publishes_at_the_limit_of_its_lead():
    hand = attacker(lead=2 * LEAD_BLOCKS_MAX + 1)
    assert published(hand.effects) == [*range(1, 2 * LEAD_BLOCKS_MAX + 1)]
    assert "limit reached" in hand.told(StrategyBegun)[-1].why


def test_at_its_end_it_publishes_a_hidden_branch_only_if_that_wins():
    assert published(attacker(lead=40).happens(Stopping())) == [*range(1, 41)]
    behind = attacker(partial(DoubleSpend, 6), lead=1)
    behind.hear_all(chain(2, TIP))
    assert not published(behind.happens(Stopping()))


def test_after_a_crash_its_hidden_blocks_are_public_and_count_for_it():
    again = attacker(records=[*RECORDS, *attacker(lead=2).disk.read()])
    assert again.core.chain_share() == ChainShare(2, 4, 0.5)
    assert set(published(again.waits(1.5))) == {2}
    assert not sent(again.mine())


@pytest.mark.parametrize("strategy", [Selfish, partial(DoubleSpend, 6, 1)])
def test_the_payload_of_an_abandoned_block_is_mined_again_and_only_then(strategy):
    hand, honest = attacker(strategy, counts=False), chain(2, TIP)
    hand.submit(b"tea")
    hand.mine()
    hand.hear(honest[0])
    assert hand.is_idle()
    hand.hear(honest[1])
    assert hand.search.puzzle == gossip(b"tea", honest[1].id)


class Forgetful(Strategy):
    def found(self, block):
        pass


def test_memory_does_not_grow_with_blocks_that_never_join_the_chain(monkeypatch):
    monkeypatch.setattr(real_attacker, "PRIVATE_BLOCKS_MAX", 20)
    hand, sizes = attacker(Forgetful), []
    with traced_memory() as taken:
        for _ in range(2):
            for _ in range(440):
                hand.mine()
                hand.effects, hand.facts, hand.disk.records = [], [], []
            sizes.append(taken()[0])
    assert sizes[1] - sizes[0] < 440 * 30, "a block takes some 600 bytes"


def test_a_flood_of_siblings_may_evict_the_parent_of_its_hidden_branch():
    class Contrary(Strategy):
        def heard(self, block):
            self.tip = 2 if block == 2 else self.tip

    hand = attacker(Contrary)
    siblings = [mined(b"%d" % number, TIP) for number in range(2 * SIBLINGS_MAX)]
    hand.hear_all(siblings)
    assert siblings[1].id not in hand.core.tree
    assert published(hand.mine()) == [1]
    assert hand.tip.parent == siblings[1].id


def test_a_strategy_names_peers_by_their_order_and_sees_times_since_its_beginning():
    seen = []

    class Choosy(Strategy):
        def found(self, block):
            self.view.send([block], to=[])
            seen.append(self.view.sent(block))
            self.view.send([block], to=[block + 1])
            seen.append(self.view.sent(block))

    hand = attacker(Choosy, records=())
    hand.waits(5)
    hand.hear(BLOCKS[0])
    hand.waits(2)
    assert [peer for peer, _ in sent(hand.mine())] == [2]
    assert seen == [float("inf"), 2.0]
    with pytest.raises(LocalError, match="the strategy has failed: node 0 has no link to node 3"):
        hand.mine()


def test_the_part_of_an_honest_miner_follows_reorganisations():
    hand = Hand(mines=True, genesis=True, name="ours")
    assert hand.core.chain_share() == ChainShare(0, 0, 0.0)
    hand.mine(), hand.mine()
    fork = hand.tip.id
    hand.mine()
    last = hand.tip.id
    assert hand.core.chain_share() == ChainShare(2, 2, 1.0)
    hand.hear_all(chain(3, fork, b"ours too"))
    assert hand.core.chain_share() == ChainShare(1, 4, 0.25)
    again = Hand(records=hand.disk.read(), name="ours")
    assert again.core.chain_share() == ChainShare(1, 4, 0.25)
    again.hear_all(chain(3, last))
    assert again.core.chain_share() == ChainShare(2, 5, 0.4)
