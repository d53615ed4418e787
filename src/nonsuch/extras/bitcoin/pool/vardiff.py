"""Variable difficulty: how fast a miner is, by its shares, and the share difficulty that suits it.

A share of difficulty d stands for d * 2**32 hashes, whatever difficulty the miner has now. So the
sum of these difficulties by the time is its speed. The difficulty changes if the shares since the
last change are too many or too few, and chance cannot explain it. Shares may raise it within
milliseconds, because a fast device sends thousands of easy ones. Only time lowers it, so the first
share after a pause changes nothing.
"""

from __future__ import annotations

import math

import msgspec

from nonsuch.extras.bitcoin.difficulty import HASHES

WINDOW_SECONDS = 300.0
"""Older shares hardly count in the speed that people see."""

MEASURED_SECONDS_MIN = 1.0
"""Shares may arrive together, so a shorter time counts as this long."""

RAISES = ((16, 4.0), (32, 2.0), (72, 1.5))
"""Raise the difficulty after this many shares, if they came this many times too fast."""

LOWERS = (48, 0.5)
"""Lower it if this many shares were due, and at most this part of them came."""

SILENT_FIRST = 4
SILENT = 10
"""Lower it if this many shares were due and none came: before a miner's first share, and later.
Chance causes this once in 55, and once in 22,000 times."""

SILENT_FACTOR = 8.0

FLOOD_SHARES_PER_SECOND = 10.0
"""If a miner sends more shares, the pool raises its difficulty, even a fixed one."""


class Vardiff(msgspec.Struct, eq=False):
    """The share difficulty of a miner that began at `began`, and its shares `since` that was set.

    The difficulty never goes below `floor`. `work` is the sum of the shares' difficulties. `recent`
    is the same for each second, averaged over `WINDOW_SECONDS` up to the last share.
    """

    difficulty: float
    began: float
    share_seconds: float
    floor: float
    is_fixed: bool = False
    since: float = 0.0
    work: float = 0.0
    recent: float = 0.0
    last_at: float = 0.0

    def __post_init__(self) -> None:
        self.since = self.began

    def hashes_per_second(self, now: float) -> float:
        """The speed of the miner."""
        seconds = max(now - self.began, MEASURED_SECONDS_MIN)
        return HASHES * self._decayed_rate(now) / -math.expm1(-seconds / WINDOW_SECONDS)

    def _decayed_rate(self, now: float) -> float:
        return self.recent * math.exp((self.last_at - now) / WINDOW_SECONDS)

    def restart(self, difficulty: float, now: float) -> None:
        """Measure again from now on, with this difficulty."""
        self.difficulty, self.since, self.work = difficulty, now, 0.0

    def after_share(self, difficulty: float, now: float) -> float:
        """Count a share of a job with this difficulty. Returns the difficulty that suits now."""
        self.recent = self._decayed_rate(now) + difficulty / WINDOW_SECONDS
        self.last_at = now
        self.work += difficulty
        shares = self.work / self.difficulty
        if shares < RAISES[0][0]:
            return self.difficulty
        seconds = max(now - self.since, MEASURED_SECONDS_MIN)
        if self.is_fixed and shares / seconds < FLOOD_SHARES_PER_SECOND:
            return self.difficulty
        ratio = shares * self.share_seconds / seconds
        if any(shares >= count and ratio >= least for count, least in RAISES):
            return round_difficulty(self.difficulty * ratio)
        if shares >= RAISES[-1][0]:
            self.restart(self.difficulty, now)
        return self.difficulty

    def after_silence(self, now: float) -> float:
        """The difficulty that suits after the time without shares."""
        if self.is_fixed:
            return self.difficulty
        due = (now - self.since) / self.share_seconds
        shares = self.work / self.difficulty
        if not shares and due >= (SILENT if self.recent else SILENT_FIRST):
            return max(self.floor, round_difficulty(self.difficulty / SILENT_FACTOR))
        if shares and due >= LOWERS[0] and shares <= due * LOWERS[1]:
            return max(self.floor, round_difficulty(self.difficulty * shares / due))
        return self.difficulty


def round_difficulty(difficulty: float) -> float:
    """Three digits, and whole numbers from 1 on: some devices cannot read others."""
    short = float(f"{difficulty:.3g}")
    return float(round(short)) if short >= 1 else short
