"""Where the table of students is in a file: its separator, its header, and its last row."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from functools import partial
from itertools import takewhile, zip_longest
from pathlib import Path
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.extras.class_lists import csv_files
from nonsuch.extras.class_lists.cells import (
    cleaned,
    digits_in,
    is_name,
    is_whole_name,
    mail_in,
    mostly,
)
from nonsuch.extras.class_lists.csv_files import CsvTable, Reading, Row
from nonsuch.extras.class_lists.headers import NAMES, Kind, exact_kind, header_of

LINES_MAX = 20_000
"""Ten for each student of the largest class: a report of attendance has one for each visit."""

COLUMNS_MAX = 2**14
"""The width of a spreadsheet. A gradebook may have several columns for each assignment."""

NUMBER_DIGITS_MIN = 4
"""Shorter numbers are more often those of groups than of students."""

_NAME_SCORE = 10
"""A row that has the header of names wins against a title that has other known words."""

_CHOSEN_SCORE = 100


class LeftOut(NamedTuple):
    """A row that gives no student. `name` is what it has in place of one."""

    row: int
    why: str
    name: str = ""


class Layout(NamedTuple):
    """The table, and the rows around it. Without a header, the names of its columns are empty."""

    table: CsvTable
    left_out: Sequence[LeftOut] = ()
    remarks: Sequence[str] = ()


def layout_of(path: Path, chosen: Collection[str] = ()) -> Layout:
    """Find the table. `chosen` are headers that the lecturer has named. Raises `LocalError`."""
    titles = {csv_files.fold_name(title) for title in chosen if not title.isdigit()}
    score = partial(_header_score, titles - {""})
    if not csv_files.is_workbook(path):
        return _find_layout(path.name, csv_files.readings_of(path, lines_max=LINES_MAX), score)
    from nonsuch.extras.class_lists.workbooks import read_sheet

    def has_header(rows: Sequence[Row]) -> bool:
        return any(score(rows, index) > _NAME_SCORE for index in range(len(rows)))

    rows, remarks = read_sheet(path, has_header, LINES_MAX)
    layout = _find_layout(path.name, [Reading(csv_files.SEPARATORS[0], rows, "")], score)
    return layout._replace(remarks=remarks)


def _find_layout(
    file: str, readings: Sequence[Reading], score: Callable[[Sequence[Row], int], int]
) -> Layout:
    if not any(reading.rows or reading.broken for reading in readings):
        raise LocalError(f"{file} is empty: write one name on each line")
    if any(len(row.cells) > COLUMNS_MAX for reading in readings for row in reading.rows):
        raise csv_files.too_large_error(file, COLUMNS_MAX, "columns")
    located = csv_files.find_header(readings, score)
    if located is None:
        reading = _best_split_reading(readings)
        index = _guess_header_index(reading.rows)
        if index is None:
            return _headerless_layout(file, reading)
        located = reading, index
    reading, index = located
    header = reading.rows[index]
    above = [LeftOut(row.number, "above the header") for row in reading.rows[:index]]
    rows, below = _split_at_next_table(header, reading.rows[index + 1 :])
    return Layout(reading.table(file, header.cells, rows), above + below)


def _headerless_layout(file: str, reading: Reading) -> Layout:
    width = max((len(row.cells) for row in reading.rows), default=1)
    titles: list[Row] = []
    if any(len(_filled_cells(row)) > 1 for row in reading.rows):
        titles += takewhile(
            lambda row: len(_filled_cells(row)) == 1 and _is_caption(row), reading.rows
        )
    table = reading.table(file, [""] * width, reading.rows[len(titles) :])
    return Layout(table, [LeftOut(row.number, "a title") for row in titles])


def _header_score(chosen: Collection[str], rows: Sequence[Row], index: int) -> int:
    """How much the row at this index looks like a header.

    A word that a row beside it has too is a value, such as the role `Student`. A word above a
    number is no header of names: Zoom begins with a count of `Participants`.
    """
    cells = rows[index].cells
    if any(mail_in(cell.strip()) for cell in cells):
        return 0
    above, below = (rows[at].cells if 0 <= at < len(rows) else () for at in (index - 1, index + 1))
    kinds = [
        (kind, under.strip())
        for cell, over, under in zip_longest(cells, above, below, fillvalue="")
        if (kind := exact_kind(cell)) and (cell not in (over, under) or cells in (above, below))
    ]
    has_names = any(kind in NAMES and not under.isdigit() for kind, under in kinds)
    named = sum(csv_files.fold_name(cell) in chosen for cell in cells) if chosen else 0
    return len(kinds) + _NAME_SCORE * has_names + _CHOSEN_SCORE * named


def _best_split_reading(readings: Sequence[Reading]) -> Reading:
    """The reading that splits the most rows. A comma loses a tie, because names have commas too."""
    split = {read.separator: [row for row in read.rows if row.cells[1:]] for read in readings}
    best = max(readings, key=lambda read: (len(split[read.separator]), read.separator != ","))
    rows = split[best.separator]
    if rows and best.separator == "," and _are_last_comma_first([row.cells for row in rows]):
        return readings[0]
    return best if rows else readings[0]


def _are_last_comma_first(rows: Sequence[Sequence[str]]) -> bool:
    return all(
        len(cells) == 2 and cells[1].startswith(" ") and all(map(is_name, cells)) for cells in rows
    ) and mostly(lambda last: " " not in last, (cells[0] for cells in rows))


def _guess_header_index(rows: Sequence[Row]) -> int | None:
    """The index of a header in unknown words: it has text above numbers or mail addresses."""
    index = next((at for at, row in enumerate(rows) if len(_filled_cells(row)) > 1), None)
    if index is None:
        return None
    first, *below = ([cleaned(cell) for cell in row.cells] for row in rows[index:])
    if any(mail_in(text) or digits_in(text) >= NUMBER_DIGITS_MIN for text in first):
        return None
    for at, cell in enumerate(first):
        column = [cells[at] for cells in below if at < len(cells)]
        has_values = mostly(lambda text: mail_in(text) or digits_in(text), column)
        if (is_name(cell) and has_values) or header_of(cell).kind in NAMES:
            return index
    return None


def _filled_cells(row: Row) -> list[str]:
    return [cell for cell in row.cells if cell.strip()]


def _split_at_next_table(header: Row, rows: Sequence[Row]) -> tuple[list[Row], list[LeftOut]]:
    """The rows that belong to this header, and the others. Teams writes several tables."""
    own: list[Row] = []
    others: list[LeftOut] = []
    for index, row in enumerate(rows):
        cells = _filled_cells(row)
        is_again = cells == _filled_cells(header)
        if not is_again and not _is_header(row):
            own.append(row)
            continue
        if own and len(_filled_cells(own[-1])) == 1 < len(cells) and _is_caption(own[-1]):
            others.append(LeftOut(own.pop().number, "a title"))
        if not is_again:
            why = "part of another table, with other columns"
            return own, others + [LeftOut(rest.number, why) for rest in rows[index:]]
        others.append(LeftOut(row.number, "the header again"))
    return own, others


def _is_header(row: Row) -> bool:
    """Whether the row names a column of names, and one more. `Student` may also be a role."""
    headers = (cell for cell in row.cells if exact_kind(cell) not in (None, Kind.NUMBER))
    titles = [cell for cell in headers if is_name(cell) and csv_files.fold_name(cell) != "student"]
    return len(titles) > 1 and _header_score((), [row], 0) > _NAME_SCORE


def _is_caption(row: Row) -> bool:
    text = cleaned(_filled_cells(row)[0])
    return not (is_name(text) and is_whole_name(text)) or header_of(text).kind is Kind.OTHER
