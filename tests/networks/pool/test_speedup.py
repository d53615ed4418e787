"""More miners find the answer sooner, and their short shards do no harm. The time is virtual."""

import statistics
from dataclasses import replace

import pytest

import nonsuch
from nonsuch.networks.pool.facts import ShardTaken
from nonsuch.networks.pool.messages import Withdraw
from nonsuch.networks.pool.records import JobOpened
from nonsuch.networks.pool.scenarios.timing import TimedPool
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.miner_record import Speed
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.sim.conditions import Conditions
from nonsuch.sim.world import World
from nonsuch.work.presets import plain
from nonsuch.work.target import Target
from tests.networks.pool.table import TRUSTING, Table, counts, submit
from tests.networks.pool.test_fairness import ENDLESS, RANKS

UNEQUAL = [100, 100, 200, 200, 400, 400, 1000, 1600]


def new_pool(rates, relays=0, delay=0.0005, audit=0.01):
    world = World(1, Conditions(delay, delay), ranks=RANKS, checks=False)
    return TimedPool(world, PoolSettings(audit_fraction=audit), rates, relays)


def used_pool(rates, **options):
    pool = new_pool(rates, **options)
    pool.time_job(submit(sum(rates)))
    return pool


def orders(work=4096, function="sha256", last=ENDLESS, **options):
    target = work and Target.from_work(work)
    for number in range(8):
        puzzle = replace(plain(b"order %02d" % number), hash=function)
        yield submit(last, job=str(number), puzzle=puzzle, target=target, **options)


def slow(*values, name):
    return pytest.param(*values, id=name, marks=pytest.mark.slow)


@pytest.mark.parametrize(
    ("rates", "pool", "job", "least"),
    [
        pytest.param([2000] * 2, {}, {}, 0.8, id="two"),
        pytest.param([2000] * 8, {}, {}, 0.8, id="eight"),
        pytest.param([2000] * 8, {}, {"work": None, "last": 4096}, 0.85, id="lowest"),
        pytest.param([500] * 8, {"relays": 2}, {}, 0.8, id="relays"),
        slow([500] * 8, {"relays": 1, "audit": 0}, {}, 0.9, name="one relay"),
        slow([500] * 20, {}, {}, 0.8, name="twenty"),
        slow(UNEQUAL, {}, {}, 0.8, name="unequal"),
        slow([100, 100, 200, 1600], {"audit": 0.05}, {}, 0.8, name="slow auditors"),
        slow([1000] * 8, {"delay": 0.025}, {}, 0.7, name="distant"),
        slow([2000] * 8, {}, {"work": 1024, "count": 4}, 0.8, name="count"),
        slow([1000] * 8, {}, {"work": 1024, "function": "scrypt:n=1024,r=8"}, 0.8, name="scrypt"),
    ],
)
def test_most_of_the_combined_hash_rate_becomes_speed(rates, pool, job, least):
    assert least < used_pool(rates, **pool).efficiency(orders(**job)) < 1


@pytest.mark.parametrize("miners", [8, slow(150, name="150")])
def test_new_miners_share_their_first_job(miners):
    assert new_pool([500] * miners).efficiency([submit(1000 * miners)]) > 0.7


def test_short_shards_show_that_a_miner_has_become_slower():
    pool = used_pool([1000] * 4)
    pool.world.set_hash_rate("miner-0", 200)
    pool.efficiency(orders())
    rate = pool.world.core("pool").statistics(pool.world.seconds).rate
    assert rate == pytest.approx(3200, rel=0.1)


def measured_table(miners, rate=1000):
    """Idle miners, whose rate the pool has measured."""
    table = Table(TRUSTING)
    client, seats = table.client(), [table.miner(rate=rate) for _ in range(miners)]
    client.says(submit(ENDLESS, job="first"))
    table.passes(table.now + seats[0].lease.count / rate)
    for seat in seats:
        seat.works()
    client.says(Withdraw("first"))
    return client, seats


@pytest.mark.slow
def test_a_large_pool_gives_a_short_job_no_more_leases_than_it_can_handle(monkeypatch):
    monkeypatch.setattr("nonsuch.networks.pool.server.shard_size.POOL_SECONDS", 0.002)
    client, seats = measured_table(200)
    client.says(submit(ENDLESS, target=Target.from_work(20_000)))
    sizes = [count for seat in seats for count in counts(seat)]
    assert len(sizes) * 0.002 == pytest.approx(min(sizes) / 1000, rel=0.1)


def last_shards(pool):
    taken = [told.fact for told in pool.world.facts if isinstance(told.fact, ShardTaken)]
    return [shard.stop - shard.start for shard in taken[-4:]]


def test_a_shard_of_scrypt_fills_the_lanes_of_its_thread():
    pool = new_pool([1000] * 2, audit=0)
    pool.efficiency(orders(32, "scrypt:n=16384,r=8"))
    assert last_shards(pool) == [16] * 4


def test_a_shard_for_a_cluster_is_worth_a_task():
    pool = new_pool([8000], audit=0)
    pool.world.set_workers("miner-0", [2000] * 4)
    pool.efficiency(orders())
    assert last_shards(pool) == pytest.approx([0.15 * 2000] * 4, rel=0.25)


def test_a_distant_miner_gets_shards_of_more_than_a_round_trip():
    pool = used_pool([2000] * 4, delay=0.1)
    pool.efficiency(orders())
    assert 0.2 < statistics.mean(last_shards(pool)) / 2000 < 0.5
    miners = pool.world.core("pool").statistics(pool.world.seconds).miners_described
    assert min(miner.rate for miner in miners) > 1000, "the line does not count as a slow search"


def test_a_miner_that_has_compiled_its_code_does_not_count_as_distant():
    job, speed = Job(JobOpened("job", submit(0).puzzle, 0, 0, None, False), 0.0), Speed(1000.0)
    speed.measure_round_trip(job, 10, 0.5)
    assert speed.round_trip_seconds == pytest.approx(0.5, abs=0.02)
    speed.measure_round_trip(job, 1000, 1.0)
    assert speed.round_trip_seconds == 0


def test_a_simulated_pool_audits_its_last_miner_itself():
    pool = nonsuch.Simulation("pool", rate=[500] * 2, traffic=False)
    pool.submit("alone", upto=60_000)
    pool.run(2)
    pool.kill("miner-2")
    pool.run(150)
    assert "the pool" in [audit["auditor"] for audit in pool.facts("audit passed")]
    assert len(pool.facts("job finished")) == 1
