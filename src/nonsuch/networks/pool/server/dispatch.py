"""Which job a miner works for next, and how many nonces it gets.

**Fairness.** Each job counts its leased nonces; a nonce that takes longer counts for more. The job
with the lowest count is served next (start-time fair queueing; Goyal, Vin and Cheng, 1996). A job
that is new, or that had nothing to lease for a while, starts at the count of the job that is being
served. So a huge job cannot starve it, and it gets no extra share for the time before it came.

**Size.** A shard should take its miner `shard_seconds`. Toward the end of a job shards shrink: a
miner then gets its part of half of what is left, down to `TAIL_SECONDS`, so that all miners finish
together. A miner without a measured rate gets at most that part, whatever rate it claims. A miner
gets leases ahead of its free slots only while many nonces are left.
"""

from __future__ import annotations

import heapq
from collections import Counter

from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.profiles import MinerRecord, Speed
from nonsuch.networks.pool.server.roster import Roster
from nonsuch.networks.pool.settings import PoolSettings

FIRST_NONCES = 2**10
"""First shard of a miner that gives no rate. A fast miner needs a millisecond for it, and a very
slow one, as in a simulation, some seconds. The next shards follow the measured rate."""

FIRST_SECONDS = 0.25
"""How long the first shard should take a miner that gives a rate."""

RATE_HINT_MAX = 1e12
"""Highest rate, in hashes a second, that a miner is believed to have before it is measured."""

COUNT_MAX = 2**56
"""Nonces in a shard. No machine is fast enough to need more."""

TASKS_A_SECOND_MAX = 300.0
"""Shards that one miner should finish in a second: one process hands them all to its workers."""

COUNT_BITS = 6
"""A shard's size keeps only this many leading bits. So sizes repeat, and share limits with them."""

PLENTY = 3.0
"""Leases are given ahead while this many shards for each miner are free."""

TAIL_PART = 0.5
"""The part of what is left that one round of leases hands out."""

TAIL_SECONDS = 0.1
"""Length of the smallest shards: a hundred times as long as it takes to hand one out."""


class Dispatcher:
    """The jobs that have nonces to lease, in the order in which they are served."""

    def __init__(self, settings: PoolSettings, roster: Roster) -> None:
        self._settings = settings
        self._roster = roster
        self._heap: list[tuple[int, int, Job]] = []
        self._served = 0
        self.versions = Counter[int]()

    def offer(self, job: Job) -> None:
        """Queue a job that has free nonces. It stays in the heap until it has none."""
        if not job.queued and job.book.free:
            job.queued = True
            self.versions[job.puzzle_version] += 1
            job.served = max(job.served, self._served)
            heapq.heappush(self._heap, (job.served, job.order, job))

    @property
    def has_work(self) -> bool:
        """Whether a job may have nonces to lease; `next_job` finds out."""
        return bool(self._heap)

    def charge(self, job: Job, miner: MinerRecord, count: int) -> None:
        """The miner has got `count` nonces of the job."""
        job.served += miner.speed.cost(job, count)

    def next_job(self, miner: MinerRecord) -> Job | None:
        """The next job to serve among those that this miner can search."""
        heap = self._heap
        aside: list[tuple[int, int, Job]] = []
        found: Job | None = None
        while heap and found is None:
            served, _, job = heap[0]
            if not job.book.free:
                job.queued = False
                self.versions[job.puzzle_version] -= 1
                heapq.heappop(heap)
            elif served < job.served:
                # The job was served since it was queued: move it to its new place.
                heapq.heapreplace(heap, (job.served, job.order, job))
            elif miner.can_search(job):
                found = job
                self._served = max(self._served, served)
            else:
                aside.append(heapq.heappop(heap))
        for entry in aside:
            heapq.heappush(heap, entry)
        return found

    def shard_nonces(self, job: Job, speed: Speed) -> int:
        """How many nonces of the job a miner of this speed should get now."""
        fixed = self._settings.shard_nonces
        if fixed is None:
            return self._by_rate(job, speed)
        # A size that suits a cheap hash would keep a miner from all other jobs for days.
        return min(fixed, self._by_rate(job, speed)) if job.is_slow else fixed

    def _by_rate(self, job: Job, speed: Speed) -> int:
        usual = self._roster.crew(job.function).usual_rate
        rate = min(speed.pace(job), RATE_HINT_MAX)
        if usual and not speed.measured:
            rate = min(rate, usual)  # It is believed to be at most as fast as the others.
        if not rate:
            first = min(FIRST_NONCES, FIRST_SECONDS / job.hash_seconds)
            if usual:  # Other miners have a measured rate: this one gets an equal part.
                equal = self._free(job) * TAIL_PART / self._roster.slots
                first = min(first, max(equal, usual * TAIL_SECONDS))
            return max(1, int(first))
        everyone = self._everyone(job, speed)
        part = self._free(job) * TAIL_PART * rate / max(rate * speed.slots, everyone)
        # A lower bound, because a cheating miner that reconnects often would otherwise leave only
        # tiny shards to the others.
        if speed.measured or usual:
            part = max(part, rate * max(self._tail_seconds(speed), job.shard_seconds_min / 2))
        seconds = self.seconds(speed) if speed.measured else FIRST_SECONDS
        wanted = rate * max(seconds, job.shard_seconds_min)
        return _rounded(max(1, int(min(wanted, part, COUNT_MAX))))

    def _everyone(self, job: Job, speed: Speed) -> float:
        """Hashes a second of all miners for this kind of puzzle, estimated from this miner's."""
        rate, counted = self._roster.crew(job.function).rate, speed.by_function.get(job.function)
        return rate * (speed.pace(job) / counted) if counted else rate

    def seconds(self, speed: Speed) -> float:
        """How long one slot of this miner should search a shard."""
        return max(self._shard_seconds(speed), speed.lease_seconds)

    def _shard_seconds(self, speed: Speed) -> float:
        """The same for a miner that asks for no longer leases."""
        return max(self._settings.shard_seconds, speed.slots / TASKS_A_SECOND_MAX)

    def _tail_seconds(self, speed: Speed) -> float:
        """How long the last shards of a job should take; longer if the miner asks for long ones."""
        longer = max(1.0, speed.lease_seconds / self._settings.shard_seconds)
        return max(TAIL_SECONDS * longer, speed.slots / TASKS_A_SECOND_MAX)

    def _free(self, job: Job) -> int:
        """How many nonces are left to lease before miners run idle."""
        return job.book.free

    def is_plenty(self, job: Job, speed: Speed, count: int) -> bool:
        """Whether a miner whose slots are all busy may have a further lease of `count` nonces."""
        if self._settings.shard_nonces is not None and not job.is_slow:
            return self._free(job) > PLENTY * count * self._roster.slots
        if speed.measured and not speed.pace(job):
            return False  # Its first shard of this kind must show how long one takes.
        # Not its own long leases: between the last ones, its workers would be idle.
        return self._free(job) > PLENTY * self._shard_seconds(speed) * self._everyone(job, speed)


def _rounded(count: int) -> int:
    surplus = max(0, count.bit_length() - COUNT_BITS)
    return count >> surplus << surplus
