"""A client with many jobs on one connection: it keeps them going until each has ended.

Its user sends the protocol's own requests from `LOCAL`, and gets the pool's `Welcome`, `Status`,
`Submit` and `Report` back. Each job ends with an `Answer` or an `Ended`, and each `Schedule` or
`Withdraw` with a `Decided` or with the end of its job. The user must check each answer.

**Room.** A pool takes only some hundred jobs of a connection. The others wait here, by priority.
A tenth of the room is kept for jobs that should run before those at the pool. If the pool is full,
the tracker waits, and then offers one job after the other.

**Repeats.** On a new connection it sends all open requests again. That does no harm, because the
client has chosen the ids of its jobs.
"""

from __future__ import annotations

import heapq
import math
import random
from collections import deque
from itertools import count

import msgspec
from msgspec.structs import replace

from nonsuch.basics.token_buckets import Budget
from nonsuch.core import Caller, Unexpected
from nonsuch.networks.pool import facts, messages
from nonsuch.networks.pool.client import TOO_OLD, cause_of
from nonsuch.networks.pool.heartbeats import ANSWER_SECONDS
from nonsuch.networks.pool.link import PoolLink
from nonsuch.node import LOCAL, Backoff, Connected, Disconnected, Started

EARLIER_JOBS_MAX = 100
"""Jobs of one connection that a pool takes if its welcome names no number."""

RESERVE_PART = 0.1
"""The part of a connection's jobs that is kept for urgent ones."""

REQUESTS_MAX = messages.WORDS_MAX * 3 // 4
"""Requests in a second. The margin to the pool's limit is for those that arrive together."""

RETRY_SECONDS = 0.05
"""How long requests wait when that limit is reached."""

PROOFS_OPEN_MAX = 4 * messages.PROOFS_MAX
"""Proofs that the jobs at the pool ask for together. A pool disconnects a client that leaves a
megabyte unread, and all their answers may come at once."""

REDIAL_SECONDS_MIN = 0.1
"""A tracker with little patience connects again sooner than usual, but not sooner than this."""

HEARTBEAT_SECONDS = 20.0
"""How often the tracker speaks. A pool disconnects a client without jobs after a minute."""

_HEARTBEAT = messages.Ask(after=messages.COUNT_MAX)
"""A request that all pools know, for a report without jobs."""

_CAUSES_OF_OPEN_JOB = ("done", "forbidden", "later")


class Decided(msgspec.Struct, frozen=True):
    """To `LOCAL`: the pool has done what was asked for this job, or not for this `reason`.

    Without a `job`, the tracker has no connection, and gives up all that `Ask` has asked.
    """

    job: str
    reason: str = ""
    cause: str = ""


class TrackedJob(msgspec.Struct, eq=False):
    """A job. `opening` makes the pool report on it, and `change` is an open request to change it.

    The pool may have the job if it `was_sent`, and has it if it `is_accepted`. A job that
    `is_held` is paused before it was sent. A `Schedule` `is_applied` once a status has shown it.
    `rank` is its priority at the pool, and below all priorities while it is paused there.
    """

    opening: messages.Submit | messages.Watch
    number: int
    change: messages.Schedule | messages.Withdraw | None = None
    was_sent: bool = False
    is_accepted: bool = False
    is_held: bool = False
    is_applied: bool = False
    rank: float = 0.0

    @property
    def proofs(self) -> int:
        """The proofs that it asks for; 0 for a job of another client, which needs no room."""
        return self.opening.count if isinstance(self.opening, messages.Submit) else 0


class JobTracker(Caller):
    """The core. Without a pool, its jobs end with the cause "later".

    That happens after `contact_seconds` if no pool has ever answered, and after `outage_seconds`
    otherwise. The tracker still tries to connect. It has a `failure` if the pool refuses its hello.
    """

    link: PoolLink

    def __init__(
        self,
        hello: messages.Hello,
        rng: random.Random,
        *,
        contact_seconds: float = math.inf,
        outage_seconds: float = math.inf,
    ) -> None:
        super().__init__()
        self.link = PoolLink(self, hello, rng)
        self._rng = rng
        self._patience_seconds, self._outage_seconds = contact_seconds, outage_seconds
        self._give_up_at = math.inf
        self._why_lost = ""
        self.failure: str | None = None
        self.heard = False
        self._welcome: messages.Welcome | None = None
        self._jobs: dict[str, TrackedJob] = {}
        self._numbers = count()
        self._unsent: list[tuple[int, int, str]] = []
        """A heap of priority, number and id. An entry is void if the job has another number."""
        self._outbox: deque[messages.Request] = deque()
        self._asks: deque[messages.Ask] = deque()
        self._budget = Budget(REQUESTS_MAX, REQUESTS_MAX)
        self._room = self._room_max = self._jobs_max = 1  # The welcome has the number.
        self._backoff = Backoff()
        self._sent = self._sent_proofs = 0
        self._is_waiting = True

    # Requests of the user.

    def on_local(self, message: object) -> None:
        """Take a request."""
        match message:
            case messages.Submit() | messages.Watch():
                self._track_job(message)
            case messages.Schedule() | messages.Withdraw():
                self._request_change(message)
            case messages.Ask():
                self._request_report(message)
            case _:
                raise TypeError(f"a tracker takes requests, not {type(message).__name__}")
        if self._why_lost:
            self._schedule_give_up()

    def _track_job(self, opening: messages.Submit | messages.Watch) -> None:
        if opening.job not in self._jobs:
            job = self._jobs[opening.job] = TrackedJob(opening, 0)
            self._enqueue_job(job)

    def _enqueue_job(self, job: TrackedJob) -> None:
        if isinstance(job.opening, messages.Watch):
            self._send_submit_or_watch(job)
            return
        job.number, job.rank = next(self._numbers), job.opening.priority
        if not job.is_held and self._may_jump_queue(job):
            self._send_submit_or_watch(job)
        else:
            heapq.heappush(self._unsent, (-job.opening.priority, job.number, job.opening.job))

    def _may_jump_queue(self, job: TrackedJob) -> bool:
        """Whether it may use the reserve: it would wait for jobs that should not run before it."""
        is_refused = self.planned_at(self._allow_one_more_job) < math.inf
        if is_refused or not self._room_max <= self._sent < self._jobs_max:
            return False
        if (first := self._next_unsent_job()) and first.rank >= job.rank:
            return False
        ranks = [sent.rank for sent in self._jobs.values() if sent.was_sent and sent.proofs]
        return max(ranks) == -math.inf or any(-math.inf < rank < job.rank for rank in ranks)

    def _next_unsent_job(self) -> TrackedJob | None:
        while self._unsent:
            _, number, name = self._unsent[0]
            job = self._jobs.get(name)
            if job is not None and job.number == number and not (job.is_held or job.was_sent):
                return job
            heapq.heappop(self._unsent)
        return None

    def _request_change(self, change: messages.Schedule | messages.Withdraw) -> None:
        job = self._jobs.get(change.job)
        if job is None:
            self.send(LOCAL, Decided(change.job))  # It has ended meanwhile.
        elif not isinstance(job.change, messages.Withdraw):
            job.change, job.is_applied = _merge_job_changes(job.change, change), False
            if job.is_accepted:
                self._outbox.append(job.change)
            elif not job.was_sent:
                self._change_unsent_job(job)

    def _change_unsent_job(self, job: TrackedJob) -> None:
        change, job.change, submit = job.change, None, job.opening
        if isinstance(change, messages.Withdraw):
            self._end_job(messages.Ended(change.job, "withdrawn", "cancelled"))
            return
        if change is not None and isinstance(submit, messages.Submit):
            job.is_held = job.is_held if change.paused is None else change.paused
            if change.priority is not None:
                job.opening = replace(submit, priority=change.priority)
            self.send(LOCAL, Decided(change.job))
        self._enqueue_job(job)

    def _request_report(self, ask: messages.Ask) -> None:
        self._asks.append(ask)
        self._outbox.append(ask)

    # Sending.

    def settle(self) -> None:
        """Send what the pool has room for."""
        if not self.link.peer:
            return
        while self._sent < self._room and self._sent_proofs < PROOFS_OPEN_MAX:
            if (job := self._next_unsent_job()) is None:
                break
            self._send_submit_or_watch(job)
        while self._outbox and self._try_send_request(self._outbox[0]):
            self._outbox.popleft()
        is_waiting = self._welcome is None or bool(self._asks) or self._sent > 0
        if is_waiting != self._is_waiting:
            self._is_waiting = is_waiting
            self.link.expect_every(ANSWER_SECONDS if is_waiting else math.inf)

    def _send_submit_or_watch(self, job: TrackedJob) -> None:
        self._update_sent_counts(job, 1)
        self._outbox.append(job.opening)

    def _update_sent_counts(self, job: TrackedJob, sign: int) -> None:
        job.was_sent = sign > 0
        self._sent += sign * bool(job.proofs)
        self._sent_proofs += sign * job.proofs

    def _try_send_request(self, request: messages.Request) -> bool:
        if not isinstance(request, messages.Ask) and request.job not in self._jobs:
            return True
        if feature := _needed_pool_feature(request):
            if self._welcome is None:
                return False
            if self._welcome.job_version < messages.JOB_VERSION:
                assert not isinstance(request, messages.Ask)
                cause = "forbidden" if isinstance(request, messages.Schedule) else "refused"
                self._on_ended(messages.Ended(request.job, TOO_OLD.format(feature), cause))
                return True
        cost = messages.ASK_WORDS if isinstance(request, messages.Ask) else 1
        if not self._budget.spend(self.now, cost):
            self.at(self.now + RETRY_SECONDS, self.settle)
            return False
        self.link.send(request)
        return True

    def _send_heartbeat(self) -> None:
        self.at(self.now + HEARTBEAT_SECONDS, self._send_heartbeat)
        if not self._asks:
            self._request_report(_HEARTBEAT)

    # The connection.

    def on_started(self, event: Started) -> None:
        """Connect."""
        self._give_up_at = self.now + self._patience_seconds
        super().on_started(event)

    def on_connected(self, event: Connected) -> None:
        """Send all open requests."""
        super().on_connected(event)
        self._budget, self._is_waiting = Budget(REQUESTS_MAX, REQUESTS_MAX), True
        self._outbox = deque(self._asks)
        for job in self._jobs.values():
            if job.is_accepted and isinstance(job.opening, messages.Submit):
                job.opening = replace(job.opening, again=True)
            job.is_accepted = False
            if job.was_sent:
                self._outbox.append(job.opening)
        self.at(self.now + HEARTBEAT_SECONDS, self._send_heartbeat)

    def on_disconnected(self, event: Disconnected) -> None:
        """Connect again, and give the jobs up if that takes too long."""
        if not self.link.is_of(event):
            return
        self._welcome, self._why_lost = None, event.why
        self.cancel(self._send_heartbeat)
        self.link.told |= self.now >= self._give_up_deadline  # The end of the jobs is the report.
        self.link.disconnected(event)
        self._schedule_give_up()

    def _schedule_give_up(self) -> None:
        self._give_up_at = min(self._give_up_at, self.now + self._patience_seconds)
        self.at(self._give_up_deadline, self._give_up_jobs)
        if self.planned_at(self.link.dial) < math.inf:  # The pool may be back already.
            self.link.dial_before(self.now + max(self._patience_seconds / 2, REDIAL_SECONDS_MIN))

    @property
    def _give_up_deadline(self) -> float:
        """When the client gives its jobs up. After its own pause, the time begins again."""
        return max(self._give_up_at, self.resumed_at + self._patience_seconds)

    def _give_up_jobs(self) -> None:
        if self.now < self._give_up_deadline:
            self.at(self._give_up_deadline, self._give_up_jobs)
            return
        self._give_up_at = math.inf
        self._end_all_jobs(self._why_lost, "later")

    def _end_all_jobs(self, reason: str, cause: str) -> None:
        for name in list(self._jobs):
            self._end_job(messages.Ended(name, reason, cause))
        self._unsent.clear()
        self._outbox.clear()
        self._asks.clear()
        self.send(LOCAL, Decided("", reason, cause))
        self.link.close(reason)  # Or a late report would count for a later request.

    # Messages of the pool.

    def take(self, message: object) -> None:
        """Take a message."""
        self.link.note_message()
        match message:
            case messages.Status():
                self._on_status(message)
            case messages.Answer():
                self._on_answer(message)
            case messages.Ended():
                self._on_ended(replace(message, cause=cause_of(message)))
            case messages.Submit():
                self.send(LOCAL, message)
            case messages.Report() if self._asks:
                if self._asks.popleft() is not _HEARTBEAT:
                    self.send(LOCAL, message)
            case messages.Welcome():
                self._on_welcome(message)
            case messages.Refused():
                self._on_refused(message)
            case _:
                raise Unexpected(message, "from the pool")

    def _on_welcome(self, welcome: messages.Welcome) -> None:
        self._welcome, self.heard = welcome, True
        self._jobs_max = welcome.jobs_max or EARLIER_JOBS_MAX
        self._room = self._room_max = self._jobs_max - int(RESERVE_PART * self._jobs_max)
        self._patience_seconds, self._give_up_at = self._outage_seconds, math.inf
        self._why_lost = ""
        self.cancel(self._give_up_jobs)
        self.link.settled()
        self.send(LOCAL, welcome)

    def _on_refused(self, refused: messages.Refused) -> None:
        self.heard = True
        if refused.final:
            self.failure = refused.reason
            self._end_all_jobs(refused.reason, "refused")
            self.finish()
        else:
            self.emit(facts.PoolRefused(refused.reason, False))
            self.link.close(refused.reason)

    def _on_status(self, status: messages.Status) -> None:
        job = self._jobs.get(status.job)
        if job is None or status.is_last:  # The answer follows the last one.
            return
        self.send(LOCAL, status)
        job.rank = -math.inf if status.paused else status.priority
        if not job.is_accepted:
            job.is_accepted = True
            self._raise_job_limit()
            if job.change is not None:
                self._outbox.append(job.change)
        elif isinstance(change := job.change, messages.Schedule):
            is_paused = change.paused in (None, status.paused)
            job.is_applied |= is_paused and change.priority in (None, status.priority)
            if job.is_applied and status.is_settled:
                job.change = None
                self.send(LOCAL, Decided(status.job))

    def _on_answer(self, answer: messages.Answer) -> None:
        job = self._jobs.get(answer.job)
        if job is None:
            return
        if job.proofs and self._welcome is not None and self._welcome.job_version > 1:
            self._budget.refund()
        self._end_job(answer)

    def _on_ended(self, ended: messages.Ended) -> None:
        job = self._jobs.get(ended.job)
        if job is None:
            return
        if ended.cause not in _CAUSES_OF_OPEN_JOB:
            self._end_job(ended)
        elif ended.cause == "forbidden":
            job.change = None
            self.send(LOCAL, Decided(ended.job, ended.reason, ended.cause))
        elif ended.cause == "later":
            self._retry_job_later(job, is_full=ended.reason.startswith("job limit"))

    def _retry_job_later(self, job: TrackedJob, *, is_full: bool) -> None:
        if not is_full:
            # The pool has read requests together that were sent apart.
            self._budget.spend(self.now, self._budget.left(self.now))
            if request := job.change if job.is_accepted else job.opening:
                self._outbox.append(request)
        elif job.was_sent and not job.is_accepted:
            self._update_sent_counts(job, -1)
            self._room = min(self._sent, self._room_max)
            if self.planned_at(self._allow_one_more_job) == math.inf:
                seconds = self._backoff.next_seconds(self._rng.random())
                self.at(self.now + seconds, self._allow_one_more_job)
                self.emit(facts.PoolRefused("it has too many jobs", False))
            self._change_unsent_job(job)

    def _allow_one_more_job(self) -> None:
        self._room = min(self._room_max, self._sent + 1)

    def _raise_job_limit(self) -> None:
        """The pool has accepted a job: offer it one more, unless it has just been full."""
        if self._room < self._room_max and self.planned_at(self._allow_one_more_job) == math.inf:
            self._room += 1
            if self._room == self._room_max:
                self._backoff.reset()

    def _end_job(self, ending: messages.Answer | messages.Ended) -> None:
        job = self._jobs.pop(ending.job)
        if job.was_sent:
            self._update_sent_counts(job, -1)
        self.send(LOCAL, ending)

    def check_invariants(self) -> None:
        """Assert every invariant."""
        sent = [job for job in self._jobs.values() if job.was_sent]
        assert self._sent == sum(bool(job.proofs) for job in sent)
        assert self._sent_proofs == sum(job.proofs for job in sent)
        queued = {(number, name) for _, number, name in self._unsent}
        for name, job in self._jobs.items():
            assert job.was_sent or job.is_held or (job.number, name) in queued, "a job is lost"
            assert job.was_sent or (job.change is None and not job.is_accepted)


def _merge_job_changes(
    earlier: messages.Schedule | None, later: messages.Schedule | messages.Withdraw
) -> messages.Schedule | messages.Withdraw:
    if earlier is None or isinstance(later, messages.Withdraw):
        return later
    paused = earlier.paused if later.paused is None else later.paused
    priority = earlier.priority if later.priority is None else later.priority
    return messages.Schedule(later.job, paused, priority)


def _needed_pool_feature(request: messages.Request) -> str:
    """What a pool of an earlier release cannot do for this request; empty if it can do all."""
    match request:
        case messages.Submit(count=proofs) if proofs > 1:
            return "find several proofs in one job"
        case messages.Watch(describe=True):
            return "describe a job"
        case messages.Schedule():
            return "pause a job or change its priority"
        case _:
            return ""
