"""MD5 (RFC 1321)."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import sin

from nonsuch.search.trace.graph import Word, parity
from nonsuch.search.trace.hashes.algorithm import (
    Algorithm,
    Halves,
    WordBlock,
    added,
    length_padding,
)

_INITIAL_STATE = 0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476
_CONSTANTS = [int(2**32 * abs(sin(t + 1))) for t in range(64)]
_COUNTS = (7, 12, 17, 22), (5, 9, 14, 20), (4, 11, 16, 23), (6, 10, 15, 21)
_FUNCTIONS: Sequence[Callable[[Word, Word, Word], Word]] = (
    lambda b, c, d: b.choose(c, d),
    lambda b, c, d: d.choose(b, c),
    lambda b, c, d: parity(d, b, c),
    lambda b, c, d: c ^ (b | ~d),
)


def _words_plus_k(words: Sequence[Word]) -> list[Word]:
    indices = ((t, 5 * t + 1, 3 * t + 5, 7 * t)[t // 16] % 16 for t in range(64))
    return [words[index] + constant for index, constant in zip(indices, _CONSTANTS, strict=True)]


def _rounds(state: Sequence[Word], sums: Sequence[Word]) -> list[Word]:
    a, b, c, d = state
    for t, word in enumerate(sums):
        total = (a + word).settled() + _FUNCTIONS[t // 16](b, c, d)
        a, b, c, d = d, (b + total.left(_COUNTS[t // 16][t % 4])).settled(), b, c
    return added(state, [a, b, c, d])


def _compress(state: Sequence[Word], block: WordBlock) -> list[Word]:
    return _rounds(state, _words_plus_k(block.words))


_HALVES = Halves(_words_plus_k, _rounds)
MD5 = Algorithm("md5", 16, "little", _INITIAL_STATE, _compress, length_padding, halves=_HALVES)
