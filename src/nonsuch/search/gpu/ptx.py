"""The traced graph as PTX, which NVIDIA's driver compiles for its card: one nonce in each thread.

A multiprocessor has two units for integers. One does logic, shifts and additions, and the other one
multiplies. A compiler leaves the multiplier almost idle in a hash function. So a `Mix` writes some
operations as products with a power of two that the compiler cannot know:

    x + y        x * 1 + y
    x >> n       the high half of x * 2**(32 - n)
    rotation     the sum of both halves of that product

The text depends only on the layout and the mix, because the driver caches its code by the text.
"""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from nonsuch.search.gpu.job_format import (
    FOUND_MAX,
    GROUP,
    HEADER_WORDS,
    SLOTS,
    Header,
    chunk_words,
    state_words,
)
from nonsuch.search.trace.fields import ROW_WORDS
from nonsuch.search.trace.graph import (
    TRUTH_TABLES,
    WORD_BITS,
    WORD_MASK,
    WORD_SIZE,
    GraphNode,
    Input,
    Kind,
    Loop,
    LoopResult,
    Operand,
    Operation,
    Reference,
    Rotation,
    is_varying,
)
from nonsuch.search.trace.layouts import Layout

ENTRY = "scan"

PREAMBLE = ".version 6.0\n.target sm_50\n.address_size 64\n"
"""This target serves all cards since 2014, and has logic with three inputs."""

UNIFORM_REGISTERS_MAX = 64
"""Uniform words that a thread keeps in registers, of which it has 255. The others wait in shared
memory, once for each row: a long suffix has hundreds of them."""

Halves = list[str]
"""The registers of a word: one, or two for 64 bits. The lowest comes first."""


class Mix(NamedTuple):
    """Which part of the loop's operations of each kind the multiplier does, from 0 to 1."""

    additions: float = 0
    shifts: float = 0
    rotations: float = 0


def ptx_source(layout: Layout, mix: Mix) -> str:
    """The module for this layout.

    Its kernel takes the buffers of `job_format.py`, and the bytes of one table of `low`.
    """
    return _KernelWriter(layout, mix).text()


class _Instructions:
    """Writes operations on words. Each result gets a new register."""

    def __init__(self, mix: Mix) -> None:
        self.lines: list[str] = []
        self.mix = mix
        self.registers = 0
        self._written: Counter[str] = Counter()

    def emit(self, instruction: str, *operands: str | int) -> str:
        """Write one instruction. Returns the register of its result."""
        self.registers += 1
        self.lines.append(f"{instruction} %r{self.registers}, {', '.join(map(str, operands))};")
        return f"%r{self.registers}"

    def bitwise(self, instruction: str, words: Sequence[Halves], *more: int) -> Halves:
        """The same instruction for each half."""
        return [self.emit(instruction, *halves, *more) for halves in zip(*words, strict=True)]

    def add(self, a: Halves, b: Halves, *, may_multiply: bool) -> Halves:
        """The sum of two words."""
        if not (may_multiply and self._is_multipliers_turn("additions")):
            return [self.emit("add.u32", a[0], b[0])] if len(a) == 1 else self._add_pairs(a, b)
        one = self._power(0)
        if len(a) == 1:
            return [self.emit("mad.lo.u32", a[0], one, b[0])]
        low, high = self._product_plus(a[0], one, b)
        return [low, self.emit("mad.lo.u32", a[1], one, high)]

    def rotation(self, word: Halves, rotation: Rotation) -> Halves:
        """One rotation, or the exclusive or of three terms."""
        terms = [self._rotated(word, count) for count in rotation.counts]
        if rotation.shift:
            terms.append(self._shifted(word, rotation.shift))
        if len(terms) == 1:
            return terms[0]
        return self.bitwise("lop3.b32", terms, TRUTH_TABLES[Operation.PARITY])

    def _add_pairs(self, a: Halves, b: Halves) -> Halves:
        """The compiler joins two such additions, but not two with an explicit carry."""
        self.lines.append(
            f"mov.b64 %x, {{{', '.join(a)}}}; mov.b64 %y, {{{', '.join(b)}}};"
            " add.u64 %x, %x, %y; mov.b64 {%a, %b}, %x;"
        )
        return [self.emit("mov.b32", "%a"), self.emit("mov.b32", "%b")]

    def _rotated(self, word: Halves, count: int) -> Halves:
        exchanges, count = divmod(count, WORD_BITS)
        word = word[::-1] if exchanges else word
        if not count:
            return word
        if not self._is_multipliers_turn("rotations"):
            return self.bitwise("shf.r.wrap.b32", (word, word[::-1]), count)
        factor, one = self._power(WORD_BITS - count), self._power(0)
        lows, highs = zip(
            *(self._product_plus(half, factor, ["0", "0"]) for half in word), strict=True
        )
        return [self.emit("mad.lo.u32", a, one, b) for a, b in zip(highs, lows[::-1], strict=True)]

    def _shifted(self, word: Halves, count: int) -> Halves:
        if self._is_multipliers_turn("shifts"):
            top = self.emit("mul.hi.u32", word[-1], self._power(WORD_BITS - count))
        else:
            top = self.emit("shr.u32", word[-1], count)
        return [top] if len(word) == 1 else [self.emit("shf.r.wrap.b32", *word, count), top]

    def _product_plus(self, a: str, b: str, addend: Halves) -> Halves:
        """These two become one instruction of the card. `mad.wide` would become three."""
        low, high = addend
        return [self.emit("mad.lo.cc.u32", a, b, low), self.emit("madc.hi.u32", a, b, high)]

    def _power(self, exponent: int) -> str:
        """A program could change this table, so the compiler does not use its values."""
        return self.emit("ld.const.u32", f"[powers+{WORD_SIZE * exponent}]")

    def _is_multipliers_turn(self, kind: str) -> bool:
        """True for the mix's part of the calls, at even distances."""
        self._written[kind] += 1
        part, number = getattr(self.mix, kind), self._written[kind]
        return int(part * number) > int(part * (number - 1))


class _KernelWriter:
    """Writes the uniform nodes, and then the loop over the lanes of one thread."""

    def __init__(self, layout: Layout, mix: Mix) -> None:
        self._layout, self._mix = layout, mix
        self._graph, self._output = layout.traced(ternary=True, zeros=True)
        self._halves = self._graph.bits // WORD_BITS
        live = {index: self._graph.nodes[index] for index in self._graph.live(self._output)}
        self._uniform = [index for index, node in live.items() if node.kind is Kind.UNIFORM]
        self._varying = [index for index, node in live.items() if node.kind is Kind.VARYING]
        operands = itertools.chain.from_iterable(live[index].operands for index in self._varying)
        kept = {o.node for o in operands if isinstance(o, Reference) and o.kind is Kind.UNIFORM}
        shared = sorted(kept)[UNIFORM_REGISTERS_MAX // self._halves :]
        self._shared = {index: slot * self._halves for slot, index in enumerate(shared)}
        self._words: dict[int, Halves] = {}
        self._code = _Instructions(Mix())

    def text(self) -> str:
        """The whole module."""
        code = self._code
        # With an odd number of words, two rows never wait for the same bank of shared memory.
        shared_bytes = WORD_SIZE * (len(self._shared) * self._halves | 1)
        self._write_nodes(self._uniform)
        code.lines.append('NEXT_LANE:\n.pragma "nounroll";')
        code.mix = self._mix
        self._write_nodes(self._varying)
        word = self._words[self._output.node][0]
        header = [
            f"ld.global.nc.u32 %{name}, [%job+{WORD_SIZE * n}];"
            for n, name in enumerate(Header._fields)
        ]
        powers = ", ".join(str(1 << exponent) for exponent in range(WORD_BITS))
        return f"""{PREAMBLE}
.visible .const .align 4 .u32 powers[{WORD_BITS}] = {{{powers}}};
.visible .entry {ENTRY}(
.param .u64 job, .param .u64 rows_table, .param .u64 low, .param .u64 found, .param .u32 table_bytes
) .maxntid {GROUP} .minnctapersm 1 {{
.shared .align 4 .b8 uniform_words[{GROUP // SLOTS * shared_bytes}];
.reg .b32 %r<{code.registers + 1}>, {", ".join(f"%{name}" for name in Header._fields)};
.reg .b32 %a, %b, %number, %lane, %table_bytes, %shared;
.reg .b64 %job, %chunk, %digits, %low, %at, %x, %y;
.reg .pred %p;
ld.param.u64 %job, [job];
{"\n".join(header)}
mov.u32 %a, %ctaid.x; mov.u32 %b, %tid.x;
rem.u32 %lane, %b, {SLOTS}; div.u32 %b, %b, {SLOTS};
mad.lo.u32 %number, %a, {GROUP // SLOTS}, %b;
setp.ge.u32 %p, %number, %rows; @%p ret;
mov.u32 %shared, uniform_words; mad.lo.u32 %shared, %b, {shared_bytes}, %shared;
add.u32 %b, %row, %number; div.u32 %a, %b, %chunk_rows; rem.u32 %b, %b, %chunk_rows;
mad.wide.u32 %chunk, %a, {WORD_SIZE * chunk_words(self._layout)}, %job;
ld.param.u64 %digits, [rows_table]; mad.wide.u32 %digits, %b, {WORD_SIZE * ROW_WORDS}, %digits;
ld.param.u64 %low, [low]; mad.wide.u32 %low, %lane, {WORD_SIZE}, %low;
ld.param.u32 %table_bytes, [table_bytes];
{"\n".join(code.lines)}
setp.le.u32 %p, {word}, %limit; @!%p bra NO_CANDIDATE;
ld.param.u64 %at, [found]; atom.global.add.u32 %a, [%at], 1;
setp.ge.u32 %p, %a, {FOUND_MAX}; @%p bra NO_CANDIDATE;
mad.wide.u32 %at, %a, {2 * WORD_SIZE}, %at; mad.lo.u32 %a, %number, %lanes, %lane;
st.global.u32 [%at+{WORD_SIZE}], %a; st.global.u32 [%at+{2 * WORD_SIZE}], {word};
NO_CANDIDATE:
add.u32 %lane, %lane, {SLOTS}; add.u64 %low, %low, {WORD_SIZE * SLOTS};
setp.lt.u32 %p, %lane, %lanes; @%p bra NEXT_LANE;
ret;
}}
"""

    def _write_nodes(self, indices: Iterable[int]) -> None:
        for index in indices:
            node = self._graph.nodes[index]
            words = [self._word(operand, node.kind) for operand in node.operands]
            self._words[index] = self._write_node(node, words)
            if index in self._shared:
                # The threads of a row all write the same value, so none needs to wait for another.
                for at, half in zip(self._shared_addresses(index), self._words[index], strict=True):
                    self._code.lines.append(f"st.volatile.shared.u32 {at}, {half};")

    def _word(self, operand: Operand, user: Kind) -> Halves:
        code = self._code
        if isinstance(operand, int):
            shifts = range(0, self._graph.bits, WORD_BITS)
            return [code.emit("mov.b32", operand >> shift & WORD_MASK) for shift in shifts]
        if user is Kind.VARYING and operand.node in self._shared:
            # Unless it is volatile, the compiler reads it before the loop, into a register.
            return [
                code.emit("ld.volatile.shared.u32", at)
                for at in self._shared_addresses(operand.node)
            ]
        return self._words[operand.node]

    def _shared_addresses(self, index: int) -> list[str]:
        return [f"[%shared+{WORD_SIZE * (self._shared[index] + n)}]" for n in range(self._halves)]

    def _write_node(self, node: GraphNode, words: Sequence[Halves]) -> Halves:
        code = self._code
        match operation := node.operation:
            case Input():
                return [
                    self._read(operation),
                    *(code.emit("mov.b32", 0) for _ in range(1, self._halves)),
                ]
            case Rotation():
                return code.rotation(words[0], operation)
            case Operation.ADD:
                return code.add(
                    *words, may_multiply=not any(map(self._joins_addition, node.operands))
                )
            case Operation.XOR | Operation.AND | Operation.OR:
                return code.bitwise(f"{operation.value}.b32", words)
            case Operation.SWAP:
                return [code.emit("prmt.b32", half, 0, 0x0123) for half in words[0][::-1]]
            case Operation.CHOOSE | Operation.MAJORITY | Operation.PARITY:
                return code.bitwise("lop3.b32", words, TRUTH_TABLES[operation])
            case Loop() | LoopResult():
                raise AssertionError("the graph was traced without loops")

    def _joins_addition(self, operand: Operand) -> bool:
        """Whether it is a plain rotation of 32 bits: one instruction does that and an addition."""
        if not is_varying(operand) or self._halves > 1:
            return False
        operation = self._graph.nodes[operand.node].operation
        return isinstance(operation, Rotation) and len(operation.counts) == 1

    def _read(self, read: Input) -> str:
        code, (source, index) = self._code, read
        if source == "offset":
            return "%offset"
        if source == "low":
            code.lines.append(
                f"mad.wide.u32 %at, %table_bytes, {self._layout.vary.index(index)}, %low;"
            )
            return code.emit("ld.global.nc.u32", "[%at]")
        first = HEADER_WORDS + (source == "message") * state_words(self._layout)
        word = code.emit("ld.global.nc.u32", f"[%chunk+{WORD_SIZE * (first + index)}]")
        if source == "message":
            code.lines.append(
                f"sub.u32 %a, {index}, %row_word; setp.lt.u32 %p, %a, {ROW_WORDS};"
                f" mad.wide.u32 %at, %a, {WORD_SIZE}, %digits;"
                f" @%p ld.global.nc.u32 %b, [%at]; @%p add.u32 {word}, {word}, %b;"
            )
        return word
