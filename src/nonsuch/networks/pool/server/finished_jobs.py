"""What the pool remembers of jobs that have ended, for clients that come back.

It keeps `PoolSettings.finished_max` answers. If there are more, it deletes the oldest one that a
client has fetched. Without such answers, it deletes the oldest of the user that holds the most, so
one user's batch costs the others nothing. It then still knows that the answer has expired, as it
knows that a job was cancelled. It forgets these ids by the same rule.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter, OrderedDict
from collections.abc import Iterator

from msgspec.structs import replace

from nonsuch.networks.pool.records import JOB_SUBJECT, JobClosed, JobGone
from nonsuch.networks.pool.server.job_lifecycle import JobLifecycle

ANSWERS_BYTES_MAX = 2**26
ANSWERS_MIN = 1000
"""If the kept answers, with their puzzles, exceed both this size and this number, the pool deletes
those that a client has fetched."""

GONE_MAX = 50_000
"""Cancelled jobs and expired answers whose ids the pool remembers. It first forgets those of the
user that has the most."""


class Holdings:
    """The ids of each user in `jobs`, oldest first, with the room that each id takes."""

    def __init__(self) -> None:
        # A `dict` is slow to give its first entry after many were deleted.
        self.jobs: dict[str, OrderedDict[str, int]] = {}
        self._room = Counter[str]()

    def add(self, user: str, job: str, room: int = 1) -> None:
        """Add an id that is not held yet."""
        self.jobs.setdefault(user, OrderedDict())[job] = room
        self._room[user] += room

    def remove(self, user: str, job: str) -> None:
        """Remove an id that is held."""
        self._room[user] -= self.jobs[user].pop(job)
        if not self.jobs[user]:
            del self.jobs[user], self._room[user]

    def oldest_of_largest(self) -> str:
        """The oldest id of the user that takes the most room: O(n) of the users."""
        return next(iter(self.jobs[max(self._room, key=self._room.__getitem__)]))


class FinishedJobs:
    """The `kept` answers by job, and the jobs that are `gone`."""

    def __init__(self, pool: JobLifecycle) -> None:
        self._pool = pool
        self.kept: dict[str, JobClosed] = {}
        self.gone: dict[str, JobGone] = {}
        self._orders: dict[str, int] = {}
        self._fetched = OrderedDict[str, None]()
        self._unfetched, self._gone = Holdings(), Holdings()
        self._bytes = 0

    def keep(self, closed: JobClosed, order: int) -> None:
        """Keep an answer that is in the journal. `order` is that of its job."""
        settings, job = self._pool.settings, closed.opened.job
        self.kept[job], self._orders[job] = closed, order
        self._bytes += closed.size
        if closed.fetched:
            self._fetched[job] = None
        else:
            # An answer takes the larger of its parts of the two limits, here times their product.
            room = max(closed.size * settings.finished_max, settings.job_bytes_max)
            self._unfetched.add(closed.opened.user, job, room)
        while self._has_too_many_answers:
            self._expire(next(iter(self._fetched), "") or self._unfetched.oldest_of_largest())

    @property
    def _has_too_many_answers(self) -> bool:
        settings, count = self._pool.settings, len(self.kept)
        bytes_max = ANSWERS_BYTES_MAX if self._fetched else settings.job_bytes_max
        is_large = count > min(settings.jobs_max, ANSWERS_MIN) and self._bytes > bytes_max
        return is_large or count > settings.finished_max

    def _expire(self, job: str) -> None:
        closed = self.kept.pop(job)
        self._bytes -= closed.size
        del self._orders[job]
        if closed.fetched:
            del self._fetched[job]
        else:
            self._unfetched.remove(closed.opened.user, job)
        self.mark_gone(JobGone(job, expired=True, user=closed.opened.user))

    def mark_fetched(self, job: str, person: str) -> None:
        """This person has read the answer. That counts only for the job's owner."""
        closed = self.kept.get(job)
        if closed and not closed.fetched and closed.opened.person in ("", person):
            self._unfetched.remove(closed.opened.user, job)
            self._fetched[job], self.kept[job] = None, replace(closed, fetched=True)
            self._pool.replace(JOB_SUBJECT + job, self.kept[job])

    def unfetched(self, user: str, after: int = 0) -> Iterator[tuple[int, JobClosed]]:
        """The answers that wait for this user, by the order of their jobs, and with it."""
        jobs = sorted(self._unfetched.jobs.get(user, ()), key=self._orders.__getitem__)
        for job in jobs[bisect_right(jobs, after, key=self._orders.__getitem__) :]:
            yield self._orders[job], self.kept[job]

    def mark_gone(self, gone: JobGone) -> None:
        """Replace all records of a job by this one."""
        self._pool.replace(JOB_SUBJECT + gone.job, gone)
        self.remember(gone)

    def remember(self, gone: JobGone) -> None:
        """Remember an id that is in the journal."""
        self.gone[gone.job] = gone
        self._gone.add(gone.user, gone.job)
        if len(self.gone) > GONE_MAX:
            self.forget(self._gone.oldest_of_largest())

    def forget(self, job: str) -> None:
        """Forget that this job is gone, if it is."""
        if gone := self.gone.pop(job, None):
            self._gone.remove(gone.user, job)
            self._pool.replace(JOB_SUBJECT + job, None)

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert len(self.kept) == len(self._fetched) + sum(map(len, self._unfetched.jobs.values()))
        assert len(self.gone) == sum(map(len, self._gone.jobs.values()))
        assert self.kept.keys().isdisjoint(self._pool.jobs)
        assert self.gone.keys().isdisjoint(self._pool.jobs)
