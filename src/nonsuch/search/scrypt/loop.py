"""The loop of a search with scrypt: write the next nonces, hash them, and look for a candidate.

A *batch* has one message for each table. Python would need a hundredth of a hash's time to write
its message and to read its digest, and only one thread can run Python.
"""

from __future__ import annotations

import ctypes
from typing import ClassVar

from nonsuch.search.scrypt.romix import Lanes
from nonsuch.search.trace.graph import WORD_MASK
from nonsuch.search.trace.layouts import LOW_DIGITS
from nonsuch.work.puzzle import DIGEST_SIZE

_BYTE_VALUES = 256

_NUMBERS = (
    *("count", "message_size", "salt_size", "block_digests", "key_digests", "n", "r", "p"),
    *("width", "lowest", "direction", "word_start", "is_big", "is_backwards", "is_highest"),
    *("offset", "limit", "batches", "done"),
)
_ADDRESSES = "messages", "salts", "blocks", "keys", "memory", "halt", "text", "successors", "zeros"


class Batches(ctypes.Structure):
    """What `scan` reads. It counts in `done` the batches that had no candidate.

    `text` has the `width` digits of the next nonce, the lowest first. For each of them, `zeros` has
    the first character, and `successors` a table from each character to the next. In a message, the
    lowest digit is the byte `lowest`, and each higher one is `direction` bytes further. The fields
    from `word_start` to `offset` describe the leading word (`fields.word_of`).
    """

    _fields_: ClassVar = [(name, ctypes.c_uint64) for name in (*_NUMBERS, *_ADDRESSES)]


def scan_function() -> list[str]:
    """LLVM IR of `scan`. It stops at a batch with a candidate, whose digests are then in `keys`."""
    code = _Scan()
    code.all_batches()
    return code.function("void @scan(ptr %batches)")


class _Scan(Lanes):
    """`_fields` has the fields of `Batches`."""

    def __init__(self) -> None:
        super().__init__(1)
        self._fields = {name: self.load("i64", self._field_address(name)) for name in _NUMBERS}
        self._fields |= {name: self.load("ptr", self._field_address(name)) for name in _ADDRESSES}

    def all_batches(self) -> None:
        """The whole function."""
        fields = self._fields
        with self.repeat(fields["batches"]) as batch:
            with self.repeat(fields["count"]) as lane:
                self._write_nonce(self.at(fields["messages"], lane, fields["message_size"]))
            self._emit_scrypt()
            is_halted = self.set(f"icmp ne i32 {self.load('volatile i32', fields['halt'], 4)}, 0")
            self.break_if(is_halted, batch)
            with self.repeat(fields["count"]) as lane:
                word = self._leading_word(lane)
                self.break_if(self.number("icmp ule", word, fields["limit"]), batch)
            self.store("volatile i64", self.number("add", batch, 1), self._field_address("done"))

    def _field_address(self, name: str) -> str:
        return self.element("i8", "%batches", getattr(Batches, name).offset)

    def _write_nonce(self, message: str) -> None:
        """Copy `text` into a message, and add one to it."""
        fields, carry = self._fields, ["true"]
        with self.repeat(fields["width"], "i1", carry) as position:
            digit = self.load("i8", at := self.at(fields["text"], position), 1)
            own = self.at(self.at(message, fields["lowest"]), position, fields["direction"])
            self.store("i8", digit, own, 1)
            table = self.at(fields["successors"], position, _BYTE_VALUES)
            successor = self.load("i8", self.at(table, self.set(f"zext i8 {digit} to i64")), 1)
            self.store("i8", self.set(f"select i1 {carry[0]}, i8 {successor}, i8 {digit}"), at, 1)
            zero = self.load("i8", self.at(fields["zeros"], position), 1)
            carry[0] = self.set(f"and i1 {carry[0]}, {self.set(f'icmp eq i8 {successor}, {zero}')}")

    def _emit_scrypt(self) -> None:
        """RFC 7914, section 6."""
        fields = self._fields
        fields["block_count"] = self.number("mul", fields["count"], fields["p"])
        fields["block_size"] = self.number("mul", fields["block_digests"], DIGEST_SIZE)
        self._emit_call(
            "pbkdf2", "messages message_size salts salt_size blocks block_digests count"
        )
        self._emit_call("romix", "blocks block_count n r memory count halt")
        self._emit_call("pbkdf2", "messages message_size blocks block_size keys key_digests count")

    def _emit_call(self, function: str, names: str) -> None:
        kinds = {name: "ptr" if name in _ADDRESSES else "i64" for name in self._fields}
        arguments = ", ".join(f"{kinds[name]} {self._fields[name]}" for name in names.split())
        self.lines.append(f"call void @{function}({arguments})")

    def _leading_word(self, lane: str) -> str:
        fields = self._fields
        key = self.at(fields["keys"], self.number("mul", lane, fields["key_digests"]), DIGEST_SIZE)
        word = self.load("i32", self.at(key, fields["word_start"]), 1)
        word = self._select_if("is_big", self.set(f"call i32 @llvm.bswap.i32(i32 {word})"), word)
        high = self.set(f"and i32 {self.set(f'shl i32 {word}, 4')}, {LOW_DIGITS << 4}")
        low = self.set(f"and i32 {self.set(f'lshr i32 {word}, 4')}, {LOW_DIGITS}")
        word = self._select_if("is_backwards", self.set(f"or i32 {high}, {low}"), word)
        word = self._select_if("is_highest", self.set(f"xor i32 {word}, -1"), word)
        total = self.number("add", self.set(f"zext i32 {word} to i64"), fields["offset"])
        return self.number("and", total, WORD_MASK)

    def _select_if(self, flag: str, new: str, old: str) -> str:
        is_set = self.number("icmp ne", self._fields[flag], 0)
        return self.set(f"select i1 {is_set}, i32 {new}, i32 {old}")
