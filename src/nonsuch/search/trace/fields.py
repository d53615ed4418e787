"""Where a nonce's digits fall in the words that a hash function reads.

A nonce moves through three loops, from the inside out:

    lane   the low digits, taken from a table that the kernel adds to the message: 2,000 nonces
    row    the digits above them, taken from a second table once a row: 5,000 rows
    chunk  everything above: ten million nonces, for which Python lays out the message anew

Writing a nonce in parts works because positional digits add without carries, byte by byte:

    encode(n) = encode(chunk start)
              + digits of (row start - chunk start)
              + digits of (n - row start)

as long as no digit position overflows. A row is 2,000 nonces, not 1,000 or 10,000, for three
reasons that pull apart: 2,000 divides by 8 and 16 lanes without a rest; the work done once a row is
then below a percent; and its table is 8 KB a word, so that it lies in every first-level cache
*with* the kernel's own spilled registers. (10,000 entries are 40 KB, the size of the whole cache:
measured rates then depend on where the tables happen to lie.) The position of the thousands is
shared: a lane adds 0 or 1 to it, a row 0, 2, 4, 6 or 8. Binary nonces do the same with rows of
2,048.

Other digits cannot share a position: in hex, "a" does not follow "9". Their rows have whole
positions, so 4,096 nonces in hex, and 3,844 with an alphabet of 62 characters. A table has the
difference between a character and the zero digit, modulo 2**32, so the characters may come in any
order. For the same reason, each position may have characters of its own, as in a `Mask`.

A `Field` is one width of nonce in one puzzle: decimal nonces of nine digits, or the four bytes of a
header. Its `layout` is all that code generation depends on; two fields with equal layouts share
compiled code, whatever their messages say.
"""

from __future__ import annotations

import ctypes
import functools
import itertools
import struct
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from operator import sub, xor
from typing import NamedTuple

from nonsuch.errors import KernelUnavailable
from nonsuch.search.trace.graph import WORD_BITS, WORD_MASK, WORD_SIZE
from nonsuch.search.trace.hashes import DOUBLE, algorithm_of
from nonsuch.search.trace.hashes.algorithm import Algorithm, State
from nonsuch.search.trace.layouts import Layout
from nonsuch.search.trace.midstates import midstate
from nonsuch.search.trace.word_tables import (
    DERIVED_GROUP,
    Tail,
    Words,
    aligned_words,
    derived_table,
    tail_of,
)
from nonsuch.work.nonce import Decimal, Digits, Raw, digits_of, text_count
from nonsuch.work.puzzle import DIGEST_BITS, Puzzle, rank_table

SUFFIX_BYTES_MAX = 2**22
"""A kernel reads a table that is up to five times as large as the suffix (`Tail`)."""

SLOW_SUFFIX_BYTES = 1024
"""With a longer suffix, even the nonces of four decimal digits or of two bytes get a kernel."""

SCAN_BLOCKS_MAX = 2**17
"""Blocks that a kernel may hash without a look at the halt flag: 2 to 20 ms."""

ROW_NONCES_MIN = 2**9
"""With shorter rows, the work of each row and its last, partial batch cost too much time."""

CHUNK_NONCES_WANTED = 2**22
CHUNK_ROWS_MAX = 2**15
"""A chunk should take 10 ms or more, with a table of rows of half a megabyte at most."""

LANE_DIGITS_MAX = 9
TABLE_WORDS = 3
"""With two characters, a lane has 9 digits, which touch three words. Most touch one or two."""

ROW_DIGITS_MAX = 13
ROW_WORDS = 4
"""The same for a row, which has 13 digits then."""

TABLES_KEPT_MAX = 64
"""Tables of lanes, and of rows. Most have some 10 KB, and the largest half a megabyte."""

BATCH_MAX = 64
"""The widest batch of any back end: tables are longer by it, as the last batch may overhang."""

_NO_WORDS = (ctypes.c_uint32 * 0)()


def offset_of(puzzle: Puzzle) -> int:
    """What is added to the first 32 bits of a hash: this subtracts those of the origin."""
    return -(puzzle.origin >> DIGEST_BITS - WORD_BITS) & WORD_MASK


def word_of(puzzle: Puzzle, digest: bytes) -> int:
    """The *leading word* of a digest, which generated code compares with a limit.

    It is the first 32 bits of the rank, or one more: the code does not compute the other bits, from
    whose subtraction a borrow may come.
    """
    digest = digest.translate(rank_table(puzzle))
    first = int.from_bytes(digest, puzzle.rank_order) >> 8 * len(digest) - WORD_BITS
    return first + offset_of(puzzle) & WORD_MASK


@dataclass(frozen=True, slots=True)
class Radix:
    """How one kind of digit is spread over lanes, rows and chunks."""

    classes: tuple[bytes, ...]
    """The characters of each position that lanes or rows touch, the lowest position first."""
    row: int
    """Nonces a row."""
    chunk: int
    """Nonces a chunk."""
    lane_digits: int
    """Digit positions that lanes touch: the lowest ones."""
    row_digits: tuple[int, int]
    """Digit positions that rows touch, first and past the last; the lanes may share the first."""

    @property
    def base(self) -> int:
        """How many digits the lowest position has."""
        return len(self.classes[0])

    def column(self, position: int, step: int, entries: int) -> bytes:
        """The characters at `position`, 0 being the lowest, of the numbers 0, `step`, 2 `step` …"""
        unit = text_count(self.classes[:position])
        used, repeats = self.classes[position][:: max(1, step // unit)], max(1, unit // step)
        period = b"".join(bytes([char]) * repeats for char in used)
        return (period * -(-entries // len(period)))[:entries]


DECIMAL = Radix(Decimal().digits.classes[:7], 2_000, 10**7, lane_digits=4, row_digits=(3, 7))
BINARY = Radix(Raw(3, "big").digits.classes, 2_048, 2**24, lane_digits=2, row_digits=(1, 3))

LONG_ROW_NONCES = 4_096
"""The table of derived words of a longer row does not fit into a second-level cache."""


def require_digits(puzzle: Puzzle) -> Digits:
    """How a puzzle writes its nonces. Raises `KernelUnavailable` unless they have digits."""
    if (digits := digits_of(puzzle.nonce)) is None:
        raise KernelUnavailable(f"no code is generated for a {type(puzzle.nonce).__name__} nonce")
    return digits


def radix_of(puzzle: Puzzle) -> Radix:
    """The digits that a puzzle with a positional nonce counts with."""
    return _radix_of_classes(require_digits(puzzle).classes)


@functools.lru_cache(TABLES_KEPT_MAX)
def _radix_of_classes(own: tuple[bytes, ...]) -> Radix:
    for radix in (DECIMAL, BINARY):
        if {*radix.classes} == {*own}:
            return radix
    # A narrow nonce may have fewer positions than a chunk.
    classes = own + (max(own, key=len),) * (LANE_DIGITS_MAX + ROW_DIGITS_MAX + 1)
    lanes = width = next(n for n in itertools.count() if text_count(classes[:n]) >= ROW_NONCES_MIN)
    while (
        text_count(classes[:width]) < CHUNK_NONCES_WANTED
        and text_count(classes[lanes : width + 1]) <= CHUNK_ROWS_MAX
        and width - lanes < ROW_DIGITS_MAX
    ):
        width += 1
    row, chunk = text_count(classes[:lanes]), text_count(classes[:width])
    return Radix(classes[:width], row, chunk, lanes, (lanes, width))


class PaddedEnd(NamedTuple):
    """The padded `blocks` of a message of `length` bytes, without its first `before` bytes."""

    before: int
    blocks: bytes
    length: int


def padded_end(algorithm: Algorithm, puzzle: Puzzle, digits: bytes) -> PaddedEnd:
    """The preimage after the prefix's whole blocks, with these digits for its nonce."""
    whole = len(puzzle.prefix) - len(puzzle.prefix) % algorithm.block_size
    message = puzzle.prefix[whole:] + digits + puzzle.suffix
    length = whole + len(message)
    return PaddedEnd(whole, message + algorithm.pad(length), length)


Midstate = Callable[[bytes, State, int], State]
Difference = Callable[[int, int], int]


def _digit_deltas(
    radix: Radix,
    step: int,
    entries: int,
    positions: range,
    offsets: tuple[int, ...],
    minus: Difference,
) -> list[list[int]]:
    """Column w, entry i is word w with the digits of `step * i`, minus that with the digits of 0.

    `offsets[k]` is the byte where the digit `positions[k]` stands, counted from the highest byte of
    the first column.
    """
    texts = [bytearray(WORD_SIZE * entries) for _ in range(max(offsets) // WORD_SIZE + 1)]
    for position, offset in zip(positions, offsets, strict=True):
        word, byte = divmod(offset, WORD_SIZE)
        texts[word][byte::WORD_SIZE] = radix.column(position, step, entries)
    columns = (struct.unpack(f">{entries}I", text) for text in texts)
    return [[minus(word, column[0]) & WORD_MASK for word in column] for column in columns]


@functools.lru_cache(TABLES_KEPT_MAX)
def _lane_table(radix: Radix, offsets: tuple[int, ...], minus: Difference) -> tuple[Words, ...]:
    entries = radix.row + -radix.row % DERIVED_GROUP + BATCH_MAX
    tables = []
    for column in _digit_deltas(radix, 1, entries, range(radix.lane_digits), offsets, minus):
        tables.append(aligned_words(entries))
        tables[-1][:] = [*column]
    return tuple(tables)


@functools.lru_cache(TABLES_KEPT_MAX)
def _row_table(radix: Radix, rows: int, positions: range, offsets: tuple[int, ...]) -> Words:
    """The columns side by side, `ROW_WORDS` of them, missing ones zero."""
    words = aligned_words(ROW_WORDS * rows)
    for index, column in enumerate(_digit_deltas(radix, radix.row, rows, positions, offsets, sub)):
        words[index::ROW_WORDS] = [*column]
    return words


def width_at(puzzle: Puzzle, nonce: int) -> tuple[int, int]:
    """The width of this nonce's encoding, or 0 without digits, and the first longer nonce."""
    if (digits := digits_of(puzzle.nonce)) is None:
        return 0, puzzle.nonce.count
    width = digits.width_of(nonce)
    return width, digits.nonces(width).stop


@dataclass(frozen=True)
class Field:
    """The nonces of one width (digits or bytes) in one puzzle.

    Raises `KernelUnavailable`, with the reason, where no kernel can be generated.
    """

    puzzle: Puzzle
    width: int

    def __post_init__(self) -> None:
        if algorithm_of(self.puzzle) is None:
            raise KernelUnavailable(f"no code is generated for {self.puzzle.function.name}")
        if (size := len(self.puzzle.suffix)) > SUFFIX_BYTES_MAX:
            raise KernelUnavailable(
                f"there are {size:,} bytes after the nonce, and generated code takes at most"
                f" {SUFFIX_BYTES_MAX:,}"
            )
        radix = self.radix
        if self.width <= (radix.row_digits[0] if size > SLOW_SUFFIX_BYTES else radix.lane_digits):
            raise KernelUnavailable(f"nonces {self.width} wide are too few to be worth a kernel")
        if radix.lane_digits > LANE_DIGITS_MAX:
            raise KernelUnavailable(
                f"the last {LANE_DIGITS_MAX} characters of the nonce make fewer than"
                f" {ROW_NONCES_MIN} texts"
            )

    def of(self, version: Puzzle) -> Field:
        """The same nonces in another version of the puzzle."""
        return self if version == self.puzzle else Field(version, self.width)

    @cached_property
    def algorithm(self) -> Algorithm:
        """What the code computes."""
        algorithm = algorithm_of(self.puzzle)
        assert algorithm is not None, "there is no field without one"
        return algorithm

    @cached_property
    def digits(self) -> Digits:
        """How its nonces are written."""
        return require_digits(self.puzzle)

    @cached_property
    def zero(self) -> int:
        """The nonce from which its rows and chunks are counted."""
        return self.digits.zero(self.width)

    def row_of(self, nonce: int) -> int:
        """Where the row of this nonce begins."""
        return nonce - (nonce - self.zero) % self.radix.row

    def chunk_of(self, nonce: int) -> int:
        """Where the chunk of this nonce begins."""
        return nonce - (nonce - self.zero) % self.chunk

    @cached_property
    def radix(self) -> Radix:
        """How its digits are spread over lanes, rows and chunks."""
        return _radix_of_classes(self.digits.classes)

    @cached_property
    def chunk(self) -> int:
        """Nonces a chunk: less than the radix's where the field is narrow."""
        return text_count(self.radix.classes[: self.width])

    @cached_property
    def layout(self) -> Layout:
        """The key under which code for this field is compiled."""
        lane_bytes = self._digit_offsets(range(self.radix.lane_digits))
        words = {offset // WORD_SIZE - self._nonce_block_word for offset in lane_bytes}
        puzzle, end = self.puzzle, padded_end(self.algorithm, self.puzzle, bytes(self.width))
        last_word = puzzle.rank_order == "little"
        return Layout(
            algorithm=self.algorithm,
            has_parts=self.algorithm.is_linear,
            has_long_parts=self.algorithm.is_linear and self.radix.row > LONG_ROW_NONCES,
            blocks=(len(end.blocks) - self._nonce_block_start) // self.algorithm.block_size,
            vary=tuple(sorted(words)),
            double=puzzle.hash in DOUBLE,
            last_word=last_word,
            last_offset=last_word and (puzzle.backwards or offset_of(puzzle) != 0),
            backwards=puzzle.backwards,
            highest=puzzle.highest,
            zero_words=self.algorithm.zero_words(end.length - end.before - self._nonce_block_start),
        )

    @cached_property
    def scan_nonces_max(self) -> int:
        """A kernel halts only between rows. So of a longer row, one call gets this many nonces."""
        return SCAN_BLOCKS_MAX // self.layout.blocks

    @cached_property
    def lane_table(self) -> tuple[Words, ...]:
        """For each word of `layout.vary`, what each lane of a row adds to it. Shared, read-only."""
        return self._lane_delta_tables(sub)

    def kernel_tables(self, *, ternary: bool) -> tuple[Words, ...]:
        """For a processor's code: the tables of the rows, of derived words, and of the lanes.

        The second has a column for each node that the code reads instead of computing it
        (`of_lanes`). If there are such nodes, the lanes' tables have the bits that a lane flips.
        """
        if not self.layout.reads_table(ternary=ternary):
            return self.row_table, _NO_WORDS, *self.lane_table
        lanes = self._lane_delta_tables(xor)
        return self.row_table, derived_table(self.layout, tuple(map(bytes, lanes))), *lanes

    def _lane_delta_tables(self, minus: Difference) -> tuple[Words, ...]:
        return _lane_table(self.radix, self._relative_offsets(range(self.radix.lane_digits)), minus)

    @cached_property
    def row_table(self) -> Words:
        """`ROW_WORDS` words for each row of a chunk, to be added from word `row_word` on."""
        rows, positions = self.chunk // self.radix.row, self._row_digits
        return _row_table(self.radix, rows, positions, self._relative_offsets(positions))

    @property
    def row_word(self) -> int:
        """The first message word that rows change."""
        return min(self._digit_offsets(self._row_digits)) // WORD_SIZE - self._nonce_block_word

    @property
    def digit_bytes(self) -> tuple[int, ...]:
        """The bytes (`Algorithm.byte_offset`) that lanes and rows change, lowest digit first."""
        start = self._nonce_block_start
        return tuple(offset - start for offset in self._digit_offsets(range(self._row_digits.stop)))

    def chunk_state(
        self,
        start: int,
        after_prefix: State,
        tail_blocks: int = 0,
        compress: Midstate | None = None,
    ) -> tuple[State, tuple[int, ...]]:
        """The midstate, and the message words and length, of the chunk that begins at `start`.

        `after_prefix` is the state after the prefix's whole blocks. The message ends before its
        `tail_blocks`. All words are `split`. `compress` may be faster code for `midstate`.
        """
        algorithm, (before, blocks, length) = self.algorithm, self._padded_last_blocks(start)
        body, tail = self._nonce_block_start, len(blocks) - tail_blocks * algorithm.block_size
        compress = compress or functools.partial(midstate, algorithm)
        state = compress(blocks[:body], after_prefix, before) if body else after_prefix
        words = algorithm.split(algorithm.words_of(blocks[body:tail]))
        return algorithm.split(state), (*words, min(length, before + tail))

    def chunk_change(self, start: int) -> tuple[int, int] | None:
        """A word of `chunk_state`'s message, and what this chunk adds to that of the chunk before.

        None if more than one digit has changed, or the midstate. The message must have no tail.
        """
        characters, offset = self._lowest_chunk_digit
        digit = (start - self.zero) // self.chunk % len(characters)
        if not digit or offset < 0:
            return None
        word, byte = divmod(offset, WORD_SIZE)
        return word, characters[digit] - characters[digit - 1] << 8 * (WORD_SIZE - 1 - byte)

    @cached_property
    def _lowest_chunk_digit(self) -> tuple[bytes, int]:
        """The characters and the byte of the lowest digit in which two chunks differ."""
        digit_index = len(self.radix.classes)
        (offset,) = self._digit_offsets(range(digit_index, digit_index + 1))
        return self.digits.classes[digit_index], offset - self._nonce_block_start

    def chunk_tail(self, start: int, tail_blocks: int) -> Tail:
        """The table for the blocks that `chunk_state` leaves out: one or more."""
        before, blocks, length = self._padded_last_blocks(start)
        tail = len(blocks) - tail_blocks * self.algorithm.block_size
        return tail_of(self.algorithm, before + tail, blocks[tail:], length)

    def _padded_last_blocks(self, nonce: int) -> PaddedEnd:
        digits = self.digits.written(nonce - self.zero, self.width)
        return padded_end(self.algorithm, self.puzzle, digits)

    # Offsets are counted from the end of the prefix's whole blocks, however long it is. There are
    # blocks that only the high digits of a chunk reach, and from `_nonce_block_start` on the
    # blocks that the kernel hashes.

    @cached_property
    def _nonce_block_start(self) -> int:
        first = min(self._digit_offsets(range(self._row_digits.stop)))
        return first - first % self.algorithm.block_size

    @property
    def _nonce_block_word(self) -> int:
        return self._nonce_block_start // WORD_SIZE

    @property
    def _row_digits(self) -> range:
        first, stop = self.radix.row_digits
        return range(first, min(stop, self.width))

    def _digit_offsets(self, positions: range) -> tuple[int, ...]:
        """Where the digits of these positions stand, in bytes, the highest of each word first."""
        start = len(self.puzzle.prefix) % self.algorithm.block_size
        if self.digits.is_little:
            return tuple(self.algorithm.byte_offset(start + position) for position in positions)
        last = start + self.width - 1
        return tuple(self.algorithm.byte_offset(last - position) for position in positions)

    def _relative_offsets(self, positions: range) -> tuple[int, ...]:
        """The same bytes, counted from the first word that any of them touches."""
        offsets = self._digit_offsets(positions)
        base = min(offsets) // WORD_SIZE * WORD_SIZE
        return tuple(offset - base for offset in offsets)
