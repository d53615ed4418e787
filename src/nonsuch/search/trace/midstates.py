"""A traced block as Python, on plain numbers: for midstates, which `hashlib` does not expose."""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence

from nonsuch.search.trace.c_expressions import expression
from nonsuch.search.trace.graph import WORD_MASK, Input, Operand
from nonsuch.search.trace.hashes.algorithm import Algorithm, State
from nonsuch.search.trace.layouts import trace_block

_Compress = Callable[[Sequence[int], Sequence[int], Sequence[int], Sequence[int]], State]


def midstate(algorithm: Algorithm, blocks: bytes, state: State = (), hashed: int = 0) -> State:
    """The state after these whole blocks, of which none is the last of its message.

    They follow `hashed` bytes, which gave `state`; by default they begin the message.
    """
    state, size = state or algorithm.initial, algorithm.block_size
    for end in range(size, len(blocks) + 1, size):
        words = algorithm.words_of(blocks[end - size : end])
        state = _compile_compress(algorithm.whole)(state, words, [hashed + end], [0])
    return state


def last_state(algorithm: Algorithm, state: Sequence[int], message: Sequence[int]) -> State:
    """The last state. `message` has the last padded blocks, and then the length in bytes."""
    *words, length = message
    size, count = algorithm.block_size, algorithm.block_words
    starts = range(0, len(words), count)
    for later, start in zip(reversed(range(len(starts))), starts, strict=True):
        hashed = (length - 1 & -size) - size * (later - 1) if later else length
        ending = [hashed & WORD_MASK], [0 if later else (1 << algorithm.bits) - 1]
        state = _compile_compress(algorithm.whole)(state, words[start : start + count], *ending)
    return tuple(state)


@functools.cache
def _compile_compress(algorithm: Algorithm) -> _Compress:
    """To run the graph node by node would take ten times as long for each block."""
    graph, outputs = trace_block(algorithm)
    lines = ["def compress(state, message, hashed, is_last):"]
    for index in graph.live(*outputs):
        _, operation, operands = graph.nodes[index]
        if isinstance(operation, Input):
            value = f"{operation.source}[{operation.number}]"
        else:
            value = expression(operation, [*map(_operand_text, operands)], ">>", bits=graph.bits)
            value = f"({value}) & {(1 << graph.bits) - 1}"
        lines.append(f"v{index} = {value}")
    lines.append(f"return {', '.join(map(_operand_text, outputs))}")
    namespace: dict[str, _Compress] = {}
    exec("\n ".join(lines), namespace)  # The text comes from the graph alone.
    return namespace["compress"]


def _operand_text(operand: Operand) -> str:
    return str(operand) if isinstance(operand, int) else f"v{operand.node}"
