"""Whether the pool has room for a further job: the limits of all users, and those of one user.

Each limit has a *reserve*, so that a batch of any size locks no urgent job out. A job may use the
reserve if few jobs of its user run before it. It may use the first half if its connection has few
jobs. "Few" is fewer than there is room left, so a second batch takes half of that room at most
(dynamic thresholds: Choudhury and Hahne, 1998).
"""

from __future__ import annotations

from collections import Counter
from itertools import islice

from nonsuch.networks.pool.records import JobOpened
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.settings import USERS_MIN, PoolSettings

OTHERS_PART = 0.1
"""The part of a small pool's jobs that one user must leave to the others."""

RESERVE_PART = 0.05
"""Room for higher priorities and other connections: within `--jobs`, and above the other limits."""


class JobLimits:
    """Counts the open jobs of clients."""

    def __init__(self, settings: PoolSettings) -> None:
        jobs, size = settings.jobs_max, settings.job_bytes_max
        self.user_jobs_max = min(settings.jobs_per_client_max, jobs - int(OTHERS_PART * jobs))
        self._jobs_reserve = range(jobs - int(RESERVE_PART * jobs), jobs)
        self._user_jobs_reserve = _reserve_above(self.user_jobs_max)
        self._bytes_reserve = _reserve_above(size)
        self._user_bytes_reserve = _reserve_above(-(-size // USERS_MIN))
        self._user_jobs: dict[str, dict[Job, None]] = {}
        self._user_bytes, self._jobs, self._bytes = Counter[str](), 0, 0

    def add(self, job: Job) -> None:
        """A job opens."""
        self._user_jobs.setdefault(job.user, {})[job] = None
        self._count(job, 1)

    def remove(self, job: Job) -> None:
        """A job ends."""
        del self._user_jobs[job.user][job]
        self._count(job, -1)
        if not self._user_jobs[job.user]:
            del self._user_jobs[job.user], self._user_bytes[job.user]

    def _count(self, job: Job, sign: int) -> None:
        size = sign * job.opened.size(job.opened.count - 1)
        self._jobs += sign
        self._bytes += size
        self._user_bytes[job.user] += size

    def reached(self, new: JobOpened, connection_jobs: int) -> str:
        """Why there is no room for this job; empty if there is."""
        own, own_bytes = self._user_jobs.get(new.user, {}), self._user_bytes[new.user]
        for jobs, used, reserve, text in (
            (self._jobs, self._jobs, self._jobs_reserve, "reached ({})"),
            (len(own), len(own), self._user_jobs_reserve, "for one user reached ({})"),
            (len(own), own_bytes, self._user_bytes_reserve, "for one user reached ({:,} bytes)"),
            (self._jobs, self._bytes, self._bytes_reserve, "reached ({:,} bytes)"),
        ):
            if used < reserve.start:
                continue
            # The rest of the reserve, and of its first half, in jobs of the average size.
            room = max(0, (reserve.stop - used) * jobs // used)
            first_half = room - len(reserve) // 2 * jobs // used
            ahead = (job for job in own if job.priority >= new.priority and not job.paused)
            if connection_jobs >= first_half and len([*islice(ahead, room)]) >= room:
                return text.format(used)
        return ""


def _reserve_above(limit: int) -> range:
    return range(limit, limit + int(RESERVE_PART * limit))
