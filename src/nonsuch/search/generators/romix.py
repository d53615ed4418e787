"""ROMix, the part of scrypt that takes the time and the memory (RFC 7914, sections 3 to 5).

ROMix mixes a *block* of 2 r *parts* of 64 bytes. It does so n times and writes each block to a
table, and then n times more with the *entry* of the table that the block itself chooses.

A *group* has one block in each lane of a vector, so Salsa20 needs no shuffles. Each lane chooses
other entries, so each has a table of its own, and words are transposed on the way there and back.
Two groups take turns: while one is mixed, the processor fetches the entries of the other. Lanes
without a block of their own repeat the last block, and share its table.

n and r are arguments, so one module serves all parameters. Litecoin's r = 1 has a function of its
own, which computes fewer addresses and is 5 % faster.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from nonsuch.search.generators.ir import Value
from nonsuch.search.generators.vectors import Vectors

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

_READY = [quarter[step % 4] for step in range(1, 5) for quarter in _ROWS]
"""The words in the order in which the last round finishes them."""


def memory_size(n: int, r: int, tables: int) -> int:
    """The bytes that the function needs: two blocks for each lane, and the tables."""
    block = 2 * r * PART_SIZE
    return GROUPS_MAX * LANES_MAX * 2 * block + tables * (n * block + _TABLE_GAP)


def romix_functions(lanes: int, *, can_rotate: bool) -> list[str]:
    """LLVM IR of `romix`, which replaces `count` blocks, `tables` of them at the same time.

    `memory` is aligned to 64 bytes. If the word at `halt` is set, the results mean nothing.
    `can_rotate` says that the processor rotates a vector in fewer than three instructions.
    """
    code = Lanes(lanes)
    lines = ["declare void @llvm.prefetch.p0(ptr, i32, i32, i32)"]
    for name, r, comparison in ("romix.one", "1", "eq"), ("romix.any", "%r", "ne"):
        lines += _RoMix(lanes, can_rotate, r).named(name)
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
        return self._binary(operation, left, other)

    def in_all_lanes(self, number: Value) -> str:
        """A vector with the lower half of a number."""
        return self.splat("i32", self.set(f"trunc i64 {number} to i32"), self.lanes)

    def read(self, base: str, index: Value) -> str:
        """A vector of an array. It is volatile, so that LLVM keeps no copy in a register."""
        return self.load(f"volatile {self.vector}", self.element(self.vector, base, index), 16)

    def keep(self, base: str, index: Value, value: str) -> None:
        """Replace a vector of an array."""
        self.store(f"volatile {self.vector}", value, self.element(self.vector, base, index), 16)


class _Salsa(Lanes):
    """Salsa20/8 (section 3). Its output stays in the registers for the next input."""

    def __init__(self, lanes: int, can_rotate: bool) -> None:
        super().__init__(lanes)
        self._can_rotate = can_rotate
        self._input = self.local(self.vector, _WORDS)
        self._spilled = self.local(self.vector, _WORDS)
        self._registers: dict[int, str] = {}

    def set_input(self, word: int, value: str) -> None:
        """Set one word before the rounds."""
        self.keep(self._input, word, value)
        if word in _SPILLED[_ROWS]:
            self.keep(self._spilled, word, value)
        else:
            self._registers[word] = value

    def rounds(self, beside: Callable[[str], None]) -> None:
        """All rounds. `beside` gets the number of each double round, and adds other work to it."""
        words, values = [*self._registers], [*self._registers.values()]
        with self.repeat(_DOUBLE_ROUNDS, self.vector, values) as index:
            self._registers = dict(zip(words, values, strict=True))
            for quarters, spilled in _SPILLED.items():
                self._round(quarters, spilled)
            beside(index)
            values[:] = [self._registers[word] for word in words]

    def output(self, word: int) -> str:
        """One word after the rounds."""
        return self.words("add", self._word(word), self.read(self._input, word))

    def _round(self, quarters: Sequence[Sequence[int]], spilled: Sequence[int]) -> None:
        for step, bits in enumerate(_ROTATIONS):
            for quarter in quarters:
                total = self.words("add", self._word(quarter[step]), self._word(quarter[step - 1]))
                word = quarter[step - 3]
                self._registers[word] = self._xor_rotated(self._word(word), total, bits)
                if word in spilled:
                    self.keep(self._spilled, word, self._registers[word])
        for word in spilled:
            del self._registers[word]

    def _xor_rotated(self, old: str, total: str, bits: int) -> str:
        high, low = self.words("shl", total, bits), self.words("lshr", total, 32 - bits)
        if self._can_rotate:
            return self.words("xor", old, self.words("or", high, low))
        # The second shift may then come a cycle later without a loss.
        return self.words("xor", self.words("xor", old, high), low)

    def _word(self, word: int) -> str:
        return self._registers.get(word) or self.read(self._spilled, word)


class _RoMix(_Salsa):
    """For each lane, `_tables` has the address of its table, and `_entries` that of one entry."""

    def __init__(self, lanes: int, can_rotate: bool, r: str) -> None:
        super().__init__(lanes, can_rotate)
        self._r, self._is_one = r, r == "1"
        self._given, self._tables, self._entries = (
            self.local("ptr", GROUPS_MAX * lanes) for _ in range(3)
        )
        # LLVM's code generator does not carry computed constants into loops.
        self._parts: Value = 2 if self._is_one else self.number("mul", r, 2)
        self._last_part: Value = 1 if self._is_one else self.number("sub", self._parts, 1)
        size = 2 * PART_SIZE
        self._block_size: Value = size if self._is_one else self.number("mul", r, size)

    def named(self, name: str) -> list[str]:
        """The whole function."""
        last = self.number("udiv", self.number("sub", "%count", 1), "%tables")
        with self.repeat(self.number("add", last, 1)) as batch:
            first = self.number("mul", batch, "%tables")
            count = self.least(self.number("sub", "%count", first), "%tables")
            self._mix_all(self.at("%blocks", first, self._block_size), count)
        return self.function(f"internal void @{name}({_ARGUMENTS})")

    def _mix_all(self, blocks: str, count: str) -> None:
        """ROMix of as many blocks as there are tables, or fewer (section 5)."""
        last = self.number("sub", count, 1)
        last_group = self.number("udiv", last, self.lanes)
        groups = self.number("add", last_group, 1)
        self._assign(blocks, last)
        with self.repeat(groups) as group:
            self._gather(self._block(group, 0), self._addresses(self._given, group), xor=False)
            with self.repeat("%n") as step:
                self._break_if_halted(step)
                self._write_step(group, step)
            self._choose_entries(group, 0)
        with self.repeat("%n") as step:
            self._break_if_halted(step)
            with self.repeat(groups) as group:
                self._read_step(group, self.number("sub", last_group, group), step)
        with self.repeat(groups) as group:
            self._scatter(self._block(group, 0), self._addresses(self._given, group))

    def _assign(self, blocks: str, last: str) -> None:
        """Give each lane a block and a table, as `memory_size` counts them."""
        size = self.number("add", self.number("mul", "%n", self._block_size), _TABLE_GAP)
        with self.repeat(GROUPS_MAX * self.lanes) as lane:
            own = self.least(lane, last)
            block = self.at(blocks, own, self._block_size)
            table = self.at(self._block(GROUPS_MAX, 0), own, size)
            self.store("ptr", block, self.element("ptr", self._given, lane))
            self.store("ptr", table, self.element("ptr", self._tables, lane))

    def _break_if_halted(self, step: str) -> None:
        self.break_if(self.set(f"icmp ne i32 {self.load('volatile i32', '%halt', 4)}, 0"), step)

    def _write_step(self, group: str, step: str) -> None:
        tables = self._addresses(self._tables, group)
        self._scatter(self._block(group, step), tables, self.number("mul", step, self._parts))
        ahead = self.number("mul", self.number("add", step, 1), self._parts)
        self._block_mix(group, step, self._of_group(self._tables, group), ahead)

    def _read_step(self, group: str, other: str, step: str) -> None:
        self._gather(self._block(group, step), self._addresses(self._entries, group), xor=True)
        self._block_mix(group, step, self._of_group(self._entries, other), 0)
        self._choose_entries(group, self.number("add", step, 1))

    def _choose_entries(self, group: str, step: Value) -> None:
        """Integerify: the first word of the last part is the number of the entry."""
        words = self.read(self._part(self._block(group, step), self._last_part), 0)
        numbers = self.words("and", words, self.in_all_lanes(self.number("sub", "%n", 1)))
        # 32 bits are enough, because no table is larger than `hashes.MEMORY_MAX`.
        offsets = self.words("mul", numbers, self.in_all_lanes(self._block_size))
        kind = f"<{self.lanes} x ptr>"
        tables = self.load(kind, self._of_group(self._tables, group))
        entries = self.set(f"getelementptr i8, {kind} {tables}, {self.vector} {offsets}")
        self.store(kind, entries, self._of_group(self._entries, group))

    def _block_mix(self, group: str, step: str, fetched: str, ahead: Value) -> None:
        """Section 4. Meanwhile, fetch the block `ahead` parts behind each address of `fetched`."""
        old, new = self._block(group, step), self._block(group, self.number("add", step, 1))
        latest = [self._part(old, self._last_part)]
        with self.repeat(self._r, "ptr", latest) as pair:
            first = self.number("mul", pair, 2)
            inputs, part = self._part(old, first), self.number("add", first, ahead)
            even = self._part(new, pair)
            for word in _READY:
                before = self.read(latest[0], word)
                self.set_input(word, self.words("xor", before, self.read(inputs, word)))
            self.rounds(lambda index: self._fetch(fetched, index, part))
            for word in _READY:
                self.keep(even, word, before := self.output(word))
                self.set_input(word, self.words("xor", before, self.read(inputs, _WORDS + word)))
            self.rounds(lambda index: self._fetch(fetched, index, self.number("add", part, 1)))
            latest[0] = self._part(even, self._r)
            for word in _READY:
                self.keep(latest[0], word, self.output(word))

    def _fetch(self, addresses: str, double_round: str, part: str) -> None:
        """A quarter of the lanes in each double round: all at once would stall the processor."""
        for lane in range(0, self.lanes, _DOUBLE_ROUNDS):
            place = self.element("ptr", addresses, self.number("add", double_round, lane))
            at = self.at(self.load("ptr", place), part, PART_SIZE)
            self.lines.append(f"call void @llvm.prefetch.p0(ptr {at}, i32 0, i32 3, i32 1)")

    # Between a group's block and the bytes of each lane.

    def _gather(self, block: str, addresses: Sequence[str], *, xor: bool) -> None:
        with self.repeat(self._parts) as index:
            part, four = self._part(block, index), "<4 x i32>"
            sources = [self.at(each, index, PART_SIZE) for each in addresses]
            for first in range(0, _WORDS, 4):
                rows = [self.load(four, self.at(each, first, 4), 1) for each in sources]
                if self.lanes > 4:
                    rows = [self.shuffle(four, rows[n], rows[n + 4], range(8)) for n in range(4)]
                for word, value in enumerate(self._transposed(rows), first):
                    new = self.words("xor", value, self.read(part, word)) if xor else value
                    self.keep(part, word, new)

    def _scatter(self, block: str, addresses: Sequence[str], ahead: Value = 0) -> None:
        with self.repeat(self._parts) as index:
            part, place = self._part(block, index), self.number("add", index, ahead)
            for first in (0, 8):
                words = [self.read(part, first + word) for word in range(8)]
                for lane, row in self._rows(words):
                    at = self.at(self.at(addresses[lane], place, PART_SIZE), first, 4)
                    self.store("volatile <8 x i32>", row, at, 1)

    def _rows(self, words: Sequence[str]) -> Iterator[tuple[int, str]]:
        """Each lane, and what it has of eight vectors."""
        pairs = zip(self._transposed(words[:4]), self._transposed(words[4:]), strict=True)
        for lane, (left, right) in enumerate(pairs):
            for half in range(0, self.lanes, 4):
                order = [side + half + word for side in (0, self.lanes) for word in range(4)]
                yield lane + half, self.shuffle(self.vector, left, right, order)

    def _transposed(self, vectors: Sequence[str]) -> Iterator[str]:
        """Four vectors, of which each four lanes are transposed as a square."""

        def merged(left: str, right: str, order: Sequence[int]) -> str:
            halves = range(0, self.lanes, 4)
            lanes = [half + each % 4 + each // 4 * self.lanes for half in halves for each in order]
            return self.shuffle(self.vector, left, right, lanes)

        a, b, c, d = vectors
        for order in (0, 4, 1, 5), (2, 6, 3, 7):
            upper, lower = merged(a, b, order), merged(c, d, order)
            yield merged(upper, lower, (0, 1, 4, 5))
            yield merged(upper, lower, (2, 3, 6, 7))

    # Addresses.

    def _block(self, group: Value, step: Value) -> str:
        """A group's block before this step. A step that reorders its parts needs two places."""
        side = 0 if self._is_one else self.number("and", step, 1)
        place = self.number("add", self.number("mul", group, 2), side)
        return self._part("%memory", self.number("mul", place, self._parts))

    def _part(self, block: str, index: Value) -> str:
        return self.at(block, index, PART_SIZE * self.lanes)

    def _of_group(self, array: str, group: str) -> str:
        return self.element(f"[{self.lanes} x ptr]", array, group)

    def _addresses(self, array: str, group: str) -> list[str]:
        first = self._of_group(array, group)
        return [self.load("ptr", self.element("ptr", first, lane)) for lane in range(self.lanes)]
