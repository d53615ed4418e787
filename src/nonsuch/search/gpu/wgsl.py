"""The traced graph as WGSL, the shading language of WebGPU: one nonce at a time in each GPU thread.

A dispatch covers whole rows, also of several chunks. A few neighbouring threads share a row: each
computes the uniform nodes once, and they take the lanes in turn (`Shape`). So the threads that a
GPU runs in step read neighbouring entries of the table, and a row need not be a multiple of their
number.

The buffers, all of 32-bit words:

    0  job    `HEADER` (below), and the state and the message of each chunk
    1  rows   `ROW_WORDS` words for each row of a chunk, as in `fields.py`
    2  low    what each lane adds to the words that vary: one table after the other
    3  found  how many candidates there were; then the offset and the leading word of each

Candidates are in no order, and those above `FOUND_MAX` are only counted.
"""

from __future__ import annotations

from typing import NamedTuple

from nonsuch.search.trace.c_expressions import expression
from nonsuch.search.trace.fields import ROW_WORDS
from nonsuch.search.trace.graph import GraphNode, Input, Kind, Operand
from nonsuch.search.trace.hashes.algorithm import BLOCK_WORDS
from nonsuch.search.trace.layouts import Layout


class Shape(NamedTuple):
    """How threads share the work. `bench/gpu.py --shapes` compares others.

    With 16 `slots`, the threads of a row, each thread searches some 125 lanes: its uniform nodes
    cost little, and a million nonces have 8,000 threads. A workgroup, of `group` threads, is a
    multiple of what any GPU runs in step (32 or 64).
    """

    slots: int = 16
    group: int = 64


FOUND_MAX = 4096
"""Candidates that `found` has room for. A whole row always fits."""

HEADER = ("row", "rows", "chunk_rows", "lanes", "limit", "row_word", "offset")
"""The first words of a job: the first row, counted in its chunk; how many rows are searched; rows a
chunk; nonces a row; the limit; the first word of the message that rows change; and what is added to
a leading word."""


def chunk_words(layout: Layout) -> int:
    """How many words of a job each chunk has: its state, its blocks, and the length."""
    return len(layout.algorithm.initial) + BLOCK_WORDS * layout.blocks + 1


def wgsl_source(layout: Layout, shape: Shape) -> str:
    """The shader for this layout. Its entry point is `scan`."""
    slots, group = shape
    # Most GPUs have an instruction for any function of three words, or one that selects bits.
    graph, output = layout.traced(ternary=True)
    uniform: list[str] = []
    varying: list[str] = []
    for index in graph.live(output):
        node = graph.nodes[index]
        part = uniform if node.kind is Kind.UNIFORM else varying
        part.append(f"let v{index} = {_node_text(node, layout)};")
    header = (f"let {name} = job[{index}];" for index, name in enumerate(HEADER))
    lines = [
        "@group(0) @binding(0) var<storage, read> job: array<u32>;",
        "@group(0) @binding(1) var<storage, read> rows_table: array<u32>;",
        "@group(0) @binding(2) var<storage, read> low: array<u32>;",
        "@group(0) @binding(3) var<storage, read_write> found: array<atomic<u32>>;",
        f"@compute @workgroup_size({group}) fn scan(",
        "@builtin(workgroup_id) at: vec3<u32>, @builtin(num_workgroups) groups: vec3<u32>,",
        "@builtin(local_invocation_index) local: u32) {",
        *header,
        f"let thread = (at.y * groups.x + at.x) * {group}u + local;",
        f"let number = thread / {slots}u;",
        "if (number >= rows) { return; }",
        f"let chunk = {len(HEADER)}u + (row + number) / chunk_rows * {chunk_words(layout)}u;",
        f"let digits = (row + number) % chunk_rows * {ROW_WORDS}u;",
        *(f"let digits{k} = rows_table[digits + {k}u];" for k in range(ROW_WORDS)),
        f"let stride = arrayLength(&low) / {len(layout.vary)}u;",
        *uniform,
        f"for (var lane = thread % {slots}u; lane < lanes; lane += {slots}u) {{",
        *varying,
        f"let word = {_operand_text(output)};",
        "if (word <= limit) {",
        "let place = atomicAdd(&found[0], 1u);",
        f"if (place < {FOUND_MAX}u) {{",
        "atomicStore(&found[1u + 2u * place], number * lanes + lane);",
        "atomicStore(&found[2u + 2u * place], word);",
        "} } } }\n",
    ]
    return "\n".join(lines)


def _node_text(node: GraphNode, layout: Layout) -> str:
    if isinstance(node.operation, Input):
        return _input_expression(node.operation, layout)
    return expression(node.operation, [*map(_operand_text, node.operands)], ">>", "u")


def _input_expression(read: Input, layout: Layout) -> str:
    source, index = read
    if source == "low":
        return f"low[{layout.vary.index(index)}u * stride + lane]"
    if source == "offset":
        return source
    if source == "state":
        return f"job[chunk + {index}u]"
    digits = "0u"
    for k in range(ROW_WORDS):
        digits = f"select({digits}, digits{k}, row_word + {k}u == {index}u)"
    return f"job[chunk + {len(layout.algorithm.initial) + index}u] + {digits}"


def _operand_text(operand: Operand) -> str:
    return f"{operand}u" if isinstance(operand, int) else f"v{operand.node}"
