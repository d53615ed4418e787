"""Peers with coins in virtual time: faults and cheats, an attacker's share, and the interval."""

from __future__ import annotations

import functools

import pytest

from nonsuch.networks.peer import facts
from nonsuch.networks.peer.coins import rule
from nonsuch.networks.peer.coins.ledger import CoinLedger
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.records import CHAIN_SUBJECT, BlockKept
from nonsuch.networks.peer.scenarios.coin_cheats import COIN_CHEATS
from nonsuch.networks.peer.scenarios.coins import BLOCK_SECONDS, CoinScenario
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.scenarios.base import Broken
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from nonsuch.sim.access import AccessLink
from nonsuch.sim.conditions import LAN
from nonsuch.sim.world import Ranks, World
from nonsuch.work.target import Target
from tests.networks.peer.coins import ALICE, BOB, FUNDED, pay, settings, verified_balances
from tests.scenarios.histories import hashes_elsewhere


def play(seed):
    scenario = CoinScenario(seed)
    story = scenario.run()
    ledger = scenario._ledger_of("peer-1")
    assert ledger.accounts.balances == verified_balances(ledger, BLOCK_SECONDS)
    return story, scenario.count_facts(facts.PaymentDropped)


@pytest.mark.parametrize(
    "seeds", [(4, 6, 9, 10, 22), pytest.param(range(20, 45), marks=pytest.mark.full)]
)
def test_the_seeds_end_with_the_balances_of_the_verifier(seeds):
    stories, dropped = zip(*map(play, seeds), strict=True)
    assert {kind for story in stories for kind in story.cheats} == set(COIN_CHEATS)
    assert sum(story.accepted for story in stories) > 40
    assert sum(story.reorgs for story in stories) > 3
    assert sum(dropped) > 3


def test_a_seed_is_the_same_history_in_another_process():
    assert hashes_elsewhere(CoinScenario, range(1)) == [play(0)[0].trace_hash]


@pytest.mark.quick
def test_a_seed_ends_well():
    assert play(0)[0].accepted


def nothing(*_):
    pass


def forget(ledger, payment):
    ledger.waiting.confirm((payment.id,))


@pytest.mark.parametrize(
    ("cheat", "owner", "name", "bug", "words"),
    [
        ("forges", rule, "check_signature", nothing, "no wallet has signed"),
        ("replays", rule, "check_payments", nothing, "twice"),
        ("overspends", rule, "check_payments", nothing, "overspent"),
        ("hides", rule, "check_payments", nothing, "overspent"),
        ("predates", rule, "check_successor", nothing, "dated before"),
        ("postdates", rule, "check_clock", nothing, "too far ahead|not agree"),
        ("", CoinLedger, "_drop", forget, "accepted, but is lost"),
        ("", CoinLedger, "_returning", lambda *_: (), "accepted, but is lost"),
    ],
)
def test_a_missing_check_is_found(monkeypatch, cheat, owner, name, bug, words):
    monkeypatch.setattr(owner, name, bug)
    scenarios = (one for one in map(CoinScenario, range(200)) if "".join(one.cheats) == cheat)
    with pytest.raises((Broken, AssertionError), match=words):
        all(scenario.run() for scenario in scenarios)


def add_peer(world, name, rate, wallet, *neighbours):
    chosen = settings(
        name=name,
        neighbours=neighbours,
        mines=True,
        pay_to=wallet.address,
        target=Target.from_work(100),
    )
    links = PLAN.links(neighbours)
    world.add(name, lambda: Peer(chosen, world.new_rng(), ORIGIN_SECONDS), hash_rate=rate, **links)


def attack_wins(seed, share):
    """Mallory forks six blocks below the tip. For ten minutes, she may publish at any moment."""
    world = World(seed, LAN, checks=False, ranks=Ranks(8))
    add_peer(world, "A", 20 * (1 - share), ALICE)
    add_peer(world, "B", 20 * (1 - share), ALICE, "A")
    honest = world.core("A").ledger
    assert world.run_until(lambda: honest.tip.height >= 46, 1000)
    *common, attacked = honest.tree.successors(honest.genesis.id, 41)
    add_peer(world, "M", 40 * share, BOB, "A")
    world.partition({"M"}, {"A", "B"})
    world.write_records("M", CHAIN_SUBJECT, map(BlockKept.of, common))
    world.run(world.seconds)
    secret = world.core("M").ledger
    assert (secret.tip.block.id, honest.tip.height) == (attacked.parent, 46)
    has_led = world.run_until(lambda: secret.tip.chainwork > honest.tip.chainwork, 600)
    world.run(world.seconds + 300 * has_led)  # Her lead must last until she has connected.
    world.heal()
    world.run(world.seconds + 60)
    [block_id] = {world.core(name).ledger.tree.best(41).block.id for name in "ABM"}
    assert (block_id != attacked.id) == has_led
    return has_led


@pytest.mark.parametrize(
    "seeds",
    [range(5), pytest.param(range(5, 100), marks=[pytest.mark.full, pytest.mark.timeout(600)])],
)
def test_from_six_blocks_behind_an_attacker_with_10_percent_fails(seeds):
    assert [seed for seed in seeds if attack_wins(seed, 0.1)] == []


def test_from_six_blocks_behind_an_attacker_with_70_percent_wins():
    assert all(attack_wins(seed, 0.7) for seed in range(5))


@pytest.mark.full
def test_the_interval_returns_after_a_weekend_and_a_thirty_fold_hash_rate():
    world = World(1, LAN, checks=False, ranks=Ranks(32))
    add_peer(world, "A", 30, ALICE)

    def later_interval():
        """The mean of half an hour, after another half."""
        world.run(world.seconds + 1800)
        before = world.core("A").ledger.tip.height
        world.run(world.seconds + 1800)
        return 1800 / (world.core("A").ledger.tip.height - before)

    intervals = [later_interval()]
    world.crash("A")
    world.run(world.seconds + 60 * 3600)
    world.restart("A")
    for rate in (30, 900, 30):
        world.set_hash_rate("A", rate)
        intervals.append(later_interval())
    assert intervals == pytest.approx([10] * 4, rel=0.2)


def test_a_miner_behind_a_slow_line_leaves_a_deep_fork_for_full_blocks():
    world, heavier = World(1, LAN, checks=False, ranks=Ranks(1)), FUNDED.grow(2300)
    for first in (0, 1562):
        heavier = heavier.mine(*(pay(ALICE, ALICE, 1, first + at) for at in range(1562)))
    wires = functools.partial(PeerWire, dialled=True), functools.partial(PeerWire, dialled=False)
    for name, other, chain in (("A", "B", heavier), ("B", "A", FUNDED.grow(2100, miner=BOB))):
        chosen = settings(name=name, neighbours=(other,), mines=True)
        peer = functools.partial(Peer, chosen, world.new_rng(), ORIGIN_SECONDS)
        world.add(name, peer, hash_rate=2, wires=wires, **PLAN.links([other]))
        world.write_records(name, CHAIN_SUBJECT, chain.records)
    world.set_access("B", AccessLink(16_000, 0.3))
    assert world.run_until(lambda: world.core("B").ledger.accounts.of(ALICE.key)[1] == 3124, 200)
    assert [world.core(name).counts["dropped"] for name in "AB"] == [0, 0]
