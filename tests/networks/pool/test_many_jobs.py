"""With thousands of open jobs, a round and a lease cost the pool no more than with hundreds."""

from __future__ import annotations

from collections import Counter

import pytest

from nonsuch.networks.pool.messages import PUZZLE_VERSION, Beat, Decline, Hello, Lease
from nonsuch.networks.pool.miner import PUZZLES_MAX
from nonsuch.networks.pool.server import job_lifecycle, miner_record
from nonsuch.networks.pool.server.client_jobs import ClientJob
from nonsuch.networks.pool.server.miner_record import MinerRecord
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.target import Target
from tests.networks.pool.table import PUZZLE, Table, hits, submit

SMALL_SHARDS = PoolSettings(audit_fraction=0, shard_nonces=10)
SHA3 = Puzzle(b"many jobs ", hash="sha3_256")


def test_a_round_visits_the_jobs_with_leases_and_some_others_in_turn(monkeypatch):
    visits = Counter()
    monkeypatch.setattr(job_lifecycle, "WAITING_A_ROUND", 5)
    monkeypatch.setattr(ClientJob, "report_progress", lambda job: visits.update([job.id]))
    table = Table()
    client, miner = table.client(), table.miner()
    for number in range(20):
        client.says(submit(10**9, job=str(number)))
    table.waits(2.1)
    assert visits == {str(number): 1 for number in range(20)} | {miner.lease.job: 4}
    miner.leaves()
    table.waits(0.5)
    visits.clear()
    table.waits(2.0)
    assert visits == {str(number): 1 for number in range(20)}


@pytest.mark.parametrize("version", [1, PUZZLE_VERSION])
@pytest.mark.parametrize("priority_step", [0, 1])
def test_jobs_that_a_miner_cannot_search_are_not_looked_at_again(
    monkeypatch, version, priority_step
):
    looks, can_search = [], MinerRecord.can_search
    monkeypatch.setattr(MinerRecord, "can_search", lambda *at: looks.append(at) or can_search(*at))
    table = Table(SMALL_SHARDS)
    client, miner = table.client(), table.connects()
    miner.says(Hello("miner", puzzle_version=version))
    for number in range(40):
        client.says(submit(99, job=str(number), puzzle=SHA3, priority=priority_step * number))
        if miner.leases:
            miner.says(Decline(miner.lease.job, "function"))
    assert len(looks) < 4 * 40
    client.says(submit(9))
    miner.works()
    assert client.answers
    assert not miner.leases
    miner.says(Beat(reconsidered=1))
    assert bool(miner.leases) == (version == PUZZLE_VERSION)


def test_a_miner_gets_a_puzzle_again_that_it_may_have_forgotten(monkeypatch):
    assert miner_record.JOBS_KEPT_MAX < PUZZLES_MAX
    monkeypatch.setattr(miner_record, "JOBS_KEPT_MAX", 3)
    table = Table(SMALL_SHARDS)
    client, miner = table.client(), table.miner()
    for number in range(8):
        client.says(submit(10 ** (6 + number), job=str(number)))
    for _ in range(80):
        miner.works()
    sent = []
    for lease in miner.of(Lease):
        sent += [lease.job] if lease.puzzle else []
        assert lease.job in sent[-3:]
    assert len(set(sent)) == 8


def test_results_that_arrive_in_groups_keep_the_rate_and_the_stack_of_their_miner():
    table, target, job_seconds = Table(), Target.from_work(64), 0.005
    table.checks = False
    rate = (hits(PUZZLE, target, 0, 511)[0] + 1) / job_seconds
    client, miner = table.client(), table.connects()
    miner.says(Hello("miner", rate=rate, leases_max=64))
    for number in range(200):
        client.says(submit(10**9, job=str(number), target=target))
    for _ in range(12):
        group = list(miner.leases.values())[:10]
        table.waits(len(group) * job_seconds)
        for lease in group:
            table.waits(1e-5)
            miner.works(lease)
    assert table.statistics.rate == pytest.approx(rate, rel=0.3)
    assert len(miner.leases) >= 20
