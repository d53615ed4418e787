"""The queue of the jobs that have nonces to lease, and how many of these to lease at once.

**Distant miners** get no part of a job whose answer would wait longer for their results than their
hash rate saves. So a further miner does not make a job slower.
"""

from __future__ import annotations

import math
from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Iterable

from nonsuch.networks.pool.server.connected_miners import ConnectedMiners
from nonsuch.networks.pool.server.fair_share import JOBS_IN_TURN, FairShare
from nonsuch.networks.pool.server.job import PROOF_PART, Job
from nonsuch.networks.pool.server.miner_record import MinerRecord, Speed
from nonsuch.networks.pool.server.shard_size import ROUND_TRIPS, ShardSize
from nonsuch.networks.pool.settings import PoolSettings

PREFETCH_SHARDS = 3.0
"""While this many shards for each miner are free, a miner gets its next lease in advance. So it is
not idle while a result travels (`bench scaling`)."""

SMALL_POOL_GAIN = 2
"""With `n` slots, shards for a proof are `1 + SMALL_POOL_GAIN / (n - 1)` times as long. With less,
two real miners lose more by checking shares than they gain (`bench clients short`)."""

RIVALS_SECONDS = 0.2
"""Beside other jobs, the miners divide at least this much work at once: each further shard of a
job may have to wait for a turn. With 0, jobs of 0.3 s beside a long one cost twice the results."""


class JobQueue:
    """The keys of `queue` are the jobs that want leases. Their `fair_share` has whose turn it is.

    `versions` counts them by the `puzzle_version` that they need. The `short` ones wait for express
    leases, the shortest last.
    """

    def __init__(self, settings: PoolSettings, miners: ConnectedMiners, size: ShardSize) -> None:
        self._settings, self._miners, self._size = settings, miners, size
        self.fair_share = FairShare(size)
        self.queue: dict[Job, None] = {}
        self.versions = Counter[int]()
        self.short: list[Job] = []
        self._ranks: dict[Job, tuple[float, int]] = {}

    def update(self, job: Job) -> None:
        """The job may want leases now, or none any more. A job that returns counts as new."""
        if job.queued == job.wants_leases:
            if job.queued:
                self.fair_share.flow_of(job).put(job)
            return
        job.queued = not job.queued
        self.versions[job.puzzle_version] += 1 if job.queued else -1
        if job.queued:
            self.queue[job] = None
            self.fair_share.add(job)
            self.note_if_short(job)
        else:
            del self.queue[job]
            self.fair_share.remove(job)
            self.remove_short(job)

    # Whose turn it is.

    @property
    def is_long(self) -> bool:
        """Whether miners may stack leases. If they always did, a batch would use 66 % of relays."""
        return len(self.queue) > PREFETCH_SHARDS * self._miners.slots

    def next_job(self, miner: MinerRecord) -> Job | None:
        """The job of this miner's next lease; None if it can search none."""
        if len(self.queue) == 1:  # As is usual in a large pool, which has little time for a result.
            return next(filter(miner.can_search, self.queue), None)
        return self.fair_share.next_job(miner)

    def other_jobs(self, miner: MinerRecord) -> list[Job]:
        """What a miner may take if it is too far for its `next_job`, the neediest user first."""
        jobs = (job for job in self.queue if miner.can_search(job))
        return sorted(jobs, key=lambda job: (miner.account.part(job.user).time, -job.priority))

    # Short jobs.

    def find_short_jobs(self, jobs: list[Job]) -> None:
        """A round has passed: look at these jobs again, and await nodes for one round less."""
        self.fair_share.awaited -= Counter(self.fair_share.awaited.keys())
        for job in jobs:
            self.note_if_short(job)

    def note_if_short(self, job: Job) -> None:
        """A job is *short* if all miners together could finish it in one shard time."""
        if job.queued and (seconds := self._seconds_to_finish(job)) <= self._settings.shard_seconds:
            self.remove_short(job)
            self._ranks[job] = -seconds, -job.order
            insort(self.short, job, key=self._ranks.__getitem__)

    def remove_short(self, job: Job) -> None:
        """The job waits for no express lease now."""
        if job in self._ranks:
            del self.short[bisect_left(self.short, self._ranks[job], key=self._ranks.__getitem__)]
            del self._ranks[job]

    def keep_short(self, jobs: Iterable[Job]) -> None:
        """Only these short jobs still wait for express leases. The shortest comes first."""
        self._ranks = {job: self._ranks[job] for job in jobs}
        self.short = [*reversed(self._ranks)]

    def _seconds_to_finish(self, job: Job) -> float:
        """How long all miners together would probably search the job's free nonces."""
        nonces = min(job.book.free, job.proof_work)
        rate = self._miners.rate_of(job.function).rate
        return nonces / rate if rate else nonces * job.hash_seconds

    # Distant miners.

    def distance_max(self, job: Job, speed: Speed) -> float:
        """The job ends soonest with the miners up to this distance. One of them has this `speed`.

        All miners count, not this one alone: many distant ones may together be worth the wait.
        There is no limit beside many jobs, whose waits overlap, or for a node, which takes any
        proof. Nor is there one if some miners cannot search the job: these may be the near ones.
        """
        miners, jobs = self._miners, max(1, len(self.queue))
        if jobs > JOBS_IN_TURN or job.is_transient or miners.able_for(job) < miners.able:
            return math.inf
        total = miners.rate_of(job.function)
        rates = {distance: rate for distance, (rate, _) in total.by_distance.items()}
        rates.setdefault(speed.distance, speed.slots * speed.rate_for(job) or total.usual_rate)
        rate, best = 0.0, (math.inf, math.inf)
        for distance in sorted(rates):
            rate += rates[distance] / jobs
            if rate > 0:
                best = min(best, (self._seconds_to_answer(job, rate, distance), distance))
        return best[1]

    def _near_slots(self, job: Job, speed: Speed) -> int:
        """The slots that are not too far for the job, if one with this `speed` searches it.

        If all counted, an idle distant miner would cost a single near one a quarter of its speed.
        """
        groups = self._miners.rate_of(job.function).by_distance.items()
        limit = max(speed.distance, self.distance_max(job, speed)) if len(groups) > 1 else math.inf
        return self._miners.slots - sum(slots for far, (_, slots) in groups if far > limit)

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
        pool or beside other jobs, and whole ones from a single slot. While a node's next job is
        awaited, other jobs get only short shards.
        """
        nonces: float = self.nonces_left(job)
        jobs, others = len(self.queue), self._near_slots(job, speed) - 1
        if job.target is not None and others > 0:
            part = PROOF_PART * jobs * (1 + SMALL_POOL_GAIN / others)
            nonces = min(nonces, part * min(nonces, job.proof_work))
        least = RIVALS_SECONDS * self._miners.rate_of(job.function).rate
        if self._jobs_take_turns:
            nonces = max(nonces, least)
        is_in_gap = least and self.fair_share.awaited and not job.is_transient
        return min(nonces, least) if is_in_gap else nonces

    def may_prefetch(self, job: Job, speed: Speed, count: int) -> bool:
        """Whether a miner whose slots are all busy may have a further lease of `count` nonces."""
        if self._settings.shard_nonces is not None and not job.is_slow:
            return self.nonces_left(job) > PREFETCH_SHARDS * count * self._miners.slots
        if speed.measured and not speed.rate_for(job):
            return False  # Its first shard of this kind must show how long one takes.
        if self.fair_share.count_rivals(job) > PREFETCH_SHARDS * self._miners.slots:
            return True  # Or a batch of tiny jobs would use 16 % of distant miners, and not 78 %.
        # Count in usual shards, or a miner with long leases would be idle between its last ones.
        seconds, left = self._size.usual_seconds(speed), min(self.nonces_left(job), job.reach)
        if not self._jobs_take_turns:  # Then no small shard waits behind one of another job.
            seconds = min(seconds, speed.slot_seconds(job, count))
            # A lease behind the likely proof pays only if it saves the wait for a slow line.
            is_distant = speed.distance > self._size.round_seconds(speed)  # A busy pool lags too.
            left = self.nonces_left(job) if is_distant else min(left, job.proof_work)
        return left > PREFETCH_SHARDS * seconds * self._size.rate_of_all(job, speed)
