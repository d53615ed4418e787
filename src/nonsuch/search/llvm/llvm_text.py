"""LLVM IR as text: values with new names, memory, branches and loops."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager

Value = str | int
"""The name of a value, or a number."""


def vector_of(words: Iterable[int], bits: int = 32) -> str:
    """A constant vector. LLVM 15 does not know the short form for equal words, `splat (i32 1)`."""
    return "<" + ", ".join(f"i{bits} {word}" for word in words) + ">"


class Code:
    """Lines of one function. The names of its values and blocks begin with `letter`."""

    def __init__(self, letter: str = "c") -> None:
        self.tables: list[str] = []
        self.entry: list[str] = []
        self.lines: list[str] = []
        self._names = (f"{letter}{number}" for number in itertools.count())

    def set(self, text: str) -> str:
        """A new value."""
        name = f"%{next(self._names)}"
        self.lines.append(f"{name} = {text}")
        return name

    def load(self, kind: str, at: str, align: int = 8) -> str:
        """The value at an address."""
        return self.set(f"load {kind}, ptr {at}, align {align}")

    def store(self, kind: str, value: Value, at: str, align: int = 8) -> None:
        """Write a value to an address."""
        self.lines.append(f"store {kind} {value}, ptr {at}, align {align}")

    def element(self, kind: str, base: str, index: Value) -> str:
        """The address of an element."""
        return self.set(f"getelementptr {kind}, ptr {base}, i64 {index}")

    def cell(self, kind: str, base: str, width: int, row: Value, column: Value) -> str:
        """The address of an element of a table whose rows have `width` elements."""
        return self.set(f"getelementptr [{width} x {kind}], ptr {base}, i64 {row}, i64 {column}")

    def local(self, kind: str, count: int = 1) -> str:
        """The address of new elements on the stack."""
        name = f"%{next(self._names)}"
        self.entry.append(f"{name} = alloca [{count} x {kind}], align 64")
        return name

    def table(self, kind: str, numbers: Sequence[int]) -> str:
        """The address of these constants. Its name is global, so `letter` must be unique."""
        name, elements = f"@{next(self._names)}", ", ".join(f"{kind} {n}" for n in numbers)
        content = f"[{len(numbers)} x {kind}] [{elements}]"
        self.tables.append(f"{name} = private constant {content}, align 64")
        return name

    def shuffle(self, kind: str, left: str, right: str, lanes: Sequence[int]) -> str:
        """A vector of these lanes of two vectors. Those of `right` follow those of `left`."""
        mask = f"<{len(lanes)} x i32> {vector_of(lanes)}"
        return self.set(f"shufflevector {kind} {left}, {kind} {right}, {mask}")

    def splat(self, kind: str, value: Value, lanes: int) -> str:
        """A vector that has one value in all lanes."""
        vector = f"<{lanes} x {kind}>"
        first = self.set(f"insertelement {vector} poison, {kind} {value}, i32 0")
        return self.shuffle(vector, first, "poison", [0] * lanes)

    def in_register(self, kind: str, value: str, registers: str = "x") -> str:
        """The same value, which must be in one of x86's `registers` here: "x" is for vectors.

        This is empty assembly, which LLVM moves past no other such assembly.
        """
        return self.set(f'call {kind} asm sideeffect "", "={registers},0"({kind} {value})')

    @contextmanager
    def when(self, condition: str) -> Iterator[None]:
        """What is written inside runs only if the condition holds."""
        name = next(self._names)
        self.lines += [f"br i1 {condition}, label %{name}, label %{name}.done", f"{name}:"]
        yield
        self._begin_block(f"{name}.done")

    @contextmanager
    def repeat(
        self, stop: Value, kind: str = "", carried: list[str] | None = None, step: int = 1
    ) -> Iterator[str]:
        """What is written inside runs with an index from 0 to `stop`, and at least once.

        `carried` has values of one `kind` that go from pass to pass. Inside, the list has those at
        the start of a pass; replace them with those at its end.
        """
        name, carried = next(self._names), carried or []
        self._begin_block(f"{name}.before")
        self._begin_block(name)
        top, first = len(self.lines), [*carried]
        carried[:] = names = [f"%{name}.{slot}" for slot in range(len(first))]
        yield (index := f"%{name}.index")
        self._begin_block(f"{name}.end")
        after = self.set(f"add i64 {index}, {step}")
        more = self.set(f"icmp ult i64 {after}, {stop}")
        self.lines += [f"br i1 {more}, label %{name}, label %{name}.done", f"{name}.done:"]
        values = [(index, "0", after), *zip(names, first, carried, strict=True)]
        self.lines[top:top] = [
            f"{value} = phi {'i64' if value == index else kind}"
            f" [ {old}, %{name}.before ], [ {new}, %{name}.end ]"
            for value, old, new in values
        ]

    @contextmanager
    def loop(self, stop: Value, step: int = 1) -> Iterator[str]:
        """The same without carried values, and with no pass if `stop` is 0."""
        with self.when(self.set(f"icmp ne i64 {stop}, 0")), self.repeat(stop, step=step) as index:
            yield index

    def break_if(self, condition: str, index: str) -> None:
        """Leave the loop that has this index."""
        name, done = next(self._names), index.replace(".index", ".done")
        self.lines += [f"br i1 {condition}, label {done}, label %{name}", f"{name}:"]

    def function(self, head: str, result: str = "void") -> list[str]:
        """The whole function, with what it returns at its end."""
        body = "entry:", *self.entry, *self.lines, f"ret {result}"
        return [*self.tables, f"define {head} #0 {{", *body, "}"]

    def _begin_block(self, block: str) -> None:
        self.lines += [f"br label %{block}", f"{block}:"]
