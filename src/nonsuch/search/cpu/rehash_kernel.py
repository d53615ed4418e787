"""The general code of SHA-256 with one more function, with which a pool rehashes shares.

    i64 extremes(u8 *plan, u8 *table, u256 *ranks, u64 *nonces, i64 count)

    if the nonces do not ascend: return -1
    for each eight nonces:
        hash them side by side
        for each nonce: rank, as a number of 256 bits; is it lower, or higher, than any before?
    note the lowest and the highest rank in `ranks`
    return the index of the lowest; of equal ones the first

It takes a tenth of the time of `hashlib`, of which each call hashes one message and takes three
times as long as the hashing itself.
"""

from __future__ import annotations

import ctypes
from array import array
from collections.abc import Sequence
from typing import ClassVar

from nonsuch.search.cpu.generic_kernel import GeneralCode
from nonsuch.search.cpu.message_plan import (
    ANY_BASE,
    VECTOR_BITS,
    PlanCode,
    Plans,
    in_rank_order,
)
from nonsuch.search.trace.graph import WORD_SIZE, Graph, Kind
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.work.puzzle import DIGEST_BITS, DIGEST_SIZE, Puzzle
from nonsuch.work.shares import Extremes, hashed_extremes

_BASES = 10, 16, 256, ANY_BASE
"""The usual bases have an `extremes` of their own: to divide by a constant is much faster."""

_RANKS = "mask", "origin", "lowest", "highest"
"""The code reads the first two numbers, and writes the others."""

_PROTOTYPE = ctypes.PYFUNCTYPE(
    ctypes.c_int64, *[ctypes.c_char_p] * 2, *[ctypes.c_void_p] * 2, ctypes.c_int64
)
"""A call is so short that it keeps the interpreter lock."""


class PreparedPuzzle:
    """What the code needs for the nonces of `puzzle` in [start, stop). For one thread at a time."""

    def __init__(self, puzzle: Puzzle, plans: Plans, nonce: int) -> None:
        self.puzzle = puzzle
        nonces = plans.digits.nonces(plans.digits.width_of(nonce))
        self.start, self.stop = nonces.start, nonces.stop
        base, *others = {*map(len, plans.digits.classes)}
        self.function = f"extremes{ANY_BASE if others or base not in _BASES else base}"
        mask = (1 << puzzle.rank_bits) - 1 << DIGEST_BITS - puzzle.rank_bits
        numbers = (rank.to_bytes(DIGEST_SIZE, "little") for rank in (mask, puzzle.origin, 0, 0))
        ranks = array("B", b"".join(numbers))
        self.arguments = plans.at(nonce)[0], plans.table, ranks.buffer_info()[0]
        self.lowest = memoryview(ranks)[-2 * DIGEST_SIZE : -DIGEST_SIZE]
        self.highest = memoryview(ranks)[-DIGEST_SIZE:]


class ExtremesCode(GeneralCode):
    """Raises `KernelUnavailable` if this machine cannot run it."""

    may_be_wide: ClassVar = False
    prototypes: ClassVar = GeneralCode.prototypes | {f"extremes{b}": _PROTOTYPE for b in _BASES}

    def __init__(self) -> None:
        super().__init__(SHA256)

    def prepared(self, puzzle: Puzzle, nonce: int) -> PreparedPuzzle:
        """What `extremes` needs for nonces as wide as this one, of a puzzle that is served."""
        return PreparedPuzzle(puzzle, self.plans(puzzle), nonce)

    def extremes(self, plan: PreparedPuzzle, nonces: Sequence[int]) -> Extremes | None:
        """As `hashed_extremes` says them, of nonces that lie between the plan's first and last."""
        try:
            numbers = array("Q", nonces)
        except OverflowError:
            return None  # No nonce between the first and the last is as large as that.
        function = self._functions[plan.function]
        index = function(*plan.arguments, numbers.buffer_info()[0], len(numbers))
        if index < 0:
            return None
        lowest = int.from_bytes(plan.lowest, "little")
        return (lowest, nonces[index]), int.from_bytes(plan.highest, "little")

    def _module_ir(self, sha: str | None) -> str:
        lines = (line for base in _BASES for line in _extremes_function(base))
        return "\n".join([super()._module_ir(sha), "declare i256 @llvm.bswap.i256(i256)", *lines])

    def _agrees_with_hashlib(self, puzzle: Puzzle, nonces: range) -> bool:
        plan = self.prepared(puzzle, nonces.start)
        return self.extremes(plan, nonces) == hashed_extremes(puzzle, nonces)


def _rank_address(code: PlanCode, name: str) -> str:
    return code.element("i8", "%ranks", DIGEST_SIZE * _RANKS.index(name))


def _extremes_function(base: int) -> list[str]:
    """For nonces with digits of this base; with `ANY_BASE`, of any."""
    code = PlanCode(SHA256, VECTOR_BITS, base)
    code.entry.append("%place = alloca i64, align 8")
    code.store("i256", "-1", _rank_address(code, "lowest"))
    code.store("i256", "0", _rank_address(code, "highest"))
    code.store("i64", "0", "%place")
    with code.loop("%count", code.lanes) as first:
        last = code.set("sub i64 %count, 1")
        with code.repeat(code.lanes) as lane:  # Lanes behind the last nonce repeat it.
            ahead = code.set(f"add i64 {first}, {lane}")
            index = code.set(f"call i64 @llvm.umin.i64(i64 {ahead}, i64 {last})")
            code.write_nonce(code.load("i64", code.element("i64", "%nonces", index)), lane)
        code.hash_lanes()
        _emit_rank_comparison(code, first)
    _emit_order_check(code)
    best = code.load("i64", "%place")
    head = f"i64 @extremes{base}(ptr %plan, ptr %table, ptr %ranks, ptr %nonces, i64 %count)"
    return code.function(head, f"i64 {best}")


def _emit_rank_comparison(code: PlanCode, first: str) -> None:
    """Hold each digest against the lowest and the highest before it."""
    graph, count = Graph(), len(SHA256.initial)
    words = [in_rank_order(word).operand() for word in graph.inputs(Kind.VARYING, "state", count)]
    digests = code.local(code.vector, count)
    code.store_all(digests, [word for (word,) in code.write(graph, words, code.read)])
    mask, origin = (code.load("i256", _rank_address(code, name)) for name in ("mask", "origin"))
    little = code.set(f"icmp ne i64 {code.field('little')}, 0")
    left = code.set(f"sub i64 %count, {first}")
    with code.loop(code.set(f"call i64 @llvm.umin.i64(i64 {left}, i64 {code.lanes})")) as lane:
        rank = "0"
        for word in range(count):
            part = code.load("i32", code.cell("i32", digests, code.lanes, word, lane), WORD_SIZE)
            rank = code.set(f"shl i256 {rank}, 32")
            rank = code.set(f"or i256 {rank}, {code.set(f'zext i32 {part} to i256')}")
        swapped = code.set(f"call i256 @llvm.bswap.i256(i256 {rank})")
        rank = code.set(f"select i1 {little}, i256 {swapped}, i256 {rank}")
        rank = code.set(f"and i256 {rank}, {mask}")
        rank = code.set(f"sub i256 {rank}, {origin}")
        for name, comparison in (("lowest", "ult"), ("highest", "ugt")):
            at = _rank_address(code, name)
            before = code.load("i256", at)
            beyond = code.set(f"icmp {comparison} i256 {rank}, {before}")
            code.store("i256", code.set(f"select i1 {beyond}, i256 {rank}, i256 {before}"), at)
            if name == "lowest":
                index = code.set(f"add i64 {first}, {lane}")
                best = code.load("i64", "%place")
                best = code.set(f"select i1 {beyond}, i64 {index}, i64 {best}")
                code.store("i64", best, "%place")


def _emit_order_check(code: PlanCode) -> None:
    """Nonces that do not ascend have no best."""
    with code.loop(code.set("sub i64 %count, 1")) as index:
        at = code.element("i64", "%nonces", index)
        this, following = code.load("i64", at), code.load("i64", code.element("i64", at, "1"))
        rises = code.set(f"icmp ult i64 {this}, {following}")
        best = code.load("i64", "%place")
        code.store("i64", code.set(f"select i1 {rises}, i64 {best}, i64 -1"), "%place")
