"""BLAKE2s and BLAKE2b (RFC 7693), with a digest of any size and no key."""

from __future__ import annotations

import functools
import itertools
from collections.abc import Sequence
from typing import NamedTuple

from nonsuch.search.trace.graph import Word, parity, repeat
from nonsuch.search.trace.hashes.algorithm import BLOCK_WORDS, Algorithm, State, WordBlock
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.search.trace.hashes.sha512 import SHA512

_SIGMA = (
    "0123456789abcdef ea489fd61c02b753 b8c052fdae367194 7931dcbe265a40f8 905724afe1bc683d"
    " 2c6a0b834d75fe19 c51fed4a0763928b db7ec13950f4862a 6fe9b308c2d714a5 a2847615fb9e3cd0"
)
"""For each round, the order of the message words, in hex."""

_COLUMNS = (0, 4, 8, 12), (1, 5, 9, 13), (2, 6, 10, 14), (3, 7, 11, 15)
_DIAGONALS = (0, 5, 10, 15), (1, 6, 11, 12), (2, 7, 8, 13), (3, 4, 9, 14)

_NO_KEY_NO_TREE = 0x01010000
"""The first word of the parameter block, without the size of the digest."""


class _Blake2(NamedTuple):
    iv: State
    rounds: int
    counts: tuple[tuple[int, int], ...]

    def compress(self, state: Sequence[Word], block: WordBlock) -> list[Word]:
        v = [*state, *map(block.hashed.graph.word, self.iv)]
        v[12] ^= block.hashed
        v[14] ^= block.is_last
        orders = itertools.islice(itertools.cycle(_SIGMA.split()), self.rounds)
        first, *middle, last = ([block.words[int(digit, 16)] for digit in row] for row in orders)
        v = repeat(self._round, self._round(v, first), [*itertools.chain(*middle)], BLOCK_WORDS)
        v = self._round(v, last)
        return [parity(*words) for words in zip(state, v[:8], v[8:], strict=True)]

    def _round(self, before: Sequence[Word], message: Sequence[Word]) -> list[Word]:
        v, words = [*before], iter(message)
        for a, b, c, d in (*_COLUMNS, *_DIAGONALS):
            for first, second in self.counts:
                v[a] = ((v[a] + next(words)).settled() + v[b]).settled()
                v[d] = (v[d] ^ v[a]).right(first)
                v[c] = (v[c] + v[d]).settled()
                v[b] = (v[b] ^ v[c]).right(second)
        return v


def _pad_zeros(algorithm: Algorithm, length: int) -> bytes:
    """A message with a nonce is never empty, which would need a whole block."""
    return bytes(-length % algorithm.block_size)


def _make_algorithm(name: str, sha: Algorithm, rounds: int, *counts: tuple[int, int]) -> Algorithm:
    """It has the sizes of `sha`, whose initial state is its IV."""
    initial = sha.initial[0] ^ _NO_KEY_NO_TREE ^ sha.size, *sha.initial[1:]
    compress = _Blake2(sha.initial, rounds, counts).compress
    sizes = sha.bits, sha.block_size
    return Algorithm(name, sha.size, "little", initial, compress, _pad_zeros, *sizes)


BLAKE2S = _make_algorithm("blake2s", SHA256, 10, (16, 12), (8, 7))
BLAKE2B = _make_algorithm("blake2b", SHA512, 12, (32, 24), (16, 63))


@functools.cache
def of_size(whole: Algorithm, size: int) -> Algorithm:
    """One of the two with a digest of fewer bytes."""
    first, *others = whole.initial
    return whole.shortened(f"{whole.name}:size={size}", size, [first ^ whole.size ^ size, *others])
