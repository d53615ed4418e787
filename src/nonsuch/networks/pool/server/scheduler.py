"""Which miner gets which work now: the whole order of turns.

A miner asks by each of its results (`refill`), and idle miners ask at the end of each event
(`serve_idle`). A miner holds one lease for each slot. If its rate is measured and enough work is
left, it holds a second one in advance, or a stack of tiny ones. It gets:

1. **A copy of a late lease**, if a job waits for one (`stragglers.py`).
2. **An audit, and then shards** for as long. Users get equal parts of the auditors' time, and so do
   the jobs of a user (`audit_queue.py`). If no miner can do an audit, the pool does it itself.
3. **A slow miner's shard or audit**, if it would otherwise be idle (`stragglers.py`).

**Which job gets the shard** (`fair_share.py`). Each miner has one `Account` of its time. Among the
jobs that it can search, it takes:

1. the **user** who has had the least of its time. A new user begins with about an equal part;
2. that user's highest **priority**;
3. the **flow** that has had the least. Each node with `--pool` is one; its jobs are *transient*.
   All other jobs of the user are one more;
4. the **seat** that has had the least. Of the jobs of similar length, the oldest three have seats,
   so a batch gets early answers; one whose open leases probably have its proof comes last. Of four
   or more *endless* jobs, only the newest has a seat, until its first result. If any job has none,
   a quarter of the seats or more go to the job that has waited longest, so no job starves.

If the miner is so far away that this job would end sooner without it, it takes the oldest other job
of the user who has had the least (`job_queue.py`). `shard_size.py` then cuts the shard.

**Short jobs** do not wait for a turn. If all miners could finish a job in one shard time, each busy
miner gets one small *express* lease of it, and searches that beside its other leases. The shortest
job goes first. A job gets none while it is outranked, while the miner's oldest lease is of a
similar job of its flow, or while its user, its flow or the flow's express leases are far ahead.

**A lease costs** its user and its flow the time of the hashes that it has done, and of the miner's
wait for the line. Its seat pays the expected time. Audits cost nothing here.
"""

from __future__ import annotations

from functools import partial
from itertools import chain, islice

from nonsuch.networks.pool.server.audit_queue import Audit
from nonsuch.networks.pool.server.connected_miners import nearest_first
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.job_lifecycle import WAKE_SECONDS, JobLifecycle
from nonsuch.networks.pool.server.miner_record import MinerRecord
from nonsuch.networks.pool.server.stragglers import Stragglers
from nonsuch.work.goals import Shares

SERVED_AT_ONCE = 500
"""Leases given in one event. They can travel while the next ones are prepared."""

STACK_SECONDS = 0.25
"""While many jobs wait, a miner gets leases for this time at least, however many that are."""

AUDITORS_MAX = 8
"""Idle miners that are considered for an audit that the pool is doing."""

MISSES_MAX = 16
"""Idle miners without suitable work, or short jobs without a miner, after which serving stops."""


class Scheduler:
    """Gives work to miners."""

    def __init__(self, pool: JobLifecycle) -> None:
        self._pool = pool
        self.stragglers = Stragglers(pool)

    def serve_idle(self) -> None:
        """Offer all work that waits. O(1) if none waits, or if no miner can take any."""
        pool = self._pool
        audit_queue, has_idle = pool.audit_queue, pool.miners.has_idle
        if has_idle and audit_queue.own is not None:
            self._delegate_own_audit(audit_queue.own)
        if has_idle and (pool.job_queue.queue or audit_queue.waiting):
            self._refill_idle_miners()
        if pool.job_queue.short:
            self._lease_short_jobs()
        if (audit_queue.waiting or audit_queue.of_trials) and audit_queue.own is None:
            self._start_own_audit()
        if audit_queue.of_trials:
            self._lease_trial_audits()
        if pool.leases:
            pool.wake()

    def _refill_idle_miners(self) -> None:
        pool = self._pool
        miners, job_queue, audit_queue = pool.miners, pool.job_queue, pool.audit_queue
        sent = misses = 0
        # LiteMiner's miners can do nothing else.
        blind = job_queue.versions[0] or audit_queue.waiting
        idle = chain(miners.idle.values(), miners.idle_blind.values() if blind else ())
        job, distance = next(iter(job_queue.queue), None), 0.0
        for miner in nearest_first(islice(idle, SERVED_AT_ONCE + MISSES_MAX)):
            if not job_queue.queue and not audit_queue.waiting:
                if job and distance:  # A distant miner has the work, and this one may be nearer.
                    pool.ping(miner, job)
                break
            leases, distance = self.refill(miner), miner.speed.distance
            sent += leases
            if not leases:
                misses += 1
                miners.move_to_back(miner)
            if sent >= SERVED_AT_ONCE:
                pool.at(pool.now, _wake_scheduler)
                break
            if misses >= MISSES_MAX:
                pool.wake()
                break

    def _lease_short_jobs(self) -> None:
        """Give express leases. If all miners have one, the jobs stay for the next free miner."""
        job_queue, miners, misses = self._pool.job_queue, self._pool.miners, 0
        while job_queue.short and miners.express:
            job_queue.remove_short(job := job_queue.short[-1])
            takers = miners.miners_for_express(job, partial(self._may_express, job))
            while job.queued and (miner := next(takers, None)):
                self._pool.lease_express(job, miner)
            misses += job.queued and miners.able_for(job) > 0
            if misses >= MISSES_MAX:
                # The next round finds the others again. A node with quick blocks would pause.
                nodes = (job for job in reversed(job_queue.short) if job.is_transient)
                job_queue.keep_short(islice(nodes, 2 * MISSES_MAX - misses))

    def _may_express(self, job: Job, miner: MinerRecord) -> bool:
        pool = self._pool
        is_kept_away = pool.is_too_far(miner, job) or pool.audit_queue.holds_back(
            miner, is_express=True
        )
        return not is_kept_away and pool.fair_share.may_express(job, miner)

    # One miner.

    def refill(self, miner: MinerRecord) -> int:
        """Give a miner work until it has enough; if it has a free slot left, it is idle.

        Returns how many leases it got, at most `SERVED_AT_ONCE`.
        """
        if miner.state in ("gone", "silent") or miner.draining or miner.standing.doubted:
            return 0
        miner.begin_next(self._pool.now)
        sent = int(miner.load < miner.leases_max and self.stragglers.copy_late_lease(miner))
        while sent < SERVED_AT_ONCE and self._wants_lease(miner) and self._lease_work(miner):
            sent += 1
        if miner.has_room and sent < SERVED_AT_ONCE:
            sent += self.stragglers.copy_slow_lease(miner)
        self._pool.miners.update_idle(miner)
        return sent

    def _wants_lease(self, miner: MinerRecord) -> bool:
        """It may stack further leases while all are tiny, or it would mostly wait for them."""
        if miner.load < miner.leases_max or miner.load >= miner.stack_max or not miner.is_able:
            return miner.load < miner.leases_max
        is_on_trial = next(reversed(miner.leases.values())).stands_for
        if not (is_on_trial or (miner.speed.measured and self._pool.job_queue.is_long)):
            return False
        seconds = sum(lease.likely_seconds for lease in miner.leases.values())
        return seconds < STACK_SECONDS and not miner.has_much_to_read

    def _lease_work(self, miner: MinerRecord) -> bool:
        if miner.must_finish_one:
            return False
        if not self._pool.audit_queue.waiting:
            return self._lease_shard(miner)
        # A miner gets shards and audits in turn: cheaters can cause more audits than others can do.
        if miner.shard_credit <= 0:
            return self._lease_next_audit(miner) or self._lease_shard(miner)
        if self._lease_shard(miner):
            return True
        # The last shards of a job wait for a free slot. With audits in advance, none would come.
        is_slot_awaited = not miner.has_room and self._pool.job_queue.next_job(miner)
        return not is_slot_awaited and self._lease_next_audit(miner)

    def _lease_shard(self, miner: MinerRecord) -> bool:
        if self._pool.audit_queue.holds_back(miner) or not self._may_hold_more_leases(miner):
            return False
        return self._pool.lease_next(miner)

    def _may_hold_more_leases(self, miner: MinerRecord) -> bool:
        """Above half of the limit, it may hold only its part of the second half, or one lease."""
        half = self._pool.settings.leases_max // 2
        if len(self._pool.leases) < half:
            return True
        part = half // len(self._pool.miners.by_peer)
        return len(miner.leases) + len(miner.returned) < max(1, part)

    # Audits.

    def _lease_next_audit(self, miner: MinerRecord) -> bool:
        audit_queue = self._pool.audit_queue
        audit = audit_queue.pop_for(miner, self._pool.now)
        if audit is not None and self._pool.is_too_far(miner, audit.job):
            audit_queue.hurry(audit)
            return False
        if audit is not None:
            if not audit_queue.is_fast_enough(miner, audit):
                audit_queue.shorten_to_rate(audit, miner.speed.rate_for(audit.job), self._pool.rng)
            self._pool.lease_audit(audit, miner)
        return audit is not None

    def _lease_trial_audits(self) -> None:
        """The pool is busy with an audit. Behind a shard, these would keep new miners waiting."""
        pool, audits = self._pool, self._pool.audit_queue.of_trials
        while audits:
            may_audit = partial(pool.audit_queue.can_audit, audit=audits[0])
            if not (miner := next(pool.miners.miners_for_express(audits[0].job, may_audit), None)):
                return
            pool.lease_audit(audits.pop(0), miner, is_express=True)

    def _delegate_own_audit(self, own: Audit) -> None:
        """Give the pool's own audit to an idle miner: the pool has other work."""
        audit_queue = self._pool.audit_queue
        for miner in self._pool.miners.first_idle(AUDITORS_MAX):
            is_near = not self._pool.is_too_far(miner, own.job)
            if (
                is_near
                and audit_queue.can_audit(miner, own)
                and audit_queue.is_fast_enough(miner, own)
            ):
                self._pool.lease_audit(self._pool.stop_own_audit(own), miner)
                return

    def _start_own_audit(self) -> None:
        """Do an audit in the pool if no miner can, or none has in time; one at a time."""
        audit_queue = self._pool.audit_queue
        if audit := audit_queue.pop_for_pool(self._pool.now):
            audit_queue.shorten_to_rate(audit, audit_queue.own_rate(audit.job), self._pool.rng)
            audit_queue.own, audit_queue.own_began_at = audit, self._pool.now
            goal = Shares(audit.quota.limit, audit.job.until)
            audit_queue.task = self._pool.search(
                audit.job.puzzle, range(audit.start, audit.stop), goal
            )
        else:
            self._pool.wake(
                min(WAKE_SECONDS, audit_queue.deadline_of(audit_queue.waiting[0]) - self._pool.now)
            )


def _wake_scheduler() -> None:
    """Causes an event, at whose end the pool serves further idle miners."""
