"""The queue of the jobs that have nonces to lease. `fair_share.py` chooses among them.

**Short jobs** do not wait for a miner's present leases. A job is short if all miners together could
finish it in one shard time. Each busy miner takes one small *express* lease of such a job, the
shortest first, and searches it at once, beside its other leases. This costs the job no credit, but
its user pays for the time. So that they do not use all of that, a user's express leases get no
more time than one flow should, while further jobs of the user wait.

**Distant miners** get no part of a job whose answer would wait longer for their results than their
hash rate saves. So a further miner does not make a job slower.
"""

from __future__ import annotations

import heapq
import math
from bisect import bisect_left, insort
from collections import Counter

from nonsuch.networks.pool.server.connected_miners import ConnectedMiners
from nonsuch.networks.pool.server.fair_share import JOBS_IN_TURN, FairShare, length_class, order_of
from nonsuch.networks.pool.server.job import PROOF_PART, Job
from nonsuch.networks.pool.server.miner_record import LeaseRecord, MinerRecord, Speed
from nonsuch.networks.pool.server.shard_size import ROUND_TRIPS, ShardSize
from nonsuch.networks.pool.settings import PoolSettings

PREFETCH_SHARDS = 3.0
"""While this many shards for each miner are free, a miner gets its next lease in advance. So it is
not idle while a result travels."""

SMALL_POOL_GAIN = 2
"""With `n` slots, shards for a proof are `1 + SMALL_POOL_GAIN / (n - 1)` times as long. With less,
two real miners lose more by checking shares than they gain (`bench clients short`)."""

RIVALS_SECONDS = 0.2
"""Beside other jobs, the miners divide at least this much work at once: each further shard of a
job may have to wait for a turn."""

EXPRESS_PART = 0.5
"""The part of a busy miner's processors that an express lease gets."""


class JobQueue:
    """The `queue` of the jobs that want leases, oldest first.

    `versions` counts them by the `puzzle_version` that they need. `short` is a heap with the time
    and the `order` of short ones.
    """

    def __init__(self, settings: PoolSettings, roster: ConnectedMiners, size: ShardSize) -> None:
        self._settings, self._roster, self._size = settings, roster, size
        self._fair_share = FairShare()
        self.queue: list[Job] = []
        self._node_jobs: set[Job] = set()
        self.versions = Counter[int]()
        self.short: list[tuple[float, int]] = []

    def update(self, job: Job) -> None:
        """The job may want leases now, or none any more. A job that returns counts as new."""
        if job.queued == job.wants_leases:
            if job.queued:
                self._fair_share.flow_of(job).update(job)
            return
        job.queued = not job.queued
        self.versions[job.puzzle_version] += 1 if job.queued else -1
        if job.is_transient:
            self._node_jobs ^= {job}
        if job.queued:
            insort(self.queue, job, key=order_of)
            self._fair_share.add(job)
            self.note_if_short(job)
        else:
            del self.queue[bisect_left(self.queue, job.order, key=order_of)]
            self._fair_share.remove(job)

    # Whose turn it is.

    def _is_only_job(self, job: Job, miner: MinerRecord) -> bool:
        """Whether no other job waits, and the miner's account is empty. It then stays empty.

        This is usual in a large pool, and the account would cost a fifth of the time for a result.
        """
        queue = self.queue
        return not miner.account.usages and (not queue or (len(queue) == 1 and queue[0] is job))

    @property
    def awaits_node(self) -> bool:
        """Whether a node's next job may come at once. It should not wait behind much other work."""
        return bool(self._fair_share.awaited)

    @property
    def wants_tiny_leases(self) -> bool:
        """Whether miners should hold many leases. Then they take no express lease of a node."""
        if len(self.queue) <= PREFETCH_SHARDS * self._roster.slots or self.awaits_node:
            return False
        seconds = map(self._seconds_to_finish, self._node_jobs)
        return min(seconds, default=math.inf) > self._settings.shard_seconds

    def next_job(self, miner: MinerRecord) -> Job | None:
        """The job of this miner's next lease; None if it can search none."""
        if len(self.queue) == 1:
            return self.queue[0] if miner.can_search(self.queue[0]) else None
        miner.account.shard_seconds = self._size.seconds(miner.speed)
        return self._fair_share.next_job(miner)

    def other_jobs(self, miner: MinerRecord) -> list[Job]:
        """What a miner may take if it is too far for its `next_job`, the neediest user first."""
        jobs = (job for job in self.queue if miner.can_search(job))
        return sorted(jobs, key=lambda job: (miner.account.usage(job.user).seconds, -job.priority))

    def take_turn(self, job: Job, miner: MinerRecord, count: int) -> None:
        """The miner gets up to `count` nonces of its `next_job`."""
        if not self._is_only_job(job, miner):
            seconds = miner.speed.slot_seconds(job, min(count, job.book.free))
            shard_seconds = miner.account.shard_seconds = self._size.seconds(miner.speed)
            self._fair_share.take_turn(job, miner, seconds / shard_seconds)

    def may_express(self, job: Job, miner: MinerRecord) -> bool:
        """Whether an express lease leaves other users their part, and other jobs their priority."""
        if (oldest := next(iter(miner.leases.values()), None)) and _are_alike(oldest.job, job):
            return False  # The jobs of a batch would only slow each other down.
        miner.account.shard_seconds = self._size.seconds(miner.speed)
        is_greedy = len(self._fair_share.users) > 1 and miner.account.is_far_ahead(job.user)
        has_others = len(self._fair_share.users[job.user].arrivals) > 1
        is_greedy |= has_others and miner.account.is_in_debt(job.user)
        return not (is_greedy or self.is_outranked(job))

    def is_outranked(self, job: Job) -> bool:
        """Whether the job is queued behind a higher priority of its user."""
        return job.queued and self._fair_share.is_outranked(job)

    def charge(self, lease: LeaseRecord) -> None:
        """A lease is given: its user pays for its expected time.

        Audits have their own turns. Those of one job could otherwise use all of its user's time.
        """
        if not (lease.is_audit or self._is_only_job(lease.job, lease.miner)):
            seconds = min(lease.expected_seconds, self._size.seconds(lease.miner.speed))
            lease.charged = seconds / max(1, lease.miner.speed.slots)
            lease.miner.account.charge(lease.job, lease.charged)

    def settle_charge(self, lease: LeaseRecord, now: float) -> None:
        """A lease has left its miner: its user pays for its true time instead."""
        miner, account = lease.miner, lease.miner.account
        if lease.is_audit or self._is_only_job(lease.job, miner):
            return
        began = now if lease.began_at is None else lease.began_at
        seconds = ((lease.returned_at or now) - began) / max(1, miner.speed.slots)
        account.open(self._fair_share.users)
        account.charge(lease.job, -lease.charged)
        slowed = next(iter(miner.leases.values()), None)
        if lease.is_express and slowed and not slowed.is_audit:
            account.charge(lease.job, EXPRESS_PART * seconds)
            account.charge(slowed.job, -EXPRESS_PART * seconds)
            others = max(1, self._fair_share.count_other_flows(lease.job))
            account.add_debt(lease.job.user, EXPRESS_PART * seconds * others)
            account.add_debt(slowed.job.user, EXPRESS_PART * seconds)
        else:
            account.charge(lease.job, seconds)
            account.add_debt(lease.job.user, -seconds)
            account.advance(seconds, len(self._fair_share.users))
        if len(self.queue) == 1 and not self.awaits_node:
            account.close_if_even(self.queue[0].user)

    # Short jobs.

    def find_short_jobs(self, jobs: list[Job]) -> None:
        """Look at these jobs again, and at as many from the top of the heap."""
        self._fair_share.end_round()
        earlier = [self.queued_job(order) for _, order in self.short[: len(jobs)]]
        self.short.clear()
        for job in filter(None, dict.fromkeys([*jobs, *earlier])):
            self.note_if_short(job)

    def note_if_short(self, job: Job) -> None:
        """Offer the job for express leases, if it is queued and short."""
        if job.queued and (seconds := self._seconds_to_finish(job)) <= self._settings.shard_seconds:
            heapq.heappush(self.short, (seconds, job.order))

    def queued_job(self, order: int) -> Job | None:
        """The job with this `order`, if it is in the queue."""
        index = bisect_left(self.queue, order, key=order_of)
        return next((job for job in self.queue[index : index + 1] if job.order == order), None)

    def _seconds_to_finish(self, job: Job) -> float:
        """How long all miners together would probably search the job's free nonces."""
        nonces = min(job.book.free, job.proof_work)
        rate = self._roster.rate_of(job.function).rate
        return nonces / rate if rate else nonces * job.hash_seconds

    # Distant miners.

    def distance_max(self, job: Job, speed: Speed) -> float:
        """The job ends soonest with the miners up to this distance. One of them has this `speed`.

        All miners count, not this one alone: many distant ones may together be worth the wait.
        """
        roster, jobs = self._roster, max(1, len(self.queue))
        if jobs > JOBS_IN_TURN or job.is_transient or roster.able_for(job) < roster.able:
            return math.inf
        total = roster.rate_of(job.function)
        rates = {distance: rate for distance, (rate, _) in total.by_distance.items()}
        rates.setdefault(speed.distance, speed.slots * speed.rate_for(job) or total.usual_rate)
        rate, best = 0.0, (math.inf, math.inf)
        for distance in sorted(rates):
            rate += rates[distance] / jobs
            if rate > 0:
                best = min(best, (self._seconds_to_answer(job, rate, distance), distance))
        return best[1]

    def _near_slots(self, job: Job, speed: Speed) -> int:
        """The slots that are not too far for the job, if one with this `speed` searches it."""
        groups = self._roster.rate_of(job.function).by_distance.items()
        limit = max(speed.distance, self.distance_max(job, speed)) if len(groups) > 1 else math.inf
        return self._roster.slots - sum(slots for far, (_, slots) in groups if far > limit)

    def _seconds_to_answer(self, job: Job, rate: float, distance: float) -> float:
        """A proof waits for all open leases before it. The leases of a range end together."""
        lease_seconds = ROUND_TRIPS * distance
        range_seconds = max(self.nonces_left(job) / rate, lease_seconds)
        return min(range_seconds, job.proof_work / rate + lease_seconds)

    # How much work is left.

    @property
    def _jobs_take_turns(self) -> bool:
        return len(self.queue) > 1

    def nonces_left(self, job: Job) -> int:
        """How many nonces are left to lease before miners run idle."""
        return job.book.free

    def nonces_to_divide(self, job: Job, speed: Speed) -> float:
        """The nonces that all miners should finish together: with a target, only the next few.

        Only the other miners of a job search behind its proof. So it gets larger shards in a small
        pool or beside other jobs, and whole ones from a single slot. Between two jobs of a node,
        other jobs get only short shards.
        """
        nonces: float = self.nonces_left(job)
        jobs, others = len(self.queue), self._near_slots(job, speed) - 1
        if job.target is not None and others > 0:
            part = PROOF_PART * jobs * (1 + SMALL_POOL_GAIN / others)
            nonces = min(nonces, part * min(nonces, job.proof_work))
        least = RIVALS_SECONDS * self._roster.rate_of(job.function).rate
        if self._jobs_take_turns:
            nonces = max(nonces, least)
        is_in_gap = least and self.awaits_node and not job.is_transient
        return min(nonces, least) if is_in_gap else nonces

    def may_prefetch(self, job: Job, speed: Speed, count: int) -> bool:
        """Whether a miner whose slots are all busy may have a further lease of `count` nonces."""
        if self._settings.shard_nonces is not None and not job.is_slow:
            return self.nonces_left(job) > PREFETCH_SHARDS * count * self._roster.slots
        if speed.measured and not speed.rate_for(job):
            return False  # Its first shard of this kind must show how long one takes.
        if self._fair_share.count_rivals(job) > PREFETCH_SHARDS * self._roster.slots:
            return True  # Its user has enough jobs for all miners, however small the jobs are.
        # Count in usual shards, or a miner with long leases would be idle between its last ones.
        seconds, left = self._size.usual_seconds(speed), min(self.nonces_left(job), job.reach)
        if not self._jobs_take_turns:  # Then no small shard waits behind one of another job.
            seconds = min(seconds, speed.slot_seconds(job, count))
            # A lease behind the likely proof pays only if it saves the wait for a slow line.
            is_distant = speed.distance > self._size.round_seconds(speed)  # A busy pool lags too.
            left = self.nonces_left(job) if is_distant else min(left, job.proof_work)
        return left > PREFETCH_SHARDS * seconds * self._size.rate_of_all(job, speed)


def _are_alike(job: Job, other: Job) -> bool:
    is_rival = (job.user, job.priority, job.flow) == (other.user, other.priority, other.flow)
    return is_rival and length_class(job) == length_class(other)
