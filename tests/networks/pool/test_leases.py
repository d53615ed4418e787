"""Miners go, freeze, thaw and lose messages: what becomes of their leases."""

from __future__ import annotations

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import Beat, Capacity, Lease, Revoke, Withdraw
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Emit, Send
from nonsuch.work.presets import liteminer
from nonsuch.work.shares import share_limit
from tests.networks.pool.table import (
    FORM,
    HARDLY,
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
