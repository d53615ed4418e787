"""Tables as spreadsheets, schools and people save them: CSV with one of several separators.

A title, a date or empty rows may stand above the row with the names of the columns. Rows have the
numbers that a spreadsheet shows, for messages.
"""

from __future__ import annotations

import csv
import io
import logging
import re
import unicodedata
from collections.abc import Collection, Iterable, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.text.encodings import read_text

_log = logging.getLogger(__name__)

FILE_BYTES_MAX = 2**20
"""A larger file is not a list that people keep: this one has some ten thousand rows."""

HEADER_ROWS_MAX = 30
"""The names of the columns are in one of the first rows that are not empty."""

CELLS_MAX = 10**7
"""A table with more of them, empty ones included, is no list that people keep."""

SEPARATORS = (",", ";", "\t", "|")
_NOT_SEPARATED = "\x1f"
"""Separates the columns of a list that has only one: such names may have commas in them."""

_FORMULA_SIGNS = ("=", "+", "-", "@", "\t", "\r", "'")
"""With these at its beginning, a cell is a formula, or would lose its first character."""

_DECLARATION = re.compile(r'"?sep=(.)"?[,;\t]*\n', re.IGNORECASE)
"""The first line by which some programs tell Excel the separator. Excel does not show it."""

_ELSEWHERE = frozenset("ðþý")
"""Letters of Iceland. In a list read as Windows-1252 they are more often Turkish or Czech ones."""


class Row(NamedTuple):
    """A row that is not empty, with its number in a spreadsheet."""

    number: int
    cells: Sequence[str]


class Table(NamedTuple):
    """A row has one cell for each column. A plain list, without a header, has no `columns`."""

    separator: str
    columns: Sequence[str]
    rows: Sequence[Row]


class _Reading(NamedTuple):
    """A file as it looks with one separator."""

    separator: str
    rows: Sequence[Row]
    broken: str
    """Why the rest cannot be read."""

    def header(self, known: Collection[str]) -> tuple[int, int, int]:
        """The known columns and all columns of the best header, and minus its place in `rows`."""
        return max(
            (sum(folded(each) in known for each in row.cells), len(row.cells), -place)
            for place, row in enumerate(self.rows)
            if place < HEADER_ROWS_MAX
        )


def folded(name: str) -> str:
    """The name of a column without capitals, accents, blanks and signs."""
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", name.casefold())))


def read_table(path: Path, known: Collection[str]) -> Table:
    """Read a table that has at least one of the `known` columns (`folded`), or is a plain list.

    Raises `LocalError`, with the row, for a file that cannot be understood.
    """
    text = read_table_text(path).replace("\r", "\n")
    separators: Sequence[str] = (_NOT_SEPARATED, *SEPARATORS)
    if declared := _DECLARATION.match(text):
        separators, text = declared[1], text[declared.end() :]
    readings = [reading for each in separators if (reading := _read(text, each)).rows]
    if not readings:
        raise LocalError(f"{path.name} is empty: write one name on each line")
    best = max(readings, key=lambda reading: reading.header(known)[:2])
    count, _, place = best.header(known)
    if not count:
        if any(len(row.cells) > 1 for reading in readings for row in reading.rows):
            raise LocalError(
                f"{path.name} has no row with the names of its columns:"
                " write a first row, such as: name, code"
            )
        return Table(SEPARATORS[0], (), best.rows)
    if best.broken:
        raise LocalError(f"{path.name}, {best.broken}")
    header, *rows = best.rows[-place:]
    if len(rows) * len(header.cells) > CELLS_MAX:
        raise LocalError(f"{path.name} has more than {CELLS_MAX} cells: check that it is a list")
    separator = SEPARATORS[0] if best.separator == _NOT_SEPARATED else best.separator
    rows = [_fitted(path.name, row, len(header.cells)) for row in rows]
    return Table(separator, header.cells, rows)


def read_table_text(path: Path) -> str:
    """The text of a table."""
    return read_text(path, FILE_BYTES_MAX, partial(_from_windows, path.name))


def _from_windows(file: str, content: bytes) -> str | None:
    """The text of plain CSV from Excel in Western Europe; None if it seems to be from elsewhere.

    People are told, with a word that shows a wrong guess: the file does not say its encoding.
    """
    text = content.decode("cp1252", "replace")
    words = [each for each in re.findall(r"[^\W_]+", text) if not each.isascii()]
    if "\ufffd" in text or not all(map(_is_likely, words)):
        return None
    example = f', with words such as "{words[0]}"' if words else ""
    advice = 'if that is wrong, save it as "CSV UTF-8"'
    _log.warning("%s is read as Windows-1252%s; %s", file, example, advice)
    return text


def _is_likely(word: str) -> bool:
    """Whether this is a word of Western Europe. Encodings of others give `MŸller` or `Pawe³`."""
    accented = {each for each in word.lower() if not each.isascii()}
    is_cased = word.istitle() or word.isupper() or word.islower()
    has_others = len(word) == 1 or any(map(str.isascii, word))
    return is_cased and has_others and "".join(accented).isalpha() and not accented & _ELSEWHERE


def _read(text: str, separator: str) -> _Reading:
    rows: list[Row] = []
    reader = csv.reader(io.StringIO(text), delimiter=separator, strict=True)
    number = 0
    try:
        for number, cells in enumerate(reader, 1):
            if any(map(str.strip, cells)):
                rows.append(Row(number, cells))
    except csv.Error:
        advice = 'a quotation mark (") is missing, or one too many'
        return _Reading(separator, rows, f"row {number + 1}: {advice}")
    return _Reading(separator, rows, "")


def _fitted(file: str, row: Row, width: int) -> Row:
    """The row with one cell for each column."""
    if any(map(str.strip, row.cells[width:])):
        raise LocalError(
            f"{file}, row {row.number} has {len(row.cells)} cells, and the header has {width}:"
            " put quotation marks around a text that has the separator in it"
        )
    return Row(row.number, [*row.cells, *[""] * width][:width])


def as_text(cell: str) -> str:
    """A cell that no spreadsheet takes for a formula: a name may begin with = + - or @.

    The mark is the one that people type for the same purpose. `from_text` removes it.
    """
    return f"'{cell}" if cell.startswith(_FORMULA_SIGNS) else cell


def from_text(cell: str) -> str:
    """The cell before `as_text`."""
    return cell[1:] if cell[:1] == "'" and cell[1:].startswith(_FORMULA_SIGNS) else cell


def table_bytes(separator: str, rows: Iterable[Sequence[str]]) -> bytes:
    """A table for spreadsheets. Excel finds accents only with a mark, and tabs only in UTF-16."""
    text = io.StringIO(newline="")
    csv.writer(text, delimiter=separator).writerows(rows)
    return text.getvalue().encode("utf-16" if separator == "\t" else "utf-8-sig")
