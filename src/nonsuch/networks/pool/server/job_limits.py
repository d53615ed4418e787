"""Whether the pool has room for a further job: the limits of all users, and those of one user.

Each limit has a *reserve*, so that a batch of any size locks no urgent job out. A job may use the
reserve if few jobs of its user run before it; a connection with many jobs leaves the last quarter.
Any job may use the first half if its connection has few jobs. "Few" is fewer than there is room
left, so a second batch takes half of that room at most (Choudhury and Hahne, 1998).
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator

from nonsuch.networks.pool.records import JobOpened
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.settings import USERS_MIN, PoolSettings

OTHERS_PART = 0.1
"""The part of a small pool's jobs that one user must leave to the others."""

RESERVE_PART = 0.05
"""Room for higher priorities and other connections: within `--jobs`, and above the other limits."""

RESERVE_MIN = 2
"""One job for a higher priority and one for another connection, if a small pool has the room."""


class JobLimits:
    """Counts the open jobs of clients, and by user their ranks: a paused job has the lowest."""

    def __init__(self, settings: PoolSettings) -> None:
        jobs, size = settings.jobs_max, settings.job_bytes_max
        self.user_jobs_max = min(settings.jobs_per_client_max, jobs - int(OTHERS_PART * jobs))
        self._jobs_reserve = range(jobs - int(RESERVE_PART * jobs), jobs)
        self._user_jobs_reserve = _reserve_above(self.user_jobs_max)
        self._bytes_reserve = _reserve_above(size)
        self._user_bytes_reserve = _reserve_above(-(-size // USERS_MIN))
        self._ranks: dict[str, Counter[float]] = {}
        self._user_jobs, self._user_bytes = Counter[str](), Counter[str]()
        self._jobs = self._bytes = 0

    def count(self, job: Job, sign: int) -> None:
        """Add (1) or subtract (-1) a job, with its present priority and pause."""
        user, size = job.user, sign * job.opened.size(job.opened.count - 1)
        self._jobs += sign
        self._bytes += size
        self._user_jobs[user] += sign
        self._user_bytes[user] += size
        rank = -math.inf if job.paused else job.priority
        if job.uses_reserve:  # Or a batch that pauses each new job would fill the reserve.
            rank = max(rank, job.opened.priority)
        ranks = self._ranks.setdefault(user, Counter())
        ranks[rank] += sign
        if not ranks[rank]:
            del ranks[rank]
        if not ranks:
            del self._ranks[user], self._user_jobs[user], self._user_bytes[user]

    def is_at_limit(self, user: str) -> bool:
        """Whether a further job of this user needs a reserve."""
        return any(self._reached_limits(user))

    def refusal(self, new: JobOpened, connection_jobs: int) -> str:
        """Why there is no room for this job; empty if there is."""
        for jobs, used, reserve, text in self._reached_limits(new.user):
            # The reserve and its rest, in jobs of the average size.
            whole, room = len(reserve) * jobs // used, (reserve.stop - used) * jobs // used
            ranks = self._ranks.get(new.user, Counter()).items()
            ahead = sum(count for rank, count in ranks if rank >= new.priority)
            is_urgent = ahead < room - min(connection_jobs, whole // 4)
            if not (is_urgent or connection_jobs < room - math.ceil(whole / 2)):
                return text.format(used)
        return ""

    def _reached_limits(self, user: str) -> Iterator[tuple[int, int, range, str]]:
        """For each of them: the jobs that count, what they use, the reserve, and the words."""
        own, own_bytes = self._user_jobs[user], self._user_bytes[user]
        limits = (
            (self._jobs, self._jobs, self._jobs_reserve, "reached ({})"),
            (own, own, self._user_jobs_reserve, "for one user reached ({})"),
            (own, own_bytes, self._user_bytes_reserve, "for one user reached ({:,} bytes)"),
            (self._jobs, self._bytes, self._bytes_reserve, "reached ({:,} bytes)"),
        )
        return (limit for limit in limits if limit[1] >= limit[2].start)


def _reserve_above(limit: int) -> range:
    left_to_others = int(limit * OTHERS_PART / (1 - OTHERS_PART))
    return range(limit, limit + max(int(RESERVE_PART * limit), min(RESERVE_MIN, left_to_others)))
