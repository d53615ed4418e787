"""No job starves, and the figures are true: whole pools in virtual time."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace

import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.messages import Hello
from nonsuch.networks.pool.miner import Miner
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.relay import Relay
from nonsuch.networks.pool.scenarios.hash_functions import SimpleMiner, StandIns
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.sim.conditions import PERFECT, Conditions
from nonsuch.sim.world import World
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target
from tests.networks.pool.table import PUZZLE, THOROUGH, TRUSTING, Table, lowest, skip_trials, submit

RANKS = StandIns()
RATE = 500.0
ENDLESS = 2**50
SCRYPT = replace(PUZZLE, hash="scrypt:n=16384,r=8")
MD5 = replace(PUZZLE, hash="md5")


class Network:
    """A pool, and a chain of `relays`. Miners connect to the last of these nodes."""

    def __init__(self, conditions=PERFECT, relays=0, settings=TRUSTING):
        world = self.world = World(1, conditions, ranks=RANKS)
        world.add("pool", lambda: Pool(settings, world.new_rng()), listens=True, hash_rate=2 * RATE)
        self.last = "pool"
        for name in (f"relay-{number}" for number in range(relays)):
            relay = Relay(settings, Hello("miner"), world.new_rng())
            world.add(name, lambda core=relay: core, listens=True, dials=self.last, hash_rate=RATE)
            self.last = name

    def miner(self, name="miner", *, only=None, wrap=lambda core: core):
        def can_search(puzzle, *_):
            return only in (None, puzzle)

        hello = Hello("miner", name=name, rate=RATE)
        core = wrap(Miner(hello, self.world.new_rng(), can_search=can_search))
        self.world.add(name, lambda: core, hash_rate=RATE, dials=self.last)

    def submits(self, name, last=ENDLESS, **more):
        wish = submit(last, job=name, **more)
        client = Client(Hello("client"), wish, self.world.new_rng(), patient=True)
        self.world.add(name, lambda: client, dials="pool")
        return client

    def answers(self, client, seconds):
        return self.world.run_until(lambda: client.answer is not None, seconds)

    def runs(self, seconds):
        """Returns how long the miners have searched each job meanwhile."""
        before, spent = len(self.world.facts), Counter()
        self.world.run(self.world.seconds + seconds)
        for _, _, fact in self.world.facts[before:]:
            if isinstance(fact, facts.Worked):
                spent[fact.job] += fact.seconds
        return spent

    @property
    def statistics(self):
        return self.world.core("pool").statistics(self.world.seconds)


# Turns.


def test_a_job_that_has_waited_for_a_miner_gets_its_half_and_no_more():
    network = Network()
    network.miner("limited", only=PUZZLE)
    network.submits("waits", puzzle=SCRYPT)
    network.submits("runs")
    assert network.runs(60).keys() == {"runs"}
    network.world.crash("limited")
    network.miner()
    assert network.runs(60) == pytest.approx({"waits": 30, "runs": 30}, abs=5)


@pytest.mark.parametrize("wrap", [lambda core: core, SimpleMiner], ids=["express", "simple"])
@pytest.mark.slow
def test_a_stream_of_new_jobs_starves_no_long_job(wrap):
    network = Network()
    network.miner(wrap=wrap)
    long = network.submits("long", 5000)
    for number in range(200):
        network.submits(f"short-{number}", 500)
        if network.answers(long, 1.0):
            return
    pytest.fail("ten seconds of work are not done")


def test_a_simple_miner_takes_a_new_job_before_the_turns_of_ten_others():
    network = Network()
    network.miner(wrap=SimpleMiner)
    for number in range(10):
        network.submits(f"long-{number}")
    network.runs(45)
    for number in range(3):
        assert network.answers(network.submits(f"quick-{number}", 10), 7.5)


def test_a_job_of_some_shards_does_not_wait_for_twelve_long_ones_of_its_user():
    network = Network()
    network.miner()
    for number in range(12):
        network.submits(f"long-{number}")
    network.runs(5)
    assert network.answers(network.submits("medium", int(6 * RATE)), 60)


# Short jobs.


@pytest.mark.parametrize(("relays", "workers"), [(0, 0), (0, 8), (1, 0), (2, 0)])
def test_a_few_nonces_take_less_than_a_second_beside_long_jobs(relays, workers):
    network = Network(relays=relays, settings=PoolSettings())
    network.miner("limited", only=PUZZLE)
    network.miner()
    if workers:
        network.world.set_workers("miner", [RATE / workers] * workers)
    for number, puzzle in enumerate([PUZZLE, SCRYPT, PUZZLE]):
        network.submits(f"long-{number}", puzzle=puzzle)
    for number, puzzle in enumerate([PUZZLE, MD5] * 3):
        network.runs(3.3)
        client = network.submits(f"quick-{number}", 10, puzzle=puzzle)
        assert network.answers(client, 1.0)
        assert client.answer.nonce == lowest(puzzle, 0, 10)


@pytest.mark.parametrize("relays", [0, 1])
@pytest.mark.parametrize("job", [{"last": 750}, {"target": Target.from_work(200)}])
def test_a_job_of_a_second_or_two_shares_the_processor(relays, job):
    network = Network(relays=relays)
    network.miner()
    for name in "abc":
        network.submits(name)
    network.runs(30)
    assert network.answers(network.submits("short", **job), 4.0)


def test_an_idle_miner_audits_at_once_although_its_slots_were_never_all_busy():
    network = Network(settings=PoolSettings(audit_fraction=1, audits_max=2))
    skip_trials(network.world.core("pool").audit_queue)
    network.miner("measured", only=PUZZLE)
    assert network.answers(network.submits("first", 1000), 10)
    for name in "ab":
        network.miner(name)
        network.world.set_workers(name, [RATE] * 16)
    network.runs(1)
    assert network.answers(network.submits("second", 1000, puzzle=Puzzle("other")), 1.0)


@pytest.mark.parametrize("frozen", ["a", "b"])
def test_a_short_job_does_not_wait_for_a_frozen_miner(frozen):
    network = Network()
    for name in "ab":
        network.miner(name)
    network.submits("long")
    network.runs(10)
    network.world.freeze(frozen)
    assert network.answers(network.submits("quick", 10), 1.0)


@pytest.mark.slow
def test_audits_of_new_short_jobs_starve_no_older_one():
    network = Network(settings=PoolSettings(audit_fraction=1.0))
    network.world.set_hash_rate("pool", RATE / 5)
    network.miner()
    network.submits("long")
    clients = []
    for number in range(100):
        network.runs(1.0)
        clients.append(network.submits(f"short-{number}", 150))
    assert all(client.answer for client in clients[:3])


def test_the_audit_of_a_short_job_waits_for_no_busy_miner():
    network = Network(settings=PoolSettings(audit_fraction=1.0))
    for name in "ab":
        network.miner(name)
    network.submits("long")
    network.runs(10)
    assert network.answers(network.submits("quick", 50), 1.0)


@pytest.mark.parametrize("relays", [0, 1])
def test_short_jobs_cost_a_long_job_only_their_own_nonces(relays, monkeypatch):
    monkeypatch.setattr("nonsuch.sim.processor.NOISE", 1.0)
    network = Network(relays=relays)
    network.miner()
    long = network.submits("long", 30_000)
    for number in range(50):
        network.runs(1.0)
        network.submits(f"quick-{number}", 10)
    assert network.answers(long, 20)
    assert long.answer.seconds < 1.01 * (30_000 + 50 * 10) / RATE


def test_a_job_of_a_few_nonces_does_not_lower_the_rate_of_its_miner():
    network = Network(Conditions(0.1, 0.1))
    network.miner()
    for number, last in enumerate([10_000, 3, 3, 3]):
        assert network.answers(network.submits(f"job-{number}", last), 30)
    assert network.statistics.rate > 0.7 * RATE


# A slow line.


@pytest.mark.parametrize("wrap", [lambda core: core, SimpleMiner], ids=["express", "simple"])
@pytest.mark.parametrize("delays", [(1.3, 1.3), (2.0, 2.0), (0.2, 2.0)])
def test_leases_adapt_to_a_slow_line(delays, wrap):
    network = Network(Conditions(*delays))
    network.miner(wrap=wrap)
    assert network.answers(network.submits("job", 50_000), 2 * 50_000 / RATE)


def test_a_miner_that_was_frozen_gets_no_more_time_than_before():
    network = Network()
    network.miner()
    network.submits("job")
    for _ in range(8):
        network.runs(9.3)
        network.world.freeze("miner")
        network.runs(3.1)
        assert network.statistics.leases == 0
        network.runs(3)
        network.world.thaw("miner")


# Figures.


@pytest.mark.parametrize("snapshots", [False, True])
def test_the_time_of_a_job_includes_the_time_before_a_restart(snapshots, monkeypatch):
    if snapshots:
        monkeypatch.setattr("nonsuch.networks.pool.server.client_jobs.SNAPSHOT_RECORDS", 1)
        monkeypatch.setattr("nonsuch.networks.pool.server.client_jobs.SNAPSHOT_FACTOR", 0)
    network = Network()
    network.miner()
    client = network.submits("job", 20_000)
    for _ in range(2):
        network.runs(17)
        network.world.restart("pool")
    assert network.answers(client, 30)
    assert client.answer.seconds == pytest.approx(20_000 / RATE, rel=0.1)


@pytest.mark.parametrize("seconds_without_miner", [0.0, 0.45, 20.0])
def test_even_the_first_rate_of_a_job_is_about_right(seconds_without_miner):
    network = Network()
    client = network.submits("job", 5000)
    network.runs(seconds_without_miner)
    network.miner()
    assert network.answers(client, 15)
    told = [fact for _, _, fact in network.world.facts if isinstance(fact, facts.Progressed)]
    rates = [fact.rate for fact in told if fact.rate]
    assert len(rates) > 10
    assert 0.6 * RATE < min(rates) <= max(rates) < 1.5 * RATE


def test_rates_of_different_functions_are_not_added():
    network = Network()
    for name, puzzle in {"sha256": PUZZLE, "md5": MD5}.items():
        network.miner(f"miner of {name}", only=puzzle)
        network.submits(name, puzzle=puzzle)
    network.runs(10)
    now = network.statistics
    assert now.rate == pytest.approx(RATE, rel=0.25)
    assert now.rates == pytest.approx({"sha256": RATE, "md5": RATE}, rel=0.25)
    assert [miner.function for miner in now.miners_described] == ["sha256", "md5"]


def test_the_statistics_say_why_a_job_waits():
    table = Table(THOROUGH)

    def reasons():
        return [job.why for job in table.statistics.jobs_described]

    client = table.client()
    client.says(submit(400))
    assert reasons() == ["the pool has no miners"]
    table.miner(wire="liteminer")
    assert reasons()[0].startswith("LiteMiner's miners search only")
    miner = table.miner()
    client.says(submit(400, job="second"))
    assert reasons() == ["", "other work has its turn"]
    miner.works()
    assert reasons() == ["its last audits are open", ""]
