"""Symbolic words, and the graph of what is computed with them.

A hash function (`hashes/`) is written as the text book has it, but on words that are not numbers.
So it leaves behind a graph of everything it would have computed. Each word is of one of three
kinds, and the kind of a result follows from the kinds of its operands:

    constant  known now: round constants, padding of the second hash, the initial state
    uniform   the same for a whole row of nonces: the message, the midstate, the high digits
    varying   different in every lane: the low digits of the nonce, and all they touch

Constants fold here, in Python. Uniform nodes become code that runs once a row (some thousand
nonces). Only varying nodes become code of the inner loop, and there are fewer of them than one
would think: in SHA-256, a nonce in word 3 leaves the first three rounds and a good part of the
message schedule uniform.

Sums are special. A round adds up to five terms, and addition commutes, so a sum is kept apart as
`constant + uniform + varying` until its bits are needed. All constant and uniform terms then cost
one addition in the loop, however many they are.

The graph shares equal nodes, so `a ^ b`, which the majority of one round and of the next both need,
is computed once. Generators emit only the nodes that their result depends on (`live`): a kernel
looks at one word of the digest, and often the last rounds do not change it.

Rounds that are alike can stay a loop (`repeat`). A loop is one node with a graph of its own, so its
code is short: LLVM compiles it faster, and it fits into the processor's cache of instructions.
"""

from __future__ import annotations

import functools
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import Enum, StrEnum, auto
from operator import xor
from typing import NamedTuple, TypeGuard

WORD_SIZE = 4
WORD_BITS = 8 * WORD_SIZE
WORD_MASK = 0xFFFFFFFF
"""The words of tables, jobs and limits. A graph may have words of 64 bits."""


class Operation(StrEnum):
    """What a node computes from its operands, unless it is a `Rotation`.

    A writer uses `match`, so the type checker finds an operation that it lacks.
    """

    ADD = auto()
    XOR = auto()
    AND = auto()
    OR = auto()
    SWAP = auto()
    CHOOSE = auto()
    MAJORITY = auto()
    PARITY = auto()


_COMMUTING = frozenset({Operation.ADD, Operation.XOR, Operation.AND, Operation.OR})
_KEPT_BY_ZERO = frozenset({Operation.ADD, Operation.XOR})

TRUTH_TABLES = {Operation.CHOOSE: 0xCA, Operation.MAJORITY: 0xE8, Operation.PARITY: 0x96}
"""For an instruction that computes any function of three bits."""


class Rotation(NamedTuple):
    """The exclusive or of one word, rotated to the right by each count and shifted by `shift`.

    A `shift` of 0 stands for no such term.
    """

    shift: int
    counts: tuple[int, ...]


class Input(NamedTuple):
    """What a node without operands reads, such as word 3 of the `state`."""

    source: str
    number: int


class LoopResult(NamedTuple):
    """One word after the `Loop` that is its operand."""

    number: int


def _fold_constants(operation: Operation | Rotation, words: Sequence[int], bits: int) -> int:
    mask, first = (1 << bits) - 1, words[0]
    match operation:
        case Rotation(shift, counts):
            terms = [(first >> n | first << bits - n) & mask for n in counts]
            return functools.reduce(xor, terms, shift and first >> shift)
        case Operation.ADD:
            return sum(words) & mask
        case Operation.XOR | Operation.PARITY:
            return functools.reduce(xor, words)
        case Operation.AND:
            return first & words[1]
        case Operation.OR:
            return first | words[1]
        case Operation.SWAP:
            return int.from_bytes(first.to_bytes(bits // 8, "big"), "little")
        case Operation.CHOOSE:
            e, f, g = words
            return g ^ (e & (f ^ g))
        case Operation.MAJORITY:
            a, b, c = words
            return (a & b) | (c & (a | b))


class Kind(Enum):
    """When a node's value is known: once a row, or per lane. (Constants are plain integers.)"""

    UNIFORM = "uniform"
    VARYING = "varying"


class GraphNode(NamedTuple):
    """One operation of the graph; `operands` are literals or earlier nodes."""

    kind: Kind
    operation: NodeOperation
    operands: tuple[Operand, ...]


class Reference(NamedTuple):
    """A pointer to a node, with the node's kind, which is needed often."""

    kind: Kind
    node: int


Operand = int | Reference


def is_varying(operand: Operand) -> TypeGuard[Reference]:
    """Whether it differs from lane to lane."""
    return isinstance(operand, Reference) and operand.kind is Kind.VARYING


def is_input(node: GraphNode, source: str) -> bool:
    """Whether it reads a word of this source."""
    return isinstance(node.operation, Input) and node.operation.source == source


@dataclass(frozen=True, slots=True, eq=False)
class Loop:
    """One pass of a loop: its `body` turns the inputs `word N` into the `results`.

    It also reads `width` inputs `value N`, which are new in each pass. The operands of the loop's
    node are the first words, and then the values of all passes. Each `LoopResult` follows it.
    """

    body: Graph
    results: Sequence[Operand]
    width: int


NodeOperation = Operation | Rotation | Input | Loop | LoopResult

Pass = Callable[[Sequence["Word"], Sequence["Word"]], list["Word"]]
"""Gets the words before a pass and the values of that pass; returns the words after it."""


@dataclass(eq=False)
class Graph:
    """The operations a trace has asked for, each once, in an order in which they can be run.

    Inputs are nodes without operands: `state 3` and `message 9` (uniform in a scan, varying where a
    block is all there is), `low 6` (varying: what a lane adds to message word 6) and `offset 0`
    (uniform: what is added to the result).
    """

    ternary: bool = False
    """Whether the target has three-input logic, so that a majority or a parity is one operation."""

    bits: int = WORD_BITS
    keeps_loops: bool = False
    """Whether `repeat` makes a loop. Otherwise it writes all passes out."""

    nodes: list[GraphNode] = field(default_factory=list)
    _shared: dict[tuple[NodeOperation, tuple[Operand, ...]], Reference] = field(
        default_factory=dict
    )

    def input(self, kind: Kind, source: str, number: int = 0) -> Word:
        """An `Input`; asking twice gives the same node."""
        return self.word(self._add_node(kind, Input(source, number), ()))

    def inputs(self, kind: Kind, source: str, count: int, first: int = 0) -> list[Word]:
        """Inputs that are numbered from `first` on."""
        return [self.input(kind, source, first + index) for index in range(count)]

    def loop(
        self, run_pass: Pass, words: Sequence[Word], values: Sequence[Word], width: int
    ) -> list[Word]:
        """The words after a `Loop`. Without `values`, the passes are the blocks of a job's tail."""
        body = Graph(self.ternary, self.bits, self.keeps_loops)
        before = body.inputs(Kind.VARYING, "word", len(words))
        after = run_pass(before, body.inputs(Kind.VARYING, "value", width))
        loop = Loop(body, [*map(Word.operand, after)], width)
        operands = (*map(Word.operand, (*words, *values)),)
        node = self._add_node(_kind_of(operands), loop, operands)
        results = map(LoopResult, range(len(words)))
        return [self.word(self._add_node(node.kind, result, (node,))) for result in results]

    def word(self, operand: Operand) -> Word:
        """A number or a node, to compute with."""
        if isinstance(operand, int):
            return Word(self, operand % (1 << self.bits))
        return Word(self, 0, *((None, operand) if is_varying(operand) else (operand, None)))

    def apply(self, operation: Operation | Rotation, *operands: Operand) -> Operand:
        """The result of an operation: a number if all operands are numbers."""
        literals = [operand for operand in operands if isinstance(operand, int)]
        if len(literals) == len(operands):
            return _fold_constants(operation, literals, self.bits)
        if 0 in literals and operation in _KEPT_BY_ZERO:
            return next(operand for operand in operands if operand != 0)
        return self._add_node(_kind_of(operands), operation, operands)

    def total(self, first: Reference | None, second: Reference | None) -> Reference | None:
        """The sum of two nodes of one kind, either of which may be missing."""
        if first is None or second is None:
            return first or second
        return self._add_node(first.kind, Operation.ADD, (first, second))

    def live(self, *outputs: Operand) -> list[int]:
        """Indices of the nodes that any of `outputs` depends on, ascending."""
        needed: set[int] = set()
        pending = [output.node for output in outputs if isinstance(output, Reference)]
        while pending:
            index = pending.pop()
            if index in needed:
                continue
            needed.add(index)
            pending += [o.node for o in self.nodes[index].operands if isinstance(o, Reference)]
        return sorted(needed)

    def of_lanes(self, output: Reference) -> tuple[list[int], list[int]]:
        """The live nodes that are computed from `low` inputs alone; and those that others use.

        They are the same in every row, so a kernel can read the latter from a table.
        """
        alone: dict[int, None] = {}
        inputs, used = set(), set()
        for index in self.live(output):
            node = self.nodes[index]
            nodes = {operand.node for operand in node.operands if isinstance(operand, Reference)}
            if is_input(node, "low"):
                inputs.add(index)
            elif nodes and all(source in alone or source in inputs for source in nodes):
                alone[index] = None
            else:
                used |= nodes
        return [*alone], [index for index in alone if index in used]

    def census(self, output: Reference) -> Counter[NodeOperation]:
        """How many varying nodes of each operation one batch costs, inputs not counted."""
        live = (self.nodes[index] for index in self.live(output))
        return Counter(n.operation for n in live if n.kind is Kind.VARYING and n.operands)

    def _add_node(
        self, kind: Kind, operation: NodeOperation, operands: tuple[Operand, ...]
    ) -> Reference:
        if operation in _COMMUTING:
            operands = tuple(sorted(operands, key=_operand_sort_key))
        key = operation, operands
        if key not in self._shared:
            self._shared[key] = Reference(kind, len(self.nodes))
            self.nodes.append(GraphNode(kind, operation, operands))
        return self._shared[key]


def _kind_of(operands: Sequence[Operand]) -> Kind:
    return Kind.VARYING if any(map(is_varying, operands)) else Kind.UNIFORM


def _operand_sort_key(operand: Operand) -> tuple[int, int]:
    """Commuting operands are sorted, so that equal operations are equal nodes; literals last."""
    return (1, operand) if isinstance(operand, int) else (0, operand.node)


@dataclass(frozen=True, slots=True)
class Word:
    """A word of a graph, as `constant + uniform + varying`. It has `+`, `^`, `&`, `|` and `~`."""

    graph: Graph
    constant: int = 0
    uniform: Reference | None = None
    varying: Reference | None = None

    def __add__(self, other: Word | int) -> Word:
        graph = self.graph
        other = graph.word(other) if isinstance(other, int) else other
        uniform = graph.total(self.uniform, other.uniform)
        varying = graph.total(self.varying, other.varying)
        return Word(graph, (self.constant + other.constant) % (1 << graph.bits), uniform, varying)

    def __xor__(self, other: Word | int) -> Word:
        return self._apply_operation(Operation.XOR, other)

    def __and__(self, other: Word | int) -> Word:
        return self._apply_operation(Operation.AND, other)

    def __or__(self, other: Word | int) -> Word:
        return self._apply_operation(Operation.OR, other)

    def __invert__(self) -> Word:
        return self ^ -1

    def operand(self) -> Operand:
        """The word itself, to be operated on bit by bit: at most two additions."""
        base: Operand = self.constant
        if self.uniform is not None:
            base = self.graph.apply(Operation.ADD, self.uniform, self.constant)
        return base if self.varying is None else self.graph.apply(Operation.ADD, self.varying, base)

    def settled(self) -> Word:
        """The same word with its terms added up now: for one that is used again, or ready early."""
        return self.graph.word(self.operand())

    def right(self, *counts: int, shift: int = 0) -> Word:
        """Rotated to the right. With more numbers, the exclusive or of all results (`Rotation`)."""
        return self._apply_operation(Rotation(shift, counts))

    def left(self, count: int) -> Word:
        """Rotated to the left."""
        return self.right(self.graph.bits - count) if count else self

    def swapped(self) -> Word:
        """With its bytes in the other order."""
        return self._apply_operation(Operation.SWAP)

    def choose(self, ones: Word, zeros: Word) -> Word:
        """The bits of `ones` where this word has a one, and otherwise those of `zeros`."""
        return self._apply_operation(Operation.CHOOSE, ones, zeros)

    def majority(self, b: Word, c: Word) -> Word:
        """Three operations if `self ^ b` serves the next round too; one with ternary logic."""
        if self.graph.ternary:
            return self._apply_operation(Operation.MAJORITY, b, c)
        return (self ^ b) & (c ^ b) ^ b

    def _apply_operation(self, operation: Operation | Rotation, *others: Word | int) -> Word:
        words = (self.graph.word(term) if isinstance(term, int) else term for term in others)
        operands = [word.operand() for word in (self, *words)]
        return self.graph.word(self.graph.apply(operation, *operands))


def parity(*words: Word) -> Word:
    """The exclusive or of these words. All that do not vary cost the loop one operation."""
    varying = [word for word in words if word.varying is not None]
    others = [word for word in words if word.varying is None]
    terms = [*varying, *([functools.reduce(xor, others)] if others else [])]
    graph = words[0].graph
    while graph.ternary and len(terms) >= 3:
        terms[:3] = [graph.word(graph.apply(Operation.PARITY, *map(Word.operand, terms[:3])))]
    return functools.reduce(xor, terms)


def repeat(
    run_pass: Pass, words: Sequence[Word], values: Sequence[Word | int], width: int
) -> list[Word]:
    """The words after one pass for each `width` of the values, such as the constants of rounds.

    In a loop, no word is constant or uniform unless all are, and none is left out. So a function
    should trace its first and last rounds itself, if they need less work than the others.
    """
    graph = words[0].graph
    inputs = [graph.word(value) if isinstance(value, int) else value for value in values]
    if graph.keeps_loops:
        return graph.loop(run_pass, words, inputs, width)
    for first in range(0, len(inputs), width):
        words = run_pass(words, inputs[first : first + width])
    return [*words]
