"""One job in the picture of a pool: which nonces are done, how fast, and when the rest will be.

The same shard may be reported twice, by its miner and by the pool. So finished nonces are a set.
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Iterator
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.networks.pool import facts
from nonsuch.networks.pool.web.rows import Job, JobState, Shard
from nonsuch.networks.pool.web.shard_map import ShardMap
from nonsuch.web.tables import Table, whole
from nonsuch.work.presets import PRESETS
from nonsuch.work.ranges import RangeSet

DONE_RANGES_MAX = 10_000
"""Most separate ranges of finished nonces in one job. Our pools never make as many."""

JOB_RATE_SECONDS = 10.0
JOB_RATE_SECONDS_MIN = 1.0
"""If two miners end their first shards at almost the same time, that says nothing about speed."""

JOB_RATE_SHARDS_MIN, JOB_RATE_SHARDS_MAX = 2, 1_000
"""Fewest and most shards from which a job's rate is computed."""

MAPPED_WORK_FACTOR = 2
"""The shard map of a job with a target has this many times its expected work. Six of seven searches
for one proof end within it. The map doubles whenever a shard lies beyond it."""

MAPPED_SHARDS = 64
"""If the expected work has more shards than this, the map begins smaller, to keep them visible."""


class Searched(NamedTuple):
    """A number of nonces, the time at which they were done, and the time that they took."""

    nonces: int
    at: float
    seconds: float = 0.0


class WatchedJob:
    """What is known of a job besides its row.

    If it is `outlined`, the pool reports only some of its shards, but all of its progress. Its
    shards have `reached` this nonce.
    """

    def __init__(self, row: Job, shards: Table[Shard]) -> None:
        self.row = row
        self.total = 0
        self.preset = ""
        self.ranges = RangeSet()
        self.done = 0
        self.shard_map = ShardMap(row.job, shards)
        self.painted = False
        self.reached = self._shard_nonces = 0
        self.outlined = False
        self.latest: deque[Searched] = deque()
        self.latest_nonces = 0
        self.best = 0
        self.answered: facts.Answered | None = None
        self.improved: facts.BestImproved | None = None
        self.finished: facts.JobFinished | None = None

    @property
    def over(self) -> bool:
        """Whether the job has ended."""
        return self.row.state != "running"

    def end(self, state: JobState, at: float) -> None:
        """Mark the job as ended at this time."""
        self.row.state, self.row.finished = state, at
        self.row.paused = self.row.waiting = False
        self.forget_rate()
        self.shard_map.drop("leased")

    def schedule(self, *, paused: bool, priority: int) -> None:
        """Set whether it is paused, and its priority."""
        row = self.row
        row.priority = whole(priority)
        if paused != row.paused and not self.over:
            row.paused, row.why = paused, ""
            self.forget_rate()

    def explain(self, why: str) -> None:
        """Set the pool's reason why no miner searches it now; empty if one does."""
        self.row.why = why
        if why and why not in facts.BRIEF_WAITS:
            self.forget_rate()

    def is_waiting(self, *, has_miners: bool) -> bool:
        """Whether it is open and not paused, but no miner works for it."""
        row = self.row
        if self.over or row.paused:
            return False
        if not has_miners or not (self.reached or int(row.done)):
            return True
        return bool(row.why) and not row.rate  # A job that takes turns with others has a rate.

    def count_proofs(self, found: int, expected: float) -> None:
        """Set the number of its proofs so far, and the average work for all."""
        if not self.over:
            self.row.found = whole(found)
        self.row.expected = expected if 0 < expected < math.inf else 0.0
        self.show_map()

    def stored(self) -> Iterator[object]:
        """The facts with which a pool would restore it. It would not restore a cancelled job."""
        row, done = self.row, tuple((part.start, part.stop) for part in self.ranges)
        wanted = facts.HIGHEST if row.highest else row.wanted
        search = int(row.first), int(row.last), row.message, self.preset, done, row.function, wanted
        options = row.owner, int(row.count), int(row.priority), row.paused
        question = facts.JobContinued(row.job, *search, *options)
        if self.finished:
            yield facts.AnswerStored(question, self.finished, row.doubtful)
        elif not self.over:
            yield question
            yield facts.ProofsCounted(row.job, int(row.found or 0), row.expected)
            yield from filter(None, [self.improved])

    # The shard map.

    def begin_painting(self) -> None:
        """Draw its shards from now on. The nonces that are done already get no miner's colour."""
        self.painted = True
        for part in self.ranges:
            self.shard_map.paint(part.start, part.stop, "done", "", self.row.submitted or 0.0, ())

    def extend_map(self, stop: int, shard_nonces: int = 0) -> None:
        """Make room in the map for the nonces before `stop`, and for shards of this size."""
        if stop > self.reached or shard_nonces > self._shard_nonces:
            self.reached = max(self.reached, stop)
            self._shard_nonces = max(self._shard_nonces, shard_nonces)
            self.show_map()

    def show_map(self) -> None:
        """Update the number of nonces in its shard map."""
        row, mapped = self.row, self.total
        if row.wanted:
            usual = max(1, MAPPED_WORK_FACTOR * int(row.expected))
            least = min(usual, MAPPED_SHARDS * self._shard_nonces)
            needed = max(self.reached - int(row.first), least, 0) or usual
            if needed > usual:
                mapped = min(mapped, usual << ((needed - 1) // usual).bit_length())
            else:
                mapped = min(mapped, usual >> (usual // needed).bit_length() - 1)
        row.mapped = whole(mapped)

    # Progress.

    def add(self, start: int, stop: int) -> int:
        """Add a range of finished nonces. Returns how many were not finished before."""
        if start >= stop or len(self.ranges) >= DONE_RANGES_MAX:
            return max(0, stop - start)
        new = sum(gap.stop - gap.start for gap in self.ranges.gaps(start, stop))
        self.done += new
        self.ranges.add(start, stop)
        return new

    def remove(self, start: int, stop: int) -> None:
        """Remove a range of finished nonces, since it must be searched again."""
        if start < stop and len(self.ranges) < DONE_RANGES_MAX:
            missing = sum(gap.stop - gap.start for gap in self.ranges.gaps(start, stop))
            self.done -= stop - start - missing
            self.ranges.remove(start, stop)

    def measure(self, nonces: int, now: float) -> None:
        """After `nonces` were searched, update the job's speed and the expected time of its end."""
        # The first shard only marks the start: its nonces were searched before.
        latest = self.latest
        if latest:
            self.latest_nonces += nonces
        latest.append(Searched(nonces, now))
        while len(latest) > JOB_RATE_SHARDS_MIN and (
            len(latest) > JOB_RATE_SHARDS_MAX or latest[0].at < now - JOB_RATE_SECONDS
        ):
            latest.popleft()
            self.latest_nonces -= latest[0].nonces
        seconds = now - latest[0].at
        if seconds >= JOB_RATE_SECONDS_MIN:
            self.row.rate = self.latest_nonces / seconds
        self.show_done()

    def forget_rate(self) -> None:
        """The search has stopped, so the earlier shards say nothing about its later speed."""
        self.row.rate, self.row.seconds_left = 0.0, None
        self.latest.clear()
        self.latest_nonces = 0

    def show_done(self) -> None:
        """Update the job's progress in its row."""
        self.row.done = whole(self.done)
        self.show_time_left(self.done)

    def show_time_left(self, done: int) -> None:
        """Update the expected time until the job ends."""
        row, left = self.row, float(max(0, self.total - done))
        if row.paused:
            self.forget_rate()
        if row.expected:
            # The work for a missing proof does not depend on the hashes that were tried in vain.
            count = max(1, int(row.count))
            left = min(left, max(0, count - max(0, int(row.found or 0))) / count * row.expected)
        is_known = row.rate > 0 and not self.over and bool(row.expected or not row.wanted)
        row.seconds_left = left / row.rate if is_known else None

    def compare_reports(self) -> None:
        """Set `verified` of the row. The reports of pool and client come in any order."""
        if self.row.nonce is None:
            return
        nonce = int(self.row.nonce)
        agreements = [self._matches_reported_hash(nonce)] if self.preset in PRESETS else []
        if self.answered is not None:
            agreements.append(self.answered.nonce == nonce)
        self.row.verified = bool(agreements) and all(agreements)

    def _matches_reported_hash(self, nonce: int) -> bool:
        try:
            puzzle = PRESETS[self.preset].build(self.row.message.encode())
            return puzzle.prove(nonce).hexdigest == self.row.hash
        except LocalError:
            return False
