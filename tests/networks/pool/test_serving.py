"""Which miner gets how much of which job, and when."""

from __future__ import annotations

from collections import Counter
from itertools import pairwise

import pytest

from nonsuch.live.tcp import WRITE_BYTES_MAX
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import MESSAGE_BYTES_MAX, Capacity, Lease, Result, Withdraw
from nonsuch.networks.pool.server.miner_record import PUZZLE_BYTES_UNREAD_MAX, MinerRecord, Speed
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.work.nonce import SquareDifference
from nonsuch.work.presets import liteminer, plain
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.shares import SHARES_EXPECTED, expected_shares, limit_of_bits
from tests.networks.pool.table import (
    PUZZLE,
    TARGET,
    TRUSTING,
    Seat,
    Table,
    blind_table,
    counts,
    lost,
    lowest,
    submit,
)

# Many jobs.


def test_a_huge_job_does_not_starve_a_small_one() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=1000))
    client, miner = table.client(), table.miner()
    client.says(submit(2**60, job="huge"))
    for _ in range(3):
        miner.works()
    client.says(submit(8000, job="small", puzzle=plain(b"small ")))
    for lease in miner.leases.values():
        assert lease.job == "huge"
    given_before = len(miner.of(Lease))
    while not client.answers:
        miner.works()
    leased: Counter[str] = Counter()
    for message in miner.heard[:]:
        if isinstance(message, Lease):
            leased[message.job] += message.count
    since = leased["huge"] - 1000 * given_before
    assert leased["small"] == 8000
    assert 6000 <= since <= 10_000
    assert client.answers == [lowest(plain(b"small "), 0, 8000)]


def test_three_jobs_are_served_in_equal_parts() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miners = table.client(), [table.miner(), table.miner()]
    for job in "abc":
        client.says(submit(2**40, job=job))
    for _ in range(30):
        table.passes(table.now + 2.0)
        for miner in miners:
            miner.works()
    leased: Counter[str] = Counter()
    for miner in miners:
        leased.update(each.job for each in miner.heard if isinstance(each, Lease))
    assert max(leased.values()) - min(leased.values()) <= 4  # Those that came before b and c.
    assert sum(leased.values()) == 64


def test_what_was_lost_is_leased_first_and_in_its_order() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=1000))
    client, loser = table.client(), table.miner()
    client.says(submit(10**6))
    loser.works()
    assert loser.ranges == [(1000, 2000), (2000, 3000)]
    loser.leaves()
    another = table.miner()
    assert another.ranges == [(1000, 2000)]
    another.works()
    assert another.ranges == [(2000, 3000), (3000, 4000)]
    assert table.statistics.requeues == {"left": 2}


# Miners with many slots.


def test_a_miner_with_many_slots_has_a_lease_for_each_and_then_one_ahead() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miner = table.client(), table.miner("cluster")
    client.says(submit(20_000))
    assert len(miner.leases) == 1
    miner.says(Capacity(8, 4))
    assert table.told(facts.MinerChanged) == [facts.MinerChanged("cluster", 8, 4, 8)]
    held: list[int] = []
    while not client.answers:
        held.append(len(miner.leases))
        table.passes(table.now + 0.25 / 8)
        newest = list(miner.leases.values())[-1]
        miner.works(newest)  # In any order.
    assert held[:8] == [8] * 8, "it has shown nothing yet"
    assert set(held[8:100]) == {16}
    assert held[-1] == 1
    assert client.answers == [lowest(PUZZLE, 0, 20_000)]
    assert table.statistics.results == 200
    assert (table.statistics.slots, table.statistics.workers) == (8, 4)
    (described,) = table.statistics.miners_described
    assert (described.slots, described.workers) == (8, 4)
    assert described.rate == pytest.approx(8 * 100 / 0.25, rel=0.1)


def test_results_that_come_in_bursts_do_not_make_the_rate_jump() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miner = table.client(), table.miner()
    miner.says(Capacity(8))
    client.says(submit(10**6))
    rates: list[float] = []
    for burst in range(8):
        table.passes(2.0 * (burst + 1))
        for lease in list(miner.leases.values())[:8]:
            table.passes(table.now + 0.0001)
            miner.works(lease)
            rates.append(table.statistics.rate)
    assert rates[:7] == [0.0] * 7
    assert all(rate == pytest.approx(400, rel=0.01) for rate in rates[7:])


def test_two_bursts_at_once_are_one_measurement() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miner = table.client(), table.miner()
    miner.says(Capacity(8))
    client.says(submit(10**6))
    for seconds in (2.0, 4.0, 8.0, 10.0, 12.0):
        table.passes(seconds)
        for lease in list(miner.leases.values()):
            miner.works(lease)
    miner.beats()
    # At 4 s and later all sixteen came; a rate of millions was never seen.
    assert 200 <= table.statistics.rate <= 1000


def test_a_shard_takes_a_slot_as_long_as_it_should() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_seconds=2.0))
    client = table.client()
    client.says(submit(2**50))
    for slots, seconds, expected in [(8, 0.0, 2.0), (8, 20.0, 20.0), (1500, 0.0, 5.0)]:
        miner = table.miner(rate=1000.0 * slots)
        miner.says(Capacity(slots, 0, seconds))
        miner.leases.clear()
        table.pool.miners.by_peer[miner.number].speed.measured = True
        table.pool.miners.measured_slots += slots
        miner.beats()
        job = table.pool.jobs["job"]
        held = table.pool.miners.by_peer[miner.number]
        for _ in range(slots):
            held.speed.measure(job, 20_000, 0.0, 0.0, 20.0)
        count = table.pool.shard_size.nonces(job, held, job.book.free)
        assert count == pytest.approx(1000 * expected, rel=0.05)


def relay_of_1000_hashes(hint):
    """A job, the speed of a relay after 16 leases of it, and the seconds that these have taken."""
    table = Table()
    table.client().says(submit(2**50))
    job, speed, seconds = table.pool.jobs["job"], Speed(hint, lease_seconds=20.0), []
    relay = MinerRecord(1, "relay", "nonsuch", "relay", True, speed)
    for _ in range(16):
        count, now = table.pool.shard_size.nonces(job, relay, job.book.free), sum(seconds)
        seconds.append(count / 1000)
        speed.measure(job, count, now, now, sum(seconds))
    return job, speed, seconds


@pytest.mark.parametrize("hint", [0.0, 100.0, 1000.0, 10_000.0])
def test_a_wrong_first_rate_gives_a_relay_no_lease_of_minutes(hint):
    *_, seconds = relay_of_1000_hashes(hint)
    assert max(seconds) < 30
    assert seconds[-1] == pytest.approx(20, rel=0.05)


def test_two_results_of_a_relay_that_come_together_do_not_multiply_its_rate():
    job, speed, seconds = relay_of_1000_hashes(1000.0)
    now = sum(seconds)
    speed.measure(job, 20_000, now, now, now + 39)
    speed.measure(job, 20_000, now, now + 39, now + 40)
    assert speed.rate == pytest.approx(1000, rel=0.25)


def test_a_miner_loses_slots_and_keeps_what_it_holds() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miner = table.client(), table.miner()
    miner.says(Capacity(4))
    client.says(submit(5000))
    for _ in range(8):
        table.passes(table.now + 0.1)
        miner.works()
    assert len(miner.leases) == 8
    rate = table.statistics.rate
    miner.says(Capacity(2))
    assert len(miner.leases) == 8
    assert table.statistics.rate == pytest.approx(rate / 2)
    for left in (7, 6, 5, 4, 4, 4):
        table.passes(table.now + 0.1)
        miner.works()
        assert len(miner.leases) == left
    miner.says(Capacity(0))
    assert table.statistics.rate == 0
    while miner.leases:
        table.passes(table.now + 0.1)
        miner.works()
    assert not client.answers
    miner.says(Capacity(4))
    table.finish(miner)
    assert client.answers == [lowest(PUZZLE, 0, 5000)]
    assert table.statistics.requeues == {}


def test_a_new_job_reaches_the_slots_that_stand_still() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miner = table.client(), table.miner()
    miner.says(Capacity(8))
    client.says(submit(299))
    assert len(miner.leases) == 3
    assert table.statistics.miners_idle == 0
    client.says(submit(1000, job="other"))
    assert [lease.job for lease in miner.leases.values()] == ["job"] * 3 + ["other"] * 5
    table.finish(miner)
    assert len(client.answers) == 2


def test_those_who_come_late_have_their_part_of_the_leases_that_can_be_out() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100, leases_max=24))
    client, greedy, modest, late = (table.client(), *(table.miner() for _ in range(3)))
    greedy.says(Capacity(2000))
    modest.says(Capacity(2))
    client.says(submit(10**6))
    assert [len(each.leases) for each in (greedy, modest, late)] == [12, 2, 1]
    late.says(Capacity(2000))
    assert len(late.leases) == 4, "a third of a half"
    another = table.miner()
    another.says(Capacity(2000))
    assert len(another.leases) == 3
    assert table.statistics.leases == 21


def test_who_has_very_many_slots_does_not_wait_for_the_second_half_of_them() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miner = table.client(), table.miner()
    miner.says(Capacity(1200))
    client.says(submit(10**6))
    assert len(miner.leases) == 500
    table.passes(0.001)
    assert len(miner.leases) == 1200


def test_a_miner_with_many_slots_is_not_given_more_puzzles_than_it_can_read() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=1))
    client, miner = table.client(), table.miner()
    miner.says(Capacity(60))
    for number in range(60):
        puzzle = plain(b"%4d" % number + bytes(MESSAGE_BYTES_MAX - 4))
        client.says(submit(2, job=f"job {number}", puzzle=puzzle))

    def heard_bytes() -> int:
        told = [message.puzzle for message in miner.heard if isinstance(message, Lease)]
        return sum(len(puzzle.prefix) for puzzle in told if puzzle is not None)

    few = heard_bytes()
    assert PUZZLE_BYTES_UNREAD_MAX <= few < WRITE_BYTES_MAX / 2 + MESSAGE_BYTES_MAX
    first, *others = miner.leases.values()
    miner.works(first)
    assert heard_bytes() == few + len(first.puzzle.prefix if first.puzzle else b"")
    miner.works(others[-1])
    most = heard_bytes()
    assert most >= 2 * few, "it came behind all the others"
    table.passes(1.0)
    miner.beats()
    assert heard_bytes() >= most + few
    for number in range(60):
        client.says(Withdraw(f"job {number}"))
    client.says(submit(2, job="one more"))
    assert not miner.leases, "nobody knows how far it is"
    table.passes(2.0)
    miner.beats()
    assert miner.leases
    table.finish(miner)
    assert client.answers == [lowest(PUZZLE, 0, 2)]


def test_idle_miners_have_their_work_though_puzzles_were_withdrawn_before_they_beat() -> None:
    table = Table(TRUSTING)
    client, miner = table.client(), table.miner(rate=1000.0)
    for number in range(10):
        puzzle = plain(b"%4d" % number + bytes(MESSAGE_BYTES_MAX - 4))
        client.says(submit(10**6, job=f"job {number}", puzzle=puzzle))
        client.says(Withdraw(f"job {number}"))
        miner.beats()
    client.says(submit(1000))
    assert miner.leases


def test_who_came_to_no_end_is_served_last_and_has_one_lease_until_it_does() -> None:
    table = Table(TRUSTING)
    client, stuck, slow = table.client(), table.miner(rate=1e15), table.miner(rate=10.0)
    stuck.says(Capacity(8))
    client.says(submit(10_000))
    taken = sum(counts(stuck))
    while not lost(table):
        table.passes(table.now + 1.0)
        stuck.beats()
        slow.works()
        assert table.now < 40
    assert len(stuck.leases) == 1
    assert sum(counts(stuck)) < taken / 100
    stuck.says(Capacity(4))
    assert len(stuck.leases) == 1, "and its word is as good as before"
    table.passes(table.now + 0.1)
    stuck.works()
    assert len(stuck.leases) == 4
    table.finish(slow, stuck)
    assert client.answers == [lowest(PUZZLE, 0, 10_000)]


def test_a_newcomer_gets_no_more_than_if_it_were_as_fast_as_others() -> None:
    table = Table()
    client, known = table.client(), table.miner("known", rate=1000.0)
    client.says(submit(10**9))
    for _ in range(20):
        table.passes(table.now + known.lease.count / 1000.0)
        known.works()
    boaster = table.miner("boaster", rate=1e12)
    assert boaster.lease.count == pytest.approx(1000 * 0.25, rel=0.05)


# Who gets how much.


def test_shards_follow_the_measured_rate_and_shrink_at_the_end() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_seconds=2.0))
    client, miner = table.client(), table.miner(rate=500.0)
    client.says(submit(60_000))
    sizes: list[int] = []
    while not client.answers:
        sizes.append(miner.lease.count)
        table.passes(table.now + miner.lease.count / 4000)
        miner.works()
    assert sizes[0] == 124  # A quarter of a second at the rate it claims, to six bits.
    assert sum(sizes) == 60_000
    top = sizes.index(max(sizes))
    assert 0.9 * 8000 < sizes[top] <= 8000
    tail = sizes[top:]
    assert all(later <= size for size, later in pairwise(tail))
    assert 80 * 0.9 <= min(tail[:-1]) <= 88  # 20 milliseconds.
    assert client.answers == [lowest(PUZZLE, 0, 60_000)]


SLOW = Puzzle(b"", SquareDifference(5))
"""Takes fifty times as long a nonce, in the stories below, as the usual puzzle."""


def paces(miner: Seat, per_second: dict[str, float], seconds: float) -> Counter[str]:
    """It searches its leases in their order, each at its own pace. How long it was at each job."""
    table, until = miner.table, miner.table.now + seconds
    spent: Counter[str] = Counter()
    while table.now < until:
        lease = miner.lease
        needed = lease.count / per_second[lease.job]
        while needed > 0:
            table.passes(table.now + min(0.5, needed))
            needed -= 0.5
            miner.beats()
        assert lease.lease in miner.leases, "it was taken away"
        spent[lease.job] += round(1000 * lease.count / per_second[lease.job])
        del miner.leases[lease.lease]
        limit = limit_of_bits(lease.share_bits)
        expected = round(expected_shares(lease.count, limit))
        shares = tuple(range(lease.start, lease.start + expected))
        miner.says(Result(lease.lease, lease.start + lease.count, shares))
    return spent


def test_shards_of_a_slow_puzzle_take_no_longer_and_both_jobs_get_on() -> None:
    table = Table(TRUSTING, rehash=lambda _puzzle, nonces: ((2**255, nonces[0]), 0))
    client, miner = table.client(), table.miner("miner", rate=5_000_000.0)
    client.says(submit(10**12, job="fast"))
    paces(miner, {"fast": 5_000_000.0}, 5.0)
    client.says(submit(10**12, job="slow", puzzle=SLOW))
    spent = paces(miner, {"slow": 100_000.0, "fast": 5_000_000.0}, 300.0)
    assert table.statistics.requeues == {}
    assert 0.8 < spent["slow"] / spent["fast"] < 1.25


def test_a_miner_that_says_nothing_of_its_rate_gets_a_small_shard_first() -> None:
    table = Table()
    client, miner = table.client(), table.miner()
    client.says(submit(2**40))
    assert [lease.count for lease in miner.leases.values()] == [2**10]


def test_miners_that_say_nothing_of_their_rate_share_a_small_job() -> None:
    table = Table()
    client, miners = table.client(), [table.miner(name) for name in "abc"]
    client.says(submit(20_000))
    assert all(miner.leases for miner in miners)
    table.finish(*miners)
    assert client.answers


def test_a_second_lease_is_given_only_while_there_is_plenty() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miner = table.client(), table.miner()
    client.says(submit(1000))
    held: list[int] = []
    while not client.answers:
        held.append(len(miner.leases))
        miner.works()
    # It has shown nothing yet; then there is plenty; then the end is near.
    assert held == [1, 2, 2, 2, 2, 2, 1, 1, 1, 1]
    assert [lease for _, lease in zip(held, miner.of(Lease), strict=True)]


def test_a_miner_that_claims_to_be_infinitely_fast() -> None:
    table = Table(rehash=lambda _puzzle, nonces: ((2**255, nonces[0]), 0))
    client, miner = table.client(), table.miner(rate=float("inf"))
    client.says(submit(2**60))
    for _ in range(3):
        table.passes(table.now + 1.0)
        lease = miner.lease
        del miner.leases[lease.lease]
        shares = range(lease.start, lease.start + SHARES_EXPECTED)
        miner.says(Result(lease.lease, lease.start + lease.count, tuple(shares)))
    assert table.statistics.rate < 1e18


def test_the_first_result_takes_no_time_at_all() -> None:
    table = Table(PoolSettings(audit_fraction=0, shard_nonces=100))
    client, miner = table.client(), table.miner()
    client.says(submit(10_000))
    miner.works()
    for _ in range(5):
        table.passes(table.now + 0.1)
        miner.works()
    assert table.statistics.rate == pytest.approx(1000, rel=0.1)


# Miners without evidence.


def test_a_blind_miner_has_one_lease_and_no_limit() -> None:
    table, client, blind, puzzle = blind_table(
        PoolSettings(audit_fraction=0, blind_audit_fraction=0, shard_nonces=500)
    )
    assert blind.ranges == [(0, 500)]
    assert blind.lease.share_bits == 0
    table.finish(blind)
    assert client.answers == [lowest(puzzle, 0, 3000)]
    assert max(stop for lease in blind.of(Lease) for stop in [_stop(lease)]) == 3000


def _stop(lease: object) -> int:
    assert isinstance(lease, Lease)
    return lease.start + lease.count


@pytest.mark.parametrize("job", ["plain", "target"])
def test_a_blind_miner_is_not_asked_what_its_wire_has_no_words_for(job: str) -> None:
    table = Table()
    client, blind = table.client(), table.miner(wire="liteminer")
    if job == "plain":
        client.says(submit(1000))
    else:
        client.says(submit(1000, puzzle=liteminer(b"x"), target=TARGET))
    assert blind.leases == {}
    assert table.miner().leases
