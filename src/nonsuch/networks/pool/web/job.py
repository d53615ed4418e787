"""One job in the picture of a pool: which nonces are done, how fast, and when the rest will be.

The same shard may be reported twice, by its miner and by the pool. So finished nonces are a set.
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.networks.pool.facts import Answered
from nonsuch.networks.pool.web.rows import Job, Shard
from nonsuch.networks.pool.web.spans import Spans
from nonsuch.web.tables import Table, whole
from nonsuch.work.presets import PRESETS
from nonsuch.work.ranges import RangeSet

DONE_RANGES_MAX = 10_000
"""Most separate ranges of finished nonces in one job. Our pools never make as many."""

JOB_RATE_SECONDS = 10.0
JOB_RATE_SECONDS_MIN = 1.0
"""If two miners end their first shards at almost the same time, that says nothing about speed."""

JOB_RATE_SHARDS_MAX = 1_000
"""Most shards from which a job's rate is computed."""


class Searched(NamedTuple):
    """A number of nonces, the time at which they were done, and the time that they took."""

    nonces: int
    at: float
    seconds: float = 0.0


class WatchedJob:
    """What is known of a job besides its row.

    If it is `outlined`, the pool reports only some of its shards, but all of its progress.
    """

    def __init__(self, row: Job, shards: Table[Shard]) -> None:
        self.row = row
        self.total = 0
        self.preset = ""
        self.ranges = RangeSet()
        self.done = 0
        self.spans = Spans(row.job, shards)
        self.painted = True
        self.outlined = False
        self.latest: deque[Searched] = deque()
        self.latest_nonces = 0
        self.best = 0
        self.answered: Answered | None = None

    @property
    def over(self) -> bool:
        """Whether the job has ended."""
        return self.row.state != "running"

    @property
    def worth(self) -> int:
        """What people lose without its row: 0 for no answer, 1 for an answer, 2 if it runs."""
        return 2 if not self.over else int(self.row.hash is not None)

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
        while len(latest) > 1 and (
            len(latest) > JOB_RATE_SHARDS_MAX or latest[0].at < now - JOB_RATE_SECONDS
        ):
            latest.popleft()
            self.latest_nonces -= latest[0].nonces
        seconds = now - latest[0].at
        if seconds >= JOB_RATE_SECONDS_MIN:
            self.row.rate = self.latest_nonces / seconds
        self.show_done()

    def show_done(self) -> None:
        """Update the job's progress in its row."""
        self.row.done = whole(self.done)
        self.show_left(self.done)

    def show_left(self, done: int) -> None:
        """Update the expected time until all nonces are done."""
        left, rate = max(0, self.total - done), self.row.rate
        self.row.seconds_left = left / rate if rate > 0 and not self.over else None

    def compare_reports(self) -> None:
        """Set `verified` of the row. The reports of pool and client come in any order."""
        if self.row.nonce is None:
            return
        nonce = int(self.row.nonce)
        agreements = [self._gives_hash(nonce)] if self.preset in PRESETS else []
        if self.answered is not None:
            agreements.append(self.answered.nonce == nonce)
        self.row.verified = bool(agreements) and all(agreements)

    def _gives_hash(self, nonce: int) -> bool:
        """Whether the message and this nonce have the hash that the pool has reported."""
        try:
            puzzle = PRESETS[self.preset].build(self.row.message.encode())
            return puzzle.prove(nonce).hexdigest == self.row.hash
        except LocalError:
            return False
