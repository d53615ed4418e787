"""What the pool knows of a miner: its speed, the leases that it holds, and how far it is trusted.

`connected_miners.py` updates the speed, because it keeps the sums over all miners.
`job_lifecycle.py` updates the leases, and `audit_policy.py` the standing.
"""

from __future__ import annotations

import math
from collections import Counter, deque
from collections.abc import Sequence
from typing import Literal

import msgspec

from nonsuch.core import SLOWEST_RATE
from nonsuch.networks.pool.heartbeats import DELAY_SECONDS_MAX
from nonsuch.networks.pool.messages import Capacity
from nonsuch.networks.pool.server.account import Account
from nonsuch.networks.pool.server.job import Job, Shard
from nonsuch.networks.pool.server.result_validation import Quota
from nonsuch.networks.pool.server.trial import KINDS_TRIED_MAX, Trial
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.work.shares import Drift

PUZZLE_BYTES_UNREAD_MAX = 2**19
"""Bytes of puzzles sent to a miner that it has not yet shown to have read. Above this, it gets no
lease of a job that is new to it. A miner with many slots may get many jobs at once, and would be
disconnected if too much stayed unread."""

JOBS_KEPT_MAX = 512
"""The latest jobs of a miner, whose puzzles it is taken to know. A miner keeps the latest 1,024
puzzles, among them those of lost leases."""

PASSED_MIN = 0.999
"""Audited pieces that add up to this part of a shard count as a shard: float sums are inexact."""

RATE_WEIGHT = 0.5
"""The weight of the latest shard in a miner's rate."""

RATE_GROWTH_MAX = 16.0
"""The factor by which one shard may raise a miner's rate."""

KINDS_MAX = 8
"""Kinds of puzzles for which a miner's rate is kept: those that it searched last."""

MEASURE_SECONDS_MIN = 0.05
"""Shortest time over which a miner with many slots is measured: its results arrive in groups."""

TINY_SECONDS = 0.02
"""A miner may send the results of shorter leases together, so the time of one says nothing."""

DELAY_FALL_SECONDS = 0.5
"""How much the estimate of a round trip falls with one measurement: a high latency varies a lot."""

MinerState = Literal["ready", "overdue", "silent", "gone"]
"""A miner is *overdue* if it has lost all its leases because it finished none in time, until its
next result. A *silent* one was not heard for too long: it holds no leases and gets none. A miner
that is *gone* has left, or must leave."""


class LeaseRecord(msgspec.Struct, eq=False):
    """An open lease, as the pool knows it: which miner has which shard, and since when.

    `start` and `stop` are what the miner was sent; the shard may have been cut shorter since.
    `began_at` is when a slot became free for it, None while all are busy with older leases.
    `expected_seconds` is how long it should take, estimated when it was given. `tried` is how many
    of its nonces count in `Job.under_way`. `copied_at` is when another miner last got a copy of it
    because it was late. `returned_at` is when its result came, if that waits for its check.
    `charged` is what it has cost in the miner's account. A proof may end it early, so it may have
    `searched` fewer nonces, in fewer `likely_seconds`; without a rate these are infinite.
    A lease of its miner's trial `stands_for` more nonces (`trial.py`).
    """

    number: int
    job: Job
    shard: Shard
    miner: MinerRecord
    quota: Quota | None
    leased_at: float
    start: int
    stop: int
    expected_seconds: float
    is_audit: bool = False
    is_express: bool = False
    stands_for: int = 0
    began_at: float | None = None
    tried: int = 0
    copied_at: float = -math.inf
    is_reported: bool = False
    returned_at: float | None = None
    charged: float = 0.0
    searched: int = 0
    likely_seconds: float = math.inf

    @property
    def is_as_good_as_done(self) -> bool:
        """Whether its result waits for its check, and is of a miner that has passed one."""
        return self.returned_at is not None and self.miner.standing.slow_drift.observed > 0

    @property
    def is_tiny(self) -> bool:
        """Whether it is one of many short leases that its miner holds."""
        return self.likely_seconds < TINY_SECONDS and self.miner.load > self.miner.leases_max

    @property
    def since(self) -> float:
        """When its search began, as far as the pool knows."""
        return self.leased_at if self.began_at is None else self.began_at

    @property
    def deadline(self) -> float:
        """When its result should be here, by its miner's latest rate; after that it is too slow."""
        speed = self.miner.speed
        return self.since + speed.slot_seconds(self.job, self.shard.count) + speed.lag_seconds

    def count_tried(self, count: int) -> None:
        """Note that `count` nonces are tried. For the job, copies and audits count as 0."""
        if count and (self.is_audit or self.shard.leases[0] != self.number):
            count = 0
        self.job.under_way += count - self.tried
        self.tried = count


class Unaudited(msgspec.Struct, eq=False, gc=False):
    """A shard that a miner returned and that no audit has confirmed; `waits` for its own audit.

    `passed` adds up, in shards, what audits of it and of later shards have confirmed. There may be
    millions of these, and they outlast their jobs. So each has only the id of its `job`, and the
    `order` that tells it from a later job with that id.
    """

    job: str
    order: int
    is_slow: bool
    is_transient: bool
    start: int
    stop: int
    waits: bool = False
    passed: float = 0.0

    @classmethod
    def of(cls, job: Job, start: int, stop: int) -> Unaudited:
        """The shard [start, stop) of this job."""
        return cls(job.id, job.order, job.is_slow, job.is_transient, start, stop)

    @property
    def is_worth_one(self) -> bool:
        """Whether the confirmed pieces add up to a whole shard."""
        return self.passed >= PASSED_MIN


class Standing(msgspec.Struct, eq=False):
    """How far a miner is trusted.

    `drift` compares the number of its shares with the expected number. Slow functions give few
    shares, which would be lost among the others, so they have a `slow_drift`. Its open `audits` are
    counted by `Audit.is_express`, and it must wait for the `doubted` ones. `since_audit` counts
    shards since the last audit.
    """

    drift: Drift = msgspec.field(default_factory=Drift)
    slow_drift: Drift = msgspec.field(default_factory=Drift)
    unaudited: deque[Unaudited] = msgspec.field(default_factory=deque)
    since_audit: int = 0
    audits: Counter[bool] = msgspec.field(default_factory=Counter)
    doubted: int = 0
    caught: bool = False
    _trials: dict[str, Trial] = msgspec.field(default_factory=lambda: BoundedDict(KINDS_TRIED_MAX))

    def trial_of(self, job: Job) -> Trial:
        """Its trial for the job's kind of puzzle."""
        if job.trial_kind not in self._trials:
            self._trials[job.trial_kind] = Trial()
        return self._trials[job.trial_kind]

    def drift_of(self, job: Job) -> Drift:
        """The drift in which the shares of this job count."""
        return self.slow_drift if job.is_slow else self.drift

    @property
    def shares(self) -> tuple[int, float]:
        """How many shares it has named, and how many honest work gives."""
        drift, slow = self.drift, self.slow_drift
        return drift.observed + slow.observed, round(drift.expected + slow.expected, 1)

    def forget_oldest(self, most: int) -> None:
        """Keep at most `most` shards to be audited later, and all that wait for their own audit."""
        while len(self.unaudited) > most and not self.unaudited[0].waits:
            self.unaudited.popleft()

    def confirm(self, entry: Unaudited, part: float) -> None:
        """An audit has confirmed `part` of this shard, which also counts for earlier shards.

        A shard is confirmed when the parts add up to a whole one, unless its own audit is open.
        Honest work with fast functions says nothing of the work with slow ones.
        """
        unaudited = iter(self.unaudited)
        remaining: deque[Unaudited] = deque()
        for shard in unaudited:
            shard.passed += part if shard.is_slow == entry.is_slow else 0.0
            if shard.waits or not shard.is_worth_one:
                remaining.append(shard)
            if shard is entry:
                break
        remaining.extend(unaudited)
        self.unaudited = remaining


class Speed(msgspec.Struct, eq=False):
    """The slots of a miner, and their rate. It is only a `hint` until a result has `measured` it.

    A slot searches one shard at a time. One kind of puzzle may take fifty times as long as another,
    and with another hash function a hundred million times, so each kind has its own rate.

    A miner has one slot until it reports more. It may ask for leases of `lease_seconds`. The hint
    is for SHA-256 only. `by_function` has the latest measured rate of a slot by `Job.function`.
    `slot_rate` is for the `function` of its latest shard. Its line needs `delay_seconds` for a
    round trip; this is 0 if the line is faster than its beats can show. `lag_seconds` is how much
    longer than its search its latest small lease took, which also shows shorter delays; it
    `has_lag` once one has come back. Its quickest result took `quickest_seconds`.
    """

    hint: float
    slot_rate: float = 0.0
    slots: int = 1
    workers: int = 0
    threads: int = 1
    lease_seconds: float = 0.0
    measured: bool = False
    by_function: dict[str, float] = {}
    function: str = "sha256"
    delay_seconds: float = 0.0
    lag_seconds: float = 0.0
    has_lag: bool = False
    quickest_seconds: float = math.inf
    _delays: tuple[float, float] = (0.0, 0.0)
    _kind: str = ""
    _others: BoundedDict[str, float] = msgspec.field(default_factory=lambda: BoundedDict(KINDS_MAX))
    _returned_at: float = 0.0
    _measured_seconds: float = 0.0
    _counted: int = 0
    _counted_results: int = 0
    _counted_since: float = 0.0

    def __post_init__(self) -> None:
        self.slot_rate = self.hint

    @property
    def rate(self) -> float:
        """Hashes a second of all its slots together."""
        return self.slot_rate * self.slots

    @property
    def slot_threads(self) -> int:
        """How many threads search one shard. Each miner of a relay counts as one."""
        return 1 if self.slots > 1 else self.workers or self.threads

    @property
    def measured_rate(self) -> float:
        """The measured rate; 0 before the first result. What a miner claims does not count."""
        return self.slot_rate * self.slots if self.measured else 0.0

    @property
    def distance(self) -> float:
        """Its lag, rounded down: miners that are about as near have the same distance."""
        return self.lag_seconds // TINY_SECONDS * TINY_SECONDS

    @property
    def line_seconds(self) -> float:
        """A round trip. One pause can raise the lag, but no line is slower than a result."""
        return max(self.delay_seconds, min(self.lag_seconds, self.quickest_seconds))

    @property
    def granted_seconds(self) -> float:
        """Its `lease_seconds`, but at most the time over which its rate was measured.

        A first rate can be ten times too high, and other users would wait minutes for that lease.
        """
        return min(self.lease_seconds, self._measured_seconds)

    def rate_for(self, job: Job) -> float:
        """Nonces of this job that one of its slots tries in a second; 0 if unknown."""
        if self._kind == job.kind or not (self._kind or job.function):
            return self.slot_rate
        return self._others.get(job.kind, 0.0)

    def slot_seconds(self, job: Job, count: int) -> float:
        """How long one of its slots takes for `count` nonces of this job; 0 if unknown."""
        pace = self.rate_for(job)
        return count / pace if pace else 0.0

    def resize(self, capacity: Capacity) -> None:
        """The number of slots has changed. Each is taken to be as fast as before."""
        self.slots = capacity.slots
        self.workers = capacity.workers
        self.lease_seconds = capacity.seconds
        if not self.measured:
            self.hint = capacity.rate or self.hint
            self.slot_rate = self.hint / max(1, capacity.slots)
        self._counted_results = 0

    def restart_measuring(self) -> None:
        """Start a new measurement: the miner was idle until now."""
        self._counted_results = 0

    def measure(
        self,
        job: Job,
        count: int,
        leased_at: float,
        began_at: float,
        now: float,
        *,
        is_tiny: bool = False,
    ) -> None:
        """`count` nonces of a lease came back; 0 leaves the rate as it is."""
        if self.delay_seconds:  # A line may be faster at times: half of the time counts at least.
            leased_at += min(self.delay_seconds, (now - leased_at) / 2)
        began = max(leased_at, self._returned_at)
        self._returned_at = now
        if job.function and not self.measured:
            self.hint = self.slot_rate = 0.0
        if self._kind != job.kind and self._switch_puzzle_kind(job):
            # Do not add up leases of different kinds.
            began = max(leased_at, began_at)
        elif self.slots > 1 or is_tiny:
            least = self.slot_rate if is_tiny else 0.0  # The line or the pool may be the limit.
            self._measure_joint_rate(count, began, now)
            self.slot_rate = max(least, self.slot_rate)
            return
        if now > began and count:
            self._update_slot_rate(count, now - began, has_waited=began > leased_at)
        self.measured |= count > 0

    def skip(self, now: float) -> None:
        """A lease came back that says nothing about the rate."""
        self._returned_at, self._counted_results = now, 0

    def measure_express(self, job: Job, count: int, seconds: float) -> None:
        """An express lease has shared the processors, so the true rate is at least its rate."""
        if job.kind != self._kind:
            rate = count / max(seconds, MEASURE_SECONDS_MIN)
            self._others[job.kind] = max(rate, self._others.get(job.kind, 0.0))

    def measure_delay(self, seconds: float) -> None:
        """A round trip took this long. The median of three counts: one pause is no slow line."""
        if seconds > 0 or self.delay_seconds or self._delays != (0.0, 0.0):
            latest = max(0.0, min(seconds, DELAY_SECONDS_MAX))
            median = sorted((*self._delays, latest))[1]
            self.delay_seconds = max(median, self.delay_seconds - DELAY_FALL_SECONDS)
            self._delays = self._delays[1], latest

    def _switch_puzzle_kind(self, job: Job) -> bool:
        """Switch to another kind of puzzle. Returns whether the miner searched one before."""
        before, self._kind, self.function = self._kind, job.kind, job.puzzle.function.name
        if not before:
            return False
        self._counted_results = 0
        saved_rate = self._others.pop(job.kind, 0.0)
        self._others[before], self.slot_rate = self.slot_rate, saved_rate
        return True

    def slow_down(self, job: Job, slot_rate: float) -> None:
        """One slot is no faster than this; if the rate is only a hint, the hint was wrong."""
        if (self.measured or job.function) and self._kind != job.kind:
            self._others[job.kind] = min(slot_rate, self._others.get(job.kind, slot_rate))
            return
        slower = min(slot_rate, self.slot_rate or slot_rate)
        if self.measured:
            self.slot_rate += (slower - self.slot_rate) / max(1, self.slots)
        else:
            self.slot_rate = slower
            self.hint = slower * max(1, self.slots)

    def _measure_joint_rate(self, count: int, began: float, now: float) -> None:
        """Measure many slots or tiny leases together: their results may arrive at once."""
        if not self._counted_results:
            self._counted, self._counted_since = 0, began
        self._counted += count
        self._counted_results += 1
        seconds = now - self._counted_since
        if self._counted_results >= self.slots and seconds > MEASURE_SECONDS_MIN and self._counted:
            self._counted_results = 0
            self._update_slot_rate(self._counted / max(1, self.slots), seconds)
            self.measured = True

    def _update_slot_rate(self, count: float, seconds: float, *, has_waited: bool = False) -> None:
        rate = self.slot_rate or count / seconds
        expected, weight = count / rate, RATE_WEIGHT
        if has_waited:  # Results of short shards may arrive together.
            seconds = max(seconds, min(expected / 2, MEASURE_SECONDS_MIN))
        if self.lease_seconds:
            self._measured_seconds += min(seconds, expected)
            if has_waited and seconds < expected:
                # A relay begins a lease before the previous one ends, and may return both together.
                weight *= seconds / expected
        self.slot_rate = rate + weight * (min(count / seconds, rate * RATE_GROWTH_MAX) - rate)


class MinerRecord(msgspec.Struct, eq=False):
    """A miner. It holds `leases`, oldest first; those `ahead` wait for a free slot.

    The pool has taken `owed` leases from it whose results may still arrive. After an audit, it gets
    shards for `shard_credit` seconds. It is silent since `silent_since`, if that is its `state`.
    `puzzle_version`, `answer_seconds` and `life` are those of its hello and its welcome. `whose`
    has its person, if the pool knows that, and the name that it wants. `spoken_at` is when the pool
    last sent it a lease or an answer. It has `declined` the open jobs with these ids, since its
    beats said `reconsidered`. It has `returned` leases whose results wait for their check.

    For `evidence` and `can_stop` see `PoolSession`. It must still finish `draining` revoked leases.
    One of its leases may be `express`, and needs no slot; `load` counts the others. It may hold
    `stack_max` tiny ones. `account` belongs to `fair_share.py`.
    """

    peer: int
    address: str
    wire: str
    name: str
    evidence: bool
    speed: Speed
    puzzle_version: int = 1
    can_stop: bool = True
    takes_express: bool = False
    stack_max: int = 0
    express: LeaseRecord | None = None
    load: int = 0
    account: Account = msgspec.field(default_factory=Account)
    _probe: tuple[int, float] | None = None
    ping: tuple[int | None, float] = (None, -math.inf)  # its open lease; its end without any lag
    standing: Standing = msgspec.field(default_factory=Standing)
    leases: dict[int, LeaseRecord] = {}
    ahead: dict[int, LeaseRecord] = {}
    returned: dict[int, LeaseRecord] = {}
    _returned_of: Counter[str] = msgspec.field(default_factory=Counter)
    known_jobs: dict[str, None] = msgspec.field(default_factory=lambda: BoundedDict(JOBS_KEPT_MAX))
    declined: set[str] = set()
    reconsidered: int = 0
    _unread: list[tuple[int, int]] = []
    _unread_bytes: int = 0
    read_by: float = 0.0  # By then, even the slowest line has carried the puzzles sent to it.
    busy_since: float = 0.0
    results: int = 0
    draining: int = 0
    state: MinerState = "ready"
    reconciled_at: float = -math.inf
    emitted_slots: tuple[int, int] = (1, 0)
    emitted_at: float = -math.inf
    owed: int = 0
    shard_credit: float = 0.0
    silent_since: float = 0.0
    has_timed_out: bool = False
    answer_seconds: float = 0.0
    life: int = 0
    whose: tuple[str, str] | None = None
    spoken_at: float = -math.inf

    # What the pool may give it.

    @property
    def is_able(self) -> bool:
        """Whether it can search at all: it is heard, and has workers."""
        return self.state != "silent" and self.speed.slots > 0

    @property
    def must_finish_one(self) -> bool:
        """Whether it must return a result before it gets more leases."""
        return self.state == "overdue" and bool(self.leases)

    @property
    def has_much_to_read(self) -> bool:
        """Whether it gets no further puzzle now."""
        return self._unread_bytes >= PUZZLE_BYTES_UNREAD_MAX

    def can_search(self, job: Job) -> bool:
        """Whether it understands the job, and the puzzle may be sent if it is new.

        A miner whose results for a job come faster than they are checked gets other jobs meanwhile.
        """
        if job.id in self.declined:
            return False
        if self.returned and self._returned_of[job.id] >= self.leases_max:
            return False
        if self.has_much_to_read and job.id not in self.known_jobs:
            return False
        return job.puzzle_version <= self.puzzle_version

    @property
    def leases_max(self) -> int:
        """One lease for each slot, and one more for each if its rate is measured."""
        return self.speed.slots * (2 if self.speed.measured and self.evidence else 1)

    @property
    def wants_express(self) -> bool:
        """Whether it may get an express lease now."""
        is_well = self.state == "ready" and self.speed.slots > 0 and not self.standing.doubted
        return self.takes_express and self.express is None and is_well

    @property
    def has_room(self) -> bool:
        """Whether one of its slots is idle and should get work."""
        if self.load >= self.speed.slots:
            return False
        return not (self.standing.doubted or self.state == "silent" or self.must_finish_one)

    # Which puzzles it knows.

    def note_puzzle(self, job: Job, lease: int, now: float) -> bool:
        """Note that it gets this lease. Returns whether the puzzle must be sent too."""
        if job.id in self.known_jobs:
            return False
        self.known_jobs[job.id] = None
        self._unread.append((lease, job.puzzle_bytes))
        self._unread_bytes += job.puzzle_bytes
        self.read_by = max(self.read_by, now + self._unread_bytes / SLOWEST_RATE)
        return True

    def note_read(self, lease: int) -> None:
        """It has named this lease, so it has read everything that was sent before the lease."""
        while self._unread and self._unread[0][0] <= lease:
            self._unread_bytes -= self._unread.pop(0)[1]

    def note_named(self, leases: Sequence[int], now: float, beat_seconds: float) -> None:
        """A beat or a result names these leases.

        A miner names a lease within `beat_seconds` after it has arrived. Any further time was spent
        on the line. As in TCP, one lease at a time is measured, also if the pool has taken it back.
        """
        latest = leases[0] if len(leases) == 1 else max(leases)
        self.note_read(latest)
        if self._probe is not None and latest >= self._probe[0]:
            (number, leased_at), self._probe = self._probe, None
            if number in leases:
                self.speed.measure_delay(now - leased_at - beat_seconds)

    def note_back(self, now: float, beat_seconds: float) -> None:
        """It is heard again. If it has lost leases by its silence, that also measures its line."""
        if self.has_timed_out:
            self.has_timed_out, self._probe = False, None
            self.speed.measure_delay(now - max(self.silent_since, self.busy_since) - beat_seconds)

    # Which leases it holds.

    def hold(self, lease: LeaseRecord) -> None:
        """Add a lease that is sent to it."""
        if not self.leases:
            self.busy_since = lease.leased_at
            self.speed.restart_measuring()
        self.leases[lease.number] = lease
        self.load += not lease.is_express
        self._probe = self._probe or (lease.number, lease.leased_at)
        if lease.is_express:
            self.express, lease.began_at = lease, lease.leased_at
        elif self.ahead or self.load > (self.speed.slots or 1):
            self.ahead[lease.number] = lease
        else:
            lease.began_at = lease.leased_at

    def release(self, lease: LeaseRecord) -> None:
        """Remove a lease. `begin_next` gives its slot to the next one."""
        if self.leases.pop(lease.number, None) and not lease.is_express:
            self.load -= 1
        self.ahead.pop(lease.number, None)
        if lease is self.express:
            self.express = None
        if lease.returned_at is not None:
            del self.returned[lease.number]
            self._returned_of[lease.job.id] -= 1
            if not self._returned_of[lease.job.id]:
                del self._returned_of[lease.job.id]

    def await_hashing(self, lease: LeaseRecord, now: float) -> None:
        """The result of a lease waits for its check. The lease stays open, but its slot is free."""
        self.release(lease)
        lease.returned_at = now
        self.returned[lease.number] = lease
        self._returned_of[lease.job.id] += 1

    def begin_next(self, now: float) -> None:
        """Give free slots to waiting leases. A miner without slots counts as having one."""
        if not self.ahead:
            return
        idle = (self.speed.slots or 1) - (self.load - len(self.ahead))
        while self.ahead and idle > 0:
            self.ahead.pop(next(iter(self.ahead))).began_at = now
            idle -= 1

    def count_tried(self, hashes: int) -> None:
        """Spread the tried nonces that its beat reports evenly over the leases in its slots."""
        per_lease = hashes // max(1, self.load - len(self.ahead))
        for lease in self.leases.values():
            if lease.began_at is not None and not lease.is_express:
                lease.count_tried(min(per_lease, lease.shard.count))

    def remaining_seconds(self, lease: LeaseRecord, now: float) -> float:
        """Seconds until this lease should be done; past that, the seconds it has taken."""
        if lease.returned_at is not None:
            return 0.0 if lease.is_as_good_as_done else now - lease.returned_at
        deadline, since = lease.deadline, lease.since
        if lease.began_at is None:
            oldest = next(iter(self.leases.values()))
            deadline, since = oldest.deadline + (deadline - since), oldest.since
        return deadline - now if now < deadline else now - since
