"""Miners go, freeze, thaw and lose messages: what becomes of their leases."""

from __future__ import annotations

import random

import pytest

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import (
    WORDS_MAX,
    Beat,
    Capacity,
    Express,
    Hello,
    Lease,
    Revoke,
    Schedule,
    Withdraw,
)
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Emit, Send
from nonsuch.work.presets import liteminer
from nonsuch.work.shares import share_limit
from nonsuch.work.target import Target
from tests.networks.pool.table import (
    FORM,
    HARDLY,
    LIFE,
    PUZZLE,
    Table,
    blind_table,
    lost,
    lowest,
    sends,
    submit,
)

# Miners go, freeze, thaw and lose messages.


def test_a_miner_hangs_up_and_an_idle_one_has_its_shard_at_once() -> None:
    table = Table()
    client, busy, idle = table.client(), table.miner(), table.miner()
    client.says(submit(1000))
    held = busy.lease
    assert idle.leases == {}
    limit = share_limit(1000).bits
    assert busy.leaves("connection reset") == [
        Emit(facts.MinerLeft("miner-2", "connection reset", 1, 1)),
        Emit(facts.LeaseLost("miner-2", "left", "job", 0, 1000)),
        Send(idle.number, Lease(held.lease + 1, "job", 0, 1000, limit, puzzle=FORM), at_once=True),
    ]


def test_a_frozen_miner_loses_its_shard_when_its_lease_is_over_and_not_before() -> None:
    table = Table()
    client, frozen, idle = table.client(), table.miner(), table.miner()
    client.says(submit(1000))
    held = frozen.lease
    for seconds in (1.0, 2.0, 2.5):
        table.passes(seconds)
        frozen.beats()
    table.passes(2.5 + 3.0 - 1e-6)
    assert (frozen.ranges, idle.ranges) == ([(0, 1000)], [])
    effects = table.passes(2.5 + 3.0)
    assert frozen.heard[-1] == Revoke(held.lease)
    assert sends(effects, Lease) == [(idle.number, idle.lease)]
    assert idle.ranges == [(0, 1000)]
    assert lost(table) == [("miner-2", "frozen", 0, 1000)]
    assert frozen.closed is None


def test_silence_is_counted_from_the_lease_on() -> None:
    table = Table()
    client, miner = table.client(), table.miner()
    table.passes(17.0)
    client.says(submit(1000))
    table.passes(19.9)
    assert miner.leases
    table.passes(20.0)
    assert not miner.leases


def test_a_thawed_miner_comes_too_late_and_gets_other_work() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=500))
    client, frozen = table.client(), table.miner()
    client.says(submit(1000))
    late = frozen.lease
    result = frozen.result()
    table.passes(3.0)
    other = table.miner()
    assert other.ranges == [(0, 500)]
    done = table.statistics.jobs_described[0].done
    assert [peer for peer, _ in sends(frozen.says(result), Lease)] == [frozen.number]
    assert frozen.ranges == [(500, 1000)]
    assert table.statistics.jobs_described[0].done == done == 1
    assert table.statistics.late_results == 1
    assert late.lease not in frozen.leases
    table.finish(frozen, other)
    assert client.answers == [lowest(PUZZLE, 0, 1000)]
    assert table.statistics.results == 2


def test_a_thawed_miner_gets_work_for_its_beat() -> None:
    table = Table()
    client, miner = table.client(), table.miner()
    client.says(submit(1000))
    table.passes(4.0)
    assert miner.leases == {}
    miner.beats()
    assert miner.ranges == [(0, 1000)]


def test_a_lease_that_was_lost_on_the_way_is_missed_by_a_beat() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miner = table.client(), table.miner()
    client.says(submit(100_000))
    miner.works()
    held, gone = miner.leases.values()
    for seconds in (1.0, 2.0, 3.0):
        table.passes(seconds)
        miner.says(Beat((held.lease,)))
        assert lost(table) == []  # It may have been on its way when the beat set out.
    table.passes(3.5)
    miner.says(Beat((held.lease,)))
    assert lost(table) == [("miner-2", "missed", gone.start, gone.start + 100)]
    del miner.leases[gone.lease]
    miner.works(held)
    again = next(lease for lease in miner.leases.values() if lease.start == gone.start)
    assert again.puzzle == FORM  # Perhaps it was lost with the lease.


def test_a_miner_that_beats_for_ever_and_never_ends() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=1000))
    client, stuck = table.client(), table.miner(rate=1000.0)
    client.says(submit(1000))
    idle = table.miner()
    for seconds in range(1, 40):
        table.passes(float(seconds))
        stuck.beats()
        idle.beats()
    # The other had a copy, since nobody had shown that he searches, and did no better.
    assert table.statistics.requeues == {"overdue": 2}
    table.finish(idle)
    assert client.answers == [lowest(PUZZLE, 0, 1000)]


# Miners with many slots.


def test_a_lease_that_a_miner_gave_up_is_leased_again_at_once() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miner = table.client(), table.miner()
    miner.says(Capacity(4, 4))
    client.says(submit(399))
    stuck = miner.lease
    for lease in list(miner.leases.values())[1:]:
        miner.works(lease)
    miner.beats()
    table.passes(2.9)
    miner.beats()
    table.passes(5.0)
    del miner.leases[stuck.lease]
    miner.beats()
    assert lost(table) == [("miner-2", "missed", 0, 100)]
    assert miner.ranges == [(0, 100)]
    table.finish(miner)
    assert client.answers == [lowest(PUZZLE, 0, 399)]


@pytest.mark.parametrize("seed", range(12))
def test_miners_that_lose_all_slots_at_any_moment_still_return_their_leases(seed) -> None:
    """A relay or a cluster has 0 slots when its last worker leaves, but results may follow."""
    rng = random.Random(seed)
    table = Table(PoolSettings(audit_fraction=rng.choice([0, 1])), seed=seed)
    miners = [table.miner(rate=rng.choice([0, 1e4, 1e7])) for _ in range(rng.randint(1, 2))]
    client, lasts = table.client(), []
    for _ in range(150):
        miner = rng.choice(miners)
        table.passes(table.now + rng.choice([0, 0.001, 0.2]))
        miner.beats()
        if (chance := rng.random()) < 0.2:
            lasts.append(rng.choice([0, 5, 300]))
            client.says(submit(lasts[-1], job=f"job-{len(lasts)}"))
        elif chance < 0.5:
            miner.says(Capacity(rng.choice([0, 0, 1, 4])))
        elif miner.leases:
            miner.works()
    for miner in miners:
        miner.says(Capacity(1))
    table.finish(*miners)
    assert sorted(client.answers) == sorted(lowest(PUZZLE, 0, last) for last in lasts)
    assert not any(miner.closed for miner in miners)


def test_one_slot_of_a_miner_never_comes_to_an_end() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100, shard_seconds=1.0))
    client, miner = table.client(), table.miner()
    miner.says(Capacity(4))
    client.says(submit(10**6))
    stuck = miner.lease
    while not lost(table):
        table.passes(table.now + 0.25)
        miner.beats()
        miner.works(list(miner.leases.values())[1])
        assert table.now < 20
    # Ten times its length and the grace, by its own age, though results came all the time.
    assert 13 <= table.now <= 17
    assert lost(table) == [("miner-2", "overdue", 0, 100)]
    assert stuck.lease not in miner.leases
    assert len(miner.leases) == 8
    assert miner.closed is None


# Miners without evidence.


def test_a_frozen_blind_miner_is_let_go() -> None:
    table, _, blind, _ = blind_table(HARDLY)
    table.passes(3.0)
    assert blind.closed == "silent for 3 s while it held leases"
    assert table.miner().ranges[0] == (0, 500)


def test_a_blind_miner_comes_to_the_end_of_a_revoked_lease_first() -> None:
    puzzle = liteminer(b"blind")
    table, client, blind, _ = blind_table(PoolSettings(blind_audit_fraction=0, shard_nonces=500))
    held = blind.lease
    late = blind.result()
    client.says(submit(400, puzzle=puzzle, job="next"))
    client.says(Withdraw("job"))
    assert blind.leases == {}  # "next" waits: there is no word for "stop" on its wire.
    assert blind.says(late) == [Send(blind.number, blind.lease, at_once=True)]
    assert blind.lease.job == "next"
    assert blind.lease.lease > held.lease
    table.finish(blind)
    assert client.answers == [lowest(puzzle, 0, 400)]


# Pauses, limits of time, and late results.

SMALL = PoolSettings(audit_fraction=0, blind_audit_fraction=0, shard_nonces=100, watched=True)


def beats_until(table, seconds, *miners) -> None:
    while table.now < seconds:
        table.passes(table.now + 1)
        for miner in miners:
            miner.beats()


def test_a_pause_takes_back_only_the_leases_that_have_not_begun() -> None:
    table = Table(SMALL)
    client, miner = table.client(), table.miner("lab")
    client.says(submit(10_000))
    miner.works()
    client.says(Schedule("job", priority=1))
    assert (miner.ranges, miner.of(Revoke)) == ([(100, 200), (200, 300)], [])
    client.says(Schedule("job", paused=True))
    assert table.told(facts.ShardReleased) == [facts.ShardReleased("lab", "job", 200, 300)]
    miner.works()
    assert miner.ranges == []
    client.says(Schedule("job", paused=False))
    assert miner.ranges == [(200, 300), (300, 400)]


@pytest.mark.parametrize(("rate", "seconds"), [(1000.0, 21), (25.0, 43)])
def test_a_lease_is_overdue_nine_times_its_time_and_the_grace_after_its_deadline(
    rate, seconds
) -> None:
    """Its time is at least a shard time. The pool looks at this miner every two seconds."""
    table = Table(SMALL, begin=100.0)
    client, blind = table.client(), table.miner("blind", rate=rate, wire="liteminer")
    client.says(submit(100, puzzle=liteminer(b"blind")))
    beats_until(table, 100 + seconds + 2, blind)
    assert blind.closed == f"no result for {seconds + 2} s"
    assert lost(table) == [("blind", "overdue", 0, 100)]


def test_an_overdue_miner_loses_all_leases_and_gets_one_until_its_next_result() -> None:
    table = Table(SMALL)
    client, miner = table.client(), table.miner("lab")
    client.says(submit(10_000))
    table.now += 1
    miner.works()
    beats_until(table, 27, miner)
    assert lost(table) == [("lab", "overdue", 100, 200), ("lab", "overdue", 200, 300)]
    assert miner.ranges == [(100, 200)]
    assert table.statistics.rate == pytest.approx(50 / 25, rel=0.1)
    miner.works()
    assert len(miner.leases) == 2


def test_a_miner_on_a_slow_line_may_be_silent_for_two_more_round_trips() -> None:
    table = Table()
    miner = table.pool.miners.by_peer[table.miner().number]
    miner.speed.delay_seconds = 1.5
    assert table.pool.patience_seconds(miner) == 6.0


@pytest.mark.parametrize("is_frozen", [False, True])
def test_each_lease_that_was_taken_back_allows_one_late_result(is_frozen) -> None:
    """Further ones count against the limit on messages."""
    table = Table(SMALL)
    client, seat = table.client(), table.miner()
    seat.says(Capacity(3))
    client.says(submit(300))
    miner, number = table.pool.miners.by_peer[seat.number], max(seat.leases)
    table.passes(3.0 * is_frozen)
    client.says(Withdraw("job"))
    assert [table.pool.ignore_late(miner, number) for _ in range(5)] == [True] * 3 + [False] * 2
    assert table.statistics.late_results == 5


def test_a_busy_miner_takes_one_express_lease_of_a_short_job_after_the_other() -> None:
    table = Table(SMALL)
    client, miner = table.client(), table.connects()
    miner.says(Hello("miner", takes_express=True))
    client.says(submit(10**9, job="long"))
    miner.works()
    client.says(submit(200))
    for start in (0, 100):
        lease = miner.heard[-1]
        assert (type(lease), lease.job, lease.start, lease.count) == (Express, "job", start, 100)
        miner.works(lease)
    assert client.answers == [lowest(PUZZLE, 0, 200)]


def test_results_that_are_due_do_not_count_against_the_limit_on_messages() -> None:
    table = Table(SMALL)
    client, miner = table.client(), table.miner()
    client.says(submit(200))
    assert table.pool.sessions[miner.number].budget.spend(table.now, WORDS_MAX)
    miner.works()
    late = miner.result()
    client.says(Withdraw("job"))
    for errors in (0, 1):
        miner.says(late)
        assert table.statistics.errors == errors


def test_each_copy_is_a_lease_of_its_own_until_the_first_result() -> None:
    table = Table(SMALL)
    client, miners = table.client(), [table.connects() for _ in range(3)]
    client.says(submit(10**9, job="long"))
    for miner in miners:
        miner.says(Hello("miner", takes_express=True))
    client.says(submit(100))
    table.passes(1.0)
    copies = [lease for miner in miners for lease in miner.of(Express)]
    assert sorted(lease.lease for lease in copies) == [LIFE + 4, LIFE + 5, LIFE + 6]
    assert table.statistics.copies == 2
    miners[2].works(copies[2])
    assert [len(miner.of(Revoke)) for miner in miners] == [1, 1, 0]


def test_a_new_shard_and_a_result_are_progress_and_a_shard_that_changes_hands_is_not() -> None:
    table = Table(SMALL)
    table.client().says(submit(200))
    job, table.now = table.pool.jobs["job"], 0.1
    stays, leaves = table.miner(), table.miner()
    table.now = 0.2
    leaves.leaves()
    assert (table.miner().ranges, job.progressed_at) == ([(100, 200)], 0.1)
    stays.works()
    assert job.progressed_at == 0.2


def test_a_blind_miner_gets_no_work_for_a_beat_while_it_finishes_a_revoked_lease() -> None:
    _, client, blind, puzzle = blind_table(SMALL)
    for _ in range(2):
        late = blind.result()
        client.says(Withdraw("job"))
        client.says(submit(3000, puzzle=puzzle))
        blind.beats()
        assert blind.leases == {}
        blind.says(late)
        assert blind.ranges == [(0, 100)]


def test_a_lease_is_an_answer_to_a_beat() -> None:
    table = Table(SMALL)
    miner = table.connects()
    miner.says(Hello("miner", wants_answers=True))
    table.client().says(submit(100))
    assert miner.beats() == []


def test_a_user_pays_for_the_expected_time_of_a_lease_and_then_for_its_hashes() -> None:
    table = Table(SMALL)
    table.client().says(submit(100, target=Target.from_work(20)))
    table.client().says(submit(10_000, job="of another user"))
    miner = table.miner(rate=200.0)
    account = table.pool.miners.by_peer[miner.number].account.parts["host-1"]
    lease, shard_seconds = miner.lease, SMALL.shard_seconds
    assert account.time == lease.count / 200 / shard_seconds
    hashes = miner.result(lease).stop - lease.start
    assert 0 < hashes < lease.count
    miner.works()
    assert account.time == pytest.approx(hashes / 200 / shard_seconds, abs=1e-9)


def test_a_miner_gets_no_lease_in_advance_near_the_end_of_a_job() -> None:
    for last, is_leased in [(100, False), (400, False), (401, True)]:
        table = Table(SMALL)
        table.client().says(submit(last))
        seat = table.miner()
        assert table.pool.lease_next(table.pool.miners.by_peer[seat.number]) == is_leased
