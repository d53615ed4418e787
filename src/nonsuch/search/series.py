"""The proofs of a question in ascending order, from one search after the other.

A rare proof gets a search of its own, which begins behind the last proof. That would cost more than
the hashing for frequent ones, so one search collects all those of a *batch* of nonces.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterator
from itertools import repeat

from nonsuch.search.findings import Outcome
from nonsuch.search.progress import Progress, expected_work
from nonsuch.search.scanners import at_first
from nonsuch.work.goals import Goal, Shares
from nonsuch.work.nonce import NONCE_COUNT_MAX
from nonsuch.work.puzzle import Proof
from nonsuch.work.questions import Question
from nonsuch.work.ranges import RangeSet

BATCH_SECONDS = 0.5
"""How long a proof that was found may wait for the end of its batch."""

BATCH_PROOFS_MAX = 2**16
"""Proofs that a batch has on average: a sixteenth of what a worker of an engine may report."""

BATCH_PART = 4
"""A batch has at most one nonce for this many before it: the caller may need no further proof."""

BATCH_SECONDS_MIN = 0.001
"""But it may always take this long, which is several times the start of a search."""

PROOFS_AT_ONCE = 256
"""How many proofs of a batch get their digests together: some 0.2 ms."""

Search = Callable[[range, Goal], Outcome]
"""Searches a part of the question's nonces: here, on an engine, or at a pool."""


class Series:
    """Up to `count` answers to a question, and the sums of the searches so far.

    Only a question with a target has more than one. The fields are those of an `Outcome`.
    """

    def __init__(self, question: Question, count: int = NONCE_COUNT_MAX) -> None:
        self.question = question
        self.missing = count
        self.best: Proof | None = None
        self.covered = RangeSet()
        self.hashes = 0
        self.seconds = 0.0
        self.stopped = False

    def proofs(self, search: Search, *, in_batches: bool = True) -> Iterator[Proof]:
        """Search while the caller waits for a proof. No thread searches between two of them."""
        left = self.question.nonces
        while left and self.missing and not self.stopped:
            target = self.question.target
            if in_batches and target is not None and (size := self._batch_size(target.work)):
                found = self._shares(self._add(search(left[:size], Shares(target))))
                left = left[size:]
            else:
                proof = self._add(search(left, self._next_goal())).proof
                found = iter(() if proof is None or self.stopped else (proof,))
                left = range(self.question.needed(proof).stop, left.stop)
            while self.missing and (proof := next(found, None)):
                self.missing -= 1
                yield proof

    @property
    def expected_work(self) -> int | None:
        """The average number of hashes for the missing proofs; None if chance does not decide."""
        each = expected_work(self.question.puzzle, self.question.target)
        return each and each * self.missing

    def progress(self, now: Progress) -> Progress:
        """That of the whole series, from that of its running search."""
        total = self.question.nonces.stop - self.question.nonces.start
        return Progress(self.hashes + now.hashes, total, self.seconds + now.seconds, now.best)

    def _next_goal(self) -> Goal:
        """`First` also keeps the best miss. That takes time, and after a proof it is not shown."""
        target = self.question.target
        return Shares(target, until=target) if target and self.hashes else self.question.goal

    def _batch_size(self, work: int) -> int:
        """0 if a batch would not have several proofs."""
        rate = self.hashes / self.seconds if self.seconds else 0
        ahead = max(self.hashes / BATCH_PART, rate * BATCH_SECONDS_MIN)
        size = min(ahead, rate * BATCH_SECONDS, work * min(self.missing, BATCH_PROOFS_MAX))
        return int(size) if size >= 2 * work else 0

    def _shares(self, outcome: Outcome) -> Iterator[Proof]:
        """A search that was stopped has gaps, and a proof behind a gap may not be the next one."""
        start, puzzle = self.question.nonces.start, self.question.puzzle
        gap = next((part.stop for part in self.covered if start in part), start)
        shares = outcome.shares[: bisect_right(outcome.shares, gap)]
        count = at_first(puzzle, PROOFS_AT_ONCE)
        for first in range(0, len(shares), count):
            nonces = shares[first : first + count]
            yield from map(Proof, repeat(puzzle), nonces, puzzle.digests(nonces))

    def _add(self, outcome: Outcome) -> Outcome:
        for part in outcome.covered:
            self.covered.add(part.start, part.stop)
        self.best = outcome.proof or outcome.best
        self.hashes += outcome.hashes
        self.seconds += outcome.seconds
        self.stopped = outcome.stopped
        return outcome
