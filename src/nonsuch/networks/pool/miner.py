"""A miner of a pool: it takes leases, has them searched, and reports the results.

A miner with one slot holds one or two leases: it searches one while the next waits, so the
processor has work while a result travels. Only of tiny leases it holds more. A miner with more
slots starts the search of all its leases at once, and the search engine queues what does not fit:
so no slot of a cluster is idle either.

While the miner holds leases it sends beats that name them. So the pool and the miner agree on them
even if a message was lost. The pool answers beats: `heartbeats.py` says how often, and `link.py`
makes a new connection if it does not. An express lease waits for no other lease.

**A frozen worker** concerns only its miner. The miner goes on sending beats, so the pool sees no
fault, and the search engine waits for a worker as long as it is connected. Only the miner can see
that one search makes no progress and takes many times as long as the others did. It cancels that
search and no longer names its lease, and the pool leases the shard again.

The miner does not trust the pool either. It ends the connection if a lease is too long for its
nonce field, or would give more shares than a result can carry. All queues are bounded. It declines
a job whose hash function it lacks, or whose hashes need more memory or time than its limits allow.
"""

from __future__ import annotations

import math
import random
from collections.abc import Callable
from itertools import islice

import msgspec
from msgspec.structs import replace

from nonsuch.core import PAUSE_SECONDS_MIN, Caller, Unexpected
from nonsuch.errors import LocalError, RemoteProtocolError
from nonsuch.networks.pool import facts, heartbeats, messages
from nonsuch.networks.pool.heartbeats import IDLE_BEAT_SECONDS
from nonsuch.networks.pool.link import PoolLink
from nonsuch.networks.pool.liteminer import LITEMINER
from nonsuch.networks.pool.settings import HashLimits
from nonsuch.node import Advanced, Cancel, Capacity, Connected, Finish, Search, Searched, Started
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.work.goals import Goal, Lowest, Shares, TrialShares, TriedShares
from nonsuch.work.hashes import hash_function
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.shares import SHARES_MAX, expected_shares, limit_of_bits

BEAT_SECONDS = 1.0
"""How often a busy miner sends a heartbeat, unless the pool sets it. LiteMiner's value."""

BEAT_SECONDS_MIN = 0.02
"""Shortest interval between heartbeats that a miner accepts from a pool."""

LIFE_BITS = 63
"""Random bits by which a pool knows a miner that connects again. No other miner can guess them."""

PUZZLES_MAX = 1024
"""Puzzles kept at once; a pool counts on half as many (`miner_record.JOBS_KEPT_MAX`)."""

SHARES_ASKED_MAX = SHARES_MAX / 4
"""Shares that a lease may be expected to give: 24 standard deviations below what a result holds."""

FUNCTIONS_MAX = 8
"""Hash functions for which the time of searches is kept."""

GIVE_UP_FACTOR = 4.0
"""A search is given up if it takes this many times as long as the slowest recent one. The pool
would wait about twice as long (`job_lifecycle.OVERDUE_FACTOR`)."""

GIVE_UP_SECONDS_MIN = 10.0
"""No search is given up earlier: a worker may be busy with something else for a while."""

PLAIN_CAPACITY = messages.Capacity(1)
"""What a pool assumes of a miner that has not sent its capacity."""

SLOWEST_MEMORY = 0.9
"""The part of the slowest search's time that counts after each slot has returned one more."""


class Unable(msgspec.Struct, frozen=True):
    """From `LOCAL`: this search cannot be done now, for a cause of `messages.CAUSES`."""

    task: int
    cause: str


class Reconsider(msgspec.Struct, frozen=True):
    """From `LOCAL`: searches that could not be done may be possible now."""


class HeldLease(msgspec.Struct, eq=False):
    """A lease that this miner holds.

    `number` is that of its search, 0 while it waits. Earlier searches get the slots first, so the
    search should end after `rounds` times its own length, counted from `since`. `advanced_at` is
    when its count of tried nonces last rose.
    """

    lease: messages.Lease
    puzzle: Puzzle
    goal: Goal
    number: int = 0
    began: float = 0.0
    since: float = 0.0
    advanced_at: float = 0.0
    rounds: float = 1.0
    hashes: int = 0

    @property
    def nonces(self) -> range:
        """The nonces to search."""
        return range(self.lease.start, self.lease.start + self.lease.count)

    @property
    def is_express(self) -> bool:
        """Whether it is searched beside the others, without a slot."""
        return isinstance(self.lease, messages.Express)

    def set_position(self, position: int, slots: int, now: float) -> None:
        """Put the search at this position, counted from 1, in the queue for `slots` slots."""
        self.since = now
        self.rounds = max(1.0, position / max(1, slots))


class SlowestSearch:
    """How many seconds a slot took for one nonce in the slowest recent search, by hash function."""

    def __init__(self) -> None:
        self._seconds = BoundedDict[object, float](FUNCTIONS_MAX)

    def add(self, task: HeldLease, nonces: int, slots: int, now: float) -> None:
        """A search has ended, or was given up, after `nonces` nonces."""
        if nonces > 0 and not (task.is_express or task.lease.stands_for):
            seconds = (now - task.since) / (nonces * task.rounds)
            before = self._seconds.get(task.puzzle.hash, 0.0)
            remembered = before * SLOWEST_MEMORY ** (1 / max(1, slots))
            self._seconds[task.puzzle.hash] = max(seconds, remembered)

    def is_stuck(self, task: HeldLease, now: float, resumed_at: float) -> bool:
        """Whether this search has made no progress for so long that its worker must be stuck."""
        expected = self._seconds.get(task.puzzle.hash, 0.0) * task.lease.count * task.rounds
        bound = max(GIVE_UP_SECONDS_MIN, GIVE_UP_FACTOR * expected)
        return expected > 0 and now - max(task.since, task.advanced_at, resumed_at) > bound


class Miner(Caller):
    """The core of a miner. `rng`, a random generator, spreads its attempts to reconnect.

    It receives its number of slots as `Received(LOCAL, node.Capacity)`, and has one slot until
    then. With `searches_all` it starts the search of all its leases even with one slot: a relay,
    which cuts its leases up again, needs the next one before the last is done. `lease_seconds` is
    the length of the leases that it asks for; 0 for the pool's usual length. If `can_search` is
    false for a lease, the miner declines its job, and goes on with other jobs. It also declines a
    job above its `limits`. After `idle_seconds_max` without a lease, it finishes.
    """

    link: PoolLink

    def __init__(
        self,
        hello: messages.Hello,
        rng: random.Random,
        *,
        searches_all: bool = False,
        lease_seconds: float = 0.0,
        can_search: Callable[[Puzzle, range, Goal], bool] | None = None,
        limits: HashLimits | None = None,
        idle_seconds_max: float | None = None,
    ) -> None:
        super().__init__()
        life, puzzles = rng.getrandbits(LIFE_BITS), messages.PUZZLE_VERSION
        hello = replace(hello, wants_answers=True, life=life, puzzle_version=puzzles)
        hello = replace(hello, takes_express=True, leases_max=messages.LEASES_STACKED_MAX)
        self.link = PoolLink(self, hello, rng)
        self._searches_all = searches_all
        self._can_search = can_search
        self._limits = limits or HashLimits()
        self._reconsidered = 0
        self._last_reason = ""  # of the latest decline since it has reconsidered
        self._lease_seconds = min(lease_seconds, messages.LEASE_SECONDS_ASKED_MAX)
        self._capacity = messages.Capacity(1, 0, self._lease_seconds)
        self._leases_max = hello.leases_max
        self._in_order = False
        self._puzzles: BoundedDict[str, Puzzle] = BoundedDict(PUZZLES_MAX)
        # All leases by their numbers, those that wait, and the others by their searches' numbers.
        self._tasks: dict[int, HeldLease] = {}
        self._waiting: dict[int, HeldLease] = {}
        self._searches: dict[int, HeldLease] = {}
        self._slowest = SlowestSearch()
        self._number = self._express = 0
        self._beat_seconds = BEAT_SECONDS
        self._idle_beat_seconds = IDLE_BEAT_SECONDS
        self._idle_seconds_max = idle_seconds_max or math.inf
        self._idle_since = 0.0
        self.idle_exit: facts.IdleExit | None = None
        self.has_connected = False
        self.failure: str | None = None
        self.declined: BoundedDict[str, str] = BoundedDict(PUZZLES_MAX)
        """The open jobs that it cannot search, with the cause of each `Decline`."""
        self.known_as = ""
        """How the pool calls this miner, if another one has its name."""
        self.relays: tuple[int, ...] = ()
        """The numbers of the relays above this miner; see `messages.Welcome`."""
        self.is_cut_off = False
        """Whether its pool is a relay that does not reach the top pool."""

    def silent_seconds(self, now: float) -> float:
        """How long the pool has not answered; 0.0 if all is well."""
        return self.link.silent_seconds(now)

    def hears_the_pool(self, now: float) -> bool:
        """Whether the pool is connected, and answers."""
        return self.link.peer > 0 and not self.silent_seconds(now)

    def on_started(self, event: Started) -> None:
        """Connect, and begin to count the time without work."""
        super().on_started(event)
        self._idle_since = self.now
        if self._idle_seconds_max < math.inf:
            self._exit_if_idle()

    def _exit_if_idle(self) -> None:
        since = self.now if self._tasks else max(self._idle_since, self.resumed_at)
        if self.now < (exit_at := since + self._idle_seconds_max):
            # A core notices its own pause only by a late plan, so one must always be near.
            self.at_silence(min(exit_at, self.now + PAUSE_SECONDS_MIN), self._exit_if_idle)
            return
        why = "no work" if self.hears_the_pool(self.now) else "no answer"
        self.idle_exit = facts.IdleExit(self._idle_seconds_max, why)
        self.emit(self.idle_exit)
        self.link.close("idle")
        self.finish()

    # The connection to the pool.

    def on_connected(self, event: Connected) -> None:
        """Say hello."""
        self.has_connected = True
        self.at(self.now + IDLE_BEAT_SECONDS, self._send_beat)
        # LiteMiner results do not name their lease, so they must be sent in order.
        self._in_order = event.wire == LITEMINER
        for_slots = messages.leases_max(self._capacity.slots)
        self._leases_max = max(self.link.hello.leases_max, for_slots)
        super().on_connected(event)
        if self._capacity != PLAIN_CAPACITY:
            self.link.send(self._capacity)

    def forget(self) -> None:
        """End all searches: the pool gives the leases to other miners."""
        self.do(*map(Cancel, self._searches))
        if self._tasks:
            self._idle_since = self.now
        for table in (self._tasks, self._waiting, self._searches, self._puzzles, self.declined):
            table.clear()
        self.relays, self._reconsidered, self._last_reason, self._express = (), 0, "", 0
        self.is_cut_off = False
        self.cancel(self._send_beat)

    # Messages of the pool.

    def take(self, message: object) -> None:
        """Take a message."""
        self.link.note_message()
        match message:
            case messages.Lease():
                self._on_lease(message)
            case messages.Revoke(lease=number):
                self._on_revoke(number)
            case messages.Retire(job=job):
                self._puzzles.pop(job, None)
                self.declined.pop(job, None)
            case messages.Beat():
                self._on_beat(message)
            case messages.Welcome():
                self._on_welcome(message)
            case messages.Refused(reason=reason, final=final):
                self._on_refused(reason, final=final)
            case _:
                raise Unexpected(message, "from the pool")

    def _on_beat(self, beat: messages.Beat) -> None:
        self.relays = beat.relays
        if beat.is_cut_off != self.is_cut_off:
            self.is_cut_off = beat.is_cut_off
            self.emit(facts.RelayCutOff() if beat.is_cut_off else facts.RelayReconnected())

    def _on_welcome(self, welcome: messages.Welcome) -> None:
        self.relays = welcome.relays
        if welcome.known_as not in ("", self.known_as):
            self.emit(facts.Renamed(welcome.known_as))
        self.known_as = welcome.known_as
        self.link.hello = replace(self.link.hello, known_as=self.known_as)
        self._beat_seconds = max(BEAT_SECONDS_MIN, min(welcome.beat_seconds, IDLE_BEAT_SECONDS))
        promised = welcome.answer_seconds
        # If the pool promises no answers, its silence means nothing.
        answer_seconds = max(heartbeats.ANSWER_SECONDS_MIN, promised) if promised > 0 else 0.0
        self.link.expect_every(answer_seconds or math.inf)
        self._idle_beat_seconds = heartbeats.idle_beat_seconds(answer_seconds)
        if not self._tasks:
            self.at(self.now + self._idle_beat_seconds, self._send_beat)

    def _on_refused(self, reason: str, *, final: bool) -> None:
        self.emit(facts.PoolRefused(reason, final))
        if final:
            self.failure = reason
            self.do(Finish())

    def _on_lease(self, lease: messages.Lease) -> None:
        if lease.lease in self._tasks or self._decline_if_unable(lease):
            return
        if len(self._tasks) >= self._leases_max:
            raise RemoteProtocolError(f"more than {self._leases_max} leases at once")
        try:
            if lease.puzzle is not None:
                self._puzzles[lease.job] = lease.puzzle.puzzle()
            if lease.job not in self._puzzles:
                return  # The message with its puzzle was lost: the next beat omits this lease.
            puzzle = self._puzzles[lease.job]
            task = HeldLease(lease, puzzle, _goal_of_lease(lease, puzzle))
        except LocalError as error:
            raise RemoteProtocolError(f"invalid lease: {error}") from None
        stop, count = lease.start + lease.count, task.puzzle.nonce.count
        if stop > count:
            reason = f"the lease ends at nonce {stop}; its puzzle has {count} nonces"
            raise RemoteProtocolError(reason)
        self.link.settled()
        if self._can_search is not None and not self._can_search(puzzle, task.nonces, task.goal):
            self._decline_job(lease.job, "code", "it has no code for this puzzle")
            return
        if not self._tasks:
            self.at(self.now + self._beat_seconds, self._send_beat)
        self._tasks[lease.lease] = task
        if task.is_express:
            self._express += 1
            self._start_search(task)
        else:
            self._waiting[lease.lease] = task
            self._start_waiting_searches()

    def _decline_if_unable(self, lease: messages.Lease) -> bool:
        """Whether the job is declined, or is now because of its hash function."""
        form = lease.puzzle
        if lease.job in self.declined:
            if form is not None:  # The pool sends the puzzle again, so it has missed the message.
                self.link.send(messages.Decline(lease.job, self.declined[lease.job]))
            return True
        if form is None or not form.function:
            return False
        cause = "function"
        try:
            function = hash_function(form.function)
            cause = "limits"
            self._limits.check(Puzzle(form.prefix, suffix=form.suffix, hash=function.name), "miner")
        except LocalError as error:
            self._decline_job(lease.job, cause, str(error))
        return lease.job in self.declined

    def _decline_job(self, job: str, cause: str, reason: str) -> None:
        self.declined[job] = cause
        self.link.send(messages.Decline(job, cause))
        if reason != self._last_reason:  # Below a relay, each of its leases is another job.
            self.emit(facts.JobDeclined(job, reason))
        self._last_reason = reason

    def _on_search_impossible(self, unable: Unable) -> None:
        """Decline the job of a search. The pool then revokes its leases."""
        task = self._searches.get(unable.task)
        if task is not None and task.lease.job not in self.declined:
            self._decline_job(task.lease.job, unable.cause, "no miner of this relay can search it")

    def _retry_declined_jobs(self) -> None:
        """Also if the declined jobs have ended: a relay above may have declined them in turn."""
        if self._last_reason:
            self._last_reason = ""
            self.declined.clear()
            self._reconsidered += 1
            self._send_beat()

    def _on_revoke(self, lease: int) -> None:
        task = self._tasks.get(lease)
        if task is None:
            return
        self._remove_lease(task)
        if task.number:
            self.do(Cancel(task.number))
            self._start_waiting_searches()
            if not self._tasks:
                # The pool may have revoked it because it thinks that this miner is dead.
                self.link.send(messages.Beat())

    # Searches.

    def on_local(self, message: object) -> None:
        """Take news of what searches for this miner."""
        if isinstance(message, Capacity):
            self._on_capacity(message)
        elif isinstance(message, Unable):
            self._on_search_impossible(message)
        elif isinstance(message, Reconsider):
            self._retry_declined_jobs()

    def _on_capacity(self, message: Capacity) -> None:
        """Take a new number of slots. Leases above it stay: their searches run, or soon will."""
        slots = max(0, min(message.slots, messages.SLOTS_MAX))
        workers = max(0, min(message.workers, messages.WORKERS_MAX))
        capacity = messages.Capacity(slots, workers, self._lease_seconds)
        if capacity == self._capacity:
            return
        self._capacity = capacity
        self._leases_max = max(self._leases_max, messages.leases_max(slots))
        for position, task in enumerate(self._searches.values(), 1):
            task.set_position(position, slots, self.now)
        self._start_waiting_searches()
        self.link.send(capacity)

    @property
    def _searches_max(self) -> int:
        several = self._searches_all or self._capacity.slots > 1
        return self._leases_max if several and not self._in_order else 1 + self._express

    def _start_waiting_searches(self) -> None:
        most = self._searches_max
        while self._waiting and len(self._searches) < most:
            self._start_search(self._waiting.pop(next(iter(self._waiting))))

    def _start_search(self, task: HeldLease) -> None:
        self._number += 1
        task.number, task.began, nonces = self._number, self.now, task.nonces
        self._searches[task.number] = task
        task.set_position(len(self._searches), self._capacity.slots, self.now)
        self.do(Search(task.number, task.puzzle, nonces, task.goal, task.is_express))
        self._report_work(facts.ShardTaken(task.lease.job, nonces.start, nonces.stop))

    def _report_work(self, fact: facts.ShardTaken | facts.Worked) -> None:
        """The cheap hashes of a trial would show a rate that is a thousand times too high."""
        if not fact.job.startswith(facts.TRIAL_JOB):
            self.emit(fact)

    def _remove_lease(self, task: HeldLease) -> None:
        del self._tasks[task.lease.lease]
        self._express -= task.is_express
        self._waiting.pop(task.lease.lease, None)
        self._searches.pop(task.number, None)
        if not self._tasks:
            self._idle_since = self.now
            # Counted from the pool's last message, because the next one must not be late.
            self.at(max(self.now, self.link.heard_at + self._idle_beat_seconds), self._send_beat)

    def on_advanced(self, event: Advanced) -> None:
        """Note how far a search is."""
        if (task := self._searches.get(event.task)) is not None:
            if event.hashes > task.hashes:
                task.advanced_at = self.now
            task.hashes = event.hashes

    def on_searched(self, event: Searched) -> None:
        """Send the result of a search."""
        task = self._searches.get(event.task)
        if task is None:
            return
        self._remove_lease(task)
        lease = task.lease
        self._slowest.add(task, event.stop - lease.start, self._capacity.slots, self.now)
        # Start the next search first: idle processors cost more than a late message.
        self._start_waiting_searches()
        self.link.send(messages.Result(lease.lease, event.stop, event.nonces))
        self._report_work(facts.Worked(lease.job, lease.start, event.stop, self.now - task.began))

    def _send_beat(self) -> None:
        hashes = sum(task.hashes for task in self._searches.values() if not task.is_express)
        seconds = self._beat_seconds if self._tasks else self._idle_beat_seconds
        if self._capacity.workers:
            self.at_silence(self.now + seconds, self._cancel_stuck_searches)
        self.at(self.now + seconds, self._send_beat)
        self.link.send(messages.Beat(tuple(self._tasks), hashes, (), self._reconsidered))

    def _cancel_stuck_searches(self) -> None:
        """Only workers can get stuck; our own threads cannot."""
        # Later searches have no slot yet: they may only be waiting for a slow one.
        running = islice(self._searches.values(), max(1, self._capacity.slots))
        is_stuck = self._slowest.is_stuck
        stuck = [task for task in running if is_stuck(task, self.now, self.resumed_at)]
        for task in stuck:
            self._remove_lease(task)
            # The search may only be slow, so the next one of its kind gets more time.
            self._slowest.add(task, task.lease.count, self._capacity.slots, self.now)
            self.do(Cancel(task.number))
            job, nonces, seconds = task.lease.job, task.nonces, self.now - task.began
            self.emit(facts.SearchGivenUp(job, nonces.start, nonces.stop, seconds))
            self.at(self.now, self._send_beat)  # So the pool gives the lease to another miner now.
        self._start_waiting_searches()

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert len(self._tasks) <= self._leases_max
        assert len(self._tasks) == len(self._waiting) + len(self._searches)
        for number, task in self._searches.items():
            assert task.number == number
            assert self._tasks[task.lease.lease] is task
        for lease, task in self._waiting.items():
            assert not task.number
            assert self._tasks[lease] is task
        if self._waiting:
            assert len(self._searches) >= self._searches_max, "a lease waits for no reason"
        assert self.link.number or not self._tasks, "leases without a pool"
        assert self.link.number or self.planned_at(self._send_beat) == math.inf


def _goal_of_lease(lease: messages.Lease, puzzle: Puzzle) -> Goal:
    """The goal of the search. Raises `RemoteProtocolError` if it gives too many shares."""
    if not lease.share_bits:
        return Lowest()
    limit = limit_of_bits(lease.share_bits)
    if lease.count > SHARES_MAX and expected_shares(lease.count, limit) > SHARES_ASKED_MAX:
        raise RemoteProtocolError("the lease asks for more shares than a result can carry")
    until = None if lease.target is None else messages.target_of(lease.target, puzzle.origin)
    if lease.stands_for:
        return TrialShares(limit, until, lease.stands_for)
    return TriedShares(limit, until, lease.tried) if lease.tried else Shares(limit, until)
