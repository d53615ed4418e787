"""What the pool remembers of jobs that have ended, for clients that come back.

It keeps `PoolSettings.finished_max` answers. If there are more, it first deletes fetched ones, and
then the others. Of each kind it takes the oldest of the user that holds the most, so one user's
batch costs the others nothing. It then still knows that the answer has expired, as it knows that a
job was cancelled. It forgets these ids by the same rule.

If a miner is caught cheating, the answers that rest on its unaudited shards become *doubtful*, also
expired ones. The pool does not search again by itself: a client may have used the answer already.
"""

from __future__ import annotations

import heapq
from bisect import bisect_left, insort
from collections import Counter, OrderedDict
from collections.abc import Iterable, Iterator
from itertools import batched

from msgspec.structs import replace

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.records import JOB_SUBJECT, JobClosed, JobGone
from nonsuch.networks.pool.server.job_lifecycle import JobLifecycle
from nonsuch.networks.pool.server.miner_record import Unaudited

ANSWERS_BYTES_MAX = 2**26
ANSWERS_MIN = 1000
"""The pool deletes fetched answers that, with their puzzles, exceed both this size and number."""

FETCHED_PART = 0.05
"""The part of the room that fetched answers keep beside unread ones. An answer that was sent counts
as fetched, but the connection may have broken, or the program may have kept only the job's id."""

GONE_MAX = 50_000
"""Cancelled jobs and expired answers whose ids the pool remembers. It first forgets those of the
user that has the most."""

NAMED_AT_ONCE_MAX = 50
"""Ids of doubtful answers in one log line: some 1,000 characters. Further ones get more lines."""


class Holdings:
    """The ids of each user in `jobs`, oldest first, with their total `count` and `room`."""

    def __init__(self) -> None:
        # A `dict` is slow to give its first entry after many were deleted.
        self.jobs: dict[str, OrderedDict[str, int]] = {}
        self._by_order: dict[str, list[tuple[int, str]]] = {}
        self._room = Counter[str]()
        self.count = self.room = 0

    def add(self, user: str, job: str, order: int, room: int = 1) -> None:
        """Add an id that is not held yet. `order` is that of its job."""
        insort(self._by_order.setdefault(user, []), (order, job))
        self.jobs.setdefault(user, OrderedDict())[job] = room
        self._change(user, 1, room)

    def remove(self, user: str, job: str, order: int) -> None:
        """Remove an id that is held."""
        del self._by_order[user][bisect_left(self._by_order[user], (order, job))]
        self._change(user, -1, -self.jobs[user].pop(job))
        if not self.jobs[user]:
            del self.jobs[user], self._by_order[user], self._room[user]

    def after(self, user: str, order: int) -> Iterator[tuple[int, str]]:
        """The orders and ids of this user's later jobs, ascending: O(log n) for the first."""
        jobs = self._by_order.get(user, [])
        return (jobs[index] for index in range(bisect_left(jobs, (order + 1, "")), len(jobs)))

    def _change(self, user: str, count: int, room: int) -> None:
        self.count += count
        self.room += room
        self._room[user] += room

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
        self._fetched, self._unfetched, self._gone = Holdings(), Holdings(), Holdings()
        self._doubted = Holdings()
        """Those of the fetched answers that are doubtful."""
        self._bytes = self._fetched_bytes = 0

    def keep(self, closed: JobClosed, order: int) -> None:
        """Keep an answer that is in the journal. `order` is that of its job."""
        self._add(closed, order)
        while holdings := self._holdings_to_cut():
            oldest, order = self._remove(holdings.oldest_of_largest())
            job, user = oldest.opened.job, oldest.opened.user
            self.mark_gone(JobGone(job, True, user, oldest.doubtful, oldest.last_proof), order)

    def _holdings_to_cut(self) -> Holdings | None:
        """Those of which an answer must expire; None if there is room for all."""
        settings, count, fetched = self._pool.settings, len(self.kept), self._fetched
        least = min(settings.jobs_max, ANSWERS_MIN)
        if fetched.count > least and self._fetched_bytes > ANSWERS_BYTES_MAX:
            return fetched
        if count > settings.finished_max or (
            count > least and self._bytes > settings.job_bytes_max
        ):
            spared = FETCHED_PART * settings.finished_max * settings.job_bytes_max
            return fetched if fetched.room > spared else self._unfetched
        return None

    def _add(self, closed: JobClosed, order: int) -> None:
        settings, job = self._pool.settings, closed.opened.job
        self.kept[job], self._orders[job] = closed, order
        self._bytes += closed.size
        self._fetched_bytes += closed.size * closed.fetched
        # An answer takes the larger of its parts of the two limits, here times their product.
        room = max(closed.size * settings.finished_max, settings.job_bytes_max)
        holdings = self._fetched if closed.fetched else self._unfetched
        holdings.add(closed.opened.user, job, order, room)
        if closed.fetched and closed.doubtful:
            self._doubted.add(closed.opened.user, job, order)

    def _remove(self, job: str) -> tuple[JobClosed, int]:
        closed, order = self.kept.pop(job), self._orders.pop(job)
        self._bytes -= closed.size
        self._fetched_bytes -= closed.size * closed.fetched
        holdings = self._fetched if closed.fetched else self._unfetched
        holdings.remove(closed.opened.user, job, order)
        if closed.fetched and closed.doubtful:
            self._doubted.remove(closed.opened.user, job, order)
        return closed, order

    def mark_fetched(self, job: str, person: str) -> None:
        """This person has read the answer. That counts only for the job's owner."""
        closed = self.kept.get(job)
        if closed and not closed.fetched and closed.opened.person in ("", person):
            self._add(replace(closed, fetched=True), self._remove(job)[1])
            self._pool.replace(JOB_SUBJECT + job, self.kept[job])

    def mark_doubtful(self, miner: str, shards: Iterable[Unaudited]) -> None:
        """Mark and name the answers that rest on these shards of a caught miner, each only once."""
        jobs = dict.fromkeys(shard.job for shard in shards if self._casts_new_doubt(shard))
        for job in jobs:
            if job in self.kept:
                closed, order = self._remove(job)
                self._add(replace(closed, doubtful=True), order)
            else:
                self.gone[job] = replace(self.gone[job], doubtful=True)
            self._pool.replace(JOB_SUBJECT + job, self.kept.get(job) or self.gone[job])
        for named in batched(jobs, NAMED_AT_ONCE_MAX, strict=False):
            self._pool.emit(facts.AnswersDoubted(miner, named))

    def _casts_new_doubt(self, shard: Unaudited) -> bool:
        if self._orders.get(shard.job) != shard.order:
            return False  # The job is forgotten, or was one of a node or a relay.
        ended = self.kept.get(shard.job) or self.gone[shard.job]
        if ended.doubtful or (isinstance(ended, JobGone) and not ended.expired):
            return False
        return (last := ended.last_proof) is None or shard.start < last

    def of_user(
        self, user: str, after: int = 0, *, only_unfetched: bool
    ) -> Iterator[tuple[int, JobClosed | JobGone]]:
        """This user's jobs by their order, and with it. A doubtful answer is always among them."""
        others = [self._doubted] if only_unfetched else [self._fetched, self._gone]
        kinds = [self._unfetched, *others]
        for order, job in heapq.merge(*(kind.after(user, after) for kind in kinds)):
            yield order, self.kept.get(job) or self.gone[job]

    def mark_gone(self, gone: JobGone, order: int) -> None:
        """Replace all records of a job by this one."""
        self._pool.replace(JOB_SUBJECT + gone.job, gone)
        self.remember(gone, order)

    def remember(self, gone: JobGone, order: int) -> None:
        """Remember an id that is in the journal."""
        self.gone[gone.job], self._orders[gone.job] = gone, order
        self._gone.add(gone.user, gone.job, order)
        if len(self.gone) > GONE_MAX:
            self.forget(self._gone.oldest_of_largest())

    def forget(self, job: str) -> None:
        """Forget this job's answer, or that it is gone, if the pool has either."""
        if job in self.kept:
            self._remove(job)
            self._pool.replace(JOB_SUBJECT + job, None)
        elif gone := self.gone.pop(job, None):
            self._gone.remove(gone.user, job, self._orders.pop(job))
            self._pool.replace(JOB_SUBJECT + job, None)

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert len(self.kept) == self._fetched.count + self._unfetched.count
        assert len(self.gone) == self._gone.count == len(self._orders) - len(self.kept)
        assert self.kept.keys().isdisjoint(self._pool.jobs)
        assert self.gone.keys().isdisjoint(self._pool.jobs)
