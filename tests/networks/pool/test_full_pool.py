"""A pool at its limits: it slows down, keeps its guarantees, and one user costs no other."""

from __future__ import annotations

from dataclasses import replace

import msgspec
import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import (
    PROOFS_MAX,
    Answer,
    Capacity,
    Ended,
    Express,
    Hello,
    Schedule,
    Status,
    Watch,
    Withdraw,
)
from nonsuch.networks.pool.records import JobGone, decode_record
from nonsuch.networks.pool.server import finished_jobs
from nonsuch.networks.pool.server.audit_queue import AHEAD_MAX
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.work.nonce import Hex
from nonsuch.work.target import Target
from tests.networks.pool.table import (
    PUZZLE,
    THOROUGH,
    Table,
    blind_table,
    cheats,
    lies_as,
    lowest,
    submit,
)
from tests.networks.pool.test_fairness import ENDLESS
from tests.networks.pool.test_sharing import pool_of
from tests.networks.pool.users import User

FEW_AUDITS = msgspec.structs.replace(THOROUGH, audits_max=3)
LONG = replace(PUZZLE, prefix=b"x" * 1000)


def peer(table, role, person="", **hello):
    seat = table.connects()
    seat.says(Hello(role, person=person, **hello))
    return seat


# Audits.


@pytest.mark.parametrize("takes_express", [False, True])
def test_a_fast_cheat_waits_for_the_audits_and_spoils_no_answer(takes_express):
    table, best = Table(FEW_AUDITS), lowest(PUZZLE, 0, 400)
    client = table.client()
    cheat = peer(table, "miner", name="cheat", takes_express=takes_express, rate=1e6)
    for number in range(20):
        client.says(submit(400, job=f"{number}", priority=min(number, 1)))
    while cheat.leases:
        table.passes(table.now + 0.5)
        cheat.works()
        if table.statistics.results == 3:
            cheat.lies = lambda result: msgspec.structs.replace(
                result, nonces=tuple(nonce for nonce in result.nonces if nonce != best)
            )
    assert bool(cheat.of(Express)) == takes_express
    assert (client.answers, table.statistics.results) == ([], table.statistics.audits_waiting)
    assert table.statistics.results < 3 + 4, "the limit, the pool's own audit, and three leases"
    table.finish(cheat, seconds=5)
    table.finish(table.miner("honest"))
    assert (cheats(table), client.answers) == (["cheat"], [best] * 20)


def test_a_lone_miner_goes_on_as_fast_as_the_pool_audits_it():
    table = Table(FEW_AUDITS)
    client, miner = table.client(), table.miner()
    client.says(submit(10_000))
    table.finish(miner)
    assert (client.answers, table.statistics.audits_passed) == ([lowest(PUZZLE, 0, 10_000)], 20)


def test_a_result_without_shares_gets_its_audit_although_the_queue_is_full():
    table = Table(msgspec.structs.replace(FEW_AUDITS, audits_max=1))
    client, sleeper = table.client(), table.miner("sleeper")
    sleeper.says(Capacity(4))
    client.says(submit(2000))
    for _ in range(3):
        sleeper.works()
    sleeper.lies = lies_as("sleeps")
    sleeper.works()
    assert table.statistics.audits_waiting == 4
    table.finish(table.miner("honest"))
    assert (cheats(table), client.answers) == (["sleeper"], [lowest(PUZZLE, 0, 2000)])


@pytest.mark.parametrize(("waiting", "gets_shard"), [(5, True), (12, False)])
def test_an_auditor_takes_shards_in_turn_until_twice_as_many_audits_wait(waiting, gets_shard):
    table = Table(FEW_AUDITS)
    fast = table.miner("fast")
    fast.says(Capacity(waiting))
    table.client().says(submit(10**6))
    results = [fast.result(lease) for lease in fast.leases.values()]
    fast.says(Capacity(0))
    for result in results:
        fast.says(result)
    auditor = table.miner("auditor")
    auditor.says(Capacity(2))
    assert [start >= 500 * waiting for start, _ in auditor.ranges] == [False, gets_shard]


def test_an_urgent_job_and_another_user_wait_for_few_audits_of_a_batch():
    table = Table(THOROUGH)
    anna, ben, miner = peer(table, "client", "anna"), peer(table, "client", "ben"), table.miner()
    anna.says(submit(ENDLESS, job="batch"))
    for _ in range(100):
        if miner.leases:
            miner.works()
    anna.says(submit(400, job="urgent", priority=1))
    ben.says(submit(400, job="of ben"))
    while not (anna.answers and ben.answers):
        table.searches_itself()
        while miner.leases:
            miner.works()
    assert table.statistics.audits_passed < 3 * AHEAD_MAX


@pytest.mark.parametrize("slots", [1, 30])
def test_a_miner_that_is_ahead_of_its_audits_serves_another_user_after_one_audit(slots):
    table = Table(THOROUGH)
    anna, ben, miner = peer(table, "client", "anna"), peer(table, "client", "ben"), table.miner()
    miner.says(Capacity(slots))
    anna.says(submit(ENDLESS, job="batch"))
    while miner.leases:
        miner.works()
    ben.says(submit(400, job="of ben"))
    table.searches_itself()
    assert [lease.job for lease in miner.leases.values()] == ["of ben"]


@pytest.mark.slow
@pytest.mark.usefixtures("unchecked")
def test_a_lone_cluster_gets_the_random_audits_that_the_pool_has_time_for():
    network = pool_of(1, settings=PoolSettings(audit_fraction=0.1))
    network.world.set_workers("miner-0", [25.0] * 50)
    network.world.set_hash_rate("pool", 25)
    assert network.answers(network.submits("job", 25_000), 30), "20 s for the cluster alone"
    assert network.statistics.audits_passed >= 5


def test_a_miner_that_connects_again_does_not_audit_itself():
    table = Table(THOROUGH)
    client, miner = table.client(), peer(table, "miner", life=7)
    miner.says(Capacity(4))
    client.says(submit(2000))
    for _ in range(4):
        miner.works()
    again = peer(table, "miner", life=7)
    for _ in range(4):
        assert not again.leases
        table.searches_itself()
    assert client.answers == [lowest(PUZZLE, 0, 2000)]


def test_all_shards_of_a_liteminer_are_audited_if_all_others_are():
    table, client, blind, puzzle = blind_table(PoolSettings(audit_fraction=1, shard_nonces=500))
    table.finish(blind)

    assert (client.answers, table.statistics.audits_passed) == ([lowest(puzzle, 0, 3000)], 6)


@pytest.mark.parametrize(
    "change", [{"highest": True}, {"backwards": True}, {"nonce": Hex(8)}, {"hash": "md5"}]
)
def test_an_audit_does_not_wait_for_a_miner_that_cannot_do_it(change):
    table = Table(THOROUGH)
    peer(table, "miner", name="earlier", puzzle_version=1)
    miner = peer(table, "miner", name="new", puzzle_version=6)
    table.client().says(submit(400, puzzle=replace(PUZZLE, **change)))
    miner.works()
    assert len(table.searches) == 1


# Answers and ids.


def finishes(seat, job, **more):
    """A job of one nonce needs no miner."""
    seat.says(msgspec.structs.replace(submit(0, job=job, **more), detached=True))


def kept(table):
    return sorted(table.pool.client_jobs.finished.kept)


def test_an_answer_counts_with_the_proofs_that_it_has():
    table = Table(PoolSettings(jobs_max=2, job_bytes_max=2_000_000))
    anna = peer(table, "client", "anna")
    for number in range(9):
        finishes(anna, f"{number}", target=Target.from_zero_bits(60), count=PROOFS_MAX)
    assert len(kept(table)) == 9


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize(
    ("limits", "puzzle", "left"),
    [
        ({"finished_max": 5}, PUZZLE, ["anna 7", "anna 8", "ben 0", "ben 1", "cleo"]),
        ({"jobs_max": 1, "job_bytes_max": 1500}, LONG, ["anna 8", "ben 0", "ben 1", "cleo"]),
    ],
    ids=["number", "bytes"],
)
def test_unread_answers_of_the_largest_holder_expire_first(limits, puzzle, left, restarts):
    table = Table(PoolSettings() if restarts else PoolSettings(**limits))
    anna, ben, cleo = (peer(table, "client", name) for name in ("anna", "ben", "cleo"))
    finishes(cleo, "cleo")
    for number in range(2):
        finishes(ben, f"ben {number}")
    for number in range(9):
        finishes(anna, f"anna {number}", puzzle=puzzle)
    if restarts:
        table = Table(PoolSettings(**limits), records=table.disk.read())
    assert kept(table) == left


@pytest.mark.parametrize("detached", [False, True])
@pytest.mark.parametrize("limit", ["number", "bytes"])
def test_an_answer_that_was_only_sent_outlives_a_batch_of_another_user(
    limit, detached, monkeypatch
):
    """Ben's program may have kept only the job's id."""
    monkeypatch.setattr(finished_jobs, "ANSWERS_BYTES_MAX", 3000)
    table = Table(PoolSettings(finished_max=40) if limit == "number" else PoolSettings(jobs_max=2))
    anna, ben = peer(table, "client", "anna"), peer(table, "client", "ben")
    ben.says(submit(0, job="before"))
    for number in range(50):
        job = submit(0, job=f"{number}", puzzle=LONG)
        anna.says(msgspec.structs.replace(job, detached=detached))
    ben.says(submit(0, job="later"))
    assert kept(table)[-2:] == ["before", "later"]


def test_fetched_answers_of_many_users_make_room_for_the_unread_ones_of_a_batch():
    table = Table(PoolSettings(finished_max=40))
    for number in range(40):
        peer(table, "client", f"user {number}").says(submit(0, job=f"read {number}"))
    anna = peer(table, "client", "anna")
    for number in range(50):
        finishes(anna, f"{number}")
    assert kept(table) == [*map(str, range(12, 50)), "read 38", "read 39"]


@pytest.mark.parametrize("kind", ["expired", "cancelled", "never submitted"])
def test_a_cancelled_job_stays_cancelled_beside_a_batch_of_another_user(kind, monkeypatch):
    monkeypatch.setattr(finished_jobs, "GONE_MAX", 4)
    table = Table(PoolSettings(finished_max=0))
    ben = peer(table, "client", "ben")
    ben.says(submit(ENDLESS))
    ben.says(Withdraw("job"))
    table = Table(PoolSettings(finished_max=0), records=table.disk.read())
    anna, ben = peer(table, "client", "anna"), peer(table, "client", "ben")
    for job in "abcdefgh":
        if kind != "never submitted":
            anna.says(submit(0 if kind == "expired" else ENDLESS, job=job))
        anna.says(Withdraw(job, final=True))
    ben.says(msgspec.structs.replace(submit(ENDLESS), again=True))
    assert [ended.cause for ended in ben.of(Ended)] == ["cancelled"]
    assert [*table.pool.client_jobs.finished.gone] == ["job", "f", "g", "h"]


def test_the_ids_of_earlier_releases_have_no_user():
    record = decode_record(msgspec.msgpack.encode([7, "job", True]))
    client = Table(records=[record]).client()
    client.says(Watch("job"))
    assert (record, client.heard[-1].cause) == (JobGone("job", True, ""), "expired")


# The reserve.


def accepted(seat, name, count=1, **more):
    """How many of these endless jobs the pool takes."""
    before = len(seat.of(Status))
    for number in range(count):
        seat.says(submit(ENDLESS, job=f"{name} {number}", **more))
    return len(seat.of(Status)) - before


@pytest.fixture
def unchecked(monkeypatch):
    monkeypatch.setattr("nonsuch.networks.pool.pool.Pool.check_invariants", lambda _: None)


@pytest.mark.usefixtures("unchecked")
@pytest.mark.parametrize(
    "limits", [{"jobs_per_client_max": 320}, {"job_bytes_max": 4 * 320_000}], ids=["jobs", "bytes"]
)
def test_each_batch_leaves_room_for_a_more_urgent_one_and_the_reserve_has_an_end(limits):
    table = Table(PoolSettings(**limits))
    first, second = peer(table, "client", "anna"), peer(table, "client", "anna")
    assert accepted(first, "batch", 340, puzzle=LONG) == 320
    assert accepted(first, "low", puzzle=LONG, priority=-1) == 0
    assert accepted(second, "second", 20, puzzle=LONG) == 4, "a half of the first half"
    counts = [accepted(first, f"{n}", 20, puzzle=LONG, priority=n) for n in range(1, 7)]
    assert counts == [4, 2, 1, 1, 0, 0]
    assert accepted(peer(table, "client", "anna"), "last", 9, puzzle=LONG, priority=9) == 2


@pytest.mark.usefixtures("unchecked")
def test_a_loop_of_commands_leaves_room_for_a_higher_priority():
    table = Table(PoolSettings(jobs_per_client_max=80))
    commands = (peer(table, "client", "anna") for _ in range(100))
    assert sum(accepted(seat, f"{seat.number}") for seat in commands) == 82
    assert accepted(peer(table, "client", "anna"), "urgent", priority=1) == 1


@pytest.mark.usefixtures("unchecked")
def test_paused_jobs_do_not_count_against_the_reserve():
    table = Table(PoolSettings(jobs_per_client_max=40))
    anna = peer(table, "client", "anna")
    assert accepted(anna, "batch", 41) == 40
    for number in range(40):
        anna.says(Schedule(f"batch {number}", paused=True))
    assert accepted(anna, "next") == 1


@pytest.mark.usefixtures("unchecked")
@pytest.mark.parametrize("change", ["paused", "lowered", "rising"])
def test_a_batch_whose_jobs_all_seem_urgent_leaves_room(change):
    table = Table(PoolSettings(jobs_per_client_max=160))
    anna = peer(table, "client", "anna")
    for number in range(180):
        accepted(anna, f"{number}", priority=number - 200 if change == "rising" else 0)
        if change != "rising":
            anna.says(Schedule(f"{number} 0", change == "paused", -(change == "lowered")))
    assert accepted(peer(table, "client", "anna"), "command", priority=5) == 1
    assert change == "rising" or accepted(anna, "urgent", priority=5) == 1


def test_a_pool_for_twenty_jobs_has_a_reserve_too():
    table = Table(PoolSettings(jobs_max=20))
    anna = peer(table, "client", "anna")
    assert accepted(anna, "batch", 20) == 18
    assert accepted(peer(table, "client", "anna"), "command", 2) == 1
    assert accepted(anna, "urgent", 2, priority=1) == 1


@pytest.mark.usefixtures("unchecked")
def test_batches_of_several_users_leave_room_within_the_limit_of_the_pool():
    table = Table(PoolSettings(jobs_max=200, jobs_per_client_max=50))
    users = [peer(table, "client", f"user {number}") for number in range(4)]
    assert [accepted(seat, f"{seat.number}", 60) for seat in users] == [50, 50, 50, 40]
    assert accepted(users[0], "urgent", priority=1) == 1
    newcomers = (peer(table, "client", f"newcomer {number}") for number in range(20))
    assert sum(accepted(seat, f"{seat.number}") for seat in newcomers) == 9
    assert table.statistics.jobs == 200


@pytest.mark.usefixtures("unchecked")
@pytest.mark.parametrize("way", ["priority", "raised", "connection"])
def test_an_urgent_job_passes_the_batch_of_its_user_at_once(way):
    network = pool_of(1, settings=PoolSettings(jobs_per_client_max=40))
    anna = user = User(network, "anna")
    for number in range(60):
        anna.submits(f"long {number}")
    network.runs(10)
    refusals = len(refused(network))
    if way == "connection":
        user = User(network, "command", person="anna")
    user.submits("urgent", 100, priority=int(way == "priority"))
    if way == "raised":
        user.asks(Schedule("urgent", priority=1))
    network.runs(0.01)
    assert "urgent" in user.status
    assert isinstance(user.waits_for("urgent", seconds=5)[0], Answer)
    assert len(refused(network)) - refusals <= 5


def refused(network):
    return [fact for _, _, fact in network.world.facts if isinstance(fact, facts.PoolRefused)]


@pytest.mark.usefixtures("unchecked")
def test_a_job_whose_priority_falls_loses_its_position_in_the_line():
    network = pool_of(1, settings=PoolSettings(jobs_per_client_max=1))
    anna = User(network, "anna")
    for job, priority in {"first": 9, "falls": 5, "plain": 0}.items():
        anna.submits(job, 1000, priority=priority)
    network.runs(0.5)
    anna.asks(Schedule("falls", priority=-1))
    anna.waits_for("falls")
    assert list(anna.ends) == ["first", "plain", "falls"]
