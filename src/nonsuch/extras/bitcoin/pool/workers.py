"""What each worker has done, over all connections and restarts of the pool.

A worker is a user name as its owner typed it, without a difficulty. Anyone may invent names, but a
name is only kept after an accepted share, which takes work. If there are too many, the workers with
the least work are forgotten.

**The disk.** Each share has a record with its time, from which the pool makes the sums and the hash
rates again. One record for each worker replaces those of its shares from time to time. So every
five minutes, a worker that sends shares also gets a `WorkerRecent`.

**Silence.** A worker that sends no share for ten minutes is reported once, whether it is connected
or not. After a restart, the pool waits in the same way for all that worked when it stopped.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterator

import msgspec

from nonsuch.core import BaseCore
from nonsuch.extras.bitcoin.difficulty import HASHES
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.pool.records import (
    WORKERS_SUBJECT,
    SharesCounted,
    WorkerRecent,
    recent_subject,
)
from nonsuch.extras.bitcoin.pool.statistics import PoolWeek, WorkerStatistics
from nonsuch.extras.bitcoin.pool.work_history import HOUR_SECONDS, SLOT_SECONDS, WorkHistory

WORKERS_MAX = 20_000
"""The pool keeps the workers with the most work. It forgets the others at twice this number."""

RECORDS_MIN = 4096
RECORDS_PER_WORKER = 4
"""After this many records, and this many for each worker, one for each worker replaces them."""

SILENT_SECONDS = 600.0
"""A miner sends a share every five seconds. It may take some minutes to start again."""

SILENT_GAPS = 20
"""Slow devices send a share a minute. Chance keeps one silent for 20 usual gaps once in 5e8."""

WEEKS_MAX = 7
"""Workers whose last week is shown: those with the most work in it."""

COMPARED_MAX = 100
"""Only this many workers are compared for that: those with the most work ever."""

LOOK_SECONDS = 60.0
"""How often the pool looks for silent workers."""

SHARES_KNOWN = 10
"""The pool does not miss a worker with fewer shares: its owner may only have tried the pool."""


class Worker(msgspec.Struct, eq=False):
    """The sums of a worker's shares since the Unix time `since`.

    `seen` is the time of its last share on the core's clock, and `seen_unix` the Unix time. The
    shares after the first `shares_before` came since `began`, without a long silence. `fresh` is
    the work of its present `slot`, and `kept_work` the part of `work` in its last `WorkerRecent`.
    """

    name: str
    shares: int = 0
    work: float = 0.0
    best: float = 0.0
    since: int = 0
    seen: float = 0.0
    seen_unix: int = 0
    began: float = 0.0
    shares_before: int = 0
    slot: int = 0
    fresh: float = 0.0
    kept_at: float = 0.0
    kept_work: float = 0.0
    is_silent: bool = False
    history: WorkHistory | None = None

    @property
    def gap(self) -> float:
        """The average time between two shares."""
        return (self.seen - self.began) / max(1, self.shares - self.shares_before)

    def flush_history(self) -> WorkHistory:
        """Its history with the work of the present slot."""
        if self.history is None:
            self.history = WorkHistory()
        if self.fresh:
            self.history.add(self.slot, self.fresh)
            self.fresh = 0.0
        return self.history

    def rates(self, unix: float) -> dict[str, float]:
        """Its hashes a second in each of the `WINDOWS` of its history."""
        return self.flush_history().rates(unix, self.since)

    def record(self) -> SharesCounted:
        """One record in place of those of all its shares."""
        sums = self.shares, self.work, self.best
        return SharesCounted(self.name, *sums, self.seen_unix, self.kept_work)


class Workers:
    """The workers of a pool, by name. `all` has the history of their common work."""

    def __init__(self, core: BaseCore) -> None:
        self._core = core
        self._workers: dict[str, Worker] = {}
        self._records = 0
        self._records_max = RECORDS_MIN
        self._week: PoolWeek | None = None
        self._week_slot = 0
        self.all = Worker("")
        self.best = 0.0
        """The difficulty of the best share of all times."""

    def __len__(self) -> int:
        return len(self._workers)

    def __iter__(self) -> Iterator[Worker]:
        return iter(self._workers.values())

    # From the disk.

    def restore_shares(self, new: SharesCounted) -> None:
        """Add shares whose record is on disk."""
        self._records += 1
        worker = self._get_or_add_worker(new.worker)
        worker.shares += new.shares
        worker.work += new.work
        worker.best = max(worker.best, new.best)
        self.best = max(self.best, new.best)
        worker.kept_work += new.earlier if new.at else new.work
        if new.at:
            worker.since = worker.since or new.at
            worker.seen_unix = max(worker.seen_unix, new.at)
            worker.flush_history().add(new.at // SLOT_SECONDS, max(0.0, new.work - new.earlier))

    def restore(self, record: WorkerRecent) -> None:
        """Replace what is known of a worker's last week."""
        worker = self._get_or_add_worker(record.worker)
        worker.history = WorkHistory()
        worker.history.slots.load(record.slot, record.slots)
        worker.history.hours.load(record.hour, record.hours)
        worker.since = record.since
        worker.kept_work = worker.work

    def finish_restore(self) -> None:
        """All records are read: expect the workers that were there when the pool stopped."""
        now, stopped = self._core.now, max((w.seen_unix for w in self), default=0)
        common = self.all.flush_history()
        for worker in self:
            worker.began = worker.seen = worker.kept_at = now
            worker.shares_before = worker.shares
            worker.is_silent = worker.seen_unix <= max(0, stopped - SILENT_SECONDS)
            if worker.history is not None:
                common.merge(worker.history)
        self.all.since = min((worker.since for worker in self if worker.since), default=0)
        self._core.at(now + LOOK_SECONDS, self._report_silent_workers)

    def _get_or_add_worker(self, name: str) -> Worker:
        worker = self._workers.get(name)
        if worker is None:
            now = self._core.now
            worker = self._workers[name] = Worker(name, began=now, seen=now, kept_at=now)
            self._records_max = max(RECORDS_MIN, RECORDS_PER_WORKER * len(self._workers))
        return worker

    # Shares.

    def count_share(self, name: str, difficulty: float, reached: float) -> bool:
        """Count an accepted share, and write it down. Returns whether it is the worker's best."""
        core, common = self._core, self.all
        now = core.now
        unix = int(core.origin_seconds + now)
        slot = unix // SLOT_SECONDS
        worker = self._get_or_add_worker(name)
        if slot != worker.slot:
            self._start_time_slot(worker, slot, unix)
        if worker.is_silent:
            self._on_worker_returned(worker, unix)
        if slot != common.slot:
            common.flush_history()
            common.slot, common.since = slot, common.since or unix
        common.fresh += difficulty
        worker.seen = now
        worker.seen_unix = unix
        worker.shares += 1
        worker.work += difficulty
        worker.fresh += difficulty
        is_best = reached > worker.best
        if is_best:
            worker.best = reached
            self.best = max(self.best, reached)
        self._records += 1
        count = len(self._workers)
        if self._records >= self._records_max or count > 2 * WORKERS_MAX:
            self._compact_records()
        else:
            core.keep(WORKERS_SUBJECT, SharesCounted(name, 1, difficulty, reached, unix))
        return is_best

    def _start_time_slot(self, worker: Worker, slot: int, unix: int) -> None:
        """A worker's first share in five minutes of the clock."""
        if worker.fresh:
            worker.flush_history()
        worker.slot, worker.since = slot, worker.since or unix
        if self._core.now < worker.kept_at + SLOT_SECONDS:
            return  # The records of its shares are enough.
        worker.kept_at, worker.kept_work = self._core.now, worker.work
        history = worker.flush_history()
        slots, hours = history.slots, history.hours
        sums = slots.last, slots.data(), hours.last, hours.data()
        record = WorkerRecent(worker.name, worker.since, *sums)
        self._core.replace(record.subject, record)

    @property
    def shares(self) -> int:
        """The shares of all workers."""
        return sum(worker.shares for worker in self)

    def statistics(self, count: int) -> tuple[WorkerStatistics, ...]:
        """The workers with the most work, and what they have done."""
        return tuple(
            WorkerStatistics(
                worker=worker.name,
                shares=worker.shares,
                hashes=worker.work * HASHES,
                best=worker.best,
                seen_at=worker.seen_unix,
            )
            for worker in self.largest(count)
        )

    def largest(self, count: int) -> list[Worker]:
        """The workers with the most work."""
        return heapq.nlargest(count, self, key=lambda worker: worker.work)

    def week(self, unix: float) -> PoolWeek:
        """The last week, which is computed once in five minutes."""
        slot = int(unix) // SLOT_SECONDS
        if self._week is None or slot != self._week_slot:
            at = int(unix) // HOUR_SECONDS * HOUR_SECONDS
            weeks = {w.name: w.flush_history().week(unix) for w in self.largest(COMPARED_MAX)}
            most = heapq.nlargest(WEEKS_MAX, weeks, key=lambda name: sum(weeks[name]))
            busy = {name: weeks[name] for name in most if any(weeks[name])}
            self._week = PoolWeek(at, self.all.flush_history().week(unix), busy)
            self._week_slot = slot
        return self._week

    def _compact_records(self) -> None:
        """Write one record for each worker, in place of all earlier ones."""
        if len(self._workers) > WORKERS_MAX:
            self._evict_least_active()
        self._records = len(self._workers)
        self._records_max = max(RECORDS_MIN, RECORDS_PER_WORKER * self._records)
        write = self._core.replace
        for worker in self:
            write(WORKERS_SUBJECT, worker.record())
            write = self._core.keep

    def _evict_least_active(self) -> None:
        """Forget the workers with the least work, but not the one with the best share."""
        remaining = [max(self, key=lambda worker: worker.best), *self.largest(WORKERS_MAX - 1)]
        before, self._workers = self._workers, {worker.name: worker for worker in remaining}
        for worker in before.values():
            if worker.kept_work and worker.name not in self._workers:
                self._core.replace(recent_subject(worker.name), None)

    # Silence.

    def _report_silent_workers(self) -> None:
        now = self._core.now
        self._core.at_silence(now + LOOK_SECONDS, self._report_silent_workers)
        for worker in self:
            silent_seconds = now - worker.seen
            if worker.is_silent or silent_seconds < SILENT_SECONDS:
                continue
            if silent_seconds >= SILENT_GAPS * worker.gap:
                worker.is_silent = True
                if worker.shares >= SHARES_KNOWN:
                    self._core.emit(facts.WorkerSilent(worker.name, silent_seconds))

    def _on_worker_returned(self, worker: Worker, unix: int) -> None:
        worker.is_silent = False
        worker.began, worker.shares_before = self._core.now, worker.shares
        if worker.shares >= SHARES_KNOWN and worker.seen_unix:
            self._core.emit(facts.WorkerReturned(worker.name, unix - worker.seen_unix))
