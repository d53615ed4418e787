"""Tables as spreadsheets, schools and people save them: CSV with one of several separators.

A title, a date or empty rows may stand above the row with the names of the columns. Rows have the
numbers that a spreadsheet shows, for messages. A cell that we write stays text (`as_text`), and
reading gives the cell back as it was.
"""

from __future__ import annotations

import csv
import io
import logging
import re
import unicodedata
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from itertools import islice
from pathlib import Path
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.support.text.encodings import read_text
from nonsuch.support.text.spreadsheet_cells import as_text, from_text

_log = logging.getLogger(__name__)

FILE_BYTES_MAX = 2**26
"""2,000 students with 1,000 marks each need 12 MB, and with ten pages of online text each 60 MB."""

ROW_NUMBER_MAX = 2**20
"""The last row of a spreadsheet. Empty rows count too."""

LINES_MAX = 100_000
"""The marks of 2,000 students in 50 rounds."""

HEADER_ROWS_MAX = 30
"""The names of the columns are in one of the first rows that are not empty."""

CELLS_MAX = 2**22
"""A table with more of them, empty ones included, is no list that people keep."""

COMPARED_CHARACTERS_MAX = 10_000
"""This beginning of a cell shows what the cell is. The rest of a long text is only copied."""

GUESSED_WORDS_MAX = 100_000
"""Words with accents that decide on the encoding of a file that does not state it."""

SEPARATORS = (",", ";", "\t", "|")
NOT_SEPARATED = "\x1f"
"""Separates the columns of a list that has only one: such names may have commas in them."""

_FILLED_LINE = re.compile(r'[^\s,;|"].*')

_LINE = re.compile(r".*\n|.+")

_ACCENTED_WORD = re.compile(r"(?<![^\W_])[a-zA-Z0-9]*+[^\W_]+")

_QUOTED_CELL = re.compile(r'"(?<![^\n,;\t|]")[^"]*+"(?![^\n,;\t|])')
"""A whole cell in quotation marks, in a text whose doubled quotation marks were removed."""

_CELL_WITH_LINES = "\uffff"
"""Stands for a cell of several lines in `_mask_quoted_cells`. Unicode reserves it for such uses."""

_DECLARATION = re.compile(r'"?sep=(.)"?[,;\t]*\n', re.IGNORECASE)
"""The first line by which some programs tell Excel the separator. Excel does not show it."""

_DOS_LETTER = re.compile("[a-zA-Z]([‚„†‡‰‹¡¢£¤¥]|”[a-z])")
"""Excel's "CSV (MS-DOS)" has accented letters at these signs of Windows-1252: `Jos‚`, `Bj”rn`."""

_ICELANDIC = frozenset("ðþý")
"""Letters of Iceland. In a list read as Windows-1252 they are more often Turkish or Czech ones."""


class Row(NamedTuple):
    """A row that is not empty, with its number in a spreadsheet."""

    number: int
    cells: Sequence[str]


class CsvTable(NamedTuple):
    """A row has one cell for each column."""

    separator: str
    columns: Sequence[str]
    rows: Sequence[Row]


class Reading(NamedTuple):
    """A file as it looks with one separator."""

    separator: str
    rows: Sequence[Row]
    broken: str
    """Why the rest cannot be read."""

    def table(self, file: str, columns: Sequence[str], rows: Sequence[Row]) -> CsvTable:
        """These of its rows as a table. Raises `LocalError` if they do not fit the columns."""
        if self.broken:
            raise LocalError(f"{file}, {self.broken}")
        if len(rows) * len(columns) > CELLS_MAX:
            raise too_large_error(file, CELLS_MAX, "cells")
        separator = SEPARATORS[0] if self.separator == NOT_SEPARATED else self.separator
        return CsvTable(separator, columns, [fit_row(file, row, len(columns)) for row in rows])


def too_large_error(file: str, limit: int, unit: str) -> LocalError:
    """The error for a table that is beyond a limit."""
    return LocalError(f"{file} has more than {limit} {unit}: check that it is the right file")


def is_workbook(path: Path) -> bool:
    """Whether this is the name of a file for `class_lists.workbooks.read_sheet`."""
    return path.suffix.lower() in (".xlsx", ".xlsm")


def fold_name(name: str) -> str:
    """The name of a column without capitals, accents, blanks and signs."""
    apart = unicodedata.normalize("NFKD", name[:COMPARED_CHARACTERS_MAX].casefold())
    return "".join(filter(str.isalnum, apart))


def read_table(path: Path, names: Collection[str], bytes_max: int = FILE_BYTES_MAX) -> CsvTable:
    """Read a table that has at least one of the `names` columns (`fold_name`).

    Raises `LocalError`, with the row, for a file that cannot be understood.
    """
    header = find_header(
        readings_of(path, bytes_max=bytes_max),
        lambda rows, index: sum(fold_name(cell) in names for cell in rows[index].cells),
    )
    if header is None:
        raise LocalError(
            f"{path.name} has no row with the names of its columns: check that it is the right file"
        )
    reading, index = header
    return reading.table(path.name, reading.rows[index].cells, reading.rows[index + 1 :])


def readings_of(
    path: Path, *, lines_max: int = LINES_MAX, bytes_max: int = FILE_BYTES_MAX
) -> list[Reading]:
    """The file with each separator that it may have. It counts the lines first: that is quick."""
    text = read_table_text(path, bytes_max).replace("\r", "\n")
    if max(map(text.count, SEPARATORS)) > CELLS_MAX:
        raise too_large_error(path.name, CELLS_MAX, "cells")
    outline = _mask_quoted_cells(text)
    if outline.count("\n") > ROW_NUMBER_MAX:
        raise too_large_error(path.name, ROW_NUMBER_MAX, "rows")
    if (lines := sum(1 for _ in _FILLED_LINE.finditer(outline))) > lines_max:
        raise LocalError(
            f"{path.name} has {lines} rows; the limit is {lines_max}: check that it is the right"
            " file"
        )
    # Another separator would make rows of the lines in such a cell.
    sure = [sign for sign in SEPARATORS if sign + _CELL_WITH_LINES in outline]
    separators = [NOT_SEPARATED, *(sure or (sign for sign in SEPARATORS if sign in outline))]
    if declared := _DECLARATION.match(text):
        separators, text = [declared[1]], text[declared.end() :]
    # All readings are in memory at one time. Decimal commas double the cells of a table.
    if sum(map(outline.count, separators)) > 2 * CELLS_MAX:
        raise too_large_error(path.name, CELLS_MAX, "cells")
    if not lines:
        return []
    return [_parse_rows(text, separator, lines_max, bytes_max // 4) for separator in separators]


def lines_in(text: str) -> Iterator[str]:
    """The lines with their endings. `StringIO` would need four bytes for each character."""
    return (line[0] for line in _LINE.finditer(text))


def _mask_quoted_cells(text: str) -> str:
    """The text with one character for each quoted cell, which may hold a student's program."""
    return _QUOTED_CELL.sub(
        lambda cell: _CELL_WITH_LINES if "\n" in cell[0] else "x", text.replace('""', ""), CELLS_MAX
    )


def find_header(
    readings: Iterable[Reading], score: Callable[[Sequence[Row], int], int]
) -> tuple[Reading, int] | None:
    """The row with the highest score above 0: its reading, and its index there.

    `score` gets all rows and an index. In a tie, the widest row wins, and then the first one. A
    comma loses the last tie, because headers such as `Last, First` have one too.
    """
    headers = [
        ((points, len(row.cells), -index, reading.separator != ","), reading, index)
        for reading in readings
        for index, row in enumerate(reading.rows[:HEADER_ROWS_MAX])
        if (points := score(reading.rows, index))
    ]
    return max(headers, key=lambda header: header[0])[1:] if headers else None


def read_table_text(path: Path, bytes_max: int = FILE_BYTES_MAX) -> str:
    """The text of a table."""
    return read_text(path, bytes_max, partial(_guess_windows_1252, path.name))


def _guess_windows_1252(file: str, content: bytes) -> str | None:
    """The text of plain CSV from Excel in Western Europe; None if it seems to be from elsewhere.

    The warning has a word that shows a wrong guess: the file does not say its encoding.
    """
    text = content.decode("cp1252", "replace")
    words = [word[0] for word in islice(_ACCENTED_WORD.finditer(text), GUESSED_WORDS_MAX)]
    if "\ufffd" in text or _DOS_LETTER.search(text) or not all(map(_is_western_word, words)):
        return None
    example = f', with words such as "{words[0]}"' if words else ""
    advice = 'if that is wrong, save it as "CSV UTF-8"'
    _log.warning("%s is read as Windows-1252%s; %s", file, example, advice)
    return text


def _is_western_word(word: str) -> bool:
    """Whether this is a word of Western Europe. Encodings of others give `MŸller` or `Pawe³`."""
    accented = {letter for letter in word.lower() if not letter.isascii()}
    is_cased = word.istitle() or word.isupper() or word.islower()
    has_others = len(word) == 1 or any(map(str.isascii, word))
    return is_cased and has_others and "".join(accented).isalpha() and not accented & _ICELANDIC


def _parse_rows(text: str, separator: str, rows_max: int, characters_max: int) -> Reading:
    records: list[list[str]] = []
    broken = ""
    usual_limit = csv.field_size_limit(characters_max)  # Python's limit is less than a long essay.
    try:
        reader = csv.reader(lines_in(text), delimiter=separator, strict=True)
        for cells in islice(reader, ROW_NUMBER_MAX + 1):
            records.append(cells)  # noqa: PERF402 (the rows before an error are needed)
    except csv.Error as error:
        why = 'a quotation mark (") is missing, or one too many'
        if "limit" in str(error):
            why = f"a cell has more than {characters_max} characters; check the quotation marks"
        broken = f"row {len(records) + 1}: {why}"
    finally:
        csv.field_size_limit(usual_limit)
    rows = list(islice(filled_rows(records), rows_max + 1))
    if len(rows) > rows_max or len(records) > ROW_NUMBER_MAX:
        broken = f"row {len(records)}: the limit is {rows_max} rows; check the quotation marks"
    return Reading(separator, rows, broken)


def filled_rows(records: Iterable[Sequence[str]]) -> Iterator[Row]:
    """The rows that are not empty, with their numbers and each cell `from_text`."""
    for number, cells in enumerate(records, 1):
        if any(map(_FILLED_LINE.search, cells)):
            yield Row(number, [from_text(cell) for cell in cells])


def fit_row(file: str, row: Row, width: int) -> Row:
    """The row with one cell for each column."""
    if any(map(str.strip, row.cells[width:])):
        raise LocalError(
            f"{file}, row {row.number} has {len(row.cells)} cells, and the header has {width}:"
            " put quotation marks around a text that has the separator in it"
        )
    return Row(row.number, [*row.cells, *[""] * width][:width])


def table_bytes(separator: str, rows: Iterable[Sequence[str]]) -> bytes:
    """A table for spreadsheets, with each cell `as_text`.

    Excel finds accents only with a byte-order mark, and tabs only in UTF-16.
    """
    text = io.StringIO(newline="")
    csv.writer(text, delimiter=separator).writerows(map(as_text, row) for row in rows)
    return text.getvalue().encode("utf-16" if separator == "\t" else "utf-8-sig")
