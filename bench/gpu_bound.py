"""The highest rate that a card of NVIDIA can have, from the operations of the traced graph.

Since Volta, a multiprocessor starts 128 instructions in a cycle, and at most 64 of them are logic.
The count is that of the shortest code: one instruction does any logic of three words, an addition
of three words, or a rotation of 32 bits with an addition. The assembler's plain code is within a
few percent of that count. Real rates stay below the bound: code that keeps both of the card's units
busy needs more instructions.
"""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

from nonsuch.search.trace.graph import (
    WORD_BITS,
    Graph,
    GraphNode,
    Input,
    Operand,
    Operation,
    Reference,
    Rotation,
    is_varying,
)
from nonsuch.search.trace.layouts import Layout

STARTED_A_CYCLE = 128
LOGIC_A_CYCLE = 64
OPERANDS_MAX = 3

LOGIC = {*Operation} - {Operation.ADD, Operation.SWAP}


class Instructions(NamedTuple):
    """Those of one hash."""

    logic: int
    others: int

    def rate(self, multiprocessors: int, hertz: float) -> float:
        """Hashes a second."""
        cycles = max(self.logic / LOGIC_A_CYCLE, sum(self) / STARTED_A_CYCLE)
        return multiprocessors * hertz / cycles


def instructions(layout: Layout) -> Instructions:
    """The fewest that this layout needs."""
    graph, output = layout.traced(ternary=True, zeros=True)
    logic = others = 0
    for node in _unjoined_nodes(graph, output):
        if isinstance(rotation := node.operation, Rotation):
            terms = sum(count % WORD_BITS > 0 for count in rotation.counts) + (rotation.shift > 0)
            logic, others = logic + (terms > 1), others + terms
        elif node.operation in LOGIC:
            logic += 1
        elif not isinstance(node.operation, Input):
            others += 1
    halves = graph.bits // WORD_BITS
    return Instructions(halves * logic, halves * others)


def _unjoined_nodes(graph: Graph, output: Reference) -> list[GraphNode]:
    """The varying nodes, without those that the instruction of their only user does too."""
    references = (Reference(graph.nodes[index].kind, index) for index in graph.live(output))
    nodes = {word: graph.nodes[word.node] for word in references if is_varying(word)}
    users = Counter(operand for node in nodes.values() for operand in node.operands)
    inputs: dict[Operand, set[Operand]] = {}
    for word, node in [*nodes.items()]:
        inputs[word] = {*node.operands} - {(1 << graph.bits) - 1}  # To invert costs nothing.
        for operand in filter(is_varying, node.operands):
            joined = inputs[word] - {operand} | inputs[operand]
            if users[operand] > 1 or len(joined) > OPERANDS_MAX:
                continue
            if _may_join(node, graph.nodes[operand.node], graph.bits):
                is_rotation = isinstance(nodes.pop(operand).operation, Rotation)
                inputs[word] = joined | ({operand} if is_rotation else set())  # It takes no third.
    return [*nodes.values()]


def _may_join(user: GraphNode, node: GraphNode, bits: int) -> bool:
    if isinstance(node.operation, Rotation):
        is_plain = bits == WORD_BITS and len(node.operation.counts) == 1
        return is_plain and user.operation is Operation.ADD
    both = {user.operation, node.operation}
    return both <= LOGIC or both == {Operation.ADD}
