"""One row for each node with `--pool`, although it has a job for each block, or for each second.

A node's job for a new block replaces its row. A job that renews the last one has no row of its own:
its facts count for the block's first job, and its shards follow the earlier ones in the shard map.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec
from msgspec.structs import replace

from nonsuch.networks.pool import facts
from nonsuch.networks.pool.web.job import WatchedJob
from nonsuch.networks.pool.web.job_list import JOBS_GONE_MAX, JOBS_MAX, JobList
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.web.observations import Observation

Take = Callable[[Observation, msgspec.Struct], None]


class NodeJobs:
    """Changes the facts about the jobs of nodes, before the picture gets them."""

    def __init__(self, jobs: JobList) -> None:
        self._jobs = jobs
        self._rows = BoundedDict[str, tuple[WatchedJob, str]](JOBS_MAX)
        """By a node's address: the job that has its row, and the id of its latest job."""
        self._renewals = BoundedDict[str, tuple[str, int]](JOBS_GONE_MAX)
        """By the id of a renewing job: that of the row, if any, and what to add to its nonces."""

    def row_of(self, name: str) -> str:
        """The id of the row that shows this job."""
        return self._renewals.get(name, (name, 0))[0]

    def pass_on(self, take: Take, now: Observation, fact: msgspec.Struct) -> None:
        """Call `take` with the fact as it concerns the row, unless it does not."""
        while isinstance(fact, facts.Restored) and self._rows:  # No such job outlives its pool.
            self._jobs.remove(self._rows.popitem()[1][0].row.job, now.at)
        if isinstance(fact, facts.JobAccepted) and fact.node:
            if fact.first == fact.last:  # The node tests the pool, which is no news.
                self._renewals[fact.job] = "", 0
            elif not self._renew_row(fact, now.at):
                take(now, fact)
                self._rows[fact.node] = self._jobs.get(fact.job), fact.job
        elif isinstance(fact, facts.JobEnded) and fact.node:
            job, latest = self._rows.get(fact.node, (None, ""))
            if job and latest == fact.job:
                self._jobs.remove(job.row.job, now.at)
        elif renewal := self._renewals.get(getattr(fact, "job", "")):
            if renewal[0] and not isinstance(fact, facts.JobOutlined):
                take(now, _moved(fact, *renewal))
        else:
            take(now, fact)

    def _renew_row(self, fact: facts.JobAccepted, at: float) -> bool:
        """Returns False if the job needs a new row. The node's old one is then removed."""
        job, _ = self._rows.get(fact.node, (None, ""))
        if job is None:
            return False
        if job.over or not fact.renews:
            self._jobs.remove(job.row.job, at)
            return False
        self._jobs.remove(fact.job, at)  # A miner may have reported it before the pool.
        self._rows[fact.node] = job, fact.job
        self._renewals[fact.job] = job.row.job, max(job.reached, int(job.row.first)) - fact.first
        job.row.renewed = True
        return True


def _moved(fact: msgspec.Struct, job: str, nonces: int) -> msgspec.Struct:
    ends = (name for name in ("start", "stop") if hasattr(fact, name))
    return replace(fact, job=job, **{name: getattr(fact, name) + nonces for name in ends})
