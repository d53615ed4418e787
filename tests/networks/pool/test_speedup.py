"""More miners find the answer sooner, and their short shards do no harm. The time is virtual."""

import statistics
from dataclasses import replace

import pytest

import nonsuch
from nonsuch.networks.pool.client import Client
from nonsuch.networks.pool.facts import ShardTaken
from nonsuch.networks.pool.messages import Hello, Withdraw
from nonsuch.networks.pool.pool import Pool
from nonsuch.networks.pool.scenarios.timing import (
    TimedPool,
    check_further_miner,
    short_jobs_seconds,
)
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.scenarios.base import Broken
from nonsuch.sim.access import AccessLink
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


def orders(work=4096, function="sha256", last=ENDLESS, jobs=8, **options):
    target = work and Target.from_work(work)
    for number in range(jobs):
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


def test_a_distant_miner_gets_shards_of_a_round_trip():
    pool = used_pool([2000] * 4, delay=0.1)
    pool.efficiency(orders())
    assert statistics.mean(last_shards(pool)) / 2000 == pytest.approx(0.2, rel=0.1)
    miners = pool.world.core("pool").statistics(pool.world.seconds).miners_described
    assert min(miner.rate for miner in miners) > 1000, "the line does not count as a slow search"


def test_a_simulated_pool_audits_its_last_miner_itself():
    pool = nonsuch.Simulation("pool", rate=[500] * 2, traffic=False)
    pool.submit("alone", upto=60_000)
    pool.run(2)
    pool.kill("miner-2")
    pool.run(150)
    assert "the pool" in [audit["auditor"] for audit in pool.facts("audit passed")]
    assert len(pool.facts("job finished")) == 1


# A distant miner beside near ones.


def mixed_pool(near=1, distant=1, **options):
    """The first miners are 150 ms away, and the pool knows that."""
    pool = new_pool([1000] * (near + distant), **options)
    for number in range(distant):
        pool.world.set_access(f"miner-{number}", AccessLink(delay_seconds=0.15))
    pool.time_job(submit(2000 * (near + distant)))
    pool.time_job(submit(100 * (near + distant), job="small"))
    return pool


def start_client(world, job):
    client = Client(Hello("client", person="anna"), job, world.new_rng())
    world.add(f"client-{job.job}", lambda: client, dials="pool")
    return client


def seconds_for(pool, jobs):
    return sum(pool.time_job(job)[1] for job in jobs)


@pytest.mark.parametrize("work", [128, 1024])
def test_a_distant_fifth_miner_does_not_slow_short_jobs(work):
    near = [(500, 0)] * 4
    before, after = (short_jobs_seconds(1, pool, work, 8) for pool in (near, [*near, (500, 0.15)]))
    assert after < 1.1 * before


@pytest.mark.slow
def test_the_scenarios_notice_if_a_further_miner_slows_jobs(monkeypatch):
    list(map(check_further_miner, [*range(40), 1963]))  # The last has a very unlucky proof.
    monkeypatch.setattr(Pool, "is_too_far", lambda *_: False)
    with pytest.raises(Broken, match="with a further miner"):
        list(map(check_further_miner, range(40)))


@pytest.mark.parametrize("seed", [125, 662, 2149, 19946454])
def test_the_pool_learns_the_distance_of_a_miner_whose_leases_are_never_small(seed):
    check_further_miner(seed)


@pytest.mark.parametrize("seed", [149, 20721, 21386, 21700])
def test_a_short_job_does_not_wait_for_the_trial_of_a_slow_miner(seed):
    check_further_miner(seed)


def test_a_miner_that_only_seems_farther_than_the_others_is_measured_again():
    check_further_miner(8916)


def test_the_pool_audits_a_short_job_sooner_than_a_distant_miner():
    pool = mixed_pool(audit=1)
    before = pool.world.core("pool").counts["audits"]
    assert seconds_for(pool, orders(None, last=40)) < 8 * 0.15
    assert pool.world.core("pool").counts["audits"] >= before + 8


@pytest.mark.parametrize(("distant", "work"), [(1, 4096), (11, 2048)])
@pytest.mark.slow
def test_distant_miners_search_a_job_that_is_worth_the_wait(distant, work):
    speedup = mixed_pool(distant=distant).efficiency(orders(work)) * (1 + distant)
    assert speedup > 1.6


def test_a_single_near_miner_gets_whole_shards_beside_a_distant_one():
    pool = mixed_pool()
    pool.efficiency(orders(64))
    assert max(last_shards(pool)) > 2 * 64


def test_a_miner_that_is_too_far_for_an_urgent_job_searches_a_long_one_meanwhile():
    world = mixed_pool().world
    start_client(world, submit(200, job="urgent", priority=1))
    world.run(world.seconds + 0.01)
    start_client(world, submit(ENDLESS, job="long"))
    world.run(world.seconds + 0.05)
    leases = world.core("pool").leases.values()
    pairs = {(lease.miner.name, lease.job.id) for lease in leases}
    assert pairs == {("miner-1", "urgent"), ("miner-0", "long")}


def test_a_miner_that_was_slow_once_gets_short_jobs_again():
    pool = mixed_pool()
    pool.world.set_access("miner-0", AccessLink())
    pool.world.run(pool.world.seconds + 5)
    assert pool.efficiency(orders(None, last=250)) > 0.7


@pytest.mark.parametrize(
    "fault", [World.crash, World.freeze, lambda world, name: world.set_hash_rate(name, 0.001)]
)
def test_a_distant_miner_answers_a_short_job_if_the_near_one_fails(fault):
    pool = mixed_pool()
    fault(pool.world, "miner-1")
    assert seconds_for(pool, orders(64, jobs=1)) < 6


# Batches.


def answers_of_batch(miners, jobs):
    world = used_pool([1000] * miners).world
    clients = [start_client(world, job) for job in jobs]
    assert world.run_until(lambda: all(client.has_ended for client in clients), 300)
    return [client.answer for client in clients]


@pytest.mark.parametrize("miners", [2, slow(8, name="8")])
def test_the_miners_of_a_batch_seldom_search_behind_a_proof(miners):
    answers = answers_of_batch(miners, orders(300, jobs=25 * miners))
    ideal = sum(answer.nonce for answer in answers) / (1000 * miners)
    assert ideal / max(answer.seconds for answer in answers) > 0.9


@pytest.mark.slow
def test_the_first_of_twelve_long_ranges_does_not_wait_for_the_last():
    seconds = [answer.seconds for answer in answers_of_batch(2, orders(None, last=30_000, jobs=12))]
    assert min(seconds) < 0.35 * max(seconds)
