"""Idle miners race slow ones, and no job waits for a miner that comes to no end."""

from __future__ import annotations

from collections import Counter

import pytest

from nonsuch.networks.pool.messages import Capacity, Lease, Revoke
from nonsuch.networks.pool.server import scheduler, shard_size
from nonsuch.networks.pool.server.miner_record import MinerRecord
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.work.presets import liteminer
from nonsuch.work.puzzle import Puzzle
from tests.networks.pool.table import PUZZLE, TRUSTING, Seat, Table, counts, lowest, sends, submit


def test_all_slots_stand_still_and_all_is_somebody_elses() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, stuck = table.client(), table.miner(rate=1000.0)
    stuck.says(Capacity(4))
    client.says(submit(799))
    idle = table.miner(rate=1000.0)
    idle.says(Capacity(4))
    while idle.leases:
        idle.works()
    for seconds in range(1, 40):
        table.passes(float(seconds))
        stuck.beats()
        idle.beats()
    assert table.statistics.requeues["overdue"] >= 4
    table.finish(idle)
    assert client.answers == [lowest(PUZZLE, 0, 799)]


def test_the_slots_that_stand_still_race_a_slow_miner() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=500))
    client, slow = table.client(), table.miner(rate=50.0)
    client.says(submit(1499))
    fast = table.miner(rate=40_000.0)
    fast.says(Capacity(8))
    assert slow.ranges == [(0, 500)]
    assert fast.ranges == [(500, 1000), (1000, 1499), (0, 500)]
    assert table.statistics.copies == 1
    table.finish(fast)
    assert client.answers == [lowest(PUZZLE, 0, 1499)]


class Diligent:
    """An honest miner of 1,000 hashes a second: its leases come back when they should."""

    def __init__(self, table: Table) -> None:
        self.table = table
        self.seat = table.miner("honest", rate=1000.0)
        self.busy_since = table.now

    def passes(self, seconds: float) -> None:
        """A while, with its beats."""
        table, seat = self.table, self.seat
        for _ in range(round(4 * seconds)):
            table.passes(table.now + 0.25)
            while seat.leases and seat.lease.count <= 1000 * (table.now - self.busy_since) + 1:
                self.busy_since += seat.lease.count / 1000
                seat.works()
            if not seat.leases:
                self.busy_since = table.now
            seat.beats()


def beside_a_huge_job() -> tuple[Table, Seat, Diligent]:
    """A job of 20,000 nonces, and a miner that has shown what it does and is never idle."""
    table = Table(TRUSTING)
    client, honest = table.client(), Diligent(table)
    client.says(submit(3000, job="first"))
    honest.passes(10.0)
    client.says(submit(10**9, job="huge"))
    client.says(submit(20_000, job="victim"))
    return table, client, honest


@pytest.mark.parametrize("rate", [1e-6, 1.0, 1e6])
def test_no_job_waits_for_who_says_how_slow_it_is_and_beats(rate: float) -> None:
    """Nobody is idle, for another job is huge; and no lease of a stranger's is ever overdue."""
    table, client, honest = beside_a_huge_job()
    strangers = [table.miner(f"stranger-{number}", rate=rate) for number in range(2)]
    while len(client.answers) < 2:
        honest.passes(1.0)
        for stranger in strangers:
            stranger.beats()
        assert table.now < 100, "some forty seconds of half an honest miner's time"
    assert client.answers[1] == lowest(PUZZLE, 0, 20_000)


def test_no_job_waits_for_a_shard_that_goes_from_one_stranger_to_the_next() -> None:
    """Each lease is young when its holder leaves, and the next is there at once."""
    table, client, honest = beside_a_huge_job()
    stranger = table.miner("stranger", rate=1.0)
    while len(client.answers) < 2:
        for _ in range(6):
            honest.passes(1.0)
            stranger.beats()
        stranger.leaves()
        stranger = table.miner("stranger", rate=1.0)
        assert table.now < 120
    assert client.answers[1] == lowest(PUZZLE, 0, 20_000)


@pytest.mark.slow
def test_a_miner_cannot_make_one_job_dearer_than_all_others(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """It never returns what is of one kind, until nobody could be slower at that."""
    monkeypatch.setattr(shard_size, "FIRST_NONCES", 500)
    table = Table(TRUSTING)
    client, honest = table.client(), Diligent(table)
    client.says(submit(10**9, job="A"))
    client.says(submit(10**9, job="B", puzzle=Puzzle(prefix=b"b ", hash="sha256d")))
    mean = table.miner("mean", rate=1000.0)
    mean.says(Capacity(2))
    for _ in range(240):
        honest.passes(1.0)
        for lease in list(mean.leases.values()):
            if lease.lease in mean.leases and lease.job == "A":
                mean.works(lease)
        mean.beats()
    done = Counter[str]()
    for message in honest.seat.of(Lease):
        assert isinstance(message, Lease)
        done[message.job] += message.count
    assert done["B"] > 0.3 * done.total()


@pytest.mark.parametrize("fast", ["single", "cluster", "older"])
def test_the_fastest_idle_miner_need_not_be_the_one_that_races(fast: str) -> None:
    """It may hold the shard itself, or have no words for it."""
    table = Table(PoolSettings(audit_fraction=0, blind_audit_fraction=0, shard_nonces=500))
    client, slow, other = table.client(), table.miner("slow"), table.miner("other")
    wire = "liteminer" if fast == "older" else "nonsuch"
    quick = slow if fast == "single" else table.miner(fast, wire=wire)
    if fast == "cluster":
        quick.says(Capacity(4))
    client.says(submit(8000, job="first", puzzle=liteminer(b"first")))
    while table.statistics.jobs:
        table.passes(table.now + 0.1)
        for seat, leases_a_round in {quick: 5, other: 2, slow: 1}.items():
            for _ in range(leases_a_round):
                if seat.leases:
                    seat.works()
    client.says(submit(500, job="last"))
    holder = next(seat for seat in (slow, quick, other) if seat.leases)
    until = table.now + 12.0
    while table.now < until and table.statistics.copies < 1:
        table.passes(table.now + 0.5)
        holder.beats()
    assert table.statistics.copies >= 1


def test_idle_miners_of_the_older_wire_are_not_asked_for_each_result_of_the_others(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    table = Table(PoolSettings(audit_fraction=0, blind_audit_fraction=0, shard_nonces=500))
    client, miner = table.client(), table.miner(rate=1000.0)
    idle = [table.miner(wire="liteminer") for _ in range(200)]
    client.says(submit(10**6))
    refilled: list[str] = []
    refill = scheduler.Scheduler.refill

    def watched(giver: scheduler.Scheduler, miner: MinerRecord) -> int:
        refilled.append(miner.wire)
        return refill(giver, miner)

    monkeypatch.setattr(scheduler.Scheduler, "refill", watched)
    for _ in range(10):
        table.passes(table.now + 0.1)
        miner.works()
    assert set(refilled) == {"nonsuch"}
    client.says(submit(3000, job="theirs", puzzle=liteminer(b"x")))
    assert sum(bool(seat.leases) for seat in idle) >= 1


def test_all_that_a_stranger_can_take_is_half_of_a_job() -> None:
    for slots in (1, 8, 64):
        table = Table(TRUSTING)
        client, boaster = table.client(), table.miner(rate=1e15)
        boaster.says(Capacity(slots))
        client.says(submit(10**9))
        assert len(boaster.leases) == slots
        assert sum(counts(boaster)) <= 10**9 / 2


def test_an_idle_fast_miner_races_a_slow_one_and_wins() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=500))
    client, slow = table.client(), table.miner(rate=50.0)
    client.says(submit(1000))
    fast = table.miner(rate=5000.0)
    assert (slow.ranges, fast.ranges) == ([(0, 500)], [(500, 1000)])
    original = slow.lease
    late = slow.result()
    table.passes(0.1)
    fast.works()  # Nothing is left to lease, and ten seconds of work are with the slow one.
    assert fast.ranges == [(0, 500)]
    assert table.statistics.copies == 1
    table.passes(0.2)
    effects = fast.works()
    assert sends(effects, Revoke) == [(slow.number, Revoke(original.lease))]
    assert client.answers == [lowest(PUZZLE, 0, 1000)]
    assert slow.says(late) == []
    assert table.statistics.late_results == 1
    assert table.statistics.results == 2


def test_a_slow_miner_is_raced_and_comes_first_all_the_same() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=500))
    client, slow = table.client(), table.miner(rate=50.0)
    client.says(submit(1000))
    fast = table.miner(rate=5000.0)
    table.passes(0.1)
    fast.works()
    copy = fast.lease
    effects = slow.works()
    assert sends(effects, Revoke) == [(fast.number, Revoke(copy.lease))]
    assert client.answers == [lowest(PUZZLE, 0, 1000)]
    assert table.statistics.miners_idle == 2


def test_the_racer_leaves_and_the_slow_one_keeps_its_shard() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=500))
    client, slow = table.client(), table.miner(rate=50.0)
    client.says(submit(1000))
    fast = table.miner(rate=5000.0)
    table.passes(0.1)
    fast.works()
    fast.leaves()
    assert table.statistics.queue == 0
    slow.works()
    assert client.answers == [lowest(PUZZLE, 0, 1000)]
