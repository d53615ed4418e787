"""What a miner has done at its pool: its shares, what the pool said about them, and its speed."""

from __future__ import annotations

import math
from collections import deque
from typing import Annotated, ClassVar

import msgspec

from nonsuch.core import BaseCore
from nonsuch.extras.bitcoin.difficulty import share_difficulty
from nonsuch.extras.bitcoin.messages import Accepted, Code, Refused
from nonsuch.extras.bitcoin.miner import facts
from nonsuch.reporting import Counter, Gauge

REFUSED_REPORTED = 10
"""After this number of refused shares in a row, the miner warns its owner. One or two are usual
after a new block."""

REASONS_MAX = 16
"""Different reasons that are counted; a pool has six (`Code`)."""

OTHER_REASONS = "other reasons"

MARK_SECONDS = 1.0
MARKS_MAX = 30
"""The displayed rate is that of the last half minute."""


class MinerStatistics(msgspec.Struct, frozen=True):
    """The state of a miner. Counts begin with its start."""

    metrics_prefix: ClassVar = "nonsuch_bitcoin_miner"

    pool: str
    """The address of the pool; empty without a connection."""

    difficulty: Annotated[float, Gauge("Share difficulty of the present job; 0 without a job")]
    accepted: Annotated[int, Counter("Shares accepted")]
    stale: Annotated[int, Counter("Shares that came too late")]
    refused: Annotated[dict[str, int], Counter("Other refused shares, by the pool's reason")]
    unanswered: int
    blocks: Annotated[int, Counter("Shares that could be a block")]
    best: Annotated[float, Gauge("Highest difficulty that a share has met; 0 without a share")]
    hashes: Annotated[int, Counter("Hashes computed")]
    rate: Annotated[float, Gauge("Hashes per second in the last half minute")]


class _Share(msgspec.Struct, frozen=True, gc=False):
    job: str
    difficulty: float
    sent_at: float


class ShareCounts:
    """The shares that a miner has sent, by the ids of their requests."""

    def __init__(self, core: BaseCore) -> None:
        self._core = core
        self._waiting: dict[bytes, _Share] = {}
        self._refused_in_a_row = 0
        self.accepted = 0
        self.stale = 0
        self.refused: dict[str, int] = {}
        self.best = 0.0

    @property
    def unanswered(self) -> int:
        """Shares that wait for the pool's answer."""
        return len(self._waiting)

    @property
    def waits_since(self) -> float:
        """When the oldest share was sent that waits for an answer; infinite without one."""
        return next((share.sent_at for share in self._waiting.values()), math.inf)

    def add_sent(self, request: bytes, job: str, rank: int) -> None:
        """A share with a hash of this rank was sent."""
        difficulty = share_difficulty(rank)
        self.best = max(self.best, difficulty)
        self._waiting[request] = _Share(job, difficulty, self._core.now)

    def forget(self) -> None:
        """The connection is gone, and no answer will come."""
        self._waiting.clear()

    def count_answer(self, answer: Accepted | Refused) -> bool:
        """Count and report the answer to a share. Returns whether it was one."""
        share = self._waiting.pop(answer.id, None)
        if share is None:
            return False
        if isinstance(answer, Accepted):
            self.accepted += 1
            self._refused_in_a_row = 0
            self._core.emit(facts.ShareAccepted(share.job, share.difficulty))
        else:
            self._count_refused_share(answer)
            self._core.emit(facts.ShareRefused(share.job, answer.code, answer.reason))
            if self._refused_in_a_row == REFUSED_REPORTED:
                self._core.emit(facts.SharesRefused(REFUSED_REPORTED, answer.reason))
        return True

    def _count_refused_share(self, answer: Refused) -> None:
        self._refused_in_a_row += 1
        if answer.code == Code.STALE:
            self.stale += 1
            return
        is_counted = answer.reason in self.refused or len(self.refused) < REASONS_MAX
        reason = answer.reason if is_counted else OTHER_REASONS
        self.refused[reason] = self.refused.get(reason, 0) + 1


class HashRateMeter:
    """Counts hashes, and measures how many the miner does in a second."""

    def __init__(self, core: BaseCore) -> None:
        self._core = core
        self._marks: deque[tuple[float, int]] = deque(maxlen=MARKS_MAX)
        self.hashes = 0

    def add(self, hashes: int) -> None:
        """The miner has done `hashes` more hashes by now; 0 when it begins."""
        now = self._core.now
        self.hashes += hashes
        if not self._marks or now >= self._marks[-1][0] + MARK_SECONDS:
            self._marks.append((now, self.hashes))

    def pause(self) -> None:
        """The miner has nothing to search: the pause does not count."""
        self._marks.clear()

    def rate(self, now: float) -> float:
        """Hashes a second."""
        if not self._marks:
            return 0.0
        since, before = self._marks[0]
        return (self.hashes - before) / (now - since) if now > since else 0.0
