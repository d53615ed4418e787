"""The same scan with the processor's own SHA-256 instructions: x86 SHA-NI, arm64 SHA2.

One such instruction performs two rounds (x86) or half the work of four (arm64) on the state of one
nonce; a vector register holds four words of the state or of the message. A round cannot start
before the last one has ended, so a single nonce leaves the unit idle most of the time: `streams`
independent nonces are hashed side by side. Two to four are best; for more there are too few
registers.

On arm64, with 32 registers, the streams take turns after each instruction. On x86, with sixteen,
each stream has four rounds before the next has its turn: the compiler then needs fewer
instructions, because fewer values wait in memory. The message words of these rounds were computed
one turn earlier, so no round waits for them.

There is no graph here: the instructions are too large to fold. What is uniform over a row still
leaves the loop, group of four words by group of four words: a nonce in words 6 and 7 leaves the
first six rounds, and the sums of uniform words with their round constants, outside.

An x86 processor with AVX2 has a faster loop, `sha_assembly.py`, unless it is slow at mixing both.

Sources: Intel, "SHA Extensions" (2013); Arm Architecture Reference Manual, SHA256H, SHA256H2,
SHA256SU0, SHA256SU1.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import ClassVar, NamedTuple

from nonsuch.search.cpu.scan_loop import job_address, loop_over_endings, scan_module
from nonsuch.search.llvm.llvm_text import Code, vector_of
from nonsuch.search.trace.graph import WORD_SIZE
from nonsuch.search.trace.hashes.algorithm import BLOCK_WORDS
from nonsuch.search.trace.hashes.sha256 import INITIAL_STATE, ROUND_CONSTANTS, SHA256
from nonsuch.search.trace.layouts import LOW_DIGITS, SECOND_HASH_PADDING, Layout

VECTOR = "<4 x i32>"
_GROUP = 4
_GROUPS = 16
"""Groups of four rounds in a block."""


class _Value(NamedTuple):
    """A vector by name. A varying one exists once a stream, its name ending in its number."""

    name: str
    varies: bool = False


class _State(NamedTuple):
    """The eight working words in two registers, arranged as the instruction set wants them."""

    first: _Value
    second: _Value


class _Emitter:
    """Writes each operation before the loop if no operand varies, else once for each stream.

    With `long_turns`, what the streams do stands side by side only from `end_turn` to `end_turn`.
    """

    def __init__(self, streams: int, *, long_turns: bool) -> None:
        self.streams = range(streams)
        self._long_turns = long_turns
        self._turns: list[list[str]] = [[] for _ in self.streams]
        self.uniform: list[str] = []
        self.varying = [f"%lane_{stream} = add i64 %lane, {stream}" for stream in self.streams]
        self._count = 0

    def emit(self, template: str, *operands: _Value) -> _Value:
        """One instruction; `{0}`, `{1}` … in the template stand for the operands' names."""
        self._count += 1
        result = _Value(f"%q{self._count}", any(operand.varies for operand in operands))
        if not result.varies:
            names = (operand.name for operand in operands)
            self.uniform.append(f"{result.name} = {template.format(*names)}")
            return result
        for stream in self.streams:
            names = (f"{o.name}_{stream}" if o.varies else o.name for o in operands)
            self._turns[stream].append(f"{result.name}_{stream} = {template.format(*names)}")
        if not self._long_turns:
            self.end_turn()
        return result

    def end_turn(self) -> None:
        """Write what the streams have done since the last time, one stream after the other."""
        for turn in self._turns:
            self.varying += turn
            turn.clear()

    def names(self, state: _State) -> list[str]:
        """The vectors of a varying state, stream after stream. This ends the turn."""
        self.end_turn()
        return [f"{half.name}_{stream}" for stream in self.streams for half in state]

    def varying_of(self, names: Sequence[str]) -> _Value:
        """The value that has one of these vectors in each stream."""
        self._count += 1
        for stream, name in enumerate(names):
            self.varying.append(f"%q{self._count}_{stream} = bitcast {VECTOR} {name} to {VECTOR}")
        return _Value(f"%q{self._count}", varies=True)

    def add(self, left: _Value, right: _Value) -> _Value:
        return self.emit(f"add {VECTOR} {{0}}, {{1}}", left, right)

    def shuffle(self, left: _Value, right: _Value, *lanes: int) -> _Value:
        mask = ", ".join(f"i32 {lane}" for lane in lanes)
        text = f"shufflevector {VECTOR} {{0}}, {VECTOR} {{1}}, <4 x i32> <{mask}>"
        return self.emit(text, left, right)

    def call(self, function: str, *operands: _Value) -> _Value:
        arguments = ", ".join(f"{VECTOR} {{{index}}}" for index in range(len(operands)))
        return self.emit(f"call {VECTOR} @{function}({arguments})", *operands)

    def insert(self, word: _Value, lane: int) -> _Value:
        """A vector that is zero but for one lane."""
        return self.emit(f"insertelement {VECTOR} zeroinitializer, i32 {{0}}, i32 {lane}", word)

    def load_uniform(self, source: str, index: int, kind: str = VECTOR) -> _Value:
        """Four adjacent words of the job, or one `i32`: the same for a whole row."""
        self._count += 1
        at = _Value(f"%q{self._count}")
        self.uniform.append(job_address(at.name, source, index))
        return self.emit(f"load {kind}, ptr {{0}}, align 4", at)

    def load_low(self, column: int) -> _Value:
        """What this stream's lane adds to the column's word."""
        lane = _Value("%lane", varies=True)
        at = self.emit(f"getelementptr i32, ptr %low{column}, i64 {{0}}", lane)
        return self.emit("load i32, ptr {0}, align 4", at)


def _constant_vector(words: Sequence[int]) -> _Value:
    return _Value(vector_of(words))


class _InstructionSet(ABC):
    """What differs between the two: how a state lies in registers, what performs four rounds."""

    long_turns: ClassVar[bool]
    """Whether there are too few registers for streams that take turns after each instruction."""
    prefix: ClassVar[str]
    arity: ClassVar[Mapping[str, int]]
    """How many vectors each instruction takes, by what follows the prefix in its name."""

    def declarations(self) -> list[str]:
        """Of all instructions."""
        return [
            f"declare {VECTOR} @{self.prefix}{name}({', '.join([VECTOR] * count)})"
            for name, count in self.arity.items()
        ]

    def load(self, emit: _Emitter, state: _State) -> _State:
        """From words a b c d, e f g h to the arrangement of the rounds."""
        return state

    def store(self, emit: _Emitter, state: _State) -> _State:
        """And back."""
        return state

    @abstractmethod
    def rounds(self, emit: _Emitter, state: _State, sums: _Value, early: _Value | None) -> _State:
        """Four rounds. `sums` is message plus constants; `early` equals it in its first two words
        and, where those do not vary, lets two rounds leave the loop."""

    @abstractmethod
    def schedule(self, emit: _Emitter, group: Sequence[_Value]) -> _Value:
        """The next four message words from the last sixteen."""


class _X86(_InstructionSet):
    """SHA-NI keeps a, b, e, f in one register and c, d, g, h in the other, highest word first."""

    long_turns = True
    prefix = "llvm.x86.sha256"
    arity: ClassVar = {"rnds2": 3, "msg1": 2, "msg2": 2}

    def load(self, emit: _Emitter, state: _State) -> _State:
        abcd, efgh = state
        return _State(emit.shuffle(abcd, efgh, 5, 4, 1, 0), emit.shuffle(abcd, efgh, 7, 6, 3, 2))

    def store(self, emit: _Emitter, state: _State) -> _State:
        abef, cdgh = state
        return _State(emit.shuffle(abef, cdgh, 3, 2, 7, 6), emit.shuffle(abef, cdgh, 1, 0, 5, 4))

    def two_rounds(self, emit: _Emitter, state: _State, sums: _Value) -> _State:
        """Two rounds: the old a, b, e, f are the new c, d, g, h."""
        abef, cdgh = state
        return _State(emit.call(self.prefix + "rnds2", cdgh, abef, sums), abef)

    def rounds(self, emit: _Emitter, state: _State, sums: _Value, early: _Value | None) -> _State:
        state = self.two_rounds(emit, state, early or sums)
        return self.two_rounds(emit, state, emit.shuffle(sums, sums, 2, 3, 2, 3))

    def schedule(self, emit: _Emitter, group: Sequence[_Value]) -> _Value:
        w0, w4, w8, w12 = group
        partial = emit.call(self.prefix + "msg1", w0, w4)
        partial = emit.add(partial, emit.shuffle(w8, w12, 1, 2, 3, 4))
        return emit.call(self.prefix + "msg2", partial, w12)


class _Arm64(_InstructionSet):
    """SHA2 takes the words in their natural order."""

    long_turns = False
    prefix = "llvm.aarch64.crypto.sha256"
    arity: ClassVar = {"h": 3, "h2": 3, "su0": 2, "su1": 3}

    def rounds(self, emit: _Emitter, state: _State, sums: _Value, early: _Value | None) -> _State:
        abcd, efgh = state
        return _State(
            emit.call(self.prefix + "h", abcd, efgh, sums),
            emit.call(self.prefix + "h2", efgh, abcd, sums),
        )

    def schedule(self, emit: _Emitter, group: Sequence[_Value]) -> _Value:
        w0, w4, w8, w12 = group
        partial = emit.call(self.prefix + "su0", w0, w4)
        return emit.call(self.prefix + "su1", partial, w8, w12)


_INSTRUCTION_SETS: dict[str, _InstructionSet] = {"x86_64": _X86(), "aarch64": _Arm64()}


def shaext_module(layout: Layout, streams: int, architecture: str) -> str:
    """LLVM IR of `scan` for this layout, `streams` nonces a batch, on "x86_64" or "aarch64"."""
    emitter, candidate = _emit_scan(layout, streams, architecture)
    declarations = _INSTRUCTION_SETS[architecture].declarations()
    return scan_module(
        uniform=emitter.uniform,
        varying=emitter.varying,
        candidate=candidate,
        batch=streams,
        declarations=[*declarations, "declare i32 @llvm.bswap.i32(i32)"],
    )


def sha_block_function(name: str, lanes: int, architecture: str) -> list[str]:
    """`block_function` for SHA-256. Four lanes at a time become streams, and lanes again."""
    instructions, code = _INSTRUCTION_SETS[architecture], Code(f"{name}.")
    emitter = _Emitter(_GROUP, long_turns=instructions.long_turns)
    emitter.uniform = emitter.varying = code.lines

    def cells(base: str, first: int) -> list[str]:
        return [code.cell("i32", base, lanes, first + word, lane) for word in range(_GROUP)]

    def read(base: str, first: int) -> _Value:
        words = [code.load(VECTOR, at, 16) for at in cells(base, first)]
        return emitter.varying_of(_transposed(code, words))

    with code.repeat(lanes, step=_GROUP) as lane:
        state = _State(read("%state", 0), read("%state", _GROUP))
        message = [read("%message", first) for first in range(0, BLOCK_WORDS, _GROUP)]
        names = emitter.names(_emit_block(emitter, instructions, state, message, {}, None))
        for half in range(2):
            words = _transposed(code, names[half::2])
            for word, at in zip(words, cells("%state", _GROUP * half), strict=True):
                code.store(VECTOR, word, at, 16)
    head = f"internal void @{name}(ptr %state, ptr %message, i32 %hashed, i32 %is_last)"
    return [*instructions.declarations(), *code.function(head)]


def _transposed(code: Code, rows: Sequence[str]) -> Sequence[str]:
    for _ in range(2):
        halves = (0, 4, 1, 5), (2, 6, 3, 7)
        rows = [code.shuffle(VECTOR, rows[n], rows[n + 2], half) for n in (0, 1) for half in halves]
    return rows


class BlockCode(NamedTuple):
    """LLVM IR of one block of one message, the names of its new state, and what the IR calls."""

    lines: list[str]
    state: list[str]
    declarations: list[str]


def block_code(architecture: str, state: Sequence[str], message: Sequence[str]) -> BlockCode:
    """One block, from the names of the two vectors of a state and the four of a message."""
    instructions = _INSTRUCTION_SETS[architecture]
    emitter = _Emitter(0, long_turns=instructions.long_turns)
    start, words = _State(*map(_Value, state)), [*map(_Value, message)]
    result = _emit_block(emitter, instructions, start, words, {}, None)
    return BlockCode(emitter.uniform, [half.name for half in result], instructions.declarations())


def _emit_scan(layout: Layout, streams: int, architecture: str) -> tuple[_Emitter, str]:
    instructions = _INSTRUCTION_SETS[architecture]
    emitter = _Emitter(streams, long_turns=instructions.long_turns)
    state = _State(emitter.load_uniform("state", 0), emitter.load_uniform("state", _GROUP))
    if layout.stem_words:
        message, early = _load_message(emitter, replace(layout, vary=layout.stem_words), 0)
        state = _emit_block(emitter, instructions, state, message, early, None)
        return emitter, _emit_endings(emitter, instructions, layout, state)
    for block in range(layout.blocks - layout.tail_blocks):
        final = block == layout.blocks - 1 and not layout.double
        message, early = _load_message(emitter, layout, block)
        state = _emit_block(emitter, instructions, state, message, early, layout if final else None)
    if layout.tail_blocks:
        state = _emit_tail_loop(emitter, instructions, state)
    total, *others = _emit_end(emitter, instructions, layout, state)
    for stream, low in enumerate(others, 1):
        emitter.varying.append(f"%any_{stream} = or i1 {total}, {low}")
        total = f"%any_{stream}"
    return emitter, total


def _emit_end(
    emitter: _Emitter, instructions: _InstructionSet, layout: Layout, state: _State
) -> list[str]:
    """The second hash, if there is one. Returns whether each stream has a candidate."""
    if layout.double:
        padding = SECOND_HASH_PADDING
        message = [*state, _constant_vector(padding[:4]), _constant_vector(padding[4:])]
        start = _State(_constant_vector(INITIAL_STATE[:4]), _constant_vector(INITIAL_STATE[4:]))
        state = _emit_block(emitter, instructions, start, message, {}, layout)
    return _emit_limit_test(emitter, layout, state)


def _emit_endings(
    emitter: _Emitter, instructions: _InstructionSet, layout: Layout, state: _State
) -> str:
    """Each stream has a stem (`endings.py`). Returns whether the scan returns after this batch."""
    code, start = Code("ending"), instructions.load(emitter, state)
    emitter.end_turn()
    code.lines = emitter.varying

    def flags_of(ending: str) -> str:
        end = instructions.store(emitter, _tabled_block(emitter, instructions, code, start, ending))
        flags = "0"
        for stream, low in enumerate(_emit_end(emitter, instructions, layout, end)):
            flag = code.set(f"select i1 {low}, i64 {1 << stream}, i64 0")
            flags = code.set(f"or i64 {flags}, {flag}")
        return flags

    return loop_over_endings(code, flags_of)


def _tabled_block(
    emitter: _Emitter, instructions: _InstructionSet, code: Code, start: _State, row: str
) -> _State:
    """One block whose sums are a row of the table `%tail`."""
    working = start
    for group in range(_GROUPS):
        sums = code.load(VECTOR, code.cell(VECTOR, "%tail", _GROUPS, row, group), 16)
        shared = emitter.varying_of([sums for _ in emitter.streams])
        working = instructions.rounds(emitter, working, shared, None)
        emitter.end_turn()
    return _State(*map(emitter.add, working, start))


def _emit_tail_loop(emitter: _Emitter, instructions: _InstructionSet, state: _State) -> _State:
    """A loop over the blocks of the tail. Their sums come from a table, for all streams at once."""
    code, state = Code("tail"), instructions.load(emitter, state)
    code.lines, carried = emitter.varying, emitter.names(state)
    with code.repeat("%tail_blocks", VECTOR, carried) as block:
        start = _State(*(emitter.varying_of(carried[half::2]) for half in range(2)))
        state = _tabled_block(emitter, instructions, code, start, block)
        carried[:] = emitter.names(state)
    return instructions.store(emitter, state)


def _load_message(
    emitter: _Emitter, layout: Layout, block: int
) -> tuple[list[_Value], dict[int, _Value]]:
    """The block's groups of words, and the uniform parts of those whose first half is uniform."""
    message: list[_Value] = []
    early: dict[int, _Value] = {}
    for group in range(BLOCK_WORDS // _GROUP):
        first = BLOCK_WORDS * block + _GROUP * group
        base = words = emitter.load_uniform("message", first)
        varying = [word for word in layout.vary if first <= word < first + _GROUP]
        for word in varying:
            low = emitter.load_low(layout.vary.index(word))
            words = emitter.add(words, emitter.insert(low, word - first))
        message.append(words)
        if varying and min(varying) >= first + _GROUP // 2:
            early[group] = base
    return message, early


def _emit_block(
    emitter: _Emitter,
    instructions: _InstructionSet,
    state: _State,
    message: Sequence[_Value],
    early: dict[int, _Value],
    final: Layout | None,
) -> _State:
    """One block. Of the `final` one, only the word that its layout compares is meaningful."""
    ends_early = final is not None and final.last_word and final.algorithm is SHA256
    constants = [_round_constants(group) for group in range(_GROUPS)]
    if final is not None and _offset_is_in_rounds(final):
        # The constant of the last round is a term of the first word, so the loop adds nothing more.
        offset = emitter.insert(emitter.load_uniform("offset", 0, "i32"), _GROUP - 1)
        constants[-1] = emitter.add(constants[-1], offset)
    start = working = instructions.load(emitter, state)
    schedule = list(message)
    sums: list[_Value] = []
    for group in range(_GROUPS):
        while len(sums) <= min(group + instructions.long_turns, _GROUPS - 1):
            sums.append(_next_sum(emitter, instructions, schedule, constants, len(sums), early))
        if ends_early and group == _GROUPS - 1 and isinstance(instructions, _X86):
            working = instructions.two_rounds(emitter, working, sums[group])
            return _last_digest_word(emitter, working, state)
        first_half = emitter.add(early[group], constants[group]) if group in early else None
        working = instructions.rounds(emitter, working, sums[group], first_half)
        emitter.end_turn()
    pairs = zip(working, start, strict=True)
    return instructions.store(emitter, _State(*(emitter.add(new, old) for new, old in pairs)))


def _offset_is_in_rounds(layout: Layout) -> bool:
    ends_with_tail = (layout.tail_blocks or layout.stem_words) and not layout.double
    return not (layout.last_word or layout.backwards or layout.highest or ends_with_tail)


def _next_sum(
    emitter: _Emitter,
    instructions: _InstructionSet,
    schedule: list[_Value],
    constants: Sequence[_Value],
    group: int,
    early: Mapping[int, _Value],
) -> _Value:
    """The message words of a group of rounds plus their constants. Extends the schedule."""
    if group >= len(schedule):
        # Of the second group only the first word is read, which may be uniform.
        w0, w4, w8, w12 = schedule[-4:]
        schedule.append(instructions.schedule(emitter, (w0, early.get(group - 3, w4), w8, w12)))
    total = emitter.add(schedule[group], constants[group])
    emitter.end_turn()
    return total


def _round_constants(group: int) -> _Value:
    return _constant_vector(ROUND_CONSTANTS[_GROUP * group : _GROUP * (group + 1)])


def _last_digest_word(emitter: _Emitter, working: _State, start: _State) -> _State:
    """After 62 rounds f is the e of round 61, and two rounds later would be h."""
    abef, _ = working
    h = emitter.shuffle(abef, abef, 0, 0, 0, 0)
    return _State(start.first, emitter.add(h, start.second))


def _emit_limit_test(emitter: _Emitter, layout: Layout, state: _State) -> list[str]:
    half, lane = divmod(layout.algorithm.size // WORD_SIZE - 1 if layout.last_word else 0, _GROUP)
    word = emitter.emit(f"extractelement {VECTOR} {{0}}, i32 {lane}", state[half])
    if layout.last_word:
        word = emitter.emit("call i32 @llvm.bswap.i32(i32 {0})", word)
    if layout.backwards:
        second = emitter.emit(f"and i32 {{0}}, {LOW_DIGITS}", word)
        first = emitter.emit("xor i32 {0}, {1}", word, second)
        moved = emitter.emit("shl i32 {0}, 4", second), emitter.emit("lshr i32 {0}, 4", first)
        word = emitter.emit("or i32 {0}, {1}", *moved)
    if layout.highest:
        word = emitter.emit("xor i32 {0}, -1", word)
    if layout.has_offset and not _offset_is_in_rounds(layout):
        word = emitter.emit("add i32 {0}, {1}", word, emitter.load_uniform("offset", 0, "i32"))
    low = emitter.emit("icmp ule i32 {0}, %limit", word)
    emitter.end_turn()
    return [f"{low.name}_{stream}" for stream in emitter.streams]
