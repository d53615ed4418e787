"""What a pool reports to people about its jobs and, if it has a dashboard, about their leases.

Each lease and each result is one fact, up to a limit: the picture needs more processor time for
them than the pool itself. A pool of a thousand miners stays below the limit. Of a job with more
leases, the pool also reports from time to time which of its nonces are done, without small gaps.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice

from nonsuch.core import BaseCore
from nonsuch.errors import LocalError
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.messages import CAUSES, COUNT_MAX, Status, target_of
from nonsuch.networks.pool.records import JobClosed, JobGone
from nonsuch.networks.pool.server.audit_queue import AuditQueue
from nonsuch.networks.pool.server.connected_miners import ConnectedMiners
from nonsuch.networks.pool.server.fair_share import FairShare
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.miner_record import LeaseRecord
from nonsuch.networks.pool.statistics import JobStatistics
from nonsuch.reporting import Fact
from nonsuch.support.basics.token_buckets import Budget
from nonsuch.support.text.encodings import is_utf_8_text
from nonsuch.work.presets import liteminer, plain
from nonsuch.work.puzzle import DIGEST_MAX, Puzzle
from nonsuch.work.target import Target
from nonsuch.work.templates import characters_of, form_of

LEASES_A_SECOND_MAX = 1_000
LEASES_AT_ONCE_MAX = 4_000
"""Leases that are reported one by one, in a second and at once. With their results they cost the
dashboard some 4 % of a processor. At the start of a job, all miners get leases at the same time."""

OUTLINE_SECONDS = 2.0
"""Time between two outlines of a job. Each may change thousands of rows of the dashboard."""

PARTS_MAX = 500
"""Parts of a job in an outline: gaps that are shorter than such a part are left out."""

RANGES_MAX = 10_000
"""Separate ranges of done nonces in the report about a job from the journal: one for each shard
that was open when the pool stopped."""

LEASES_SAMPLED_MAX = 64
"""The oldest leases of a job that show whether a miner searches it."""

CATCHES_MIN = 3
CATCHES_SECONDS = 30.0
"""Miners are caught *again and again* if the pool catches this many in this time. Our miner waits
at most 5 s before it reconnects."""

ANSWERS_SHOWN = 50
"""Answers from the journal with which a dashboard begins: as many as its table lists."""

MESSAGE_CHARACTERS_MAX = 200
"""How much of a job's message is shown to people."""


def text_and_preset(puzzle: Puzzle) -> tuple[str, str]:
    """The text that people know the job by, and the preset that makes the puzzle from it.

    A long text is shortened, and other bytes are in hex. The preset is empty if text and preset do
    not give the puzzle.
    """
    prefix, suffix, form = puzzle.prefix, puzzle.suffix, form_of(puzzle.nonce)
    show = bytes.decode if is_utf_8_text(prefix) and is_utf_8_text(suffix) else bytes.hex
    for preset, message in ((plain, prefix), (liteminer, prefix[:-1])):
        if preset(message) == puzzle:
            text = show(message)[:MESSAGE_CHARACTERS_MAX]
            return text, preset.__name__ if text.encode() == message else ""
    placeholder = f"{{nonce{form}}}" if form or suffix else ""
    return (show(prefix) + placeholder + show(suffix))[:MESSAGE_CHARACTERS_MAX], ""


def wanted_hash_of(job: Job) -> str:
    """The hash that a job wants, in words; empty for the lowest."""
    return format_target(job.puzzle, job.target)


def format_target(puzzle: Puzzle, target: Target | None) -> str:
    """The hashes that meet a target, by their digits if that is exact."""
    if target is None:
        return facts.HIGHEST if puzzle.highest else ""
    first = DIGEST_MAX - target.value if puzzle.highest else puzzle.origin
    least, most = f"{first:064x}", f"{(first + target.value) & DIGEST_MAX:064x}"
    digits = least[: max(len(least.rstrip("0")), len(most.rstrip("f")))]
    if digits and most.startswith(digits):
        side = f"ends with {digits[::-1]}" if puzzle.backwards else f"begins with {digits}"
        return f"a hash that {side}"
    bounds = f"from {least} to {most}" if first else f"of at most {most}"
    return f"a {'reversed ' * puzzle.backwards}hash {bounds}"


def _puzzle_of(closed: JobClosed) -> Puzzle | None:
    try:
        return closed.opened.puzzle.puzzle()
    except LocalError:  # A later release has written the record, or the function is missing now.
        return None


def stored_answers(kept: Mapping[str, JobClosed]) -> Iterator[facts.AnswerStored]:
    """The latest answers, for a dashboard. With a slow function, they come without the hash."""
    for closed in deque(kept.values(), ANSWERS_SHOWN):
        job, puzzle, digest = finished_statistics(closed), _puzzle_of(closed), ""
        if puzzle and job.nonce is not None and not puzzle.function.is_slow:
            digest = puzzle.prove(job.nonce).hexdigest
        function = job.function if closed.opened.puzzle.function else ""
        options = function, job.wanted, job.owner, job.count, job.priority
        done = ((job.first, job.first + job.done),)
        answer = job.nonce, job.done, job.seconds, digest, job.characters, len(closed.more)
        yield facts.AnswerStored(
            facts.JobContinued(job.job, job.first, job.last, job.text, "", done, *options),
            facts.JobFinished(job.job, *answer),
            closed.doubtful,
        )


def finished_statistics(closed: JobClosed) -> JobStatistics:
    """The entry in the pool's statistics for an answer of the user that asks."""
    opened, status = closed.opened, closed.status
    puzzle = _puzzle_of(closed) or Puzzle(opened.puzzle.prefix)
    target = opened.target and target_of(opened.target, int.from_bytes(opened.puzzle.origin))
    return JobStatistics(
        job=opened.job,
        first=opened.first,
        last=opened.last,
        done=closed.hashes,
        total=opened.last + 1 - opened.first,
        nonce=closed.nonce,
        seconds=closed.seconds,
        function=opened.puzzle.function or opened.puzzle.hash,
        characters=status.characters,
        text=text_and_preset(puzzle)[0],
        wanted=format_target(puzzle, target or None),
        owner=opened.owner,
        mine=True,
        finished=True,
        priority=opened.priority,
        count=opened.count,
        found=status.found,
        fetched=closed.fetched,
        doubtful=closed.doubtful,
    )


def gone_statistics(gone: JobGone) -> JobStatistics:
    """The same for a job of which the pool has only the id."""
    return JobStatistics(
        job=gone.job,
        mine=True,
        gone="expired" if gone.expired else "cancelled",
        doubtful=gone.doubtful,
    )


def best_so_far(job: Job) -> facts.BestImproved:
    """The fact that reports the best nonce, which it must have."""
    assert job.best is not None
    rank = "" if job.puzzle.prefers_low else f"{job.best.rank:064x}"
    characters = characters_of(job.puzzle.nonce, job.best.nonce)
    return facts.BestImproved(job.id, job.best.nonce, job.best.hexdigest, rank, characters)


class LeaseReports:
    """Emits the facts for a dashboard; those about leases only if the pool `is_watched`."""

    def __init__(
        self,
        pool: BaseCore,
        miners: ConnectedMiners,
        fair_share: FairShare,
        audits: AuditQueue,
        leases: Mapping[int, LeaseRecord],
        *,
        is_watched: bool,
    ) -> None:
        self._pool = pool
        self._miners = miners
        self._fair_share = fair_share
        self._audits = audits
        self._leases = leases
        self.catches = deque([(-math.inf, 0)] * CATCHES_MIN, CATCHES_MIN)
        """When the latest cheats were caught, and the numbers of their connections."""
        self._is_watched = is_watched
        self._budget = Budget(LEASES_A_SECOND_MAX, LEASES_AT_ONCE_MAX)

    def emit(self, fact: Fact) -> None:
        """Emit a fact that only a dashboard needs."""
        if self._is_watched:
            self._pool.emit(fact)

    # Leases.

    def leased(self, lease: LeaseRecord) -> None:
        """A miner has got a lease."""
        if lease.is_audit or not self._is_watched:
            return
        if not self._budget.spend(self._pool.now):
            lease.job.outline_at = lease.job.outline_at or 0.0
            return
        lease.is_reported = True
        miner, job = lease.miner.name, lease.job.id
        self._pool.emit(facts.ShardLeased(miner, job, lease.start, lease.stop))

    def searched(self, lease: LeaseRecord, stop: int) -> None:
        """A lease has its result: its nonces up to `stop` are searched."""
        if lease.is_reported:
            miner, job = lease.miner, lease.job.id
            seconds, rate = self._pool.now - lease.since, miner.speed.measured_rate
            fact = facts.ShardSearched(miner.name, job, lease.start, stop, seconds, rate)
            self._pool.emit(fact)

    def released(self, lease: LeaseRecord) -> None:
        """The pool has freed the shard of a lease, through no fault of its miner."""
        if lease.is_reported:
            miner, job = lease.miner.name, lease.job.id
            self._pool.emit(facts.ShardReleased(miner, job, lease.start, lease.stop))

    # Jobs.

    def status(self, job: Job) -> Status:
        """The progress report for the job's watchers."""
        now, miners, tried = self._pool.now, self._miners, job.tried
        able = miners.able_for(job)
        nonce = None if job.best_shown is None else job.best_nonce
        return Status(
            job=job.id,
            # While the job runs, show at least 1 as open: an audit may be all that is left.
            done=min(job.total - 1, tried, COUNT_MAX),
            total=min(job.total, COUNT_MAX),
            rate=job.rate if able and not job.paused else 0.0,
            miners=len(miners.by_peer),
            seconds=now - job.began_at,
            nonce=nonce,
            silent=miners.silent,
            unable=len(miners.by_peer) - miners.silent - able,
            why=self._why_job_waits(job),
            characters=characters_of(job.puzzle.nonce, nonce),
            paused=job.paused,
            leases=len(job.book.open),
            priority=job.priority,
            count=job.opened.count,
            found=len(job.proofs),
            expected=job.expected,
        )

    def _why_job_waits(self, job: Job) -> str:
        """Why no miner searches the job now; empty if one does, or if the pool has none."""
        if job.paused:
            return "the job is paused"
        miners = self._miners
        if self._are_all_caught(job):
            return facts.CAUGHT
        leases = [self._leases[number] for number in islice(job.book.open, LEASES_SAMPLED_MAX)]
        if not miners.able_for(job):
            return CAUSES.get(miners.why_none_able(job), "").format(job.puzzle.function.family)
        if any(lease.began_at is not None and lease.returned_at is None for lease in leases):
            return ""
        if any(lease.returned_at is not None for lease in leases):
            return facts.CHECKS
        own = self._audits.own
        if job.complete or (own is not None and own.job is job and own.stands_for):
            return ""
        if self._fair_share.is_outranked(job):
            return facts.OUTRANKED
        if job.renews:
            return ""  # The miners may still search the jobs before it.
        return facts.TURN if leases or job.book.free else facts.AUDITS

    def _are_all_caught(self, job: Job) -> bool:
        """Whether miners are caught again and again, and no other has passed or stayed longer."""
        caught_at, connection = self.catches[0]
        return self._pool.now < caught_at + CATCHES_SECONDS and not any(
            miner.peer < connection or (miner.results and not self._audits.trial_due(miner, job))
            for miner in self._miners.by_peer.values()
            if miner.is_able and miner.can_search(job)
        )

    def statistics(self, job: Job, watchers: int, now: float, user: str | None) -> JobStatistics:
        """The job's entry in the pool's statistics, for the `user` that asks."""
        progress = facts.progress_of(self.status(job))
        return JobStatistics(
            job=job.id,
            first=job.opened.first,
            last=job.opened.last,
            done=min(job.total, job.earlier_hashes + job.tried),
            total=job.total,
            leases=len(job.book.open),
            returned=job.book.returned,
            audits=job.audits,
            rate=progress.rate,
            watchers=watchers,
            nonce=progress.nonce,
            seconds=job.earlier_seconds + now - job.began_at,
            function=job.puzzle.function.name,
            why=progress.why or progress.why_waiting,
            characters=progress.characters,
            text=job.label or text_and_preset(job.puzzle)[0],
            wanted=wanted_hash_of(job),
            owner=job.opened.owner,
            mine=job.user == user,
            paused=job.paused,
            priority=job.priority,
            count=progress.count,
            found=progress.found,
            expected=progress.expected,
        )

    def continued(self, job: Job) -> None:
        """A job was read from the journal. The dashboard of `nonsuch up` needs this too."""
        first, last = job.opened.first, job.opened.last
        done = _join_ranges(job.book.done, 1)[:RANGES_MAX]
        description = *text_and_preset(job.puzzle), tuple(done), job.function, wanted_hash_of(job)
        options = job.opened.owner, job.opened.count, job.priority, job.paused
        self._pool.emit(facts.JobContinued(job.id, first, last, *description, *options))
        if job.best_shown is not None:
            self._pool.emit(best_so_far(job))
        self.count_proofs(job)

    def count_proofs(self, job: Job) -> None:
        """Report how many proofs a job with a target has, if that is news."""
        if job.target is not None and job.proofs_counted != len(job.proofs):
            job.proofs_counted = len(job.proofs)
            self._pool.emit(facts.ProofsCounted(job.id, len(job.proofs), job.expected))

    def outline(self, job: Job) -> None:
        """If it is time, report a job whose leases are not all reported."""
        if job.outline_at is None or self._pool.now < job.outline_at:
            return
        job.outline_at = self._pool.now + OUTLINE_SECONDS
        book, status = job.book, self.status(job)
        done = _join_ranges(book.done, max(1, job.total // PARTS_MAX))
        self.emit(facts.JobOutlined(job.id, book.frontier, tuple(done), status.done, status.rate))


def _join_ranges(ranges: Iterable[range], gap_min: int) -> list[tuple[int, int]]:
    parts: list[tuple[int, int]] = []
    for part in ranges:
        if parts and part.start - parts[-1][1] < gap_min:
            parts[-1] = parts[-1][0], part.stop
        else:
            parts.append((part.start, part.stop))
    return parts
