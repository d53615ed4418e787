"""How long a hash of a puzzle takes, as far as that is known before a search."""

from __future__ import annotations

from nonsuch.work.hashes import FAST_SECONDS
from nonsuch.work.puzzle import Puzzle

COSTLY_SECONDS = 1e-4
"""A hash that takes this long is costly. A library computes it only once, and several threads
search from the start: scrypt and argon2id run without the interpreter lock."""

LONG_SUFFIX_BYTES = 512
"""With each such part of a suffix, a nonce counts once more (`weight_of`)."""

PREFIX_BYTES_A_NONCE = 256
"""Generated code hashes this many bytes of a prefix while `hashlib` tries a nonce."""


def weight_of(puzzle: Puzzle) -> int:
    """For how many nonces one of this puzzle counts, in steps that should take a certain time."""
    function = puzzle.function
    seconds = function.seconds + function.byte_seconds * len(puzzle.prefix)
    return round(seconds / FAST_SECONDS) + len(puzzle.suffix) // LONG_SUFFIX_BYTES


def is_costly(puzzle: Puzzle) -> bool:
    """Whether each hash may take long. A function of the program's own does not say how long."""
    return not isinstance(puzzle.hash, str) or puzzle.function.seconds >= COSTLY_SECONDS


def is_worth_midstate(puzzle: Puzzle, nonces: int) -> bool:
    """Whether generated code should hash the prefix for so few nonces.

    The library must hash it as well, to check a proof. Most keep its state for the next nonce.
    """
    return len(puzzle.prefix) <= nonces * PREFIX_BYTES_A_NONCE or puzzle.function.byte_seconds > 0


def scaled_nonces(puzzle: Puzzle, nonces: int) -> int:
    """As many nonces as take the time of `nonces` plain ones, while the speed is not known."""
    return max(1, nonces // weight_of(puzzle)) if isinstance(puzzle.hash, str) else 1
