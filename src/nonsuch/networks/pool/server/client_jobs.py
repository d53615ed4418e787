"""Jobs of clients: their requests, the journal, and the restart after a crash.

The client chooses the job's id, so every request can be repeated. A `Submit` that arrives again,
because the connection broke before the pool answered, is the same job. `job_limits.py` decides
whether there is room, and `finished_jobs.py` keeps the answers for clients that come back.

A job of the journal that this pool would refuse, because it lacks the hash function or has lower
limits now, is *set aside*: its records stay, until a later start continues it or a client cancels
it.

A job is accepted once its record is on disk, and answered once its answer is. A finished shard need
not be on disk: if its record is lost, the shard is searched again.
"""

from __future__ import annotations

from collections import OrderedDict, defaultdict
from collections.abc import Iterable, Mapping
from itertools import islice
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from nonsuch.errors import LocalError, RemoteError
from nonsuch.networks.pool import facts, messages, records
from nonsuch.networks.pool.liteminer.adapter import adapt_job
from nonsuch.networks.pool.messages import Cause, Request
from nonsuch.networks.pool.records import JOB_SUBJECT, LIFE_SUBJECT
from nonsuch.networks.pool.server.connected_miners import PoolSession
from nonsuch.networks.pool.server.fair_share import order_of
from nonsuch.networks.pool.server.finished_jobs import FinishedJobs
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.job_lifecycle import REASON_CHARACTERS_MAX, JobLifecycle
from nonsuch.networks.pool.server.job_limits import JobLimits
from nonsuch.networks.pool.server.lease_reports import best_so_far, text_and_preset, wanted_hash_of
from nonsuch.networks.pool.server.slow_hashes import cache_digests, journal_fields
from nonsuch.networks.pool.settings import PoolSettings
from nonsuch.work.hashes import MissingHash
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.ranges import RangeSet

SNAPSHOT_RECORDS = 10_000
"""Fewest records of a running job on disk that a snapshot replaces."""

SNAPSHOT_FACTOR = 4
"""The same for each range of done nonces, because a snapshot grows with their number."""

RANK_BITS_MIN = 64
"""As many as LiteMiner compares: precise enough for the share limit of the longest shard."""

STATUSES_MAX = 500
"""Progress reports to one client in a round: some 70 KB. Its other jobs wait for their turn."""

NOT_YOURS = (
    "another person has submitted this job: with a key, you can cancel jobs of your own; with its"
    " token, the owner of the pool can cancel all; to keep your jobs on a new machine, set"
    " NONSUCH_USER or user= to a secret of your own"
)

CANCELLED = "this job was cancelled"

EXPIRED = (
    "the job has finished, but its answer has expired: the pool keeps only its latest answers, so"
    " submit the job again"
)

_OfJob = messages.Submit | messages.Watch | messages.Schedule | messages.Withdraw


class RequestRefused(RemoteError):
    """A well-formed request that the pool cannot grant. A batch may have thousands of them."""

    cost = 0


class Forbidden(RequestRefused):
    """A request to change another person's job. The log shows each, so a peer may send a few."""

    cost = 50


class Watcher(msgspec.Struct):
    """A client of a job: whether it `fetches` the answer, and the `proofs` that it was sent."""

    fetches: bool = False
    proofs: tuple[int, ...] = ()


class SetAside(NamedTuple):
    """A job of the journal that the pool cannot continue, and `why`."""

    opened: records.JobOpened
    why: str
    order: int


class ClientJobs:
    """Everything that clients can ask for."""

    def __init__(self, pool: JobLifecycle) -> None:
        self.pool = pool
        self.open: dict[str, ClientJob] = {}
        self.finished = FinishedJobs(pool)
        self.aside: dict[str, SetAside] = {}
        self.watched = defaultdict[int, OrderedDict[ClientJob, None]](OrderedDict)
        self.due = defaultdict[int, dict[ClientJob, None]](dict)
        """By connection: its jobs, and those of them that have progress to report."""
        self.limits = JobLimits(pool.settings)

    # Requests of clients. Each method raises `RemoteError` if it refuses the request.

    def submit(self, peer: PoolSession, submit: messages.Submit) -> None:
        """Accept a job, or watch it if it is already known. Its user can repeat a doubtful one."""
        pool = self.pool
        if pool.settings.refuses_jobs:
            raise self.refusal(peer, submit, pool.settings.refuses_jobs)
        if submit.job.startswith(facts.TRIAL_JOB):
            reason = f"ids that begin with {facts.TRIAL_JOB!r} are the pool's own: choose another"
            raise self.refusal(peer, submit, reason)
        opened = _job_opened_record(peer, submit)
        self._refuse_if_set_aside(peer, submit)
        existing = pool.jobs.get(submit.job) or self.finished.kept.get(submit.job)
        if existing is not None:
            if (existing.opened.question, existing.opened.stays) != (opened.question, opened.stays):
                raise self.refusal(peer, submit, messages.ID_IN_USE)
            is_doubtful = isinstance(existing, records.JobClosed) and existing.doubtful
            if not (is_doubtful and existing.opened.user == opened.user):
                self.watch(peer, messages.Watch(submit.job), fetches=not submit.detached)
                return
        if submit.again and (gone := self.finished.gone.get(submit.job)) and not gone.expired:
            raise self.refusal(peer, submit, CANCELLED, "cancelled")
        if limit := self.limits.refusal(opened, len(self.watched.get(peer.number, ()))):
            raise self.refusal(peer, submit, f"job limit {limit}; try again later", "later")
        try:
            puzzle = validate_job(opened, pool.settings)
        except LocalError as error:
            raise self.refusal(peer, submit, str(error)) from None
        self.finished.forget(submit.job)
        job = self.open[submit.job] = ClientJob(self, opened, owner=peer.number, puzzle=puzzle)
        if peer.is_transient:
            job.make_transient(peer, submit.label)
        job.uses_reserve = self.limits.is_at_limit(job.user)
        self.limits.count(job, 1)
        job.add_watcher(peer, fetches=not submit.detached)
        prepare_job(job, {})
        pool.open_job(job, opened)

    def watch(self, peer: PoolSession, watch: messages.Watch, *, fetches: bool = True) -> None:
        """Send progress and the answer of a job to this peer; at once if the job is done."""
        pool = self.pool
        job = self.finished.kept.get(watch.job) or self._find_open_job(peer, watch)
        if watch.describe:
            pool.send(peer.number, job.opened.question)
        if isinstance(job, records.JobClosed):
            pool.send(peer.number, job.status)
            pool.send(peer.number, job.answer)
            if fetches:
                self.finished.mark_fetched(watch.job, peer.person)
        else:
            job.add_watcher(peer, fetches=fetches)
            job.send_status(peer.number)

    def schedule(self, peer: PoolSession, request: messages.Schedule) -> None:
        """Pause or resume a job, or change its priority. That is on disk before the answer."""
        job = self._find_open_job(peer, request)
        self._require_access(peer, request, job.opened)
        paused = job.paused if request.paused is None else request.paused
        priority = job.priority if request.priority is None else request.priority
        if (paused, priority) != (job.paused, job.priority):
            self.limits.count(job, -1)
            self.pool.schedule(job, paused=paused, priority=priority)
            self.limits.count(job, 1)
            job.save_record(job.scheduled)
            self.pool.emit(facts.JobScheduled(job.id, paused, priority, peer.name, peer.address))
        self.watch(peer, messages.Watch(job.id), fetches=False)

    def withdraw(self, peer: PoolSession, withdraw: messages.Withdraw) -> None:
        """End a job that its client no longer needs."""
        if withdraw.job in self.aside:
            self._cancel_set_aside_job(peer, withdraw)
            return
        name, finished = withdraw.job, self.finished
        if withdraw.final and name in finished.kept:
            finished.mark_fetched(name, peer.person)
        elif withdraw.final and not (name in self.pool.jobs or name in finished.gone):
            gone = records.JobGone(name, expired=False, user=peer.user)
            finished.mark_gone(gone, self.pool.next_order())
        job = self._find_open_job(peer, withdraw)
        self._require_access(peer, withdraw, job.opened)
        job.add_watcher(peer, fetches=False)
        job.ended_by = peer.name, peer.address
        if withdraw.is_renewed and job.is_transient:
            self.pool.stop_leasing(job, "withdrawn")
            job.send_status(peer.number)
        else:
            self.pool.end_job(job, "withdrawn")

    def clear(self, person: str) -> None:
        """Have all clients of this person cancel the jobs that wait in them."""
        for peer in self.pool.sessions.values():
            if peer.takes_clear and person and peer.person == person:
                self.pool.send(peer.number, messages.Clear())

    def _cancel_set_aside_job(self, peer: PoolSession, withdraw: messages.Withdraw) -> None:
        pool, name = self.pool, withdraw.job
        self._require_access(peer, withdraw, self.aside[name].opened)
        opened, _, order = self.aside.pop(name)
        self.finished.mark_gone(records.JobGone(name, expired=False, user=opened.user), order)
        pool.send(peer.number, messages.Ended(name, "withdrawn", "cancelled"))
        pool.emit(facts.JobEnded(name, "withdrawn", peer.name, peer.address))

    def _require_access(self, peer: PoolSession, request: _OfJob, job: records.JobOpened) -> None:
        if peer.right != "all" and not (peer.person and peer.person == job.person):
            self.pool.emit(facts.WithdrawalRefused(job.job, peer.name, peer.address))
            is_withdrawal = isinstance(request, messages.Withdraw)
            reason = NOT_YOURS if is_withdrawal else NOT_YOURS.replace("cancel", "change")
            raise self.refusal(peer, request, reason, "forbidden")

    def _refuse_if_set_aside(self, peer: PoolSession, request: _OfJob) -> None:
        if request.job in self.aside:
            raise self.refusal(peer, request, self.aside[request.job].why, "aside")

    def _find_open_job(self, peer: PoolSession, request: _OfJob) -> ClientJob:
        """The open job that a client names. Raises `RequestRefused` if clients have no such job."""
        if job := self.open.get(request.job):
            return job
        self._refuse_if_set_aside(peer, request)
        if request.job in self.finished.kept:
            raise self.refusal(peer, request, "this job is already done", "done")
        gone = self.finished.gone.get(request.job)
        if gone is None:
            raise self.refusal(peer, request, "this pool has no job with this id", "unknown")
        if gone.expired:
            raise self.refusal(peer, request, EXPIRED, "expired")
        raise self.refusal(peer, request, CANCELLED, "cancelled")

    def on_client_left(self, peer: PoolSession) -> None:
        """A client's connection has ended."""
        self.due.pop(peer.number, None)
        for job in self.watched.pop(peer.number, ()):
            del job.watchers[peer.number]
            if job.owner == peer.number and not job.opened.stays:
                reason = "its client disconnected and cannot come back for the answer"
                self.pool.end_job(job, reason)

    def refusal(
        self, peer: PoolSession, request: Request, reason: str, cause: Cause = "refused"
    ) -> RequestRefused:
        """Refuse a request in the order of the answers. Returns the error to raise."""
        reason = reason[:REASON_CHARACTERS_MAX]
        if isinstance(request, messages.Ask):
            self.pool.send(peer.number, messages.Refused(reason))
        else:
            self.pool.send(peer.number, messages.Ended(request.job, reason, cause))
        return Forbidden(reason) if cause == "forbidden" else RequestRefused(reason)

    def send_reports(self) -> None:
        """Each client that waits gets one at least, or it would take the pool for silent."""
        for number, watched in self.watched.items():
            for job in [*islice(self.due[number], STATUSES_MAX)] or [*islice(watched, 1)]:
                self.due[number].pop(job, None)
                watched.move_to_end(job)
                job.send_status(number)

    # Restart.

    def restore(self, replay: records.Replay) -> None:
        """Restore the jobs and answers that are on disk."""
        pool = self.pool
        pool.replace(LIFE_SUBJECT, records.Life(replay.life + 1))
        for gone in replay.gone.values():
            self.finished.remember(gone, pool.next_order())
        for closed in replay.closed.values():
            self.finished.keep(closed, pool.next_order())
        pool.counts["restored"] = len(self.finished.kept)
        for saved in replay.open.values():
            if not saved.opened.stays:
                pool.replace(JOB_SUBJECT + saved.opened.job, None)
                continue
            try:
                puzzle = validate_job(saved.opened, pool.settings)
            except LocalError as error:
                why = f"the job is kept for a later start: {error}"
                self.aside[saved.opened.job] = SetAside(saved.opened, why, pool.next_order())
                pool.emit(facts.JobSetAside(saved.opened.job, str(error)))
            else:
                self._restore_job(saved, puzzle)
        pool.record_and_answer()
        if replay.count:
            pool.emit(facts.Restored(len(pool.jobs), len(self.finished.kept), replay.count))

    def _restore_job(self, saved: records.OpenJob, puzzle: Puzzle) -> None:
        job = self.open[saved.opened.job] = ClientJob(self, saved.opened, saved.done, puzzle=puzzle)
        job.written = saved.records
        job.began_at -= saved.seconds
        if saved.scheduled is not None:
            job.paused, job.priority = saved.scheduled.paused, saved.scheduled.priority
        self.limits.count(job, 1)
        prepare_job(job, saved.nonces)
        self.pool.reports.continued(job)
        self.pool.open_job(job)


class ClientJob(Job):
    """A job that the connection `owner` has submitted. It has `written` records in the journal."""

    def __init__(
        self,
        jobs: ClientJobs,
        opened: records.JobOpened,
        done: Iterable[range] = (),
        owner: int = 0,
        puzzle: Puzzle | None = None,
    ) -> None:
        super().__init__(opened, jobs.pool.now, done, puzzle)
        self._jobs, self._pool = jobs, jobs.pool
        self._subject = JOB_SUBJECT + self.id
        self.owner = owner
        self.watchers: dict[int, Watcher] = {}
        self.ended_by = ("", "")
        self.written = 0

    def make_transient(self, peer: PoolSession, label: str) -> None:
        """It is a job of this node, and renews the node's latest one with the same label."""
        self.flow, self.label = peer.address or str(peer.number), label
        alike = (job for job in self._jobs.watched[peer.number] if job.label == label)
        if last := max(alike, key=order_of, default=None):
            self.renews = last.id
            self.earlier_hashes = last.earlier_hashes + last.done + last.book.leased
            self.earlier_seconds = last.earlier_seconds + self.began_at - last.began_at

    def add_watcher(self, peer: PoolSession, *, fetches: bool) -> None:
        """Its next report has all proofs again. Only the owner fetches the answer."""
        watcher = self.watchers.setdefault(peer.number, Watcher())
        watcher.fetches |= fetches and self.opened.person in ("", peer.person)
        watcher.proofs = ()
        self._jobs.watched[peer.number][self] = None

    @property
    def scheduled(self) -> records.JobScheduled:
        """The record of its pause and its priority."""
        return records.JobScheduled(self.id, self.paused, self.priority)

    def save_record(self, record: records.Record) -> None:
        """Write one more record, or a snapshot that replaces them all."""
        self.written += 1
        if self.is_transient:
            pass  # It would not continue after a restart.
        elif SNAPSHOT_RECORDS <= self.written >= SNAPSHOT_FACTOR * len(self.book.done):
            self.written = 0
            self._pool.replace(self._subject, self._snapshot_record())
        else:
            self._pool.keep(self._subject, record)
        if record is self.opened:
            self._emit_job_accepted()

    def _snapshot_record(self) -> records.JobSnapshot:
        """What a restart needs. A shard that waits for an audit, even of a piece, is not done."""
        done = RangeSet(self.book.done)
        for audit in self._pool.audit_queue:
            if audit.job is self:
                done.remove(audit.entry.start, audit.entry.stop)
        parts = tuple((part.start, part.stop - part.start) for part in done)
        seconds = self._pool.now - self.began_at
        nonce, digest, more = journal_fields(self, self.nonces_to_save(0, self.opened.last + 1))
        return records.JobSnapshot(self.opened, parts, nonce, digest, seconds, more, self.scheduled)

    def _emit_job_accepted(self) -> None:
        pool, opened = self._pool, self.opened
        pool.counts["jobs"] += 1
        client, (message, preset) = pool.sessions[self.owner], text_and_preset(self.puzzle)
        accepted = facts.JobAccepted(
            self.id,
            opened.first,
            opened.last,
            miners=len(pool.miners.by_peer),
            message=self.label or message,
            preset="" if self.label else preset,
            client=client.name,
            address=client.address,
            function=self.function,
            wanted=wanted_hash_of(self),
            owner=opened.owner,
            count=opened.count,
            priority=opened.priority,
            node=self.flow,
            renews=self.renews,
        )
        pool.emit(accepted)
        self.send_status(self.owner)

    def report_best(self) -> None:
        """See `Job`."""
        if self.best_shown is not None:
            self._pool.emit(best_so_far(self))

    def report_progress(self) -> None:
        """See `Job`."""
        for number in self.watchers:
            self._jobs.due[number][self] = None

    def send_status(self, number: int) -> None:
        """Send a watcher the progress, with the proofs that it lacks."""
        watcher, stop = self.watchers[number], self._confirmed_stop()
        before = watcher.proofs
        if self.opened.count > 1:
            watcher.proofs = tuple(self.so_far_in(self.book.start, stop))
        elif self.proofs:
            stop = min(stop, self.proofs[0])
        # The list changes further down only if a cheater has hidden a proof.
        kept = len(before) * (watcher.proofs[: len(before)] == before)
        proofs, searched = watcher.proofs[kept:], min(stop - self.book.start, messages.COUNT_MAX)
        status = self._pool.reports.status(self)
        self._pool.send(number, replace(status, proofs_from=kept, proofs=proofs, searched=searched))
        self._pool.wake()

    def _confirmed_stop(self) -> int:
        """The first nonce that is not searched, or whose audit is open."""
        book, audits = self.book, self._pool.audit_queue if self.audits else ()
        audited = (audit.entry.start for audit in audits if audit.job is self)
        gap = next(iter(book.done.gaps(book.start, book.stop)), range(book.stop, book.stop))
        return min([gap.start, *audited])

    def report_end(self) -> None:
        """The answer, or the end without one, is on disk before it is sent."""
        pool = self._pool
        del self._jobs.open[self.id]
        self._jobs.limits.count(self, -1)
        for number in self.watchers:
            del self._jobs.watched[number][self]
            self._jobs.due[number].pop(self, None)
        if self.ended and not self.is_transient:
            gone = records.JobGone(self.id, expired=False, user=self.user)
            self._jobs.finished.mark_gone(gone, self.order)
        if self.ended:
            self._notify_watchers(messages.Ended(self.id, self.ended, "cancelled"))
            node = self.flow if self.ended_by[1] in ("", self.flow) else ""
            pool.emit(facts.JobEnded(self.id, self.ended, *self.ended_by, node))
        else:
            self._save_and_send_answer()

    def _save_and_send_answer(self) -> None:
        pool, hashes = self._pool, min(messages.COUNT_MAX, self.done)
        nonce, more = next(iter(self.so_far), None), self.so_far[1:]
        seconds = pool.now - self.began_at
        fetched = any(watcher.fetches for watcher in self.watchers.values())
        closed = records.JobClosed(self.opened, nonce, hashes, seconds, tuple(more), fetched)
        pool.counts["finished"] += 1
        if not self.is_transient:
            pool.replace(self._subject, closed)
            self._jobs.finished.keep(closed, self.order)
        status = closed.status
        self._notify_watchers(status, closed.answer)
        digest = "" if nonce is None else self.hasher.prove(nonce).hexdigest
        details = digest, status.characters, len(more), self.label
        pool.emit(facts.JobFinished(self.id, nonce, hashes, seconds, *details))

    def _notify_watchers(self, *notices: object) -> None:
        for watcher in self.watchers:
            for message in notices:
                self._pool.send(watcher, message)


def _job_opened_record(peer: PoolSession, submit: messages.Submit) -> records.JobOpened:
    question = submit.job, submit.puzzle, submit.first, submit.last, submit.target
    owner = peer.can_return and not peer.is_transient, peer.person, peer.owner
    return records.JobOpened(*question, *owner, submit.count, submit.priority)


def validate_job(opened: records.JobOpened, settings: PoolSettings) -> Puzzle:
    """The job's puzzle. Raises `LocalError` if it or the range is invalid, or too costly."""
    try:
        puzzle = opened.puzzle.puzzle()
    except MissingHash as error:
        raise LocalError(f"the pool lacks the job's hash function; there, {error}") from None
    settings.hash_limits.check(puzzle, "pool")
    if not opened.first <= opened.last < puzzle.nonce.count:
        raise LocalError(
            f"nonces {opened.first} to {opened.last} are not a range within"
            f" [0, {puzzle.nonce.count - 1}]"
        )
    if puzzle.function.is_slow and opened.last == messages.COUNT_MAX < 2 * opened.first:
        # A result cannot say that it ends behind this nonce. No miner gets there from afar.
        raise LocalError(f"with a slow function, end the range before nonce {opened.last}")
    if (bits := min(puzzle.rank_bits, 8 * puzzle.function.size)) < RANK_BITS_MIN:
        raise LocalError(
            f"the puzzle compares {bits} bits; a pool needs at least"
            f" {RANK_BITS_MIN}, or miners would have to send too many shares"
        )
    if opened.target is not None:
        messages.target_of(opened.target, puzzle.origin)
    elif opened.count > 1:
        raise LocalError(f"a job for {opened.count} proofs needs a target")
    return puzzle


def prepare_job(job: Job, best: Mapping[int, bytes]) -> None:
    """Make a job ready to be opened. `best` has its best nonces and digests from the journal."""
    if job.is_slow:
        cache_digests(job, best)
    else:
        adapt_job(job)
    for nonce in sorted(best):
        job.merge((), job.hasher.prove(nonce).merit)
