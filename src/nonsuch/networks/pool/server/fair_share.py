"""Whose turn it is at a miner: first the user, then the priority, the flow and the job.

**Users.** Each miner divides its time equally between the users whose jobs it can search, by *fair
queuing* (Demers, Keshav and Shenker, 1989). Its `Account` has the seconds that it has spent on each
user, and its next lease is for the user with the fewest. A lease costs its expected time at once,
and the difference to its true time when it ends. A user that arrives starts at the account's
`clock`, which is what an equal part would be by now. So a user that was away has saved nothing.

**Priorities** order only the jobs of one user: the miner takes the highest that it can search.

**Flows** divide a user's time in the same way. Each node with `--pool` is a flow, and all other
jobs together are one. A node's jobs are too short-lived to wait for a turn of their own.

**Jobs** of one flow take turns by *deficit round robin* (Shreedhar and Varghese, 1996). The miner
visits *seats*, each with one job. A visit gives the seat a credit of one shard time, and each lease
costs its expected time. A job that the miner cannot search has no seat, so it earns no credit.

- Of jobs of similar length, only the oldest few have seats, or a batch would get all its answers at
  its end. A much shorter job is in another *length class*, so it does not wait for them. A job
  whose proof may lie in its open leases goes behind the others: a further lease could be in vain.
- If a job has no seat, a quarter of all seats are for the job that has waited longest for a lease.
  So no job starves. If many jobs are *endless*, they share only these seats, since none ends early.

**A new user or job** gets its first lease out of turn, as new flows do in FQ-CoDel (RFC 8290). The
next lease is then in turn again, so that a stream of new ones cannot starve the others.
"""

from __future__ import annotations

import math
from bisect import bisect_left, insort
from collections import Counter, OrderedDict, defaultdict
from itertools import islice, takewhile
from operator import attrgetter

from nonsuch.networks.pool.server.job import PROOF_PART, Job
from nonsuch.networks.pool.server.miner_record import MinerRecord
from nonsuch.networks.pool.server.user_accounts import Usage

FIRST_CREDIT = 0.5
"""A seat's credit at the first visit, in shard times. With 1, a shard that is a little too short
would earn a second one."""

COST_MIN = 0.125
COST_MAX = 8.0
"""Limits for what a lease costs its seat, in shard times: its expected time may be wrong."""

JOBS_IN_TURN = 3
"""Jobs of one length class that have seats. With one, an unlucky search would delay all others."""

CLASS_FACTOR = 4
"""The factor between the expected times of two length classes."""

SECOND_CLASS = 12
"""The length class of a job of one second. That of a single hash must not be negative."""

ENDLESS_CLASS = 24
"""Jobs from this length class on count as endless: `hashlib` would need half a year for one."""

AWAITED_ROUNDS = 4
"""Rounds of half a second in which a node's next job may come: a round trip on a very slow line."""

order_of = attrgetter("order")


def length_class(job: Job) -> int:
    """A number that grows with the expected time of the whole job, and never changes."""
    nonces = min(job.total, job.work * job.opened.count)
    return max(0, math.floor(math.log(nonces * job.hash_seconds, CLASS_FACTOR)) + SECOND_CLASS)


def _rank_in_class(job: Job) -> tuple[float, int]:
    """First how likely its open leases have its proofs, and then its age."""
    book = job.book
    return 0 if book.returned else book.leased // (PROOF_PART * job.proof_work), job.order


class Flow:
    """The queued jobs of one flow with one priority, and their `ranks`."""

    def __init__(self) -> None:
        self.ranks: dict[Job, tuple[float, int]] = {}
        self._new = OrderedDict[Job, None]()
        self._longest_waiting = OrderedDict[Job, None]()
        self._classes: dict[int, list[Job]] = {}
        self._latest_turn = 0

    def add(self, job: Job) -> None:
        """Add a job that has had no turn."""
        self._new[job] = self._longest_waiting[job] = None
        self._put_in_class(job)

    def remove(self, job: Job) -> None:
        """Remove a job."""
        self._new.pop(job, None)
        del self._longest_waiting[job]
        self._take_from_class(job)

    def update(self, job: Job) -> None:
        """The leases of a job have changed."""
        if self.ranks[job] != _rank_in_class(job):
            self._take_from_class(job)
            self._put_in_class(job)

    def _put_in_class(self, job: Job) -> None:
        self.ranks[job] = _rank_in_class(job)
        insort(self._classes.setdefault(length_class(job), []), job, key=self.ranks.__getitem__)

    def _take_from_class(self, job: Job) -> None:
        jobs = self._classes[length := length_class(job)]
        del jobs[bisect_left(jobs, self.ranks[job], key=self.ranks.__getitem__)], self.ranks[job]
        if not jobs:
            del self._classes[length]

    def next_job(self, miner: MinerRecord, usage: Usage) -> Job | None:
        """The job whose turn it is at this miner; None if it can search none."""
        seats = self._seats(miner)
        if not usage.was_out_of_turn:
            new = (seat for seat, job in seats.items() if seat >= 0 and job in self._new)
            usage.seat = min(new, key=lambda seat: seats[seat].order, default=None)
            if job := self._new_endless_job(miner) if usage.seat is None else seats[usage.seat]:
                return job
        usage.seat = self._seat_in_turn(sorted(seats), usage)
        return None if usage.seat is None else seats[usage.seat]

    def _seats(self, miner: MinerRecord) -> dict[int, Job]:
        """The jobs by the numbers of their seats, which are negative for the longest waiting."""
        seats: dict[int, Job] = {}
        for length, jobs in self._classes.items():
            if length < ENDLESS_CLASS or len(jobs) <= JOBS_IN_TURN:
                first = [*islice(filter(miner.can_search, jobs), JOBS_IN_TURN)]
                best = (job for job in first if self.ranks[job][0] == self.ranks[first[0]][0])
                seats.update(enumerate(best, JOBS_IN_TURN * length))
        waiting = filter(miner.can_search, self._longest_waiting)
        if len(seats) < len(self.ranks) and (job := next(waiting, None)):
            count = max(1, math.ceil(len(seats) / JOBS_IN_TURN))
            seats.update(dict.fromkeys(range(-count, 0), job))
        return seats

    def _new_endless_job(self, miner: MinerRecord) -> Job | None:
        """The latest one needs no seat for its first lease: its answer may be near."""
        job = next(reversed(self._new), None)
        return job if job and length_class(job) >= ENDLESS_CLASS and miner.can_search(job) else None

    def _seat_in_turn(self, seats: list[int], usage: Usage) -> int | None:
        # New miners begin with different jobs.
        index = bisect_left(seats, self._latest_turn + 1 if usage.turn is None else usage.turn)
        while seats:
            seat = seats[index % len(seats)]
            if usage.credits.get(seat, FIRST_CREDIT) > 0:
                usage.turn = self._latest_turn = seat
                return seat
            usage.credits[seat] += 1
            index += 1
        return None

    def take_turn(self, job: Job, usage: Usage, shards: float) -> None:
        """The miner gets a lease of this job, for this many shard times."""
        self._longest_waiting.move_to_end(job)
        usage.was_out_of_turn = job in self._new and len(self.ranks) > 1
        self._new.pop(job, None)
        seat, usage.seat = usage.seat, None
        if seat is not None and len(self.ranks) > 1:  # A lone job pays nothing.
            credit = usage.credits.get(seat, FIRST_CREDIT) - max(COST_MIN, shards)
            usage.credits[seat] = max(-COST_MAX, credit)


class UserQueue:
    """One user's `tiers` of flows, by their `priorities`, which ascend. `arrivals` numbers jobs."""

    def __init__(self) -> None:
        self.tiers: dict[int, dict[str, Flow]] = {}
        self.priorities: list[int] = []
        self.arrivals = OrderedDict[Job, int]()

    def next_job(self, miner: MinerRecord, usage: Usage) -> Job | None:
        """If the miner can search none, `usage.passed` spares it these jobs the next time."""
        ability, (before, passed) = (miner.reconsidered, miner.has_much_to_read), usage.passed
        is_known = ability == before
        later = takewhile(lambda job: self.arrivals[job] > passed, reversed(self.arrivals))
        able = list(islice(filter(miner.can_search, later), 2)) if is_known else []
        if len(able) == 1:
            return able[0]
        if able or not is_known:
            usage.passed = None, 0
            for flows in map(self.tiers.__getitem__, reversed(self.priorities)):
                for name, flow_usage in usage.flows.in_turn(flows):
                    if job := flows[name].next_job(miner, flow_usage):
                        return job
        if not miner.returned:  # Otherwise the next check of a result may change what it can do.
            usage.passed = ability, next(reversed(self.arrivals.values()))
        return None


class FairShare:
    """The queued jobs, by their `users`.

    A node that has no job in the queue is `awaited` for some rounds: its next job may come soon.
    """

    def __init__(self) -> None:
        self.users: dict[str, UserQueue] = {}
        self.awaited = Counter[str]()
        self._arrivals = 0

    def flow_of(self, job: Job) -> Flow:
        """The flow of a queued job."""
        return self.users[job.user].tiers[job.priority][job.flow]

    def add(self, job: Job) -> None:
        """Queue a job, as a new one."""
        queue = self.users[job.user] = self.users.get(job.user) or UserQueue()
        queue.arrivals[job] = self._arrivals = self._arrivals + 1
        if job.priority not in queue.tiers:
            queue.tiers[job.priority] = defaultdict(Flow)
            insort(queue.priorities, job.priority)
        self.flow_of(job).add(job)
        del self.awaited[job.flow]

    def remove(self, job: Job) -> None:
        """Take a job out of the queue."""
        queue, flow = self.users[job.user], self.flow_of(job)
        flow.remove(job)
        del queue.arrivals[job]
        if not flow.ranks:
            del queue.tiers[job.priority][job.flow]
            if job.is_transient:
                self.awaited[job.flow] = AWAITED_ROUNDS
        if not queue.tiers[job.priority]:
            del queue.tiers[job.priority]
            del queue.priorities[bisect_left(queue.priorities, job.priority)]
        if not queue.tiers:
            del self.users[job.user]

    def end_round(self) -> None:
        """Give up the nodes that were awaited in vain."""
        self.awaited -= Counter(self.awaited.keys())

    def count_rivals(self, job: Job) -> int:
        """How many other jobs have the flow and the priority of this queued one."""
        return len(self.flow_of(job).ranks) - 1

    def count_other_flows(self, job: Job) -> int:
        """How many other flows with the user and the priority of this job are queued."""
        queue = self.users.get(job.user)
        flows = queue.tiers.get(job.priority, {}) if queue else {}
        return len(flows) - (job.flow in flows)

    def is_outranked(self, job: Job) -> bool:
        """Whether the user of this queued job has one of a higher priority in the queue."""
        return self.users[job.user].priorities[-1] > job.priority

    def next_job(self, miner: MinerRecord) -> Job | None:
        """The job of this miner's next lease; None if it can search none."""
        for user, usage in miner.account.in_turn(self.users):
            usage.flows.shard_seconds = miner.account.shard_seconds
            if job := self.users[user].next_job(miner, usage):
                return job
        return None

    def take_turn(self, job: Job, miner: MinerRecord, shards: float) -> None:
        """The miner gets a lease of its `next_job`, for this many shard times."""
        flows = miner.account.take_turn(job.user, shards).flows
        flows.shard_seconds = miner.account.shard_seconds
        self.flow_of(job).take_turn(job, flows.take_turn(job.flow, shards), shards)
