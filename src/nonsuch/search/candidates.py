"""What the candidates of one step mean for a goal: which are shares, the best one, and the end.

With easy shares, a step has thousands of candidates. A `Proof` for each would take several times as
long as its hash, so whole lists are compared.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from nonsuch.work.hashes import SIZES
from nonsuch.work.puzzle import DIGEST_BITS, DIGEST_SIZE, Proof, Puzzle
from nonsuch.work.target import Target


class StepResult(NamedTuple):
    """If `is_end`, then `best` ends the search, and the candidates behind it were left out."""

    best: Proof
    shares: Sequence[int]
    is_end: bool


Evaluator = Callable[[Sequence[int], Sequence[bytes]], StepResult]
"""Gets one or more ascending nonces, and the digests that a library has computed for them."""


def make_evaluator(puzzle: Puzzle, limit: Target | None, until: Target | None) -> Evaluator:
    """`limit` admits the shares, and `until` the proofs that end the search."""
    if _sorts_as_bytes(puzzle):
        bounds = _target_as_bytes(limit), _target_as_bytes(until)
        return _make_step_evaluator(puzzle, lambda digests: digests, *bounds)
    ranks = limit.value if limit else -1, until.value if until else -1
    return _make_step_evaluator(puzzle, puzzle.ranks, *ranks)


def _sorts_as_bytes(puzzle: Puzzle) -> bool:
    """Two long digests of the program's own function may differ only behind the bits that count."""
    is_whole = puzzle.rank_bits == DIGEST_BITS and isinstance(puzzle.hash, str)
    return is_whole and puzzle.prefers_low and puzzle.order == "big"


def _target_as_bytes(target: Target | None) -> bytes:
    """What a digest of any length must not exceed. Without a target, every digest exceeds it."""
    return target.value.to_bytes(DIGEST_SIZE).ljust(SIZES.stop, b"\xff") if target else b""


def _make_step_evaluator[Key: (bytes, int)](
    puzzle: Puzzle, keys_of: Callable[[Sequence[bytes]], Sequence[Key]], limit: Key, until: Key
) -> Evaluator:
    def evaluate(nonces: Sequence[int], digests: Sequence[bytes]) -> StepResult:
        keys = keys_of(digests)
        lowest = min(keys)
        if is_end := lowest <= until:
            index = next(index for index, key in enumerate(keys) if key <= until)
            nonces, keys = nonces[: index + 1], keys[: index + 1]
        else:
            index = keys.index(lowest)
        best = Proof(puzzle, nonces[index], digests[index])
        if max(keys) > limit:
            nonces = [nonce for nonce, key in zip(nonces, keys, strict=True) if key <= limit]
        return StepResult(best, nonces, is_end)

    return evaluate
