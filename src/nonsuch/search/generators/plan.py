"""A *plan* tells compiled code the layout of a message, so that one module serves all puzzles.

Here are the record, what fills it, and the code that hashes its nonces side by side. `general.py`
and `extremes.py` make functions of that.
"""

from __future__ import annotations

import ctypes
import functools
import struct
from array import array
from typing import ClassVar

from nonsuch.search.generators import layout
from nonsuch.search.generators.graph import WORD_SIZE, Kind, Word
from nonsuch.search.generators.hashes import DOUBLE
from nonsuch.search.generators.hashes.algorithm import (
    Algorithm,
    State,
)
from nonsuch.search.generators.ir import Code, Value
from nonsuch.search.generators.trace import digits_exchanged
from nonsuch.search.generators.vectors import (
    Names,
    Vectors,
)
from nonsuch.work.nonce import ENCODINGS_KEPT_MAX, WIDTH_MAX
from nonsuch.work.puzzle import DIGEST_BITS, DIGEST_SIZE, Puzzle

VECTOR_BITS = 256
"""If the processor's vectors are shorter, LLVM takes two."""

ANY_BASE = 0
"""Each place has the base that the plan names for it."""

_CLASS_SIZE = 256

_VECTOR_SIZE = VECTOR_BITS // 8
_ALIGNMENT = 64


class Plan(ctypes.Structure):
    """A puzzle with nonces of one width, as generated code reads it by these offsets.

    `template` is the message of the latest nonce, and `values` has its digits, the lowest first.
    `message` has vectors of its first `own_blocks`, in which the lanes differ. `little` and
    `backwards` are all ones or zero. `characters` is a `class_table`.
    """

    _fields_: ClassVar = [
        ("mask", ctypes.c_uint64 * 4),
        ("lowest", ctypes.c_uint64 * 4),
        ("highest", ctypes.c_uint64 * 4),
        ("origin", ctypes.c_uint64 * 4),
        ("offset", ctypes.c_uint64),
        ("before", ctypes.c_uint64),
        ("blocks", ctypes.c_uint64),
        ("own_blocks", ctypes.c_uint64),
        ("length", ctypes.c_uint64),
        ("double", ctypes.c_uint64),
        ("little", ctypes.c_uint64),
        ("backwards", ctypes.c_uint64),
        ("zero", ctypes.c_uint64),
        ("characters", ctypes.c_char_p),
        ("values", ctypes.c_uint8 * WIDTH_MAX),
        ("word_first", ctypes.c_uint64),
        ("words", ctypes.c_uint64),
        ("digits", ctypes.c_uint64),
        ("digit_at", ctypes.c_uint64),
        ("digit_step", ctypes.c_int64),
        ("template", ctypes.c_void_p),
        ("midstate", ctypes.c_void_p),
        ("message", ctypes.c_void_p),
    ]


class PreparedPuzzle:
    """A plan, its memory, and the nonces that it is for: those of `puzzle` in [start, stop).

    One thread uses it at a time. `after_prefix` is the state after the prefix's whole blocks.
    """

    def __init__(
        self, algorithm: Algorithm, puzzle: Puzzle, width: int, after_prefix: State
    ) -> None:
        self.puzzle = puzzle
        digits = layout.positional(puzzle)
        self.base, self.characters = class_table(digits.classes)
        nonces = digits.nonces(width)
        self.start, self.stop = nonces.start, nonces.stop
        first = len(puzzle.prefix) % algorithm.block_size
        last = first + width - 1
        words = range(first // algorithm.word_size, last // algorithm.word_size + 1)
        end = layout.padded_end(algorithm, puzzle, bytes(width))
        template, own_blocks = _packed(algorithm, end.blocks), last // algorithm.block_size + 1
        self._memory = self._laid_out(
            message=_spread(template[: own_blocks * algorithm.block_words]),
            midstate=array(algorithm.word_form, after_prefix).tobytes(),
            template=template.tobytes(),
        )
        self._plan = Plan(
            offset=layout.offset_of(puzzle),
            before=end.before,
            blocks=len(end.blocks) // algorithm.block_size,
            own_blocks=own_blocks,
            length=end.length,
            double=puzzle.hash in DOUBLE,
            little=-(puzzle.rank_order == "little"),
            backwards=-puzzle.backwards,
            zero=digits.zero(width),
            characters=self.characters,
            word_first=words.start,
            words=len(words),
            digits=width,
            digit_at=first if digits.is_little else last,
            digit_step=1 if digits.is_little else -1,
            **self._addresses,
        )
        ranked = (1 << puzzle.rank_bits) - 1 << DIGEST_BITS - puzzle.rank_bits
        self._plan.mask[:] = _quarters(ranked)
        self._plan.origin[:] = _quarters(puzzle.origin)
        self.address = ctypes.addressof(self._plan)
        memory = memoryview(self._plan).cast("B")
        starts = Plan.lowest.offset, Plan.highest.offset
        self.lowest, self.highest = (memory[start : start + DIGEST_SIZE] for start in starts)

    def _laid_out(self, **parts: bytes) -> array[int]:
        """Memory with these parts, of which the first is aligned for vectors."""
        content = b"".join(parts.values())
        # Not `aligned_words`: a new page takes as long as thirty hashes by `hashlib`.
        memory = array("B", bytes(len(content) + _ALIGNMENT))
        at = memory.buffer_info()[0] + -memory.buffer_info()[0] % _ALIGNMENT
        ctypes.memmove(at, content, len(content))
        self._addresses = {}
        for name, part in parts.items():
            self._addresses[name] = at
            at += len(part)
        return memory


@functools.lru_cache(ENCODINGS_KEPT_MAX)
def class_table(classes: tuple[bytes, ...]) -> tuple[int, bytes]:
    """The base of all places or `ANY_BASE`, and for each its characters and its highest digit."""
    base, *others = {*map(len, classes)}
    table = b"".join(listed.ljust(_CLASS_SIZE) + bytes([len(listed) - 1]) for listed in classes)
    return ANY_BASE if others else base, table


def _quarters(number: int) -> tuple[int, ...]:
    """A number of 256 bits as four of 64 bits, the lowest first."""
    return struct.unpack("<4Q", number.to_bytes(DIGEST_SIZE, "little"))


def _packed(algorithm: Algorithm, message: bytes) -> array[int]:
    """Its words as in memory. All processors with generated code are little-endian."""
    words = array(algorithm.word_form, message)
    if algorithm.order == "big":
        words.byteswap()
    return words


def _spread(words: array[int]) -> bytes:
    """Each word in all lanes of a vector."""
    packed, size = words.tobytes(), words.itemsize
    lanes = _VECTOR_SIZE // size
    return b"".join([packed[at : at + size] * lanes for at in range(0, len(packed), size)])


class PlanCode(Vectors):
    """A function with the argument `%plan`, for digits of one base, or of the plan's."""

    def __init__(self, algorithm: Algorithm, base: int = ANY_BASE) -> None:
        super().__init__("c", VECTOR_BITS // algorithm.bits, algorithm.bits)
        self.algorithm = algorithm
        self._base = base
        self._template = self.field("template", "ptr")
        self._state = self.local(self.vector, len(algorithm.initial))
        self._block = self.local(self.vector, algorithm.block_words)

    def address(self, name: str) -> str:
        """The address of a field of the plan."""
        return self.element("i8", "%plan", getattr(Plan, name).offset)

    def field(self, name: str, kind: str = "i64") -> str:
        """The value of a field of the plan."""
        return self.load(kind, self.address(name))

    def write_nonce(self, nonce: str) -> None:
        """Write all digits of a nonce into the template."""
        rest = [self.set(f"sub i64 {nonce}, {self.field('zero')}")]
        with self.repeat(self.field("digits"), "i64", rest) as place:
            base = self._base_at(place)
            quotient = self.set(f"udiv i64 {rest[0]}, {base}")
            whole = self.set(f"mul i64 {quotient}, {base}")
            self._set_digit(place, self.set(f"sub i64 {rest[0]}, {whole}"))
            rest[0] = quotient

    def count_up(self) -> None:
        """Go to the next nonce. The first of its width follows the last."""
        with self.repeat(self.field("digits")) as place:
            before = self.load("i8", self.element("i8", self.address("values"), place), 1)
            value = self.set(f"add i64 {self.set(f'zext i8 {before} to i64')}, 1")
            fits = self.set(f"icmp ult i64 {value}, {self._base_at(place)}")
            self._set_digit(place, self.set(f"select i1 {fits}, i64 {value}, i64 0"))
            self.break_if(fits, place)

    def copy_to(self, lane: str) -> None:
        """Copy the words that have digits into the message of a lane."""
        message, begin = self.field("message", "ptr"), self.field("word_first")
        with self.repeat(self.field("words")) as offset:
            index = self.set(f"add i64 {begin}, {offset}")
            word = self.load(self.word, self.element(self.word, self._template, index), WORD_SIZE)
            at = self.cell(self.word, message, self.lanes, index, lane)
            self.store(self.word, word, at, WORD_SIZE)

    def _base_at(self, place: str) -> Value:
        if self._base != ANY_BASE:
            return self._base
        highest = self.set(f"zext i8 {self._class_byte(place, _CLASS_SIZE)} to i64")
        return self.set(f"add i64 {highest}, 1")

    def _class_byte(self, place: str, index: Value) -> str:
        at = self.cell("i8", self.field("characters", "ptr"), _CLASS_SIZE + 1, place, index)
        return self.load("i8", at, 1)

    def _set_digit(self, place: str, value: str) -> None:
        kept = self.element("i8", self.address("values"), place)
        self.store("i8", self.set(f"trunc i64 {value} to i8"), kept, 1)
        character = self._class_byte(place, value)
        steps = self.set(f"mul i64 {place}, {self.field('digit_step')}")
        at = self.set(f"add i64 {self.field('digit_at')}, {steps}")
        if self.algorithm.order == "big":
            at = self.set(f"xor i64 {at}, {self.algorithm.word_size - 1}")
        self.store("i8", character, self.element("i8", self._template, at), 1)

    def hash_lanes(self) -> None:
        """Hash the message of each lane."""
        algorithm, count = self.algorithm, self.algorithm.block_words
        self._spread_to(self._state, self.field("midstate", "ptr"), len(algorithm.initial))
        with self.repeat(self.field("blocks")) as block:
            is_shared = self.set(f"icmp uge i64 {block}, {self.field('own_blocks')}")
            with self.when(is_shared):
                shared = self.cell(self.word, self._template, count, block, 0)
                self._spread_to(self._block, shared, count)
            own = self.cell(self.vector, self.field("message", "ptr"), count, block, 0)
            words = self.set(f"select i1 {is_shared}, ptr {self._block}, ptr {own}")
            end = self.set(f"add i64 {self.field('before')}, {end_of(self, algorithm, block)}")
            length = self.field("length")
            hashed = self.set(f"call i64 @llvm.umin.i64(i64 {end}, i64 {length})")
            is_last = self.set(f"sext i1 {self.set(f'icmp uge i64 {end}, {length}')} to i32")
            self._compress(words, self.set(f"trunc i64 {hashed} to i32"), is_last)
        if algorithm in DOUBLE.values():
            with self.loop(self.field("double")):
                padding = map(self.constant, algorithm.words_of(algorithm.pad(algorithm.size)))
                digest = map(self.state, range(len(algorithm.initial)))
                self.store_all(self._block, [*digest, *padding])
                self.store_all(self._state, [*map(self.constant, algorithm.initial)])
                self._compress(self._block, algorithm.size, -1)

    def state(self, index: int) -> str:
        """One word of the digests."""
        return self.load(self.vector, self.element(self.vector, self._state, index), _VECTOR_SIZE)

    def read(self, source: str, index: int) -> Names:
        """The input of a graph: a word of the `state`, or a field of the plan."""
        return [self.state(index)] if source == "state" else self.spread(self.address(source))

    def _compress(self, words: str, hashed: Value, is_last: Value) -> None:
        arguments = f"ptr {self._state}, ptr {words}, i32 {hashed}, i32 {is_last}"
        self.lines.append(f"call void @compress({arguments})")

    def _spread_to(self, vectors: str, words: str, count: int) -> None:
        for index in range(count):
            self.store_all(vectors, self.spread(self.element(self.word, words, index)), index)


def end_of(code: Code, algorithm: Algorithm, block: str) -> str:
    """The bytes up to the end of a block."""
    return code.set(f"mul i64 {code.set(f'add i64 {block}, 1')}, {algorithm.block_size}")


def as_ranked(word: Word) -> Word:
    """A word of a digest, with its hex digits in the order of the plan."""
    return word.graph.input(Kind.UNIFORM, "backwards 0").choose(digits_exchanged(word), word)
