"""One compiled module for each hash function, for any puzzle: four or eight nonces side by side.

The kernels are generated for one layout of a message each, and are the fastest. This code reads the
layout from a plan instead (`plan.py`), so that it is compiled once for all puzzles. A search takes
it for nonces of few digits, for many candidates, and until a kernel is there.

    i64 candidates(Plan *plan, u64 first, i64 count, u32 limit, u64 *found)

    hash `count` nonces from `first` on; their digits are counted up, not divided
    write those whose leading word is <= limit to `found`, and return how many they are

    void midstate(word *state, u8 *blocks, i64 count)

    compress `count` blocks, one after another, into the state

What it says is a hint, as all that generated code says: a library hashes a nonce again before a
search returns it. A check before the first use and the tests must show that it misses none.
"""

from __future__ import annotations

import ctypes
import functools
from array import array
from dataclasses import replace
from itertools import product
from typing import ClassVar

from nonsuch.errors import KernelUnavailable
from nonsuch.search.backends import host_processor
from nonsuch.search.generators import layout, native
from nonsuch.search.generators.graph import Graph, Kind
from nonsuch.search.generators.hashes import DOUBLE, algorithm_of
from nonsuch.search.generators.hashes.algorithm import (
    Algorithm,
    State,
)
from nonsuch.search.generators.plan import (
    VECTOR_BITS,
    PlanCode,
    PreparedPuzzle,
    as_ranked,
    end_of,
)
from nonsuch.search.generators.trace import first_bytes, last_bytes
from nonsuch.search.generators.vectors import (
    Vectors,
    block_function,
    vector_attributes,
    vector_declarations,
)
from nonsuch.work.nonce import Alphabet, Hex, Raw, digits_of
from nonsuch.work.puzzle import Puzzle

PREFIXES_KEPT_MAX = 16
"""Prefixes whose midstate is remembered: a miner has leases of some jobs in turn."""

_PROBES = (
    Puzzle(b"decimal", origin=3**161),
    Puzzle(bytes(150), Hex(8), bytes(150)),
    Puzzle(b"alphabet", Alphabet("nosuch", 1, 12), backwards=True),
    Puzzle(bytes(124), Raw(8, "little"), order="little"),
)
_PROBED = range(10**9, 10**9 + 20)

_INTEGER, _POINTER = ctypes.c_int64, ctypes.c_void_p


class GeneralCode:
    """The functions of the module. Raises `KernelUnavailable` if this machine cannot run them."""

    prototypes: ClassVar = {
        "midstate": ctypes.CFUNCTYPE(None, _POINTER, ctypes.c_char_p, _INTEGER),
        "candidates": ctypes.CFUNCTYPE(
            _INTEGER, _POINTER, ctypes.c_uint64, _INTEGER, ctypes.c_uint32, _POINTER
        ),
    }

    def __init__(self, algorithm: Algorithm) -> None:
        self._algorithm = algorithm
        processor = host_processor()
        self._functions = native.compile_functions(self._module(), processor, self.prototypes)
        # Of the object, not of the class, so that it is forgotten with the code.
        self.after_prefix = functools.lru_cache(PREFIXES_KEPT_MAX)(self._after_prefix)
        names = algorithm.name, *(name for name, each in DOUBLE.items() if each is algorithm)
        for probe, name in product(_PROBES, names):
            if not self._is_right(self.prepared(replace(probe, hash=name), _PROBED.start), _PROBED):
                raise KernelUnavailable("the generated code does not hash as hashlib does")

    @staticmethod
    def serving(puzzle: Puzzle) -> Algorithm | None:
        """The function whose code can hash this puzzle's messages; None if no code can."""
        fits = digits_of(puzzle.nonce) is not None and len(puzzle.suffix) <= layout.SUFFIX_BYTES_MAX
        return algorithm_of(puzzle) if fits else None

    def prepared(self, puzzle: Puzzle, nonce: int) -> PreparedPuzzle:
        """What the other functions need to hash nonces as wide as this one, of a puzzle served."""
        width = len(puzzle.nonce.encode(nonce))
        return PreparedPuzzle(self._algorithm, puzzle, width, self.after_prefix(puzzle.prefix))

    def candidates(self, plan: PreparedPuzzle, nonces: range, limit: int) -> list[int]:
        """Those of these nonces, all the plan's, whose leading word is not above the limit."""
        found = array("Q", bytes(8 * len(nonces)))
        function, at = self._functions["candidates"], found.buffer_info()[0]
        return found[: function(plan.address, nonces.start, len(nonces), limit, at)].tolist()

    def _module(self) -> str:
        return general_module(self._algorithm)

    def _after_prefix(self, prefix: bytes) -> State:
        """The midstate after the prefix's whole blocks."""
        state = array(self._algorithm.word_form, self._algorithm.initial)
        count = len(prefix) // self._algorithm.block_size
        self._functions["midstate"](state.buffer_info()[0], prefix, count)
        return tuple(state)

    def _is_right(self, plan: PreparedPuzzle, nonces: range) -> bool:
        """Whether it finds the lower half of these nonces, as the library does."""
        words = {nonce: layout.word_of(plan.puzzle, plan.puzzle.digest(nonce)) for nonce in nonces}
        limit = sorted(words.values())[len(nonces) // 2]
        return self.candidates(plan, nonces, limit) == [n for n in nonces if words[n] <= limit]


def general_module(algorithm: Algorithm) -> str:
    """LLVM IR of the module."""
    lanes, bits = VECTOR_BITS // algorithm.bits, algorithm.bits
    lines = [
        *vector_declarations(lanes, bits),
        *vector_declarations(1, bits),
        f"declare i{bits} @llvm.bswap.i{bits}(i{bits})",
        "declare i64 @llvm.umin.i64(i64, i64)",
        *block_function("compress", algorithm, lanes),
        *block_function("compress_one", algorithm, 1),
        *_midstate_function(algorithm),
        *_candidates_function(algorithm),
        f"attributes #0 = {{ nounwind {vector_attributes(lanes, bits)} }}",
    ]
    return "\n".join(lines) + "\n"


def _midstate_function(algorithm: Algorithm) -> list[str]:
    """One block after another: of one message, no two can be hashed side by side."""
    code, count = Vectors("c", 1, algorithm.bits), algorithm.block_words
    word, words = code.word, code.local(code.word, count)
    with code.loop("%count") as block:
        with code.repeat(count) as index:
            value = code.load(word, code.cell(word, "%blocks", count, block, index), 1)
            if algorithm.order == "big":
                value = code.set(f"call {word} @llvm.bswap.{word}({word} {value})")
            code.store(word, value, code.element(word, words, index), algorithm.word_size)
        hashed = code.set(f"trunc i64 {end_of(code, algorithm, block)} to i32")
        code.lines.append(f"call void @compress_one(ptr %state, ptr {words}, i32 {hashed}, i32 0)")
    return code.function("void @midstate(ptr %state, ptr %blocks, i64 %count)")


def _candidates_function(algorithm: Algorithm) -> list[str]:
    code = PlanCode(algorithm)
    code.store("i64", 0, total := code.local("i64"))
    code.write_nonce("%first")
    with code.loop("%count", code.lanes) as first:
        with code.repeat(code.lanes) as lane:
            code.copy_to(lane)
            code.count_up()
        code.hash_lanes()
        flags = code.low_bits(_leading_word(code), code.splat("i32", "%limit", code.lanes))
        flags = code.set(f"zext i{code.lanes} {flags} to i64")
        with code.when(code.set(f"icmp ne i64 {flags}, 0")), code.repeat(code.lanes) as lane:
            place, before = code.set(f"add i64 {first}, {lane}"), code.load("i64", total)
            code.break_if(code.set(f"icmp eq i64 {place}, %count"), lane)
            at = code.element("i64", "%found", before)
            code.store("i64", code.set(f"add i64 %first, {place}"), at)
            flag = code.set(f"and i64 {code.set(f'lshr i64 {flags}, {lane}')}, 1")
            code.store("i64", code.set(f"add i64 {before}, {flag}"), total)
    head = "i64 @candidates(ptr %plan, i64 %first, i64 %count, i32 %limit, ptr %found)"
    return code.function(head, f"i64 {code.load('i64', total)}")


def _leading_word(code: PlanCode) -> str:
    algorithm, graph = code.algorithm, Graph(bits=code.bits)
    state = graph.inputs(Kind.VARYING, "state", len(algorithm.initial))
    little, offset = (graph.input(Kind.UNIFORM, f"{name} 0") for name in ("little", "offset"))
    word = as_ranked(little.choose(last_bytes(algorithm, state), first_bytes(algorithm, state)))
    return code.write(graph, [(word + offset).operand()], code.read)[0][0]
