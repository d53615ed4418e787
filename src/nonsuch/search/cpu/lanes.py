"""A scan in vector code: one nonce a lane, 2 to 48 lanes a batch.

Uniform and varying nodes become the same instructions on the same vector type (`vector_ir.py`);
they differ only in where they stand, before the loop over lanes or inside it. A uniform value that
the loop needs is then already spread over all lanes, in a register or, as there are more of them
than registers, in a stack slot that the addition reads directly.

The versions of a header differ only in their midstates. What does not depend on the midstate is
computed once a batch, and a loop does the rest for each version. So the code is not longer than
that of one version, and still fits into the processor's cache.

What depends on the lane alone is not computed, but read from a table (`Field.kernel_tables`). That
is the message schedule of SHA-1, a sixth of its work. The same holds for what depends only on a
block of the tail (`Layout.tail_blocks`).

With several stages, one pass works on several batches (`stages.py`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace

from nonsuch.search.cpu.scan_loop import ScanJob, loop_over_endings, scan_module
from nonsuch.search.cpu.stages import Frames, schedule
from nonsuch.search.llvm.vector_ir import (
    Names,
    Vectors,
    vector_attributes,
    vector_declarations,
)
from nonsuch.search.trace.graph import (
    WORD_BITS,
    WORD_SIZE,
    Graph,
    Input,
    Kind,
    Loop,
    Operand,
    Reference,
    is_input,
    is_varying,
)
from nonsuch.search.trace.hashes.sha256 import ROUNDS, SHA256
from nonsuch.search.trace.layouts import Layout
from nonsuch.search.trace.word_tables import DERIVED_GROUP

WRITTEN_OUT_MAX = 2
"""Up to this many blocks, SHA-256 is some percent faster without loops over its rounds."""


def is_short(layout: Layout) -> bool:
    """Whether its rounds are few enough to be written out. Stages cannot cut a loop."""
    return layout.blocks + layout.double <= WRITTEN_OUT_MAX and not layout.stem_words


def lanes_module(layout: Layout, lanes: int, ways: int, ternary: bool, stages: int = 1) -> str:
    """LLVM IR of `scan` for this layout: `ways` vectors of `lanes` nonces a batch.

    `ternary` is for AVX-512, whose three-input logic is used by name. Several `stages` need a
    layout that `is_short`.
    """
    assert stages == 1 or is_short(layout)
    if layout.stem_words:
        layout = replace(layout, vary=layout.stem_words)
        graph, state = layout.traced_stem(ternary=ternary)
        stems = _StemScan(layout, graph, lanes, ways)
        return _module_of(stems, stems.stops(state), ternary)
    # Only rounds that are written out can skip zeros. For several ways, that is too much code.
    zeros = layout.zero_words > 0 and ways == 1
    loops = not (zeros or stages > 1 or (is_short(layout) and layout.algorithm.whole is SHA256))
    tabled = layout.reads_table(ternary=ternary)
    graph, output = layout.traced(
        ternary=ternary, tabled=tabled, loops=loops, tail=True, zeros=zeros
    )
    kind = _StagedScan if layout.versions == 1 else _VersionsScan
    scan = kind(layout, graph, lanes, ways, stages)
    candidate = scan.set(f"icmp ne i{lanes} {scan.low_lanes(output)}, 0")
    return _module_of(scan, candidate, ternary, lag=stages - 1)


def _module_of(scan: LaneScan, candidate: str, ternary: bool, lag: int = 0) -> str:
    lanes, bits = scan.lanes, scan.bits
    return scan_module(
        entry=scan.entry,
        uniform=scan.uniform,
        varying=scan.varying,
        candidate=candidate,
        batch=lanes * scan.ways,
        lag=lag,
        attributes=vector_attributes(lanes, bits),
        declarations=[*vector_declarations(lanes, bits, ternary=ternary), *scan.tables],
    )


def uniform_vectors(
    layout: Layout, graph: Graph, words: Sequence[Operand], lanes: int
) -> tuple[list[str], dict[Operand, str]]:
    """LLVM IR that computes these constant or uniform words in all lanes, and the name of each."""
    scan = LaneScan(layout, graph, lanes, ways=1)
    scan.emit(graph.live(*words))
    return scan.uniform, {word: scan.name(word)[0] for word in words}


class LaneScan(Vectors):
    """Writes uniform nodes into the code of a row, and varying nodes into that of a batch."""

    def __init__(self, layout: Layout, graph: Graph, lanes: int, ways: int) -> None:
        super().__init__("v", lanes, graph.bits, ways)
        self._layout, self._graph = layout, graph
        self._written: dict[int, Names] = {}
        self._tabled: list[int] = []
        self._narrow = f"<{lanes} x i32>"
        self.uniform: list[str] = []
        self.varying = self.lines
        self._first_lanes = self._lanes_from("%lane")

    def name(self, operand: Operand) -> Names:
        """The vectors of a constant, or of a node that was written."""
        if isinstance(operand, int):
            return [self.constant(operand)] * self.ways
        return self._written[operand.node]

    def emit(self, nodes: Iterable[int]) -> None:
        """Write these nodes. The operands of each must have been written before it."""
        for index in nodes:
            kind, operation, _ = self._graph.nodes[index]
            self.lines = self.uniform if kind is Kind.UNIFORM else self.varying
            if index in self._tabled:
                self._written[index] = self._load_from_table(self._tabled.index(index))
            elif isinstance(operation, Input):
                self._written[index] = self._load_input(*operation)
            else:
                self._written[index] = self.node(self._graph, index, self.name)

    def low_lanes(self, output: Reference) -> str:
        """Write all that the output needs. Returns a bit for each lane: whether a word is low."""
        self.emit(self._needed_nodes(output))
        return self._compare_with_limit(output, "0")

    def _lanes_from(self, lane: str) -> Names:
        return [self.set(f"add i64 {lane}, {way * self.lanes}") for way in range(self.ways)]

    def _needed_nodes(self, output: Reference) -> list[int]:
        alone, self._tabled = self._graph.of_lanes(output)
        return sorted({*self._graph.live(output)}.difference(alone).union(self._tabled))

    def _compare_with_limit(self, output: Reference, flags: str) -> str:
        """`flags`, with the bits of the lanes whose word is not above the limit."""
        self.lines = self.uniform
        limit = self.splat("i32", "%limit", self.lanes)
        self.lines = self.varying
        for word in self.name(output):
            flags = self.set(f"or i{self.lanes} {self.low_bits(word, limit)}, {flags}")
        return flags

    def _load_input(self, source: str, index: int) -> Names:
        """Tables and jobs have 32 bits for each word, also if the function has more."""
        if source == "low":
            table = f"%low{self._layout.vary.index(index)}"
            return [self._load_lanes(self.element("i32", table, n)) for n in self._first_lanes]
        word = self.load("i32", self._input_address(source, index), WORD_SIZE)
        word = self.set(f"zext i32 {word} to i64") if self.bits > WORD_BITS else word
        return [self.splat(self.word, word, self.lanes)] * self.ways

    def _load_from_table(self, column: int) -> Names:
        width, names = DERIVED_GROUP * len(self._tabled), []
        for lane in self._first_lanes:
            group, member = (
                self.set(f"{op} i64 {lane}, {DERIVED_GROUP}") for op in ("udiv", "urem")
            )
            first = self.cell("i32", "%derived", width, group, member)
            names.append(self._load_lanes(self.element("i32", first, DERIVED_GROUP * column)))
        return names

    def _load_lanes(self, at: str) -> str:
        words = self.load(self._narrow, at, min(16, WORD_SIZE * self.lanes))
        is_wide = self.bits > WORD_BITS
        return self.set(f"zext {self._narrow} {words} to {self.vector}") if is_wide else words

    def _input_address(self, source: str, index: int) -> str:
        return self.element("i8", "%job", getattr(ScanJob, source).offset + WORD_SIZE * index)

    def _emit_loop(
        self, loop: Loop, operands: Sequence[Operand], name: Callable[[Operand], Names]
    ) -> Names:
        if len(operands) > len(loop.results):
            return super()._emit_loop(loop, operands, name)

        def row(block: str, column: int) -> Names:
            return self.spread(self.cell(self.word, "%tail", loop.width, block, column))

        return self.passes(loop, "%tail_blocks", [*map(name, operands)], row)

    def _store_loop_value(self, value: Operand, names: Names, memory: str, first: int) -> None:
        """A uniform value is stored only once a row."""
        lines = self.lines
        self.lines = lines if is_varying(value) else self.uniform
        super()._store_loop_value(value, names, memory, first)
        self.lines = lines


class _StemScan(LaneScan):
    """The lanes have stems, and a loop hashes each ending (`endings.py`)."""

    def stops(self, state: Sequence[Operand]) -> str:
        """Write both blocks. Returns whether the scan returns after this batch."""
        self.emit(self._graph.live(*state))
        self.lines = self.varying
        return loop_over_endings(self, lambda n: self._lane_flags(self._hash_ending(state, n)))

    def _hash_ending(self, state: Sequence[Operand], ending: str) -> Names:
        def read(source: str, index: int) -> Names:
            if source == "ending":
                return self.spread(self.cell(self.word, "%tail", ROUNDS, ending, index))
            return self.name(state[index]) if source == "stem" else self._load_input(source, index)

        graph, output = self._layout.traced_ending(ternary=self._graph.ternary)
        return self.write(graph, [output], read)[0]

    def _lane_flags(self, words: Names) -> str:
        """A bit for each lane of the whole batch: whether its word is not above the limit."""
        limit, flags = self.splat("i32", "%limit", self.lanes), "0"
        for way, word in enumerate(words):
            bits = self.set(f"zext i{self.lanes} {self.low_bits(word, limit)} to i64")
            moved = self.set(f"shl i64 {bits}, {way * self.lanes}")
            flags = self.set(f"or i64 {flags}, {moved}")
        return flags


class _StagedScan(LaneScan):
    """Writes the varying nodes of several stages in turn. One stage is a plain `LaneScan`."""

    def __init__(self, layout: Layout, graph: Graph, lanes: int, ways: int, stages: int) -> None:
        super().__init__(layout, graph, lanes, ways)
        self._stages, self._stage = stages, 0
        self._stage_of: dict[int, int] = {}
        self._loaded: dict[tuple[int, int], Names] = {}

    def name(self, operand: Operand) -> Names:
        """The vectors of a word for the batch that is in the current stage."""
        if not is_varying(operand) or self._stage_of.get(operand.node, 0) == self._stage:
            return super().name(operand)
        if (key := (operand.node, self._stage)) not in self._loaded:
            self._loaded[key] = self._frames.load(*key, self._version_of(operand.node))
        return self._loaded[key]

    def emit(self, nodes: Iterable[int]) -> None:
        """Write these nodes, each for the batch that is in its stage."""
        for index in nodes:
            if (stage := self._stage_of.get(index)) is None:
                super().emit([index])
                continue
            self._stage, self._first_lanes = stage, self._stage_lanes[stage]
            super().emit([index])
            self._frames.store(index, stage, self._version_of(index), self._written[index])

    def _needed_nodes(self, output: Reference) -> list[int]:
        needed, nodes = super()._needed_nodes(output), self._graph.nodes
        if self._stages == 1:
            return needed
        sources = {
            n: [] if n in self._tabled else [o.node for o in nodes[n].operands if is_varying(o)]
            for n in needed
            if nodes[n].kind is Kind.VARYING
        }
        self._stage_of = stage_of = schedule(self._graph, sources, self._stages)
        kept = {source for n in sources for source in sources[n] if stage_of[source] < stage_of[n]}
        self._frames = Frames(self, self._stages, sorted(kept), self._layout.versions)
        self._stage_lanes = [*map(self._lanes_in_stage, range(self._stages))]
        return [*(index for index in needed if index not in stage_of), *stage_of]

    def _lanes_in_stage(self, stage: int) -> Names:
        """At both ends of a row, a stage has no batch. It must not read outside the tables then."""
        lane = self.set(f"sub i64 %lane, {stage * self.lanes * self.ways}")
        is_in_row = self.set(f"icmp ult i64 {lane}, %lane_stop")
        return self._lanes_from(self.set(f"select i1 {is_in_row}, i64 {lane}, i64 0"))

    def _version_of(self, _index: int) -> str:
        """The version in whose part of a frame this node waits."""
        return "0"

    def _emit_fence(self, name: str) -> str:
        """Fix the order of the instructions: LLVM would write one stage after the other."""
        if self._stage_of and self.lines is self.varying:
            return self.in_register(self.vector, name, "v")
        return super()._emit_fence(name)


class _VersionsScan(_StagedScan):
    """The same for several midstates. Their uniform words are in a table, written once a row."""

    def low_lanes(self, output: Reference) -> str:
        """Write what the versions share, and the loops; the result is about all versions."""
        nodes, versions = self._graph.nodes, self._layout.versions
        needed = self._needed_nodes(output)
        own = self._own = dict[int, list[int]]()
        for index in sorted(needed):
            used = [ref.node for ref in nodes[index].operands if isinstance(ref, Reference)]
            if is_input(nodes[index], "state") or any(node in own for node in used):
                own[index] = used
        self.emit(index for index in needed if index not in own)
        uniform = [index for index in own if nodes[index].kind is Kind.UNIFORM]
        varying = [index for index in needed if index in own and nodes[index].kind is Kind.VARYING]
        kept = sorted({node for index in varying for node in own[index]}.intersection(uniform))
        table, size = self.local(self.vector, versions * len(kept)), self.size

        self.lines = self.uniform
        with self.repeat(versions) as self._version:
            self.emit(uniform)
            for column, index in enumerate(kept):
                at = self.cell(self.vector, table, len(kept), self._version, column)
                self.store(self.vector, self._written[index][0], at, size)
        self.lines, flags = self.varying, ["0"]
        with self.repeat(versions, f"i{self.lanes}", flags) as self._version:
            for column, index in enumerate(kept):
                at = self.cell(self.vector, table, len(kept), self._version, column)
                self._written[index] = [self.load(self.vector, at, size)] * self.ways
            self.emit(varying)
            flags[0] = self._compare_with_limit(output, flags[0])
        return flags[0]

    def _version_of(self, index: int) -> str:
        return self._version if index in self._own else "0"

    def _input_address(self, source: str, index: int) -> str:
        at, state = super()._input_address(source, index), self._layout.algorithm.initial
        if source != "state":
            return at
        return self.element(f"[{len(state)} x {self.word}]", at, self._version)
