"""What the candidates of one step mean for a goal: which are shares, the best one, and the end.

With easy shares, a step has thousands of candidates. A `Proof` for each would take several times as
long as its hash, so whole lists are compared.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple, TypeVar

from nonsuch.work.hashes import SIZES
from nonsuch.work.puzzle import DIGEST_BITS, DIGEST_SIZE, Proof, Puzzle
from nonsuch.work.target import Target

Key = TypeVar("Key", bytes, int)


class Verdict(NamedTuple):
    """If `is_end`, then `best` ends the search, and the candidates behind it were left out."""

    best: Proof
    shares: Sequence[int]
    is_end: bool


Judge = Callable[[Sequence[int], Sequence[bytes]], Verdict]
"""Gets one or more ascending nonces, and the digests that a library has computed for them."""


def judge_of(puzzle: Puzzle, limit: Target | None, until: Target | None) -> Judge:
    """`limit` admits the shares, and `until` the proofs that end the search."""
    if _sorts_as_bytes(puzzle):
        return _judge(puzzle, lambda digests: digests, _bound(limit), _bound(until))
    return _judge(puzzle, puzzle.ranks, limit.value if limit else -1, until.value if until else -1)


def _sorts_as_bytes(puzzle: Puzzle) -> bool:
    """Two long digests of the program's own function may differ only behind the bits that count."""
    is_whole = puzzle.rank_bits == DIGEST_BITS and isinstance(puzzle.hash, str)
    return is_whole and puzzle.prefers_low and puzzle.order == "big"


def _bound(target: Target | None) -> bytes:
    """What a digest of any length must not exceed. Without a target, every digest exceeds it."""
    return target.value.to_bytes(DIGEST_SIZE).ljust(SIZES.stop, b"\xff") if target else b""


def _judge(
    puzzle: Puzzle, keys_of: Callable[[Sequence[bytes]], Sequence[Key]], limit: Key, until: Key
) -> Judge:
    def verdict(nonces: Sequence[int], digests: Sequence[bytes]) -> Verdict:
        keys = keys_of(digests)
        lowest = min(keys)
        if is_end := lowest <= until:
            place = next(place for place, key in enumerate(keys) if key <= until)
            nonces, keys = nonces[: place + 1], keys[: place + 1]
        else:
            place = keys.index(lowest)
        best = Proof(puzzle, nonces[place], digests[place])
        if max(keys) > limit:
            nonces = [nonce for nonce, key in zip(nonces, keys, strict=True) if key <= limit]
        return Verdict(best, nonces, is_end)

    return verdict
