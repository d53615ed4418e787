"""Before validation, for slow functions only: a queue that hashes the shares of results.

One hash of scrypt may take as long as a thousand messages, so the core never computes it. The
driver hashes the nonces of a result one by one, beside the core, and only one at a time.

**Fewer shares.** At 20 hashes a second a shard has 40 nonces. If 32 were shares, the pool would do
the work of its miners again. So one nonce in `spacing` is a share, and the spacing grows with the
work that miners have proved, until checks take about `BUSY_PART` of one processor. Every job still
has 32 shares or more, so its lowest hash is one of them. A check is one hash by the library, and
miners with generated code search several nonces in that time. The spacing follows this gain.

**Turns.** Each job has two queues: one for miners that have sent a valid share before, and one for
all others. The queues take turns. So neither a costly job nor a crowd of strangers stops the checks
of others. A check ends at its first false share, and its miner must go.

**Bounds.** Each check belongs to an open lease, and ends with it. A miner gets no further leases of
a job while too many of its results for that job wait (`MinerRecord.can_search`).
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, fields
from operator import lt

import msgspec

from nonsuch.networks.pool.records import More
from nonsuch.networks.pool.server.connected_miners import ConnectedMiners
from nonsuch.networks.pool.server.job import Job
from nonsuch.networks.pool.server.result_validation import Quota, quota_for
from nonsuch.node import Searched
from nonsuch.work.goals import Goal, Lowest
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.shares import SHARES_EXPECTED
from nonsuch.work.target import Target

SPACING_MIN = 16
"""Nonces for each share of a slow function, at least. A small pool repeats 6 % of the work."""

GAINS_MAX = {"scrypt": 8.0}
"""How many nonces one thread of generated code searches in the time of one check, at most."""

CHECK_SECONDS_MIN = 0.001
"""The driver needs this long to pass a nonce to a thread and back, however quick its hash is."""

BUSY_PART = 0.5
"""The part of one processor that checks should take at most."""

WORK_MEMORY_SECONDS = 10.0
"""The time over which the proved work is averaged."""

BACKLOG_SECONDS = 1.0
BACKLOG_FACTOR_MAX = 16.0
"""The spacing also grows at once if results of known miners need longer than this. They may be
false, so it grows by this factor at most."""

TURN_SECONDS = 0.25
"""How long the results of one queue are hashed while other queues wait; one hash at least."""

OWN = 0
"""The key for the check of the pool's own audit. Other keys are numbers of leases."""


@dataclass(frozen=True, slots=True)
class _CachedPuzzle(Puzzle):
    """A puzzle that never hashes: it looks up what the driver has hashed, or raises `KeyError`."""

    table: dict[int, bytes] = field(default_factory=dict, compare=False)

    def digests(self, nonces: Sequence[int]) -> list[bytes]:
        """See `Puzzle`."""
        return [self.table[nonce] for nonce in nonces]


def cache_digests(job: Job, digests: Mapping[int, bytes]) -> None:
    """Let the job's `hasher` know only these digests, and those of the answer so far."""
    nonces = job.best_nonce, *job.proofs
    table = {nonce: job.hasher.digest(nonce) for nonce in nonces if nonce is not None}
    parts = {member.name: getattr(job.puzzle, member.name) for member in fields(Puzzle)}
    job.hasher = _CachedPuzzle(**parts, table={**table, **digests})


def journal_fields(job: Job, nonces: Sequence[int]) -> tuple[int | None, bytes, More]:
    """The first of these nonces of the answer so far, its digest, and the same for the others.

    Only a slow function has digests there, so that a start needs no slow hash.
    """
    if not nonces:
        return None, b"", ()
    pairs = [(nonce, job.hasher.digest(nonce) if job.is_slow else b"") for nonce in nonces]
    return *pairs[0], tuple(pairs[1:])


class SlowResult(msgspec.Struct, eq=False):
    """The nonces that a result has `named` for a shard, and their `digests` so far.

    At its end, `then` gets the reason why the result is false. If that is empty, the job has
    learned the digests.
    """

    job: Job
    shard: range
    named: tuple[int, ...]
    limit: Target
    then: Callable[[str], None]
    digests: dict[int, bytes] = {}
    queue: tuple[str, bool] = ("", False)

    @property
    def known_seconds(self) -> float:
        """How long it should take, if its miner has sent a valid share before; else 0."""
        return len(self.named) * self.job.hash_seconds * self.queue[1]


class SlowHashQueue:
    """The checks that are `waiting`, by their keys. `search` starts a task of the driver."""

    def __init__(
        self, miners: ConnectedMiners, search: Callable[[Puzzle, range, Goal], int]
    ) -> None:
        self._miners, self._search = miners, search
        self.waiting: dict[int, SlowResult] = {}
        # The first queue has its turn, and has used this many seconds of it.
        self._queues: dict[tuple[str, bool], dict[int, SlowResult]] = {}
        self._used = 0.0
        self._backlog_seconds = 0.0
        # The driver's task, the key of its check and that check, and when it began.
        self._running: tuple[int, int, SlowResult, float] | None = None
        # How many of the pool's processors would do the proved work, and when that was so.
        self._work, self._work_at = 0.0, -math.inf

    # How many shares there are.

    def spacing(self, job: Job) -> int:
        """Nonces for each share. Before work is proved, each miner counts as one processor."""
        least = max(SPACING_MIN, self._miners.with_shares / BUSY_PART) * self._miner_speedup(job)
        usual = max(least, self._work / BUSY_PART)
        behind = min(BACKLOG_FACTOR_MAX, self._backlog_seconds / BACKLOG_SECONDS)
        return int(usual * max(1.0, behind))

    def _miner_speedup(self, job: Job) -> float:
        """Nonces that a miner searches in the time of a check. It also checks its own shares.

        The limit is needed because a miner that searches nothing may seem to have any rate.
        """
        check_seconds = max(job.hash_seconds, CHECK_SECONDS_MIN)
        measured = self._miners.rate_of(job.function).usual_rate * check_seconds
        return max(1.0, min(measured, GAINS_MAX.get(job.puzzle.function.family, 1.0)))

    def quota(self, job: Job, count: int) -> Quota:
        """The shares that a shard of `count` nonces of any job must name."""
        among = SHARES_EXPECTED * self.spacing(job) if job.is_slow else 0
        if among > job.total and job.share_limit is None:
            among = job.total
        return quota_for(count, job.share_limit, among)

    # The queues.

    def add(self, key: int, check: SlowResult, *, is_known: bool) -> None:
        """Queue a check. `is_known` says whether its miner has sent a valid share before."""
        named, shard = check.named, check.shard
        self.waiting[key], check.queue = check, (check.job.id, is_known)
        self._queues.setdefault(check.queue, {})[key] = check
        self._backlog_seconds += check.known_seconds
        if not (named[0] in shard and named[-1] in shard and all(map(lt, named, named[1:]))):
            self.remove(key)
            check.then(f"shares that do not ascend within [{shard.start}, {shard.stop})")

    def remove(self, key: int) -> bool:
        """End a check. Returns whether there was one."""
        if (check := self.waiting.pop(key, None)) is not None:
            self._backlog_seconds -= check.known_seconds
            del self._queues[check.queue][key]
            if not self._queues[check.queue]:
                del self._queues[check.queue]
        return check is not None

    def hash_next(self, now: float) -> None:
        """Have the next nonce hashed, unless one is. A hash cannot be stopped, so none is."""
        if self._running is not None or not self.waiting:
            return
        if self._used >= TURN_SECONDS:
            self._used, first = 0.0, next(iter(self._queues))
            self._queues[first] = self._queues.pop(first)
        key, check = next(iter(next(iter(self._queues.values())).items()))
        nonce = check.named[len(check.digests)]
        task = self._search(check.job.puzzle, range(nonce, nonce + 1), Lowest())
        self._running = task, key, check, now

    def on_searched(self, event: Searched, now: float) -> None:
        """A search of the pool has ended, which may be the hash of a check."""
        if self._running is None or self._running[0] != event.task:
            return
        (_, key, check, began), self._running = self._running, None
        # If its queue is gone, the next one has a whole turn.
        is_first = next(iter(self._queues), None) == check.queue
        self._used = self._used + now - began if is_first else 0.0
        if self.waiting.get(key) is not check:
            return
        nonce, job, fault = event.nonces[0], check.job, ""
        check.digests[nonce], rank = event.digest, job.puzzle.rank(event.digest)
        if check.limit.admits(rank):
            self._add_proved_work(check.limit.work * (now - began), now)
        elif nonce != check.named[-1] or job.target is None or not job.target.admits(rank):
            fault = f"nonce {nonce} does not meet the share limit"
        if fault or len(check.digests) == len(check.named):
            self.remove(key)
            self._used = self._used if check.queue in self._queues else 0.0
            cache_digests(job, check.digests)
            check.then(fault)

    def _add_proved_work(self, seconds: float, now: float) -> None:
        """A share has proved work for which the pool would need this time."""
        before = self._work * math.exp((self._work_at - now) / WORK_MEMORY_SECONDS)
        self._work, self._work_at = before + seconds / WORK_MEMORY_SECONDS, now

    def check_invariants(self) -> None:
        """Assert every invariant."""
        assert all(self._queues.values())
        assert self.waiting.keys() == {key for queue in self._queues.values() for key in queue}
        assert self._running is not None or not self.waiting, "a check waits for no reason"
