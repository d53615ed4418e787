"""Whose turn it is at a miner: first the user, then the priority, then the job.

**Users.** Each miner divides its time equally between the users whose jobs it can search, by *fair
queuing* (Demers, Keshav and Shenker, 1989). Its `Account` has the seconds that it has spent on each
user, and its next lease is for the user with the fewest. A lease costs its expected time at once,
and the difference to its true time when it ends. A user that arrives starts at the account's
`clock`, which is what an equal part would be by now. So a user that was away has saved nothing.

**Priorities** order only the jobs of one user: the miner takes the highest that it can search.

**Jobs** of one user and one priority take turns by *deficit round robin* (Shreedhar and Varghese,
1996). Each visit gives a job a credit of one shard time, and each lease costs its expected time. A
miner does not visit a job that it cannot search, so a job earns no credit while it waits for a
suitable miner.

**Of jobs of similar length, only the oldest few take turns**, or a batch would get all its answers
at its end. A much shorter job is in another *length class*, so it does not wait for them. A job
whose proof may lie in its open leases goes behind the others: a further lease could be in vain.

**A new user or job** gets its first lease out of turn, as new flows do in FQ-CoDel (RFC 8290). The
next lease is then in turn again, so that a stream of new ones cannot starve the others.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right, insort
from collections import OrderedDict
from collections.abc import Iterator
from itertools import islice, takewhile
from operator import attrgetter

from nonsuch.networks.pool.server.job import PROOF_PART, Job
from nonsuch.networks.pool.server.miner_record import MinerRecord
from nonsuch.networks.pool.server.user_accounts import Usage

FIRST_CREDIT = 0.5
"""A job's credit at the first visit, in shard times. With 1, a shard that is a little too short
would earn a second one."""

COST_MIN = 0.125
COST_MAX = 8.0
"""Limits for what a lease costs its job, in shard times: its expected time may be wrong."""

JOBS_IN_TURN = 3
"""Jobs of one length class that take turns. With one, an unlucky search would delay all others."""

CLASS_FACTOR = 4
"""The factor between the expected times of two length classes."""

order_of = attrgetter("order")


def length_class(job: Job) -> int:
    """A number that grows with the expected time of the whole job, and never changes."""
    nonces = min(job.total, job.work * job.opened.count)
    return math.floor(math.log(nonces * job.hash_seconds, CLASS_FACTOR))


def _rank_in_class(job: Job) -> tuple[float, int]:
    """First how likely its open leases have its proofs, and then its age."""
    book = job.book
    return 0 if book.returned else book.leased // (PROOF_PART * job.proof_work), job.order


class PriorityTier:
    """The queued jobs of one user with one priority, and their `ranks`. `new` ones had no turn."""

    def __init__(self) -> None:
        self.ranks: dict[Job, tuple[float, int]] = {}
        self.new: set[Job] = set()
        self._classes: dict[int, list[Job]] = {}
        self._latest_turn = 0

    def add(self, job: Job) -> None:
        """Put a job into its length class, by its present rank."""
        self.ranks[job] = _rank_in_class(job)
        insort(self._classes.setdefault(length_class(job), []), job, key=self.ranks.__getitem__)

    def remove(self, job: Job) -> None:
        """Take a job out of its length class."""
        jobs = self._classes[length := length_class(job)]
        del jobs[bisect_left(jobs, self.ranks[job], key=self.ranks.__getitem__)], self.ranks[job]
        if not jobs:
            del self._classes[length]

    def next_job(self, miner: MinerRecord, usage: Usage) -> Job | None:
        """The job whose turn it is at this miner; None if it can search none."""
        jobs = sorted(self._jobs_in_turn(miner), key=order_of)
        new = (job for job in jobs if job in self.new and not usage.was_out_of_turn)
        return next(new, None) or self._next_job_in_turn(jobs, miner, usage)

    def _jobs_in_turn(self, miner: MinerRecord) -> Iterator[Job]:
        for jobs in self._classes.values():
            first = [*islice(filter(miner.can_search, jobs), JOBS_IN_TURN)]
            yield from (job for job in first if self.ranks[job][0] == self.ranks[first[0]][0])

    def _next_job_in_turn(self, jobs: list[Job], miner: MinerRecord, usage: Usage) -> Job | None:
        """Visit the jobs from newer to older ones: so arrivals cannot make a cycle endless."""
        # New miners begin with different jobs.
        index = bisect_right(jobs, usage.turn or self._latest_turn - 1, key=order_of)
        while jobs:
            job = jobs[index := (index - 1) % len(jobs)]
            if miner.credits.get(job.id, FIRST_CREDIT) > 0:
                usage.turn = self._latest_turn = job.order
                return job
            miner.credits[job.id] += 1
        return None


class UserQueue:
    """The `tiers` of one user by their `priorities`, which ascend. `arrivals` numbers the jobs."""

    def __init__(self) -> None:
        self.tiers: dict[int, PriorityTier] = {}
        self.priorities: list[int] = []
        self.arrivals = OrderedDict[Job, int]()

    def next_job(self, miner: MinerRecord, usage: Usage) -> Job | None:
        """If the miner can search none, `usage.passed` spares it these jobs the next time."""
        ability, (before, passed) = (miner.reconsidered, miner.has_much_to_read), usage.passed
        is_known = ability == before
        later = takewhile(lambda job: self.arrivals[job] > passed, reversed(self.arrivals))
        able = list(islice(filter(miner.can_search, later), 2)) if is_known else []
        if len(able) == 1:
            miner.credits.pop(able[0].id, None)  # A lone job pays nothing.
            return able[0]
        if able or not is_known:
            usage.passed = None, 0
            for priority in reversed(self.priorities):
                if job := self.tiers[priority].next_job(miner, usage):
                    return job
        if not miner.returned:  # Otherwise the next check of a result may change what it can do.
            usage.passed = ability, next(reversed(self.arrivals.values()))
        return None


class FairShare:
    """The queued jobs, by their `users`."""

    def __init__(self) -> None:
        self.users: dict[str, UserQueue] = {}
        self._arrivals = 0

    def add(self, job: Job) -> None:
        """Queue a job, as a new one."""
        queue = self.users[job.user] = self.users.get(job.user) or UserQueue()
        queue.arrivals[job] = self._arrivals = self._arrivals + 1
        if job.priority not in queue.tiers:
            queue.tiers[job.priority] = PriorityTier()
            insort(queue.priorities, job.priority)
        queue.tiers[job.priority].add(job)
        queue.tiers[job.priority].new.add(job)

    def update(self, job: Job) -> None:
        """The leases of a queued job have changed."""
        tier = self.users[job.user].tiers[job.priority]
        if tier.ranks[job] != _rank_in_class(job):
            tier.remove(job)
            tier.add(job)

    def remove(self, job: Job) -> None:
        """Take a job out of the queue."""
        queue = self.users[job.user]
        tier = queue.tiers[job.priority]
        tier.remove(job)
        tier.new.discard(job)
        del queue.arrivals[job]
        if not tier.ranks:
            del queue.tiers[job.priority]
            del queue.priorities[bisect_left(queue.priorities, job.priority)]
        if not queue.tiers:
            del self.users[job.user]

    def count_rivals(self, job: Job) -> int:
        """How many other jobs have the user and the priority of this queued one."""
        return len(self.users[job.user].tiers[job.priority].ranks) - 1

    def is_outranked(self, job: Job) -> bool:
        """Whether the user of this queued job has one of a higher priority in the queue."""
        return self.users[job.user].priorities[-1] > job.priority

    def next_job(self, miner: MinerRecord) -> Job | None:
        """The job of this miner's next lease; None if it can search none."""
        for user, usage in miner.account.in_turn(self.users):
            if job := self.users[user].next_job(miner, usage):
                return job
        return None

    def take_turn(self, job: Job, miner: MinerRecord, shards: float) -> None:
        """The miner gets a lease of its `next_job`, for this many shard times."""
        new = self.users[job.user].tiers[job.priority].new
        is_new, has_rivals = job in new, self.count_rivals(job) > 0
        new.discard(job)
        miner.account.take_turn(job.user, shards).was_out_of_turn = is_new and has_rivals
        if has_rivals:  # A lone job pays nothing.
            credit = miner.credits.get(job.id, FIRST_CREDIT) - max(COST_MIN, shards)
            miner.credits[job.id] = max(-COST_MAX, credit)
