"""The fastest loop on x86-64, as assembly: SHA instructions for the rounds, vectors for the rest.

The processor can start one `sha256rnds2`, two rounds of one nonce, in every cycle. But the SHA
instructions for the message words cost more than the rounds, and they cannot skip the words that
are the same for all nonces. So here the message words come from the traced program (`traced_sums`),
for eight nonces at once in the lanes of a vector. They reach the rounds through memory, as pairs of
*sums*: word plus round constant. The leading word is compared in the integer units.

A round must wait for the round before it, so four or six *streams* take turns, each with one nonce
in two registers. No stream waits for its sums: a batch of eight nonces moves one stage in each pass
of the loop, and in each pass all stages work, on different batches. The timetable of one batch:

    pass      vector units              SHA unit                    integer units

    n         sums of the message
                     ╰─ memory ──────╮
    n + 1                               rounds of the message       (one SHA-256: compare)
                     ╭─ memory ──────╯
    n + 2     sums of the digest
                     ╰─ memory ──────╮
    n + 3                               rounds of the second hash   compare

And that of the streams in one pass. `R` is two rounds, `v` is vector code for later batches:

    stream 1  load R . . . R . . . R . . . ⋯ R . . . store   load R . . . ⋯
    stream 2  load . R . . . R . . . R . . ⋯ . R . . store   load . R . . ⋯
    stream 3  load . . R . . . R . . . R . ⋯ . . R . store   load . . R . ⋯
    stream 4  load . . . R . . . R . . . R ⋯ . . . R store   load . . . R ⋯
    vectors    v v  v   v   v   v   v   v  ⋯  v   v   v v    v v   v   v  ⋯

Several versions of a header have the same sums of the message. These are then computed once, and
the rest of the pass runs once for each version.

LLVM compiles the loops around the pass (`scan_loop.py`) and the uniform words. The pass is inline
assembly, since its speed depends on this order. `vector_assembly.py` writes its vector part.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from nonsuch.search.cpu.lanes import uniform_vectors
from nonsuch.search.cpu.scan_loop import scan_module
from nonsuch.search.cpu.vector_assembly import (
    LANES,
    VECTOR_SIZE,
    Address,
    Area,
    LaneCode,
    Vector,
)
from nonsuch.search.llvm.vector_ir import vector_attributes, vector_declarations
from nonsuch.search.trace.graph import WORD_SIZE, Graph, Input, Operand, is_varying
from nonsuch.search.trace.hashes.sha256 import INITIAL_STATE
from nonsuch.search.trace.layouts import LOW_DIGITS, Layout

_XMM_SIZE = 16
_STATE_SIZE = 2 * _XMM_SIZE
_CACHE_LINE = 64

_ARRANGED = (5, 4, 1, 0, 7, 6, 3, 2)
"""The words of a state in its two registers, from the lowest address on: f e b a, h g d c."""

_TURNS_TOGETHER = 2
"""Turns of streams that follow each other without vector instructions between them (measured)."""

_VERSION_SPAN = 0.9
"""The part of a version's pass that has vector instructions. The shared sums overlap the rest."""

_LOWS = "rcx", "rdx", "r13"
"""Registers for what the lanes add to the message, as many as the layout needs."""

_MESSAGE_POINTERS = {
    "rdi": "%fixed",  # uniform words, and values for which no register is free
    "r8": "%new",  # the sums of the message: those that this pass writes, and those that it reads
    "r9": "%old",
}
_POINTERS = {
    **_MESSAGE_POINTERS,
    "rsi": "%start",  # the uniform states of this version
    "r10": "%version.new",  # the digests of this version, and their sums
    "r11": "%version.old",
}
"""Registers of the pass, and their values in the IR. `eax` has the lowest word; `r12d` is free,
and for a layout that is `backwards` also `r14d`."""


def streams_module(layout: Layout, streams: int, *, is_avx512: bool) -> str:
    """LLVM IR of `scan` for this layout: eight nonces a batch, in each of its versions."""
    # Intel's processors slow down if SHA instructions meet the upper half of a register below 16.
    numbers = range(16, 32) if is_avx512 else range(2 * streams + 1, 16)
    code = _Pass(layout, streams, [f"ymm{number}" for number in numbers], is_avx512=is_avx512)
    areas = code.fixed, code.message.new, code.digest.new
    fixed, message, digest = (area.size + -area.size % _CACHE_LINE for area in areas)
    half = message + layout.versions * digest
    shared, per_version = code.assembly()
    lows = {_LOWS[k]: f"%lows{k}" for k in range(len(layout.vary))}
    free = ["r12", "r14"] if layout.backwards else ["r12"]
    pointers = _MESSAGE_POINTERS | lows
    varying = [
        f"%parity = and i64 %lane, {LANES}",
        "%is_odd = icmp ne i64 %parity, 0",
        "%new = select i1 %is_odd, ptr %half0, ptr %half1",
        "%old = select i1 %is_odd, ptr %half1, ptr %half0",
        *(f"%lows{k} = getelementptr i32, ptr %low{k}, i64 %lane" for k in range(len(lows))),
        *([f"%unused = {_asm_call(shared, '0', pointers, free)}"] if shared else []),
        "br label %next_version",
        "next_version:",
        "%version = phi i64 [ 0, %next_batch ], [ %version.after, %next_version ]",
        "%lowest.before = phi i32 [ -1, %next_batch ], [ %lowest, %next_version ]",
        f"%start = getelementptr [{2 * _STATE_SIZE} x i8], ptr %fixed, i64 %version",
        f"%version.new = getelementptr [{digest} x i8], ptr %new, i64 %version, i64 {message}",
        f"%version.old = getelementptr [{digest} x i8], ptr %old, i64 %version, i64 {message}",
        f"%lowest = {_asm_call(per_version, '%lowest.before', _POINTERS | lows, free)}",
        "%version.after = add i64 %version, 1",
        f"%more_versions = icmp ult i64 %version.after, {layout.versions}",
        "br i1 %more_versions, label %next_version, label %versions_done",
        "versions_done:",
        "%is_low = icmp ule i32 %lowest, %limit",
    ]
    declarations = vector_declarations(LANES)
    return scan_module(
        entry=[
            f"%fixed = alloca [{fixed + 2 * half} x i8], align {_CACHE_LINE}",
            f"%half0 = getelementptr i8, ptr %fixed, i64 {fixed}",
            f"%half1 = getelementptr i8, ptr %half0, i64 {half}",
        ],
        uniform=[*code.table.code(layout), "call void @llvm.x86.avx.vzeroupper()"],
        varying=varying,
        candidate="%is_low",
        batch=LANES,
        lag=3 if layout.double else 1,
        attributes=vector_attributes(LANES),
        declarations=[*declarations, "declare void @llvm.x86.avx.vzeroupper()"],
    )


def _asm_call(
    lines: Sequence[str], lowest: str, pointers: Mapping[str, str], free: list[str]
) -> str:
    """The IR instruction that runs this assembly. Its result is the new lowest word."""
    changed = [*(f"ymm{number}" for number in range(32)), *free, "flags", "memory"]
    constraints = ["={eax}", "0", *(f"{{{name}}}" for name in pointers)]
    constraints += [f"~{{{name}}}" for name in changed]
    text = r"\0A".join(lines)
    arguments = ", ".join([f"i32 {lowest}", *(f"ptr {value}" for value in pointers.values())])
    return f'call i32 asm sideeffect inteldialect "{text}", "{",".join(constraints)}"({arguments})'


class _UniformTable:
    """Constants and uniform words in memory. They are written once a row."""

    def __init__(self, area: Area, graph: Graph) -> None:
        self._area = area
        self._graph = graph
        self._repeated: dict[Operand, Address] = {}
        self._adjacent: dict[tuple[Operand, ...], Address] = {}

    def repeated(self, word: Operand) -> Address:
        """The address of a vector that has this word in all lanes."""
        if word not in self._repeated:
            self._repeated[word] = self._area.take(VECTOR_SIZE)
        return self._repeated[word]

    def adjacent(self, *words: Operand) -> Address:
        """The address of these words, side by side."""
        if words not in self._adjacent:
            self._adjacent[words] = self._area.take(WORD_SIZE * len(words))
        return self._adjacent[words]

    def code(self, layout: Layout) -> Iterator[str]:
        """LLVM IR that computes all words and writes them."""
        single = {
            address.offset + WORD_SIZE * index: word
            for words, address in self._adjacent.items()
            for index, word in enumerate(words)
        }
        words = [*self._repeated, *single.values()]
        lines, names = uniform_vectors(layout, self._graph, words, LANES)
        yield from lines
        for word, (_, offset) in self._repeated.items():
            yield f"%table{offset} = getelementptr i8, ptr %fixed, i64 {offset}"
            yield f"store <{LANES} x i32> {names[word]}, ptr %table{offset}"
        for offset, word in single.items():
            yield f"%table{offset} = getelementptr i8, ptr %fixed, i64 {offset}"
            yield f"%word{offset} = extractelement <{LANES} x i32> {names[word]}, i32 0"
            yield f"store i32 %word{offset}, ptr %table{offset}"


class _Buffer:
    """Memory between two stages. What one pass writes to `new`, the next reads as `old`."""

    def __init__(self, new: str, old: str) -> None:
        self.new = Area(new)
        self._old = old

    def old(self, address: Address) -> Address:
        """Where the next pass finds what was written to this address."""
        return Address(self._old, address.offset)


class _Turn(NamedTuple):
    """What a stream does at once. For two rounds, `xmm0` must have the sums at `pair`."""

    lines: list[str]
    pair: Address | None = None


class _Stream:
    """The two registers in which a nonce goes through its rounds, and memory for them."""

    def __init__(self, number: int, area: Area) -> None:
        self._abef, self._cdgh = f"xmm{2 * number + 1}", f"xmm{2 * number + 2}"
        self.midstate = area.take(_STATE_SIZE)
        self._result = area.take(_XMM_SIZE)

    def load(self, state: Address) -> list[str]:
        return [f"vmovdqa {xmm}, {half}" for xmm, half in self._state_addrs(state)]

    def add(self, state: Address) -> list[str]:
        return [f"vpaddd {xmm}, {xmm}, {half}" for xmm, half in self._state_addrs(state)]

    def store(self, state: Address, distance: int = _XMM_SIZE) -> list[str]:
        return [f"vmovdqa {half}, {xmm}" for xmm, half in self._state_addrs(state, distance)]

    def _state_addrs(self, state: Address, distance: int = _XMM_SIZE) -> list[tuple[str, Address]]:
        return [(self._abef, state), (self._cdgh, state.plus(distance))]

    def two_rounds(self, pair: Address) -> _Turn:
        """The old a, b, e, f are the new c, d, g, h, so the registers change their roles."""
        self._abef, self._cdgh = self._cdgh, self._abef
        return _Turn([f"sha256rnds2 {self._abef}, {self._cdgh}"], pair)

    def digest_word(self, midstate: Address, *, is_last: bool) -> list[str]:
        """Into `r12d`. After 62 rounds f is the e of round 61, which would become h."""
        working, initial = (5, 7) if is_last else (0, 0)
        return [
            f"vmovdqa {self._result}, {self._abef}",
            f"mov r12d, {self._result.plus(WORD_SIZE * _ARRANGED.index(working))}",
            f"add r12d, {midstate.plus(WORD_SIZE * _ARRANGED.index(initial))}",
        ]


class _Pass:
    """The instructions of one pass of the loop, and the memory that they use."""

    def __init__(
        self, layout: Layout, streams: int, registers: Sequence[str], *, is_avx512: bool
    ) -> None:
        self._layout = layout
        self._sums = sums = layout.traced_sums()
        self.fixed = Area("rdi")
        self.message = _Buffer("r8", "r9")
        self.digest = _Buffer("r10", "r11")
        self.table = _UniformTable(self.fixed, sums.graph)
        for start, midstate in zip(sums.starts, sums.midstates, strict=True):  # first, for `rsi`
            self.table.adjacent(*_in_register_order(start), *_in_register_order(midstate))
        self._streams = [_Stream(number, self.fixed) for number in range(streams)]

        message, digest = (LaneCode(sums.graph, self.table.repeated, is_avx512) for _ in range(2))
        for word, register in zip(layout.vary, _LOWS, strict=False):
            message.inputs[Input("low", word)] = Address(register, 0)
        self._blocks = [self._store_w_plus_k(message, block, self.message) for block in sums.blocks]
        if layout.double:
            self._digests = self.digest.new.take(LANES * _STATE_SIZE)
            self._transpose_digests(digest)
            self._second = self._store_w_plus_k(digest, sums.second, self.digest)
        self._message_sums = message.lines(registers, self.fixed)
        self._digest_sums = digest.lines(registers, self.fixed)
        self._turns = [*_turns_to_asm(self._schedule_hashes())]

    def assembly(self) -> tuple[list[str], list[str]]:
        """What all versions share, and what runs for each."""
        if self._layout.versions == 1:
            return [], _interleave(self._turns, self._message_sums + self._digest_sums, 1)
        return self._message_sums, _interleave(self._turns, self._digest_sums, _VERSION_SPAN)

    # The vector units.

    def _store_w_plus_k(
        self, code: LaneCode, sums: Sequence[Operand], buffer: _Buffer
    ) -> list[list[Address]]:
        """Compute and store the sums. Returns the address of each pair of them, for each lane."""
        pairs = []
        for even, odd in zip(sums[::2], sums[1::2], strict=True):
            if not (is_varying(even) or is_varying(odd)):
                pairs.append([self.table.adjacent(even, odd)] * LANES)
                continue
            address, words = buffer.new.take(2 * VECTOR_SIZE), (code.word(even), code.word(odd))
            code.store(address, code.binary("vpunpckldq", *words))
            code.store(address.plus(VECTOR_SIZE), code.binary("vpunpckhdq", *words))
            # Each of the two instructions pairs two lanes of each half of the vectors.
            order = (0, 1, 4, 5, 2, 3, 6, 7)
            pairs.append([buffer.old(address).plus(2 * WORD_SIZE * index) for index in order])
        return pairs

    def _digest_at(self, lane: int) -> Address:
        """Where a lane's f e b a are stored. Lanes 0 and 4 share a vector, 1 and 5 the next …"""
        return self._digests.plus(lane % 4 * VECTOR_SIZE + lane // 4 * _XMM_SIZE)

    def _transpose_digests(self, code: LaneCode) -> None:
        """Turn the stored digests into vectors that have one word of all of them."""
        words: list[Vector] = []
        for half in (0, 4 * VECTOR_SIZE):
            a, b, c, d = (self.digest.old(self._digest_at(lane)).plus(half) for lane in range(4))
            for unpack in ("vpunpckldq", "vpunpckhdq"):
                two = code.binary(unpack, a, b), code.binary(unpack, c, d)
                words += [code.binary("vpunpcklqdq", *two), code.binary("vpunpckhqdq", *two)]
        for index, word in zip(_ARRANGED, words, strict=True):
            code.inputs[Input("digest", index)] = word

    # The SHA unit.

    def _schedule_hashes(self) -> Iterator[_Turn]:
        """All hashes of a pass, in groups of about equal size that have one stream for each."""
        kinds = [self._first_hash_asm, *([self._second_hash_asm] if self._layout.double else [])]
        hashes = [*itertools.product(kinds, range(LANES))]
        groups = -(-len(hashes) // len(self._streams))
        for start, stop in itertools.pairwise(len(hashes) * n // groups for n in range(groups + 1)):
            work = zip(hashes[start:stop], self._streams, strict=False)
            streams = (kind(stream, lane) for (kind, lane), stream in work)
            for turns in itertools.zip_longest(*streams):
                yield from filter(None, turns)

    def _first_hash_asm(self, stream: _Stream, lane: int) -> Iterator[_Turn]:
        start, midstate = Address("rsi", 0), Address("rsi", _STATE_SIZE)
        yield _Turn(stream.load(start))
        for number, block in enumerate(self._blocks):
            if number:
                yield _Turn(stream.add(midstate) + stream.store(stream.midstate))
                midstate = stream.midstate
            yield from (stream.two_rounds(pairs[lane]) for pairs in block)
        if self._layout.double:
            yield _Turn(stream.add(midstate) + stream.store(self._digest_at(lane), 4 * VECTOR_SIZE))
        else:
            yield self._track_lowest_word(stream, midstate)

    def _second_hash_asm(self, stream: _Stream, lane: int) -> Iterator[_Turn]:
        initial = self.table.adjacent(*_in_register_order(INITIAL_STATE))
        yield _Turn(stream.load(initial))
        yield from (stream.two_rounds(pairs[lane]) for pairs in self._second)
        yield self._track_lowest_word(stream, initial)

    def _track_lowest_word(self, stream: _Stream, midstate: Address) -> _Turn:
        """Keep the lowest leading word in `eax`."""
        lines = stream.digest_word(midstate, is_last=self._layout.last_word)
        if self._layout.last_word:
            lines.append("bswap r12d")
        if self._layout.backwards:
            lines += ["mov r14d, r12d", f"and r14d, {LOW_DIGITS}", "xor r12d, r14d"]
            lines += ["shl r14d, 4", "shr r12d, 4", "or r12d, r14d"]
        if self._layout.highest:
            lines.append("not r12d")
        if self._layout.has_offset:
            lines.append(f"add r12d, {self.table.adjacent(self._sums.offset)}")
        return _Turn([*lines, "cmp r12d, eax", "cmovb eax, r12d"])


def _in_register_order(state: Sequence[Operand]) -> list[Operand]:
    return [state[index] for index in _ARRANGED]


def _turns_to_asm(turns: Iterator[_Turn]) -> Iterator[list[str]]:
    """The lines of each turn. One load of a uniform pair serves all streams."""
    loaded = None
    for lines, pair in turns:
        if pair in (None, loaded):
            yield lines
        else:
            yield [f"vmovq xmm0, qword ptr {pair}", *lines]
            loaded = pair


def _interleave(turns: Sequence[list[str]], vector_lines: Sequence[str], span: float) -> list[str]:
    """The turns, with the vector instructions spread evenly over the first `span` of them."""
    timed = [((n - n % _TURNS_TOGETHER) / len(turns), turn) for n, turn in enumerate(turns)]
    timed += [(span * n / len(vector_lines), [line]) for n, line in enumerate(vector_lines)]
    return [line for _, lines in sorted(timed, key=lambda pair: pair[0]) for line in lines]
