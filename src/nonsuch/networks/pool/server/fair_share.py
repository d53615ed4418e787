"""Whose turn it is at a miner, and what a lease costs. `scheduler.py` has the order in words.

Each miner has one `Account`, whose unit is the miner's shard time. It has these parts:

    user ── flow ──┬── True     the express leases
                   └── False    the other leases ── seat

A *flow* is a node with `--pool`, or all other jobs of the user together. A node's jobs are too
short-lived to have a part of their own. So are those of a batch, which pay through their *seats*.

A figure such as 0.32 is a part of all miners' time, measured in the simulator.
"""

from __future__ import annotations

import math
from bisect import bisect_left, insort
from collections import Counter, OrderedDict, defaultdict
from itertools import islice, takewhile
from operator import attrgetter

from nonsuch.networks.pool.server.account import Account
from nonsuch.networks.pool.server.job import PROOF_PART, Job
from nonsuch.networks.pool.server.miner_record import LeaseRecord, MinerRecord
from nonsuch.networks.pool.server.shard_size import FIRST_SECONDS, ShardSize

TURN_LEAD = 1.5
"""Shard times that a part may be ahead of the clock when it has its turn. With 1, a new job of 4 s
takes 9.3 s and not 7.5 s at miners without express leases."""

EXPRESS_LEAD = 3.0
"""The same for an express lease. Turns alone put a part ahead by less, so they never prevent one.
Without a limit, a batch of short jobs would get half of a miner beside two other users."""

TICK_MAX = 0.5
"""The most that one lease counts for the clock. Users with long jobs then stay ahead of it, so a
new user waits for two leases, and not until half of all users have had one."""

SEAT_COST_MIN, SEAT_COST_MAX = 0.125, 8.0
"""Limits for what a lease costs its seat, since its expected time may be wrong. They bound the wait
for a turn. With a minimum of 0.03, endless jobs get 0.23 beside a batch, and not 0.32."""

JOBS_IN_TURN = 3
"""Jobs of one length class that have seats. With one, an unlucky search would delay all others.
With three, 30 equal jobs get their first answer after 0.11 of the time; with 30, after 0.65."""

CLASS_FACTOR = 4
"""The factor between the expected times of two length classes. Without classes, a job of 8 s
takes 215 s beside twelve long ones of its user, and not 14 s."""

SECOND_CLASS = 12
"""The length class of a job of one second. That of a single hash must not be negative."""

ENDLESS_CLASS = 24
"""The class of all *endless* jobs, for which `hashlib` would need half a year or more. Their users
expect no early end, so the oldest need no seats. Five of them alone then get a fifth each."""

AWAITED_ROUNDS = 4
"""Rounds of half a second in which a node's next job may come: a round trip on a very slow line.
Without this wait, blocks of 0.3 s get 0.1 of a cluster beside a long job, and not 0.5."""

order_of = attrgetter("order")


def length_class(job: Job) -> int:
    """A number that grows with the expected time of the whole job, and never changes."""
    nonces = min(job.total, job.work * job.opened.count)
    length = math.floor(math.log(nonces * job.hash_seconds, CLASS_FACTOR)) + SECOND_CLASS
    return max(0, min(length, ENDLESS_CLASS))


def _rank_in_class(job: Job) -> tuple[float, int]:
    """First how likely its open leases have its proofs, and then its age.

    By age alone, a batch would use 68 % of eight miners, and not 96 %.
    """
    book = job.book
    return 0 if book.returned else book.leased // (PROOF_PART * job.proof_work), job.order


class Flow:
    """The queued jobs of one flow with one priority, and their `ranks`, the longest waiting first.

    `seat` is that of the latest `next_job`.
    """

    def __init__(self) -> None:
        self.ranks = OrderedDict[Job, tuple[float, int]]()
        self._classes = defaultdict[int, list[Job]](list)
        self.seat = 0

    def put(self, job: Job) -> None:
        """Add a job, or rank it again because its leases have changed."""
        if (rank := _rank_in_class(job)) != self.ranks.get(job):
            if job in self.ranks:
                self._take_from_class(job)
            self.ranks[job] = rank
            insort(self._classes[length_class(job)], job, key=self.ranks.__getitem__)

    def remove(self, job: Job) -> None:
        """Remove a job."""
        self._take_from_class(job)
        del self.ranks[job]

    def _take_from_class(self, job: Job) -> None:
        jobs = self._classes[length_class(job)]
        del jobs[bisect_left(jobs, self.ranks[job], key=self.ranks.__getitem__)]

    def next_job(self, miner: MinerRecord, account: Account) -> Job | None:
        """The job whose turn it is at this miner; None if it can search none."""
        seats = self._seats(miner)
        # New miners begin at different seats: some stay for only one lease.
        order = seats if account.parts else sorted(seats, key=lambda n: (n <= self.seat, n))
        self.seat = next(iter(account.in_turn(order)), self.seat)
        return seats.get(self.seat)

    def _seats(self, miner: MinerRecord) -> dict[int, Job]:
        """The jobs by the numbers of their seats, which are negative for the longest waiting."""
        seats: dict[int, Job] = {}
        for length, jobs in self._classes.items():
            if length < ENDLESS_CLASS or len(jobs) <= JOBS_IN_TURN:
                first = [*islice(filter(miner.can_search, jobs), JOBS_IN_TURN)]
                best = (job for job in first if self.ranks[job][0] == self.ranks[first[0]][0])
                seats.update(enumerate(best, JOBS_IN_TURN * length))
            elif not jobs[-1].book.done and miner.can_search(jobs[-1]):
                seats[JOBS_IN_TURN * length] = jobs[-1]  # It is new, and its answer may be near.
        waiting = filter(miner.can_search, self.ranks)
        if len(seats) < len(self.ranks) and (job := next(waiting, None)):
            count = max(1, math.ceil(len(seats) / JOBS_IN_TURN))
            seats.update(dict.fromkeys(range(-count, 0), job))
        return seats


class UserQueue:
    """One user's `tiers` of flows, by their `priorities`, which ascend. `arrivals` numbers jobs."""

    def __init__(self) -> None:
        self.tiers: dict[int, dict[str, Flow]] = {}
        self.priorities: list[int] = []
        self.arrivals = OrderedDict[Job, int]()

    def next_job(self, miner: MinerRecord, account: Account) -> Job | None:
        """The job of this user whose turn it is at this miner; None if it can search none.

        `account.passed` then has the miner's ability and the number of the latest job. While that
        ability stays, only later jobs are tried, and a single suitable one needs no further search.
        """
        ability, (before, passed) = (miner.reconsidered, miner.has_much_to_read), account.passed
        is_known = ability == before
        later = takewhile(lambda job: self.arrivals[job] > passed, reversed(self.arrivals))
        able = list(islice(filter(miner.can_search, later), 2)) if is_known else []
        if len(able) == 1:
            return able[0]
        if able or not is_known:
            account.passed = None, 0
            for flows in map(self.tiers.__getitem__, reversed(self.priorities)):
                for name in account.in_turn(flows):
                    if job := flows[name].next_job(miner, account.part(name).part(False)):
                        return job
        if not miner.returned:  # Otherwise the next check of a result may change what it can do.
            account.passed = ability, next(reversed(self.arrivals.values()))
        return None


class FairShare:
    """The queued jobs, by their `users`.

    A node that has no job in the queue is `awaited` for some rounds: its next job may come soon.
    """

    def __init__(self, size: ShardSize) -> None:
        self._size = size
        self.users = OrderedDict[str, UserQueue]()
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
        self.flow_of(job).put(job)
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

    def count_rivals(self, job: Job) -> int:
        """How many other jobs have the flow and the priority of this queued one."""
        return len(self.flow_of(job).ranks) - 1

    def is_outranked(self, job: Job) -> bool:
        """Whether the job is queued behind a higher priority of its user."""
        return job.queued and self.users[job.user].priorities[-1] > job.priority

    def next_job(self, miner: MinerRecord) -> Job | None:
        """The job of this miner's next lease; None if it can search none."""
        is_new, users = not miner.account.parts, miner.account.in_turn(self.users)
        if is_new and users:  # New miners begin at different users: some stay for only one lease.
            self.users.move_to_end(users[0])
        for user in users:
            if job := self.users[user].next_job(miner, miner.account.part(user)):
                return job
        return None

    def may_express(self, job: Job, miner: MinerRecord) -> bool:
        """Whether an express lease leaves other users, flows and jobs their part."""
        if (oldest := next(iter(miner.leases.values()), None)) and _are_alike(oldest.job, job):
            return False  # Long jobs would get 0.17 beside a batch, and not 0.32.
        account, flows = miner.account, self.users[job.user].tiers[job.priority]
        for key, rivals in (job.user, self.users), (job.flow, flows), (True, flows[job.flow].ranks):
            clock, account = account.clock, account.part(key)
            if len(rivals) > 1 and account.time > clock + EXPRESS_LEAD:
                return False
        return not self.is_outranked(job)

    # What a lease costs.

    def take_turn(self, job: Job, miner: MinerRecord, count: int) -> None:
        """The miner gets up to `count` nonces of its `next_job`, and the job's seat pays."""
        flow, speed = self.flow_of(job), miner.speed
        # Without a result, it may decline the job or cheat, each time that it reconnects.
        if speed.rate_for(job) or miner.standing.trial_of(job).nonces:
            flow.ranks.move_to_end(job)
        if len(flow.ranks) > 1:
            time = speed.slot_seconds(job, min(count, job.book.free)) / self._size.seconds(speed)
            cost = max(SEAT_COST_MIN, min(time, SEAT_COST_MAX))
            seats = miner.account.part(job.user).part(job.flow).part(False)
            seats.charge([flow.seat], cost, TURN_LEAD, cost)

    def charge(self, lease: LeaseRecord) -> None:
        """A lease is given: its user and its flow pay for its expected time, until it ends."""
        seconds = min(lease.expected_seconds, self._size.seconds(lease.miner.speed))
        self._set_cost(lease, seconds, EXPRESS_LEAD if lease.is_express else TURN_LEAD, 0.0)

    def settle_charge(self, lease: LeaseRecord, now: float) -> None:
        """A lease has ended: it costs its hashes at the miner's rate, or without a result its time.

        It also costs a round trip, if the miner has waited for the line. An express lease does not,
        because the miner has other work meanwhile. But that of a node does, or blocks of 0.3 s
        would leave another user 0.42 of distant miners.
        """
        elapsed = 0.0 if lease.began_at is None else (lease.returned_at or now) - lease.began_at
        expected = lease.expected_seconds or FIRST_SECONDS
        hashing = expected * lease.searched / (lease.stop - lease.start)
        line = lease.miner.speed.line_seconds * (lease.job.is_transient or not lease.is_express)
        seconds = max(hashing, min(elapsed, (hashing or expected) + line))
        self._set_cost(lease, seconds, math.inf, TICK_MAX)

    def _set_cost(self, lease: LeaseRecord, seconds: float, lead: float, tick_max: float) -> None:
        """Audits have their own turns. Those of one job could use all of its user's time."""
        if not lease.is_audit:
            job, speed = lease.job, lease.miner.speed
            time = seconds / max(1, speed.slots) / self._size.seconds(speed)
            keys = job.user, job.flow, lease.is_express
            lease.miner.account.charge(keys, time - lease.charged, lead, min(time, tick_max))
            lease.charged = time


def _are_alike(job: Job, other: Job) -> bool:
    is_rival = (job.user, job.priority, job.flow) == (other.user, other.priority, other.flow)
    return is_rival and length_class(job) == length_class(other)
