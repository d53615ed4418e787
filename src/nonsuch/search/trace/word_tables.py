"""Tables of words that a kernel reads instead of computing them.

Python computes a node of the graph for a whole column at once: the column is one long number.
"""

from __future__ import annotations

import ctypes
import functools
import mmap
import threading
from array import array
from collections.abc import Mapping, Sequence
from operator import xor

from nonsuch.search.trace.graph import (
    WORD_SIZE,
    Graph,
    Input,
    Operand,
    Operation,
    Reference,
    Rotation,
)
from nonsuch.search.trace.hashes.algorithm import Algorithm
from nonsuch.search.trace.layouts import Layout, trace_tail
from nonsuch.support.system.forks import after_fork

DERIVED_KEPT_BYTES_MAX = 2**26
"""A table of derived words has half a megabyte for decimal digits, and each length of a message
modulo 64 needs its own. One for the largest alphabets has 16 megabytes."""

DERIVED_GROUP = 16
"""Such a table has this many lanes of each column in turn, so a kernel reads it in order."""

DERIVED_COLUMNS_MAX = 128
"""Lanes reach two blocks at most, and SHA-1 derives 64 words from each."""

TAILS_KEPT_MAX = 8
"""Tables of tails: a search has one for each width of its nonces, and a miner some jobs."""

TAIL_STEP_BLOCKS = 512
"""Blocks of a tail that are prepared together: a few milliseconds, and about a megabyte."""

Words = ctypes.Array[ctypes.c_uint32]


def aligned_words(count: int) -> Words:
    """Zeroed words that begin on a page of their own: alignment by intent, not by luck."""
    return (ctypes.c_uint32 * count).from_buffer(mmap.mmap(-1, WORD_SIZE * count))


_derived: dict[tuple[Layout, tuple[bytes, ...]], Words] = {}


def derived_table(layout: Layout, lows: tuple[bytes, ...]) -> Words:
    """The nodes `of_lanes`, from the table of each word in which the lanes differ.

    The newest tables are kept. There is no lock, which a fork could inherit: threads use a copy.
    """
    table = _derived.get((layout, lows))
    if table is None:
        table = _derived[layout, lows] = _compute_derived(layout, lows)
        size = 0
        for key, kept in reversed(_derived.copy().items()):
            if (size := size + ctypes.sizeof(kept)) > DERIVED_KEPT_BYTES_MAX:
                _derived.pop(key, None)
    return table


def _compute_derived(layout: Layout, lows: tuple[bytes, ...]) -> Words:
    graph, output = layout.traced(tabled=True, tail=True)
    nodes = [Reference(graph.nodes[index].kind, index) for index in graph.of_lanes(output)[1]]
    inputs = {Input("low", index): low for index, low in zip(layout.vary, lows, strict=True)}
    columns, step = _eval_columns(graph, nodes, inputs), WORD_SIZE * DERIVED_GROUP
    starts = range(0, len(lows[0]), step)
    content = b"".join([column[at : at + step] for at in starts for column in columns])
    table = aligned_words(len(content) // WORD_SIZE)
    ctypes.memmove(table, content, len(content))
    return table


class Tail:
    """`words` gets one row for each of the last padded `blocks` of a message (`trace_tail`).

    The message has `length` bytes, of which `before` are not in these blocks. Threads share it.
    """

    def __init__(self, algorithm: Algorithm, before: int, blocks: bytes, length: int) -> None:
        self._algorithm, self._blocks, self._length = algorithm, blocks, length
        self._before, self._count = before, len(blocks) // algorithm.block_size
        self._row_size = len(trace_tail(algorithm)[1]) * algorithm.word_size
        self.words = aligned_words(self._count * self._row_size // WORD_SIZE)
        self._done = 0
        self._lock = threading.Lock()

    def fill(self) -> bool:
        """Write some more rows, so that a search can halt in between. Returns whether all are."""
        if self._done < self._count:
            with self._lock:
                if numbers := range(self._done, min(self._count, self._done + TAIL_STEP_BLOCKS)):
                    at, rows = self._done * self._row_size, self._compute_rows(numbers)
                    ctypes.memmove(ctypes.addressof(self.words) + at, rows, len(rows))
                    self._done = numbers.stop
        return self._done == self._count

    def _compute_rows(self, numbers: range) -> bytes:
        algorithm = self._algorithm
        form, size, count = algorithm.word_form, algorithm.block_size, algorithm.block_words
        words = algorithm.words_of(self._blocks[size * numbers.start : size * numbers.stop])
        values = {Input("message", index): [*words[index::count]] for index in range(count)}
        ends = [min(self._length, self._before + size * (n + 1)) for n in numbers]
        flags = [(n == self._count - 1) * (2**algorithm.bits - 1) for n in numbers]
        values |= {Input("hashed", 0): ends, Input("is_last", 0): flags}
        inputs = {name: array(form, column).tobytes() for name, column in values.items()}
        columns = _eval_columns(*trace_tail(algorithm), inputs)
        rows = array(form, bytes(len(numbers) * self._row_size))
        for index, column in enumerate(columns):
            rows[index :: len(columns)] = array(form, column)
        return rows.tobytes()


tail_of = functools.lru_cache(TAILS_KEPT_MAX)(Tail)
after_fork(tail_of.cache_clear)  # A thread that holds a lock is not copied.


def _eval_columns(
    graph: Graph, outputs: Sequence[Operand], inputs: Mapping[Input, bytes]
) -> list[bytes]:
    """The columns of these words. All processors with generated code are little-endian."""
    size, bits = len(next(iter(inputs.values()))), graph.bits
    ones = int.from_bytes((1).to_bytes(bits // 8, "little") * (8 * size // bits), "little")
    lowest = functools.cache(lambda count: (ones << count) - ones)
    columns: dict[int, int] = {}

    def column(operand: Operand) -> int:
        return operand * ones if isinstance(operand, int) else columns[operand.node]

    for index in graph.live(*outputs):
        _, operation, operands = graph.nodes[index]
        result = functools.reduce(xor, map(column, operands), 0)
        if isinstance(operation, Input):
            result = int.from_bytes(inputs[operation], "little")
        elif (
            operation is Operation.ADD
        ):  # Without their highest bits, no carry reaches the next word.
            mask = lowest(bits - 1)
            result ^= result & mask ^ sum(column(operand) & mask for operand in operands)
        elif isinstance(rotation := operation, Rotation):
            shifts = filter(None, (rotation.shift, *rotation.counts))
            terms = [result >> count & lowest(bits - count) for count in shifts]
            terms += [(result & lowest(count)) << bits - count for count in rotation.counts]
            result = functools.reduce(xor, terms)
        else:
            assert operation is Operation.XOR, "no message schedule has other operations"
        columns[index] = result
    return [column(word).to_bytes(size, "little") for word in outputs]
