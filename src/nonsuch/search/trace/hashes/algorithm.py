"""What the generators need to know of a hash function that hashes a message block by block."""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Literal, NamedTuple

from nonsuch.search.trace.graph import WORD_BITS, WORD_SIZE, Word
from nonsuch.work.puzzle import BLOCK_SIZE

BLOCK_WORDS = BLOCK_SIZE // WORD_SIZE
"""The words of a block, in all functions but Keccak."""

STATE_SIZE_MAX = 200
"""The bytes of Keccak's state."""

State = tuple[int, ...]
"""The words between two blocks. After the last block they begin with the digest."""

ByteOrder = Literal["big", "little"]


class WordBlock(NamedTuple):
    """The words of a block, and where it stands in its message, which only some functions use."""

    words: Sequence[Word]
    hashed: Word
    """The bytes of the message up to the end of this block, without padding."""
    is_last: Word
    """All ones for the last block, and otherwise zero."""
    parts: Sequence[Sequence[Word]] = ()
    """Empty, or the uniform and the lanes' words, whose exclusive ors are `words`."""


class Halves(NamedTuple):
    """A compression in two steps, of which the first is the same for all nonces of a search.

    `schedule` gives the words that the rounds take from a block, and `rounds` the new state.
    """

    schedule: Callable[[Sequence[Word]], Iterable[Word]]
    rounds: Callable[[Sequence[Word], Sequence[Word]], list[Word]]


@dataclass(frozen=True, slots=True, eq=False)
class Algorithm:
    """A hash function: its `name`, the `size` of a digest, and the `order` of the bytes of a word.

    `compress` returns the state after one block of `block_size` bytes, in words of `bits` bits.
    `padding` returns what fills the last block of a message, from its length in bytes. A function
    with a message schedule has `halves`. If it `is_linear`, that schedule has only exclusive ors
    and rotations, so it can expand the `parts` of a block.
    """

    name: str
    size: int = field(repr=False)
    order: ByteOrder = field(repr=False)
    initial: State = field(repr=False)
    compress: Callable[[Sequence[Word], WordBlock], list[Word]] = field(repr=False)
    padding: Callable[[Algorithm, int], bytes] = field(repr=False)
    bits: int = field(default=WORD_BITS, repr=False)
    block_size: int = field(default=BLOCK_SIZE, repr=False)
    halves: Halves | None = field(default=None, repr=False)
    is_linear: bool = field(default=False, repr=False)
    longer: Algorithm | None = field(default=None, repr=False)

    def shortened(self, name: str, size: int, initial: Sequence[int]) -> Algorithm:
        """The same rounds from another state, with a shorter digest."""
        return replace(self, name=name, size=size, initial=tuple(initial), longer=self)

    @property
    def whole(self) -> Algorithm:
        """The function that this one is `shortened` from, or else itself. Both are equally fast."""
        return self.longer or self

    @property
    def word_size(self) -> int:
        """The bytes of a word."""
        return self.bits // 8

    @property
    def word_form(self) -> str:
        """What `struct` and `array` call a word."""
        return "I" if self.bits == WORD_BITS else "Q"

    @property
    def block_words(self) -> int:
        """The words of a block."""
        return self.block_size // self.word_size

    def pad(self, length: int) -> bytes:
        """The bytes that follow a message of `length` bytes."""
        return self.padding(self, length)

    def zero_words(self, length: int) -> int:
        """The words of zeros that end the only block of a message; 0 for less than a quarter."""
        padding = self.pad(length)
        is_short = length < self.block_size <= 4 * len(padding)
        return len(padding) // self.word_size if is_short and not any(padding) else 0

    def words_of(self, message: bytes) -> tuple[int, ...]:
        """A message of whole words as numbers."""
        form = ">" if self.order == "big" else "<"
        return struct.unpack(f"{form}{len(message) // self.word_size}{self.word_form}", message)

    def split(self, words: tuple[int, ...]) -> tuple[int, ...]:
        """These words in parts of 32 bits, as jobs and tables have them."""
        if self.bits == WORD_BITS:
            return words
        step = 1 if self.order == "big" else -1
        return tuple(part for word in words for part in divmod(word, 1 << WORD_BITS)[::step])

    def joined(self, parts: list[Word]) -> list[Word]:
        """The words that were `split` into these parts."""
        if self.bits == WORD_BITS:
            return parts
        highs, lows = (parts[::2], parts[1::2])[:: 1 if self.order == "big" else -1]
        return [high.left(WORD_BITS) ^ low for high, low in zip(highs, lows, strict=True)]

    def byte_offset(self, byte: int) -> int:
        """Where a byte of a message stands if each part of 32 bits has its highest byte first."""
        return byte if self.order == "big" else byte ^ WORD_SIZE - 1


def length_padding(algorithm: Algorithm, length: int) -> bytes:
    """A one bit, zeros, and the length in bits (FIPS 180-4, section 5.1; RFC 1321, 3.1)."""
    end = (8 * length).to_bytes(2 * algorithm.word_size, algorithm.order)
    return b"\x80" + bytes(-(length + 1 + len(end)) % algorithm.block_size) + end


def added(before: Sequence[Word], working: Sequence[Word]) -> list[Word]:
    """How most functions end a block: each working word is added to its word of the state."""
    return [old + new for old, new in zip(before, working, strict=True)]
