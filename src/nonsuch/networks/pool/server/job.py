"""One job of a pool: which of its nonces are free, leased or done, and its answer so far.

A job asks for the nonce with the lowest hash in a range; of equal hashes, the smallest nonce wins.
With a target, it asks for the first nonces that meet the target, its *proofs*: usually for one.

A *shard* is a range of nonces that is cut for one *lease*. A result makes its nonces done. If the
lease is lost, they are free again, and are leased before anything new is cut. Near the end of a job
a shard may have several leases, and the first result counts.

A result names its *shares*: all nonces of the shard whose hash is below a limit, about 32. So the
lowest share of all results is the lowest hash of the job. If the job wants several proofs, the
limit is at least its target, so all proofs are shares.
"""

from __future__ import annotations

import math
from bisect import bisect_left
from collections import deque
from collections.abc import Iterable, Sequence
from itertools import compress

import msgspec

from nonsuch.networks.pool.facts import TRIAL_JOB
from nonsuch.networks.pool.messages import target_of, version_for
from nonsuch.networks.pool.records import JobOpened, Record
from nonsuch.networks.pool.settings import hash_seconds
from nonsuch.work.hashes import FAST_SECONDS
from nonsuch.work.puzzle import Merit, Proof, Puzzle, is_far_miss
from nonsuch.work.questions import expected_work
from nonsuch.work.ranges import RangeSet
from nonsuch.work.shares import limit_above
from nonsuch.work.target import Target

RATE_MEMORY_SECONDS = 5.0
"""The time over which a job's rate is averaged, for each job that takes turns with it."""

RATE_SECONDS_MIN = 1.9
"""A job has no rate until it has run this long: miners report their progress once a second."""

RATE_MIN = 0.01
"""A lower rate, in hashes a second, counts as 0."""

PROOF_PART = 0.14
"""The part of a proof's expected work that the miners divide at once. They search nonces behind the
proof in vain, for about the time of a shard."""

SPARE_WORKS = 6
"""A job with a target leases twice the expected work of its missing proofs at once, and this many
times that of one proof more. One search in 3,000 needs further leases."""

SPARE_LEASES_MAX = 64
"""A job with this many open leases leases only its expected work at once. The answer would wait
while the pool sends and revokes hundreds more."""


class Job:
    """A job that runs or waits. The ranges `done` were searched before a restart."""

    share_limit: Target | None = None
    """Results must also name all nonces that meet this limit, however small the shard is."""

    flow = ""
    """The address of its client, if that is transient; see `fair_share.py`."""

    label = ""
    """What people see in place of its text."""

    renews = ""
    earlier_hashes, earlier_seconds = 0, 0.0
    """The id of its node's last job for the same block, and the work and time of all such jobs."""

    def __init__(
        self,
        opened: JobOpened,
        now: float,
        done: Iterable[range] = (),
        puzzle: Puzzle | None = None,
    ) -> None:
        self.opened = opened
        self.id = opened.job
        self.total = opened.last + 1 - opened.first
        self.puzzle: Puzzle = puzzle or opened.puzzle.puzzle()
        target = opened.target
        self.target = None if target is None else target_of(target, self.puzzle.origin)
        self.work = math.inf if self.target is None else self.target.work
        self.until = self.target if opened.count == 1 else None
        """A search ends at a nonce that meets this. Several proofs are named as shares instead."""
        if self.target is not None and self.until is None:
            self.share_limit = limit_above(self.target)
        self.expected = float(expected_work(self.puzzle, self.target, opened.count) or 0)

        # Whose turn it is.
        self.user = opened.user
        self.priority = opened.priority
        self.paused = self.uses_reserve = False

        # What a miner must be able to do, and what a hash costs.
        self.puzzle_version = version_for(self.puzzle)
        self.puzzle_bytes = len(self.puzzle.prefix) + len(self.puzzle.suffix)
        self.kind = self.puzzle.kind
        self.function = self.puzzle.function.name if opened.puzzle.function else ""
        self.hash_seconds = hash_seconds(self.puzzle)
        function = self.puzzle.function
        self.is_slow = function.is_slow
        self.weight = round(function.seconds / FAST_SECONDS) if self.is_slow else 1
        """For how many nonces of SHA-256 each of its nonces counts in a trial."""
        self.trial_kind = self.kind.replace(function.name, function.cheap or function.name)
        self.hasher = self.puzzle
        """Gives the pool the hash of a nonce that a result names."""
        self.cause = ""
        """Why a miner has last declined the job."""

        # The search.
        self.book = LeaseBook(opened.first, opened.last + 1, done)
        self.best: Proof | None = None
        self._merit: tuple[float, int] = (math.inf, 0)
        self.best_nonce: int | None = None
        self.has_shares = bool(self.book.done)
        """Whether a miner has named a share of it."""
        self.proofs: list[int] = []
        """The first known nonces that meet the target, ascending; as many as the job wants."""
        self.audits = 0
        """Open audits of its shards."""
        self.ended = ""
        """Why the job ends without an answer. It then gets no further lease."""
        self.order = 0
        self.queued = False

        # Its progress.
        self.began_at = self.progressed_at = now
        self.unleased = 0
        """Done nonces outside the book: the pool has hashed them itself, or the job is over."""
        self.under_way = 0
        """Nonces of open leases that miners say they have tried."""
        self.proofs_counted: int | None = None
        self.outline_at: float | None = None
        self._rate = self._rate_seconds = 0.0
        self._is_running = False
        self._measured = (now, self.book.done.total)

    @property
    def is_transient(self) -> bool:
        """Whether its client mines blocks.

        Such a client may cancel it within a second, so any proof ends it at once. The client has
        thousands of jobs, so the pool keeps nothing afterwards.
        """
        return bool(self.flow)

    @property
    def is_trial(self) -> bool:
        """Whether it only tests a miner with cheap hashes, here or at a pool above this relay."""
        return self.id.startswith(TRIAL_JOB)

    # The answer.

    def merge(self, shares: Sequence[int], best: Merit | None) -> list[int]:
        """Take checked shares; `best` is the rank and the nonce of the lowest.

        Nonces above the last proof that it wants are not needed. Returns the leases that have them.
        """
        if best is None:
            return []
        rank, nonce = best
        if best < self._merit and (proof := self.hasher.prove(nonce)).merit < self._merit:
            self.best, self.best_nonce, self._merit = proof, nonce, proof.merit
        if self.target is None or not self.target.admits(rank):
            return []
        proofs, count = self.proofs, self.opened.count
        for proved in self._proofs_among(shares or (nonce,)) if count > 1 else (nonce,):
            index = bisect_left(proofs, proved)
            if proofs[index : index + 1] != [proved]:
                proofs.insert(index, proved)
        del proofs[count:]
        return self.book.truncate(proofs[-1] + 1) if len(proofs) == count else []

    def _proofs_among(self, shares: Sequence[int]) -> Iterable[int]:
        ranks = self.puzzle.ranks(self.hasher.digests(shares))
        return compress(shares, map(self.target.admits, ranks)) if self.target else ()

    @property
    def so_far(self) -> Sequence[int]:
        """The best answer so far: its proofs, or without a target the nonce of the lowest hash."""
        if self.target is not None:
            return self.proofs
        return () if self.best_nonce is None else (self.best_nonce,)

    def so_far_in(self, start: int, stop: int) -> Sequence[int]:
        """The nonces of that answer from `start` to before `stop`."""
        return _nonces_between(self.so_far, start, stop)

    def nonces_to_save(self, start: int, stop: int) -> Sequence[int]:
        """The same for the journal. Until it has a proof, the job keeps its best nonce there."""
        best = () if self.best_nonce is None else (self.best_nonce,)
        return _nonces_between(self.so_far or best, start, stop)

    @property
    def best_shown(self) -> Proof | None:
        """The best nonce for people. The one nonce that the pool hashes itself is no search."""
        if self.best is None or is_far_miss(self.best, self.target):
            return None
        return self.best if self.has_shares or not self.unleased else None

    # How much it needs.

    @property
    def proof_work(self) -> float:
        """The expected hashes for the missing proofs; infinite without a target."""
        return self.work * max(1, self.opened.count - len(self.proofs))

    @property
    def likely_work(self) -> float:
        """The work that it probably needs, in nonces of SHA-256."""
        return min(self.total, self.proof_work) * self.weight

    @property
    def reach(self) -> float:
        """Nonces in which the missing proofs very likely lie."""
        return 2 * self.proof_work + SPARE_WORKS * self.work

    @property
    def wants_leases(self) -> bool:
        """Whether it belongs into the queue."""
        book = self.book
        if self.paused or self.ended or not book.free:
            return False
        if self.target is None or book.returned:
            return True
        return book.leased < (self.reach if len(book.open) < SPARE_LEASES_MAX else self.proof_work)

    @property
    def complete(self) -> bool:
        """Whether nothing is left to search or to audit: `so_far` is then the answer.

        A node waits for no audit, because it can use any proof.
        """
        if self.is_transient and (self.ended or len(self.proofs) == self.opened.count):
            return not self.book.open
        return not self.audits and self.book.finished

    # Progress.

    @property
    def done(self) -> int:
        """How many nonces are done."""
        return self.book.done.total + self.unleased

    @property
    def tried(self) -> int:
        """How many nonces are done, plus those that miners say they have tried."""
        return self.done + self.under_way

    @property
    def rate(self) -> float:
        """Its hashes a second; 0 if that is not known yet."""
        is_known = self._rate_seconds >= RATE_SECONDS_MIN and self._rate >= RATE_MIN
        return self._rate if is_known else 0.0

    def measure(self, now: float, jobs: int, *, has_miners: bool) -> None:
        """Update the rate. The wait for a miner, and for its first progress, does not count."""
        (then, before), tried = self._measured, self.tried - self.unleased
        self._measured = now, tried
        if not (has_miners and self._is_running):
            self._rate = self._rate_seconds = 0.0
            self._is_running = has_miners and tried > before
        elif (seconds := now - then) > 0:
            self._rate_seconds += seconds
            weight = min(1.0, seconds / min(self._rate_seconds, jobs * RATE_MEMORY_SECONDS))
            self._rate += ((tried - before) / seconds - self._rate) * weight

    # What the owner of the job hears. Each kind of owner has a subclass.

    def save_record(self, record: Record) -> None:
        """Write a record of the job to the journal."""

    def report_best(self) -> None:
        """The job has a new `best`."""

    def report_progress(self) -> None:
        """A round visits the job: each one if it has leases, or if the pool has few jobs."""

    def report_end(self) -> None:
        """The job is complete, or has `ended` early."""


def _nonces_between(nonces: Sequence[int], start: int, stop: int) -> Sequence[int]:
    return nonces[bisect_left(nonces, start) : bisect_left(nonces, stop)]


class Shard(msgspec.Struct, eq=False):
    """A range of nonces that is leased, and the numbers of its open leases."""

    start: int
    stop: int
    leases: list[int]

    @property
    def count(self) -> int:
        """How many nonces it has."""
        return self.stop - self.start


class LeaseBook:
    """The nonces of one job, [start, stop), of which the ranges `done` are searched already.

    Do not change its attributes. `free` is the number of nonces that wait to be leased, and
    `frontier` the first one that was never leased. `open` has the shard of each open lease by its
    number, oldest first. `truncate` lowers `stop`.
    """

    __slots__ = ("_copied", "_returned", "done", "free", "frontier", "open", "start", "stop")

    def __init__(self, start: int, stop: int, done: Iterable[range] = ()) -> None:
        self.start = start
        self.stop = max(start, stop)
        self.done = RangeSet(done)
        gaps = list(self.done.gaps(self.start, self.stop))
        self.frontier = gaps.pop().start if gaps and gaps[-1].stop == self.stop else self.stop
        self._returned = deque((gap.start, gap.stop) for gap in gaps)
        self.free = self.stop - self.frontier + sum(gap.stop - gap.start for gap in gaps)
        self.open: dict[int, Shard] = {}
        # Shards that are out and had a second lease at some time: no others can be done in part.
        self._copied: dict[Shard, None] = {}

    @property
    def returned(self) -> int:
        """How many shards were given back, and wait to be leased again."""
        return len(self._returned)

    @property
    def leased(self) -> int:
        """How many nonces are neither free nor done."""
        return self.stop - self.start - self.free - self.done.total

    @property
    def finished(self) -> bool:
        """Whether every nonce is done. O(log n)."""
        return not self.free and not self.open and self.done.covers(self.start, self.stop)

    def lease(self, number: int, count: int, lowest: int = 0) -> Shard | None:
        """Cut a shard of at most `count` (1 or more) free nonces. None if no nonce is free.

        It begins below `lowest` only if all nonces from there on have been leased.
        """
        if not self.free:
            return None
        if self.frontier < lowest < self.stop:
            self._returned.append((self.frontier, lowest))
            self.frontier = lowest
        if self._returned and (self._returned[0][0] >= lowest or self.frontier == self.stop):
            start, end = self._returned.popleft()
            stop = min(end, start + count)
            if stop < end:
                self._returned.appendleft((stop, end))
        else:
            start, stop = self.frontier, min(self.stop, self.frontier + count)
            self.frontier = stop
        self.free -= stop - start
        shard = Shard(start, stop, [number])
        self.open[number] = shard
        return shard

    def copy(self, number: int, of: int) -> Shard:
        """One more lease on the shard of the open lease `of`."""
        shard = self.open[of]
        shard.leases.append(number)
        self.open[number] = shard
        self._copied[shard] = None
        return shard

    def finish(self, number: int, stop: int) -> list[int]:
        """The holder searched its shard up to `stop`. Returns the leases that this makes void.

        What the holder left undone is free again, unless a copy of the shard is still out. Raises
        `KeyError` if the lease is not open: the result is late and must not count.
        """
        shard = self._close_lease(number)
        stop = min(stop, shard.stop)
        if shard.start < stop:
            self.done.add(shard.start, stop)
        if stop < shard.stop:
            self._requeue_unsearched(shard)
            return []
        rivals = list(shard.leases)
        for rival in rivals:
            self._close_lease(rival)
        return rivals

    def give_back(self, number: int) -> None:
        """The lease is lost: what is not done of its shard goes to the end of the queue."""
        self._requeue_unsearched(self._close_lease(number))

    def redo(self, start: int, stop: int) -> int:
        """Take back that [start, stop) is done; it must be searched again. Returns how many."""
        stop = min(stop, self.stop)
        if start >= stop:
            return 0
        excluded = RangeSet(self.done.gaps(start, stop))
        redone = stop - start - excluded.total
        self.done.remove(start, stop)
        # Neither what was not done, nor what a copy of a shard is out for, is free now.
        for shard in self._copied:
            excluded.add(shard.start, shard.stop)
        for part in excluded.gaps(start, stop):
            self._requeue_range(part)
        return redone

    def truncate(self, stop: int) -> list[int]:
        """Nothing from `stop` on matters any more. Returns the leases that this makes void."""
        if stop >= self.stop:
            return []
        self.stop = max(self.start, stop)
        self.frontier = min(self.frontier, self.stop)
        for shard in self.open.values():
            shard.stop = max(shard.start, min(shard.stop, self.stop))
        # What is left of a shard may be done: a rival of this lease came as far as the new stop.
        void = [n for n, shard in self.open.items() if self.done.covers(shard.start, shard.stop)]
        for number in void:
            self._close_lease(number)
        cut = ((start, min(end, self.stop)) for start, end in self._returned)
        self._returned = deque((start, end) for start, end in cut if start < end)
        returned = sum(end - start for start, end in self._returned)
        self.free = self.stop - self.frontier + returned
        if self.done:
            self.done.remove(self.stop, max(self.stop, next(reversed(list(self.done))).stop))
        return void

    def _close_lease(self, number: int) -> Shard:
        shard = self.open.pop(number)
        shard.leases.remove(number)
        if not shard.leases:
            self._copied.pop(shard, None)
        return shard

    def _requeue_unsearched(self, shard: Shard) -> None:
        if not shard.leases:
            for gap in self.done.gaps(shard.start, shard.stop):
                self._requeue_range(gap)

    def _requeue_range(self, part: range) -> None:
        """Queue nonces to be leased again; as one shard with those before them, if they touch.

        Otherwise a shard that is lost again and again would be cut into ever smaller ones.
        """
        self.free += part.stop - part.start
        start = part.start
        if self._returned and self._returned[-1][1] == start:
            start, _ = self._returned.pop()
        self._returned.append((start, part.stop))

    def check_invariants(self) -> None:
        """Every nonce is free, leased or done, and only one of them."""
        shards = {id(shard): shard for shard in self.open.values()}.values()
        parts = RangeSet(self.done)
        total = parts.total
        leased: list[range] = []
        for shard in shards:
            assert shard.leases, f"{shard} is open without a lease"
            leased += self.done.gaps(shard.start, shard.stop)
        free = [range(a, b) for a, b in self._returned]
        if self.frontier < self.stop:
            free.append(range(self.frontier, self.stop))
        for part in (*leased, *free):
            assert part.start < part.stop, f"an empty part {part}"
            parts.add(part.start, part.stop)
            total += part.stop - part.start
        assert parts.total == total, "a nonce is in two places"
        assert parts.covers(self.start, self.stop), "a nonce is nowhere"
        assert total == self.stop - self.start, "a nonce from outside the job"
        assert self.free == sum(part.stop - part.start for part in free), "free is miscounted"
        for number, shard in self.open.items():
            assert number in shard.leases, f"lease {number} does not know its shard"
            rest = sum(gap.stop - gap.start for gap in self.done.gaps(shard.start, shard.stop))
            assert rest == shard.count or shard in self._copied, f"{shard} was not copied"
        assert all(shard.leases for shard in self._copied), "what is not out is done, or free"
