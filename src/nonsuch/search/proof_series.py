"""The proofs of a question in ascending order, from one search after the other.

A rare proof gets a search of its own, which begins behind the last proof. That would cost more than
the hashing for frequent ones, so one search collects all those of a *batch* of nonces.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import repeat
from operator import attrgetter
from typing import NamedTuple

from nonsuch.search.findings import Outcome
from nonsuch.search.hash_cost import scaled_nonces
from nonsuch.search.progress import Progress
from nonsuch.work.goals import Goal, Shares
from nonsuch.work.nonce import NONCE_COUNT_MAX
from nonsuch.work.puzzle import Proof, is_far_miss
from nonsuch.work.questions import Question, expected_work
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


class SavedProgress(NamedTuple):
    """How far an earlier run has come: `proofs` are all `found` ones before `next_nonce`."""

    next_nonce: int
    found: int
    proofs: Iterable[Proof]
    best: Proof | None
    seconds: float


class Series:
    """Up to `count` answers to a question, and the sums of the searches so far.

    Only a question with a target has more than one. All nonces before `next_nonce` are searched,
    and the caller has got all `found` proofs among them. The other fields are those of an
    `Outcome`.
    """

    def __init__(self, question: Question, count: int = NONCE_COUNT_MAX) -> None:
        self.question = question
        self.found = 0
        self.missing = count
        self.next_nonce = question.nonces.start
        self.best: Proof | None = None
        self.covered = RangeSet()
        self.hashes = 0
        self.seconds = 0.0
        self.stopped = False
        self._is_batch = False
        self._seconds_before = 0.0
        """The seconds before the running search."""
        self._restored = 0, 0.0
        """The hashes and seconds of an earlier run, which may have had another speed."""

    def proofs(self, search: Search, *, saved: SavedProgress | None = None) -> Iterator[Proof]:
        """Search while the caller waits for a proof. No thread searches between two of them."""
        if saved is not None:
            yield from self._restore_saved(saved)
        stop, target = self.question.nonces.stop, self.question.target
        while (left := range(self.next_nonce, stop)) and self.missing and not self.stopped:
            batch = left[: self._batch_size(target.work) if target else 0]
            self._is_batch, self._seconds_before = bool(batch), self.seconds
            if batch and target:
                outcome = self._add_outcome(search(batch, Shares(target)))
                yield from self._proofs_of_batch(batch, outcome)
            else:
                outcome = self._add_outcome(search(left, self._next_goal()))
                yield from self._search_proofs(left, outcome)
        if target is None and self.best is not None and self.missing and not self.stopped:
            yield self._count_proof(self.best)

    @property
    def rest(self) -> Question:
        """The question of the nonces that are left."""
        return self.question._replace(nonces=range(self.next_nonce, self.question.nonces.stop))

    def proofs_of_job(
        self, proofs: Sequence[Proof], count: int, hashes: int, seconds: float
    ) -> Iterator[Proof]:
        """In place of a search, take a pool's answer to a job for `count` proofs of the `rest`."""
        searched = self.rest.needed(proofs[-1] if len(proofs) == count else None)
        best = min(proofs, key=attrgetter("merit"), default=None)
        self._add_outcome(Outcome(best, best, RangeSet([searched]), hashes, seconds, stopped=False))
        self._seconds_before = self.seconds
        yield from map(self._count_proof, proofs)
        self.next_nonce = searched.stop

    def progress(self, now: Progress) -> Progress:
        """Take that of the running search, and return that of the whole series."""
        self._update_best(now.best)
        self.seconds = self._seconds_before + now.seconds
        if now.next_nonce is not None and not self._is_batch:  # A batch keeps its proofs till then.
            self.next_nonce = now.next_nonce
        _, puzzle, target, nonces = self.question
        best = self.best if target is None else self._unless_far(now.best) or self.best
        hashes, total = self.hashes + now.hashes, nonces.stop - nonces.start
        expected = expected_work(puzzle, target, self.found + self.missing)
        return Progress(hashes, total, self.seconds, best, self.next_nonce, expected)

    def _restore_saved(self, saved: SavedProgress) -> Iterator[Proof]:
        start = self.question.nonces.start
        self.best, self.seconds = self._unless_far(saved.best), saved.seconds
        yield from map(self._count_proof, saved.proofs)
        self.next_nonce, self.hashes = saved.next_nonce, saved.next_nonce - start
        self.covered.add(start, saved.next_nonce)
        self._restored = self.hashes, self.seconds

    def _next_goal(self) -> Goal:
        """`First` also keeps the best miss. That takes time, and after a proof it is not shown."""
        target = self.question.target
        return Shares(target, until=target) if target and self.found else self.question.goal

    def _batch_size(self, work: int) -> int:
        """0 if a batch would not have several proofs."""
        hashes, seconds = self.hashes - self._restored[0], self.seconds - self._restored[1]
        rate = hashes / seconds if seconds > 0 else 0
        ahead = max(hashes / BATCH_PART, rate * BATCH_SECONDS_MIN)
        size = min(ahead, rate * BATCH_SECONDS, work * min(self.missing, BATCH_PROOFS_MAX))
        return int(size) if size >= 2 * work else 0

    def _search_proofs(self, nonces: range, outcome: Outcome) -> Iterator[Proof]:
        """A search that was stopped has gaps, and a proof behind a gap may not be the next one."""
        proof = None if self.question.target is None else outcome.proof
        if outcome.stopped:
            if self.question.target is not None or self.best is not None:
                stop = nonces.stop if proof is None else proof.nonce
                self.next_nonce = _first_gap(outcome, range(nonces.start, stop))
        elif proof is None:
            self.next_nonce = nonces.stop
        else:
            yield self._count_proof(proof)

    def _proofs_of_batch(self, batch: range, outcome: Outcome) -> Iterator[Proof]:
        gap, puzzle = _first_gap(outcome, batch), self.question.puzzle
        shares = outcome.shares[: min(self.missing, bisect_left(outcome.shares, gap))]
        count = scaled_nonces(puzzle, PROOFS_AT_ONCE)
        for first in range(0, len(shares), count):
            nonces = shares[first : first + count]
            proofs = map(Proof, repeat(puzzle), nonces, puzzle.digests(nonces))
            yield from map(self._count_proof, proofs)
        if self.missing:
            self.next_nonce = gap
        else:
            self.stopped = False

    def _count_proof(self, proof: Proof) -> Proof:
        self.found += 1  # First: a `Checkpointer` notices by this number that it lacks a proof.
        self.missing -= 1
        self.next_nonce = self.question.needed(proof).stop
        return proof

    def _unless_far(self, proof: Proof | None) -> Proof | None:
        return None if proof is None or is_far_miss(proof, self.question.target) else proof

    def _update_best(self, proof: Proof | None) -> None:
        proof = self._unless_far(proof)
        if proof is not None and (self.best is None or proof.merit < self.best.merit):
            self.best = proof

    def _add_outcome(self, outcome: Outcome) -> Outcome:
        for part in outcome.covered:
            self.covered.add(part.start, part.stop)
        self._update_best(outcome.proof or outcome.best)
        self.hashes += outcome.hashes
        self.seconds = self._seconds_before + outcome.seconds
        self.stopped = outcome.stopped
        return outcome


def _first_gap(outcome: Outcome, nonces: range) -> int:
    """The first of these nonces that a search has left out; their `stop` if it has all."""
    return next((gap.start for gap in outcome.covered.gaps(nonces.start, nonces.stop)), nonces.stop)
