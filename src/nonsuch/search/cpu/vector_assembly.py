"""The traced graph as x86 vector instructions, with the registers assigned here and not by LLVM.

`sha_assembly.py` mixes these instructions with SHA instructions, one by one, and no compiler keeps
such an order. So this file does the two jobs of a compiler that are left. `LaneCode` chooses the
instructions for nodes of the graph, and `_RegisterAllocator` gives their values registers. If no
register is free, the value that is needed last moves to memory (Belady's rule).

The text is Intel's syntax: the result comes first.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from typing import NamedTuple

from nonsuch.search.trace.graph import (
    WORD_BITS,
    WORD_SIZE,
    Graph,
    Input,
    NodeOperation,
    Operand,
    Operation,
    Rotation,
    is_varying,
)

LANES = 8
"""Also with AVX-512: beside SHA instructions, vectors of 16 words were slower on Zen 4."""

VECTOR_SIZE = LANES * WORD_SIZE

_XOR_OF_THREE = 0x96
"""The truth table for `vpternlogd`."""


class Address(NamedTuple):
    """An address: that in a register, plus an offset."""

    register: str
    offset: int

    def plus(self, distance: int) -> Address:
        """The address that lies `distance` bytes higher."""
        return Address(self.register, self.offset + distance)

    def __str__(self) -> str:
        return f"[{self.register}+{self.offset}]"


Vector = int | Address
"""The number of the instruction that computes a vector, or the address of one in memory."""


class Area:
    """Memory at the address in a register, given out part by part."""

    def __init__(self, register: str) -> None:
        self._register = register
        self.size = 0

    def take(self, size: int) -> Address:
        """A new part. Its offset is a multiple of its size."""
        offset = self.size + -self.size % size
        self.size = offset + size
        return Address(self._register, offset)


class _Instruction(NamedTuple):
    """In `text`, `{result}` is the register of the result, and `{0}`, `{1}` … are the operands."""

    text: str
    operands: tuple[Vector, ...]
    last_may_be_memory: bool = False


class LaneCode:
    """Instructions for varying nodes, one nonce in each lane, in the order they are asked for.

    `uniform` gives the address of a constant or of a uniform word, repeated in all lanes. `inputs`
    has the varying inputs by their names in the graph. AVX-512 has rotations and ternary logic.
    """

    def __init__(
        self, graph: Graph, uniform: Callable[[Operand], Address], is_avx512: bool
    ) -> None:
        self.inputs: dict[Input, Vector] = {}
        self._graph = graph
        self._uniform = uniform
        self._is_avx512 = is_avx512
        self._move = "vmovdqu32" if is_avx512 else "vmovdqu"
        self._instructions: list[_Instruction] = []
        self._computed: dict[int, Vector] = {}

    def word(self, operand: Operand) -> Vector:
        """A word of the graph. It is computed now, unless that was done before."""
        if not is_varying(operand):
            return self._uniform(operand)
        if operand.node not in self._computed:
            _, operation, operands = self._graph.nodes[operand.node]
            self._computed[operand.node] = self._emit_node(operation, [*map(self.word, operands)])
        return self._computed[operand.node]

    def _emit_node(self, operation: NodeOperation, operands: Sequence[Vector]) -> Vector:
        if isinstance(operation, Input):
            return self.inputs[operation]
        if operation is Operation.ADD:
            # Only the last operand can be read from memory, and the older one is more likely there.
            older, newer = sorted(operands, key=lambda v: v if isinstance(v, int) else -1)
            return self.binary("vpaddd", newer, older)
        assert isinstance(operation, Rotation), "the SHA instructions do the rounds"
        return self._emit_sigma(operands[0], operation.counts, operation.shift)

    def _emit_sigma(self, word: Vector, counts: Sequence[int], shift: int) -> Vector:
        total = self._emit_shift("vpsrld", word, shift)
        if self._is_avx512:
            rotated = [self._emit_shift("vprord", word, count) for count in counts]
            return self._emit(f"vpternlogd {{0}}, {{1}}, {{2}}, {_XOR_OF_THREE}", total, *rotated)
        for count in counts:
            total = self.binary("vpxor", total, self._emit_shift("vpsrld", word, count))
            total = self.binary("vpxor", total, self._emit_shift("vpslld", word, WORD_BITS - count))
        return total

    def _emit_shift(self, name: str, word: Vector, count: int) -> Vector:
        return self._emit(f"{name} {{result}}, {{0}}, {count}", word)

    def binary(self, name: str, left: Vector, right: Vector) -> Vector:
        """An instruction with two operands."""
        return self._emit(f"{name} {{result}}, {{0}}, {{1}}", left, right, last_may_be_memory=True)

    def store(self, address: Address, vector: Vector) -> None:
        """Write a vector to memory."""
        self._emit(f"{self._move} {address}, {{0}}", vector)

    def _emit(self, text: str, *operands: Vector, last_may_be_memory: bool = False) -> int:
        self._instructions.append(_Instruction(text, operands, last_may_be_memory))
        return len(self._instructions) - 1

    def lines(self, registers: Sequence[str], spills: Area) -> list[str]:
        """The instructions with these registers. If these are too few, values wait in `spills`."""
        assigned = _RegisterAllocator(self._instructions, registers, spills, self._move)
        for number, instruction in enumerate(self._instructions):
            assigned.write(number, instruction)
        return assigned.lines


class _RegisterAllocator:
    """Where each vector is, while the instructions are written one after the other."""

    def __init__(
        self,
        instructions: Sequence[_Instruction],
        registers: Sequence[str],
        spills: Area,
        move: str,
    ) -> None:
        self.lines: list[str] = []
        self._move = move
        self._spills = spills
        self._free = [*registers]
        self._free_slots: list[Address] = []
        self._register_of: dict[Vector, str] = {}
        self._slot_of: dict[Vector, Address] = {}
        self._uses: dict[Vector, deque[int]] = defaultdict(deque)
        for number, instruction in enumerate(instructions):
            for operand in instruction.operands:
                self._uses[operand].append(number)

    def write(self, number: int, instruction: _Instruction) -> None:
        """Write an instruction, after the loads and stores that it needs."""
        text, operands, last_may_be_memory = instruction
        for operand in operands[: len(operands) - last_may_be_memory]:
            self._load_register(operand)
        names = [self._register_of.get(op) or str(self._address_of(op)) for op in operands]
        dead = [operand for operand in operands if self._is_last_use(operand)]
        self._free += [self._register_of.pop(op) for op in dead if op in self._register_of]
        result = ""
        if "{result}" in text:
            result = self._register_of[number] = self._take_register()
        elif self._uses[number]:  # The result replaces the first operand, which has no other use.
            self._free.remove(names[0])
            self._register_of[number] = names[0]
        self.lines.append(text.format(*names, result=result))
        # Only now: the store that has freed a register for the result stands before this line.
        self._free_slots += [self._slot_of.pop(op) for op in dead if op in self._slot_of]

    def _address_of(self, vector: Vector) -> Address:
        return vector if isinstance(vector, Address) else self._slot_of[vector]

    def _load_register(self, vector: Vector) -> None:
        if vector not in self._register_of:
            register = self._register_of[vector] = self._take_register()
            self.lines.append(f"{self._move} {register}, {self._address_of(vector)}")

    def _is_last_use(self, vector: Vector) -> bool:
        """Count one use."""
        self._uses[vector].popleft()
        return not self._uses[vector]

    def _take_register(self) -> str:
        """A free register, or that of the vector which is needed last."""
        if self._free:
            return self._free.pop()
        vector = max(self._register_of, key=lambda held: self._uses[held][0])
        register = self._register_of.pop(vector)
        if isinstance(vector, int) and vector not in self._slot_of:
            slot = self._slot_of[vector] = self._take_spill_slot()
            self.lines.append(f"{self._move} {slot}, {register}")
        return register

    def _take_spill_slot(self) -> Address:
        return self._free_slots.pop() if self._free_slots else self._spills.take(VECTOR_SIZE)
