"""Shares rehashed by generated code: which of some nonces have the lowest and the highest rank.

A pool hashes every share that it is shown, 32 a result, and with `hashlib` that is the better part
of what a result costs. Here the nonces of a result go to one function
(`cpu/rehash_kernel.py`), which hashes eight nonces side by side and compares their ranks.

What it says is a hint: the best of a job is hashed by `hashlib` before the pool sends it, and so is
all that a miner says before the pool accuses it of a lie.
"""

from __future__ import annotations

import functools
from collections.abc import Sequence

from nonsuch.errors import KernelUnavailable
from nonsuch.search.cpu.rehash_kernel import ExtremesCode, PreparedPuzzle
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.support.basics.bounded_dict import BoundedDict
from nonsuch.work.puzzle import Puzzle
from nonsuch.work.shares import Extremes, Rehash, hashed_extremes

PREPARED_AFTER = 8
"""Results of one puzzle and width from which on it is prepared: that takes as long as a result."""

SUFFIX_BYTES_MAX = 400
"""`hashlib` hashes longer suffixes: their plans are large, and would save little time."""

PLANS_KEPT_MAX = 1024
"""Puzzles, with one width of nonces each, that are counted or prepared, 1 KB each: as many as a
pool has jobs, unless it has uncommonly many. Of those it then has in turn, `hashlib` hashes all."""


class GeneratedRehash:
    """Generated code for SHA-256 and all kinds of digits, called in one thread at a time.

    Code for other functions would have to be compiled while the pool's miners wait.

    Raises `KernelUnavailable` if this machine has no such code.
    """

    def __init__(self) -> None:
        self._code = ExtremesCode()
        self._plans = BoundedDict[tuple[Puzzle, int], PreparedPuzzle | int](PLANS_KEPT_MAX)
        self._last: PreparedPuzzle | None = None

    def __call__(self, puzzle: Puzzle, nonces: Sequence[int]) -> Extremes | None:
        """The extremes of these nonces, as `hashed_extremes` says them."""
        plan = self._last
        if (
            plan is None
            or plan.puzzle is not puzzle
            or not plan.start <= nonces[0] <= nonces[-1] < plan.stop
        ):
            plan = self._plan_if_worthwhile(puzzle, nonces)
            if plan is None:
                return hashed_extremes(puzzle, nonces)
            self._last = plan
        return self._code.extremes(plan, nonces)

    def _plan_if_worthwhile(self, puzzle: Puzzle, nonces: Sequence[int]) -> PreparedPuzzle | None:
        """How to hash these, if that can be done at once, and is worth it."""
        if len(puzzle.suffix) > SUFFIX_BYTES_MAX or self._code.serving(puzzle) is not SHA256:
            return None
        width = len(puzzle.nonce.encode(nonces[0]))
        key = puzzle, width
        plan = self._plans.get(key, 0)
        if isinstance(plan, int):
            plan = plan + 1 if plan < PREPARED_AFTER else self._code.prepared(puzzle, nonces[0])
        self._plans[key] = plan
        return None if isinstance(plan, int) or nonces[-1] >= plan.stop else plan


@functools.cache
def best_rehash() -> Rehash:
    """The fastest way to rehash shares here: generated code, or `hashlib` where it cannot be.

    The first call may compile, for half a second; the code is kept on disk. Raises `LocalError`
    for `NONSUCH_CPU_FEATURES` that make no sense.
    """
    try:
        return GeneratedRehash()
    except KernelUnavailable:
        return hashed_extremes
