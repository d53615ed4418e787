"""One search, cut into pieces: how long each piece is, and how the answers become one outcome.

A piece keeps a slot busy for about two seconds. That is long compared with sending it, and short
enough to lose with its worker. The answers show how many nonces that is; until then pieces are
short and grow. The last pieces of a search are shorter, so that all slots end at about the same
time. A search that fits into one piece is one piece.

Every nonce that a worker reports is hashed again. With a costly function, only a proof that ends
the search is: every nonce may be a share, and this process would repeat the work of all workers.
The ranges that a worker reports as searched are not checked.

The merged outcome is the one that `nonsuch.search.searcher` would give, whichever workers answered
and in whatever order: the first nonce below the target, after everything before it was searched;
the lowest of all; or every share up to the first nonce that ends the search.
"""

from __future__ import annotations

import math
import threading
import time
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec

from nonsuch.search.engines.engine import Answer, Piece
from nonsuch.search.findings import Findings, Outcome
from nonsuch.search.hash_cost import is_costly, scaled_nonces
from nonsuch.search.progress import Progress
from nonsuch.search.scrypt import THREAD_NONCES_MIN, tables_for
from nonsuch.search.searcher import until_of
from nonsuch.work.goals import Lowest, Shares
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.ranges import RangeSet

PIECE_SECONDS = 2.0
"""How long a slot should need for a piece."""

PIECES_A_SECOND_MAX = 300
"""Pieces per second that a cluster's scheduler gets. With many slots, pieces are longer."""

PIECE_SECONDS_MIN = 0.25
"""The shortest length of the last pieces, unless less is left."""

FIRST_NONCES = 2**18
"""Length of a piece while the workers' speed is unknown: 0.4 s of hashlib, 10 ms of a kernel.
A slower puzzle has fewer, down to one."""

GROWTH = 8
"""A piece is at most this many times as long as the longest that came back before it."""

WINDOW = 2
"""Pieces in flight for each slot."""

OVERDUE_FACTOR = 10
OVERDUE_SECONDS = 3.0
"""A piece is overdue after ten times the time that it should take, and three seconds."""

RATE_SECONDS_MIN = 1e-9
"""Shorter times count as this long, so that a rate stays finite."""

RANGES_MAX = 4096
SHARES_MAX = 2**20
"""Limits of one answer; a piece of some seconds gives far less."""


class WorkerSpeed:
    """The speed of the workers on one kind of puzzle, and so the length of its pieces."""

    __slots__ = ("_first", "_hash_seconds", "_longest", "rate")

    def __init__(self, puzzle: Puzzle) -> None:
        self.rate = 0.0
        # In a shorter piece, scrypt would not get its generated code.
        least = THREAD_NONCES_MIN if tables_for(puzzle) else 1
        self._first = max(least, scaled_nonces(puzzle, FIRST_NONCES))
        self._hash_seconds = puzzle.function.seconds
        self._longest = 0

    def count(self, hashes: int, seconds: float) -> None:
        """Learn from an answer: a slot did `hashes` hashes in `seconds`."""
        if seconds <= 0 or hashes <= 0 or not math.isfinite(seconds):
            return
        rate = hashes / max(seconds, RATE_SECONDS_MIN)
        self.rate = (self.rate + rate) / 2 if self.rate else rate
        self._longest = max(self._longest, hashes)

    @property
    def is_known(self) -> bool:
        """Whether the speed is known well enough for pieces of full length."""
        return self._longest * GROWTH >= self.rate * PIECE_SECONDS > 0

    def nonces(self, slots: int) -> int:
        """How many nonces a piece should have."""
        if not self.rate:
            return self._first
        seconds = max(PIECE_SECONDS, slots / PIECES_A_SECOND_MAX)
        return max(self._first, int(min(self.rate * seconds, self._longest * GROWTH)))

    def nonces_min(self, slots: int) -> int:
        """How many nonces the last pieces of a search should have at least."""
        seconds = max(PIECE_SECONDS_MIN, slots / PIECES_A_SECOND_MAX)
        return max(self._first, int(self.rate * seconds))

    def seconds(self, nonces: int) -> float:
        """How long a slot should take for `nonces` nonces."""
        return nonces / self.rate if self.rate else max(PIECE_SECONDS, self._hash_seconds)


@dataclass(slots=True, eq=False)
class Flight:
    """A piece in flight. If it is overdue it was sent again, but it may still come back."""

    piece: Piece
    sent: float
    is_overdue: bool = False


@dataclass(eq=False)
class SplitSearch:
    """One search, made by `PieceDispatcher.start`. Cancel its `outcome` to end it."""

    job: str
    puzzle: Puzzle
    merged: Findings
    speed: WorkerSpeed
    lock: threading.Lock
    next: int
    memory: int = 0
    """The bytes that a worker needs for a piece."""
    outcome: Future[Outcome] = field(default_factory=Future)
    flights: dict[Future[Answer], Flight] = field(default_factory=dict)
    to_resend: list[Piece] = field(default_factory=list)
    failures: int = 0
    is_halted: bool = False
    began: float = field(default_factory=time.perf_counter)

    def snapshot(self) -> Progress:
        """The progress of the search, by the answers so far."""
        merged, seconds = self.merged, time.perf_counter() - self.began
        with self.lock:
            total, best = merged.stop - merged.start, merged.found or merged.best
            return Progress(merged.covered.total, total, seconds, best, merged.next_nonce)

    # The methods below are called by the dispatcher, under its lock.

    def next_piece(self, slots: int) -> Piece | None:
        """The next piece to send; None if no piece is left now."""
        if self.is_halted:
            return None
        merged = self.merged
        while self.to_resend:
            piece = self.to_resend.pop()
            if piece.start < merged.needed and not merged.covered.covers(piece.start, piece.stop):
                return piece
        if self.next >= merged.needed:
            return None
        start, self.next = self.next, self._next_piece_stop(slots)
        return Piece(self.job, self.puzzle, start, self.next, merged.goal)

    def _next_piece_stop(self, slots: int) -> int:
        left, nonces = self.merged.stop - self.next, self.speed.nonces(slots)
        if self.next > self.merged.start:
            nonces = min(nonces, max(self.speed.nonces_min(slots), left // (WINDOW * slots)))
        # A short remainder is not worth a piece of its own.
        return self.merged.stop if 2 * left <= 3 * nonces else self.next + nonces

    def is_overdue(self, flight: Flight, now: float) -> bool:
        """Whether a piece has taken so long that it should be sent again."""
        seconds = self.speed.seconds(flight.piece.stop - flight.piece.start)
        return now - flight.sent > OVERDUE_FACTOR * seconds + OVERDUE_SECONDS

    def add_answer(self, piece: Piece, claim: Claim | None) -> None:
        """Add the answer to a piece. Without a valid one, the piece may be sent `to_resend`."""
        if claim is not None:
            self.speed.count(claim.findings.covered.total, claim.seconds)
        if claim is not None and (self.is_halted or claim.is_whole):
            self.merged.add(claim.findings)
            self.failures = 0
        elif piece.start < self.merged.needed:
            # The whole piece, because a worker that was stopped may not know the lowest so far.
            self.to_resend.append(piece)
            self.failures += 1

    def needless_pieces(self) -> list[Future[Answer]]:
        """The pieces in flight that cannot change the outcome any more."""
        if self.merged.found is None:
            return []
        needed = self.merged.needed
        return [future for future, flight in self.flights.items() if flight.piece.start >= needed]

    @property
    def is_over(self) -> bool:
        """Whether the outcome is complete, or the search was halted and all pieces are back."""
        return self.merged.is_complete or (self.is_halted and not self.flights)

    def result(self) -> Outcome:
        """The outcome by the answers so far."""
        return self.merged.outcome(time.perf_counter() - self.began)


class Claim(NamedTuple):
    """What a worker has found in a piece, once checked, and the seconds that it says it took."""

    findings: Findings
    seconds: float

    @property
    def is_whole(self) -> bool:
        """Whether the whole piece was searched, or all that matters of it."""
        findings = self.findings
        is_best_known = findings.best is not None or not isinstance(findings.goal, Lowest)
        return is_best_known and findings.is_complete


def validate_answer(piece: Piece, answer: object) -> Claim | None:
    """The checked answer; None if it cannot be true or is not an `Answer`."""
    if not isinstance(answer, tuple):
        return None
    with suppress(msgspec.ValidationError):
        typed = msgspec.convert(tuple(answer), Answer)
        if _is_within_bounds(piece, typed):
            return _verify_answer(piece, typed)
    return None


def _is_within_bounds(piece: Piece, answer: Answer) -> bool:
    if len(answer.covered) > RANGES_MAX or len(answer.shares) > SHARES_MAX:
        return False
    parts = (n for a, b in answer.covered for n in (a, b))
    bounds = [piece.start, *parts, piece.stop]
    nonces = [n for n in (answer.best, answer.proof, *answer.shares) if n is not None]
    return bounds == sorted(bounds) and all(piece.start <= n < piece.stop for n in nonces)


def _verify_answer(piece: Piece, answer: Answer) -> Claim | None:
    prove, until = piece.puzzle.prove, until_of(piece.goal)
    is_trusted = is_costly(piece.puzzle)
    best = found = None
    if is_trusted and answer.best is not None and len(answer.digest) == piece.puzzle.function.size:
        best = Proof(piece.puzzle, answer.best, answer.digest)
    elif answer.best is not None:
        best = prove(answer.best)
    if until is not None and answer.proof is not None:
        found = prove(answer.proof)
        if not until.admits(found.rank):
            return None
    if isinstance(piece.goal, Shares) and not is_trusted:
        limit, rank = piece.goal.limit, piece.puzzle.rank
        ordered = sorted(set(answer.shares))
        if not all(limit.admits(rank(digest)) for digest in piece.puzzle.digests(ordered)):
            return None
    covered = RangeSet(range(start, stop) for start, stop in answer.covered)
    shares = set(answer.shares)
    findings = Findings(piece.start, piece.stop, piece.goal, covered, best, found, shares)
    return Claim(findings, answer.seconds)
