"""The traced graph as vector code: one nonce a lane, 4 to 32 lanes a batch.

Uniform and varying nodes become the same instructions on the same vector type; they differ only in
where they stand, before the loop over lanes or inside it. A uniform value that the loop needs is
then already spread over all lanes, in a register or, as there are more of them than registers, in a
stack slot that the addition reads directly.

With several vectors a batch (`ways`), every varying node is emitted once for each, side by side, so
that the processor finds independent work while a chain of rounds waits for its own results. That
pays where there are 32 vector registers (AVX-512) and costs more in spills than it gains where
there are 16.

The versions of a header differ only in their midstates. What does not depend on the midstate is
computed once a batch, and a loop does the rest for each version. So the code is not longer than
that of one version, and still fits into the processor's cache.

What LLVM knows better is left to it: it fuses shifts and ors into rotations, and most pairs of
logical operations into AVX-512's `vpternlog`. It does not recognise a majority or a parity of three
if two rounds share an `a ^ b`, so these are named by their truth tables.

What depends on the lane alone is not computed, but read from a table (`Field.kernel_tables`). That
is the message schedule of SHA-1, a sixth of its work.
"""

from __future__ import annotations

import functools
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

from nonsuch.search.generators.frame import frame, job_address
from nonsuch.search.generators.graph import (
    Graph,
    Kind,
    Node,
    Operand,
    Reference,
    Rotation,
    rotation_of,
)
from nonsuch.search.generators.hashes.algorithm import Algorithm
from nonsuch.search.generators.layout import DERIVED_GROUP
from nonsuch.search.generators.trace import Layout, trace_block

_TRUTH_TABLES = {"majority": 0xE8, "parity": 0x96}
_TERNARY_LOGIC = "llvm.x86.avx512.pternlog.d.512"


def lanes_module(layout: Layout, lanes: int, ways: int, ternary: bool) -> str:
    """LLVM IR of `scan` for this layout: `ways` vectors of `lanes` nonces a batch.

    `ternary` is for AVX-512, whose three-input logic is used by name.
    """
    graph, output = layout.traced(ternary=ternary, tabled=layout.reads_table(ternary=ternary))
    emitter = (_ScanEmitter if layout.versions == 1 else _VersionsEmitter)(lanes, layout, ways)
    candidate = emitter.write(graph, output)
    return frame(
        entry=emitter.entry,
        uniform=emitter.uniform,
        varying=emitter.varying,
        candidate=candidate,
        batch=lanes * ways,
        attributes=vector_attributes(lanes),
        declarations=vector_declarations(lanes, ternary=ternary),
    )


def uniform_vectors(
    layout: Layout, graph: Graph, words: Sequence[Operand], lanes: int
) -> tuple[list[str], dict[Operand, str]]:
    """LLVM IR that computes these constant or uniform words in all lanes, and the name of each."""
    emitter = _ScanEmitter(lanes, layout, ways=1)
    for index in graph.live(*(word for word in words if isinstance(word, Reference))):
        emitter.emit(index, graph.nodes[index])
    return emitter.uniform, {word: emitter.name(word) for word in words}


def block_function(name: str, algorithm: Algorithm, lanes: int) -> list[str]:
    """LLVM IR of one block for `lanes` nonces: `name(ptr state, ptr words, i32 hashed, i32 last)`.

    The pointers lead to vectors: those of the state, which are replaced, and the 16 of the message.
    The numbers are the other fields of a `Block`.
    """
    graph, outputs = trace_block(algorithm)
    emitter = _BlockEmitter(lanes)
    for index in graph.live(*outputs):
        emitter.emit(index, graph.nodes[index])
    for place, output in enumerate(outputs):
        emitter.store(output, place)
    return [
        f"define internal void @{name}(ptr %state, ptr %message, i32 %hashed, i32 %is_last) #0 {{",
        *emitter.lines,
        "ret void",
        "}",
    ]


def vector_attributes(lanes: int) -> str:
    """The attributes of a function that computes with vectors of `lanes` words."""
    bits = 32 * lanes
    return (
        f'alignstack=64 "stackrealign" "prefer-vector-width"="{bits}"'
        f' "min-legal-vector-width"="{bits}"'
    )


def vector_declarations(lanes: int, *, ternary: bool) -> list[str]:
    """The intrinsics that the code calls."""
    vector = f"<{lanes} x i32>"
    lines = [
        f"declare {vector} @llvm.fshr.v{lanes}i32({vector}, {vector}, {vector})",
        f"declare {vector} @llvm.bswap.v{lanes}i32({vector})",
    ]
    if ternary:
        arguments = f"{vector}, {vector}, {vector}, i32"
        lines.append(f"declare {vector} @{_TERNARY_LOGIC}({arguments})")
    return lines


@dataclass
class _Emitter:
    """Writes operations on vectors of `lanes` words as instructions, into `lines`."""

    lanes: int

    def __post_init__(self) -> None:
        self.lines: list[str] = []
        self._vector = f"<{self.lanes} x i32>"
        self._temporaries = 0

    def _splat(self, scalar: str, result: str | None = None) -> str:
        vector = self._vector
        first = self._new(f"insertelement {vector} poison, i32 {scalar}, i32 0")
        spread = f"{vector} {first}, {vector} poison, <{self.lanes} x i32> zeroinitializer"
        return self._set(result or self._temporary(), f"shufflevector {spread}")

    def _operation(self, result: str, name: str, operands: list[str]) -> None:
        if rotation := rotation_of(name):
            self._rotation(result, rotation, operands[0])
        elif name == "swap":
            call = f"@llvm.bswap.v{self.lanes}i32({self._vector} {operands[0]})"
            self._set(result, f"call {self._vector} {call}")
        elif name == "choose":
            e, f, g = operands
            self._binary("xor", g, self._binary("and", e, self._binary("xor", f, g)), result)
        elif name in _TRUTH_TABLES:
            a, b, c = (f"{self._vector} {operand}" for operand in operands)
            call = f"@{_TERNARY_LOGIC}({a}, {b}, {c}, i32 {_TRUTH_TABLES[name]})"
            self._set(result, f"call {self._vector} {call}")
        else:
            left, right = operands
            self._binary(name, left, right, result)

    def _rotation(self, result: str, rotation: Rotation, word: str) -> None:
        *first, last = rotation.counts
        if not (first or rotation.shift):
            self._rotated(word, last, result)
            return
        terms = [self._rotated(word, count) for count in rotation.counts]
        if rotation.shift:
            terms.append(self._binary("lshr", word, self.name(rotation.shift)))
        head = functools.reduce(functools.partial(self._binary, "xor"), terms[:-1])
        self._binary("xor", head, terms[-1], result)

    def _rotated(self, word: str, count: int, result: str | None = None) -> str:
        vector = self._vector
        arguments = f"{vector} {word}, {vector} {word}, {vector} {self.name(count)}"
        call = f"call {vector} @llvm.fshr.v{self.lanes}i32({arguments})"
        return self._set(result or self._temporary(), call)

    def _binary(self, operation: str, left: str, right: str, result: str | None = None) -> str:
        return self._set(result or self._temporary(), f"{operation} {self._vector} {left}, {right}")

    def name(self, operand: Operand, way: int = 0) -> str:
        """What the instructions call an operand."""
        if isinstance(operand, int):
            # LLVM 15 does not know the short form, `splat (i32 1)`.
            return "<" + ",".join([f"i32 {operand}"] * self.lanes) + ">"
        if operand.kind is Kind.UNIFORM:
            return f"%u{operand.node}"
        return f"%v{operand.node}.{way}"

    def _new(self, text: str) -> str:
        return self._set(self._temporary(), text)

    def _set(self, name: str, text: str) -> str:
        self.lines.append(f"{name} = {text}")
        return name

    def _temporary(self) -> str:
        self._temporaries += 1
        return f"%t{self._temporaries}"


@dataclass
class _ScanEmitter(_Emitter):
    """Writes nodes as instructions, uniform ones once, varying ones once for each way."""

    layout: Layout
    ways: int

    def __post_init__(self) -> None:
        super().__post_init__()
        self._ways = range(self.ways)
        self.entry: list[str] = []
        self.uniform: list[str] = []
        self.varying = [f"%lane{way} = add i64 %lane, {way * self.lanes}" for way in self._ways]

    def emit(self, index: int, node: Node) -> None:
        """Write one node. Its operands must have been written before."""
        self.lines = self.uniform if node.kind is Kind.UNIFORM else self.varying
        for way in range(1) if node.kind is Kind.UNIFORM else self._ways:
            result = self.name(Reference(node.kind, index), way)
            if not node.operands:
                self._input(result, node.operation, way)
            else:
                operands = [self.name(operand, way) for operand in node.operands]
                self._operation(result, node.operation, operands)

    def write(self, graph: Graph, output: Reference) -> str:
        """Write all that the output needs; the name of the bit that says if some lane is low."""
        alone, tabled = graph.of_lanes(output)
        for way in self._ways if tabled else ():
            self.varying += [
                f"%group{way} = udiv i64 %lane{way}, {DERIVED_GROUP}",
                f"%member{way} = urem i64 %lane{way}, {DERIVED_GROUP}",
                f"%derived{way} = getelementptr [{len(tabled)} x [{DERIVED_GROUP} x i32]],"
                f" ptr %derived, i64 %group{way}, i64 0, i64 %member{way}",
            ]
        for index in sorted({*graph.live(output)}.difference(alone).union(tabled)):
            node = graph.nodes[index]
            column = (
                Node(node.kind, f"derived {tabled.index(index)}", ()) if index in tabled else None
            )
            self.emit(index, column or node)
        return self._new(f"icmp ne i{self.lanes} {self._low_lanes(output)}, 0")

    def _low_lanes(self, output: Reference) -> str:
        """Write the comparison with the limit; the name of its result, a bit for each lane."""
        self.lines = self.uniform
        limit = self._splat("%limit")
        self.lines = self.varying
        found = [self._is_low(self.name(output, way), limit) for way in self._ways]
        total = found[0]
        for other in found[1:]:
            total = self._new(f"or i{self.lanes} {total}, {other}")
        return total

    def _is_low(self, word: str, limit: str) -> str:
        flags = self._new(f"icmp ule {self._vector} {word}, {limit}")
        return self._new(f"bitcast <{self.lanes} x i1> {flags} to i{self.lanes}")

    def _input(self, result: str, name: str, way: int) -> None:
        source, index = name.split()
        if source in ("low", "derived"):
            if source == "low":
                place = f"%low{self.layout.vary.index(int(index))}, i64 %lane{way}"
            else:
                place = f"%derived{way}, i64 {DERIVED_GROUP * int(index)}"
            at = self._new(f"getelementptr i32, ptr {place}")
            self._set(result, f"load {self._vector}, ptr {at}, align 16")
            return
        at = self._address(source, int(index))
        self._splat(self._new(f"load i32, ptr {at}, align 4"), result)

    def _address(self, source: str, index: int) -> str:
        at = self._temporary()
        self.lines.append(job_address(at, source, index))
        return at


class _VersionsEmitter(_ScanEmitter):
    """The same for several midstates. Their uniform words are in a table, written once a row."""

    def __post_init__(self) -> None:
        super().__post_init__()
        self._loaded: dict[Operand, str] = {}

    def write(self, graph: Graph, output: Reference) -> str:
        """Write what the versions share, and the loops; the result is about all versions."""
        own: dict[int, Node] = {}
        for index in graph.live(output):
            node = graph.nodes[index]
            used = (each.node for each in node.operands if isinstance(each, Reference))
            if node.operation.startswith("state ") or any(each in own for each in used):
                own[index] = node
            else:
                self.emit(index, node)
        uniform = {index: node for index, node in own.items() if node.kind is Kind.UNIFORM}
        varying = {index: node for index, node in own.items() if index not in uniform}
        operands = (each for node in varying.values() for each in node.operands)
        kept = sorted({e.node for e in operands if isinstance(e, Reference)} & uniform.keys())
        table = f"[{len(kept)} x {self._vector}]"
        self.entry.append(f"%versions = alloca {table}, i32 {self.layout.versions}, align 64")

        def place(version: str, index: int) -> str:
            indices = f"i64 {version}, i64 {kept.index(index)}"
            return self._new(f"getelementptr {table}, ptr %versions, {indices}")

        with self._each_version(self.uniform, "row_version", "next_row"):
            for index, node in uniform.items():
                self.emit(index, node)
            for index in kept:
                at = place("%row_version", index)
                self.lines.append(f"store {self._vector} %u{index}, ptr {at}")
        with self._each_version(self.varying, "version", "next_batch"):
            flags = f"i{self.lanes}"
            self._set("%low.before", f"phi {flags} [ 0, %next_batch ], [ %low.all, %version.loop ]")
            for index in kept:
                loaded = self._new(f"load {self._vector}, ptr {place('%version', index)}")
                self._loaded[Reference(Kind.UNIFORM, index)] = loaded
            for index, node in varying.items():
                self.emit(index, node)
            self._set("%low.all", f"or {flags} %low.before, {self._low_lanes(output)}")
        return self._new(f"icmp ne {flags} %low.all, 0")

    @contextmanager
    def _each_version(self, lines: list[str], index: str, before: str) -> Iterator[None]:
        """What is written inside runs with `%index` from 0 on. The loop follows block `before`."""
        self.lines, loop = lines, f"{index}.loop"
        lines += [f"br label %{loop}", f"{loop}:"]
        self._set(f"%{index}", f"phi i64 [ 0, %{before} ], [ %{index}.next, %{loop} ]")
        yield
        self._set(f"%{index}.next", f"add i64 %{index}, 1")
        more = self._new(f"icmp ult i64 %{index}.next, {self.layout.versions}")
        lines += [f"br i1 {more}, label %{loop}, label %{index}.done", f"{index}.done:"]

    def name(self, operand: Operand, way: int = 0) -> str:
        """What the instructions call an operand."""
        return self._loaded.get(operand) or super().name(operand, way)

    def _address(self, source: str, index: int) -> str:
        at = super()._address(source, index)
        if source != "state":
            return at
        state = f"[{len(self.layout.algorithm.initial)} x i32]"
        return self._new(f"getelementptr {state}, ptr {at}, i64 %row_version")


class _BlockEmitter(_Emitter):
    """Writes nodes whose inputs are vectors in memory, `%state` and `%message`."""

    def emit(self, index: int, node: Node) -> None:
        """Write one node. Its operands must have been written before."""
        result = self.name(Reference(node.kind, index))
        if node.operands:
            self._operation(result, node.operation, [self.name(each) for each in node.operands])
            return
        source, place = node.operation.split()
        if source not in ("state", "message"):
            self._splat(f"%{source}", result)
            return
        at = self._new(f"getelementptr {self._vector}, ptr %{source}, i64 {place}")
        self._set(result, f"load {self._vector}, ptr {at}, align {4 * self.lanes}")

    def store(self, output: Reference, place: int) -> None:
        """Make this the new word of the state at its place."""
        at = self._new(f"getelementptr {self._vector}, ptr %state, i64 {place}")
        self.lines.append(
            f"store {self._vector} {self.name(output)}, ptr {at}, align {4 * self.lanes}"
        )
