"""The life of a job: every change of its state is a method of `JobLifecycle`, in this order.

    open_job ──▶ free ── lease_next ──▶ leased ── merge ──▶ done ──▶ answer (record_and_answer)
                  ▲                       │                  │
                  ├────── give_back ──────┘                  │
                  └────────────── search_again ──────────────┘

1. **Cut and lease.** A miner with room gets a shard of a job's free nonces. `fair_share.py` chooses
   the job, `shard_size.py` the size, and `job.py` keeps the nonces.
2. **Give back.** A lease is lost if its miner disconnects, is silent for `patience_seconds`, omits
   it in a heartbeat, declines the job, or takes far too long. Its nonces are then free again, and
   the pool ignores a later result for it.
3. **Merge.** The pool hashes every nonce that a result names. If all are shares, the shard is done,
   and the job keeps the best nonce.
4. **Search again.** Random shards, and those with too few shares, get an *audit*: another miner or
   the pool searches them too. If a miner has lied, its unconfirmed shards are free again.
5. **Answer.** When all needed nonces are done and no audit is open, the job has its answer. A
   transient job has it with any proof, and is kept as `audited` until its audits have ended.

Its owner may pause a job (`schedule`) or cancel it (`end_job`) at any time.

Other files only decide when to call these methods: `client_jobs.py` for clients, `scheduler.py` for
miners with room, and `audit_policy.py` for results.
"""

from __future__ import annotations

import math
import random
from collections import Counter, deque
from collections.abc import Iterable, Sequence

from nonsuch.core import Server
from nonsuch.errors import RemoteProtocolError
from nonsuch.networks.pool import facts, messages
from nonsuch.networks.pool.records import JobOpened, Record, ShardVoided
from nonsuch.networks.pool.server.audit_queue import Audit, AuditQueue
from nonsuch.networks.pool.server.connected_miners import ConnectedMiners, PoolSession
from nonsuch.networks.pool.server.fair_share import order_of
from nonsuch.networks.pool.server.job import Job, Shard
from nonsuch.networks.pool.server.job_queue import JobQueue
from nonsuch.networks.pool.server.lease_reports import LeaseReports
from nonsuch.networks.pool.server.miner_record import LeaseRecord, MinerRecord, Unaudited
from nonsuch.networks.pool.server.result_validation import Scan
from nonsuch.networks.pool.server.shard_size import ShardSize, seconds_min
from nonsuch.networks.pool.server.slow_hashes import OWN, SlowHashQueue
from nonsuch.networks.pool.server.trial import TRIAL_SECONDS, TrialJob, lowest_nonce
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.node import Cancel, Search
from nonsuch.work.goals import Goal
from nonsuch.work.puzzle import Puzzle

REASON_CHARACTERS_MAX = 500

WAKE_SECONDS = 0.5
"""How often watchers get progress reports, and idle miners are compared with slow ones."""

WAITING_A_ROUND = 250
"""Jobs that a round visits in turn, beside the active ones. They take some milliseconds."""

OVERDUE_FACTOR = 10.0
"""A lease is lost if it takes this many times as long as it should, in spite of heartbeats."""

JOB_ID_BYTES = 16
"""Random bytes in the id of a job that the pool makes itself, so that no other job has the same."""

ID_SHOWN_MAX = 64
"""Characters of a job's id in the id of its trial, so that logs name the job."""


class JobLifecycle(Server[PoolSession]):
    """The open `jobs` and `leases` of a pool. `number` is that of the latest lease.

    `changes` are the jobs that the present event has changed, each with its new record, if any.
    The `active` jobs have had a lease since the last round.
    """

    def __init__(self, settings: PoolSettings, rng: random.Random) -> None:
        super().__init__(
            settings.connections_max,
            settings.error_budget,
            dropped=facts.PeerDropped,
            hello_seconds=settings.hello_seconds,
        )
        self.settings = settings
        self.rng = rng
        self.miners = ConnectedMiners(settings.name)
        self.audit_queue = AuditQueue(settings, self.miners)
        self.slow_hashes = SlowHashQueue(self.miners, self.search)
        self.shard_size = ShardSize(
            settings, self.miners, self.audit_queue, self.slow_hashes.spacing
        )
        self.job_queue = self._create_job_queue()
        self.fair_share = self.job_queue.fair_share
        self.jobs: dict[str, Job] = {}
        self.active: dict[str, Job] = {}
        self.audited: dict[str, Job] = {}
        self._unvisited: list[str] = []
        self.leases: dict[int, LeaseRecord] = {}
        self.reports = LeaseReports(
            self,
            self.miners,
            self.fair_share,
            self.audit_queue,
            self.leases,
            is_watched=settings.watched,
        )
        self.number = self._task = self._order = 0
        self.requeues: Counter[str] = Counter()

        self._proved: list[Job] = []
        self._departures: deque[tuple[MinerRecord, str]] = deque()
        self.changes: list[tuple[Job, Record | None]] = []
        self._round_at = math.inf

    def _create_job_queue(self) -> JobQueue:
        return JobQueue(self.settings, self.miners, self.shard_size)

    def open_job(self, job: Job, record: JobOpened | None = None) -> None:
        """Add a job. Miners may get leases of it before its record is on disk."""
        if earlier := self.audited.get(job.id):  # Miners know a puzzle by the id of its job.
            self._drop_audits(earlier)
            self._forget_job(earlier)
        job.order = self.next_order()
        self.jobs[job.id] = job
        self.job_queue.update(job)
        self.changes.append((job, record))
        self._note_if_proved(job)  # The pool may have hashed its last nonce itself.

    def next_order(self) -> int:
        """The number of the next job, in the order of arrival."""
        self._order += 1
        return self._order

    def new_job_id(self) -> str:
        """The id for a job that no client has named."""
        return self.rng.getrandbits(8 * JOB_ID_BYTES).to_bytes(JOB_ID_BYTES).hex()

    def schedule(self, job: Job, *, paused: bool, priority: int) -> None:
        """Pause or resume a job, and set its priority.

        A paused job loses no work: miners finish the shards that they have begun.
        """
        job.paused = True  # It leaves the queue with its old priority.
        self.job_queue.update(job)
        job.paused, job.priority = paused, priority
        if paused:
            for lease in [self.leases[number] for number in job.book.open]:
                if lease.began_at is None:
                    self.revoke(lease.number)
                    job.book.give_back(lease.number)
                    self.reports.released(lease)
        self.job_queue.update(job)

    # 1. Cut and lease.

    def lease_next(self, miner: MinerRecord) -> bool:
        """Lease a shard of the job whose turn it is. Returns whether the miner has got one.

        `Scheduler.refill` calls this: after a message of the miner, and for each idle miner at the
        end of an event.
        """
        job_queue = self.job_queue
        job = job_queue.next_job(miner)
        if job is not None and self.is_too_far(miner, job):
            self.ping(miner, job)
            others = job_queue.other_jobs(miner)
            job = next((other for other in others if not self.is_too_far(miner, other)), None)
        if job is None or self.has_whole_trial(miner, job):
            return False
        if self._lease_trial_job(job, miner):
            return True
        count = self.shard_size.nonces(job, miner, job_queue.nonces_to_divide(job, miner.speed))
        if not miner.has_room and not job_queue.may_prefetch(job, miner.speed, count):
            return False
        self.fair_share.take_turn(job, miner, count)
        miner.shard_credit -= miner.speed.slot_seconds(job, count) or math.inf
        self._send_lease(job, self._allocate_shard(job, count, miner), miner)
        return True

    def _lease_trial_job(self, job: Job, miner: MinerRecord, *, is_express: bool = False) -> bool:
        """Lease a `TrialJob` in place of a shard of this job, if the miner needs one."""
        if not (job.is_slow and self.audit_queue.trial_due(miner, job)):
            return False
        name = f"{facts.TRIAL_JOB}{job.id[:ID_SHOWN_MAX]} {self.new_job_id()}"
        trial = TrialJob(job, name, self.now)
        self.open_job(trial)
        shard = self._allocate_shard(trial, trial.total, miner)
        self._send_lease(trial, shard, miner, is_express=is_express)
        self.stop_leasing(trial, "its lease has ended")
        return True

    def _job_behind(self, job: Job) -> Job:
        """The job itself, or the open one for which it is a trial."""
        return self.jobs.get(job.slow_id, job) if isinstance(job, TrialJob) else job

    def has_whole_trial(self, miner: MinerRecord, job: Job) -> bool:
        """Whether the miner holds all the leases that it needs for its trial's stage."""
        if not self.audit_queue.trial_due(miner, job):
            return False
        held = sum(lease.stands_for > 0 for lease in miner.leases.values())
        trial = miner.standing.trial_of(job)
        if job.is_slow and not trial.nonces:  # It may lack the function, and would decline each.
            return held > 0
        return held >= max(1, trial.leases_left(miner.speed.slots, self.counts["cheats"]))

    def is_too_far(self, miner: MinerRecord, job: Job) -> bool:
        """Whether the job should do without it. An old job takes all: near miners may pretend."""
        distance = miner.speed.distance
        is_young = self.now - job.began_at < OVERDUE_FACTOR * distance
        return is_young and distance > self.job_queue.distance_max(job, miner.speed)

    def ping(self, miner: MinerRecord, job: Job) -> None:
        """Measure an idle miner's lag again, or one pause would keep it from all short jobs.

        It gets a lease of one nonce for which no job waits. Every miner answers that.
        """
        is_due = self.now > miner.ping[1] + OVERDUE_FACTOR * miner.speed.distance
        if is_due and miner.evidence and not miner.leases and miner.can_search(job):
            number = self.number = self.number + 1
            miner.ping = number, self.now + miner.speed.slot_seconds(job, 1)
            puzzle = job.opened.puzzle if miner.note_puzzle(job, number, self.now) else None
            bits = self.slow_hashes.quota(job, 1).bits
            self.send(
                miner.peer, messages.Lease(number, job.id, job.book.start, 1, bits, None, puzzle)
            )

    def lease_express(self, job: Job, miner: MinerRecord) -> None:
        """Lease a small shard of a short job. The miner searches it at once, even if it is busy."""
        if self._lease_trial_job(job, miner, is_express=True):
            return
        left = self.job_queue.nonces_to_divide(job, miner.speed)
        count = self.shard_size.express_nonces(job, miner, left)
        self._send_lease(job, self._allocate_shard(job, count, miner), miner, is_express=True)

    def _allocate_shard(self, job: Job, count: int, miner: MinerRecord) -> Shard:
        if not job.book.returned:
            job.progressed_at = self.now
        self.number += 1
        shard = job.book.lease(
            self.number, count, lowest_nonce(self.audit_queue.trial_due(miner, job))
        )
        assert shard is not None, "a job in the queue has free nonces"
        self.job_queue.update(job)
        return shard

    def lease_copy(
        self, lease: LeaseRecord, miner: MinerRecord, *, is_express: bool = False
    ) -> None:
        """Lease the shard of a slow miner to this one too: the first result of the two counts."""
        self.number += 1
        self.counts["copies"] += 1
        shard = lease.job.book.copy(self.number, lease.number)
        self.job_queue.update(lease.job)
        self._send_lease(lease.job, shard, miner, is_express=is_express)

    def lease_audit(self, audit: Audit, miner: MinerRecord, *, is_express: bool = False) -> None:
        """Let a miner search nonces again. They stay done meanwhile."""
        self.number += 1
        self.audit_queue.leased[self.number] = audit
        shard = Shard(audit.start, audit.stop, [])
        self._send_lease(audit.job, shard, miner, audit, is_express=is_express)
        if not is_express:
            seconds = miner.speed.slot_seconds(audit.job, audit.count) or math.inf
            miner.shard_credit = min(seconds, self.settings.shard_seconds)
        self.miners.update_idle(miner)

    def _send_lease(
        self,
        job: Job,
        shard: Shard,
        miner: MinerRecord,
        audit: Audit | None = None,
        *,
        is_express: bool = False,
    ) -> None:
        """Record the lease under the latest number, and send it to its miner."""
        number, now, start, count = self.number, self.now, shard.start, shard.count
        seconds, quota = miner.speed.slot_seconds(job, count), None
        if miner.evidence:
            quota = self.slow_hashes.quota(job, count) if audit is None else audit.quota
        if audit is not None:
            # An audit gets no copy, and the job waits for it: so it gets no more time than the
            # first search had.
            seconds = min(seconds, audit.suspect.speed.slot_seconds(job, count))
        session, silent_at = self.sessions[miner.peer], now + self.settings.lease_seconds
        if not miner.leases and silent_at < self.next_look_at(session):
            self.look_at(session, silent_at)
        lease = self.leases[number] = LeaseRecord(
            number, job, shard, miner, quota, now, start, shard.stop, seconds, audit is not None
        )
        lease.is_express, lease.stands_for = is_express, self.audit_queue.trial_due(miner, job)
        work = count if job.until is None else job.work
        unknown = TRIAL_SECONDS if lease.stands_for else math.inf
        lease.likely_seconds = (seconds or unknown) * min(1, work / count)
        self.active[job.id] = job
        miner.hold(lease)
        self.fair_share.charge(lease)
        miner.spoken_at = now
        bits = 0 if quota is None else quota.bits
        puzzle = job.opened.puzzle if miner.note_puzzle(job, number, now) else None
        kind = messages.Express if is_express else messages.Lease
        until = None if job.until is None else job.opened.target
        trial = lease.stands_for, miner.standing.trial_of(job).tried
        self.send(miner.peer, kind(number, job.id, start, count, bits, until, puzzle, *trial))
        self.reports.leased(lease)

    # 2. Give back.

    def give_back(self, lease: LeaseRecord, cause: str) -> None:
        """A lease is lost: its shard is free again, or its audit waits again."""
        job, miner = lease.job, lease.miner
        audit = self.close_lease(lease)
        if audit is None:
            job.book.give_back(lease.number)
            self.job_queue.update(job)
        else:
            self.audit_queue.put_back(audit)
        miner.owed += 1  # Its result may still arrive.
        # The message with the puzzle may be lost, so the next lease sends the puzzle again. But
        # behind another copy of a long puzzle, each further lease would come too late as well.
        if cause == "declined" or self.now >= miner.read_by:
            miner.known_jobs.pop(job.id, None)
        self.requeues[cause] += 1
        self.emit(facts.LeaseLost(miner.name, cause, job.id, lease.start, lease.stop))

    def patience_seconds(self, miner: MinerRecord) -> float:
        """How long this miner may be silent about a lease: longer on a slow line."""
        return self.settings.lease_seconds + 2 * miner.speed.delay_seconds

    def give_back_abandoned(self) -> None:
        """Give back all leases of the miners that have left."""
        while self._departures:
            miner, cause = self._departures.popleft()
            for lease in (*miner.leases.values(), *miner.returned.values()):
                self.give_back(lease, cause)

    def _revoke_and_requeue(self, leases: Iterable[LeaseRecord], cause: str) -> None:
        for lease in list(leases):
            self.send(lease.miner.peer, messages.Revoke(lease.number))
            self.give_back(lease, cause)

    def take_decline(self, miner: MinerRecord, decline: messages.Decline) -> bool:
        """A miner declines a job, which may have ended meanwhile. Returns whether it had leases."""
        job = self.jobs.get(decline.job) or self.audited.get(decline.job)
        if job is None or not self.miners.decline(miner, job):
            return False
        leases = [lease for lease in miner.leases.values() if lease.job is job]
        self._revoke_and_requeue(leases, "declined")
        if (wanted := self._job_behind(job)) is not job:
            self.ping(miner, wanted)  # So the miner knows which open job it cannot search.
            self.miners.decline(miner, wanted)
        if decline.cause != "code" or not wanted.cause:  # Users can mend the other causes.
            wanted.cause = decline.cause
        return bool(leases)

    def take_away(self, miner: MinerRecord, cause: str, reason: str) -> None:
        """Take all leases from a connected miner that makes no progress."""
        if miner.can_stop:
            self._revoke_and_requeue(miner.leases.values(), cause)
        else:
            # The pool could not tell its late result from the result of its next lease.
            self.drop(self.sessions[miner.peer], reason, cause=cause)

    def take_overdue(self, miner: MinerRecord) -> None:
        """Take leases that run far too long from a miner, even if it sends its beats.

        The miner then goes behind all idle miners.
        """
        miner.begin_next(self.now)
        begun = [lease for lease in miner.leases.values() if lease.began_at is not None]
        overdue = [lease for lease in begun if self._is_lease_overdue(lease)]
        if not overdue:
            return
        for lease in overdue:
            self.miners.slow_down(lease, self.now)
        if len(overdue) < len(begun):
            self._revoke_and_requeue(overdue, "overdue")
        else:
            miner.state = "overdue"
            seconds = self.now - overdue[0].since
            self.take_away(miner, "overdue", f"no result for {seconds:.0f} s")
        miner.begin_next(self.now)
        self.miners.move_to_back(miner)

    def _is_lease_overdue(self, lease: LeaseRecord) -> bool:
        # The grace follows the measured rate, so that a slow honest miner has enough time.
        seconds = max(lease.expected_seconds, self.settings.shard_seconds, seconds_min(lease.job))
        grace = (OVERDUE_FACTOR - 1) * seconds + self.patience_seconds(lease.miner)
        # An audit gets no copy, so a low rate that its miner claims gives it no more time.
        deadline = min(lease.deadline, lease.since + seconds) if lease.is_audit else lease.deadline
        return self.now > max(deadline, self.resumed_at) + grace

    def ignore_late(self, miner: MinerRecord, number: int) -> bool:
        """Ignore the result of a lease that has ended. Returns whether the miner owed one."""
        if number == miner.ping[0]:
            self.miners.set_lag(miner, self.now - miner.ping[1])
            miner.ping = None, miner.ping[1]
            return True
        self.counts["late"] += 1
        if number > self.number:
            raise RemoteProtocolError(f"lease {number} was never given")
        miner.draining = max(0, miner.draining - 1)
        due, miner.owed = miner.owed > 0, max(0, miner.owed - 1)
        return due

    # 3. Merge.

    def merge(self, lease: LeaseRecord, scan: Scan) -> Audit | None:
        """End a lease with its checked result. Returns the audit that it was for, if any."""
        lease.searched = scan.stop - lease.start
        job, audit = lease.job, self.close_lease(lease)
        if audit is None:
            job.progressed_at = self.now
            self.counts["results"] += 1
            self.reports.searched(lease, scan.stop)
            for copy in job.book.finish(lease.number, scan.stop):
                self.revoke(copy)
        self.merge_nonces(job, scan)
        return audit

    def merge_nonces(self, job: Job, scan: Scan) -> None:
        """Keep the best nonce. Leases behind the first nonce that meets the target end."""
        if self.jobs.get(job.id) is not job:
            return
        before = job.best_shown
        job.has_shares |= scan.best is not None
        needless = job.merge(scan.shares, scan.best)
        self.job_queue.update(job)
        if job.best_shown is not before:
            job.report_best()
        for number in needless:
            self.revoke(number)
        self._note_if_proved(job)

    def _note_if_proved(self, job: Job) -> None:
        if job.is_transient and len(job.proofs) == job.opened.count:
            self._proved.append(job)

    def stop_proved_jobs(self) -> None:
        """At the end of an event: a transient job does not wait for the shards before its proof."""
        while self._proved:
            job = self._proved.pop()
            job.unleased = job.done
            self.end_job(job, "")

    def revoke(self, number: int) -> Audit | None:
        """Make a miner stop a lease whose result is not needed any more."""
        lease = self.leases[number]
        audit, miner = self.close_lease(lease), lease.miner
        self.miners.measure_lag(lease, self.now)
        miner.begin_next(self.now)
        if miner.state == "gone" or lease.returned_at is not None:
            return audit
        miner.owed += 1
        self.send(miner.peer, messages.Revoke(number))
        if miner.can_stop:
            self.miners.update_idle(miner)
        else:
            miner.draining += 1  # It gets no lease until it has finished this one.
        return audit

    def close_lease(self, lease: LeaseRecord) -> Audit | None:
        """Forget a lease, except in the job's book. Returns the audit that it was for, if any."""
        del self.leases[lease.number]
        if lease.tried:
            lease.count_tried(0)
        if lease.returned_at is not None:
            self.slow_hashes.remove(lease.number)
        lease.miner.release(lease)
        self.fair_share.settle_charge(lease, self.now)
        if lease.is_express:
            self.job_queue.note_if_short(self._job_behind(lease.job))
        if lease.job.ended:
            self.changes.append((lease.job, None))
        return self.audit_queue.leased.pop(lease.number) if lease.is_audit else None

    # 4. Search again.

    def search_again(self, job: Job, start: int, stop: int) -> int:
        """Free the nonces of a result that the pool no longer believes. Returns how many."""
        count = job.book.redo(start, stop)
        self.job_queue.update(job)
        return count

    def open_job_of(self, shard: Unaudited) -> Job | None:
        """The job of this shard, unless it has ended."""
        job = self.jobs.get(shard.job)
        return job if job is not None and job.order == shard.order else None

    def doubt_answers(self, miner: str, shards: Sequence[Unaudited]) -> None:
        """This miner was caught, and the jobs of these unconfirmed shards have ended."""

    def stop_own_audit(self, audit: Audit) -> Audit:
        """Stop the audit that the pool does itself: a miner does it now, or it is not needed."""
        self.audit_queue.own = None
        if not self.slow_hashes.remove(OWN):  # Otherwise the search has ended.
            self.do(Cancel(self.audit_queue.task))
        return audit

    # 5. Answer.

    def record_and_answer(self) -> None:
        """Write the new records to the journal, and answer the jobs that are complete."""
        changes, self.changes = self.changes, []
        for job, record in changes:
            if record is not None:
                job.save_record(record)
        for job, _ in changes:
            if not job.queued and job.complete and self.jobs.get(job.id) is job:
                self._close_complete_job(job)
            if not job.audits and self.audited.get(job.id) is job:
                self._forget_job(job)

    def visit_jobs(self) -> None:
        """Measure and report the jobs of this round, and find the short ones among them."""
        jobs = self._jobs_of_round()
        self.active = {job.id: job for job in jobs if job.book.open}
        self.job_queue.find_short_jobs(jobs)
        for job in jobs:
            job.measure(self.now, len(self.jobs), has_miners=self.miners.able_for(job) > 0)
            job.report_progress()
            self.reports.count_proofs(job)
            self.reports.outline(job)

    def _jobs_of_round(self) -> list[Job]:
        """The active jobs and the next of all others, oldest first."""
        if len(self.jobs) > WAITING_A_ROUND:
            self.wake()  # The jobs that this round leaves out may have watchers.
        if len(self.jobs) <= WAITING_A_ROUND or not self._unvisited:
            self._unvisited = list(reversed(self.jobs))
        names = {*self.active, *self._unvisited[-WAITING_A_ROUND:]}
        del self._unvisited[-WAITING_A_ROUND:]
        return sorted(filter(None, map(self.jobs.get, names)), key=order_of)

    def _close_complete_job(self, job: Job) -> None:
        if job.best is None and job.target is None and job.share_limit is None and not job.ended:
            # A job has at least about 32 shares. No miner has named one, so none has searched.
            count = self.search_again(job, job.book.start, job.book.stop)
            self.wake(0.0)
            job.save_record(ShardVoided(job.id, job.book.start, count))
            return
        job.report_end()
        del self.jobs[job.id]
        self.audited[job.id] = job

    def _forget_job(self, job: Job) -> None:
        """Remove the last references to a job that has ended."""
        del self.audited[job.id]
        self.active.pop(job.id, None)
        for miner in self.miners.forget_job(job):
            self.send(miner.peer, messages.Retire(job.id))

    def end_job(self, job: Job, reason: str) -> None:
        """Revoke all leases, so that a job is complete. A `reason` means no answer.

        Audits of a transient job go on: it is so short-lived that hardly any would finish before.
        """
        if not job.is_transient:
            self._drop_audits(job)
        for number in job.book.truncate(job.book.start):
            self.revoke(number)
        self.stop_leasing(job, reason)

    def stop_leasing(self, job: Job, reason: str) -> None:
        """A transient job then ends with its last open lease, or with a proof."""
        job.ended = reason
        self.job_queue.update(job)
        self.changes.append((job, None))

    def _drop_audits(self, job: Job) -> None:
        audit_queue = self.audit_queue
        audit_queue.drop(job=job)
        if audit_queue.own is not None and audit_queue.own.job is job:
            audit_queue.finish(self.stop_own_audit(audit_queue.own))
        for number, audit in list(audit_queue.leased.items()):
            if audit.job is job:
                self.revoke(number)
                audit_queue.finish(audit)

    # The driver.

    def send(self, peer: int, message: object, *, at_once: bool = False) -> None:
        """Nothing that a miner gets depends on a record, so it does not wait for the disk."""
        super().send(peer, message, at_once=at_once or peer in self.miners.by_peer)

    def search(self, puzzle: Puzzle, nonces: range, goal: Goal) -> int:
        """Have the driver search these nonces. Returns the number of the task."""
        self._task += 1
        self.do(Search(self._task, puzzle, nonces, goal))
        return self._task

    def wake(self, seconds: float = WAKE_SECONDS) -> None:
        """Start the next round within this time."""
        if self.now + seconds < self._round_at:
            self._round_at = self.now + seconds
            self.at(self._round_at, self._on_round_timer)

    def _on_round_timer(self) -> None:
        self._round_at = math.inf
        self.run_round()

    def run_round(self) -> None:
        """Look at the jobs; `Pool` says how."""

    # Connections.

    def remove_miner(self, miner: MinerRecord, cause: str) -> None:
        """A miner has left, or must. Its leases follow at the end of the event."""
        self.miners.remove_miner(miner)
        self._departures.append((miner, cause))

    def drop(
        self, session: PoolSession, reason: str, *, final: bool = False, cause: str = "dropped"
    ) -> None:
        """Disconnect a peer and send it the reason; `cause` says why a miner's leases are lost."""
        if session.miner is not None and session.miner.state != "gone":
            self.remove_miner(session.miner, cause)
        super().drop(session, reason, final=final)

    def last_word(self, reason: str, *, final: bool) -> messages.Refused:
        """The reason, for the other end."""
        return messages.Refused(reason[:REASON_CHARACTERS_MAX], final)
