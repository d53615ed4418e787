"""A *plan* gives compiled code the layout of a message, so that one module serves all puzzles.

Here are the record, what fills it, and the code that hashes its nonces side by side.
`generic_kernel.py` and `rehash_kernel.py` make functions of that.

An easy puzzle is solved in the time of a few lines of Python. So a plan is only some joined bytes,
and the compiled code makes words and vectors of them, on its own stack.
"""

from __future__ import annotations

import functools
import struct
from array import array
from bisect import bisect_right
from collections.abc import Iterator
from contextlib import contextmanager

from nonsuch.search.llvm.llvm_text import Code, Value
from nonsuch.search.llvm.vector_ir import Names, Vectors
from nonsuch.search.trace import fields
from nonsuch.search.trace.graph import Kind, Word
from nonsuch.search.trace.hashes import DOUBLE
from nonsuch.search.trace.hashes.algorithm import Algorithm, State
from nonsuch.search.trace.layouts import digits_exchanged
from nonsuch.work.nonce import ENCODINGS_KEPT_MAX, WIDTH_MAX, text_count
from nonsuch.work.puzzle import Puzzle

VECTOR_BITS = 256
"""If the processor's vectors are shorter, LLVM takes two."""

WIDE_VECTOR_BITS = 512
"""Those of AVX-512."""

LANES_MAX = 16

ANY_BASE = 0
"""Each position has the base that the table names for it."""

COLUMNS_SIZE_MAX = 2**17
"""Bytes of the columns of one `digit_table`: a binary nonce needs this many."""

_WIDTH_FIELDS = "digits", "zero", "length", "padded"
_RANK_FIELDS = "little", "backwards", "highest"
_PUZZLE_FIELDS = "before", "digit_first", "is_little", "offset", "double", *_RANK_FIELDS
_FIELDS = _WIDTH_FIELDS + _PUZZLE_FIELDS
"""A plan has these numbers of 64 bits, the midstate, and the padded blocks from `before` on.

`length` and `padded` are the bytes of the whole message, without and with its padding. The nonce
has `digits` zero bytes from `digit_first` on. The `_RANK_FIELDS` are -1 or 0.
"""

_pack_width = struct.Struct(f"<{len(_WIDTH_FIELDS)}Q").pack
_pack_puzzle = struct.Struct(f"<{len(_PUZZLE_FIELDS)}q").pack

_TABLE_FIELDS = "row", "lane_digits"
_CLASS_SIZE = 256
_CLASSES_AT = 8 * len(_TABLE_FIELDS)
_COLUMNS_AT = _CLASSES_AT + WIDTH_MAX * (_CLASS_SIZE + 1)

_OWN_BLOCKS_MAX = 2
"""The blocks in which lanes differ: no nonce is wider than a block."""

LENGTHS_KEPT_MAX = 1024
"""Lengths of messages whose numbers and padding are kept, some 400 bytes each."""


class Plans:
    """Those of one puzzle. `midstate` is the `packed` state after the prefix's whole blocks."""

    def __init__(self, algorithm: Algorithm, puzzle: Puzzle, midstate: bytes) -> None:
        prefix, self._suffix, self._algorithm = puzzle.prefix, puzzle.suffix, algorithm
        self.digits = digits = fields.require_digits(puzzle)
        self.table = digit_table(digits.classes)
        self._length = len(prefix) + len(self._suffix)
        first = len(prefix) % algorithm.block_size
        numbers = _pack_puzzle(
            before := len(prefix) - first,
            first,
            digits.is_little,
            fields.offset_of(puzzle),
            puzzle.hash in DOUBLE,
            -(puzzle.rank_order == "little"),
            -puzzle.backwards,
            -puzzle.highest,
        )
        self._head = numbers + midstate + prefix[before:]

    def at(self, nonce: int) -> tuple[bytes, int]:
        """The plan for the nonces that are as wide as this one, and the first that is wider."""
        digits = self.digits
        index = bisect_right(digits.stops, nonce)
        zero = digits.stops[index - 1] if index and digits.restarts else 0
        width = digits.width + index
        numbers, gap, padding = _plan_for_width(self._algorithm, self._length, width, zero)
        return b"".join((numbers, self._head, gap, self._suffix, padding)), digits.stops[index]


@functools.lru_cache(LENGTHS_KEPT_MAX)
def _plan_for_width(algorithm: Algorithm, length: int, width: int, zero: int) -> tuple[bytes, ...]:
    """The numbers, the room for a nonce, and the padding, if the other text has this length."""
    padding = algorithm.pad(length + width)
    padded = length + width + len(padding)
    return _pack_width(width, zero, length + width, padded), bytes(width), padding


def packed(algorithm: Algorithm, state: State) -> bytes:
    """Words as in memory. All processors with generated code are little-endian."""
    return array(algorithm.word_form, state).tobytes()


@functools.lru_cache(ENCODINGS_KEPT_MAX)
def digit_table(classes: tuple[bytes, ...]) -> bytes:
    """The characters of nonces with these positions, as the code reads them.

    The nonces of a `row` differ only in the lowest `lane_digits`. After these two numbers come the
    characters and the highest digit of each position. Then each of the lowest positions has a
    column with its character in each nonce of a row, and in `LANES_MAX` more.
    """
    count = 1
    while (
        count < len(classes)
        and text_count(classes[:count]) < fields.ROW_NONCES_MIN
        and (count + 1) * text_count(classes[: count + 1]) <= COLUMNS_SIZE_MAX
    ):
        count += 1
    row = text_count(classes[:count])
    radix = fields.Radix(classes, row, row, count, (count, count))
    listed = b"".join(chars.ljust(_CLASS_SIZE) + bytes([len(chars) - 1]) for chars in classes)
    columns = b"".join(radix.column(position, 1, row + LANES_MAX) for position in range(count))
    return (struct.pack("<2Q", row, count) + listed).ljust(_COLUMNS_AT) + columns


class PlanCode(Vectors):
    """A function with the arguments `%plan` and `%table`, for digits of one base, or of any."""

    def __init__(self, algorithm: Algorithm, vector_bits: int, base: int = ANY_BASE) -> None:
        super().__init__("c", vector_bits // algorithm.bits, algorithm.bits)
        self.algorithm = algorithm
        self._base = base
        self._midstate = self.element("i64", "%plan", len(_FIELDS))
        self._template = self.element(self.word, self._midstate, len(algorithm.initial))
        self._state = self.local(self.vector, len(algorithm.initial))
        self._block = self.local(self.vector, algorithm.block_words)
        self._message = self.local(self.vector, _OWN_BLOCKS_MAX * algorithm.block_words)
        first, digits = self.field("digit_first"), self.field("digits")
        last = self.set(f"add i64 {first}, {self.set(f'sub i64 {digits}, 1')}")
        is_little = self.set(f"icmp ne i64 {self.field('is_little')}, 0")
        self._digit_at = self.set(f"select i1 {is_little}, i64 {first}, i64 {last}")
        self._digit_step = self.set(f"select i1 {is_little}, i64 1, i64 -1")
        last_block = self.set(f"udiv i64 {last}, {algorithm.block_size}")
        self._own_blocks = self.set(f"add i64 {last_block}, 1")
        size = self.set(f"sub i64 {self.field('padded')}, {self.field('before')}")
        self._blocks = self.set(f"udiv i64 {size}, {algorithm.block_size}")
        with self.repeat(self._own_blocks) as block:
            self._broadcast_block(self._block_address(block), block)

    def field(self, name: str) -> str:
        """The value of a field of the plan or of the table."""
        return self.load("i64", self._field_ptr(name), 1)

    def _field_ptr(self, name: str) -> str:
        record, names = ("%plan", _FIELDS) if name in _FIELDS else ("%table", _TABLE_FIELDS)
        return self.element("i64", record, names.index(name))

    def number_of(self, nonce: str) -> str:
        """What the digits of a nonce show."""
        return self.set(f"sub i64 {nonce}, {self.field('zero')}")

    def write_nonce(self, nonce: str, lane: str) -> None:
        """Write all digits of a nonce into the message of one lane."""
        with self._loop_over_digits(self.number_of(nonce)) as (position, character):
            word, byte = self._locate_digit(position)
            at = self.cell(self.word, self._message, self.lanes, word, lane)
            self.store("i8", character, self.element("i8", at, byte), 1)

    def write_row(self, number: str) -> None:
        """Write the digits of a number into all lanes."""
        with self._loop_over_digits(number) as (position, character):
            self._write_digit(position, self.splat("i8", character, self.lanes))

    def write_lanes(self, index: str) -> None:
        """Give the lanes the lowest digits of the nonces of a row, from this index on."""
        counts = f"i64 {self.field('lane_digits')}, i64 {self.field('digits')}"
        size = self.set(f"add i64 {self.field('row')}, {LANES_MAX}")
        first = self.element("i8", self.element("i8", "%table", _COLUMNS_AT), index)
        with self.repeat(self.set(f"call i64 @llvm.umin.i64({counts})")) as position:
            at = self.element("i8", first, self.set(f"mul i64 {position}, {size}"))
            self._write_digit(position, self.load(f"<{self.lanes} x i8>", at, 1))

    @contextmanager
    def _loop_over_digits(self, number: str) -> Iterator[tuple[str, str]]:
        """What is written inside runs for each position, with the number's character there."""
        rest = [number]
        with self.repeat(self.field("digits"), "i64", rest) as position:
            base = self._digit_radix(position)
            quotient = self.set(f"udiv i64 {rest[0]}, {base}")
            whole = self.set(f"mul i64 {quotient}, {base}")
            yield position, self._load_class_byte(position, self.set(f"sub i64 {rest[0]}, {whole}"))
            rest[0] = quotient

    def _digit_radix(self, position: str) -> Value:
        if self._base != ANY_BASE:
            return self._base
        highest = self.set(f"zext i8 {self._load_class_byte(position, _CLASS_SIZE)} to i64")
        return self.set(f"add i64 {highest}, 1")

    def _load_class_byte(self, position: str, index: Value) -> str:
        classes = self.element("i8", "%table", _CLASSES_AT)
        return self.load("i8", self.cell("i8", classes, _CLASS_SIZE + 1, position, index), 1)

    def _locate_digit(self, position: str) -> tuple[str, str]:
        """The word of the message that has this digit, and which of its bytes, from the lowest."""
        size = self.algorithm.word_size
        steps = self.set(f"mul i64 {position}, {self._digit_step}")
        at = self.set(f"add i64 {self._digit_at}, {steps}")
        if self.algorithm.order == "big":
            at = self.set(f"xor i64 {at}, {size - 1}")
        return self.set(f"udiv i64 {at}, {size}"), self.set(f"urem i64 {at}, {size}")

    def _write_digit(self, position: str, characters: str) -> None:
        vector, (word, byte) = self.vector, self._locate_digit(position)
        shift = self.set(f"shl i64 {byte}, 3")
        if self.word != "i64":
            shift = self.set(f"trunc i64 {shift} to {self.word}")
        others = self.set(f"xor {self.word} {self.set(f'shl {self.word} 255, {shift}')}, -1")
        new = self.set(f"zext <{self.lanes} x i8> {characters} to {vector}")
        new = self.set(f"shl {vector} {new}, {self.splat(self.word, shift, self.lanes)}")
        at = self.element(vector, self._message, word)
        old = self.load(vector, at, self.size)
        old = self.set(f"and {vector} {old}, {self.splat(self.word, others, self.lanes)}")
        self.store(vector, self.set(f"or {vector} {old}, {new}"), at, self.size)

    def hash_lanes(self) -> None:
        """Hash the message of each lane."""
        algorithm = self.algorithm
        for index in range(len(algorithm.initial)):
            word = self.spread(self.element(self.word, self._midstate, index))
            self.store_all(self._state, word, index)
        with self.repeat(self._blocks) as block:
            is_shared = self.set(f"icmp uge i64 {block}, {self._own_blocks}")
            with self.when(is_shared):
                self._broadcast_block(self._block, block)
            own = self._block_address(block)
            words = self.set(f"select i1 {is_shared}, ptr {self._block}, ptr {own}")
            end = self.set(f"add i64 {self.field('before')}, {block_end(self, algorithm, block)}")
            length = self.field("length")
            hashed = self.set(f"call i64 @llvm.umin.i64(i64 {end}, i64 {length})")
            is_last = self.set(f"sext i1 {self.set(f'icmp uge i64 {end}, {length}')} to i32")
            self._call_compress(words, self.set(f"trunc i64 {hashed} to i32"), is_last)
        if algorithm in DOUBLE.values():
            with self.loop(self.field("double")):
                padding = map(self.constant, algorithm.words_of(algorithm.pad(algorithm.size)))
                digest = map(self.state, range(len(algorithm.initial)))
                self.store_all(self._block, [*digest, *padding])
                self.store_all(self._state, [*map(self.constant, algorithm.initial)])
                self._call_compress(self._block, algorithm.size, -1)

    def state(self, index: int) -> str:
        """One word of the digests."""
        return self.load(self.vector, self.element(self.vector, self._state, index), self.size)

    def read(self, source: str, index: int) -> Names:
        """The input of a graph: a word of the `state`, or a field of the plan."""
        return [self.state(index)] if source == "state" else self.spread(self._field_ptr(source))

    def _call_compress(self, words: str, hashed: Value, is_last: Value) -> None:
        arguments = f"ptr {self._state}, ptr {words}, i32 {hashed}, i32 {is_last}"
        self.lines.append(f"call void @compress({arguments})")

    def _block_address(self, block: str) -> str:
        return self.cell(self.vector, self._message, self.algorithm.block_words, block, 0)

    def _broadcast_block(self, vectors: str, block: str) -> None:
        """Write each word of one of the plan's blocks into all lanes of a vector."""
        with self.repeat(self.algorithm.block_words) as index:
            word = word_of_block(self, self.algorithm, self._template, block, index)
            at = self.element(self.vector, vectors, index)
            self.store(self.vector, self.splat(self.word, word, self.lanes), at, self.size)


def word_of_block(code: Vectors, algorithm: Algorithm, blocks: str, block: str, index: str) -> str:
    """One word of the bytes of a message."""
    word = code.word
    value = code.load(word, code.cell(word, blocks, algorithm.block_words, block, index), 1)
    is_big = algorithm.order == "big"
    return code.set(f"call {word} @llvm.bswap.{word}({word} {value})") if is_big else value


def block_end(code: Code, algorithm: Algorithm, block: str) -> str:
    """The bytes up to the end of a block."""
    return code.set(f"mul i64 {code.set(f'add i64 {block}, 1')}, {algorithm.block_size}")


def in_rank_order(word: Word) -> Word:
    """A word of a digest, with its hex digits in the order of the plan; inverted for `highest`."""
    word ^= word.graph.input(Kind.UNIFORM, "highest")
    return word.graph.input(Kind.UNIFORM, "backwards").choose(digits_exchanged(word), word)
