"""Cells of a CSV file that stay text in a spreadsheet, and how to read them back."""

from __future__ import annotations

import re

from nonsuch.support.text.encodings import escape_controls

_CELL_START = r"""((?:^|[,;|\t\n])(?:[^\S\t\n]|["\u200b-\u200d\u2060\ufeff])*+)"""
"""A spreadsheet may split a row at another separator than ours, and may drop blanks and quotes."""

_SIGN = r"(?='*+[-=+@\uff0d\uff1d\uff0b\uff20\ufe63\ufe66\ufe62\ufe6b])"
"""What begins a formula, also in its wide and small forms."""

_FORMULA = re.compile(_CELL_START + _SIGN)
_MARKED = re.compile(f"{_CELL_START}'{_SIGN}")
_NEGATIVE = re.compile(r"-[0-9]+([.,][0-9]+)?")

_UNUSUAL = re.compile(r"[^ -~]|\\(?=u[0-9a-f]{4})")
_ESCAPE = re.compile(r"\\u([0-9a-f]{4})")
_DIRECTION_MARKS = "\u200e\u200f\u061c"


def as_text(cell: str) -> str:
    r"""A cell that is no formula for a spreadsheet, and that cannot steer a terminal.

    A formula gets the mark that people type for the same purpose: `'=1+1`. Control characters and
    direction marks become `\u001b`. A number stays a number. `from_text` gives the cell back.
    """
    if _NEGATIVE.fullmatch(cell):
        return cell
    return _FORMULA.sub(r"\1'", _UNUSUAL.sub(_escape_character, cell))


def from_text(cell: str) -> str:
    """The cell before `as_text`."""
    if "'" not in cell and "\\" not in cell:  # Nearly all cells of a large table.
        return cell
    return _ESCAPE.sub(_unescape_character, _MARKED.sub(r"\1", cell))


def _needs_escape(character: str) -> bool:
    return character in f"\\{_DIRECTION_MARKS}" or escape_controls(character) != character


def _escape_character(match: re.Match[str]) -> str:
    return f"\\u{ord(match[0]):04x}" if _needs_escape(match[0]) else match[0]


def _unescape_character(match: re.Match[str]) -> str:
    character = chr(int(match[1], 16))
    return character if _needs_escape(character) else match[0]
