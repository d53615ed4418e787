"""The traced graph as WGSL, the shading language of WebGPU: one nonce at a time in each GPU thread.

Its bindings are the buffers of `job_format.py`. Words of 64 bits need a feature of wgpu, which
browsers lack.
"""

from __future__ import annotations

from nonsuch.search.gpu.job_format import (
    FOUND_MAX,
    GROUP,
    HEADER_WORDS,
    SLOTS,
    Header,
    chunk_words,
    state_words,
)
from nonsuch.search.trace.c_expressions import expression
from nonsuch.search.trace.fields import ROW_WORDS
from nonsuch.search.trace.graph import WORD_BITS, GraphNode, Input, Kind, Operand
from nonsuch.search.trace.layouts import Layout


def wgsl_source(layout: Layout) -> str:
    """The shader for this layout. Its entry point is `scan`."""
    # Most GPUs have an instruction for any function of three words, or one that selects bits.
    graph, output = layout.traced(ternary=True, zeros=True)
    uniform: list[str] = []
    varying: list[str] = []
    for index in graph.live(output):
        node = graph.nodes[index]
        part = uniform if node.kind is Kind.UNIFORM else varying
        part.append(f"let v{index} = {_node_text(node, layout)};")
    header = (f"let {name} = job[{index}];" for index, name in enumerate(Header._fields))
    lines = [
        "@group(0) @binding(0) var<storage, read> job: array<u32>;",
        "@group(0) @binding(1) var<storage, read> rows_table: array<u32>;",
        "@group(0) @binding(2) var<storage, read> low: array<u32>;",
        "@group(0) @binding(3) var<storage, read_write> found: array<atomic<u32>>;",
        f"@compute @workgroup_size({GROUP}) fn scan(",
        "@builtin(workgroup_id) at: vec3<u32>, @builtin(num_workgroups) groups: vec3<u32>,",
        "@builtin(local_invocation_index) local: u32) {",
        *header,
        f"let thread = (at.y * groups.x + at.x) * {GROUP}u + local;",
        f"let number = thread / {SLOTS}u;",
        "if (number >= rows) { return; }",
        f"let chunk = {HEADER_WORDS}u + (row + number) / chunk_rows * {chunk_words(layout)}u;",
        f"let digits = (row + number) % chunk_rows * {ROW_WORDS}u;",
        *(f"let digits{k} = rows_table[digits + {k}u];" for k in range(ROW_WORDS)),
        f"let stride = arrayLength(&low) / {len(layout.vary)}u;",
        *uniform,
        f"for (var lane = thread % {SLOTS}u; lane < lanes; lane += {SLOTS}u) {{",
        *varying,
        f"let word = u32({_operand_text(output, graph.bits)});",
        "if (word <= limit) {",
        "let place = atomicAdd(&found[0], 1u);",
        f"if (place < {FOUND_MAX}u) {{",
        "atomicStore(&found[1u + 2u * place], number * lanes + lane);",
        "atomicStore(&found[2u + 2u * place], word);",
        "} } } }\n",
    ]
    return "\n".join(lines)


def _node_text(node: GraphNode, layout: Layout) -> str:
    bits = layout.algorithm.bits
    if isinstance(node.operation, Input):
        return f"u{bits}({_input_expression(node.operation, layout)})"
    operands = [_operand_text(operand, bits) for operand in node.operands]
    return expression(node.operation, operands, ">>", "u", bits)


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
    return f"job[chunk + {state_words(layout) + index}u] + {digits}"


def _operand_text(operand: Operand, bits: int) -> str:
    if isinstance(operand, int):
        return f"{operand}{'u' if bits == WORD_BITS else 'lu'}"
    return f"v{operand.node}"
