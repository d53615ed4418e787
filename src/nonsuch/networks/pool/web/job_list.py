"""Which jobs have a row in the picture of a pool, and which of these have their shards drawn.

An open job keeps its row until it ends, so a flood of short jobs cannot take the buttons of a long
one away. If too many jobs are open, the newest ones wait for a row, and the page counts them.
"""

from __future__ import annotations

from itertools import islice

from nonsuch.networks.pool.facts import TRIAL_JOB
from nonsuch.networks.pool.web import rows
from nonsuch.networks.pool.web.job import DONE_RANGES_MAX, WatchedJob
from nonsuch.networks.pool.web.shard_map import SPANS_MAX
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.web.tables import Single, Table

OPEN_ROWS_MAX = 300
"""Open jobs with a row: more than a person reads."""

JOBS_MAX = OPEN_ROWS_MAX + 50
"""All jobs with a row. Of the older ended jobs, those without an answer are removed first."""

UNLISTED_MAX = 50_000
"""Open jobs that wait for a row: as many as a pool accepts by default."""

JOBS_GONE_MAX = 20_000
"""Ids of removed jobs to remember, so that a late fact does not create their rows again. In a flood
of short jobs, a miner's facts may come thousands of jobs after those of the pool."""

ENDED_PAINTED_MAX = 8
"""Ended jobs whose shards are kept."""

SHARDS_MAX = 8 * SPANS_MAX
"""Shards of all jobs together. They take a dozen megabytes."""


class JobList:
    """The jobs that the picture knows. Those in `listed` have a row in `table`."""

    def __init__(self) -> None:
        self.table = Table("jobs", rows.Job, JOBS_MAX)
        # The shards may exceed their limit for a moment during a change.
        self.shards = Table("shards", rows.Shard, 2 * SHARDS_MAX)
        self.totals = Single("job_totals", rows.JobTotals())
        self.listed: dict[str, WatchedJob] = {}
        self._ended: dict[str, WatchedJob] = {}
        self._ended_painted: dict[str, WatchedJob] = {}
        self._unlisted = BoundedDict[str, WatchedJob](UNLISTED_MAX)
        self._gone = BoundedDict[str, None](JOBS_GONE_MAX)

    def get(self, name: str) -> WatchedJob:
        """The job with this id, created if necessary. If it has a row, that counts as changed."""
        if self._has_no_row(name):
            return WatchedJob(rows.Job(name, state="ended"), self.shards)
        job = self.listed.get(name) or self._unlisted.get(name)
        if job is None:
            job = self._unlisted[name] = WatchedJob(rows.Job(name), self.shards)
            self._show_next_hidden_job()
        self.table.touch(name)
        return job

    def _has_no_row(self, name: str) -> bool:
        return name in self._gone or name.startswith(TRIAL_JOB)

    def get_open(self, name: str) -> WatchedJob:
        """Like `get`, but an ended job is replaced: a client may submit its id again."""
        if self.get(name).over:
            if name in self.listed:
                self._remove_row(name)
            self._gone.pop(name, None)  # An earlier release may have stored the id of a trial.
        return self.get(name)

    def end(self, job: WatchedJob, state: rows.JobState, at: float) -> None:
        """End a job. Its row is then free for the oldest open job that has none."""
        name = job.row.job
        job.end(state, at)
        if self._has_no_row(name):
            return
        if self._unlisted.pop(name, None):
            self._add_row(job)
        self._ended[name] = job
        if job.painted:
            self._ended_painted[name] = job
        if len(self._ended_painted) > ENDED_PAINTED_MAX:
            self._hide_shards(next(iter(self._ended_painted.values())))
        self._show_next_hidden_job()

    def remove(self, name: str, at: float) -> None:
        """End a job and remove its row, if it is known."""
        if job := self.listed.get(name) or self._unlisted.get(name):
            self.end(job, "ended", at)
            self._remove_row(name)

    def limit_shards(self) -> None:
        """While there are too many shards, hide those of an ended job, or of the largest."""
        while len(self.shards.rows) > SHARDS_MAX:
            jobs = self._ended_painted or self.listed
            self._hide_shards(max(jobs.values(), key=lambda job: len(job.shard_map)))

    def _show_next_hidden_job(self) -> None:
        if self._unlisted and len(self.listed) - len(self._ended) < OPEN_ROWS_MAX:
            job = self._unlisted.pop(next(iter(self._unlisted)))
            self._add_row(job)
            job.begin_painting()
            self.limit_shards()
        if self.totals.row.unlisted != len(self._unlisted):
            self.totals.change().unlisted = len(self._unlisted)

    def _add_row(self, job: WatchedJob) -> None:
        if len(self.listed) >= JOBS_MAX:
            # A user must see that a job was cancelled, so the newer half stays.
            older = islice(self._ended.items(), len(self._ended) // 2)
            unanswered = (name for name, ended in older if ended.row.hash is None)
            self._remove_row(next(unanswered, next(iter(self._ended))))
        self.listed[job.row.job] = job
        self.table.put(job.row.job, job.row)

    def _remove_row(self, name: str) -> None:
        del self.listed[name]
        self._gone[name] = None
        self._hide_shards(self._ended.pop(name))
        self.table.drop(name)

    def _hide_shards(self, job: WatchedJob) -> None:
        self._ended_painted.pop(job.row.job, None)
        job.painted = False
        job.shard_map.forget()

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert self.listed.keys() == self.table.rows.keys()
        assert self._ended.keys() == {name for name, job in self.listed.items() if job.over}
        assert len(self.listed) - len(self._ended) <= OPEN_ROWS_MAX
        assert self.totals.row.unlisted == len(self._unlisted)
        painted = [job for job in self.listed.values() if job.painted]
        assert sum(job.over for job in painted) == len(self._ended_painted) <= ENDED_PAINTED_MAX
        assert len(self.shards.rows) == sum(job.shard_map.check_invariants() for job in painted)
        assert len(self.shards.rows) <= SHARDS_MAX
        for job in self.listed.values():
            assert len(job.ranges) <= DONE_RANGES_MAX + 1
            if len(job.ranges) < DONE_RANGES_MAX:
                assert job.done == job.ranges.total
