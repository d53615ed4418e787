"""After validation: which shards the pool audits, and what the outcome of an audit means.

Each result is judged in three steps. *Is it possible?* If `result_validation.py` finds a false
share, the miner has lied and is disconnected. *Is it likely?* If there are far fewer shares than
expected (`work/shares.py`), the shard is audited. *Is it true?* Some shards are audited in any
case: all those of a miner's trial (`trial.py`), and later one of `UNAUDITED_MAX` in a row.

**What proves a lie.** The pool has hashed every share that the suspect and the auditor name, so
both lists are correct. If one list lacks a share of the other, that miner has left it out. A miner
on a wire without evidence names only its lowest nonce; there, a lower one is the proof.

**What a lie costs.** A miner that is caught loses its leases, and all its shards since the last
audit that it passed are searched again. If their job has ended, its answer is marked as doubtful.

**What a passed audit is worth.** An audit of a piece says little, because the missing share may be
elsewhere in the shard. Only when the pieces add up to a whole lease does the pool trust the leases
before them, and drop its suspicion.

**Slow functions** give few shares (`slow_hashes.py`), so one passed audit ends no suspicion: only
further shares do. Until then each shard of the miner is audited, and the pool repeats its audits.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from nonsuch.networks.pool import facts, messages, records
from nonsuch.networks.pool.miner_mistakes import likely_mistake
from nonsuch.networks.pool.server.audit_queue import Audit, AuditVerdict
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.job_lifecycle import JobLifecycle
from nonsuch.networks.pool.server.miner_record import LeaseRecord, MinerRecord, Unaudited
from nonsuch.networks.pool.server.result_validation import Quota, Scan, quota_for, validate_result
from nonsuch.networks.pool.server.slow_hashes import OWN, SlowResult, journal_fields
from nonsuch.node import Searched
from nonsuch.work.shares import SHARES_EXPECTED, FalseEvidence, Rehash

UNAUDITED_MAX = 128
"""Shards of a miner in a row without an audit, or without pieces that add up to one. When a miner
is caught, at most two such rows are searched again, and what it returned during the audit; but
never more than `UNAUDITED_KEPT_MAX` shards if auditors only do pieces."""

UNAUDITED_KEPT_MAX = 1024
"""Shards that are remembered of a miner if auditors are so slow that they only do pieces."""

ENDED_KEPT_MAX = 2**16
"""Unconfirmed shards of a miner above which those of ended jobs are forgotten. Audits confirm them
long before, unless a cluster outruns all auditors."""


class AuditPolicy:
    """Handles results: believes them, has them audited, or catches a miner.

    `refill` gives work to a miner whose result had to wait for its check.
    """

    def __init__(
        self, pool: JobLifecycle, rehash: Rehash, refill: Callable[[MinerRecord], int]
    ) -> None:
        self._pool = pool
        self._refill = refill
        self._rehash = rehash

    # A result arrives, and its nonces are hashed.

    def on_result(self, miner: MinerRecord, result: messages.Result) -> bool:
        """Take a miner's result. Returns whether one was expected, even if it is late.

        Raises `RemoteError` if the lease never existed.
        """
        lease = miner.leases.get(result.lease)
        if lease is None:
            return self._pool.ignore_late(miner, result.lease)
        if lease.job.is_slow and result.nonces:
            self._queue_slow_result(lease, result)
        else:
            self._validate_and_merge(lease, result)
        return True

    def _queue_slow_result(self, lease: LeaseRecord, result: messages.Result) -> None:
        """Free the miner's slot, and go on when the driver has hashed the nonces of the result."""
        pool, miner, nonces = self._pool, lease.miner, range(lease.start, lease.stop)
        count = max(0, min(result.stop, lease.stop) - lease.start)
        self._update_miner_rate(lease, count)
        lease.count_tried(min(count, lease.shard.count))
        miner.await_hashing(lease, pool.now)
        pool.miners.update_idle(miner)
        assert lease.quota is not None, "miners without evidence get no slow job"
        then = partial(self._on_result_hashed, lease, result)
        check = SlowResult(lease.job, nonces, result.nonces, lease.quota.limit, then)
        pool.slow_hashes.add(lease.number, check, is_known=lease.is_as_good_as_done)

    def _on_result_hashed(self, lease: LeaseRecord, result: messages.Result, fault: str) -> None:
        if fault:
            self._expel_miner(lease.miner, fault)
        else:
            self._validate_and_merge(lease, result)
            self._refill(lease.miner)

    def _validate_and_merge(self, lease: LeaseRecord, result: messages.Result) -> None:
        pool, miner, job = self._pool, lease.miner, lease.job
        try:
            scan = validate_result(job, lease.quota, lease.start, lease.stop, result, self._rehash)
        except FalseEvidence as error:
            limit = None if lease.quota is None else lease.quota.limit
            cause = likely_mistake(job.puzzle, range(lease.start, lease.stop), limit, result)
            self._expel_miner(miner, f"{error}; {cause}" if cause else str(error))
            return
        if lease.returned_at is None:
            # A doubtful result does not raise the miner's measured rate.
            self._update_miner_rate(lease, 0 if scan.doubtful else scan.stop - lease.start)
        if audit := pool.merge(lease, scan):
            self._finish_audit(audit, miner, scan)
        else:
            miner.standing.drift_of(job).add(scan.expected, len(scan.shares))
            miner.standing.trial_of(job).nonces += lease.searched * job.weight
            self._accept_or_audit(miner, job, lease.start, scan, lease.quota, lease)

    def _update_miner_rate(self, lease: LeaseRecord, count: int) -> None:
        pool = self._pool
        shows_rate = pool.shard_size.shows_rate(lease, count, pool.now)
        pool.miners.on_result(lease, count, pool.now, shows_rate=shows_rate)

    def on_searched(self, event: Searched) -> None:
        """A search of the pool has ended, which may be its audit."""
        audit_queue, audit = self._pool.audit_queue, self._pool.audit_queue.own
        if audit is None or audit_queue.task != event.task:
            return
        if (seconds := self._pool.now - audit_queue.own_began_at) > 0:
            audit_queue.own_rates[audit.job.function] = (event.stop - audit.start) / seconds
        then = partial(self._finish_own_audit, audit, messages.Result(0, event.stop, event.nonces))
        if audit.job.is_slow and event.nonces:
            nonces = range(audit.start, audit.stop)
            check = SlowResult(audit.job, nonces, event.nonces, audit.quota.limit, then)
            self._pool.slow_hashes.add(OWN, check, is_known=True)
        else:
            then("")

    def _finish_own_audit(self, audit: Audit, result: messages.Result, fault: str) -> None:
        assert not fault, f"the pool's own search is wrong: {fault}"
        self._pool.audit_queue.own = None
        job = audit.job
        scan = validate_result(job, audit.quota, audit.start, audit.stop, result, self._rehash)
        self._pool.merge_nonces(job, scan)
        self._finish_audit(audit, None, scan)

    # A shard is believed, or audited.

    def _accept_or_audit(
        self,
        miner: MinerRecord,
        job: Job,
        start: int,
        scan: Scan,
        quota: Quota | None,
        lease: LeaseRecord | None = None,
    ) -> None:
        """Record a shard as done, on disk too unless it will be audited."""
        entry = Unaudited.of(job, start, scan.stop)
        count, stands_for = entry.stop - entry.start, lease.stands_for if lease else 0
        # If all nonces are shares, the pool has hashed them all.
        is_optional = stands_for and self._pool.audit_queue.fraction(miner) < 1
        is_tiny = job.total <= SHARES_EXPECTED or is_optional
        if is_tiny and len(scan.shares) == count:
            self._confirm_trial(miner, job, start, stands_for, count)
            self._save_done_shard(job, entry)
            return
        self._note_unaudited(miner, entry)
        nonces: range | None = range(entry.start, entry.stop)
        if not stands_for:
            nonces = self._audit_range(miner, job, entry, doubtful=scan.doubtful)
        if nonces is not None:
            entry.waits = True
            quota = quota or quota_for(count)
            audit = Audit(job, entry, miner, scan, quota, entry.start, entry.stop, self._pool.now)
            audit.narrow(nonces)
            audit.holds = scan.doubtful or stands_for > 0
            audit.stands_for = stands_for
            audit.is_express = lease is not None and lease.is_express
            self._pool.audit_queue.add(audit)
        else:
            self._save_done_shard(job, entry)

    def _note_unaudited(self, miner: MinerRecord, entry: Unaudited) -> None:
        """The shards of a node's ended jobs go at once: the pool keeps no answer to mark."""
        unaudited = miner.standing.unaudited
        while unaudited and not (unaudited[0].waits or self._pool.open_job_of(unaudited[0])):
            if len(unaudited) < ENDED_KEPT_MAX and not unaudited[0].is_transient:
                break
            unaudited.popleft()
        unaudited.append(entry)

    def _confirm_trial(
        self, miner: MinerRecord, job: Job, start: int, stands_for: int, shares: float
    ) -> None:
        trial, cheats = miner.standing.trial_of(job), self._pool.counts["cheats"]
        trial.confirm(stands_for, start, shares, miner.speed.slots, cheats)

    def _audit_range(
        self, miner: MinerRecord, job: Job, entry: Unaudited, *, doubtful: bool
    ) -> range | None:
        """Which nonces of a shard are searched again: none, all, or a piece."""
        pool, count = self._pool, entry.stop - entry.start
        fraction = pool.audit_queue.fraction(miner)
        pieces = pool.audit_queue.piece_count(miner, job, count, fraction)
        if not self._decide_on_audit(miner, job, count, fraction, pieces) and not doubtful:
            return None
        index = pool.rng.randrange(pieces) if pieces > 1 else 0
        begin, end = count * index // pieces, count * (index + 1) // pieces
        return range(entry.start + begin, entry.start + end)

    def _decide_on_audit(
        self, miner: MinerRecord, job: Job, count: int, fraction: float, pieces: int
    ) -> bool:
        standing, audit_queue = miner.standing, self._pool.audit_queue
        if pieces > 1 or not fraction or job.is_slow:
            standing.forget_oldest(UNAUDITED_KEPT_MAX)
        standing.since_audit += 1
        chosen = self._pool.rng.random() < fraction * pieces
        overdue = fraction > 0 and standing.since_audit * pieces >= UNAUDITED_MAX
        # One passed piece does not settle a suspicion. Wait until each slot has returned a shard.
        is_settled = pieces == 1 or standing.since_audit >= miner.speed.slots
        drift = standing.slow_drift if job.is_slow else standing.drift
        if not (chosen or overdue or (drift.suspicious and is_settled)):
            return False
        # Many slots outrun the auditors as a fast one does, although each shard is short enough.
        is_cluster = miner.speed.slots > 1 and not (drift.suspicious or audit_queue.is_fixed(miner))
        if (pieces > 1 or is_cluster) and audit_queue.is_behind(miner, job, count // pieces):
            return False
        standing.since_audit = 0
        if pieces == 1 and not job.is_slow:
            # This audit settles the suspicion. Thousands of results may arrive before it ends.
            standing.drift.clear()
        return True

    def _save_done_shard(self, job: Job, entry: Unaudited) -> None:
        """Write a shard to disk as done. If it is to be audited, that comes first."""
        start, stop = entry.start, entry.stop
        nonce, digest, more = journal_fields(job, job.nonces_to_save(start, stop))
        seconds = int(100 * (self._pool.now - job.began_at)) / 100
        done = records.ShardDone(job.id, start, stop - start, nonce, digest, seconds, more)
        self._pool.changes.append((job, done))

    def _requeue_shard(self, miner: MinerRecord, job: Job, entry: Unaudited) -> None:
        """Search a shard with far too few shares again: the audit of a piece cannot confirm it."""
        if entry in miner.standing.unaudited:
            miner.standing.unaudited.remove(entry)
            self._pool.search_again(job, entry.start, entry.stop)
            self._pool.changes.append((job, None))

    # The end of an audit.

    def _finish_audit(self, audit: Audit, auditor: MinerRecord | None, scan: Scan) -> None:
        verdict = audit.verdict(scan, blind=auditor is not None and not auditor.evidence)
        if auditor is not None and not self._is_conclusive(audit, auditor, scan, verdict):
            return
        self._pool.audit_queue.finish(audit)
        if verdict.suspect_missed:
            self._on_audit_failed(audit, scan, verdict.suspect_missed, auditor)
        else:
            self._on_audit_passed(audit, auditor)
        if auditor is None and audit.testimony is not None:
            witness, testimony = audit.testimony
            if missed := audit.count_missed(witness, testimony, scan):
                self._expel_auditor(witness, missed, testimony)
        self._pool.changes.append((audit.job, None))

    def _is_conclusive(
        self, audit: Audit, auditor: MinerRecord, scan: Scan, verdict: AuditVerdict
    ) -> bool:
        """Whether this miner's audit is enough. If not, the audit is done again."""
        auditor.standing.drift_of(audit.job).add(scan.expected, len(scan.shares))
        if verdict.auditor_missed:
            self._expel_auditor(auditor, verdict.auditor_missed, scan)
        if verdict.suspect_missed:
            return True
        if verdict.auditor_missed:
            # The auditor has left something out, so its audit does not clear the suspect.
            self._pool.audit_queue.put_back(audit)
            return False
        # Two miners that search nothing of a slow job agree, and neither result is doubtful.
        is_suspect = audit.job.is_slow and auditor.standing.slow_drift.suspicious
        if scan.doubtful or audit.scan.doubtful or is_suspect:
            self._pool.audit_queue.repeat_in_pool(audit, auditor, scan)
            return False
        return True

    def _on_audit_passed(self, audit: Audit, auditor: MinerRecord | None) -> None:
        standing, job, entry = audit.suspect.standing, audit.job, audit.entry
        self._pool.counts["audits"] += 1
        if audit.scan.doubtful and not audit.is_whole:
            self._requeue_shard(audit.suspect, job, entry)
        elif entry in standing.unaudited:
            standing.confirm(entry, audit.part)
            self._save_done_shard(job, entry)
        if (audit.is_whole or entry.is_worth_one) and not audit.job.is_slow:
            standing.drift.clear()
        self._confirm_trial(audit.suspect, job, entry.start, audit.stands_for, audit.quota.expected)
        names = audit.suspect.name, _name_of(auditor)
        self._pool.emit(facts.AuditPassed(*names, job.id, audit.start, audit.stop))

    def _on_audit_failed(
        self, audit: Audit, scan: Scan, missed: int, auditor: MinerRecord | None
    ) -> None:
        suspect, unaudited = audit.suspect, audit.suspect.standing.unaudited
        self._pool.counts["audits failed"] += 1
        if audit.entry in unaudited and _is_audit_trusted(audit, scan, auditor):
            # The shard stays done. If it were free again, miners that cheat and reconnect could
            # keep the others busy with audits alone.
            unaudited.remove(audit.entry)
            if auditor is None:
                self._save_done_shard(audit.job, audit.entry)
            else:
                self._accept_or_audit(auditor, audit.job, audit.start, scan, audit.quota)
        name, job = suspect.name, audit.job.id
        failed = facts.AuditFailed(name, _name_of(auditor), job, audit.start, audit.stop, missed)
        self._pool.emit(failed)
        reason = _missed_text(missed, audit.scan)
        self._expel_miner(suspect, f"{reason} of nonces {audit.start:,} to {audit.stop - 1:,}")

    # A miner that has cheated.

    def _expel_auditor(self, auditor: MinerRecord, missed: int, scan: Scan) -> None:
        self._expel_miner(auditor, f"{_missed_text(missed, scan)} when it audited another miner")

    def _expel_miner(self, miner: MinerRecord, reason: str) -> None:
        """Disconnect a miner, and have the shards that no audit has confirmed searched again."""
        pool, standing = self._pool, miner.standing
        if standing.caught:
            return
        standing.caught = True
        pool.counts["cheats"] += 1
        pool.reports.catches.append((pool.now, miner.peer))
        pool.changes += [(audit.job, None) for audit in pool.audit_queue.drop(suspect=miner)]
        of_ended_jobs = [entry for entry in standing.unaudited if not pool.open_job_of(entry)]
        redone = self._void_unaudited_shards(miner)
        shares, expected = standing.shares
        name, address, results = miner.name, miner.address, miner.results
        # Report the reason before its consequences.
        pool.emit(facts.Cheated(name, address, reason, shares, expected, results, redone))
        pool.doubt_answers(name, of_ended_jobs)
        peer = pool.sessions.get(miner.peer)
        if peer is not None:
            pool.drop(peer, f"cheating: {reason}", cause="cheated")

    def _void_unaudited_shards(self, miner: MinerRecord) -> int:
        """Free the shards that no audit has confirmed. Returns how many nonces they have."""
        pool, redone = self._pool, 0
        for entry in miner.standing.unaudited:
            if job := pool.open_job_of(entry):
                count = entry.stop - entry.start
                redone += pool.search_again(job, entry.start, entry.stop)
                pool.emit(facts.ShardVoided(miner.name, job.id, entry.start, entry.stop))
                pool.changes.append((job, records.ShardVoided(job.id, entry.start, count)))
        miner.standing.unaudited.clear()
        return redone


def _name_of(auditor: MinerRecord | None) -> str:
    return "the pool" if auditor is None else auditor.name


def _missed_text(missed: int, scan: Scan) -> str:
    return f"left out {missed} of {missed + len(scan.named)} shares"


def _is_audit_trusted(audit: Audit, scan: Scan, auditor: MinerRecord | None) -> bool:
    """Whether an audit is as good as a result: done by the pool, or by a miner with evidence."""
    if not audit.is_whole or scan.stop != audit.stop:
        return False
    if auditor is None:
        return True
    return auditor.evidence and not auditor.standing.caught and not scan.doubtful
