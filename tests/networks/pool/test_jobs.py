"""Clients: each request has its answer, and jobs outlive connections and the pool."""

from __future__ import annotations

from itertools import pairwise

import msgspec
import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import (
    REPORTS_MAX,
    WORDS_MAX,
    Answer,
    Ask,
    Ended,
    Lease,
    PuzzleForm,
    Refused,
    Report,
    Result,
    Retire,
    Revoke,
    Status,
    Submit,
    Watch,
    Welcome,
    Withdraw,
)
from nonsuch.networks.pool.pool import TOO_FAST
from nonsuch.networks.pool.records import JobGone, JobOpened, JobSnapshot, Life, ShardDone
from nonsuch.networks.pool.server.client_jobs import EXPIRED, SNAPSHOT_RECORDS
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Emit, Persist, Send
from nonsuch.work.presets import liteminer
from nonsuch.work.ranges import RangeSet
from tests.networks.bench import Disk
from tests.networks.pool.table import (
    FORM,
    LIFE,
    PUZZLE,
    TARGET,
    THOROUGH,
    Table,
    hits,
    lowest,
    sends,
    submit,
)

# What is refused.


@pytest.mark.parametrize(
    "wrong",
    [
        submit(5, first=6),
        submit(2**64),
        Submit("job", FORM, 0, 10, bytes(32)),
        Submit("job", msgspec.structs.replace(FORM, nonce="roman"), 0, 10),
        Submit("job", msgspec.structs.replace(FORM, rank_bits=0), 0, 10),
        Submit("job", msgspec.structs.replace(FORM, nonce="big1"), 0, 256),
    ],
    ids=["backwards", "beyond 64 bits", "target 0", "no such nonce", "no rank", "no such field"],
)
def test_an_impossible_job_is_refused_and_its_client_stays(wrong: Submit) -> None:
    table = Table()
    client = table.client()
    for _ in range(1100):
        assert sends(client.says(wrong), Ended)
    assert client.closed is None
    assert table.statistics.jobs == 0
    assert table.persisted[1:] == []


def test_a_client_that_asks_and_asks_is_told_so_often_and_no_more() -> None:
    table = Table()
    client = table.client()
    while client.closed is None:
        client.says(Ask())
    assert len(client.of(Report)) == REPORTS_MAX
    patient = table.client()
    for _ in range(100):
        patient.says(Ask())
        table.passes(table.now + 0.25)
    assert len(patient.of(Report)) == 100


def test_many_submits_at_once_have_an_answer_each_in_their_order() -> None:
    table = Table(PoolSettings(jobs_per_client_max=250))
    client, jobs = table.client(), [f"job {number}" for number in range(300)]
    for job in jobs:
        client.says(submit(1000, job=job))
    welcome = Welcome(1.0, "pool", job_version=2, requests_max=8192)
    status, ended = client.of(Status), client.of(Ended)
    assert client.heard == [welcome, *status, *ended]
    assert [answer.job for answer in (*status, *ended)] == jobs
    assert {answer.reason for answer in ended} == {
        "job limit for one user reached (250); try again later"
    }


@pytest.mark.slow
@pytest.mark.parametrize("wire", ["nonsuch", "liteminer"])
def test_what_a_client_asks_too_fast_is_refused_in_its_place(wire: str) -> None:
    table = Table(PoolSettings(requests_max=WORDS_MAX))
    client, jobs = table.client(wire), [f"job {number}" for number in range(WORDS_MAX + 30)]
    for job in jobs:
        client.says(submit(1000, job=job))
    assert [answer.job for answer in client.heard[1:]] == jobs
    assert client.of(Ended) == [Ended(job, TOO_FAST, "later") for job in jobs[WORDS_MAX:]]
    table.passes(1.0)
    client.says(submit(1000, job=jobs[-1]))
    assert isinstance(client.heard[-1], Status)


@pytest.mark.parametrize(
    ("request_", "answer"),
    [
        (submit(1000), Ended("job", TOO_FAST, "later")),
        (Watch("job"), Ended("job", TOO_FAST, "later")),
        (Withdraw("job"), Ended("job", TOO_FAST, "later")),
        (Ask(), Refused(TOO_FAST)),
    ],
)
def test_every_request_has_a_refusal(request_: object, answer: object) -> None:
    table = Table(PoolSettings(requests_max=WORDS_MAX))
    client, miner = table.client(), table.miner()
    client.says(submit(1000))
    for _ in range(WORDS_MAX - 1):
        client.says(Watch("job"))
    assert client.says(request_) == [Send(client.number, answer)]
    table.finish(miner)
    assert client.answers == [lowest(PUZZLE, 0, 1000)]


def test_a_client_that_does_not_listen_to_refusals_is_let_go() -> None:
    table = Table(PoolSettings(requests_max=WORDS_MAX))
    client = table.client()
    for _ in range(WORDS_MAX + 1000):
        assert client.closed is None
        client.says(submit(1000))
    assert client.closed == TOO_FAST
    assert client.says(submit(1000)) == []


# Clients come back, say things twice, and change their minds.


def test_a_client_leaves_and_comes_back_for_its_answer() -> None:
    table = Table()
    client, miner = table.client(), table.miner()
    client.says(submit(1000))
    client.leaves()
    assert miner.leases  # Its job goes on.
    early = table.client()
    early.says(Watch("job"))
    table.finish(miner)
    late = table.client()
    late.says(Watch("job"))
    answer = lowest(PUZZLE, 0, 1000)
    assert (client.answers, early.answers, late.answers) == ([], [answer], [answer])
    assert isinstance(late.heard[-2], Status)


def test_the_first_leases_of_a_job_do_not_wait_for_the_disk_and_its_client_does() -> None:
    table = Table()
    client, miner = table.client(), table.miner()
    effects = client.says(submit(1000))
    kinds = [type(each.message if isinstance(each, Send) else each) for each in effects]
    assert kinds == [Lease, Persist, Emit, Status]
    # The pool dies before the record is on disk: what the miner has done of the job is nobody's.
    lease, result = miner.lease, miner.result()
    table = Table(records=[Life(1)])
    client, miner = table.client(), table.miner()
    miner.says(result)
    assert (table.statistics.late_results, table.statistics.results) == (1, 0)
    client.says(submit(1000))
    assert miner.lease.lease > lease.lease
    table.finish(miner)
    assert client.answers == [lowest(PUZZLE, 0, 1000)]


def test_a_job_that_is_submitted_twice_is_one_job() -> None:
    table = Table()
    client, again, miner = table.client(), table.client(), table.miner()
    for seat in (client, client, again):
        seat.says(submit(1000))
    assert table.statistics.jobs_accepted == 1
    table.finish(miner)
    again.says(submit(1000))
    answer = lowest(PUZZLE, 0, 1000)
    assert (client.answers, again.answers) == ([answer], [answer, answer])
    assert table.statistics.jobs_accepted == 1


def test_another_job_of_the_same_id_is_refused() -> None:
    table = Table()
    client, other, miner = table.client(), table.client(), table.miner()
    client.says(submit(1000))
    other.says(submit(1001))
    refusal = Ended("job", "another job already has this id", "refused")
    assert other.heard[-1] == refusal
    table.finish(miner)
    other.says(submit(1000, first=1))
    assert other.heard[-1] == refusal
    assert client.answers == [lowest(PUZZLE, 0, 1000)]


def test_a_job_is_withdrawn_and_its_miner_gets_another() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=1000))
    client, watcher, miner = table.client(), table.client(), table.miner()
    client.says(submit(1000, job="unwanted"))
    client.says(submit(500, job="wanted"))
    watcher.says(Watch("unwanted"))
    held = miner.lease
    assert client.says(Withdraw("unwanted")) == [
        Send(miner.number, Revoke(held.lease), at_once=True),
        Send(miner.number, miner.lease, at_once=True),
        Persist("job:unwanted", JobGone("unwanted", expired=False, user="host-1"), replaces=True),
        Send(client.number, Ended("unwanted", "withdrawn", "cancelled")),
        Send(watcher.number, Ended("unwanted", "withdrawn", "cancelled")),
        Emit(facts.JobEnded("unwanted", "withdrawn", address="host-1:1")),
        Send(miner.number, Retire("unwanted"), at_once=True),
    ]
    assert miner.lease.job == "wanted"
    client.says(Watch("unwanted"))
    assert client.heard[-1] == Ended("unwanted", "this job was cancelled", "cancelled")
    table.finish(miner)
    client.says(Withdraw("wanted"))
    assert client.heard[-1] == Ended("wanted", "this job is already done", "done")


def test_a_job_is_withdrawn_while_its_shards_are_audited() -> None:
    table = Table(THOROUGH)
    client, one = table.client(), table.miner()
    client.says(submit(10_000))
    one.works()
    two = table.miner()
    one.works()
    assert table.statistics.jobs_described[0].audits == 2
    client.says(Withdraw("job"))
    assert (one.leases, two.leases) == ({}, {})
    assert table.statistics.audits_waiting == 0
    client.says(submit(700, job="next"))
    table.finish(one, two)
    assert client.answers == [lowest(PUZZLE, 0, 700)]


def test_answers_are_kept_up_to_a_number() -> None:
    table = Table(PoolSettings(finished_max=2))
    client = table.client()
    for job in "abc":
        client.says(submit(0, job=job))
    assert [message.job for message in client.heard if isinstance(message, Answer)] == [*"abc"]
    gone = JobGone("a", expired=True, user="host-1")
    assert table.persisted[-1] == Persist("job:a", gone, replaces=True)
    client.says(Watch("a"))
    assert client.heard[-1] == Ended("a", EXPIRED, "expired")
    client.says(Watch("b"))
    assert client.answers == [0] * 4


def test_an_answer_that_nobody_has_heard_outlives_those_that_were_told() -> None:
    table = Table(PoolSettings(finished_max=3, audit_fraction=0))
    owner, busy, miner = table.client(), table.client(), table.miner()
    owner.says(submit(10, job="left"))
    owner.leaves()
    table.finish(miner)
    for number in range(10):
        busy.says(submit(0, job=f"busy {number}"))
    again = table.client()
    again.says(Watch("left"))
    assert again.answers == [lowest(PUZZLE, 0, 10)]
    for number in range(8, 10):
        again.says(Watch(f"busy {number}"))
    assert again.answers[1:] == [0, 0]
    for number in range(10, 13):
        busy.says(submit(0, job=f"busy {number}"))
    again.says(Watch("busy 10"))
    assert again.heard[-1] == Ended("busy 10", EXPIRED, "expired")
    assert sorted(table.pool.client_jobs.finished.kept) == ["busy 11", "busy 12", "left"]


def test_a_restarted_pool_knows_which_answers_were_fetched_and_which_jobs_are_gone() -> None:
    settings = PoolSettings(finished_max=3, audit_fraction=0)
    table = Table(settings)
    client, miner = table.client(), table.miner()
    client.says(submit(0, job="expired"))
    client.says(submit(10**9, job="cancelled"))
    client.says(Withdraw("cancelled"))
    for job in ("waits", "fetched later"):
        client.says(submit(10, job=job))
    client.leaves()
    table.finish(miner)
    client = table.client()
    client.says(Watch("fetched later"))
    for job in ("fetched", "one more"):
        client.says(submit(0, job=job))

    again = Table(settings, records=table.disk.read())
    client = again.client()
    for number in range(5):
        client.says(submit(0, job=f"{number}"))
    for job in ("expired", "cancelled", "fetched later", "never"):
        client.says(Watch(job))
    causes = [ended.cause for ended in client.of(Ended)]
    assert causes == ["expired", "cancelled", "expired", "unknown"]
    client.says(Watch("waits"))
    assert client.answers[-1] == lowest(PUZZLE, 0, 10)

    client.says(submit(0, job="cancelled"))
    assert client.heard[-1] == Answer("cancelled", 0, 1, 0.0), "its id can be used again"


def test_long_texts_and_ids_that_are_gone_have_bounds(monkeypatch) -> None:
    monkeypatch.setattr("nonsuch.networks.pool.server.finished_jobs.ANSWERS_BYTES_MAX", 10)
    monkeypatch.setattr("nonsuch.networks.pool.server.finished_jobs.GONE_MAX", 2)
    table = Table(PoolSettings(jobs_max=3))
    client = table.client()
    for number in range(9):
        client.says(submit(0, job=f"{number}"))
    assert table.statistics.answers_kept == 3, "as many answers as jobs, whatever their size"
    assert [record.job for record in table.disk.read() if isinstance(record, JobGone)] == ["4", "5"]


@pytest.mark.parametrize("kept", [0, 1])
def test_a_pool_that_keeps_hardly_an_answer(kept: int) -> None:
    table = Table(PoolSettings(finished_max=kept))
    client = table.client()
    for job in "abc":
        client.says(submit(0, job=job))
    assert client.answers == [0, 0, 0]
    assert table.statistics.answers_kept == kept


def test_a_pool_that_is_full() -> None:
    table = Table(PoolSettings(jobs_max=2))
    client = table.client()
    for job in "abc":
        client.says(submit(1000, job=job))
    assert client.heard[-1] == Ended("c", "job limit reached (2); try again later", "later")
    client.says(Withdraw("a"))
    client.says(submit(1000, job="c"))
    assert isinstance(client.heard[-1], Status)


def test_a_client_that_wants_too_much() -> None:
    table = Table(PoolSettings(jobs_per_client_max=2, audit_fraction=0))
    client, other, miner = table.client(), table.client(), table.miner()
    for job in "abc":
        client.says(submit(100, job=job))
    assert client.heard[-1] == Ended(
        "c", "job limit for one user reached (2); try again later", "later"
    )
    other.says(submit(100, job="c"))
    assert isinstance(other.heard[-1], Status)
    table.finish(miner)
    client.says(submit(200, job="d"))
    assert isinstance(client.heard[-1], Status)


# Connections end, and so do lives of the pool.


def test_a_snapshot_takes_the_place_of_many_records_but_for_what_is_audited() -> None:
    opened = JobOpened("job", PuzzleForm.of(PUZZLE), 0, 20_000, None)
    before = [ShardDone("job", nonce, 1, None) for nonce in range(SNAPSHOT_RECORDS - 100)]
    often = PoolSettings(shard_nonces=1, audit_fraction=0.1)
    table = Table(often, records=[opened, *before])
    one, _ = table.miner(), table.miner("one that could audit, and never comes to an end")
    while not isinstance(table.persisted[-1].record, JobSnapshot):
        one.works()
    last = table.persisted.pop()
    assert last.replaces
    assert isinstance(last.record, JobSnapshot)
    kept = RangeSet(range(start, start + count) for start, count in last.record.done)
    new = [each.record for each in table.persisted if isinstance(each.record, ShardDone)]
    shards = RangeSet(range(each.start, each.start + each.count) for each in [*before, *new])
    assert all(kept.covers(part.start, part.stop) for part in shards)
    assert kept.total == shards.total + 1, "the last one came with the snapshot itself"
    assert table.statistics.audits_waiting, "at no time was everything audited"


def test_a_liteminer_client_takes_its_job_along() -> None:
    table = Table()
    client, watcher, miner = table.client("liteminer"), table.client(), table.miner()
    client.says(submit(1000, puzzle=liteminer(b"x")))
    watcher.says(Watch("job"))
    client.leaves()
    reason = "its client disconnected and cannot come back for the answer"
    assert watcher.heard[-1] == Ended("job", reason, "cancelled")
    assert miner.leases == {}
    assert table.statistics.jobs == 0


def test_a_pool_begins_again_where_it_stopped() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=500))
    disk = Disk()
    client, miner = table.client(), table.miner()
    client.says(submit(2000))
    miner.works()
    miner.works()
    number = miner.lease.lease
    for effect in table.persisted:
        disk.commit(effect)
    life = Table(PoolSettings(audit_fraction=0, shard_nonces=500), records=disk.read(), begin=9.0)
    assert life.told(facts.Restored) == [facts.Restored(1, 0, 4)]
    again, other = life.client(), life.miner()
    again.says(Watch("job"))
    assert other.ranges[0] == (1000, 1500)
    assert other.lease.lease > number + LIFE / 2
    # A result of the life before is late, not impossible.
    other.says(Result(number, 1500, ()))
    assert other.closed is None
    assert life.statistics.late_results == 1
    life.finish(other)
    assert again.answers == [lowest(PUZZLE, 0, 2000)]


def test_a_proof_outlives_the_pool_and_ends_the_search_behind_it() -> None:
    settings = PoolSettings(audit_fraction=0, shard_nonces=100)
    found = hits(PUZZLE, TARGET, 0, 9999)
    proof = next(after for before, after in pairwise(found) if after - before > 200)
    table = Table(settings)
    client, _, late = table.client(), table.miner(), table.miner()
    client.says(submit(proof + 5000, first=proof - 150, target=TARGET))
    late.works()
    disk = Disk()
    for effect in table.persisted:
        disk.commit(effect)
    life = Table(settings, records=disk.read())
    again, miner = life.client(), life.miner()
    again.says(Watch("job"))
    assert miner.ranges == [(proof - 150, proof - 50)]
    miner.works()
    assert again.answers == [proof]


def test_an_answer_outlives_the_pool() -> None:
    table = Table()
    client, miner = table.client(), table.miner()
    client.says(submit(300))
    table.finish(miner)
    disk = Disk()
    for effect in table.persisted:
        disk.commit(effect)
    again = Table(records=disk.read()).client()
    again.says(submit(300))
    assert again.answers == [lowest(PUZZLE, 0, 300)]


def test_a_pool_begins_again_with_less_room_for_answers() -> None:
    table = Table()
    client = table.client()
    for number in range(10):
        client.says(submit(0, job=str(number)))
    disk = Disk()
    for effect in table.persisted:
        disk.commit(effect)
    assert Table(PoolSettings(finished_max=3), records=disk.read()).statistics.answers_kept == 3


def test_a_liteminer_clients_job_ends_with_the_pool() -> None:
    table = Table()
    table.client("liteminer").says(submit(10**9, puzzle=liteminer(b"x")))
    disk = Disk()
    for effect in table.persisted:
        disk.commit(effect)
    assert Table(records=disk.read()).statistics.jobs == 0
