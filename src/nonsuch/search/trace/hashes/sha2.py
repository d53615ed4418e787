"""What SHA-256 and SHA-512 have in common (FIPS 180-4, sections 6.2 and 6.4).

They differ in the width of a word, in the counts of their rotations, and in the number of rounds.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import islice
from math import isqrt

from nonsuch.search.trace.graph import Word, repeat
from nonsuch.search.trace.hashes.algorithm import (
    BLOCK_WORDS,
    Algorithm,
    Halves,
    State,
    WordBlock,
    added,
    length_padding,
)

_PRIMES = [n for n in range(2, 410) if all(n % d for d in range(2, isqrt(n) + 1))]
_STATE_WORDS = 8


def _cube_root(value: int) -> int:
    """The integer part of the cube root, by Newton's method from above."""
    guess = 1 << -(-value.bit_length() // 3)
    while (better := (2 * guess + value // guess**2) // 3) < guess:
        guess = better
    return guess


# Sections 4.2 and 5.3: the first 64 bits of the fractional parts of the roots of the first primes.
CUBE_ROOTS = tuple(_cube_root(prime << 192) % 2**64 for prime in _PRIMES)
SQUARE_ROOTS = tuple(isqrt(prime << 128) % 2**64 for prime in _PRIMES[:16])

Counts = tuple[int, int, int]


def _trace_one_ahead(words: Iterator[Word]) -> Iterator[Word]:
    """The same words, but each comes only after the next one has been traced."""
    waiting = [*islice(words, 1)]
    for word in words:
        yield waiting.pop()
        waiting.append(word)
    yield from waiting


@dataclass(frozen=True, slots=True, eq=False)
class Sha2:
    """One constant per round, and the counts of the four sigmas. A small one ends with a shift."""

    constants: Sequence[int]
    big_sigma0: Counts
    big_sigma1: Counts
    small_sigma0: Counts
    small_sigma1: Counts

    def sums(self, message: Sequence[Word], count: int | None = None) -> Iterator[Word]:
        """Each round's message word plus its constant. A word is traced when its round needs it."""
        constants = self.constants[:count]
        # Not settled: in the first rounds, the state may have more uniform terms for the sum.
        yield from (word + constant for word, constant in zip(message, constants, strict=False))
        yield from self._schedule_plus_k([*message], constants[BLOCK_WORDS:])

    def _schedule_plus_k(self, w: list[Word], constants: Iterable[Word | int]) -> Iterator[Word]:
        """Extends the schedule `w`. The versions of a header share these settled sums."""
        for constant in constants:
            low = w[-15].right(*self.small_sigma0[:2], shift=self.small_sigma0[2])
            high = w[-2].right(*self.small_sigma1[:2], shift=self.small_sigma1[2])
            w.append((low + w[-16] + w[-7] + high).settled())
            yield (w[-1] + constant).settled()

    def rounds(self, state: Sequence[Word], totals: Iterable[Word]) -> list[Word]:
        """The working words after one round for each of the `sums`."""
        # All values that a and e have had. The latest four are a, b, c, d and e, f, g, h.
        a_words, e_words = [*state[3::-1]], [*state[:3:-1]]
        # Ternary logic overwrites an operand. If the next round has already added g and c, then
        # choice and majority may overwrite them, which saves two copies of a register.
        ahead = _trace_one_ahead if state[0].graph.ternary else iter

        def first_halves() -> Iterator[Word]:
            # The uniform part goes in with the first varying term: h is ready before the rest.
            starts = ((h + total).settled() for h, total in zip(e_words, totals, strict=False))
            for d, start in zip(a_words, ahead(starts), strict=False):
                g, f, e = e_words[-3:]
                t1 = start + e.choose(f, g) + e.right(*self.big_sigma1)
                e_words.append((d + t1).settled())
                yield t1

        # In this order of the instructions, AVX2 is 3 % faster than with `a` first.
        for t1 in ahead(first_halves()):
            c, b, a = a_words[-3:]
            a_words.append((t1 + a.majority(b, c) + a.right(*self.big_sigma0)).settled())
        return [*a_words[:-5:-1], *e_words[:-5:-1]]

    def algorithm(self, name: str, initial: State, bits: int) -> Algorithm:
        """The function whose digest is the whole state."""
        size, halves = _STATE_WORDS * bits // 8, Halves(self.sums, self._all_rounds)
        return Algorithm(
            name, size, "big", initial, self._compress, length_padding, bits, 2 * size, halves
        )

    def _all_rounds(self, state: Sequence[Word], totals: Sequence[Word]) -> list[Word]:
        return added(state, repeat(self.rounds, state, totals, _STATE_WORDS))

    def _compress(self, state: Sequence[Word], block: WordBlock) -> list[Word]:
        varies = any(word.varying for word in block.words)
        if state[0].varying and not varies:
            # All lanes have the same schedule, so it stays outside the loop.
            return self._all_rounds(state, [*self.sums(block.words)])
        # If the lanes begin to differ in this block, many terms of the next 16 words are uniform.
        looped = 2 * BLOCK_WORDS if varies and not state[0].varying else BLOCK_WORDS
        words = [*self.rounds(state, self.sums(block.words, BLOCK_WORDS)), *block.words]
        words = self._later_rounds(words, self.constants[BLOCK_WORDS:looped])
        words = repeat(self._later_rounds, words, self.constants[looped:], BLOCK_WORDS)
        return added(state, words[:_STATE_WORDS])

    def _later_rounds(self, words: Sequence[Word], constants: Sequence[Word | int]) -> list[Word]:
        """`words` are the working words, and then the latest 16 of the schedule."""
        w = [*words[_STATE_WORDS:]]
        working = self.rounds(words[:_STATE_WORDS], self._schedule_plus_k(w, constants))
        return [*working, *w[-BLOCK_WORDS:]]
