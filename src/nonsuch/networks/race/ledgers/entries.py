"""Entries of a ledger as JSON text. What JSON would lose or change is refused, both ways."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from typing import overload

from nonsuch.errors import LocalError

type Entry = dict[str, object]
type _Slice = slice[int | None, int | None, int | None]

BLANKS = b" \t\n\r"
"""What may stand between the tokens of JSON."""

_SOME_BLANKS = re.compile(f"[{BLANKS.decode()}]*")


class Entries(Sequence[Entry]):
    """All entries of a locked ledger. They are shared: do not change them."""

    def __init__(self, entries: list[Entry]) -> None:
        self._entries = entries.copy()
        self._stored_count = len(entries)

    def __len__(self) -> int:
        return len(self._entries)

    @overload
    def __getitem__(self, index: int) -> Entry: ...
    @overload
    def __getitem__(self, index: _Slice) -> list[Entry]: ...
    def __getitem__(self, index: int | _Slice) -> Entry | list[Entry]:
        return self._entries[index]

    @property
    def added(self) -> list[Entry]:
        """The entries that are not on disk yet."""
        return self._entries[self._stored_count :]

    def append(self, entry: Entry) -> None:
        """Add a copy of an entry. It is on disk after the `locked` block.

        Raises `LocalError` if JSON cannot represent it exactly.
        """
        try:
            self._entries += parse_entries(json.dumps([entry], allow_nan=False))
        except (TypeError, ValueError, RecursionError) as error:
            why = "nested too deeply" if isinstance(error, RecursionError) else str(error)
            raise LocalError(f"this cannot be an entry of a ledger: {why}") from None


def parse_entries(text: str) -> list[Entry]:
    """The objects of a JSON array. Raises `JSONDecodeError`, with the offset, for anything else."""
    entries: list[Entry] = []
    at = _expect_character(text, 0, "[", "expected the beginning of an array")
    if text.startswith("]", end := _skip_blanks(text, at + 1)):
        at = end
    while text[at] != "]":
        at = _expect_character(text, at + 1, "{", "expected an object")
        entry, at = _parse_entry(text, at)
        entries.append(entry)
        at = _expect_character(text, at, ",]", "expected a comma or the end of the array")
    if (rest := _skip_blanks(text, at + 1)) < len(text):
        raise json.JSONDecodeError("unexpected text after the end of the array", text, rest)
    return entries


def _skip_blanks(text: str, at: int) -> int:
    blanks = _SOME_BLANKS.match(text, at)
    return blanks.end() if blanks else at


def _expect_character(text: str, at: int, marks: str, complaint: str) -> int:
    """The offset of the next character, which must be one of `marks`."""
    at = _skip_blanks(text, at)
    if not text.startswith(tuple(marks), at):
        raise json.JSONDecodeError(complaint, text, at)
    return at


def _parse_entry(text: str, at: int) -> tuple[Entry, int]:
    """An entry, and where it ends."""
    try:
        entry, end = _decoder.raw_decode(text, at)
    except json.JSONDecodeError:
        raise
    except RecursionError:
        raise json.JSONDecodeError("nested too deeply", text, at) from None
    except ValueError as error:
        raise json.JSONDecodeError(f"in the object that begins here, {error}", text, at) from None
    return entry, end


def _strict_dict(pairs: list[tuple[str, object]]) -> Entry:
    entry = dict(pairs)
    if len(entry) < len(pairs):
        raise ValueError("a key occurs twice in this object")
    return entry


def _parse_finite_float(text: str) -> float:
    number = float(text)
    if number in (float("inf"), float("-inf")):
        raise ValueError(f"{text} is too large a number")
    return number


def _reject_constant(text: str) -> float:
    raise ValueError(f"{text} is not a number")


_decoder = json.JSONDecoder(
    object_pairs_hook=_strict_dict, parse_float=_parse_finite_float, parse_constant=_reject_constant
)
