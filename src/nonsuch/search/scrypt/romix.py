"""ROMix, the part of scrypt that takes the time and the memory (RFC 7914, sections 3 to 5).

ROMix mixes a *block* of 2 r *parts* of 64 bytes. It does so n times and writes each block to a
table, and then n times more with the *entry* of the table that the block itself chooses.

A *group* has one block in each lane of a vector, so Salsa20 needs no shuffles. Each lane chooses
other entries, so each has a table of its own, and words are transposed on the way there and back.
Two groups take turns: while one is mixed, the processor fetches the entries of the other. Lanes
without a block of their own repeat the last block, and share its table.

With *pairs*, a lane has two words of its block, and a vector is twice as wide. A group then needs
half as many instructions for Salsa20, and no more tables. Each round swaps the words of four pairs.

n and r are arguments, so one module serves all parameters. Litecoin's r = 1 has a function of its
own, which computes fewer addresses and is 5 % faster.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from nonsuch.search.llvm.llvm_text import Value
from nonsuch.search.llvm.vector_ir import Vectors
from nonsuch.search.trace.graph import WORD_SIZE

GROUPS_MAX = 2
LANES_MAX = 8
"""Also with AVX-512: twice as many tables of Litecoin would not fit a core's part of the cache."""

PART_SIZE = 64

_ARGUMENTS = "ptr %blocks, i64 %count, i64 %n, i64 %r, ptr %memory, i64 %tables, ptr %halt"

_TABLE_GAP = 640
"""Without these bytes between tables, all lanes would write to the same set of the cache."""

_WORDS = 16
_DOUBLE_ROUNDS = 4
_ROTATIONS = 7, 9, 13, 18
_COLUMNS = (0, 4, 8, 12), (5, 9, 13, 1), (10, 14, 2, 6), (15, 3, 7, 11)
_ROWS = (0, 1, 2, 3), (5, 6, 7, 4), (10, 11, 8, 9), (15, 12, 13, 14)

_SPILLED = {_COLUMNS: (4, 9), _ROWS: (1, 6)}
"""The words that each round leaves in memory. AVX2 has 16 registers, and a step needs two of them.
These words are not needed for the longest time. LLVM would move more of them."""

_PARTNER = 0b1010
"""`word ^ _PARTNER` is two rows and two columns away. Each round does the same with both words."""


@dataclass(frozen=True, slots=True)
class Style:
    """How a group of `lanes` blocks uses the vectors of a processor.

    `can_rotate` says that the processor rotates a vector in fewer than three instructions.
    """

    lanes: int
    can_rotate: bool
    has_pairs: bool

    @property
    def lane_words(self) -> int:
        """The words that a vector has of each block."""
        return 2 if self.has_pairs else 1


def memory_size(n: int, r: int, tables: int) -> int:
    """The bytes that the function needs: two blocks for each lane, and the tables."""
    block = 2 * r * PART_SIZE
    return GROUPS_MAX * LANES_MAX * 2 * block + tables * (n * block + _TABLE_GAP)


def romix_functions(style: Style) -> list[str]:
    """LLVM IR of `romix`, which replaces `count` blocks, `tables` of them at the same time.

    `memory` is aligned to 64 bytes. If the word at `halt` is set, the results mean nothing.
    """
    code = Lanes(style.lanes)
    lines = ["declare void @llvm.prefetch.p0(ptr, i32, i32, i32)"]
    for name, r, comparison in ("romix.one", "1", "eq"), ("romix.any", "%r", "ne"):
        lines += _RoMix(style, r).whole_function(name)
        with code.when(code.number(f"icmp {comparison}", "%r", 1)):
            code.lines.append(f"call void @{name}({_ARGUMENTS})")
    return lines + code.function(f"void @romix({_ARGUMENTS})")


class Lanes(Vectors):
    """A function that computes with addresses, and with vectors of `lanes` words."""

    def __init__(self, lanes: int) -> None:
        super().__init__("c", lanes)

    def number(self, operation: str, left: Value, right: Value) -> str:
        """An operation on two numbers of 64 bits."""
        return self.set(f"{operation} i64 {left}, {right}")

    def least(self, left: Value, right: Value) -> str:
        """The smaller of two numbers."""
        is_less = self.number("icmp ult", left, right)
        return self.set(f"select i1 {is_less}, i64 {left}, i64 {right}")

    def at(self, base: str, index: Value, size: Value = 1) -> str:
        """The address behind `index` elements of `size` bytes."""
        return self.element("i8", base, self.number("mul", index, size))

    def words(self, operation: str, left: str, right: Value) -> str:
        """An operation on two vectors. A number counts for all lanes."""
        other = self.constant(right) if isinstance(right, int) else right
        return self._emit_op(operation, left, other)

    def in_all_lanes(self, number: Value) -> str:
        """A vector with the lower half of a number."""
        return self.splat("i32", self.set(f"trunc i64 {number} to i32"), self.lanes)

    def read(self, base: str, index: Value) -> str:
        """A vector of an array. It is volatile, so that LLVM keeps no copy in a register."""
        return self.load(f"volatile {self.vector}", self.element(self.vector, base, index), 16)

    def write_at(self, base: str, index: Value, value: str) -> None:
        """Replace a vector of an array."""
        self.store(f"volatile {self.vector}", value, self.element(self.vector, base, index), 16)


class _Salsa(Lanes):
    """Salsa20/8 (section 3). Its output stays in the registers for the next input.

    A pair has the number of its first word. `_order` has the words of a part as they stand in
    memory, which is the order in which the last round finishes them.
    """

    def __init__(self, style: Style) -> None:
        super().__init__(style.lanes * style.lane_words)
        self._style = style
        count = len(_ROWS) // style.lane_words
        self._rounds = [(quarters[:count], words) for quarters, words in _SPILLED.items()]
        self._order = [quarter[step % 4] for step in range(1, 5) for quarter in _ROWS[:count]]
        self._input = self.local(self.vector, _WORDS)
        self._spilled = self.local(self.vector, _WORDS)
        self._input_pairs: dict[int, str] = {}
        self._registers: dict[int, str] = {}

    def set_input(self, word: int, value: str) -> None:
        """Set one word before the rounds. All pairs fit into the registers twice."""
        self._registers[word] = value
        if self._style.has_pairs:
            self._input_pairs[word] = value
            return
        self.write_at(self._input, word, value)
        if word in _SPILLED[_ROWS]:
            self.write_at(self._spilled, word, self._registers.pop(word))

    def rounds(self, beside: Callable[[str], None]) -> None:
        """All rounds. `beside` gets the number of each double round, and adds other work to it."""
        words, values = [*self._registers], [*self._registers.values()]
        with self.repeat(_DOUBLE_ROUNDS, self.vector, values) as index:
            self._registers = dict(zip(words, values, strict=True))
            for quarters, spilled in self._rounds:
                self._emit_round(quarters, () if self._style.has_pairs else spilled)
            beside(index)
            values[:] = [self._registers[word] for word in words]

    def output(self, word: int) -> str:
        """One word after the rounds."""
        before = self._input_pairs.get(word) or self.read(self._input, word)
        return self.words("add", self._load_word(word), before)

    def _emit_round(self, quarters: Sequence[Sequence[int]], spilled: Sequence[int]) -> None:
        for step, bits in enumerate(_ROTATIONS):
            for quarter in quarters:
                total = self.words("add", *map(self._load_word, (quarter[step], quarter[step - 1])))
                word = quarter[step - 3]
                self._registers[word] = self._xor_rotated(word, total, bits)
                if word in spilled:
                    self.write_at(self._spilled, word, self._registers[word])
        for word in spilled:
            del self._registers[word]

    def _xor_rotated(self, word: int, total: str, bits: int) -> str:
        if self._style.can_rotate:
            high, low = self.words("shl", total, bits), self.words("lshr", total, 32 - bits)
            return self.words("xor", self._load_word(word), self.words("or", high, low))
        # LLVM would begin several steps at once, and spill up to 20 more vectors in two rounds.
        in_order = partial(self.in_register, self.vector)
        total = in_order(total)
        half = in_order(self.words("xor", self._load_word(word), self.words("shl", total, bits)))
        low = self.words("lshr", in_order(total), 32 - bits)
        return in_order(self.words("xor", half, low))

    def _load_word(self, word: int) -> str:
        if self._style.has_pairs and word not in self._registers:
            pair, swapped = self._registers.pop(word ^ _PARTNER), [n ^ 1 for n in range(self.lanes)]
            self._registers[word] = self.shuffle(self.vector, pair, "poison", swapped)
        return self._registers.get(word) or self.read(self._spilled, word)


class _RoMix(_Salsa):
    """For each lane, `_tables` has the address of its table, and `_entries` that of one entry."""

    def __init__(self, style: Style, r: str) -> None:
        super().__init__(style)
        self._lanes, self._lane_words = style.lanes, style.lane_words
        self._r, self._is_one = r, r == "1"
        self._originals, self._tables, self._entries = (
            self.local("ptr", GROUPS_MAX * style.lanes) for _ in range(3)
        )
        # LLVM's code generator does not carry computed constants into loops.
        self._parts: Value = 2 if self._is_one else self.number("mul", r, 2)
        self._last_part: Value = 1 if self._is_one else self.number("sub", self._parts, 1)
        size = 2 * PART_SIZE
        self._block_size: Value = size if self._is_one else self.number("mul", r, size)

    def whole_function(self, name: str) -> list[str]:
        """The whole function."""
        last = self.number("udiv", self.number("sub", "%count", 1), "%tables")
        with self.repeat(self.number("add", last, 1)) as batch:
            first = self.number("mul", batch, "%tables")
            count = self.least(self.number("sub", "%count", first), "%tables")
            self._mix_blocks(self.at("%blocks", first, self._block_size), count)
        return self.function(f"internal void @{name}({_ARGUMENTS})")

    def _mix_blocks(self, blocks: str, count: str) -> None:
        """ROMix of as many blocks as there are tables, or fewer (section 5)."""
        last = self.number("sub", count, 1)
        last_group = self.number("udiv", last, self._lanes)
        groups = self.number("add", last_group, 1)
        self._assign_lanes(blocks, last)
        with self.repeat(groups) as group:
            self._copy_caller_blocks(group, back=False)
            with self.repeat("%n") as step:
                self._break_if_halted(step)
                self._fill_table_step(group, step)
            self._choose_entries(group, 0)
        with self.repeat("%n") as step:
            self._break_if_halted(step)
            with self.repeat(groups) as group:
                self._read_table_step(group, self.number("sub", last_group, group), step)
        with self.repeat(groups) as group:
            self._copy_caller_blocks(group, back=True)

    def _assign_lanes(self, blocks: str, last: str) -> None:
        """Give each lane a block and a table, as `memory_size` counts them."""
        size = self.number("add", self.number("mul", "%n", self._block_size), _TABLE_GAP)
        with self.repeat(GROUPS_MAX * self._lanes) as lane:
            own = self.least(lane, last)
            block = self.at(blocks, own, self._block_size)
            table = self.at(self._block_ptr(GROUPS_MAX, 0), own, size)
            self.store("ptr", block, self.element("ptr", self._originals, lane))
            self.store("ptr", table, self.element("ptr", self._tables, lane))

    def _break_if_halted(self, step: str) -> None:
        self.break_if(self.set(f"icmp ne i32 {self.load('volatile i32', '%halt', 4)}, 0"), step)

    def _fill_table_step(self, group: str, step: str) -> None:
        tables = self._load_addresses(self._tables, group)
        block = self._block_ptr(group, step)
        self._store_entries(block, tables, self.number("mul", step, self._parts))
        ahead = self.number("mul", self.number("add", step, 1), self._parts)
        self._block_mix(group, step, self._group_ptr(self._tables, group), ahead)

    def _read_table_step(self, group: str, other: str, step: str) -> None:
        self._xor_entries(self._block_ptr(group, step), self._load_addresses(self._entries, group))
        self._block_mix(group, step, self._group_ptr(self._entries, other), 0)
        self._choose_entries(group, self.number("add", step, 1))

    def _choose_entries(self, group: str, step: Value) -> None:
        """Integerify: the first word of the last part is the number of the entry."""
        last = self._part_ptr(self._block_ptr(group, step), self._last_part)
        words = self.read(last, self._order.index(0))
        numbers = self.words("and", words, self.in_all_lanes(self.number("sub", "%n", 1)))
        # 32 bits are enough, because no table is larger than `hashes.MEMORY_MAX`.
        offsets = self.words("mul", numbers, self.in_all_lanes(self._block_size))
        offsets = self.shuffle(
            self.vector, offsets, "poison", range(self.lanes)[:: self._lane_words]
        )
        kind, narrow = f"<{self._lanes} x ptr>", f"<{self._lanes} x i32>"
        tables = self.load(kind, self._group_ptr(self._tables, group))
        entries = self.set(f"getelementptr i8, {kind} {tables}, {narrow} {offsets}")
        self.store(kind, entries, self._group_ptr(self._entries, group))

    def _block_mix(self, group: str, step: str, fetched: str, ahead: Value) -> None:
        """Section 4. Meanwhile, fetch the block `ahead` parts behind each address of `fetched`."""
        old, new = self._block_ptr(group, step), self._block_ptr(group, self.number("add", step, 1))
        last = self._part_ptr(old, self._last_part)
        latest = [self.read(last, slot) for slot in range(len(self._order))]
        # One Salsa20 for all parts: two would not fit a shared cache of decoded instructions.
        with self.repeat(self._parts, self.vector, latest) as index:
            inputs, part = self._part_ptr(old, index), self.number("add", index, ahead)
            for slot, word in enumerate(self._order):
                self.set_input(word, self.words("xor", latest[slot], self.read(inputs, slot)))
            self.rounds(lambda double_round: self._prefetch_entries(fetched, double_round, part))
            outputs = inputs if self._is_one else self._part_ptr(new, self._next_part_index(index))
            for slot, word in enumerate(self._order):
                latest[slot] = self.output(word)
                self.write_at(outputs, slot, latest[slot])

    def _next_part_index(self, index: str) -> str:
        """The index of a part in the next block: even parts come first."""
        first = self.number("mul", self.number("and", index, 1), self._r)
        return self.number("add", first, self.number("lshr", index, 1))

    def _prefetch_entries(self, addresses: str, double_round: str, part: str) -> None:
        """A quarter of the lanes in each double round: all at once would stall the processor."""
        for lane in range(0, self._lanes, _DOUBLE_ROUNDS):
            pointer = self.element("ptr", addresses, self.number("add", double_round, lane))
            at = self.at(self.load("ptr", pointer), part, PART_SIZE)
            self.lines.append(f"call void @llvm.prefetch.p0(ptr {at}, i32 0, i32 3, i32 1)")

    # Between a group's block and the bytes of each lane.

    def _copy_caller_blocks(self, group: str, *, back: bool) -> None:
        """Word by word, because the caller's words have another order than those of a table."""
        block, blocks = (self._block_ptr(group, 0), self._group_ptr(self._originals, group))
        with self.repeat(self._parts) as index, self.repeat(self._lanes) as lane:
            theirs = self.at(self.load("ptr", self.element("ptr", blocks, lane)), index, PART_SIZE)
            ours = self.at(self._part_ptr(block, index), lane, WORD_SIZE * self._lane_words)
            for slot, first in enumerate(self._order):
                for half, word in enumerate((first, first ^ _PARTNER)[: self._lane_words]):
                    outside = self.element("i32", theirs, word)
                    inside = self.cell("i32", ours, self.lanes, slot, half)
                    source, target = (inside, outside) if back else (outside, inside)
                    self.store("i32", self.load("i32", source, 1), target, 1)

    def _xor_entries(self, block: str, addresses: Sequence[str]) -> None:
        four, size = f"<{4 * self._lane_words} x i32>", WORD_SIZE * self._lane_words
        with self.repeat(self._parts) as index:
            part = self._part_ptr(block, index)
            sources = [self.at(address, index, PART_SIZE) for address in addresses]
            for first in range(0, len(self._order), 4):
                rows = [self.load(four, self.at(source, first, size), 16) for source in sources]
                if self._lanes > 4:
                    both = range(self.lanes)
                    rows = [self.shuffle(four, rows[n], rows[n + 4], both) for n in range(4)]
                for slot, value in enumerate(self._transpose_4x4(rows), first):
                    self.write_at(part, slot, self.words("xor", value, self.read(part, slot)))

    def _store_entries(self, block: str, addresses: Sequence[str], ahead: Value) -> None:
        eight, size = f"<{8 * self._lane_words} x i32>", WORD_SIZE * self._lane_words
        with self.repeat(self._parts) as index:
            part, offset = self._part_ptr(block, index), self.number("add", index, ahead)
            for first in range(0, len(self._order), 8):
                words = [self.read(part, first + word) for word in range(8)]
                for lane, row in self._rows_by_lane(words):
                    at = self.at(self.at(addresses[lane], offset, PART_SIZE), first, size)
                    self.store(f"volatile {eight}", row, at, 16)

    def _rows_by_lane(self, words: Sequence[str]) -> Iterator[tuple[int, str]]:
        """Each lane, and what it has of eight vectors."""
        squares = zip(self._transpose_4x4(words[:4]), self._transpose_4x4(words[4:]), strict=True)
        for lane, (left, right) in enumerate(squares):
            for half in range(0, self._lanes, 4):
                order = [side + half + word for side in (0, self._lanes) for word in range(4)]
                yield lane + half, self._shuffle_lanes(left, right, order)

    def _transpose_4x4(self, vectors: Sequence[str]) -> list[str]:
        """Four vectors, of which each four lanes are transposed as a square."""

        def merged(left: str, right: str, order: Sequence[int]) -> str:
            halves = range(0, self._lanes, 4)
            lanes = (half + n % 4 + n // 4 * self._lanes for half in halves for n in order)
            return self._shuffle_lanes(left, right, lanes)

        a, b, c, d = vectors
        columns = {}
        # The first shuffles are quicker if no word leaves its 16 bytes of the vector.
        for first, second in ((0, 2), (1, 3)) if self._style.has_pairs else ((0, 1), (2, 3)):
            order = first, first + 4, second, second + 4
            upper, lower = merged(a, b, order), merged(c, d, order)
            columns[first] = merged(upper, lower, (0, 1, 4, 5))
            columns[second] = merged(upper, lower, (2, 3, 6, 7))
        return [columns[lane] for lane in range(4)]

    def _shuffle_lanes(self, left: str, right: str, lanes: Iterable[int]) -> str:
        count = self._lane_words
        words = [count * lane + word for lane in lanes for word in range(count)]
        return self.shuffle(self.vector, left, right, words)

    # Addresses.

    def _block_ptr(self, group: Value, step: Value) -> str:
        """A group's block before this step. A step that reorders its parts needs two buffers."""
        side = 0 if self._is_one else self.number("and", step, 1)
        slot = self.number("add", self.number("mul", group, 2), side)
        return self._part_ptr("%memory", self.number("mul", slot, self._parts))

    def _part_ptr(self, block: str, index: Value) -> str:
        return self.at(block, index, PART_SIZE * self._lanes)

    def _group_ptr(self, array: str, group: str) -> str:
        return self.element(f"[{self._lanes} x ptr]", array, group)

    def _load_addresses(self, array: str, group: str) -> list[str]:
        first = self._group_ptr(array, group)
        return [self.load("ptr", self.element("ptr", first, lane)) for lane in range(self._lanes)]
