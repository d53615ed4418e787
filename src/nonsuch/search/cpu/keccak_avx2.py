"""A scan for Keccak on AVX2, with interleaved bits: a rotation is one byte shuffle, or nothing.

AVX2 cannot rotate, so in plain lanes 83 of the 184 vector operations of a round are for rotations.
Here each word is cut into four *slices*: slice z has its bits z, z + 4, z + 8 and so on. A vector
holds one slice of 16 nonces. Each half of the vector belongs to eight nonces, and its byte p has
bit 4 p + z of all eight. A rotation then takes another slice, and moves whole bytes. A round needs
124 operations for four nonces.

The state has 100 vectors, so it stays in memory. Five more words follow it: what the step theta
adds to each column. A round reads one state and writes another.

`lanes.py` writes what comes before and after the permutation. The words of a row are cut into
slices once, and only the one or two words with the lanes' digits in each batch. With a second
block, all 25 words would be joined and cut again, and that takes longer than the slices save.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence
from dataclasses import replace

from nonsuch.search.cpu.lanes import LaneScan
from nonsuch.search.cpu.scan_loop import scan_module
from nonsuch.search.llvm.llvm_text import Value, vector_of
from nonsuch.search.llvm.vector_ir import Names, vector_attributes, vector_declarations
from nonsuch.search.trace.graph import Graph, Kind, Operand, Operation, Word, is_varying
from nonsuch.search.trace.hashes import keccak
from nonsuch.search.trace.hashes.algorithm import WordBlock
from nonsuch.search.trace.layouts import Layout

BATCH = 16

_BITS = 64
_SLICES = 4
_SLICE_SIZE = 32
_HALF = _SLICE_SIZE // 2
_SLICE = f"<{_SLICE_SIZE} x i8>"
_WORD = f"<{_SLICES * _SLICE_SIZE} x i8>"

_THETA = keccak.STATE_WORDS
"""The index of the first word of theta in a state."""

_ROWS = 0, 3, 4, 2, 1
"""Some rows read the same slice of theta. In this order, it can wait in a register."""

_EXCHANGES = (4, 1), (8, 2), (1, 4)
"""Each of these bits of a lane's index changes places with a bit of the index in its byte."""

_INTERLEAVED = [half + byte // 2 + byte % 2 * 8 for half in range(0, 128, 16) for byte in range(16)]
"""After the exchanges, the bytes of the two lanes in each half of a vector must alternate."""

_Read = Callable[[int, int], str]
"""Gets the index of a word and of a slice, and returns that vector of a state."""


def sliced_module(layout: Layout) -> str:
    """LLVM IR of `scan` for a layout of one block."""
    assert layout.blocks == 1, "the states between blocks are not written"
    absorbed: list[Word] = []

    def compress(state: Sequence[Word], block: WordBlock) -> list[Word]:
        absorbed.extend(keccak.absorbed(state, block))
        return state[0].graph.inputs(Kind.VARYING, "digest", len(state))

    graph, output = replace(layout, algorithm=replace(layout.algorithm, compress=compress)).traced()
    scan = _SlicedScan(layout, graph)
    scan.permute([word.operand() for word in absorbed])
    candidate = scan.set(f"icmp ne i{BATCH} {scan.low_lanes(output)}, 0")
    return scan_module(
        entry=scan.entry,
        uniform=scan.uniform,
        varying=scan.varying,
        candidate=candidate,
        batch=BATCH,
        attributes=vector_attributes(BATCH // _SLICES, _BITS),
        declarations=[*vector_declarations(BATCH, _BITS), *scan.tables],
    )


class _SlicedScan(LaneScan):
    """The inputs `digest N` of its graph are the words after the permutation."""

    def __init__(self, layout: Layout, graph: Graph) -> None:
        super().__init__(layout, graph, BATCH, ways=1)
        self._constants = self.table("i8", _sliced_constants(keccak.CONSTANTS))

    def permute(self, words: Sequence[Operand]) -> None:
        """Write all rounds but the last, of which `_load_input` computes what the graph needs."""
        self.emit(self._graph.live(*words))
        first, *others = (self.local(_WORD, _THETA + 5) for _ in range(3))
        self.lines = self.uniform
        for index, word in enumerate(words):
            if not is_varying(word):
                self.store_all(first, self.name(word), index)
        with self.repeat(len(words)) as number:
            at = self.element(_WORD, first, number)
            self._store_sliced(self.load(self.vector, at, _SLICE_SIZE), at)
        self.lines = self.varying
        for index, word in enumerate(words):
            if is_varying(word):
                self._store_sliced(self.name(word)[0], self.element(_WORD, first, index))
        self._write_theta(first, functools.partial(self._column_parities, first))
        states = [first, *others]
        with self.repeat(len(keccak.CONSTANTS) - 1, "ptr", states) as number:
            # With one of the first eight registers as its address, an instruction is shorter.
            old, new = (self.in_register("ptr", state, "R") for state in states[:2])
            self._write_theta(new, functools.partial(self._emit_round, old, new, number))
            states[:] = new, states[2], new  # The first state serves the next batch too.
        self._last = states[0]

    def _load_input(self, source: str, index: int) -> Names:
        if source != "digest":
            return super()._load_input(source, index)
        (row, column), at = divmod(index, 5), self.local(_WORD)
        read, number = functools.partial(self._read_slice, self._last), len(keccak.CONSTANTS) - 1
        for z in range(_SLICES):
            self._store_slice(at, 0, z, self._emit_row(read, number, row, z)[column])
        return [self._load_unsliced(at)]

    # The rounds.

    def _emit_round(self, old: str, new: str, number: str, z: int) -> list[str]:
        """Write one slice of the new state. Returns the parities of its columns."""
        read = functools.cache(functools.partial(self._read_slice, old))
        parities: list[str] = []
        for row in _ROWS:
            words = self._emit_row(read, number, row, z)
            for column, word in enumerate(words):
                self._store_slice(new, 5 * row + column, z, word)
            parities = [*map(self._xor, parities, words)] or words
            # Otherwise LLVM computes these later, and runs out of registers.
            parities = [self.in_register(_SLICE, parity) for parity in parities]
        return parities

    def _emit_row(self, read: _Read, number: Value, row: int, z: int) -> list[str]:
        """One slice of a row after the round `number`."""
        b = []
        for index in keccak.sources(row):
            moves, source = divmod(z - keccak.COUNTS[index], _SLICES)
            word = self._xor(read(_THETA + index % 5, source), read(index, source))
            b.append(self._rotate_bytes(word, moves))
        inverses = [self._xor(word, vector_of([-1] * _SLICE_SIZE, 8)) for word in b]
        words = [
            self._xor(b[x], self.set(f"and {_SLICE} {inverses[x - 4]}, {b[x - 3]}"))
            for x in range(5)
        ]
        if row == 0:
            words[0] = self._xor(words[0], self._read_slice(self._constants, number, z))
        return words

    def _column_parities(self, state: str, z: int) -> list[str]:
        read = functools.partial(self._read_slice, state)
        return [self._xor(*(read(5 * y + x, z) for y in range(5))) for x in range(5)]

    def _write_theta(self, state: str, parities_of: Callable[[int], list[str]]) -> None:
        """A slice of theta needs the parities of two slices. It is written when both are known."""
        parities = functools.cache(parities_of)
        for z in (*range(1, _SLICES), 0):
            moves, source = divmod(z - 1, _SLICES)
            below, own = parities(source), parities(z)
            for x in range(5):
                word = self._xor(own[x - 1], self._rotate_bytes(below[x - 4], moves))
                self._store_slice(state, _THETA + x, z, word)

    def _rotate_bytes(self, vector: str, count: int) -> str:
        """In each half, byte p is taken from byte p + `count`."""
        order = [byte - byte % _HALF + (byte + count) % _HALF for byte in range(_SLICE_SIZE)]
        return self.shuffle(_SLICE, vector, "poison", order)

    def _xor(self, *vectors: str) -> str:
        return functools.reduce(lambda a, b: self.set(f"xor {_SLICE} {a}, {b}"), vectors)

    def _read_slice(self, state: str, index: Value, z: int) -> str:
        return self.load(_SLICE, self.cell(_SLICE, state, _SLICES, index, z), _SLICE_SIZE)

    def _store_slice(self, state: str, index: int, z: int, vector: str) -> None:
        self.store(_SLICE, vector, self.cell(_SLICE, state, _SLICES, index, z), _SLICE_SIZE)

    # From one word in each lane to slices, and back.

    def _store_sliced(self, lanes: str, at: str) -> None:
        word = self.set(f"bitcast {self.vector} {self._interleave_bits(lanes)} to {_WORD}")
        self.store(_WORD, self.shuffle(_WORD, word, "poison", _INTERLEAVED), at, _SLICE_SIZE)

    def _load_unsliced(self, at: str) -> str:
        order = [*map(_INTERLEAVED.index, range(len(_INTERLEAVED)))]
        word = self.shuffle(_WORD, self.load(_WORD, at, _SLICE_SIZE), "poison", order)
        return self._interleave_bits(self.set(f"bitcast {_WORD} {word} to {self.vector}"))

    def _interleave_bits(self, lanes: str) -> str:
        """The `_EXCHANGES`, which undo themselves: each lane swaps half its bits with another."""
        for lane_bit, distance in _EXCHANGES:
            lower = sum(1 << bit for bit in range(_BITS) if not bit & distance)
            others = [lane ^ lane_bit for lane in range(BATCH)]
            counts = [distance if lane & lane_bit else _BITS - distance for lane in range(BATCH)]
            kept = [lower << distance if lane & lane_bit else lower for lane in range(BATCH)]
            other = self.shuffle(self.vector, lanes, "poison", others)
            operands = other, other, vector_of(counts, _BITS)
            other = self._intrinsic(f"llvm.fshr.v{BATCH}i64", operands)
            lanes = self._emit_operation(Operation.CHOOSE, (vector_of(kept, _BITS), lanes, other))
        return lanes


def _sliced_constants(words: Sequence[int]) -> list[int]:
    """The slices of words that are the same for all nonces."""
    bits = [_SLICES * (byte % _HALF) + z for z in range(_SLICES) for byte in range(_SLICE_SIZE)]
    return [-(word >> bit & 1) for word in words for bit in bits]
