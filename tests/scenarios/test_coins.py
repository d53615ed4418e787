"""Peers with coins in virtual time: faults and cheats, an attacker's share, and the interval."""

from __future__ import annotations

import functools
import inspect
import textwrap

import pytest

from nonsuch.networks.peer.blockchain.ledger import Ledger
from nonsuch.networks.peer.clients.client_session import ClientSession
from nonsuch.networks.peer.coins import rule
from nonsuch.networks.peer.coins.held_payments import HeldPayments
from nonsuch.networks.peer.coins.holding import CoinHolding
from nonsuch.networks.peer.coins.lookups import Lookups
from nonsuch.networks.peer.coins.mempool import CoinMempool
from nonsuch.networks.peer.coins.peer_rule import CoinRule
from nonsuch.networks.peer.messages import PaymentStatus
from nonsuch.networks.peer.peer import Peer
from nonsuch.networks.peer.plan import PLAN
from nonsuch.networks.peer.records import CHAIN_SUBJECT, BlockKept, BlocksSetAside
from nonsuch.networks.peer.scenarios import judge, users
from nonsuch.networks.peer.scenarios.coins import BLOCK_SECONDS, CoinScenario
from nonsuch.networks.peer.scenarios.peer import FORK, ONE_MACHINE
from nonsuch.networks.peer.server.client_requests import ClientRequests
from nonsuch.networks.peer.server.clock_skew import ClockSkew
from nonsuch.networks.peer.server.health import Health
from nonsuch.networks.peer.server.mining import Mining
from nonsuch.networks.peer.server.sync import Sync
from nonsuch.networks.peer.wire import PeerWire
from nonsuch.scenarios.base import play_run
from nonsuch.scenarios.every_step import PAIRS
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from nonsuch.sim.access import AccessLink
from nonsuch.sim.conditions import LAN
from nonsuch.sim.world import Ranks, World
from nonsuch.work.target import Target
from tests.networks.peer.coins import ALICE, BOB, FUNDED, pay, settings, verified_balances
from tests.scenarios.histories import hashes_elsewhere
from tests.scenarios.seeds import assert_seeds_pass, first_error, first_step_error

SEEDS = (3, 6, 8, 300)


def test_the_seeds_end_well():
    assert_seeds_pass(CoinScenario, SEEDS)


@pytest.mark.full
@pytest.mark.timeout(600)
def test_more_seeds_have_all_cheats():
    reports = assert_seeds_pass(CoinScenario, range(10, 45))
    assert {kind for report in reports for kind in report.cheats} == set(CoinScenario.cheat_kinds)


@pytest.mark.parametrize("pairs", [0, pytest.param(PAIRS, marks=pytest.mark.full)])
def test_every_fault_at_every_step_ends_well(pairs):
    assert not first_step_error(CoinScenario, "fork", pairs)


def test_a_seed_is_the_same_history_in_another_process():
    assert hashes_elsewhere(CoinScenario, [0]) == [CoinScenario(0).run().trace_hash]


@pytest.mark.quick
def test_a_tiny_case_ends_with_the_balances_of_the_verifier():
    scenario = CoinScenario(0, "fork")
    assert scenario.run().accepted
    ledger = scenario.world.core("peer-1").ledger
    assert ledger.rule.mempool.accounts.balances == verified_balances(ledger, BLOCK_SECONDS)


def nothing(*_):
    pass


def terms_without_a_clock(chain, terms=CoinRule.terms):
    return terms(chain)._replace(ahead_seconds_max=10**6)


def forget(mempool, payment):
    mempool.state.waiting.confirm((payment.id,))


def pause_for_claims(mining, update=Mining.update):
    (Mining.stop if mining._peer.standing().syncing else update)(mining)


def forget_what_was_set_aside(ledger, stored, restore=Ledger.restore_records):
    return restore(ledger, [record for record in stored if not isinstance(record, BlocksSetAside)])


@pytest.mark.parametrize(
    ("cheat", "owner", "name", "bug", "words"),
    [
        ("forges", rule, "check_signature", nothing, "has not signed"),
        ("replays", rule, "check_payments", nothing, "twice"),
        ("overspends", rule, "check_payments", nothing, "overspent"),
        ("hides", rule, "check_payments", nothing, "overspent"),
        ("predates", rule, "check_successor", nothing, "dated before"),
        ("postdates", CoinRule, "terms", terms_without_a_clock, "too far ahead"),
        ("boasts", Mining, "update", pause_for_claims, "does not mine"),
        ("", CoinMempool, "_hold", forget, "has lost what it had accepted"),
        ("overspends", Ledger, "_returning", lambda *_: (), "has lost what it had accepted"),
    ],
)
def test_a_missing_check_is_found(monkeypatch, cheat, owner, name, bug, words):
    monkeypatch.setattr(owner, name, bug)
    if cheat == "postdates":
        monkeypatch.setattr(rule, "check_clock", nothing)
    seeds = (seed for seed in range(200) if "".join(CoinScenario(seed).cheats) == cheat)
    assert words in first_error(CoinScenario, seeds)


def fails_if_dropped(status, confirmations, is_decided=PaymentStatus.is_decided):
    return status.state == "dropped" or is_decided(status, confirmations)


@pytest.mark.parametrize(
    ("owner", "name", "bug", "words", "seed"),
    [
        (CoinMempool, "_try_held", nothing, "never confirmed", 12),
        (PaymentStatus, "is_decided", fails_if_dropped, "a payee has got", 9),
    ],
)
def test_the_outcome_alone_shows_a_lost_or_repeated_payment(
    monkeypatch, owner, name, bug, words, seed
):
    for earlier_check in (CoinMempool, "check"), (judge, "_check_reason"), (users, "require"):
        monkeypatch.setattr(*earlier_check, nothing)
    monkeypatch.setattr(owner, name, bug)
    assert words in first_error(CoinScenario, range(seed, 100))


def changed(function, old, new):
    """The function, with one change in its source."""
    source = textwrap.dedent(inspect.getsource(function))
    assert source.count(old) == 1
    source, made = f"from __future__ import annotations\n{source.replace(old, new)}", {}
    exec(source, function.__globals__, made)
    return made[function.__name__]


BUGS = [
    (CoinMempool, "follow_tip", "payment.payee for", "miner for", "a held payment fits", 2),
    (CoinHolding, "numbers", "for payment in chosen", "for payment in ()", "lacks its cancel", 46),
    (HeldPayments, "add", "0 if payment.is_cancellation else ", "", "revives a cancelled", 9),
    (Lookups, "payment_status", "data = shown if", "data = data if", "users who wait: {'", 1),
    (Lookups, "dropped_status", "height + 1", "height + 2", "the chain contradicts", 0),
    (ClientSession, "_submit", " or self.is_repeated", "", "a wallet denies", 3),
    (ClientSession, "cancel", "Payment.of(held.payment)", "account", "ends another payment", 3),
    (ClientSession, "follow", " and not status.is_behind", "", "a wait ends early", 0),
    (ClientSession, "_present_account", ".is_behind", ".is_behind < 0", "pays at a peer that", 1),
    (Health, "_heard_times", "peer.peers()", "peer.sessions.values()", "that it is alone", 7),
    (Health, "on_heartbeat", "self._has_met = True", "pass", "that it is alone", 49),
    (Health, "_begin_comparison", "self._expects_peers", "False", "trusts an outdated chain", 9),
    (Health, "sentence", "or self._clock_skew.warning", "", "that its clock is wrong", 1),
    (Health, "sentence", "or self._without_blocks()", "", "that no block comes", 15),
    (Health, "_without_blocks", "is waiting for its pool", "finds it too hard", "'too hard'", 15),
    (Health, "settle", 'in (before, "")', '== before != ""', "wrongly says", 1),
    (
        ClientRequests,
        "_verdict_on",
        "pass  #",
        "return messages.Verdict(False) #",
        "has another result",
        0,
    ),
    (CoinRule, "check_body", "rule.check_body(block)", "pass", "key of small order", 11),
]


@pytest.mark.full
@pytest.mark.parametrize(("owner", "name", "old", "new", "words", "seed"), BUGS)
def test_what_a_peer_or_a_wallet_still_owes_is_found(
    monkeypatch, owner, name, old, new, words, seed
):
    monkeypatch.setattr(owner, name, changed(getattr(owner, name), old, new))
    assert words in first_error(CoinScenario, range(seed, 100))


def error_with_wrong_clocks(features, count, ahead_seconds):
    """Two peers have a stored fork. The only fault is that `count` clocks are wrong for 15 s."""

    class WrongClocks(CoinScenario):
        cases = {"clocks": {FORK, *features}}  # noqa: RUF012

        def has_work(self):
            return self.world.seconds < 50

    run = WrongClocks(0, "clocks")
    for name in run.clocks[:count]:
        run.after(20, functools.partial(run.set_clock, name, ahead_seconds))
        run.after(35, functools.partial(run.set_clock, name, 0.0))
    return play_run(lambda: run).error


@pytest.mark.parametrize(
    ("fault", "owner", "name", "bug", "words"),
    [
        (([], 2, -3600), Ledger, "restore_records", forget_what_was_set_aside, "a restart would"),
        (([ONE_MACHINE], 2, -3600), ClockSkew, "_is_confirmed", lambda *_: True, "is no better"),
        (([], 2, -3600), Ledger, "has_due_block", nothing, "although their time has come"),
        (([], 1, -3600), Sync, "_is_due", lambda *_: True, "the same blocks"),
        (([], 2, 3600), ClockSkew, "_set_blocks_aside", lambda *_: 0, "do not agree"),
    ],
)
def test_a_wrong_use_of_the_clock_is_found(monkeypatch, fault, owner, name, bug, words):
    assert not error_with_wrong_clocks(*fault)
    monkeypatch.setattr(owner, name, bug)
    assert words in error_with_wrong_clocks(*fault)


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
    assert world.run_until(
        lambda: world.core("B").ledger.rule.mempool.accounts.of(ALICE.key)[1] == 3124, 200
    )
    assert [world.core(name).counts["dropped"] for name in "AB"] == [0, 0]


@pytest.mark.full
def test_a_peer_that_downloads_the_chain_may_lack_a_cancellation_meanwhile():
    assert not play_run(functools.partial(CoinScenario, 153)).error
