"""What the pool remembers of jobs that have ended, for clients that come back.

It keeps `PoolSettings.finished_max` answers. If there are more, it deletes the oldest one that a
client has fetched, and only without such answers the oldest of the others. It then still knows that
the answer has expired, as it knows that a job was cancelled.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import OrderedDict
from collections.abc import Iterator

from msgspec.structs import replace

from nonsuch.networks.pool.records import JOB_SUBJECT, JobClosed, JobGone, JobOpened
from nonsuch.networks.pool.server.job_lifecycle import JobLifecycle

ANSWERS_BYTES_MAX = 2**26
ANSWERS_MIN = 1000
"""If the kept answers, with their puzzles, exceed both this size and this number, the pool deletes
those that a client has fetched."""

PROOF_BYTES = 40
"""The memory for one proof: a number of Python, and its slot in a tuple."""

GONE_MAX = 50_000
"""Cancelled jobs and expired answers whose ids the pool remembers."""


class FinishedJobs:
    """The `kept` answers by job, and the jobs that are `gone`."""

    def __init__(self, pool: JobLifecycle) -> None:
        self._pool = pool
        self.kept: dict[str, JobClosed] = {}
        self.gone = OrderedDict[str, JobGone]()
        # The orders of the jobs, by the time of their answers. A `dict` is slow to give its first
        # entry after many were deleted.
        self._fetched = OrderedDict[str, int]()
        self._unfetched = OrderedDict[str, int]()
        self._bytes = 0

    def keep(self, closed: JobClosed, order: int) -> None:
        """Keep an answer that is in the journal."""
        job = closed.opened.job
        self.kept[job] = closed
        (self._fetched if closed.fetched else self._unfetched)[job] = order
        self._bytes += job_bytes(closed.opened)
        while self._has_too_many_answers:
            oldest, _ = (self._fetched or self._unfetched).popitem(last=False)
            self._bytes -= job_bytes(self.kept.pop(oldest).opened)
            self.mark_gone(JobGone(oldest, expired=True))

    @property
    def _has_too_many_answers(self) -> bool:
        settings, count = self._pool.settings, len(self.kept)
        bytes_max = ANSWERS_BYTES_MAX if self._fetched else settings.job_bytes_max
        is_large = count > min(settings.jobs_max, ANSWERS_MIN) and self._bytes > bytes_max
        return is_large or count > settings.finished_max

    def mark_fetched(self, job: str, person: str) -> None:
        """This person has read the answer. That counts only for the job's owner."""
        if job in self._unfetched and self.kept[job].opened.person in ("", person):
            self._fetched[job] = self._unfetched.pop(job)
            self.kept[job] = replace(self.kept[job], fetched=True)
            self._pool.replace(JOB_SUBJECT + job, self.kept[job])

    def unfetched(self, user: str, after: int = 0) -> Iterator[tuple[int, JobClosed]]:
        """The answers that wait for this user, by the order of their jobs, and with it."""
        jobs = sorted(self._unfetched, key=self._unfetched.__getitem__)
        for job in jobs[bisect_right(jobs, after, key=self._unfetched.__getitem__) :]:
            if self.kept[job].opened.user == user:
                yield self._unfetched[job], self.kept[job]

    def mark_gone(self, gone: JobGone) -> None:
        """Replace all records of a job by this one."""
        self._pool.replace(JOB_SUBJECT + gone.job, gone)
        self.gone[gone.job] = gone
        while len(self.gone) > GONE_MAX:
            self._pool.replace(JOB_SUBJECT + self.gone.popitem(last=False)[0], None)

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert len(self.kept) == len(self._fetched) + len(self._unfetched)
        assert self.kept.keys().isdisjoint(self._pool.jobs)
        assert self.gone.keys().isdisjoint(self._pool.jobs)


def job_bytes(job: JobOpened) -> int:
    """The bytes of its puzzle, and of the further proofs that it asks for."""
    return len(job.puzzle.prefix) + len(job.puzzle.suffix) + PROOF_BYTES * (job.count - 1)
