"""The first tiny searches of a process, with a hash function's library alone.

To import the `Searcher` and its generators takes as long as 100,000 hashes, and a program may need
only a few hundred. So this file imports none of them. Its outcomes are those of a `Searcher`.
"""

from __future__ import annotations

import sys
import time

from nonsuch.search.candidates import make_evaluator
from nonsuch.search.findings import Findings, Outcome
from nonsuch.search.hash_cost import is_costly, weight_of
from nonsuch.work.goals import First, Goal, Shares
from nonsuch.work.puzzle import Puzzle

NONCES_MAX = 32_768
"""What a process searches here in all: some 30 ms, so a search needs no report and no halt."""

WORK_FACTOR = 4
"""A search begins only with room for this many times its expected work. One in 55 needs more."""

STEP_NONCES = 128
"""Nonces that are hashed together. Those behind a first proof are wasted."""

_nonces_left = NONCES_MAX


def has_searcher() -> bool:
    """Whether this process has imported it, and with it the generators."""
    return "nonsuch.search.searcher" in sys.modules


def tiny_outcome(puzzle: Puzzle, nonces: range, goal: Goal) -> Outcome | None:
    """The outcome of a whole search; None if a `Searcher` should do it, from its beginning."""
    global _nonces_left  # A race between threads only changes who searches.
    if has_searcher() or isinstance(goal, Shares) or is_costly(puzzle):
        return None
    until, weight = goal.target if isinstance(goal, First) else None, weight_of(puzzle)
    room = nonces[: max(0, _nonces_left) // weight]
    if room != nonces and (until is None or WORK_FACTOR * until.work > len(room)):
        return None
    findings = Findings(nonces.start, nonces.stop, goal)
    evaluate = make_evaluator(puzzle, None, until)
    began = time.perf_counter()
    for first in range(0, len(room), STEP_NONCES):
        step = room[first : first + STEP_NONCES]
        _nonces_left -= weight * len(step)
        best, _, is_end = evaluate(step, puzzle.digests(step))
        findings.add_best(best)
        findings.covered.add(step.start, best.nonce + 1 if is_end else step.stop)
        if is_end:
            findings.add_found(best)
            break
    return findings.outcome(time.perf_counter() - began) if findings.is_complete else None
