"""The last shards of a job: idle miners get copies of what slow miners hold.

When a job has nothing left to lease, an idle miner gets a copy of a shard if it can finish the
shard well before the holder. It takes over an audit in the same way. Only a few of the oldest
leases are compared.

A lease is *late* if it is far beyond its `deadline`, or if its job has made no progress for that
time. The next miner with a measured rate gets a copy of it, busy or not. So no job waits for a
miner that never answers. An express lease is late much sooner, and its copy is one too.
"""

from __future__ import annotations

import heapq
import math
from collections import deque
from collections.abc import Iterator
from functools import partial
from itertools import islice

from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.job_lifecycle import JobLifecycle
from nonsuch.networks.pool.server.miner_record import LeaseRecord, MinerRecord
from nonsuch.networks.pool.server.shard_size import seconds_min
from nonsuch.networks.pool.server.trial import TrialJob

COPIES_MAX = 2
"""Leases on one shard at once; a late shard may have more."""

EXPRESS_COPIES_MAX = 4
"""The same for an express lease, whose copies cost little."""

COPIES_A_ROUND = 64
"""Copies given to idle miners in one round."""

COPY_JOBS_MAX = 8
COPY_LEASES_MAX = 16
"""Jobs, and oldest leases of each, that are compared to find a shard to copy."""

COPY_GAIN = 1.5
"""A copy is given if the holder needs this many times as long as the idle miner would."""

JITTER_SECONDS = 0.1
"""How late a result may be for no reason but a busy machine."""

LATE_MAX = 64
"""Late leases that are queued for a copy at once."""

LATE_FACTOR = 3.0
"""A lease is late after this many times its expected time, plus `lease_seconds`."""

SLOWER_MAX = 10.0
"""With shards of a fixed size, a miner may take this many times as long as the average miner."""


class Stragglers:
    """Copies of shards that others hold. `late` has the numbers of the last round's late leases."""

    def __init__(self, pool: JobLifecycle) -> None:
        self._pool = pool
        self.late: deque[int] = deque()

    def start_round(self) -> None:
        """Find late leases, and copy slow ones to idle miners, the fastest miner first."""
        miners, left = self._pool.miners, COPIES_A_ROUND
        self.late = deque(lease.number for lease in islice(self._find_late_leases(), LATE_MAX))
        for miner in heapq.nlargest(left, miners.all_idle, key=lambda miner: miner.speed.slot_rate):
            while miner.has_room and not miner.draining and left > 0:
                if not (self.copy_late_lease(miner) or self.copy_slow_lease(miner)):
                    break
                left -= 1
            miners.update_idle(miner)
        for job in self._pool.active.values():
            if job.book.open and miners.express:
                self._copy_late_express_lease(self._pool.leases[next(iter(job.book.open))])

    def _copy_late_express_lease(self, lease: LeaseRecord) -> None:
        """Copy a late express lease: its miner may be frozen, or a relay whose miners take none."""
        pool, job = self._pool, lease.job
        copies = len(lease.shard.leases)
        if not lease.is_express or lease.returned_at or copies >= EXPRESS_COPIES_MAX:
            return
        takers = pool.miners.miners_for_express(job, partial(self._may_copy, lease))
        if self._is_late(lease, JITTER_SECONDS) and (miner := next(takers, None)):
            lease.copied_at = pool.now
            pool.lease_copy(lease, miner, is_express=True)

    def copy_late_lease(self, miner: MinerRecord) -> bool:
        """Give this miner a copy of the next late lease, if its rate is measured."""
        pool, late = self._pool, self.late
        if not late or miner.must_finish_one:
            return False
        if not miner.speed.measured and pool.miners.measured_slots:
            return False
        for _ in range(len(late)):
            if (lease := pool.leases.get(late.popleft())) is None:
                continue
            holders = (pool.leases[number].miner for number in lease.shard.leases)
            if (
                miner.can_search(lease.job)
                and miner not in holders
                and self._may_copy(lease, miner)
            ):
                lease.copied_at = pool.now
                self._pool.lease_copy(lease, miner)
                return True
            late.append(lease.number)
        return False

    def copy_slow_lease(self, miner: MinerRecord) -> bool:
        """Give this idle miner the shard or audit with which it gains the most time, if any."""
        jobs = self._pool.active.values()
        ending = (job for job in jobs if not job.queued and job.book.open and miner.can_search(job))
        leases = [*self._oldest_leases(islice(ending, COPY_JOBS_MAX))]
        for number, audit in islice(self._pool.audit_queue.leased.items(), COPY_LEASES_MAX):
            if miner.speed.measured and self._pool.audit_queue.can_audit(miner, audit):
                leases.append(self._pool.leases[number])
        best = max(leases, key=lambda lease: self._seconds_a_copy_saves(lease, miner), default=None)
        if best is None or not self._seconds_a_copy_saves(best, miner):
            return False
        if best.is_audit:
            self._move_audit(best, miner)
        else:
            self._pool.lease_copy(best, miner)
        return True

    def _may_copy(self, lease: LeaseRecord, miner: MinerRecord) -> bool:
        """A miner on trial gets only tiny shards, because all its results are audited."""
        audit_queue, job = self._pool.audit_queue, lease.job
        if isinstance(job, TrialJob):
            return False
        if not audit_queue.trial_due(miner, job):
            return True
        return not job.is_slow and lease.shard.count <= audit_queue.nonces_max(miner, job)

    def _move_audit(self, lease: LeaseRecord, miner: MinerRecord) -> None:
        """An audit has no copies. With a slow auditor, a job would take 13 s and not 10 s."""
        pool, audit = self._pool, self._pool.audit_queue.leased[lease.number]
        audit.losses += 1  # This limits how often the audit changes hands.
        if pool.now > lease.deadline and lease.began_at is not None and lease.returned_at is None:
            pool.miners.slow_down(lease, pool.now)  # Or its miner would win it back.
        pool.revoke(lease.number)
        pool.lease_audit(audit, miner)

    def _oldest_leases(self, jobs: Iterator[Job]) -> Iterator[LeaseRecord]:
        for job in jobs:
            for number in islice(job.book.open, COPY_LEASES_MAX):
                yield self._pool.leases[number]

    def _seconds_a_copy_saves(self, lease: LeaseRecord, miner: MinerRecord) -> float:
        """Seconds that a copy would save; 0 if it is not worth it."""
        holder = lease.miner
        if (
            holder is miner
            or len(lease.shard.leases) >= COPIES_MAX
            or not self._may_copy(lease, miner)
        ):
            return 0.0
        remaining = holder.remaining_seconds(lease, self._pool.now)
        rate = miner.speed.rate_for(lease.job)
        needed = lease.shard.count / rate if rate else remaining / COPY_GAIN
        needed += miner.speed.lag_seconds
        if needed * COPY_GAIN + JITTER_SECONDS / 2 > remaining:
            return 0.0
        return remaining - needed

    # Late leases.

    def _find_late_leases(self) -> Iterator[LeaseRecord]:
        """Late leases of jobs that have nothing else left, one for each shard."""
        pool = self._pool
        waiting = (job for job in pool.active.values() if job.book.open and not job.queued)
        for job in waiting:
            oldest = pool.leases[next(iter(job.book.open))]
            if pool.now - min(oldest.leased_at, job.progressed_at) < pool.settings.lease_seconds:
                continue
            for lease in self._oldest_leases(iter([job])):
                grace = pool.settings.shard_seconds, pool.patience_seconds(lease.miner)
                if lease.shard.leases[0] == lease.number and self._is_late(lease, *grace):
                    yield lease

    def _is_late(self, lease: LeaseRecord, least_seconds: float, patience: float = 0.0) -> bool:
        """Whether a copy is due. A lease counts as one of `least_seconds` at least.

        The deadline also counts from the job's last progress: a holder may claim any rate, and a
        shard that passes from one lost miner to the next never has an old lease.
        """
        seconds, job = min(lease.expected_seconds, self._seconds_max(lease)), lease.job
        deadline = max(min(lease.deadline, job.progressed_at + seconds), lease.copied_at + seconds)
        grace = (LATE_FACTOR - 1) * max(seconds, least_seconds, seconds_min(job)) + patience
        return self._pool.now > deadline + grace and not lease.is_as_good_as_done

    def _seconds_max(self, lease: LeaseRecord) -> float:
        """The longest that the lease should take, whatever its holder claims or shows."""
        speed, settings = lease.miner.speed, self._pool.settings
        most = self._pool.shard_size.seconds(speed) if speed.measured else settings.shard_seconds
        if settings.shard_nonces is None:
            return most
        usual = self._pool.miners.rate_of(lease.job.function).usual_rate
        return max(most, SLOWER_MAX * lease.shard.count / usual) if usual else math.inf
