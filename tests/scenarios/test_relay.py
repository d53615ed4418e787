"""The relay's scenario: seeds that end well, the same everywhere, and mistakes it would find."""

from __future__ import annotations

import functools

import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import Hello, PuzzleForm, Submit
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.relay import Relay, RelayJob
from nonsuch.networks.pool.scenarios import relay as scenario
from nonsuch.networks.pool.scenarios.cheats import CHEATS, PoolCheat
from nonsuch.networks.pool.scenarios.pool import Broken
from nonsuch.networks.pool.scenarios.relay import RelayScenario
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Core, Disconnected, Effect, Event, Searched
from nonsuch.scenarios.base import play_seed
from nonsuch.scenarios.every_step import PAIRS
from nonsuch.sim.network import HOSTILE, LAN, PERFECT, Conditions
from nonsuch.sim.world import Ranks, World
from nonsuch.work.presets import plain
from tests.scenarios.seeds import assert_seeds_pass, first_step_error

SEEDS = 20

RANKS = Ranks()
"""The worlds share what they hash."""

FAIR = "two users get fair parts of the hash rate"


def test_every_seed_ends_well() -> None:
    reports = assert_seeds_pass(RelayScenario, range(SEEDS))
    assert all(each.seconds < 400 or FAIR in each.held for each in reports)
    assert {each.links for each in reports} == {"perfect", "lan", "hostile", "torture"}
    assert {kind for each in reports for kind in each.cheats} == set(CHEATS)
    assert any(each.cheats and "pauses" in each.features for each in reports)


def test_no_user_waits_minutes_for_the_lease_of_another_behind_relays(monkeypatch):
    for name, value in (("CROWDED_PART", 1.0), ("SHARED_PART", 1.0), ("GREEDY_JOBS", (3,))):
        monkeypatch.setattr(scenario.pool, name, value)
    assert FAIR in play_seed(RelayScenario, 4).held


@pytest.mark.parametrize("case", RelayScenario.cases)
def test_no_fault_at_any_step_changes_the_answer(case):
    assert not first_step_error(RelayScenario, case)


@pytest.mark.full
@pytest.mark.parametrize("case", RelayScenario.cases)
def test_nor_does_a_pair_of_faults(case):
    assert not first_step_error(RelayScenario, case, PAIRS)


def test_a_seed_is_one_history() -> None:
    assert RelayScenario(7).run() == RelayScenario(7).run()


# Two levels, and one liar or one misfortune.

LAST = 20_000
PUZZLE = plain(b"two levels ")


@functools.cache
def exact() -> int:
    """By plain hashing, and none of what is on trial."""
    return min(range(LAST + 1), key=lambda nonce: PUZZLE.rank(PUZZLE.digest(nonce)))


class Levels:
    """A pool above two relays with two miners each, and a client.

    `lies` is what the right one does to its results; everything is scanned again at both levels
    where `thorough`.
    """

    def __init__(
        self, seed: int, conditions: Conditions = LAN, *, thorough: bool = False, lies: str = ""
    ) -> None:
        self.world = World(seed, conditions, ranks=RANKS)
        self.settings = PoolSettings(audit_fraction=1.0 if thorough else 0.02)
        self.world.add("pool", self._pool, listens=True, hash_rate=500)
        for name, kind in (("left", ""), ("right", lies)):
            self._add_relay(name, kind)
            for number in range(2):
                self.add_miner(f"{name}-{number}", name)
        submit = Submit("job", PuzzleForm.of(PUZZLE), 0, LAST)
        self.client = Client(Hello("client"), submit, self.world.new_rng(), patient=True)
        self.world.add("client", lambda: self.client, dials="pool")

    def _pool(self) -> Core:
        return Pool(self.settings, self.world.new_rng())

    def _add_relay(self, name: str, kind: str) -> None:
        def made() -> Core:
            hello = Hello("miner", name=name, rate=2000.0)
            relay = Relay(self.settings, hello, self.world.new_rng())
            return PoolCheat(relay, kind, self.world.new_rng()) if kind else relay

        self.world.add(name, made, listens=True, dials="pool", hash_rate=500)

    def add_miner(self, name: str, above: str, kind: str = "") -> None:
        """One that does 1,000 hashes a second; a liar where there is a `kind`."""

        def made() -> Core:
            miner = Miner(Hello("miner", name=name, rate=1000.0), self.world.new_rng())
            return PoolCheat(miner, kind, self.world.new_rng()) if kind else miner

        self.world.add(name, made, dials=above, hash_rate=1000)

    def ends(self) -> None:
        """The answer comes, and it is the exact one."""
        assert self.world.run_until(lambda: self.client.answer is not None, 300)
        assert self.client.answer is not None
        assert self.client.answer.nonce == exact()

    @property
    def accused(self) -> set[tuple[str, str]]:
        """Who accused whom."""
        told = [(each.node, each.fact) for each in self.world.facts]
        return {(who, fact.miner) for who, fact in told if isinstance(fact, facts.Cheated)}

    def shards(self, name: str) -> int:
        """How many leases a node has finished."""
        return sum(
            told.node == name and isinstance(told.fact, facts.Worked) for told in self.world.facts
        )


def test_every_level_works() -> None:
    levels = Levels(0)
    levels.ends()
    for name in ("left", "right", "left-0", "left-1", "right-0", "right-1"):
        assert levels.shards(name) > 1
    assert levels.accused == set()


@pytest.mark.parametrize("conditions", [PERFECT, LAN, HOSTILE], ids=["perfect", "lan", "hostile"])
@pytest.mark.parametrize("kind", CHEATS)
def test_a_liar_below_is_caught_below(kind: str, conditions: Conditions) -> None:
    levels = Levels(0, conditions, thorough=True)
    levels.add_miner("liar", "left", kind)
    levels.ends()
    assert levels.accused == {("left", "liar")}


@pytest.mark.parametrize("kind", CHEATS)
def test_a_relay_that_lies_is_caught_above(kind: str) -> None:
    levels = Levels(0, thorough=True, lies=kind)
    levels.ends()
    assert levels.accused == {("pool", "right")}


@pytest.mark.parametrize("victim", ["pool", "left", "left-0"])
@pytest.mark.parametrize("misfortune", ["crash", "freeze", "silence"])
def test_a_node_that_is_lost_for_a_while_costs_only_time(victim: str, misfortune: str) -> None:
    levels = Levels(0)
    world = levels.world
    world.run(2.0)
    if misfortune == "freeze":
        world.freeze(victim)
        world.at(8.0, functools.partial(world.thaw, victim))
    else:
        world.crash(victim, silent=misfortune == "silence")
        world.at(8.0, functools.partial(world.restart, victim))
    levels.ends()
    assert levels.accused == set()


def test_a_relay_that_dies_for_good_is_done_without() -> None:
    levels = Levels(1)
    levels.world.run(2.0)
    levels.world.crash("left")
    levels.ends()


@pytest.mark.parametrize("count", [1, 2, 5])
def test_relays_in_a_circle_say_so_and_one_of_them_ends(count: int) -> None:
    world = World(0, LAN, ranks=RANKS)
    relays = [
        Relay(PoolSettings(), Hello("miner", name=f"relay-{number}"), world.new_rng())
        for number in range(count)
    ]
    for number, relay in enumerate(relays):
        above = f"relay-{(number + 1) % count}"
        world.add(f"relay-{number}", lambda relay=relay: relay, listens=True, dials=above)
    assert world.run_until(lambda: any(relay.failure for relay in relays), 60)
    assert "in a circle" in next(relay.failure for relay in relays if relay.failure)


def test_a_chain_of_relays_is_no_circle() -> None:
    levels = Levels(0)
    settings = PoolSettings()
    lowest = Relay(settings, Hello("miner", name="lowest"), levels.world.new_rng())
    levels.world.add("lowest", lambda: lowest, listens=True, dials="left")
    levels.add_miner("lowest-0", "lowest")
    levels.ends()
    levels.world.run(levels.world.seconds + 20)
    assert lowest.failure is None


# The scenario has teeth.


def first_failure(first: int = 0) -> Exception:
    for seed in range(first, first + 100):
        try:
            RelayScenario(seed).run()
        except (AssertionError, Broken) as error:
            return error
    pytest.fail("no seed among a hundred noticed")


class Hasty(Relay):
    """Of what its pool has gathered, it drops what came last."""

    def _handle_in_core(self, core: Miner | Pool, event: Event) -> list[Effect]:
        if isinstance(event, Searched) and core is self._miner:
            event = Searched(event.task, event.stop, event.nonces[:-1])
        return super()._handle_in_core(core, event)


class Deaf(Relay):
    """It does not notice that the pool above is gone, and keeps its searches."""

    def on_disconnected(self, event: Disconnected) -> None:
        self._events.append((self._pool, event))


@pytest.mark.parametrize(("mistaken", "first"), [(Hasty, 1), (Deaf, 23)])
def test_a_relay_with_a_mistake_is_found(
    monkeypatch: pytest.MonkeyPatch, mistaken: type[Relay], first: int
) -> None:
    monkeypatch.setattr(scenario, "Relay", mistaken)
    first_failure(first)


def test_shares_that_are_not_gathered_are_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(RelayJob, "merge", Job.merge)
    # In the first seed clients wait for minutes; the second breaks at once.
    assert isinstance(first_failure(1), Broken)
