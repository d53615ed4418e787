"""What a pool knows of its workers: their speed for a week, their silence, and after a restart."""

from __future__ import annotations

import pytest

from nonsuch.core import BaseCore
from nonsuch.extras.bitcoin.difficulty import HASHES
from nonsuch.extras.bitcoin.pool import facts
from nonsuch.extras.bitcoin.pool.records import SharesCounted, decode_record, encode_record
from nonsuch.extras.bitcoin.pool.work_history import HOUR_SECONDS, Slots
from nonsuch.extras.bitcoin.pool.workers import RECORDS_MIN, WORKERS_MAX, Workers
from nonsuch.node import Emit, Persist, Started, Tick

BEGIN = 1_798_000_000.0
"""December 2026."""

DAY = 86_400


class Disk(BaseCore):
    """A pool that has only workers, and its journal."""

    def __init__(self, records: tuple[object, ...] = (), now: float = 0.0) -> None:
        super().__init__(BEGIN)
        self.workers = Workers(self)
        self.kept: list[Persist] = []
        self.facts: list[object] = []
        self.move(now, Started(records))

    def on_started(self, event: Started) -> None:
        for record in event.records:
            if isinstance(record, SharesCounted):
                self.workers.restore_shares(record)
            else:
                self.workers.restore(record)
        self.workers.finish_restore()

    def move(self, now: float, event: object = Tick()) -> None:
        for effect in self.handle(event, now):
            if isinstance(effect, Emit):
                self.facts.append(effect.fact)
            elif isinstance(effect, Persist):
                if effect.replaces:
                    self.kept = [each for each in self.kept if each.subject != effect.subject]
                self.kept.append(effect)

    def share(self, now: float, name: str = "anna", difficulty: float = 1.0) -> None:
        self.move(now)
        self.workers.count_share(name, difficulty, difficulty)
        self.move(now)

    def again(self, now: float) -> Disk:
        """The same pool after `kill -9`."""
        records = (each.record for each in self.kept if each.record is not None)
        again = Disk(tuple(decode_record(encode_record(each)) for each in records), now)
        again.kept[:0] = self.kept
        return again

    def rates(self, now: float, name: str = "anna") -> dict[str, float]:
        (worker,) = (each for each in self.workers if each.name == name)
        return {key: rate / HASHES for key, rate in worker.rates(BEGIN + now).items()}


def mined(disk: Disk, first: int, last: int, every: int = 30, difficulty: float = 60.0) -> None:
    for now in range(first, last, every):
        disk.share(now, difficulty=difficulty)


def test_the_rates_are_those_of_five_minutes_an_hour_a_day_and_a_week() -> None:
    disk = Disk()
    mined(disk, 0, 6 * DAY, 600, difficulty=600.0)  # one difficulty a second
    mined(disk, 6 * DAY, 7 * DAY, 600, difficulty=1200.0)
    mined(disk, 7 * DAY, 7 * DAY + 3600, 30, difficulty=90.0)
    now = 7 * DAY + 3600
    assert disk.rates(now) == {
        "5m": pytest.approx(3, rel=0.2),
        "1h": pytest.approx(3, rel=0.05),
        "1d": pytest.approx(2 + 1 / 24, rel=0.05),
        "1w": pytest.approx((6 + 2 + 3 / 24 - 1 / 24) / 7, rel=0.05),
    }
    week = disk.workers.all.flush_history().week(BEGIN + now)
    assert len(week) == 169
    assert sum(week) / HASHES * HOUR_SECONDS == pytest.approx(8 * DAY, rel=0.03)


def test_a_new_worker_is_not_measured_over_a_whole_week() -> None:
    disk = Disk()
    mined(disk, 0, 1200)
    assert disk.rates(1200) == pytest.approx(dict.fromkeys(("5m", "1h", "1d", "1w"), 2), rel=0.15)


@pytest.mark.parametrize("seconds", [240, 2 * 3600, 3 * DAY])
def test_all_of_it_survives_a_crash(seconds: int) -> None:
    disk = Disk()
    mined(disk, 0, seconds, max(30, seconds // 3000))
    again = disk.again(seconds)
    assert again.rates(seconds) == pytest.approx(disk.rates(seconds), rel=0.01)
    assert again.workers.statistics(9) == disk.workers.statistics(9)
    assert again.workers.best == disk.workers.best == 60
    before, after = (each.workers.all.rates(BEGIN + seconds) for each in (disk, again))
    assert after == pytest.approx(before, rel=0.01)
    twice = again.again(seconds)
    assert twice.rates(seconds) == pytest.approx(disk.rates(seconds), rel=0.01)


def test_it_survives_records_that_were_added_up() -> None:
    disk = Disk()
    for number in range(RECORDS_MIN + 10):
        disk.share(number, difficulty=5.0)
    assert len(disk.kept) < 20
    now = RECORDS_MIN + 10
    assert disk.again(now).rates(now) == pytest.approx(disk.rates(now), rel=0.1)
    assert disk.again(now).again(now).rates(now) == disk.again(now).rates(now)


def test_a_journal_of_an_earlier_version_has_no_times() -> None:
    old = (b'[0,"%s",50,100.0,7.0]' % name for name in (b"anna", b"bert"))
    disk = Disk(tuple(map(decode_record, old)))
    for now in range(0, 7200, 60):
        disk.share(now)
    assert disk.facts == []  # Bert may have left years ago.
    anna, bert = disk.workers.statistics(2)
    assert (anna.shares, anna.seen_at) == (170, BEGIN + 7140)
    assert (bert.shares, bert.seen_at) == (50, 0)


def test_work_without_a_time_never_counts_as_that_of_today() -> None:
    disk = Disk((SharesCounted("anna", 50_000, 1e9, 7.0),))
    for number in range(RECORDS_MIN):  # One record replaces them all, soon after the start.
        disk.share(number / 100)
    assert len(disk.kept) < RECORDS_MIN
    assert disk.again(60).rates(60)["5m"] == pytest.approx(RECORDS_MIN / 60, rel=0.1)


# Silence.


def test_a_worker_that_becomes_silent_is_reported_once_and_when_it_returns() -> None:
    disk = Disk()
    mined(disk, 0, 3600)
    disk.move(3600 + 500)
    assert disk.facts == []
    disk.move(3600 + 700)
    disk.move(3600 + 7000)
    assert [type(each) for each in disk.facts] == [facts.WorkerSilent]
    disk.share(3600 + 7200)
    assert disk.facts[1:] == [facts.WorkerReturned("anna", 7230)]


def test_a_slow_worker_may_be_silent_for_longer() -> None:
    disk = Disk()
    mined(disk, 0, 36_000, 120)
    disk.move(36_000 + 1800)
    assert disk.facts == []
    disk.move(36_000 + 2600)
    assert disk.facts == [facts.WorkerSilent("anna", 2720)]


def test_a_worker_that_only_tried_the_pool_is_not_missed() -> None:
    disk = Disk()
    for now in range(9):
        disk.share(now)
    disk.move(10_000)
    assert disk.facts == []


def test_after_a_restart_the_pool_waits_for_those_that_were_there() -> None:
    disk = Disk()
    for now in range(0, 3600, 30):
        disk.share(now, "stays")
        disk.share(now, "returns")
        if now < 1800:
            disk.share(now, "left")
    disk.move(3600)
    assert disk.facts == [facts.WorkerSilent("left", 630)]
    again = disk.again(50_000)
    again.share(50_030, "returns")
    again.move(50_100)
    again.move(50_620)  # It takes messages that may wait before.
    again.move(50_622)
    assert again.facts == [facts.WorkerSilent("stays", 622)]


# Bounds.


def test_the_slots_follow_a_clock_that_is_corrected() -> None:
    slots = Slots(4)
    for slot, work in ((10, 1.0), (11, 2.0), (10, 3.0), (13, 4.0)):
        slots.add(slot, work)
    assert [slots.at(slot) for slot in range(9, 15)] == [0, 4, 2, 0, 4, 0]
    slots.add(2, 5.0)  # It was far ahead.
    assert [slots.at(slot) for slot in (2, 10, 13)] == [5, 0, 0]
    slots.add(1000, 6.0)
    assert [slots.at(slot) for slot in range(996, 1001)] == [0, 0, 0, 0, 6]


def test_the_worker_with_the_best_share_is_never_forgotten() -> None:
    disk = BaseCore()
    workers = Workers(disk)
    workers.count_share("lucky", 1e-6, 1e9)
    for number in range(2 * WORKERS_MAX + 1):
        workers.count_share(f"worker {number}", 1.0, 1.0)
        disk.handle(Tick(), 0.0)
    assert "lucky" in {each.name for each in workers}
    assert len(workers) <= 2 * WORKERS_MAX
