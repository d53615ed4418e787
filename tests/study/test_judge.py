"""Two engines, one history: the shipped miners find the same parents, block by block."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import pytest

from nonsuch import LocalError
from nonsuch.networks.gossip.miner import Miner
from nonsuch.networks.gossip.settings import GossipSettings
from nonsuch.node import Tick
from nonsuch.sim.sealed import SealedWorld
from nonsuch.study import fast_engine, world_engine
from nonsuch.study.block_schedule import finds
from nonsuch.study.network import Network
from nonsuch.study.strategies import DoubleSpend, Selfish, Strategy, Stubborn
from nonsuch.study.world_engine import Fault
from tests.helpers.threads import traced_memory

STRATEGIES: dict[str, Callable[[], Strategy]] = {
    "honest": Strategy,
    "selfish": Selfish,
    "stubborn": partial(Stubborn, lead=True, fork=True, trail=1),
    "double spend": partial(DoubleSpend, 2, 5),
}


def differ(plan, network, strategies=dict) -> bool:
    """Whether the two engines give other parents. `strategies()` makes new ones."""
    plan = list(plan)
    fast, judged = (
        each(plan, network, strategies()) for each in (fast_engine.play, world_engine.play)
    )
    assert len(fast.best()) < len(plan), "without a fork there is nothing to compare"
    return (fast.finder, fast.parent) != (judged.finder, judged.parent)


@pytest.mark.parametrize("seed", range(6))
def test_honest_miners_mine_on_the_same_blocks_in_both_engines(seed: int) -> None:
    nodes = 15 * (1 + seed % 3)
    network = Network.random(seed, nodes, 4 + seed % 5, 0.01, 0.1)
    assert not differ(finds(seed, 200, 0.4, [1.0] * nodes), network)


@pytest.mark.parametrize("name", STRATEGIES)
def test_an_attacker_does_the_same_in_both_engines(name: str) -> None:
    for seed in range(3):
        network = Network.random(seed, 20, 6, 0.01, 0.1)
        plan = finds(seed, 150, 0.5, [8.0, *[1.0] * 19])
        assert not differ(plan, network, lambda: {0: STRATEGIES[name]()})


def test_two_attackers_do_the_same_in_both_engines() -> None:
    plan = finds(9, 300, 0.5, [8.0, 8.0, *[1.0] * 18])
    network = Network.random(9, 20, 6, 0.01, 0.1)
    assert not differ(plan, network, lambda: {0: Selfish(), 1: Stubborn(lead=True)})


def test_a_chosen_gamma_is_played_by_shipped_miners_too() -> None:
    for gamma in (0.0, 0.5, 1.0):
        network = Network.with_gamma(12, gamma, 0.001)
        assert not differ(finds(1, 150, 1.0, [6.0, *[1.0] * 12]), network, lambda: {0: Selfish()})


class Isolating(DoubleSpend):
    """A double spend that lets an isolated victim mine on the secret branch."""

    victim = 10

    def found(self, block: int) -> None:
        super().found(block)
        self.view.send([self.tip], to=[self.victim])

    def heard(self, block: int) -> None:
        if self.view.finder(block) == self.victim:
            super().found(block)
        else:
            super().heard(block)
        self.view.send([self.tip], to=[self.victim])


def test_a_victim_that_hears_only_the_attacker_works_for_it_in_both_engines() -> None:
    drawn = Network.random(2, 10, 4, 0.01, 0.1)
    delays = {(node, other): delay for node in range(10) for other, delay in drawn.links(node)}
    network = Network.from_links(11, {**delays, (0, Isolating.victim): 0.02})
    plan = finds(2, 600, 2.0, [2.0, *[1.0] * 9, 2.0])
    assert not differ(plan, network, lambda: {0: Isolating(2, 10), Isolating.victim: Strategy()})


@pytest.mark.parametrize("play", [fast_engine.play, world_engine.play])
def test_without_any_honest_node_there_is_a_best_chain_too(play) -> None:
    plan = list(finds(1, 50, 1.0, [1.0, 1.0]))
    for network in (Network.complete(2, 1e-6), Network.from_links(2, {(0, 1): 1e-6})):
        blocks = play(plan, network, {0: Strategy(), 1: Strategy()})
        assert list(blocks.best()) == list(range(1, 51))


def test_without_faults_no_timer_wakes_a_miner_between_two_blocks() -> None:
    ticks = []

    class Watched(Miner):
        def handle(self, event, now):
            if isinstance(event, Tick):
                ticks.append(now)
            return super().handle(event, now)

    settings = GossipSettings(
        target=world_engine.ANY_HASH, echo_seconds=world_engine.NEVER_SECONDS, uniform=True
    )
    world = SealedWorld(
        lambda _: Watched(settings), [[(1, 0.1)], [(0, 0.1)]], records=(world_engine.GENESIS,)
    )
    for hour in (1, 2, 3):
        world.find(0, 3600.0 * hour)
    assert world.core(1).tree.height == 2
    assert max(ticks) <= 60, "only the timers of the start"


def test_a_shipped_miner_takes_few_bytes_for_a_block() -> None:
    nodes, count = 10, 200
    with traced_memory() as taken:
        world_engine.play(finds(1, count, 600.0, [1.0] * nodes), Network.complete(nodes, 0.1))
        _, most = taken()
    assert most / nodes / count < 400, "about 320"


# What only the world plays.


def test_while_two_halves_do_not_reach_each_other_one_of_them_works_in_vain() -> None:
    plan, network = list(finds(1, 300, 2.0, [1.0] * 12)), Network.random(1, 12, 6, 0.01, 0.1)
    half = Fault(100.0, 300.0, frozenset(range(6)))
    blocks = world_engine.play(plan, network, faults=[half])
    apart = [sum(100 < at <= 300 and (node < 6) == side for at, node in plan) for side in (0, 1)]
    stale = len(plan) - len(blocks.best())
    assert min(apart) <= stale <= min(apart) + 12, "some are stale because both find one"


def test_a_strategy_still_hears_blocks_after_its_miner_has_lost_some() -> None:
    for seed in range(3):
        plan, strategy = finds(seed, 300, 60.0, [2.0, 1.0, 1.0, 1.0]), Selfish()
        blocks = world_engine.play(plan, Network.complete(4, 5.0), {0: strategy}, loss=0.3)
        assert blocks.height[strategy.public] > 0.8 * len(blocks.best())


def test_a_node_that_was_down_catches_up_and_lost_messages_are_made_good() -> None:
    plan, network = list(finds(3, 200, 5.0, [1.0] * 8)), Network.random(3, 8, 4, 0.01, 0.1)
    down = Fault(200.0, 600.0, frozenset({2}), down=True)
    blocks = world_engine.play(plan, network, faults=[down], loss=0.2)
    late = [block for block in blocks.best() if blocks.finder[block] == 2]
    assert any(blocks.found[block] > 600 for block in late)
    assert not any(200 < blocks.found[block] < 600 for block in late)
    assert len(blocks.best()) > 0.9 * (len(blocks) - 1)


@pytest.mark.parametrize("play", [fast_engine.play, world_engine.play])
def test_a_strategy_with_a_wrong_block_is_told_so(play) -> None:
    class Confused(Strategy):
        def heard(self, block: int) -> None:
            self.tip = block + 1

    plan = [(1.0, 1), (2.0, 0)]
    with pytest.raises(LocalError, match="node 0 uses block 2, which that node does not know"):
        play(plan, Network.complete(2, 0.1), {0: Confused()})


@pytest.mark.parametrize("block", [-1, 2, None, "tip"])
def test_a_strategy_that_sends_a_block_that_does_not_exist_is_told_so(block) -> None:
    class Confused(Strategy):
        def found(self, _: int) -> None:
            self.view.send([block])

    with pytest.raises(LocalError, match=f"node 0 uses block {block}, which that node does not"):
        fast_engine.play([(1.0, 0)], Network.complete(2, 0.1), {0: Confused()})


@pytest.mark.parametrize("play", [fast_engine.play, world_engine.play])
def test_a_strategy_that_sends_blocks_to_a_stranger_is_told_so(play) -> None:
    class Misled(Strategy):
        def found(self, block: int) -> None:
            self.view.send([block], to=[2])

    ring = Network.from_links(4, {(0, 1): 0.1, (1, 2): 0.1, (2, 3): 0.1, (3, 0): 0.1})
    with pytest.raises(LocalError, match="node 0 has no link to node 2"):
        play([(1.0, 0)], ring, {0: Misled()})


@pytest.mark.parametrize("play", [fast_engine.play, world_engine.play])
def test_a_node_that_does_not_exist_is_refused(play) -> None:
    two = Network.complete(2, 0.1)
    with pytest.raises(LocalError, match="node 5 finds a block"):
        play([(1.0, 5)], two)
    with pytest.raises(LocalError, match="node 2 has a strategy"):
        play([], two, {2: Selfish()})
    with pytest.raises(LocalError, match="3 hash rates for 2 nodes"):
        play([], two, weights=[1.0, 1.0, 1.0])


def test_an_impossible_fault_is_refused() -> None:
    network = Network.complete(2, 0.1)
    with pytest.raises(LocalError, match="loss is 1"):
        world_engine.play([], network, loss=1.0)
    down = Fault(1.0, 2.0, frozenset({0}), down=True)
    with pytest.raises(LocalError, match="it would forget its plans"):
        world_engine.play([], network, {0: Selfish()}, faults=[down])
    with pytest.raises(LocalError, match="does not fit"):
        world_engine.play([], network, faults=[Fault(5.0, 1.0, frozenset({0}))])
