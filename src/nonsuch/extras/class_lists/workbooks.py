"""One sheet of a workbook (.xlsx), as rows of text.

Import this module only for a workbook, because openpyxl is slow to load.
"""

from __future__ import annotations

import re
import warnings
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from itertools import islice
from pathlib import Path
from typing import NamedTuple, cast

from openpyxl.cell.read_only import ReadOnlyCell
from openpyxl.reader.excel import ExcelReader
from openpyxl.styles.stylesheet import apply_stylesheet
from openpyxl.utils.escape import unescape
from openpyxl.worksheet._read_only import ReadOnlyWorksheet

from nonsuch.errors import LocalError
from nonsuch.extras.class_lists import csv_files
from nonsuch.extras.class_lists.csv_files import HEADER_ROWS_MAX, Row
from nonsuch.extras.class_lists.workbook_parts import UNPACKED_BYTES_MAX, WorkbookArchive
from nonsuch.support.text.encodings import read_bytes

SHEETS_MAX = 100
"""The table is in one of the first sheets."""

_ZEROS = re.compile(r"0{2,30}")
"""The number format that shows 1234 as `0001234`."""

type _Cells = Sequence[ReadOnlyCell]


class Sheet(NamedTuple):
    """The rows that are not empty, and what the user should know about them."""

    rows: Sequence[Row]
    remarks: Sequence[str]


def read_sheet(path: Path, is_wanted: Callable[[Sequence[Row]], bool], rows_max: int) -> Sheet:
    """The first visible sheet whose first rows are wanted; else the first one that is not empty.

    Raises `LocalError`.
    """
    content = read_bytes(path, csv_files.FILE_BYTES_MAX)
    try:
        with warnings.catch_warnings(action="ignore"):  # They are about styles and extensions.
            return _read_sheet(path.name, WorkbookArchive(path.name, content), is_wanted, rows_max)
    except LocalError:
        raise
    except Exception as error:  # For a damaged file, openpyxl raises errors of all types.
        raise LocalError(
            f"{path.name} is damaged, has a password, or is not a workbook: open it in a"
            ' spreadsheet program, and save it as "CSV UTF-8"'
        ) from error


def _read_sheet(
    file: str, parts: WorkbookArchive, is_wanted: Callable[[Sequence[Row]], bool], rows_max: int
) -> Sheet:
    sheets = _visible_sheets(parts, results=True)
    tops = {name: _first_rows(_read_cells(file, sheets[name]), HEADER_ROWS_MAX) for name in sheets}
    filled = [name for name, rows in tops.items() if rows]
    if not filled:
        return Sheet((), ())
    name = next((title for title in filled if is_wanted(tops[title])), filled[0])
    cells = list(_read_cells(file, sheets[name]))
    rows = _pad_to_rectangle(file, _first_rows(cells, rows_max + 1), rows_max)
    remarks = []
    if others := ", ".join(f'"{title}"' for title in filled if title != name):
        remarks.append(
            f'the sheet "{name}" is read, and not {others}; to read another sheet, hide the rest'
        )
    if cell := _unsaved_formula(file, parts, name, cells):
        remarks.append(
            f"formulas such as that in {cell} have no saved result, and count as empty; open the"
            " workbook in a spreadsheet program, and save it"
        )
    return Sheet(rows, remarks)


def _visible_sheets(parts: WorkbookArchive, *, results: bool) -> dict[str, ReadOnlyWorksheet]:
    """The visible sheets by name. With `results`, a formula gives the value that was saved."""
    # `load_workbook` would also read all charts, names and hidden sheets.
    reader = ExcelReader(parts.stream, read_only=True, data_only=results, keep_links=False)
    reader.archive = parts
    reader.read_manifest()
    reader.read_strings()
    reader.read_workbook()
    apply_stylesheet(parts, reader.wb)
    present = set(reader.valid_files)
    titles = {
        link.target: sheet.name
        for sheet, link in reader.parser.find_sheets()
        if sheet.state == "visible" and "chartsheet" not in link.Type and link.target in present
    }
    return {
        title: ReadOnlyWorksheet(reader.wb, title, part, reader.shared_strings)
        for part, title in islice(titles.items(), SHEETS_MAX)
    }


def _read_cells(file: str, sheet: ReadOnlyWorksheet) -> Iterator[_Cells]:
    sheet.reset_dimensions()  # Some programs state a wrong size, which would hide students.
    count = characters = 0
    for number, cells in enumerate(cast("Iterable[Sequence[object]]", sheet), 1):
        if (count := count + len(cells)) > csv_files.CELLS_MAX:
            raise csv_files.too_large_error(file, csv_files.CELLS_MAX, "cells")
        if number > csv_files.ROW_NUMBER_MAX:
            raise csv_files.too_large_error(file, csv_files.ROW_NUMBER_MAX, "rows")
        present = [cell for cell in cells if isinstance(cell, ReadOnlyCell)]
        # The file has a text only once, however many cells show it.
        characters += sum(len(cell.value) for cell in present if isinstance(cell.value, str))
        if characters > UNPACKED_BYTES_MAX:
            raise csv_files.too_large_error(file, UNPACKED_BYTES_MAX, "characters")
        yield present


def _first_rows(rows: Iterable[_Cells], count: int) -> list[Row]:
    """The first `count` rows that are not empty."""
    return list(islice(csv_files.filled_rows(map(_row_texts, rows)), count))


def _pad_to_rectangle(file: str, rows: Sequence[Row], rows_max: int) -> list[Row]:
    """The rows with equal widths, as a spreadsheet exports them: a note may have no header."""
    width = max(len(row.cells) for row in rows)
    if len(rows) > rows_max:
        raise csv_files.too_large_error(file, rows_max, "rows")
    if len(rows) * width > csv_files.CELLS_MAX:
        raise csv_files.too_large_error(file, csv_files.CELLS_MAX, "cells")
    return [csv_files.fit_row(file, row, width) for row in rows]


def _row_texts(cells: _Cells) -> list[str]:
    texts = {cell.column: text for cell in cells if (text := _cell_text(cell))}
    return [texts.get(column, "") for column in range(1, max(texts, default=0) + 1)]


def _cell_text(cell: ReadOnlyCell) -> str:
    match value := cell.value:
        case None:
            return ""
        case bool():
            return str(value).upper()
        case int() | float():
            # Spreadsheets keep 15 digits. A longer ID gets an exponent, and so counts as rounded.
            zeros = _ZEROS.fullmatch(cell.number_format or "")
            return f"{value:.15G}".zfill(len(zeros[0]) if zeros else 0)
        case datetime():
            return str(value).removesuffix(" 00:00:00")
        case _:
            return unescape(str(value)).replace("\r\n", "\n")


def _unsaved_formula(file: str, parts: WorkbookArchive, name: str, rows: Iterable[_Cells]) -> str:
    """The address of the first formula that was never computed, as when a script has written it."""
    # The type tells these cells from formulas whose result is an empty text.
    empty = {c.coordinate for row in rows for c in row if c.value is None and c.data_type == "n"}
    again = _read_cells(file, _visible_sheets(parts, results=False)[name]) if empty else ()
    formulas = (cell.coordinate for row in again for cell in row if cell.data_type == "f")
    return next((address for address in formulas if address in empty), "")
