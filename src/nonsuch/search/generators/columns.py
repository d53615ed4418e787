"""Tables of words that a kernel reads instead of computing them.

Python computes a node of the graph for a whole column at once: the column is one long number.
"""

from __future__ import annotations

import ctypes
import functools
import mmap
from array import array
from collections.abc import Mapping, Sequence
from operator import xor

from nonsuch.search.generators.graph import WORD_SIZE, Graph, Operand, Reference, rotation_of
from nonsuch.search.generators.hashes.algorithm import Algorithm
from nonsuch.search.generators.trace import Layout, trace_tail

DERIVED_KEPT_MAX = 8
"""Tables of derived words: half a megabyte for decimal digits, and 16 for the largest alphabets."""

DERIVED_GROUP = 16
"""Such a table has this many lanes of each column in turn, so a kernel reads it in order."""

DERIVED_COLUMNS_MAX = 128
"""Lanes reach two blocks at most, and SHA-1 derives 64 words from each."""

TAILS_KEPT_MAX = 8
"""Tables of tails: a search has one for each width of its nonces, and a miner some jobs."""

Words = ctypes.Array[ctypes.c_uint32]


def aligned_words(count: int) -> Words:
    """Zeroed words that begin on a page of their own: alignment by intent, not by luck."""
    return (ctypes.c_uint32 * count).from_buffer(mmap.mmap(-1, WORD_SIZE * count))


@functools.lru_cache(DERIVED_KEPT_MAX)
def derived_table(layout: Layout, lows: tuple[bytes, ...]) -> Words:
    """The nodes `of_lanes`, from the table of each word in which the lanes differ."""
    graph, output = layout.traced(tabled=True, tail=True)
    nodes = [Reference(graph.nodes[index].kind, index) for index in graph.of_lanes(output)[1]]
    inputs = {f"low {index}": low for index, low in zip(layout.vary, lows, strict=True)}
    columns, step = _computed(graph, nodes, inputs), WORD_SIZE * DERIVED_GROUP
    starts = range(0, len(lows[0]), step)
    return _table(b"".join([each[at : at + step] for at in starts for each in columns]))


@functools.lru_cache(TAILS_KEPT_MAX)
def tail_table(algorithm: Algorithm, before: int, blocks: bytes, length: int) -> Words:
    """One row for each of the last padded `blocks` of a message: the words of `trace_tail`.

    The message has `length` bytes, of which `before` are not in these blocks.
    """
    form, size = algorithm.word_form, algorithm.block_size
    words, ends = array(form, algorithm.words_of(blocks)), range(size, len(blocks), size)
    count = algorithm.block_words
    inputs = {f"message {index}": words[index::count].tobytes() for index in range(count)}
    inputs["hashed 0"] = array(form, [*(before + end for end in ends), length]).tobytes()
    inputs["is_last 0"] = bytes(algorithm.word_size * len(ends)) + b"\xff" * algorithm.word_size
    columns = _computed(*trace_tail(algorithm), inputs)
    rows = array(form, bytes(len(columns) * len(columns[0])))
    for index, column in enumerate(columns):
        rows[index :: len(columns)] = array(form, column)
    return _table(rows.tobytes())


def _table(content: bytes) -> Words:
    table = aligned_words(len(content) // WORD_SIZE)
    ctypes.memmove(table, content, len(content))
    return table


def _computed(graph: Graph, outputs: Sequence[Operand], inputs: Mapping[str, bytes]) -> list[bytes]:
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
        if not operands:
            result = int.from_bytes(inputs[operation], "little")
        elif operation == "add":  # Without their highest bits, no carry reaches the next word.
            mask = lowest(bits - 1)
            result ^= result & mask ^ sum(column(each) & mask for each in operands)
        elif rotation := rotation_of(operation):
            shifts = filter(None, (rotation.shift, *rotation.counts))
            terms = [result >> count & lowest(bits - count) for count in shifts]
            terms += [(result & lowest(count)) << bits - count for count in rotation.counts]
            result = functools.reduce(xor, terms)
        else:
            assert operation == "xor", "no message schedule has other operations"
        columns[index] = result
    return [column(each).to_bytes(size, "little") for each in outputs]
