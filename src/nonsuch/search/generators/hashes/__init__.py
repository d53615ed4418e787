"""The hash functions that code is generated for, one file for each."""

from __future__ import annotations

from nonsuch.search.generators.hashes.algorithm import Algorithm
from nonsuch.search.generators.hashes.blake2s import BLAKE2S
from nonsuch.search.generators.hashes.md5 import MD5
from nonsuch.search.generators.hashes.sha1 import SHA1
from nonsuch.search.generators.hashes.sha256 import SHA256
from nonsuch.work.puzzle import Puzzle

ALGORITHMS = {each.name: each for each in (SHA256, SHA1, MD5, BLAKE2S)}

MESSAGE_BYTES_MAX = 2**31
"""Generated code counts the bytes of a message in one word."""


def algorithm_of(puzzle: Puzzle) -> Algorithm | None:
    """What generated code computes for this puzzle, twice for sha256d; None if it cannot."""
    if len(puzzle.prefix) + len(puzzle.suffix) > MESSAGE_BYTES_MAX:
        return None
    name = "sha256" if puzzle.hash == "sha256d" else puzzle.hash
    return ALGORITHMS.get(name) if isinstance(name, str) else None
