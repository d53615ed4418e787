"""One search, cut into pieces: how long each piece is, and how the answers become one outcome.

In a long search, a piece keeps a slot busy for about two seconds. That is long compared with
sending it, and short enough to lose with its worker. The answers show how many nonces that is;
until then pieces are short and grow. If a proof or the end of the range is near, pieces are
shorter, because the outcome waits for the last one. If the speed is known from earlier searches, a
search that fits into one piece is one piece: a pool has cut it for one slot.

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
from collections import deque
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

import msgspec

from nonsuch.search.engines.engine import Answer, Piece
from nonsuch.search.findings import Findings, Outcome
from nonsuch.search.hash_cost import is_costly, scaled_nonces
from nonsuch.search.progress import Progress
from nonsuch.search.scrypt.scanner import THREAD_NONCES_MIN, tables_for
from nonsuch.search.searcher import until_of
from nonsuch.work.goals import Lowest, Shares
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.ranges import RangeSet

PIECE_SECONDS = 2.0
"""How long a slot should need for a piece of a long search."""

PIECES_A_SECOND_MAX = 300
"""Pieces per second that a cluster's scheduler gets. With many slots, pieces are longer."""

ROUND_TRIPS_A_PIECE = 4
"""A piece costs this many of the shortest round trips. Usual ones take longer, and on one machine
the scheduler takes its time from the workers."""

START_SECONDS = 0.007
"""Shorter round trips count as this long: a worker needs as much to begin a piece of scrypt."""

PROOFS_IN_FLIGHT_MAX = 4
"""If the pieces in flight should have this many proofs, 98 % of searches need no further piece."""

FIRST_NONCES = 2**18
"""Length of a piece while the workers' speed is unknown: 0.4 s of hashlib, 10 ms of a kernel.
A slower puzzle has fewer, down to one."""

FIRST_FACTOR_MAX = 4
FIRST_PIECES_TO_PROOF = 4
"""First pieces may be four times as long, if each slot still gets four before a likely proof. That
saves tasks. With longer ones, a slow worker would be noticed too late."""

GROWTH = 8
"""A piece is at most this many times as long as the longest that came back before it."""

WINDOW = 2
"""Pieces in flight for each slot."""

OVERDUE_FACTOR = 10
OVERDUE_SECONDS = 3.0
"""A piece is overdue after ten times the time that it should take, and three seconds."""

RATES_MAX = 32
"""The latest answers that show the slowest slot. A slow start of a worker is soon forgotten."""

RATE_SECONDS_MIN = 1e-9
"""Shorter times count as this long, so that a rate stays finite."""

RANGES_MAX = 4096
SHARES_MAX = 2**20
"""Limits of one answer; a piece of some seconds gives far less."""


class WorkerSpeed:
    """The speed of the workers on one kind of puzzle, and so the length of its pieces."""

    def __init__(self, puzzle: Puzzle) -> None:
        self.rate = 0.0
        # In a shorter piece, scrypt would not get its generated code, which hashes whole batches.
        self._batch = THREAD_NONCES_MIN if tables_for(puzzle) else 1
        self._first = max(self._batch, scaled_nonces(puzzle, FIRST_NONCES))
        self._hash_seconds = puzzle.function.seconds
        self._longest = 0 if is_costly(puzzle) else self._first * FIRST_FACTOR_MAX // GROWTH
        self._rates = deque[float](maxlen=RATES_MAX)
        self._round_trip_seconds = PIECE_SECONDS

    def count(self, hashes: int, seconds: float, flight_seconds: float) -> None:
        """Learn from an answer after `flight_seconds`: a slot did `hashes` hashes in `seconds`."""
        if seconds <= 0 or hashes <= 0 or not math.isfinite(seconds):
            return
        rate = hashes / max(seconds, RATE_SECONDS_MIN)
        self.rate = (self.rate + rate) / 2 if self.rate else rate
        self._rates.append(rate)
        self._longest = max(self._longest, hashes)
        round_trip_seconds = max(START_SECONDS, flight_seconds - seconds)
        # The least, because most pieces also wait for a slot.
        self._round_trip_seconds = min(self._round_trip_seconds, round_trip_seconds)

    @property
    def nonces_max(self) -> int:
        """The longest piece that the answers so far allow."""
        return max(self._first, self._longest * GROWTH)

    def nonces(self, slots: int, to_end: float = math.inf, to_proof: float = math.inf) -> int:
        """The best length of a piece, by each slot's nonces to the end and to a likely proof.

        A slot loses `cost_seconds` for each piece, and the outcome waits for one piece of the
        slowest slot. The sum of both is least if they are equal, which gives the square root.
        """
        if not self.rate:
            likely = min(to_end, to_proof) if to_proof < math.inf else 0
            return max(self._first, int(likely / FIRST_PIECES_TO_PROOF))
        scheduler_seconds = slots / PIECES_A_SECOND_MAX
        cost_seconds = max(scheduler_seconds, ROUND_TRIPS_A_PIECE * self._round_trip_seconds)
        slowest = min(self._rates)
        for_proof = math.sqrt(cost_seconds * slowest * to_proof)
        # The end does not come by surprise, so only the last pieces before it must be short.
        in_time = to_end / WINDOW * slowest / self.rate
        for_end = max(in_time, math.sqrt(cost_seconds * slowest * to_end))
        full = self.rate * max(PIECE_SECONDS, scheduler_seconds)
        return max(self._first, int(min(full, for_proof, for_end)) // self._batch * self._batch)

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

    def next_piece(self, slots: int, searches: int) -> Piece | None:
        """The next piece, if `searches` share `slots`; None if it needs no further piece now."""
        if self.is_halted:
            return None
        merged = self.merged
        while self.to_resend:
            piece = self.to_resend.pop()
            if piece.start < merged.needed and not merged.covered.covers(piece.start, piece.stop):
                return piece
        in_flight = self.next - merged.start - merged.covered.total
        if self.next >= merged.needed or in_flight >= PROOFS_IN_FLIGHT_MAX * self._proof_nonces:
            return None
        start, self.next = self.next, self._next_piece_stop(slots, searches)
        return Piece(self.job, self.puzzle, start, self.next, merged.goal)

    @property
    def _proof_nonces(self) -> float:
        """The average number of nonces until a proof ends the search."""
        until = until_of(self.merged.goal)
        return math.inf if until is None else until.work

    def is_probing(self, slots: int, searches: int) -> bool:
        """Whether too little is known of the speed for pieces of the right length."""
        return not self.speed.rate or self._wanted_nonces(slots, searches) > self.speed.nonces_max

    def _wanted_nonces(self, slots: int, searches: int) -> int:
        left, full = self.merged.stop - self.next, self.speed.nonces(slots)
        if self.next == self.merged.start and 2 * left <= 3 * full:
            return left
        own_slots = slots / searches
        return self.speed.nonces(slots, left / own_slots, self._proof_nonces / own_slots)

    def _next_piece_stop(self, slots: int, searches: int) -> int:
        left = self.merged.stop - self.next
        nonces = min(self._wanted_nonces(slots, searches), self.speed.nonces_max)
        # A short remainder is not worth a piece of its own.
        return self.merged.stop if 2 * left <= 3 * nonces else self.next + nonces

    def is_overdue(self, flight: Flight, now: float) -> bool:
        """Whether a piece has taken so long that it should be sent again."""
        seconds = self.speed.seconds(flight.piece.stop - flight.piece.start)
        return now - flight.sent > OVERDUE_FACTOR * seconds + OVERDUE_SECONDS

    def add_answer(self, flight: Flight, claim: Claim | None, now: float) -> None:
        """Add the answer to a piece. Without a valid one, the piece may be sent `to_resend`."""
        if claim is not None:
            self.speed.count(claim.findings.covered.total, claim.seconds, now - flight.sent)
        if claim is not None and (self.is_halted or claim.is_whole):
            self.merged.add(claim.findings)
            self.failures = 0
        elif flight.piece.start < self.merged.needed:
            # The whole piece, because a worker that was stopped may not know the lowest so far.
            self.to_resend.append(flight.piece)
            self.failures += 1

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
