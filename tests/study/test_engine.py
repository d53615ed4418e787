"""The block-level engine against theory: large samples, with a fixed seed."""

from __future__ import annotations

import zlib

import pytest

from nonsuch import LocalError
from nonsuch.sim.sealed import Fault
from nonsuch.study.block_schedule import finds
from nonsuch.study.blocks import Blocks
from nonsuch.study.fast_engine import play
from nonsuch.study.network import Network
from nonsuch.study.strategies import DoubleSpend, Selfish, Strategy, Stubborn
from tests.helpers.threads import traced_memory

BLOCKS = 40_000


def selfish(attacker: float, gamma: float, strategy: Strategy) -> Blocks:
    """An attacker with this part of the hash rate, against a hundred honest miners."""
    weights = [attacker, *[(1 - attacker) / 100] * 100]
    return play(finds(5, BLOCKS, 1.0, weights), Network.with_gamma(100, gamma, 1e-7), {0: strategy})


def part(blocks: Blocks) -> float:
    """The part of the best chain that node 0 has found."""
    best = blocks.best()
    return sum(blocks.finder[block] == 0 for block in best) / len(best)


@pytest.mark.parametrize(
    ("nodes", "delay", "stale"), [(2, 0.5, 0.16672), (10, 0.1, 0.08182), (100, 1.0, 0.49463)]
)
def test_as_many_blocks_are_stale_as_theory_says(nodes: int, delay: float, stale: float) -> None:
    # Exact for N equal miners: more blocks are stale if a block needs longer to reach the others.
    blocks = play(finds(1, BLOCKS, 1.0, [1.0] * nodes), Network.complete(nodes, delay))
    assert 1 - len(blocks.best()) / BLOCKS == pytest.approx(stale, abs=0.01)


@pytest.mark.parametrize(("gamma", "revenue"), [(0.0, 1 / 3), (0.5, 0.384359), (1.0, 0.435385)])
def test_a_third_of_the_hash_power_gains_by_hiding_blocks(gamma: float, revenue: float) -> None:
    # Eyal and Sirer 2014, equation 8. A rival block's finder stays on it, so gamma is 1 % less.
    assert part(selfish(1 / 3, gamma, Selfish())) == pytest.approx(revenue, abs=0.012)


def test_stubborn_mining_without_its_options_is_selfish_mining() -> None:
    plain, stubborn = selfish(0.4, 0.5, Selfish()), selfish(0.4, 0.5, Stubborn())
    assert plain.parent == stubborn.parent
    assert plain.sent == stubborn.sent
    assert part(selfish(0.4, 0.9, Stubborn(lead=True))) > part(selfish(0.4, 0.9, Selfish()))


def by_the_paper(gamma: float, *, fork: bool) -> tuple[int, int]:
    """The blocks that each side gets in the state machine of Nayak and others 2016, figure 5.

    The attacker trails by one block. `ours` and `theirs` are the branches that are not yet decided.
    """
    own = others = ours = theirs = last = 0
    divided = behind = False
    for _, node in finds(5, BLOCKS, 1.0, [0.4, *[0.6 / 100] * 100]):
        if node == 0:
            ours += 1
            wins = ours == theirs + 1 and (behind or (divided and not fork))
        else:
            if divided and last != node <= gamma * 100:  # It continues the attacker's blocks.
                own, ours, theirs = own + theirs, ours - theirs, 0
            theirs, last = theirs + 1, node
            divided, behind, wins = ours >= theirs, ours < theirs, ours == theirs + 1
        if wins:
            own, ours, theirs, divided, behind = own + ours, 0, 0, False, False
        elif not ours or theirs > ours + 1:
            others, ours, theirs, divided, behind = others + theirs, 0, 0, False, False
    return own, others


@pytest.mark.parametrize(("gamma", "fork"), [(0.0, False), (0.9, False), (0.5, True)])
def test_a_trail_stubborn_miner_follows_the_state_machine_of_its_paper(gamma, fork) -> None:
    blocks = selfish(0.4, gamma, Stubborn(trail=1, fork=fork))
    finders = [blocks.finder[block] for block in blocks.best()]
    own, others = by_the_paper(gamma, fork=fork)
    decided = finders[: own + others]
    assert (decided.count(0), len(decided)) == (own, own + others)
    assert len(finders) - len(decided) < 30


def test_a_double_spend_succeeds_as_often_as_theory_says() -> None:
    attack = DoubleSpend(3, give_up=40)
    play(finds(7, BLOCKS, 1.0, [0.3, *[0.07] * 10]), Network.complete(11, 1e-7), {0: attack})
    assert attack.tries > 400
    assert attack.won / attack.tries == pytest.approx(0.32616, abs=0.06)  # Rosenfeld 2014.


def test_a_history_is_the_same_on_every_machine() -> None:
    # Neither the version of Python nor PYTHONHASHSEED changes this number.
    network = Network.random(4, 50, 8, 0.01, 0.1)
    blocks = play(finds(4, 3000, 0.5, [1.0] * 50), network, {7: Selfish()}, seed=4)
    text = " ".join(map(str, (*blocks.parent, *blocks.finder)))
    assert zlib.crc32(text.encode()) == HISTORY


HISTORY = 1515826005


def test_only_the_world_plays_what_this_engine_cannot() -> None:
    two = Network.complete(2, 0.1)
    with pytest.raises(LocalError, match="cannot simulate lost messages"):
        play([], two, loss=0.1)
    with pytest.raises(LocalError, match="cut off: use --engine world"):
        play([], two, faults=[Fault(1.0, 2.0, frozenset({0}))])
    line = Network.from_links(3, {(0, 1): 1.0, (1, 2): 1.0})
    with pytest.raises(LocalError, match="add links, or use --engine world"):
        play([], line, {1: Selfish()})


def test_a_network_that_is_too_slow_for_its_blocks_is_refused(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("nonsuch.study.blocks.CANDIDATES_MAX", 500)
    with pytest.raises(LocalError, match="make the block interval longer"):
        play(finds(1, 5_000, 1.0, [1.0, 1.0]), Network.complete(2, 1e9))


def test_an_impossible_strategy_is_refused() -> None:
    with pytest.raises(LocalError, match="trail is -1, but it must be at least 0"):
        Stubborn(trail=-1)
    with pytest.raises(LocalError, match="at least 1 confirmation and 1 block to give up"):
        DoubleSpend(0)


def test_a_block_takes_few_bytes_also_if_a_strategy_knows_it() -> None:
    count, network = 5000, Network.with_gamma(2, 0.5, 1e-7)
    with traced_memory() as taken:
        play(finds(1, count, 1.0, [1.0] * 3), network, {0: Selfish()})
        _, most = taken()
    assert most / count < 40, "five numbers and a flag are 29 bytes"
