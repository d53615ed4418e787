"""The journal of a pool: what it writes, and what a restart makes of that."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from nonsuch import Hex, Puzzle
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import COUNT_MAX, Answer, PuzzleForm, Status, Submit, Watch
from nonsuch.networks.pool.records import (
    JobClosed,
    JobGone,
    JobOpened,
    JobScheduled,
    JobSnapshot,
    Life,
    Replay,
    ShardDone,
    ShardVoided,
    decode_record,
    encode_record,
)
from nonsuch.networks.pool.server import client_jobs
from tests.networks.pool.table import (
    FORM,
    PUZZLE,
    THOROUGH,
    TRUSTING,
    Table,
    lies_as,
    lowest,
    submit,
)
from tests.networks.pool.test_origin import up_to_date

OPENED = JobOpened("job", FORM, 10, 99, None)
PAUSED = JobScheduled("job", paused=True, priority=3)
SMALL = replace(TRUSTING, shard_nonces=100)


def restarted(table):
    records = [decode_record(encode_record(record)) for record in table.disk.read()]
    return Table(SMALL, records=records)


@pytest.mark.parametrize("records_max", [1, 2, 3, 4, 5, 6, 100])
def test_the_shards_of_a_caught_cheater_are_not_done_after_a_restart(records_max, monkeypatch):
    """A snapshot replaces the records before it is caught, meanwhile, or never."""
    monkeypatch.setattr(client_jobs, "SNAPSHOT_RECORDS", records_max)
    monkeypatch.setattr(client_jobs, "SNAPSHOT_FACTOR", 0)
    table, best = Table(SMALL), lowest(PUZZLE, 0, 2000)
    first = best - 50
    client, cheat, honest = table.client(), table.miner("cheat"), table.miner("honest")
    client.says(submit(first + 400, first=first))
    cheat.lies = lambda result: replace(result, nonces=tuple(sorted({*result.nonces} - {best})))
    for miner in (cheat, cheat, honest):
        miner.works()
    assert restarted(table).told(facts.JobContinued)[0].done == ((first, first + 300),)
    cheat.lies = lies_as("invents")
    cheat.works()

    again = restarted(table)
    assert again.told(facts.JobContinued)[0].done == ((first + 100, first + 200),)
    client = again.client()
    client.says(Watch("job"))
    again.finish(again.miner())
    assert client.answers == [best]


def test_a_snapshot_leaves_out_the_open_audits_of_its_own_job_only(monkeypatch):
    monkeypatch.setattr(client_jobs, "SNAPSHOT_RECORDS", 1)
    monkeypatch.setattr(client_jobs, "SNAPSHOT_FACTOR", 0)
    table = Table(replace(THOROUGH, shard_nonces=100))
    client, miner = table.client(), table.miner()
    for job in "ab":
        client.says(submit(300, job=job))
    while miner.leases:
        miner.works()
    table.searches_itself()
    continued = restarted(table).told(facts.JobContinued)
    assert {fact.job: fact.done for fact in continued} == {"a": ((0, 100),), "b": ()}


def test_the_record_of_a_shard_has_its_best_nonce_and_the_age_of_its_job():
    table = Table(SMALL, begin=50.0)
    client, miner = table.client(), table.miner()
    client.says(submit(400, first=10))
    table.now += 1.257
    miner.works()
    assert table.disk.read()[-1] == ShardDone("job", 10, 100, lowest(PUZZLE, 10, 109), b"", 1.25)


def test_each_record_of_an_open_job_changes_what_is_replayed():
    records, first, second = [], {12: b"a", 13: b"b"}, {12: b"a", 13: b"b", 41: b"c"}
    snapshot = JobSnapshot(OPENED, ((20, 5), (30, 1)), 12, b"a", 9.0, ((13, b"b"),), PAUSED)
    for record, *expected in [
        (OPENED, [], {}, 0.0, None, 0),
        (ShardDone("job", 10, 30, 12, b"a", 1.5, ((13, b"b"),)), [(10, 40)], first, 1.5, None, 1),
        (ShardDone("job", 40, 10, 41, b"c", 2.5), [(10, 50)], second, 2.5, None, 2),
        (ShardVoided("job", 20, 10), [(10, 20), (30, 50)], second, 2.5, None, 3),
        (ShardDone("job", 20, 10, None, b"", 3.0), [(10, 50)], second, 3.0, None, 4),
        (PAUSED, [(10, 50)], second, 3.0, PAUSED, 5),
        (snapshot, [(20, 25), (30, 31)], first, 9.0, PAUSED, 0),
        (ShardVoided("job", 20, 5), [(30, 31)], first, 9.0, PAUSED, 1),
        (JobSnapshot(OPENED, (), None), [], {}, 0.0, None, 0),
    ]:
        records.append(record)
        job = Replay(records).open["job"]
        done = [(part.start, part.stop) for part in job.done]
        assert [done, job.nonces, job.seconds, job.scheduled, job.records] == expected, record
        assert job.opened == OPENED


def test_only_an_open_job_takes_records():
    closed, gone = JobClosed(OPENED, 12, 90, 1.0), JobGone("job", expired=False)
    strays = ShardDone("job", 10, 5, None), ShardVoided("job", 10, 5), PAUSED
    for records, *expected in [
        ((), 0, [], {}, {}),
        ((Life(7), *strays), 7, [], {}, {}),
        ((OPENED, closed, *strays), 0, [], {"job": closed}, {}),
        ((gone,), 0, [], {}, {"job": gone}),
        ((gone, OPENED), 0, ["job"], {}, {}),
    ]:
        replay = Replay(records)
        assert [replay.life, [*replay.open], replay.closed, replay.gone] == expected, records
        assert replay.count == len(records)


def test_a_closed_job_gives_its_question_its_answer_and_its_last_report():
    form, target = PuzzleForm.of(Puzzle(b"x", Hex(4))), bytes(range(32))
    opened = JobOpened("job", form, 10, 99, target, True, "secret", "ada", count=5, priority=2)
    assert (opened.user, replace(opened, person="").user) == ("secret", "ada")
    assert opened.question == Submit("job", form, 10, 99, target, 5)
    closed = JobClosed(opened, 26, 70, 1.5, (30, 40))
    assert closed.answer == Answer("job", 26, 70, 1.5, (30, 40))
    status = Status("job", 90, 90, 0.0, 0, 1.5, 26, characters="001a", count=5, found=3)
    assert closed.status == status
    assert replace(closed, nonce=None, more=()).status.found == 0
    for change, effect in [
        ({"target": None}, {"found": 0}),
        ({"first": 0, "last": COUNT_MAX}, {"done": COUNT_MAX, "total": COUNT_MAX}),
        ({"puzzle": replace(form, nonce="of a later release")}, {"characters": ""}),
    ]:
        assert replace(closed, opened=replace(opened, **change)).status == replace(status, **effect)


def test_a_job_without_any_share_begins_again_at_once_also_on_disk():
    table = Table(replace(TRUSTING, shard_nonces=4))
    client, sleepers = table.client(), [up_to_date(table, f"{number}") for number in range(9)]
    client.says(submit(45, first=10, puzzle=Puzzle(hash="scrypt:n=2")))
    for sleeper in sleepers:
        sleeper.lies = lies_as("sleeps")
        sleeper.works()
    assert (table.disk.read()[-1], client.answers) == (ShardVoided("job", 10, 36), [])
    table.passes(table.now)
    assert table.statistics.leases == 9
