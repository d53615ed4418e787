"""The queue of jobs, and how many nonces a miner gets. `fair_share.py` chooses the job.

**Short jobs** do not wait for a miner's present leases. A job is short if all miners together could
finish it in one shard time. Each busy miner takes one small *express* lease of such a job, the
shortest first, and searches it at once, beside its other leases. This costs the job no credit, but
its user pays for the time.

**Size.** A miner searches one shard in each of its *slots*; most miners have one. A shard should
take `shard_seconds`, and longer on a slow line. Toward the end of a job shards shrink, down to
`TAIL_SECONDS`: the miners divide half of the free nonces by their rates, so that they finish
together. While many nonces are left, a miner also gets its next lease in advance, so that it is not
idle while a result travels. A shard of a job with a target is not longer than the job's `reach`.
"""

from __future__ import annotations

import heapq
from bisect import bisect_left, insort
from collections import Counter

from nonsuch.networks.pool.server.connected_miners import Roster
from nonsuch.networks.pool.server.fair_share import Turns, order_of
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.miner_record import LeaseRecord, MinerRecord, Speed
from nonsuch.networks.pool.settings import PoolSettings

FIRST_NONCES = 2**10
"""First shard of a miner that gives no rate. A fast miner needs a millisecond for it, and a very
slow one, as in a simulation, some seconds. The next shards follow the measured rate."""

FIRST_SECONDS = 0.25
"""How long an express shard should take, and the first shard of a miner that gives a rate."""

RATE_HINT_MAX = 1e12
"""Highest rate, in hashes a second, that a miner is believed to have before it is measured."""

COUNT_MAX = 2**56
"""Nonces in a shard. No machine is fast enough to need more."""

TASKS_A_SECOND_MAX = 300.0
"""Shards that one miner should finish in a second: one process hands them all to its workers."""

COUNT_BITS = 6
"""A shard's size keeps only this many leading bits. So sizes repeat, which helps a cache."""

PLENTY = 3.0
"""Leases are given ahead while this many shards for each miner are free."""

TAIL_PART = 0.5
"""The part of what is left that one round of leases hands out."""

TAIL_SECONDS = 0.1
"""Length of the smallest shards: a hundred times as long as it takes to hand one out."""

SMALL_PART = 0.4
"""A shard is small if it should take less than this part of a shard time."""

ROUND_TRIPS = 2.0
"""A shard takes at least this many round trips to its miner."""

EXPRESS_PART = 0.5
"""The part of a busy miner's processors that an express lease gets."""


class Dispatcher:
    """The `queue` of the jobs that want leases, oldest first.

    `versions` counts them by the `puzzle_version` that they need. `short` is a heap of short ones.
    """

    def __init__(self, settings: PoolSettings, roster: Roster) -> None:
        self._settings = settings
        self._roster = roster
        self._turns = Turns()
        self.queue: list[Job] = []
        self.versions = Counter[int]()
        self.short: list[tuple[float, int, Job]] = []

    def update(self, job: Job) -> None:
        """The job may want leases now, or none any more. A job that returns counts as new."""
        if job.queued == job.wants_leases:
            return
        job.queued = not job.queued
        self.versions[job.puzzle_version] += 1 if job.queued else -1
        if job.queued:
            insort(self.queue, job, key=order_of)
            self._turns.add(job)
            self.note_if_short(job)
        else:
            del self.queue[bisect_left(self.queue, job.order, key=order_of)]
            self._turns.remove(job)

    # Whose turn it is.

    def _is_alone(self, job: Job, miner: MinerRecord) -> bool:
        """Whether no other job waits, and the miner's account is empty. It then stays empty.

        This is usual in a large pool, and the account would cost a fifth of the time for a result.
        """
        queue = self.queue
        return not miner.account.usages and (not queue or (len(queue) == 1 and queue[0] is job))

    def next_job(self, miner: MinerRecord) -> Job | None:
        """The job of this miner's next lease; None if it can search none."""
        if len(self.queue) == 1:
            return self.queue[0] if miner.can_search(self.queue[0]) else None
        miner.account.shard_seconds = self.seconds(miner.speed)
        return self._turns.next_job(miner)

    def take_turn(self, job: Job, miner: MinerRecord, count: int) -> None:
        """The miner gets up to `count` nonces of its `next_job`."""
        if not self._is_alone(job, miner):
            seconds = miner.speed.slot_seconds(job, min(count, job.book.free))
            shard_seconds = miner.account.shard_seconds = self.seconds(miner.speed)
            self._turns.take_turn(job, miner, seconds / shard_seconds)

    def may_express(self, job: Job, miner: MinerRecord) -> bool:
        """Whether an express lease leaves other users their part, and other jobs their priority."""
        miner.account.shard_seconds = self.seconds(miner.speed)
        is_greedy = len(self._turns.users) > 1 and miner.account.is_far_ahead(job.user)
        return not (is_greedy or self.is_outranked(job))

    def is_outranked(self, job: Job) -> bool:
        """Whether the job is queued behind a higher priority of its user."""
        return job.queued and self._turns.is_outranked(job)

    def charge(self, lease: LeaseRecord) -> None:
        """A lease is given: its user pays for its expected time."""
        if not self._is_alone(lease.job, lease.miner):
            speed = lease.miner.speed
            lease.charged = min(lease.expected_seconds, self.seconds(speed)) / max(1, speed.slots)
            lease.miner.account.charge(lease.job.user, lease.charged)

    def settle_charge(self, lease: LeaseRecord, now: float) -> None:
        """A lease has left its miner: its user pays for its true time instead."""
        miner, account = lease.miner, lease.miner.account
        if self._is_alone(lease.job, miner):
            return
        began = now if lease.began_at is None else lease.began_at
        seconds = ((lease.returned_at or now) - began) / max(1, miner.speed.slots)
        account.open(self._turns.users)
        account.charge(lease.job.user, -lease.charged)
        if lease.is_express and (slowed := next(iter(miner.leases.values()), None)):
            account.charge(lease.job.user, EXPRESS_PART * seconds)
            account.charge(slowed.job.user, -EXPRESS_PART * seconds)
        else:
            account.charge(lease.job.user, seconds)
            account.advance(seconds, len(self._turns.users))
        if len(self.queue) == 1:
            account.close_if_even(self.queue[0].user)

    # Short jobs.

    def find_short(self) -> None:
        """Look at all jobs again: O(n)."""
        self.short.clear()
        for job in self.queue:
            self.note_if_short(job)

    def note_if_short(self, job: Job) -> None:
        """Offer the job for express leases, if it is short."""
        seconds = self._seconds_left(job)
        if seconds <= self._settings.shard_seconds:
            heapq.heappush(self.short, (seconds, job.order, job))

    def _seconds_left(self, job: Job) -> float:
        """How long all miners together would probably search the job's free nonces."""
        nonces = job.book.free
        if job.target is not None:
            nonces = min(nonces, job.target.work * max(1, job.opened.count - len(job.proofs)))
        rate = self._roster.crew(job.function).rate
        return nonces / rate if rate else nonces * job.hash_seconds

    # The size of a shard.

    def express_nonces(self, job: Job, speed: Speed) -> int:
        """How many nonces an express lease has, at most."""
        seconds = max(FIRST_SECONDS, job.shard_seconds_min, speed.delay_seconds)
        count = self._believed_rate(job, speed) * seconds or _first_nonces(job)
        return _rounded(
            max(1, int(min(count, job.reach, self._settings.shard_nonces or COUNT_MAX)))
        )

    def shard_nonces(self, job: Job, speed: Speed) -> int:
        """How many nonces of the job a miner of this speed should get now."""
        fixed = self._settings.shard_nonces
        if fixed is None:
            return self._by_rate(job, speed)
        # A size that suits a cheap hash would keep a miner from all other jobs for days.
        return min(fixed, self._by_rate(job, speed)) if job.is_slow else fixed

    def _believed_rate(self, job: Job, speed: Speed) -> float:
        """The rate of one slot; 0 if unknown. Until it is measured, at most that of the others."""
        usual = 0.0 if speed.measured else self._roster.crew(job.function).usual_rate
        return min(speed.pace(job), usual or RATE_HINT_MAX, RATE_HINT_MAX)

    def _by_rate(self, job: Job, speed: Speed) -> int:
        rate, usual = self._believed_rate(job, speed), self._roster.crew(job.function).usual_rate
        if not rate:
            first = _first_nonces(job)
            if usual:  # Other miners have a measured rate: this one gets an equal part.
                equal = self._free(job) * TAIL_PART / self._roster.slots
                first = min(first, max(equal, usual * TAIL_SECONDS))
            return max(1, int(min(first, job.reach)))
        everyone = self._everyone(job, speed)
        part = self._free(job) * TAIL_PART * rate / max(rate * speed.slots, everyone)
        # A lower bound, because a cheating miner that reconnects often would otherwise leave only
        # tiny shards to the others.
        if speed.measured or usual:
            part = max(part, rate * max(self._tail_seconds(speed), job.shard_seconds_min / 2))
        seconds = self.seconds(speed) if speed.measured else FIRST_SECONDS
        wanted = rate * max(seconds, job.shard_seconds_min)
        return _rounded(max(1, int(min(wanted, part, job.reach, COUNT_MAX))))

    def _everyone(self, job: Job, speed: Speed) -> float:
        """Hashes per second of all miners for this kind of puzzle, estimated from this miner's."""
        rate, counted = self._roster.crew(job.function).rate, speed.by_function.get(job.function)
        return rate * (speed.pace(job) / counted) if counted else rate

    def seconds(self, speed: Speed) -> float:
        """How long one slot of this miner should search a shard."""
        return max(
            self._shard_seconds(speed), speed.granted_seconds, ROUND_TRIPS * speed.delay_seconds
        )

    def _shard_seconds(self, speed: Speed) -> float:
        """The same for a miner that asks for no longer leases."""
        return max(self._settings.shard_seconds, speed.slots / TASKS_A_SECOND_MAX)

    def _tail_seconds(self, speed: Speed) -> float:
        """How long the last shards of a job should take; longer if the miner asks for long ones."""
        longer = max(1.0, speed.lease_seconds / self._settings.shard_seconds)
        return max(TAIL_SECONDS * longer, speed.slots / TASKS_A_SECOND_MAX, speed.delay_seconds)

    def _free(self, job: Job) -> int:
        """How many nonces are left to lease before miners run idle."""
        return job.book.free

    def shows_rate(self, lease: LeaseRecord, now: float) -> bool:
        """Whether a result tells the miner's rate. A small shard mostly measures the line.

        So it counts only if it was faster than expected, or slower than a whole shard.
        """
        speed, expected = lease.miner.speed, lease.expected_seconds
        if not speed.measured or lease.stop - lease.start == self._settings.shard_nonces:
            return True
        whole = self.seconds(speed)
        return not (0 < expected < SMALL_PART * whole and expected < now - lease.since < whole)

    def is_plenty(self, job: Job, speed: Speed, count: int) -> bool:
        """Whether a miner whose slots are all busy may have a further lease of `count` nonces."""
        if self._settings.shard_nonces is not None and not job.is_slow:
            return self._free(job) > PLENTY * count * self._roster.slots
        if speed.measured and not speed.pace(job):
            return False  # Its first shard of this kind must show how long one takes.
        if self._has_backlog(job):
            return True
        # Count in usual shards, or a miner with long leases would be idle between its last ones.
        plenty = PLENTY * self._shard_seconds(speed) * self._everyone(job, speed)
        return self._free(job) > plenty and job.reach > plenty

    def _has_backlog(self, job: Job) -> bool:
        """Whether its user has enough jobs to keep all miners busy, however small the jobs are."""
        return self._turns.rivals(job) > PLENTY * self._roster.slots


def _first_nonces(job: Job) -> float:
    return min(FIRST_NONCES, FIRST_SECONDS / job.hash_seconds)


def _rounded(count: int) -> int:
    surplus = max(0, count.bit_length() - COUNT_BITS)
    return count >> surplus << surplus
