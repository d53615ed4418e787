"""The traced graph as a WebAssembly module, for browsers: four nonces side by side.

A browser compiles WebAssembly for its own processor, so one module serves phones and computers. Its
vectors have 128 bits ("simd128"). The instructions are written here, without LLVM, so that a server
needs no llvmlite for them. Chromium's code from them is a fifth faster than from LLVM's, since it
keeps their order. The module exports its memory and one function:

    scan(lane, stop, limit) -> lane

    <uniform code>
    while lane < stop:
        <varying code for four lanes>
        if some lane's word <= limit: return the first such lane
        lane += 4
    return lane

A result below `stop` is a candidate. The caller (`web/page/mine/worker.js`) goes through the rows,
and puts these 32-bit words into memory:

    0      the midstate
    8      the message, with the digits of the row; and its length
    4095   the offset, which is added to a leading word
    4096   what each lane adds to the first message word of `layout.vary`
    8192   the same for the second
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from nonsuch.search.trace.graph import (
    WORD_BITS,
    WORD_SIZE,
    Graph,
    GraphNode,
    Input,
    Kind,
    Loop,
    LoopResult,
    Operand,
    Operation,
    Reference,
    Rotation,
)
from nonsuch.search.trace.layouts import Layout

_FIRST_WORDS = {"state": 0, "message": 8, "offset": 4095}
_TABLE_WORDS = 4096
"""Words from one table of lanes to the next."""
KEPT_WORD = 3 * _TABLE_WORDS
"""From here on, a script keeps what its steps pass to each other."""

_LANES = 4

# Numbers of the WebAssembly specification, version 2.0, chapter "Binary Format".
_HEADER = b"\0asm\1\0\0\0"
_TYPES, _FUNCTIONS, _MEMORIES, _EXPORTS, _CODE = 1, 3, 5, 7, 10
_I32, _V128 = b"\x7f", b"\x7b"
_FUNCTION_TYPE, _FUNCTION, _MEMORY = b"\x60", b"\0", b"\2"
_ONE_PAGE = b"\1\1\1"
"""64 KiB, and never more."""

_BLOCK, _LOOP, _IF, _END, _RETURN = b"\x02\x40", b"\x03\x40", b"\x04\x40", b"\x0b", b"\x0f"
_REPEAT, _LEAVE_IF = b"\x0c\0", b"\x0d\1"
_GET, _SET, _TEE, _CONSTANT = b"\x20", b"\x21", b"\x22", b"\x41"
_AT_LEAST, _TRAILING_ZEROS, _ADD, _SHIFT_LEFT = b"\x4f", b"\x68", b"\x6a", b"\x74"

_LANE, _STOP, _LIMIT, _FOUND = (bytes([number]) for number in range(4))
"""The first locals: the three arguments, and a mask of lanes."""
_SCALARS = 4


def _encode_leb128(value: int) -> bytes:
    """LEB128: seven bits a byte, the lowest first."""
    encoded = bytearray()
    while value > 0x7F:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7
    return bytes([*encoded, value])


def _simd_op(opcode: int) -> bytes:
    return b"\xfd" + _encode_leb128(opcode)


_LOAD, _LOAD_SPREAD, _VECTOR_CONSTANT = map(_simd_op, (0x00, 0x09, 0x0C))
_SPREAD, _SELECT, _NOT_ABOVE, _MASK = map(_simd_op, (0x11, 0x52, 0x3E, 0xA4))
_LEFT, _RIGHT, _XOR, _OR = map(_simd_op, (0xAB, 0xAD, 0x51, 0x50))
_OPERATIONS = {
    Operation.ADD: _simd_op(0xAE),
    Operation.XOR: _XOR,
    Operation.AND: _simd_op(0x4E),
    Operation.OR: _OR,
}
_SHUFFLE = _simd_op(0x0D)
_SWAPPED = bytes(4 * lane + 3 - byte for lane in range(_LANES) for byte in range(4))
"""The indices of the bytes of four words, each word the other way round."""


def input_word(read: Input, layout: Layout) -> int:
    """Where in memory an input of the graph lies; for `low`, where its table begins."""
    source, number = read
    if source == "low":
        return _TABLE_WORDS * (1 + layout.vary.index(number))
    return _FIRST_WORDS[source] + number


def simd128_module(layout: Layout) -> bytes:
    """The module for this layout."""
    graph, output = layout.traced()
    arguments = _encode_list([_I32, _I32, _I32])
    exports = [_encode_name("memory") + _MEMORY + b"\0", _encode_name("scan") + _FUNCTION + b"\0"]
    sections = [
        _encode_section(_TYPES, [_FUNCTION_TYPE + arguments + _encode_list([_I32])]),
        _encode_section(_FUNCTIONS, [b"\0"]),
        _encode_section(_MEMORIES, [_ONE_PAGE]),
        _encode_section(_EXPORTS, exports),
        _encode_section(_CODE, [_prefix_length(_ScanWriter(layout, graph, output).body())]),
    ]
    return _HEADER + b"".join(sections)


def _encode_section(number: int, entries: Sequence[bytes]) -> bytes:
    return bytes([number]) + _prefix_length(_encode_list(entries))


def _prefix_length(content: bytes) -> bytes:
    return _encode_leb128(len(content)) + content


def _encode_list(entries: Sequence[bytes]) -> bytes:
    return _encode_leb128(len(entries)) + b"".join(entries)


def _encode_name(text: str) -> bytes:
    return _prefix_length(text.encode())


class _ScanWriter:
    """Writes the function. A value has a local from its node to the last node that needs it."""

    def __init__(self, layout: Layout, graph: Graph, output: Reference) -> None:
        self._layout = layout
        self._nodes = graph.nodes
        self._output = output
        live = graph.live(output)
        self._uniform = [index for index in live if graph.nodes[index].kind is Kind.UNIFORM]
        self._varying = [index for index in live if graph.nodes[index].kind is Kind.VARYING]
        self._last_use = {
            operand: index
            for index in (*self._uniform, *self._varying)
            for operand in graph.nodes[index].operands
        }
        self._code = bytearray()
        self._locals: dict[Operand, bytes] = {}
        self._free: list[bytes] = []
        self._locals_count = _SCALARS

    def body(self) -> bytes:
        """The types of the locals, and the instructions."""
        limit = self._new_local()
        self._append_code(_GET, _LIMIT, _SPREAD, _SET, limit)
        self._emit_nodes(self._uniform)
        self._hoist_constants()
        self._append_code(_BLOCK, _LOOP, _GET, _LANE, _GET, _STOP, _AT_LEAST, _LEAVE_IF)
        self._emit_nodes(self._varying)
        self._emit_limit_test(limit)
        self._append_code(_GET, _LANE, _CONSTANT, bytes([_LANES]), _ADD, _SET, _LANE, _REPEAT)
        self._append_code(_END, _END, _GET, _LANE, _END)
        vectors = _encode_leb128(self._locals_count - _SCALARS) + _V128
        return _encode_list([b"\1" + _I32, vectors]) + self._code

    def _hoist_constants(self) -> None:
        """Put the constants of the loop into locals: it takes a twelfth less time then."""
        operands = (operand for index in self._varying for operand in self._nodes[index].operands)
        for constant in dict.fromkeys(operand for operand in operands if isinstance(operand, int)):
            self._push_operands(constant)
            self._locals[constant] = self._new_local()
            self._append_code(_SET, self._locals[constant])

    def _append_code(self, *parts: bytes) -> None:
        self._code += b"".join(parts)

    def _emit_nodes(self, indices: Iterable[int]) -> None:
        for index in indices:
            node = self._nodes[index]
            self._emit_node(node)
            self._release_locals(index, node)
            result = self._free.pop() if self._free else self._new_local()
            self._locals[Reference(node.kind, index)] = result
            self._append_code(_SET, result)

    def _release_locals(self, index: int, node: GraphNode) -> None:
        """Let later nodes have the locals that this one is the last to need.

        The loop needs those of uniform nodes and constants again.
        """
        for operand in dict.fromkeys(node.operands):
            is_kept = isinstance(operand, int) or operand.kind is not node.kind
            if not is_kept and self._last_use[operand] == index:
                self._free.append(self._locals[operand])

    def _new_local(self) -> bytes:
        self._locals_count += 1
        return _encode_leb128(self._locals_count - 1)

    def _emit_input_load(self, read: Input, kind: Kind) -> None:
        address = _encode_leb128(WORD_SIZE * input_word(read, self._layout))
        if kind is Kind.UNIFORM:
            self._append_code(_CONSTANT, b"\0", _LOAD_SPREAD, b"\2", address)
        else:
            self._append_code(_GET, _LANE, _CONSTANT, b"\2", _SHIFT_LEFT, _LOAD, b"\2", address)

    def _emit_node(self, node: GraphNode) -> None:
        kind, operation, operands = node
        match operation:
            case Input():
                self._emit_input_load(operation, kind)
            case Rotation():
                self._emit_rotations(operation, operands[0])
            case Operation.ADD | Operation.XOR | Operation.AND | Operation.OR:
                self._push_operands(*operands)
                self._append_code(_OPERATIONS[operation])
            case Operation.SWAP:
                self._push_operands(*operands, *operands)
                self._append_code(_SHUFFLE, _SWAPPED)
            case Operation.CHOOSE:
                e, f, g = operands
                self._push_operands(f, g, e)
                self._append_code(_SELECT)
            case Operation.MAJORITY | Operation.PARITY | Loop() | LoopResult():
                raise AssertionError(f"a graph without ternary logic and loops has no {operation}")

    def _emit_rotations(self, rotation: Rotation, word: Operand) -> None:
        first, *others = rotation.counts
        self._emit_rotate(word, first)
        for count in others:
            self._emit_rotate(word, count)
            self._append_code(_XOR)
        if rotation.shift:
            self._emit_shift(word, _RIGHT, rotation.shift)
            self._append_code(_XOR)

    def _emit_rotate(self, word: Operand, count: int) -> None:
        self._emit_shift(word, _RIGHT, count)
        self._emit_shift(word, _LEFT, WORD_BITS - count)
        self._append_code(_OR)

    def _emit_shift(self, word: Operand, direction: bytes, count: int) -> None:
        self._push_operands(word)
        self._append_code(_CONSTANT, bytes([count]), direction)

    def _push_operands(self, *operands: Operand) -> None:
        for operand in operands:
            if operand in self._locals:
                self._append_code(_GET, self._locals[operand])
            else:
                assert isinstance(operand, int), "a node that was not written yet"
                self._append_code(_VECTOR_CONSTANT, _LANES * operand.to_bytes(WORD_SIZE, "little"))

    def _emit_limit_test(self, limit: bytes) -> None:
        """Return the first lane whose word is not above the limit, if there is one."""
        self._push_operands(self._output)
        self._append_code(_GET, limit, _NOT_ABOVE, _MASK, _TEE, _FOUND, _IF)
        self._append_code(_GET, _LANE, _GET, _FOUND, _TRAILING_ZEROS, _ADD, _RETURN, _END)
