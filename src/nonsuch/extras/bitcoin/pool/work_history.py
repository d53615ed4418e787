"""How much work was done lately: in slots of five minutes for an hour, and by hours for a week.

The memory is the same for any number of shares. A slot has the sum of the difficulties of its
shares, and its number is its Unix time divided by its length.
"""

from __future__ import annotations

import sys
from array import array

from nonsuch.extras.bitcoin.difficulty import HASHES

SLOT_SECONDS = 300
HOUR_SECONDS = 3600
WEEK_HOURS = 168

RATE_SECONDS_MIN = 60
"""The first shares of a worker say little of its speed, so they count as those of a minute."""

WINDOWS = {"5m": 300, "1h": 3600, "1d": 86_400, "1w": 604_800}
"""The spans whose hash rates are reported, in seconds."""


class Slots:
    """The sums of the last `count` slots; `last` is the number of the newest."""

    __slots__ = ("_sums", "last")

    def __init__(self, count: int) -> None:
        self._sums = array("f", bytes(4 * count))
        self.last = 0

    def load(self, last: int, data: bytes) -> None:
        """Take the `data` of others. If another version has written them, they are left out."""
        if len(data) == 4 * len(self._sums):
            self._sums, self.last = _little_endian(array("f", data)), last

    def add(self, slot: int, work: float) -> None:
        """Add work. If the clock was set back or forward further than this, begin anew."""
        count = len(self._sums)
        if not self.last - count < slot < self.last + count:
            self._sums = array("f", bytes(4 * count))
            self.last = slot
        while self.last < slot:
            self.last += 1
            self._sums[self.last % count] = 0.0
        self._sums[slot % count] += work

    def at(self, slot: int) -> float:
        """The sum of one slot."""
        count = len(self._sums)
        return self._sums[slot % count] if self.last - count < slot <= self.last else 0.0

    def sum_before(self, now: float, count: int) -> float:
        """The work of `count` slots up to `now`, which is in slots, with a part of the oldest."""
        newest = int(now)
        whole = self._sum_of_slots(max(newest - count, self.last - len(self._sums)) + 1, newest)
        return whole + (1 - (now - newest)) * self.at(newest - count)

    def _sum_of_slots(self, first: int, last: int) -> float:
        """The work of these slots, which are not too old."""
        last = min(last, self.last)
        if first > last:
            return 0.0
        begin, end = first % len(self._sums), last % len(self._sums) + 1
        if begin < end:
            return sum(self._sums[begin:end])
        return sum(self._sums[begin:]) + sum(self._sums[:end])

    def merge(self, other: Slots) -> None:
        """Add the sums of others, except those that are too old."""
        count = len(self._sums)
        newest = max(self.last, other.last)
        for slot in range(max(newest, count) - count + 1, other.last + 1):
            if work := other.at(slot):
                self.add(slot, work)

    def data(self) -> bytes:
        """The sums for the disk: in the order of the array, little-endian."""
        return _little_endian(self._sums).tobytes()


class WorkHistory:
    """The work of one worker, or of all."""

    __slots__ = ("hours", "slots")

    def __init__(self) -> None:
        self.slots = Slots(HOUR_SECONDS // SLOT_SECONDS + 1)
        self.hours = Slots(WEEK_HOURS + 1)

    def add(self, slot: int, work: float) -> None:
        """Add work to a slot of five minutes."""
        self.slots.add(slot, work)
        self.hours.add(slot * SLOT_SECONDS // HOUR_SECONDS, work)

    def rates(self, unix: float, since: float) -> dict[str, float]:
        """Hashes a second in each of the `WINDOWS`, or from `since` on if that is later."""
        age = max(RATE_SECONDS_MIN, unix - since)
        return {
            name: self._work_in_window(unix, seconds) * HASHES / min(seconds, age)
            for name, seconds in WINDOWS.items()
        }

    def _work_in_window(self, unix: float, seconds: int) -> float:
        slots, length = self.slots, SLOT_SECONDS
        if seconds > HOUR_SECONDS:
            slots, length = self.hours, HOUR_SECONDS
        return slots.sum_before(unix / length, seconds // length)

    def week(self, unix: float) -> tuple[float, ...]:
        """Hashes a second in each of the last 168 hours, and in the present one at the end."""
        present, elapsed = divmod(unix, HOUR_SECONDS)
        hours = range(int(present) - WEEK_HOURS, int(present))
        rates = [self.hours.at(hour) * HASHES / HOUR_SECONDS for hour in hours]
        now = self.hours.at(int(present)) * HASHES / max(SLOT_SECONDS, elapsed)
        return (*rates, now)

    def merge(self, other: WorkHistory) -> None:
        """Add the work of another history."""
        self.slots.merge(other.slots)
        self.hours.merge(other.hours)


def _little_endian(sums: array[float]) -> array[float]:
    """The same numbers in the other byte order, if this machine is not little-endian."""
    if sys.byteorder == "big":
        sums = sums[:]
        sums.byteswap()
    return sums
