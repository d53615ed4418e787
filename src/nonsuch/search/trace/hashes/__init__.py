"""The hash functions that code is generated for, one file for each family."""

from __future__ import annotations

from nonsuch.search.trace.hashes.algorithm import Algorithm
from nonsuch.search.trace.hashes.blake2 import BLAKE2B, BLAKE2S, of_size
from nonsuch.search.trace.hashes.keccak import KECCAK_FORMS
from nonsuch.search.trace.hashes.md5 import MD5
from nonsuch.search.trace.hashes.ripemd160 import RIPEMD160
from nonsuch.search.trace.hashes.sha1 import SHA1
from nonsuch.search.trace.hashes.sha256 import SHA224, SHA256
from nonsuch.search.trace.hashes.sha512 import SHA512_FORMS
from nonsuch.work.hashes import TWICE
from nonsuch.work.puzzle import Puzzle

PORTABLE = SHA256, SHA1, MD5, BLAKE2S
"""The functions that also browsers have code for."""

ALGORITHMS = {
    algorithm.name: algorithm
    for algorithm in (*PORTABLE, SHA224, *SHA512_FORMS, BLAKE2B, *KECCAK_FORMS, RIPEMD160)
}

DOUBLE = {name: ALGORITHMS[once] for name, once in TWICE.items()}
"""The functions that hash their digest again."""

MESSAGE_BYTES_MAX = 2**31
"""Generated code counts the bytes of a message in 32 bits."""


def algorithm_of(puzzle: Puzzle) -> Algorithm | None:
    """What generated code computes for this puzzle, twice if it is `DOUBLE`; None if it cannot."""
    fits = len(puzzle.prefix) + len(puzzle.suffix) <= MESSAGE_BYTES_MAX
    if not (fits and isinstance(puzzle.hash, str)):
        return None
    family, _, parameters = puzzle.hash.partition(":")
    whole = ALGORITHMS.get(family) or DOUBLE.get(family)
    return of_size(whole, puzzle.function.size) if whole and parameters else whole
