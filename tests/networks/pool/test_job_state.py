"""One job without a pool: its answer so far, the leases that it wants, its rate, and its turn."""

from __future__ import annotations

import math
import random
from string import ascii_letters

import pytest

from nonsuch import Puzzle, Target
from nonsuch.networks.pool.messages import PuzzleForm, target_bytes
from nonsuch.networks.pool.records import JobOpened
from nonsuch.networks.pool.server.audit_queue import AuditQueue
from nonsuch.networks.pool.server.connected_miners import ConnectedMiners
from nonsuch.networks.pool.server.fair_share import FairShare
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.miner_record import LeaseRecord, MinerRecord, Speed
from nonsuch.networks.pool.server.shard_size import ShardSize
from nonsuch.networks.pool.settings import PoolSettings
from tests.networks.pool.table import PUZZLE, hits, lowest

TARGET = Target.from_work(16)


def job_for(target=None, *, name="job", puzzle=PUZZLE, done=(), last=999, **options):
    target = target and target_bytes(target)
    return Job(JobOpened(name, PuzzleForm.of(puzzle), 10, last, target, **options), 50.0, done)


def merge(job, *shares):
    return job.merge(shares, min(PUZZLE.prove(nonce).merit for nonce in shares))


def test_a_new_job_knows_what_it_costs():
    puzzle = Puzzle(b"abc", suffix=b"de", hash="md5")
    job = job_for(TARGET, puzzle=puzzle, count=3, owner="ada", priority=4)
    assert (job.total, job.expected, job.puzzle_bytes, job.kind) == (990, 48.0, 5, puzzle.kind)
    assert (job.function, job.puzzle_version, job.user, job.priority) == ("md5", 3, "ada", 4)
    assert job.until is None
    assert job.share_limit.value == pytest.approx(TARGET.value, rel=1e-3)
    job = job_for()
    assert (job.function, job.expected, job.reach, job.cause) == ("", 0, math.inf, "")
    assert (job.tried, job.rate, job.began_at, job.progressed_at) == (0, 0.0, 50.0, 50.0)
    assert (job_for(TARGET).until, job_for(TARGET).share_limit) == (TARGET, None)


def test_the_best_nonce_is_hashed_again_before_it_counts():
    job, best = job_for(), lowest(PUZZLE, 11, 99)
    assert (job.merge((), None), job.so_far, job.nonces_to_save(0, 999)) == ([], (), ())
    merge(job, best + 1)
    merge(job, best)
    job.merge((best - 1,), (0, best - 1))
    assert (job.so_far, job.best_shown) == ((best,), PUZZLE.prove(best))
    for part_of in (job.so_far_in, job.nonces_to_save):
        assert part_of(best, best + 1) == (best,)
        assert part_of(0, best) == part_of(best + 1, 999) == ()


def test_the_nonce_that_the_pool_has_hashed_itself_is_shown_only_after_a_search():
    for done, shown in [((), None), ([range(10, 20)], PUZZLE.prove(999))]:
        job = job_for(done=done)
        job.unleased = 1
        merge(job, 999)
        assert job.best_shown == shown


def test_a_job_keeps_its_first_proofs_once_each_and_ends_behind_the_last():
    job = job_for(TARGET, count=3)
    first, second, third, fourth = proofs = hits(PUZZLE, TARGET, 10, 199)[:4]
    miss = min({*range(10, 20)} - {*proofs})
    job.book.lease(1, fourth - 10)
    job.book.lease(2, 100)
    merge(job, miss)
    assert (job.so_far, job.nonces_to_save(0, 999), job.reach) == ([], (miss,), 16 * 12)
    for shares, *expected in [
        ((miss, second, fourth), [], [second, fourth], 1000),
        ((second, fourth), [], [second, fourth], 1000),
        ((third,), [], [second, third, fourth], fourth + 1),
        ((first,), [2], [first, second, third], third + 1),
    ]:
        assert [merge(job, *shares), job.so_far, job.book.stop] == expected
        assert (job.nonces_to_save(0, 999), job.reach) == (job.so_far, 16 * 8)


def test_two_proofs_come_from_one_result_or_from_the_journal():
    proofs = hits(PUZZLE, TARGET, 10, 199)[:2]
    searched, restored = job_for(TARGET, count=2), job_for(TARGET, count=2)
    merge(searched, *proofs)
    for nonce in proofs:
        restored.merge((), PUZZLE.prove(nonce).merit)
    assert searched.so_far == restored.so_far == proofs


def test_a_job_with_a_target_leases_eight_times_its_work_and_all_that_comes_back():
    job = job_for(TARGET, done=[range(10, 20)])
    job.book.lease(1, 8 * 16 - 1)
    assert job.wants_leases
    job.book.lease(2, 1)
    assert not job.wants_leases
    job.book.redo(10, 11)
    assert job.wants_leases
    job.paused = True
    assert not job.wants_leases


def test_the_rate_is_an_average_from_the_first_progress_on():
    job, now = job_for(done=[range(10, 20)]), 50.0
    job.unleased = 1
    for seconds, nonces, jobs, has_miners, rate in [
        (9, 0, 1, True, 0),
        (9, 7, 1, True, 0),  # The first progress.
        (1, 10, 1, True, 0),
        (1, 30, 1, True, 20),
        (0, 0, 1, True, 20),
        (6, 600, 1, True, 100),  # It remembers 5 s for each job.
        (2, 0, 1, True, 60),
        (2, 0, 2, True, 48),
        (100, 0, 1, True, 0),
        (100, 1, 1, True, 0.01),
        (101, 1, 1, True, 0),
        (9, 90, 1, False, 0),
        (9, 90, 1, True, 0),
        (2, 8, 1, True, 4),
    ]:
        now += seconds
        job.under_way += nonces
        job.measure(now, jobs, has_miners=has_miners)
        assert job.rate == pytest.approx(rate), now


# Whose turn it is.


class Turns(FairShare):
    """Jobs with one letter as their id."""

    def __init__(self, names):
        settings, miners = PoolSettings(), ConnectedMiners()
        super().__init__(ShardSize(settings, miners, AuditQueue(settings, miners), len))
        self.jobs, self.miner = {}, new_miner()
        self.submit(names)

    def submit(self, names, flow="", **options):
        for name in names:
            job = self.jobs[name] = job_for(name=name, **options)
            job.order, job.flow, job.queued = len(self.jobs), flow, True
            self.add(job)

    def leases(self, count, **shards):
        """The jobs of the next leases. Each takes one shard time, or the `shards` of its job."""
        names = ""
        while len(names) < count and (job := self.next_job(self.miner)):
            seconds = shards.get(job.id, 1.0) * PoolSettings().shard_seconds
            self.miner.speed.slot_rate = 1 / seconds
            self.take_turn(job, self.miner, 1)
            lease = LeaseRecord(0, job, None, self.miner, None, 0.0, 0, 1, seconds, searched=1)
            self.charge(lease)
            self.settle_charge(lease, 0.0)
            job.book.done.add(0, 1)
            names += job.id
        return names


def new_miner():
    return MinerRecord(1, "host:1", "nonsuch", "miner", evidence=True, speed=Speed(0.0))


def test_jobs_take_turns_and_a_new_one_joins_the_present_round():
    turns = Turns("abc")
    assert turns.leases(7) == "abcabca"
    turns.submit("d", last=10**12)
    assert sorted(turns.leases(4)) == [*"abcd"]


def test_the_oldest_three_of_equally_long_jobs_leave_a_quarter_to_the_others():
    turns = Turns("abcdefgh")
    assert turns.leases(40) == "abcd abce abcf abcg abch".replace(" ", "") * 2
    turns.remove(turns.jobs["b"])
    turns.miner.declined.add("a")
    assert turns.leases(12) == "cdef cdeg cdeh".replace(" ", "")


def test_endless_jobs_get_equal_time_and_a_new_one_goes_first():
    turns = Turns("")
    turns.submit("abcdef", last=2**60)
    assert sorted(turns.leases(30)) == sorted("abcdef" * 5)
    turns.submit("x", last=2**60)
    assert turns.leases(1) == "x"


@pytest.mark.parametrize("seed", range(30))
def test_each_of_n_jobs_has_a_lease_within_8_n_leases_also_beside_a_stream_of_new_ones(seed):
    rng, turns = random.Random(seed), Turns("")
    lengths = rng.sample([10**power for power in range(2, 19, 2)], rng.randint(1, 6))
    names = ascii_letters[: rng.randint(2, 40)]
    for name in names:
        turns.submit(name, last=rng.choice(lengths))
    turns.leases(rng.randrange(100))
    served = ""
    for _ in range(8 * (len(names) + 1)):
        turns.submit("*", last=rng.choice(lengths))
        served += turns.leases(1)
        turns.remove(turns.jobs["*"])
    assert set(served) >= set(names)


def test_each_node_gets_as_much_as_all_other_jobs_of_its_user():
    turns = Turns("abcdef")
    turns.submit("M", flow="one node")
    turns.submit("N", flow="another node")
    leases = turns.leases(30)
    assert (leases.count("M"), leases.count("N")) == (10, 10)


def test_new_miners_begin_with_different_jobs():
    turns = Turns("abc")
    turns.leases(6)
    for expected in "abca":
        turns.miner = new_miner()
        assert turns.leases(1) == expected


def test_the_lease_of_a_miner_that_may_decline_it_is_no_turn():
    turns = Turns("")
    turns.submit("abcdef", last=2**60)
    turns.leases(12)
    served = ""
    for _ in range(6):
        stranger = new_miner()
        while job := turns.next_job(stranger):
            turns.take_turn(job, stranger, 1)
            stranger.declined.add(job.id)
            if job.id == "f":
                break  # It reconnects.
        served += turns.leases(1)
    assert sorted(served) == [*"abcdef"]


def test_jobs_get_equal_time_within_the_limits_of_what_a_lease_may_cost():
    for shards, cycle in [(0.5, "aab"), (0.001, "a" * 8 + "b"), (3, "abbb"), (99, "a" + "b" * 6)]:
        assert cycle * 3 in Turns("ab").leases(60, a=shards)


def test_a_job_pays_nothing_while_it_is_alone():
    turns = Turns("a")
    assert turns.leases(1, a=5) == "a"
    turns.submit("bc")
    assert sorted(turns.leases(3)) == [*"abc"]


def test_a_miner_takes_the_highest_priority_that_it_can_search():
    turns = Turns("abc")
    turns.submit("h", priority=1)
    turns.submit("l", priority=-1)
    assert [*map(turns.count_rivals, turns.jobs.values())] == [2, 2, 2, 0, 0]
    assert [name for name, job in turns.jobs.items() if not turns.is_outranked(job)] == ["h"]
    for declined, expected in [("", "h"), ("hbc", "a"), ("hac", "b"), ("habc", "l"), ("habcl", "")]:
        turns.miner.declined = {*declined}
        assert turns.leases(3) == expected * 3


def test_users_take_turns_until_their_last_job_has_left():
    turns = Turns("abc")
    turns.submit("x", owner="another", priority=9)
    for name, expected in [("a", "bcxx"), ("c", "bbxx")]:
        turns.remove(turns.jobs[name])
        assert sorted(turns.leases(4)) == [*expected]
    turns.remove(turns.jobs["b"])
    assert (turns.leases(2), [*turns.users]) == ("xx", ["another"])
