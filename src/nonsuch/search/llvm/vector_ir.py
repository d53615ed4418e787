"""The nodes of a traced graph as LLVM IR on vectors, one nonce in each lane.

With several vectors (`ways`), every varying node is written once for each, side by side, so that
the processor finds independent work while a chain of rounds waits for its own results.

What LLVM knows better is left to it: it chooses the instructions of a rotation, and fuses most
pairs of logical operations into AVX-512's `vpternlog`. It does not recognise a majority or a parity
of three if two rounds share an `a ^ b`, so these are named by their truth tables.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence

from nonsuch.search.llvm.llvm_text import Code, vector_of
from nonsuch.search.trace.graph import (
    TRUTH_TABLES,
    WORD_BITS,
    Graph,
    Input,
    Loop,
    LoopResult,
    Operand,
    Operation,
    Reference,
    Rotation,
)
from nonsuch.search.trace.hashes.algorithm import Algorithm
from nonsuch.search.trace.layouts import trace_block

Names = list[str]
"""The vectors of one word: one for each way. Those of a uniform word are the same."""

Read = Callable[[str, int], Names]
"""Writes the code for an input, of which it gets the two parts of the name: "state" and 3."""

_TERNARY_LOGIC = {32: "llvm.x86.avx512.pternlog.d.512", 64: "llvm.x86.avx512.pternlog.q.512"}
_FLOATS = {32: "float", 64: "double"}


class Vectors(Code):
    """Writes operations on `ways` vectors of `lanes` words. It names its tables after `letter`."""

    def __init__(self, letter: str, lanes: int, bits: int = WORD_BITS, ways: int = 1) -> None:
        super().__init__(letter)
        self.lanes, self.bits, self.ways = lanes, bits, ways
        self.word, self.vector = f"i{bits}", f"<{lanes} x i{bits}>"
        self.size = lanes * bits // 8

    def spread(self, at: str) -> Names:
        """The word at an address, in all lanes."""
        word = self.load(self.word, at, self.bits // 8)
        return [self.splat(self.word, word, self.lanes)] * self.ways

    def store_all(self, memory: str, vectors: Sequence[str], first: int = 0) -> None:
        """Write vectors one after the other, from the element `first` on."""
        for index, name in enumerate(vectors, first):
            self.store(self.vector, name, self.element(self.vector, memory, index), self.size)

    def low_bits(self, words: str, limits: str) -> str:
        """One bit for each lane: whether the lowest 32 bits of its word are not above its limit."""
        narrow = f"<{self.lanes} x i32>"
        if self.bits > WORD_BITS:
            words = self.set(f"trunc {self.vector} {words} to {narrow}")
        flags = self.set(f"icmp ule {narrow} {words}, {limits}")
        return self.set(f"bitcast <{self.lanes} x i1> {flags} to i{self.lanes}")

    def write(self, graph: Graph, outputs: Sequence[Operand], read: Read) -> list[Names]:
        """Write all that these words need. An input is read just before its first use."""
        names: dict[Operand, Names] = {}

        def name(operand: Operand) -> Names:
            if isinstance(operand, int):
                return [self.constant(operand)] * self.ways
            if operand not in names:
                operation = graph.nodes[operand.node].operation
                assert isinstance(operation, Input), "all other nodes are written before their use"
                names[operand] = read(*operation)
            return names[operand]

        for index in graph.live(*outputs):
            if (node := graph.nodes[index]).operands:
                names[Reference(node.kind, index)] = self.node(graph, index, name)
        return [*map(name, outputs)]

    def constant(self, word: int) -> str:
        """A number in all lanes."""
        return vector_of([word] * self.lanes, self.bits)

    def node(self, graph: Graph, index: int, name: Callable[[Operand], Names]) -> Names:
        """Write one node that is no input. `name` knows its operands."""
        _, operation, operands = graph.nodes[index]
        if isinstance(operation, Loop):
            return self._emit_loop(operation, operands, name)
        if isinstance(operation, LoopResult):
            return self._ways_of(name(operands[0]), operation.number)
        assert not isinstance(operation, Input), "the caller reads it"
        ways = [*zip(*map(name, operands), strict=True)]
        results = {way: self._emit_operation(operation, way) for way in dict.fromkeys(ways)}
        return [results[way] for way in ways]

    def passes(self, loop: Loop, count: str | int, words: Sequence[Names], row: Read) -> Names:
        """Write a loop. `row` gets the index of the pass, and which of its values to read.

        Returns the vectors of all results, word after word.
        """
        carried = [name for word in words for name in word]
        with self.repeat(count, self.vector, carried) as index:

            def read(source: str, column: int) -> Names:
                return row(index, column) if source == "value" else self._ways_of(carried, column)

            carried[:] = [
                name for word in self.write(loop.body, loop.results, read) for name in word
            ]
        return carried

    def _emit_loop(
        self, loop: Loop, operands: Sequence[Operand], name: Callable[[Operand], Names]
    ) -> Names:
        """Constant values stand in a table. Others wait in memory, and the table says where."""
        words, values = operands[: len(loop.results)], operands[len(loop.results) :]
        constants = [value for value in values if isinstance(value, int)]
        if len(constants) == len(values):
            table = self.table(self.word, constants)

            def row(index: str, column: int) -> Names:
                return self.spread(self.cell(self.word, table, loop.width, index, column))
        else:
            distinct, size = [*dict.fromkeys(values)], self.size
            memory = self.local(self.vector, len(distinct) * self.ways)
            for slot, value in enumerate(distinct):
                self._store_loop_value(value, name(value), memory, slot * self.ways)
            offsets = [distinct.index(value) * self.ways * size for value in values]
            table = self.table("i64", offsets)

            def row(index: str, column: int) -> Names:
                offset = self.load("i64", self.cell("i64", table, loop.width, index, column))
                at = self.element("i8", memory, offset)
                addresses = (self.element(self.vector, at, way) for way in range(self.ways))
                return [self.load(self.vector, address, size) for address in addresses]

        return self.passes(loop, len(values) // loop.width, [*map(name, words)], row)

    def _store_loop_value(self, _value: Operand, names: Names, memory: str, first: int) -> None:
        self.store_all(memory, names, first)

    def _ways_of(self, names: Names, word: int) -> Names:
        return names[word * self.ways : (word + 1) * self.ways]

    def _emit_operation(self, operation: Operation | Rotation, operands: Sequence[str]) -> str:
        match operation:
            case Rotation():
                return self._emit_rotation(operation, *operands)
            case Operation.ADD:
                return self._emit_fence(self._emit_op("add", *operands))
            case Operation.XOR | Operation.AND | Operation.OR:
                return self._emit_op(operation.value, *operands)
            case Operation.SWAP:
                return self._intrinsic(f"llvm.bswap.v{self.lanes}{self.word}", operands)
            case Operation.CHOOSE:
                e, f, g = operands
                return self._emit_op("xor", g, self._emit_op("and", e, self._emit_op("xor", f, g)))
            case Operation.MAJORITY | Operation.PARITY:
                table = f", i32 {TRUTH_TABLES[operation]}"
                return self._intrinsic(_TERNARY_LOGIC[self.bits], operands, table)

    def _emit_rotation(self, rotation: Rotation, word: str) -> str:
        function = f"llvm.fshr.v{self.lanes}{self.word}"
        terms = [self._intrinsic(function, (word, word, self.constant(n))) for n in rotation.counts]
        if rotation.shift:
            terms.append(self._emit_op("lshr", word, self.constant(rotation.shift)))
        return self._emit_fence(functools.reduce(functools.partial(self._emit_op, "xor"), terms))

    def _emit_fence(self, name: str) -> str:
        """The same vector, behind a fence that becomes no instruction.

        Otherwise LLVM spends half of its time looking for known bits in a hash, and finds none.
        """
        if self.lanes == 1:  # The fence is for floats, which have other registers than one word.
            return name
        floats = f"<{self.lanes} x {_FLOATS[self.bits]}>"
        name = self.set(f"bitcast {self.vector} {name} to {floats}")
        fence = f"@llvm.arithmetic.fence.v{self.lanes}f{self.bits}"
        name = self.set(f"call {floats} {fence}({floats} {name})")
        return self.set(f"bitcast {floats} {name} to {self.vector}")

    def _intrinsic(self, function: str, operands: Sequence[str], more: str = "") -> str:
        arguments = ", ".join(f"{self.vector} {operand}" for operand in operands)
        return self.set(f"call {self.vector} @{function}({arguments}{more})")

    def _emit_op(self, operation: str, left: str, right: str) -> str:
        return self.set(f"{operation} {self.vector} {left}, {right}")


def block_function(name: str, algorithm: Algorithm, lanes: int, *, loops: bool = True) -> list[str]:
    """LLVM IR of one block for `lanes` nonces: `name(ptr state, ptr words, i32 hashed, i32 last)`.

    The pointers lead to vectors: those of the state, which are replaced, and those of the message.
    The numbers are the other fields of a `WordBlock`. Without `loops`, all rounds are written out.
    """
    code, align = Vectors(f"{name}.", lanes, algorithm.bits), lanes * algorithm.word_size

    def read(source: str, index: int) -> Names:
        if source in ("state", "message"):
            return [code.load(code.vector, code.element(code.vector, f"%{source}", index), align)]
        word = f"%{source}"
        if algorithm.bits > WORD_BITS:
            word = code.set(f"{'sext' if source == 'is_last' else 'zext'} i32 {word} to i64")
        return [code.splat(code.word, word, lanes)]

    state = code.write(*trace_block(algorithm, loops=loops), read)
    code.store_all("%state", [word for (word,) in state])
    arguments = "ptr %state, ptr %message, i32 %hashed, i32 %is_last"
    return code.function(f"internal void @{name}({arguments})")


def vector_attributes(lanes: int, bits: int = WORD_BITS) -> str:
    """The attributes of a function that computes with vectors of `lanes` words."""
    return (
        f'alignstack=64 "stackrealign" "prefer-vector-width"="{bits * lanes}"'
        f' "min-legal-vector-width"="{bits * lanes}"'
    )


def vector_declarations(lanes: int, bits: int = WORD_BITS, *, ternary: bool = False) -> list[str]:
    """The intrinsics that the code calls."""
    vector, floats = f"<{lanes} x i{bits}>", f"<{lanes} x {_FLOATS[bits]}>"
    lines = [
        f"declare {vector} @llvm.fshr.v{lanes}i{bits}({vector}, {vector}, {vector})",
        f"declare {vector} @llvm.bswap.v{lanes}i{bits}({vector})",
        f"declare {floats} @llvm.arithmetic.fence.v{lanes}f{bits}({floats})",
    ]
    if ternary:
        lines.append(f"declare {vector} @{_TERNARY_LOGIC[bits]}({vector}, {vector}, {vector}, i32)")
    return lines
