"""SHA-1 (FIPS 180-4, section 6.1), the function of Hashcash."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from math import isqrt

from nonsuch.search.trace.graph import Word, parity
from nonsuch.search.trace.hashes.algorithm import (
    BLOCK_WORDS,
    Algorithm,
    Halves,
    WordBlock,
    added,
    length_padding,
)

_INITIAL_STATE = 0x67452301, 0xEFCDAB89, 0x98BADCFE, 0x10325476, 0xC3D2E1F0
_CONSTANTS = [isqrt(number << 60) for number in (2, 3, 5, 10)]
_FUNCTIONS = Word.choose, parity, Word.majority, parity


def _expand_message(words: Sequence[Word]) -> Iterator[Word]:
    w = list(words)
    for t in range(80):
        if t >= BLOCK_WORDS:
            w.append(parity(w[t - 16], w[t - 14], w[t - 8], w[t - 3]).left(1))
        yield w[t]


def _schedule_plus_k(*parts: Sequence[Word]) -> Iterator[Word]:
    for t, words in enumerate(zip(*map(_expand_message, parts), strict=True)):
        yield parity(*words) + _CONSTANTS[t // 20]


def _rounds(state: Sequence[Word], sums: Iterable[Word]) -> list[Word]:
    a, b, c, d, e = state
    for t, word in enumerate(sums):
        ready = (e + word).settled() + _FUNCTIONS[t // 20](b, c, d)
        a, b, c, d, e = (ready + a.left(5)).settled(), a, b.left(30), c, d
    return added(state, [a, b, c, d, e])


def _compress(state: Sequence[Word], block: WordBlock) -> list[Word]:
    return _rounds(state, _schedule_plus_k(*block.parts or [block.words]))


_HALVES = Halves(_schedule_plus_k, _rounds)
SHA1 = Algorithm(
    "sha1", 20, "big", _INITIAL_STATE, _compress, length_padding, halves=_HALVES, is_linear=True
)
