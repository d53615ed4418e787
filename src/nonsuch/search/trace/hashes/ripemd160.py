"""RIPEMD-160 (Dobbertin, Bosselaers and Preneel, 1996), which Bitcoin's addresses use.

Two *lines* of five rounds hash the same block, and only their results are mixed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from nonsuch.search.trace.graph import Word, parity
from nonsuch.search.trace.hashes.algorithm import (
    BLOCK_WORDS,
    Algorithm,
    WordBlock,
    length_padding,
)

_Function = Callable[[Word, Word, Word], Word]

_INITIAL_STATE = 0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476, 0xC3D2E1F0
_LEFT_CONSTANTS = [int(2**30 * number ** (1 / 2)) for number in (0, 2, 3, 5, 7)]
_RIGHT_CONSTANTS = [int(2**30 * number ** (1 / 3)) for number in (2, 3, 5, 7, 0)]
_FUNCTIONS: Sequence[_Function] = (
    lambda b, c, d: parity(d, c, b),
    lambda b, c, d: b.choose(c, d),
    lambda b, c, d: (b | ~c) ^ d,
    lambda b, c, d: d.choose(b, c),
    lambda b, c, d: b ^ (c | ~d),
)
"""Those of the left line's rounds. The right line takes them in reverse order."""

_PI = [(9 * step + 5) % BLOCK_WORDS for step in range(BLOCK_WORDS)]
"""The words that the first round of the right line reads."""

_RHO = 7, 4, 13, 1, 10, 6, 15, 3, 12, 0, 9, 5, 2, 14, 11, 8
"""If a step reads word `i`, the same step of the next round reads word `_RHO[i]`."""

_COUNTS = (
    (11, 14, 15, 12, 5, 8, 7, 9, 11, 13, 14, 15, 6, 7, 9, 8),
    (12, 13, 11, 15, 6, 9, 9, 7, 12, 15, 11, 13, 7, 8, 7, 7),
    (13, 15, 14, 11, 7, 7, 6, 8, 13, 14, 13, 12, 5, 5, 6, 9),
    (14, 11, 12, 14, 8, 6, 5, 5, 15, 12, 15, 14, 9, 9, 8, 6),
    (15, 12, 13, 13, 9, 5, 8, 6, 14, 11, 12, 11, 8, 6, 5, 5),
)
"""The rotation of a step, by its round and by the word that it reads."""


def _run_one_line(
    state: Sequence[Word],
    words: Sequence[Word],
    positions: Sequence[int],
    functions: Sequence[_Function],
    constants: Sequence[int],
) -> list[Word]:
    """The working words after all rounds, of which the first reads the words at `positions`."""
    a, b, c, d, e = state
    for function, constant, counts in zip(functions, constants, _COUNTS, strict=True):
        for position in positions:
            total = (a + words[position] + constant).settled() + function(b, c, d)
            a, b, c, d, e = e, (total.left(counts[position]) + e).settled(), b, c.left(10), d
        positions = [_RHO[position] for position in positions]
    return [a, b, c, d, e]


def _compress(state: Sequence[Word], block: WordBlock) -> list[Word]:
    """One line after the other: side by side, two vectors would not fit into AVX2's registers."""
    left = _run_one_line(state, block.words, range(BLOCK_WORDS), _FUNCTIONS, _LEFT_CONSTANTS)
    right = _run_one_line(state, block.words, _PI, _FUNCTIONS[::-1], _RIGHT_CONSTANTS)
    return [state[(i + 1) % 5] + left[(i + 2) % 5] + right[(i + 3) % 5] for i in range(5)]


RIPEMD160 = Algorithm("ripemd160", 20, "little", _INITIAL_STATE, _compress, length_padding)
