"""SHA-3 (FIPS 202), and Ethereum's Keccak-256, which differs only in the first byte of its padding.

The word at `x` and `y` of the state has the index `x + 5 * y`.
"""

from __future__ import annotations

import functools
from collections.abc import Iterator, Sequence
from operator import xor

from nonsuch.search.trace.graph import Word, parity, repeat
from nonsuch.search.trace.hashes.algorithm import Algorithm, WordBlock

_ROUNDS = 24
STATE_WORDS = 25


def _round_constants() -> Iterator[int]:
    """Section 3.2.5: seven bits of a shift register for each round."""
    register = 1
    for _ in range(_ROUNDS):
        constant = 0
        for j in range(7):
            constant |= (register & 1) << 2**j - 1
            register = register << 1 ^ (register >> 7) * 0x171
        yield constant


def _rotation_counts() -> list[int]:
    """Section 3.2.2: how far each word is rotated."""
    counts, x, y = [0] * STATE_WORDS, 1, 0
    for t in range(STATE_WORDS - 1):
        counts[x + 5 * y] = (t + 1) * (t + 2) // 2 % 64
        x, y = y, (2 * x + 3 * y) % 5
    return counts


CONSTANTS, COUNTS = [*_round_constants()], _rotation_counts()


def sources(row: int) -> list[int]:
    """Section 3.2.3: the indices of the words that move into a row."""
    return [(y + 3 * row) % 5 + 5 * y for y in range(5)]


def absorbed(state: Sequence[Word], block: WordBlock) -> list[Word]:
    """The state that the permutation gets."""
    return [*map(xor, state, block.words), *state[len(block.words) :]]


def _rounds(state: Sequence[Word], constants: Sequence[Word]) -> list[Word]:
    """One round for each constant. Each row is finished before the next, to save registers."""
    a = [*state]
    for constant in constants:
        c = [parity(*a[x::5]) for x in range(5)]
        d = [(c[x - 1], c[x - 4].left(1)) for x in range(5)]
        new: list[Word] = []
        for row in range(5):
            b = [parity(*d[at % 5], a[at]).left(COUNTS[at]) for at in sources(row)]
            new += [b[x] ^ (~b[x - 4] & b[x - 3]) for x in range(5)]
        a = [new[0] ^ constant, *new[1:]]
    return a


def _compress(state: Sequence[Word], block: WordBlock) -> list[Word]:
    first, *middle, last = map(state[0].graph.word, CONSTANTS)
    return _rounds(repeat(_rounds, _rounds(absorbed(state, block), [first]), middle, 2), [last])


def _padding(first: int, algorithm: Algorithm, length: int) -> bytes:
    size = algorithm.block_size - length % algorithm.block_size
    return (first | 1 << 8 * size - 1).to_bytes(size, "little")


def _make_algorithm(name: str, size: int, first: int) -> Algorithm:
    padding, rate = functools.partial(_padding, first), 8 * STATE_WORDS - 2 * size
    return Algorithm(name, size, "little", (0,) * STATE_WORDS, _compress, padding, 64, rate)


KECCAK_FORMS = (
    *(_make_algorithm(f"sha3_{bits}", bits // 8, 0x06) for bits in (224, 256, 384, 512)),
    _make_algorithm("keccak256", 32, 0x01),
)
