"""What a pool reports when it has a dashboard, and that it reports nothing more without one."""

from __future__ import annotations

import msgspec
import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import target_bytes
from nonsuch.networks.pool.server import lease_reports as watched
from nonsuch.node import LOCAL, Received, Search
from nonsuch.work.goals import Lowest
from nonsuch.work.target import Target
from tests.networks.bench import Disk
from tests.networks.pool.table import PUZZLE, TRUSTING, RelayTable, Seat, Table, hits, submit

WATCHED = msgspec.structs.replace(TRUSTING, watched=True, shard_nonces=400)
NEW = (facts.ShardLeased, facts.ShardSearched, facts.JobContinued)


def reported(table: Table) -> list[object]:
    return [fact for fact in table.facts if isinstance(fact, NEW)]


def test_a_watched_pool_reports_each_lease_and_its_result() -> None:
    table = Table(WATCHED)
    client, miner = table.client(), table.miner("lab")
    client.says(submit(999))
    table.now += 2.0
    miner.works()
    leased, searched, *_ = reported(table)
    assert leased == facts.ShardLeased("lab", "job", 0, 400)
    assert searched == facts.ShardSearched("lab", "job", 0, 400, 2.0, 200.0)


def test_without_a_dashboard_a_result_causes_no_report() -> None:
    table = Table(TRUSTING)
    client, miner = table.client(), table.miner()
    client.says(submit(999))
    table.finish(miner)
    assert reported(table) == []


def test_an_audit_is_no_new_shard() -> None:
    table = Table(msgspec.structs.replace(WATCHED, audit_fraction=1.0))
    client, miner, auditor = table.client(), table.miner("lab"), table.miner("auditor")
    client.says(submit(999))
    table.finish(miner, auditor)
    searched = [fact for fact in table.facts if isinstance(fact, facts.ShardSearched)]
    assert sorted((fact.start, fact.stop) for fact in searched) == [
        (0, 400),
        (400, 800),
        (800, 999),
    ]
    assert table.told(facts.AuditPassed)


@pytest.mark.slow
def test_a_crowd_is_reported_in_part_and_its_job_in_outline(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(watched, "LEASES_AT_ONCE_MAX", 10)
    monkeypatch.setattr(watched, "LEASES_A_SECOND_MAX", 1)
    table = Table(WATCHED)
    client, miners = table.client(), [table.miner() for _ in range(100)]
    client.says(submit(99_999))
    assert len(table.told(facts.ShardLeased)) == 10
    for miner in miners[::2]:
        miner.works()
    table.passes(1.0)
    outline = table.told(facts.JobOutlined)[-1]
    assert isinstance(outline, facts.JobOutlined)
    # Every second shard of 400 nonces is done; a part of this job has 200.
    assert outline.done[:3] == ((0, 400), (800, 1200), (1600, 2000))
    assert outline.nonces == 50 * 400 + 1
    assert outline.leased >= 100 * 400
    table.finish(*miners)
    table.facts.clear()
    table.passes(table.now + 5)
    assert table.facts == []
    client.says(submit(99_999, job="next"))
    table.passes(table.now + 5)
    assert {fact.job for fact in table.told(facts.JobOutlined)} == {"next"}


def test_short_gaps_are_left_out_of_an_outline() -> None:
    done = [range(10), range(12, 20), range(25, 30)]
    assert watched._join_ranges(done, 5) == [(0, 20), (25, 30)]


def test_a_pool_says_what_its_journal_has() -> None:
    table = Table(WATCHED)
    disk = Disk()
    client, miner = table.client(), table.miner()
    client.says(submit(999))
    miner.works()
    for effect in table.persisted:
        disk.commit(effect)
    again = Table(WATCHED, records=disk.read())
    continued = facts.JobContinued(
        "job", 0, 999, "a pool by hand ", "plain", ((0, 400),), owner="host-1"
    )
    best = min(map(PUZZLE.prove, [*range(400), 999]), key=lambda each: each.merit)
    assert again.facts[:2] == [continued, facts.BestImproved("job", best.nonce, best.hexdigest)]
    assert Table(TRUSTING, records=disk.read()).told(facts.JobContinued) == [continued]


def test_each_pool_reports_the_proofs_of_a_job_when_their_number_changes() -> None:
    table = Table(msgspec.structs.replace(TRUSTING, shard_nonces=400))
    client, miner = table.client(), table.miner()
    target = target_bytes(Target.from_zero_digits(1))
    client.says(msgspec.structs.replace(submit(99_999), target=target, count=100))
    client.says(submit(999, job="no target"))
    table.passes(1.2)
    miner.works()
    table.passes(2.4)
    found = len(hits(PUZZLE, Target.from_zero_digits(1), 0, 399))
    assert table.told(facts.ProofsCounted) == [
        facts.ProofsCounted("job", count, 1600.0) for count in (0, found)
    ]


def test_a_watched_relay_reports_its_leases_as_jobs() -> None:
    table = RelayTable(WATCHED)
    table.seats[LOCAL] = Seat(table, LOCAL, "")
    miner = table.miner("lab")
    table.happens(Received(LOCAL, Search(1, PUZZLE, range(5000, 6000), Lowest())))
    table.finish(miner)
    (begun,), (ended,) = table.told(facts.RelayLeased), table.told(facts.RelayReturned)
    assert isinstance(begun, facts.RelayLeased)
    assert (begun.first, begun.last, begun.message) == (5000, 5999, "a pool by hand ")
    assert ended == facts.RelayReturned(begun.job, "")
