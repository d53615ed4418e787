"""What a search has found so far, and how it ended."""

from __future__ import annotations

import reprlib
from bisect import bisect_left
from dataclasses import dataclass, field, fields
from typing import TYPE_CHECKING

from nonsuch.work.goals import Goal, Lowest
from nonsuch.work.puzzle import Proof
from nonsuch.work.ranges import RangeSet

if TYPE_CHECKING:
    from nonsuch.support.text.rows import Printer


@dataclass(frozen=True, slots=True)
class Outcome:
    """How a search ended.

    `proof` is the answer, the first proof or the lowest hash; None if there is no answer. `best`
    is the lowest hash that the search has met, `covered` has the nonces that were searched, and
    `hashes` is how many hashes that took. `stopped` is true if the search was halted before it
    reached its goal. `shares` are those that `Shares` asks for, ascending; if the search was
    stopped, they lie in `covered` too. `ended_early` is true if the proof ended the search, so that
    nonces after it do not count.

    >>> outcome = nonsuch.search("hello", range(1000), nonsuch.Lowest())
    >>> outcome.proof.nonce, outcome.covered.total, outcome.stopped
    (227, 1000, False)
    """

    proof: Proof | None
    best: Proof | None
    covered: RangeSet
    hashes: int
    seconds: float
    stopped: bool
    shares: tuple[int, ...] = ()
    ended_early: bool = False

    def _repr_pretty_(self, printer: Printer, _cycle: bool) -> None:
        """IPython's form: a line for each field, and only the first shares."""
        texts = {entry.name: repr(getattr(self, entry.name)) for entry in fields(self)}
        texts["shares"] = reprlib.repr(self.shares)
        lines = "".join(f"    {name}={text},\n" for name, text in texts.items())
        printer.text(f"Outcome(\n{lines})")


@dataclass(slots=True)
class Findings:
    """What a search from `start` to `stop` has found and covered so far, in any order."""

    start: int
    stop: int
    goal: Goal
    covered: RangeSet = field(default_factory=RangeSet)
    best: Proof | None = None
    found: Proof | None = None
    """The first known proof that ends the search."""
    shares: set[int] = field(default_factory=set)

    @property
    def needed(self) -> int:
        """Everything before this nonce must be searched: a proof is the first only then."""
        return self.stop if self.found is None else self.found.nonce

    @property
    def is_complete(self) -> bool:
        """Whether everything before `needed` was searched."""
        return self.covered.covers(self.start, self.needed)

    @property
    def next_nonce(self) -> int:
        """Where another search can go on: the nonces before it are searched, and end no search."""
        if self.best is None and isinstance(self.goal, Lowest):
            return self.start  # The first limit has hidden all hashes so far.
        needed = self.needed
        return next((gap.start for gap in self.covered.gaps(self.start, needed)), needed)

    def add_best(self, proof: Proof) -> None:
        """Keep the lowest hash."""
        if self.best is None or proof.merit < self.best.merit:
            self.best = proof

    def add_found(self, proof: Proof) -> bool:
        """Keep the first proof that ends the search. Returns whether it is this one."""
        if self.found is not None and self.found.nonce <= proof.nonce:
            return False
        self.found = proof
        return True

    def add(self, part: Findings) -> None:
        """Add those of a part of the range. Adding them twice changes nothing."""
        for nonces in part.covered:
            self.covered.add(nonces.start, nonces.stop)
        self.shares |= part.shares
        if part.best is not None:
            self.add_best(part.best)
        if part.found is not None:
            self.add_found(part.found)

    def outcome(self, seconds: float) -> Outcome:
        """How the search has ended, if it ends now."""
        covered = self.covered
        return Outcome(
            proof=self.best if isinstance(self.goal, Lowest) else self.found,
            best=self.best,
            covered=RangeSet(covered),
            hashes=covered.total,
            seconds=seconds,
            stopped=not self.is_complete,
            shares=self._counted_shares() if self.shares else (),
            ended_early=self.found is not None,
        )

    def _counted_shares(self) -> tuple[int, ...]:
        """Those that are covered, up to the proof that ends the search, ascending."""
        needed, shares = self.needed, sorted(self.shares)
        counted: list[int] = []
        for part in self.covered:
            stop = min(part.stop, needed)
            counted += shares[bisect_left(shares, part.start) : bisect_left(shares, stop)]
        if needed in self.shares:
            counted.append(needed)
        return tuple(counted)
