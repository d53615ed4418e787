"""One compiled module for each hash function, for any puzzle: 4 to 16 nonces side by side.

The kernels are generated for one layout of a message each, and are the fastest. This code reads the
layout from a plan instead (`message_plan.py`), so that it is compiled once for all puzzles. A
search takes it for nonces of few digits, for many candidates, and until a kernel is there.
If it `uses_sha`, it hashes its lanes with SHA instructions.

    i64 candidates(u8 *plan, u8 *table, u64 first, i64 count, u32 limit, u64 *found, i64 room)

    hash `count` nonces from `first` on, row by row; a table has the lowest digits of a row
    write those whose leading word is <= limit to `found`, and return how many they are
    end early if they fill its `room`

    void midstate(word *state, u8 *blocks, i64 count, i64 blocks_before)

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
from nonsuch.search.cpu.backends import feature_groups, host_processor
from nonsuch.search.cpu.message_plan import (
    VECTOR_BITS,
    WIDE_VECTOR_BITS,
    PlanCode,
    Plans,
    block_end,
    in_rank_order,
    packed,
    word_of_block,
)
from nonsuch.search.cpu.shaext import sha_block_function
from nonsuch.search.llvm import jit
from nonsuch.search.llvm.vector_ir import (
    Vectors,
    block_function,
    vector_attributes,
    vector_declarations,
)
from nonsuch.search.trace import fields
from nonsuch.search.trace.graph import Graph, Kind
from nonsuch.search.trace.hashes import DOUBLE, algorithm_of
from nonsuch.search.trace.hashes.algorithm import Algorithm, State
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.search.trace.layouts import first_bytes, last_bytes
from nonsuch.support.system import processors
from nonsuch.work.nonce import Alphabet, Hex, Raw, digits_of
from nonsuch.work.puzzle import Puzzle

PREFIXES_KEPT_MAX = 16
"""Prefixes whose midstate is remembered: a miner has leases of some jobs in turn."""

WIDE_NONCES_MIN = 4096
"""For fewer nonces, the shorter vectors are used even with AVX-512. On some processors, long ones
lower the clock for a while, which slows down the Python between two calls by a fifth."""

_PROBES = (
    Puzzle(b"decimal", origin=3**161),
    Puzzle(bytes(150), Hex(8), bytes(150), highest=True),
    Puzzle(b"alphabet", Alphabet("nosuch", 1, 12), backwards=True),
    Puzzle(bytes(124), Raw(8, "little"), order="little"),
)
_PROBED = range(10**9, 10**9 + 20)

_NO_NONCE = array("Q", [0])

_INTEGER, _POINTER, _BYTES = ctypes.c_int64, ctypes.c_void_p, ctypes.c_char_p


class GeneralCode:
    """The functions of the module. Raises `KernelUnavailable` if this machine cannot run them."""

    may_be_wide: ClassVar = True
    prototypes: ClassVar = {
        "midstate": ctypes.CFUNCTYPE(None, _POINTER, _BYTES, _INTEGER, _INTEGER),
        "candidates": ctypes.CFUNCTYPE(
            _INTEGER, _BYTES, _BYTES, ctypes.c_uint64, _INTEGER, ctypes.c_uint32, _POINTER, _INTEGER
        ),
    }

    def __init__(self, algorithm: Algorithm) -> None:
        self._algorithm = algorithm
        self._initial = packed(algorithm, algorithm.initial)
        processor = host_processor()
        module = self._module_ir(processors.architecture() if uses_sha(algorithm) else None)
        self._functions = jit.compile_functions(module, processor, self.prototypes)
        self._narrow = self._wide = self._functions["candidates"]
        if self.may_be_wide and "avx512" in feature_groups():
            module, wanted = wide_module(algorithm), {"candidates": self.prototypes["candidates"]}
            self._wide = jit.compile_functions(module, processor, wanted)["candidates"]
        # Of the object, not of the class, so that it is forgotten with the code.
        self.after_prefix = functools.lru_cache(PREFIXES_KEPT_MAX)(self.midstate)
        names = algorithm.name, *(name for name, inner in DOUBLE.items() if inner is algorithm)
        for probe, name in product(_PROBES, names):
            if not self._agrees_with_hashlib(replace(probe, hash=name), _PROBED):
                raise KernelUnavailable("the generated code does not hash as hashlib does")

    @staticmethod
    def serving(puzzle: Puzzle) -> Algorithm | None:
        """The function whose code can hash this puzzle's messages; None if no code can."""
        fits = digits_of(puzzle.nonce) is not None and len(puzzle.suffix) <= fields.SUFFIX_BYTES_MAX
        return algorithm_of(puzzle) if fits else None

    def plans(self, puzzle: Puzzle) -> Plans:
        """What the other functions need to hash the nonces of a puzzle that is served."""
        algorithm, midstate = self._algorithm, self._initial
        if len(puzzle.prefix) >= algorithm.block_size:
            midstate = packed(algorithm, self.after_prefix(puzzle.prefix))
        return Plans(algorithm, puzzle, midstate)

    def candidates(self, plans: Plans, start: int, stop: int, limit: int, room: int) -> list[int]:
        """The nonces whose leading word is not above the limit; only the first `room` of them."""
        function = self._narrow if stop - start < WIDE_NONCES_MIN else self._wide
        found, count = _NO_NONCE * room, 0
        at = found.buffer_info()[0]
        while start < stop and count < room:
            plan, end = plans.at(start)
            length = min(stop, end) - start
            count += function(plan, plans.table, start, length, limit, at + 8 * count, room - count)
            start = end
        return found[:count].tolist()

    def midstate(self, blocks: bytes, state: State = (), hashed: int = 0) -> State:
        """As the function in `trace/midstates.py`, but compiled."""
        algorithm, size = self._algorithm, self._algorithm.block_size
        words = array(algorithm.word_form, state or algorithm.initial)
        self._functions["midstate"](
            words.buffer_info()[0], blocks, len(blocks) // size, hashed // size
        )
        return tuple(words)

    def _module_ir(self, sha: str | None) -> str:
        return general_module(self._algorithm, sha)

    def _agrees_with_hashlib(self, puzzle: Puzzle, nonces: range) -> bool:
        """Whether it finds the lower half of these nonces, as the library does."""
        words = {nonce: fields.word_of(puzzle, puzzle.digest(nonce)) for nonce in nonces}
        limit = sorted(words.values())[len(nonces) // 2]
        lower, plans = [n for n in nonces if words[n] <= limit], self.plans(puzzle)
        return all(
            self.candidates(plans, nonces.start, stop, limit, len(lower)) == lower
            for stop in (nonces.stop, nonces.start + WIDE_NONCES_MIN)
        )


def uses_sha(algorithm: Algorithm) -> bool:
    """Whether the code has SHA instructions here. The vectors of AVX-512 may be faster."""
    groups = feature_groups()
    return algorithm.whole is SHA256 and "sha" in groups and "avx512" not in groups


def general_module(algorithm: Algorithm, sha: str | None = None) -> str:
    """LLVM IR of the module. `sha` is the architecture whose SHA instructions it uses."""
    one_lane = (
        *vector_declarations(1, algorithm.bits),
        *block_function("compress_one", algorithm, 1),
    )
    more = [*one_lane, *_midstate_function(algorithm)]
    return _assemble_module(algorithm, VECTOR_BITS, more, sha)


def wide_module(algorithm: Algorithm) -> str:
    """LLVM IR of `candidates` alone, for AVX-512."""
    return _assemble_module(algorithm, WIDE_VECTOR_BITS, [])


def _assemble_module(
    algorithm: Algorithm, vector_bits: int, more: list[str], sha: str | None = None
) -> str:
    name, lanes, bits = "compress", vector_bits // algorithm.bits, algorithm.bits
    lines = [
        *vector_declarations(lanes, bits),
        f"declare i{bits} @llvm.bswap.i{bits}(i{bits})",
        "declare i64 @llvm.umin.i64(i64, i64)",
        "declare i64 @llvm.umax.i64(i64, i64)",
        *(sha_block_function(name, lanes, sha) if sha else block_function(name, algorithm, lanes)),
        *_candidates_function(algorithm, vector_bits),
        *more,
        f"attributes #0 = {{ nounwind {vector_attributes(lanes, bits)} }}",
    ]
    return "\n".join(lines) + "\n"


def _midstate_function(algorithm: Algorithm) -> list[str]:
    """One block after another: of one message, no two can be hashed side by side."""
    code, count = Vectors("c", 1, algorithm.bits), algorithm.block_words
    word, words = code.word, code.local(code.word, count)
    with code.loop("%count") as block:
        with code.repeat(count) as index:
            value = word_of_block(code, algorithm, "%blocks", block, index)
            code.store(word, value, code.element(word, words, index), algorithm.word_size)
        end = block_end(code, algorithm, code.set(f"add i64 %blocks_before, {block}"))
        hashed = code.set(f"trunc i64 {end} to i32")
        code.lines.append(f"call void @compress_one(ptr %state, ptr {words}, i32 {hashed}, i32 0)")
    return code.function("void @midstate(ptr %state, ptr %blocks, i64 %count, i64 %blocks_before)")


def _candidates_function(algorithm: Algorithm, vector_bits: int) -> list[str]:
    """Indices count from the start of the first row, of which the first `skipped` are left out."""
    code = PlanCode(algorithm, vector_bits)
    code.store("i64", 0, total := code.local("i64"))
    row, number = code.field("row"), code.number_of("%first")
    skipped = code.set(f"urem i64 {number}, {row}")
    zero, stop = code.set(f"sub i64 {number}, {skipped}"), code.set(f"add i64 {skipped}, %count")
    rows = code.set(f"udiv i64 {code.set(f'sub i64 {stop}, 1')}, {row}")
    with code.repeat(code.set(f"add i64 {rows}, 1")) as row_index:
        begin = code.set(f"mul i64 {row_index}, {row}")
        code.write_row(code.set(f"add i64 {zero}, {begin}"))
        first = code.set(f"call i64 @llvm.umax.i64(i64 {begin}, i64 {skipped})")
        end = code.set(f"add i64 {begin}, {row}")
        end = code.set(f"call i64 @llvm.umin.i64(i64 {end}, i64 {stop})")
        with code.repeat(code.set(f"sub i64 {end}, {first}"), step=code.lanes) as done:
            index = code.set(f"add i64 {first}, {done}")
            code.write_lanes(code.set(f"sub i64 {index}, {begin}"))
            code.hash_lanes()
            nonce = code.set(f"add i64 %first, {code.set(f'sub i64 {index}, {skipped}')}")
            _emit_store_hits(code, nonce, code.set(f"sub i64 {end}, {index}"), total, row_index)
    arguments = "ptr %plan, ptr %table, i64 %first, i64 %count, i32 %limit, ptr %found, i64 %room"
    return code.function(f"i64 @candidates({arguments})", f"i64 {code.load('i64', total)}")


def _emit_store_hits(code: PlanCode, first: str, count: str, total: str, outer: str) -> None:
    """Those among the first `count` lanes. Leaves the `outer` loop if there is no more room."""
    flags = code.low_bits(_emit_leading_word(code), code.splat("i32", "%limit", code.lanes))
    flags = code.set(f"zext i{code.lanes} {flags} to i64")
    with code.when(code.set(f"icmp ne i64 {flags}, 0")), code.repeat(code.lanes) as lane:
        code.break_if(code.set(f"icmp eq i64 {lane}, {count}"), lane)
        before = code.load("i64", total)
        at = code.element("i64", "%found", before)
        code.store("i64", code.set(f"add i64 {first}, {lane}"), at)
        flag = code.set(f"and i64 {code.set(f'lshr i64 {flags}, {lane}')}, 1")
        code.store("i64", after := code.set(f"add i64 {before}, {flag}"), total)
        code.break_if(code.set(f"icmp eq i64 {after}, %room"), outer)


def _emit_leading_word(code: PlanCode) -> str:
    algorithm, graph = code.algorithm, Graph(bits=code.bits)
    state = graph.inputs(Kind.VARYING, "state", len(algorithm.initial))
    little, offset = (graph.input(Kind.UNIFORM, name) for name in ("little", "offset"))
    word = in_rank_order(little.choose(last_bytes(algorithm, state), first_bytes(algorithm, state)))
    return code.write(graph, [(word + offset).operand()], code.read)[0][0]
