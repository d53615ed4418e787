"""One compiled module for each hash function, for any puzzle: eight nonces side by side.

The kernels are generated for one layout of a message each, and are the fastest. This code reads the
message's layout from a *plan* instead, so that it is compiled once for all puzzles: a search takes
it for nonces of few digits, for messages that no kernel is generated for, and until a kernel is
there; a pool rehashes shares with it. It takes a tenth of the time of `hashlib`, of which each call
hashes one message and takes three times as long as the hashing itself.

    i64 extremes(Plan *plan, u64 *nonces, i64 count)

    if the nonces do not ascend: return -1
    for each eight nonces:
        message = the prepared words, with the digits of the nonces
        state = the prefix's; compress each block; where the hash is double, compress the digest
        for each nonce: rank, as a number of 256 bits; is it lower, or higher, than any before?
    note the lowest and the highest rank in the plan
    return the place of the lowest; of equal ones the first

    i64 candidate(Plan *plan, u64 first, i64 count, u32 limit)

    hash `count` nonces from `first` on in the same way; their digits are counted up, not divided
    return the place of the first whose leading word is <= limit; `count` or more if none is

    void midstate(u32 *state, u8 *blocks, i64 count)

    compress `count` blocks, one after another, into the state

What it says is a hint, as all that generated code says: `hashlib` hashes a nonce again before a
search returns it, and before a pool accuses a miner. A check before the first use and the tests
must show that it misses none.
"""

from __future__ import annotations

import ctypes
import functools
import struct
from array import array
from collections.abc import Sequence
from dataclasses import replace
from itertools import product
from typing import ClassVar

from nonsuch.errors import KernelUnavailable
from nonsuch.search.backends import host_processor
from nonsuch.search.generators import layout, native
from nonsuch.search.generators.graph import WORD_BITS, WORD_MASK, WORD_SIZE
from nonsuch.search.generators.hashes import algorithm_of
from nonsuch.search.generators.hashes.algorithm import (
    BLOCK_WORDS,
    STATE_WORDS_MAX,
    Algorithm,
    State,
)
from nonsuch.search.generators.hashes.sha256 import SHA256
from nonsuch.search.generators.ir import Code
from nonsuch.search.generators.lanes import block_function, vector_attributes, vector_declarations
from nonsuch.search.generators.trace import LOW_DIGITS, SECOND_HASH_PADDING
from nonsuch.work.nonce import WIDTH_MAX, Alphabet, Hex, Raw, digits_of
from nonsuch.work.puzzle import BLOCK_SIZE, DIGEST_BITS, DIGEST_SIZE, Puzzle
from nonsuch.work.shares import Extremes, hashed_extremes

LANES = 8
"""What vectors of 256 bits hold. Where they are shorter, LLVM takes two."""

SUFFIX_BYTES_MAX = 2**16
"""As many as a pool accepts. Each thread holds them once for each lane: half a megabyte."""

PREFIXES_KEPT_MAX = 16
"""Prefixes whose midstate is remembered: a miner has leases of some jobs in turn."""

_ALIGNMENT = 64
_ANY_BASE = 0
_BASES = 10, 16, 256, _ANY_BASE
"""The usual bases have an `extremes` of their own: to divide by a constant is much faster."""

_PROBES = (
    Puzzle(b"decimal", origin=3**161),
    Puzzle(b"hex", Hex(8)),
    Puzzle(b"alphabet", Alphabet("nosuch", 1, 12), backwards=True),
    Puzzle(bytes(124), Raw(8, "little"), order="little"),
)
_PROBED = range(10**9, 10**9 + 20)


class Plan(ctypes.Structure):
    """A puzzle with nonces of one width, as generated code reads it by these offsets.

    Words are in vectors of `LANES`, but for those of `template`; the last three are scratch.
    `template` is the message of the latest nonce, and `values` has its digits, the lowest first.
    """

    _fields_: ClassVar = [
        ("mask", ctypes.c_uint64 * 4),
        ("lowest", ctypes.c_uint64 * 4),
        ("highest", ctypes.c_uint64 * 4),
        ("origin", ctypes.c_uint64 * 4),
        ("offset", ctypes.c_uint64),
        ("before", ctypes.c_uint64),
        ("blocks", ctypes.c_uint64),
        ("length", ctypes.c_uint64),
        ("double", ctypes.c_uint64),
        ("little", ctypes.c_uint64),
        ("backwards", ctypes.c_uint64),
        ("base", ctypes.c_uint64),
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
        ("initial", ctypes.c_void_p),
        ("message", ctypes.c_void_p),
        ("state", ctypes.c_void_p),
        ("second", ctypes.c_void_p),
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
        base, nonces = len(digits.characters), digits.nonces(width)
        self.base = base if base in _BASES else _ANY_BASE
        self.start, self.stop = nonces.start, nonces.stop
        first = len(puzzle.prefix) % BLOCK_SIZE
        end = layout.padded_end(algorithm, puzzle, bytes(width))
        self._memory = self._laid_out(after_prefix, algorithm.words_of(end.blocks))
        last = first + width - 1
        words = range(first // 4, last // 4 + 1)
        self._plan = Plan(
            offset=layout.offset_of(puzzle),
            before=end.before,
            blocks=len(end.blocks) // BLOCK_SIZE,
            length=end.length,
            double=puzzle.hash == "sha256d",
            little=puzzle.rank_order == "little",
            backwards=puzzle.backwards,
            base=base,
            zero=digits.zero(width),
            characters=digits.characters,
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

    def _laid_out(self, after_prefix: State, words: Sequence[int]) -> array[int]:
        # What is read as vectors comes first, so that it is aligned.
        parts = {
            "midstate": _spread(after_prefix),
            "initial": _INITIAL,
            "message": _spread(words),
            "second": _SECOND,
            "state": _STATE,
            "template": _packed(words),
        }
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


def _quarters(number: int) -> tuple[int, ...]:
    """A number of 256 bits as four of 64 bits, the lowest first."""
    return struct.unpack("<4Q", number.to_bytes(DIGEST_SIZE, "little"))


def _packed(words: Sequence[int]) -> bytes:
    """As the processor has them in memory."""
    return struct.pack(f"={len(words)}I", *words)


def _spread(words: Sequence[int]) -> bytes:
    """Each word in all lanes of a vector."""
    packed, size = _packed(words), WORD_SIZE
    return b"".join([packed[at : at + size] * LANES for at in range(0, len(packed), size)])


_INITIAL = _spread(SHA256.initial)
_STATE = _spread((0,) * STATE_WORDS_MAX)
_SECOND = _STATE + _spread(SECOND_HASH_PADDING)


class GeneralCode:
    """The functions of the module. Raises `KernelUnavailable` if this machine cannot run them."""

    def __init__(self, algorithm: Algorithm) -> None:
        self._algorithm = algorithm
        integer, pointer = ctypes.c_int64, ctypes.c_void_p
        # So short that the interpreter is not let go.
        extremes = ctypes.PYFUNCTYPE(integer, pointer, pointer, integer)
        candidate = ctypes.CFUNCTYPE(
            integer, pointer, ctypes.c_uint64, integer, ctypes.c_uint32, pointer
        )
        prototypes = {"midstate": ctypes.CFUNCTYPE(None, pointer, ctypes.c_char_p, integer)}
        prototypes |= {"candidate": candidate} | {f"extremes{base}": extremes for base in _BASES}
        functions = native.compile_functions(
            general_module(algorithm), host_processor(), prototypes
        )
        self._functions = functions
        # Of the object, not of the class, so that it is forgotten with the code.
        self.after_prefix = functools.lru_cache(PREFIXES_KEPT_MAX)(self._after_prefix)
        self._check()

    @staticmethod
    def serving(puzzle: Puzzle) -> Algorithm | None:
        """The function whose code can hash this puzzle's messages; None if no code can."""
        fits = digits_of(puzzle.nonce) is not None and len(puzzle.suffix) <= SUFFIX_BYTES_MAX
        return algorithm_of(puzzle) if fits else None

    def prepared(self, puzzle: Puzzle, nonce: int) -> PreparedPuzzle:
        """What the other functions need to hash nonces as wide as this one, of a puzzle served."""
        width = len(puzzle.nonce.encode(nonce))
        return PreparedPuzzle(self._algorithm, puzzle, width, self.after_prefix(puzzle.prefix))

    def extremes(self, plan: PreparedPuzzle, nonces: Sequence[int]) -> Extremes | None:
        """As `hashed_extremes` says them, of nonces that lie between the plan's first and last."""
        try:
            numbers = array("Q", nonces)
        except OverflowError:
            return None  # No nonce between the first and the last is as large as that.
        function = self._functions[f"extremes{plan.base}"]
        place = function(plan.address, numbers.buffer_info()[0], len(numbers))
        if place < 0:
            return None
        lowest = int.from_bytes(plan.lowest, "little")
        return (lowest, nonces[place]), int.from_bytes(plan.highest, "little")

    def candidate(self, plan: PreparedPuzzle, nonces: range, limit: int) -> int | None:
        """The first of these nonces, all the plan's, whose leading word is not above the limit."""
        return next(iter(self.candidates(plan, nonces, limit)), None)

    def candidates(self, plan: PreparedPuzzle, nonces: range, limit: int) -> list[int]:
        """Those of these nonces, all the plan's, whose leading word is not above the limit."""
        found = array("Q", bytes(8 * len(nonces)))
        function, at = self._functions["candidate"], found.buffer_info()[0]
        return found[: function(plan.address, nonces.start, len(nonces), limit, at)].tolist()

    def _after_prefix(self, prefix: bytes) -> State:
        """The midstate after the prefix's whole blocks."""
        initial = self._algorithm.initial
        state = (ctypes.c_uint32 * len(initial))(*initial)
        self._functions["midstate"](ctypes.addressof(state), prefix, len(prefix) // BLOCK_SIZE)
        return tuple(state)

    def _check(self) -> None:
        """See that it hashes as `hashlib` does, before anything depends on it."""
        names = "sha256", "sha256d"
        for each, name in product(
            _PROBES, names if self._algorithm is SHA256 else [self._algorithm.name]
        ):
            probe = replace(each, hash=name)
            plan = self.prepared(probe, _PROBED.start)
            expected = hashed_extremes(probe, _PROBED)
            assert expected is not None
            (_, nonce), _ = expected
            found = self.candidate(plan, _PROBED, layout.word_of(probe, probe.digest(nonce)))
            if self.extremes(plan, _PROBED) != expected or found != nonce:
                raise KernelUnavailable("the generated code does not hash as hashlib does")


# Generated code.


class _Code(Code):
    """A function that reads a plan."""

    def __init__(self, algorithm: Algorithm) -> None:
        super().__init__()
        self.algorithm = algorithm

    def address(self, name: str) -> str:
        """Where in the plan that stands."""
        return self.element("i8", "%plan", getattr(Plan, name).offset)

    def field(self, name: str, kind: str = "i64") -> str:
        """What the plan says."""
        return self.load(kind, self.address(name))


def general_module(algorithm: Algorithm) -> str:
    """LLVM IR of the module."""
    lines = [
        *vector_declarations(LANES, ternary=False),
        *vector_declarations(1, ternary=False),
        "declare i32 @llvm.bswap.i32(i32)",
        "declare i8 @llvm.cttz.i8(i8, i1)",
        "declare i256 @llvm.bswap.i256(i256)",
        "declare i64 @llvm.umin.i64(i64, i64)",
        "declare void @llvm.memcpy.p0.p0.i64(ptr, ptr, i64, i1)",
        *block_function("compress", algorithm, LANES),
        *block_function("compress_one", algorithm, 1),
        *_midstate_function(algorithm),
        *(line for base in _BASES for line in _extremes_function(algorithm, base)),
        *_candidate_function(algorithm),
        f"attributes #0 = {{ nounwind {vector_attributes(LANES)} }}",
    ]
    return "\n".join(lines) + "\n"


def _extremes_function(algorithm: Algorithm, base: int) -> list[str]:
    """For nonces with digits of this base; with `_ANY_BASE`, of the plan's."""
    code = _Code(algorithm)
    nonce = _Nonce(code, base)
    code.lines.append("%place = alloca i64, align 8")
    code.store("i256", "-1", code.address("lowest"))
    code.store("i256", "0", code.address("highest"))
    code.store("i64", "0", "%place")
    with code.loop("%count", LANES) as first:
        last = code.set("sub i64 %count, 1")
        with code.loop(str(LANES)) as lane:  # Lanes behind the last nonce repeat it.
            ahead = code.set(f"add i64 {first}, {lane}")
            index = code.set(f"call i64 @llvm.umin.i64(i64 {ahead}, i64 {last})")
            nonce.write(code.load("i64", code.element("i64", "%nonces", index)))
            nonce.copy_to(lane)
        _hash(code)
        _exchange_digits(code)
        _compare(code, first)
    _ascend(code)
    place = code.load("i64", "%place")
    head = f"i64 @extremes{base}(ptr %plan, ptr %nonces, i64 %count)"
    return code.function(head, f"i64 {place}")


def _midstate_function(algorithm: Algorithm) -> list[str]:
    """One block after another: of one message, no two can be hashed side by side."""
    code = _Code(algorithm)
    code.lines.append(f"%words = alloca [{BLOCK_WORDS} x i32], align 64")
    with code.loop("%count") as block:
        at = code.element(f"[{BLOCK_WORDS} x i32]", "%blocks", block)
        for word in range(BLOCK_WORDS):
            value = code.load("i32", code.element("i32", at, str(word)), 1)
            if algorithm.order == "big":
                value = code.set(f"call i32 @llvm.bswap.i32(i32 {value})")
            code.store("i32", value, code.element("i32", "%words", str(word)), 4)
        hashed = code.set(f"trunc i64 {_end_of(code, block)} to i32")
        code.lines.append(f"call void @compress_one(ptr %state, ptr %words, i32 {hashed}, i32 0)")
    return code.function("void @midstate(ptr %state, ptr %blocks, i64 %count)", "void")


def _end_of(code: _Code, block: str) -> str:
    """The bytes up to the end of a block."""
    return code.set(f"mul i64 {code.set(f'add i64 {block}, 1')}, {BLOCK_SIZE}")


def _candidate_function(algorithm: Algorithm) -> list[str]:
    """For nonces one after another, as a search has them."""
    code = _Code(algorithm)
    nonce = _Nonce(code, _ANY_BASE)
    code.store("i64", 0, total := code.set("alloca i64, align 8"))
    nonce.write("%first")
    with code.loop("%count", LANES) as first:
        with code.loop(str(LANES)) as lane:
            nonce.copy_to(lane)
            nonce.count_up()
        _hash(code)
        _exchange_digits(code)
        flags = code.set(f"zext i{LANES} {_flags(code)} to i64")
        with code.when(code.set(f"icmp ne i64 {flags}, 0")), code.repeat(LANES) as lane:
            place, before = code.set(f"add i64 {first}, {lane}"), code.load("i64", total)
            code.break_if(code.set(f"icmp eq i64 {place}, %count"), lane)
            at = code.element("i64", "%found", before)
            code.store("i64", code.set(f"add i64 %first, {place}"), at)
            flag = code.set(f"and i64 {code.set(f'lshr i64 {flags}, {lane}')}, 1")
            code.store("i64", code.set(f"add i64 {before}, {flag}"), total)
    head = "i64 @candidate(ptr %plan, i64 %first, i64 %count, i32 %limit, ptr %found)"
    return code.function(head, f"i64 {code.load('i64', total)}")


def _flags(code: _Code) -> str:
    """Eight bits: of which nonces the leading word is not above the limit."""
    vector = f"<{LANES} x i32>"
    little = code.set(f"icmp ne i64 {code.field('little')}, 0")
    last = code.set(f"select i1 {little}, i64 {len(code.algorithm.initial) - 1}, i64 0")
    word = code.load(vector, code.element(vector, code.field("state", "ptr"), last), 32)
    swapped = code.set(f"call {vector} @llvm.bswap.v{LANES}i32({vector} {word})")
    first, last = (word, swapped) if code.algorithm.order == "big" else (swapped, word)
    word = code.set(f"select i1 {little}, {vector} {last}, {vector} {first}")
    offset = _in_all_lanes(code, code.set(f"trunc i64 {code.field('offset')} to i32"))
    word = code.set(f"add {vector} {word}, {offset}")
    flags = code.set(f"icmp ule {vector} {word}, {_in_all_lanes(code, '%limit')}")
    return code.set(f"bitcast <{LANES} x i1> {flags} to i{LANES}")


def _in_all_lanes(code: _Code, word: str) -> str:
    vector = f"<{LANES} x i32>"
    first = code.set(f"insertelement {vector} poison, i32 {word}, i32 0")
    return code.set(f"shufflevector {vector} {first}, {vector} poison, {vector} zeroinitializer")


class _Nonce:
    """Writes code that changes the nonce in the plan's template. Make it in the entry block."""

    def __init__(self, code: _Code, base: int) -> None:
        self._code = code
        self._base = code.field("base") if base == _ANY_BASE else str(base)
        self._rest = code.set("alloca i64, align 8")
        self._template = code.field("template", "ptr")

    def write(self, nonce: str) -> None:
        """Write all digits of a nonce."""
        code = self._code
        code.store("i64", code.set(f"sub i64 {nonce}, {code.field('zero')}"), self._rest)
        with code.loop(code.field("digits")) as place:
            rest = code.load("i64", self._rest)
            quotient = code.set(f"udiv i64 {rest}, {self._base}")
            code.store("i64", quotient, self._rest)
            whole = code.set(f"mul i64 {quotient}, {self._base}")
            self._set_digit(place, code.set(f"sub i64 {rest}, {whole}"))

    def count_up(self) -> None:
        """Go to the next nonce. The first of its width follows the last."""
        code = self._code
        with code.loop(code.field("digits")) as place:
            before = code.load("i8", code.element("i8", code.address("values"), place), 1)
            value = code.set(f"add i64 {code.set(f'zext i8 {before} to i64')}, 1")
            fits = code.set(f"icmp ult i64 {value}, {self._base}")
            self._set_digit(place, code.set(f"select i1 {fits}, i64 {value}, i64 0"))
            code.break_if(fits, place)

    def copy_to(self, lane: str) -> None:
        """Copy the words that have digits into the message of a lane."""
        code = self._code
        message, begin = code.field("message", "ptr"), code.field("word_first")
        with code.loop(code.field("words")) as offset:
            index = code.set(f"add i64 {begin}, {offset}")
            word = code.load("i32", code.element("i32", self._template, index), 4)
            code.store("i32", word, _lane_of(code, message, index, lane), 4)

    def _set_digit(self, place: str, value: str) -> None:
        code = self._code
        kept = code.element("i8", code.address("values"), place)
        code.store("i8", code.set(f"trunc i64 {value} to i8"), kept, 1)
        character = code.load("i8", code.element("i8", code.field("characters", "ptr"), value), 1)
        steps = code.set(f"mul i64 {place}, {code.field('digit_step')}")
        at = code.set(f"add i64 {code.field('digit_at')}, {steps}")
        if code.algorithm.order == "big":  # All processors with generated code are little-endian.
            at = code.set(f"xor i64 {at}, {WORD_SIZE - 1}")
        code.store("i8", character, code.element("i8", self._template, at), 1)


def _lane_of(code: _Code, vectors: str, index: str, lane: str) -> str:
    """The address of one nonce's word of a vector."""
    vector = code.element(f"<{LANES} x i32>", vectors, index)
    return code.element("i32", vector, lane)


def _hash(code: _Code) -> None:
    """The state becomes the digests."""
    state, message = code.field("state", "ptr"), code.field("message", "ptr")
    _copy(code, state, code.field("midstate", "ptr"))
    with code.loop(code.field("blocks")) as block:
        words = code.set(f"mul i64 {block}, {BLOCK_WORDS}")
        vector = code.element(f"<{LANES} x i32>", message, words)
        end = code.set(f"add i64 {code.field('before')}, {_end_of(code, block)}")
        length = code.field("length")
        hashed = code.set(f"call i64 @llvm.umin.i64(i64 {end}, i64 {length})")
        is_last = code.set(f"sext i1 {code.set(f'icmp uge i64 {end}, {length}')} to i32")
        place = f"i32 {code.set(f'trunc i64 {hashed} to i32')}, i32 {is_last}"
        code.lines.append(f"call void @compress(ptr {state}, ptr {vector}, {place})")
    with code.loop(code.field("double")):
        second = code.field("second", "ptr")
        _copy(code, second, state)
        _copy(code, state, code.field("initial", "ptr"))
        place = f"i32 {DIGEST_SIZE}, i32 {WORD_MASK}"
        code.lines.append(f"call void @compress(ptr {state}, ptr {second}, {place})")


def _exchange_digits(code: _Code) -> None:
    """If the plan is `backwards`, exchange the two hex digits of each byte of the digests."""
    vector, state = f"<{LANES} x i32>", code.field("state", "ptr")
    words = code.set(f"mul i64 {code.field('backwards')}, {len(code.algorithm.initial)}")
    with code.loop(words) as index:
        at, four = code.element(vector, state, index), _in_all_lanes(code, "4")
        word = code.load(vector, at, 32)
        second = code.set(f"and {vector} {word}, {_in_all_lanes(code, str(LOW_DIGITS))}")
        first = code.set(f"lshr {vector} {code.set(f'xor {vector} {word}, {second}')}, {four}")
        second = code.set(f"shl {vector} {second}, {four}")
        code.store(vector, code.set(f"or {vector} {first}, {second}"), at, 32)


def _copy(code: _Code, to: str, of: str) -> None:
    size = len(code.algorithm.initial) * LANES * WORD_SIZE
    code.lines.append(
        f"call void @llvm.memcpy.p0.p0.i64(ptr align 32 {to}, ptr align 32 {of}, i64 {size},"
        " i1 false)"
    )


def _compare(code: _Code, first: str) -> None:
    """Hold each digest against the lowest and the highest before it."""
    state = code.field("state", "ptr")
    mask, origin = code.field("mask", "i256"), code.field("origin", "i256")
    little = code.set(f"icmp ne i64 {code.field('little')}, 0")
    left = code.set(f"sub i64 %count, {first}")
    with code.loop(code.set(f"call i64 @llvm.umin.i64(i64 {left}, i64 {LANES})")) as lane:
        rank = "0"
        for word in range(words := len(code.algorithm.initial)):
            part = code.load("i32", _lane_of(code, state, str(word), lane), 4)
            if code.algorithm.order == "little":
                part = code.set(f"call i32 @llvm.bswap.i32(i32 {part})")
            rank = code.set(f"shl i256 {rank}, 32")
            rank = code.set(f"or i256 {rank}, {code.set(f'zext i32 {part} to i256')}")
        swapped = code.set(f"call i256 @llvm.bswap.i256(i256 {rank})")
        rank = code.set(f"shl i256 {rank}, {DIGEST_BITS - WORD_BITS * words}")
        rank = code.set(f"select i1 {little}, i256 {swapped}, i256 {rank}")
        rank = code.set(f"and i256 {rank}, {mask}")
        rank = code.set(f"sub i256 {rank}, {origin}")
        for name, comparison in (("lowest", "ult"), ("highest", "ugt")):
            at = code.address(name)
            before = code.load("i256", at)
            beyond = code.set(f"icmp {comparison} i256 {rank}, {before}")
            code.store("i256", code.set(f"select i1 {beyond}, i256 {rank}, i256 {before}"), at)
            if name == "lowest":
                index = code.set(f"add i64 {first}, {lane}")
                place = code.load("i64", "%place")
                place = code.set(f"select i1 {beyond}, i64 {index}, i64 {place}")
                code.store("i64", place, "%place")


def _ascend(code: _Code) -> None:
    """Nonces that do not ascend have no best."""
    with code.loop(code.set("sub i64 %count, 1")) as index:
        at = code.element("i64", "%nonces", index)
        this, following = code.load("i64", at), code.load("i64", code.element("i64", at, "1"))
        rises = code.set(f"icmp ult i64 {this}, {following}")
        place = code.load("i64", "%place")
        code.store("i64", code.set(f"select i1 {rises}, i64 {place}, i64 -1"), "%place")
