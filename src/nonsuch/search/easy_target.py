"""The first proof of an easy target, found in the calling thread without a `Searcher`.

A `Searcher` prepares for threads, reports, a halt and the best miss, and takes as long for that as
some hundred hashes by `hashlib`. A caller that only waits for one proof needs none of this. Each
nonce has the same chance, so the target alone says whether the search is likely to be short. A
miner finds the shares before such a proof in the same way.
"""

from __future__ import annotations

from collections.abc import Iterator
from math import isqrt

from nonsuch.search.code_loader import general_code
from nonsuch.search.cpu.generic_kernel import GeneralCode
from nonsuch.search.hash_cost import is_costly, is_worth_midstate, weight_of
from nonsuch.search.machine import THREADS_MAX
from nonsuch.search.searcher import leading_word
from nonsuch.work.puzzle import Proof, Puzzle
from nonsuch.work.questions import Question
from nonsuch.work.target import Target

WORK_MAX = 2**16
"""Up to this expected work, one thread is done before others would help.

The general code has four fifths of a kernel's rate, so it is not worth setting one up.
"""

LIBRARY_WORK_MAX = 2**9
"""Up to this, `hashlib` is done before a `Searcher`, which may have faster code, is ready."""

LIBRARY_CALL_NONCES = 8
"""What `hashlib` hashes in the time that Python needs to begin a step."""

WORK_FACTOR = 8
"""A search gives up after this many times its expected work. One in 3,000 needs more."""


def easy_proofs(question: Question, threads: int | None) -> list[Proof] | None:
    """The first proof, or none if the range has none. None if a `Searcher` should search it all.

    A `Searcher` also raises the error for an invalid number of `threads`.
    """
    _, puzzle, target, nonces = question
    is_valid = threads is None or (type(threads) is int and 1 <= threads <= THREADS_MAX)
    if target is None or not is_valid:
        return None
    if not nonces:
        return []
    expected = target.work
    start, stop = nonces.start, min(nonces.stop, nonces.start + WORK_FACTOR * expected)
    if hits := easy_hits(puzzle, target, target, start, stop):
        proof = next(hits, None)
    elif expected * weight_of(puzzle) <= LIBRARY_WORK_MAX and not is_costly(puzzle):
        proof = _search_with_hashlib(puzzle, target, range(start, stop))
        if is_worth_midstate(puzzle, expected) and (algorithm := GeneralCode.serving(puzzle)):
            end = stop if proof is None else proof.nonce + 1
            general_code.missed(algorithm, weight_of(puzzle) * (end - start), 0)
    else:
        return None
    if proof is None:
        return [] if stop == nonces.stop else None
    return [proof]


def easy_hits(
    puzzle: Puzzle, until: Target, target: Target, start: int, stop: int
) -> Iterator[Proof] | None:
    """The proofs of `target`, for a caller that stops at one of `until`; searched on demand.

    None if that may take long, or if no generated code is in memory.
    """
    expected, weight = until.work, weight_of(puzzle)
    algorithm = GeneralCode.serving(puzzle) if is_worth_midstate(puzzle, expected) else None
    work, code = expected * weight, algorithm and general_code.get(algorithm)
    if not code or work > WORK_MAX or (stop - start) * weight > WORK_FACTOR * WORK_MAX:
        return None
    return _search_general_code(code, puzzle, target, start, stop)


def _search_general_code(
    code: GeneralCode, puzzle: Puzzle, target: Target, start: int, stop: int
) -> Iterator[Proof]:
    plans, limit = code.plans(puzzle), leading_word(puzzle, target.value)
    while nonces := code.candidates(plans, start, stop, limit, 1):
        digest = puzzle.digest(nonce := nonces[0])
        if target.admits(puzzle.rank(digest)):
            yield Proof(puzzle, nonce, digest)
        start = nonce + 1


def _search_with_hashlib(puzzle: Puzzle, target: Target, nonces: range) -> Proof | None:
    # With this square root, the hashes behind the proof take as long as to begin the steps.
    count = isqrt(2 * LIBRARY_CALL_NONCES * target.work)
    while step := nonces[:count]:
        digests = puzzle.digests(step)
        ranks = puzzle.ranks(digests)
        if target.admits(min(ranks)):
            index = [*map(target.admits, ranks)].index(True)
            return Proof(puzzle, step[index], digests[index])
        nonces = nonces[count:]
    return None
