"""The traced graph as JavaScript, for browsers that cannot run WebAssembly with vectors.

The script defines `scan` as the WebAssembly module does (`simd128.py`), with the same words in
memory, but for one nonce at a time. Its first argument is the memory.

Browsers do not optimise very long functions. So a long graph is cut into steps, each of which calls
the next, and what a step needs of earlier ones is kept in memory as well.

`block_source` is for pages that hash any text, such as the first lesson.
"""

from __future__ import annotations

from collections.abc import Sequence

from nonsuch.search.browser.simd128 import KEPT_WORD, input_word
from nonsuch.search.trace.c_expressions import expression
from nonsuch.search.trace.graph import GraphNode, Input, Kind, Operand, Operation, Reference
from nonsuch.search.trace.hashes.sha256 import SHA256
from nonsuch.search.trace.layouts import Layout, trace_block

STEP_NODES_MAX = 1_200
"""A block has some 1,000. Chromium optimises functions of up to 60 KiB of its byte code, which is
that of 1,600 nodes."""

BLOCK_STEP_NODES_MAX = 400
"""For `block_source`. Firefox optimises a function of 600 nodes, but not one of 900."""

_STATE_AFTER_WORD = 24
"""Where `compress` writes the new state: behind the state and the block that it reads."""

_ONE_BLOCK = Layout(blocks=1, vary=(), double=False, last_word=False)


def javascript_source(layout: Layout) -> str:
    """The script for this layout."""
    return _ScriptWriter(layout).text()


def block_source() -> str:
    """A script that defines `compress(words)` for a block of SHA-256, and `initialState`.

    Words 0 to 7 are the state before the block, 8 to 23 the block, 24 to 31 the state after it.
    """
    graph, outputs = trace_block(SHA256)
    live = graph.live(*outputs)
    starts = range(0, len(live), BLOCK_STEP_NODES_MAX)
    body = [f"words[{n}] = {_operand_text(w)};" for n, w in enumerate(outputs, _STATE_AFTER_WORD)]
    used: set[Operand] = set(outputs)
    functions = []
    for start in reversed(starts):  # Each step gets what it and the later ones use as arguments.
        step = {index: graph.nodes[index] for index in live[start : start + BLOCK_STEP_NODES_MAX]}
        used.update(operand for node in step.values() for operand in node.operands)
        earlier = {ref.node for ref in used if isinstance(ref, Reference)} & {*live[:start]}
        arguments = ", ".join(["words", *(f"v{index}" for index in sorted(earlier))])
        values = [f"const v{n} = {_node_text(node, _ONE_BLOCK)};" for n, node in step.items()]
        functions += [f"const step{start} = ({arguments}) => {{", *values, *body, "};"]
        body = [f"step{start}({arguments});"]
    first = ['"use strict";', f"self.initialState = {[*SHA256.initial]};"]
    return "\n".join([*first, "{", *functions, "self.compress = step0;", "}\n"])


class _ScriptWriter:
    """Writes `scan`, and a function for each step after the first."""

    def __init__(self, layout: Layout) -> None:
        graph, self._output = layout.traced()
        self._layout = layout
        self._nodes = graph.nodes
        live = graph.live(self._output)
        self._uniform = [index for index in live if graph.nodes[index].kind is Kind.UNIFORM]
        varying = [index for index in live if graph.nodes[index].kind is Kind.VARYING]
        starts = range(0, len(varying), STEP_NODES_MAX)
        self._steps = [varying[start : start + STEP_NODES_MAX] for start in starts]
        kept = sorted({node for step in self._steps[1:] for node in self._step_inputs(step)})
        self._slots = {node: KEPT_WORD + index for index, node in enumerate(kept)}

    def text(self) -> str:
        """The whole script. Its names are in a block, so that another script may have the same."""
        lines = [
            '"use strict";',
            "{",
            *(line for number in range(1, len(self._steps)) for line in self._step_source(number)),
            "self.scan = (words, lane, stop, limit) => {",
            *self._step_statements(self._uniform),
            "for (; lane < stop; lane++) {",
            *self._step_statements(self._steps[0]),
            f"if ({self._result_expression(0)} <= limit) break;",
            "}",
            "return lane;",
            "};",
            "}\n",
        ]
        return "\n".join(lines)

    def _step_source(self, number: int) -> list[str]:
        step = self._steps[number]
        return [
            f"const step{number} = (words, lane) => {{",
            *(f"const v{node} = words[{self._slots[node]}];" for node in self._step_inputs(step)),
            *self._step_statements(step),
            f"return {self._result_expression(number)};",
            "};",
        ]

    def _step_inputs(self, step: Sequence[int]) -> list[int]:
        """The nodes of earlier steps that this one uses."""
        operands = (operand for index in step for operand in self._nodes[index].operands)
        used = {operand.node for operand in operands if isinstance(operand, Reference)}
        return sorted(used.difference(step))

    def _step_statements(self, step: Sequence[int]) -> list[str]:
        """Compute these nodes, and keep those that later steps need."""
        return [
            *(f"const v{node} = {_node_text(self._nodes[node], self._layout)};" for node in step),
            *(f"words[{self._slots[node]}] = v{node};" for node in step if node in self._slots),
        ]

    def _result_expression(self, number: int) -> str:
        """What the limit is compared with, as a number that is not negative."""
        if number < len(self._steps) - 1:
            return f"step{number + 1}(words, lane)"
        return f"({_operand_text(self._output)} >>> 0)"


def _node_text(node: GraphNode, layout: Layout) -> str:
    operands = [_operand_text(operand) for operand in node.operands]
    if isinstance(node.operation, Input):
        lane = " + lane" if node.operation.source == "low" else ""
        return f"words[{input_word(node.operation, layout)}{lane}]"
    text = expression(node.operation, operands, ">>>")
    return f"{text} | 0" if node.operation is Operation.ADD else text


def _operand_text(operand: Operand) -> str:
    """Literals are signed, as the results of the operators are."""
    return str(operand - (operand >> 31 << 32)) if isinstance(operand, int) else f"v{operand.node}"
