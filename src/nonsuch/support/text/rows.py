"""Results as tables for people: in a terminal, in a notebook, and in pandas.

IPython and Jupyter find the methods `_repr_…_` by their names, so neither is imported.
"""

from __future__ import annotations

import copy
import unicodedata
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from html import escape
from importlib import import_module
from itertools import accumulate
from typing import NamedTuple, Protocol, Self, SupportsIndex, overload

from nonsuch.errors import LocalError
from nonsuch.support.text.encodings import escape_controls, printable
from nonsuch.support.text.formatting import plural

ROWS_SHOWN_MAX = 60
"""A notebook shows only both ends of a longer table. pandas has the same limit."""

END_ROWS = 10
CELL_CHARACTERS_MAX = 200
GAP = "…"

_NO_MATH = "tex2jax_ignore mathjax_ignore"
"""Without these classes, MathJax 2 and 3 set the text between two dollar signs as a formula."""

type Slice = slice[SupportsIndex | None]


class Table(NamedTuple):
    """A table for people: its title and settings, its cells, and notes below them.

    The first line has the titles of the columns.
    """

    head: Sequence[str]
    lines: Sequence[Sequence[str]]
    notes: Sequence[str] = ()


class Printer(Protocol):
    """What IPython gives to `_repr_pretty_`."""

    def text(self, text: str, /) -> None:
        """Print a text."""


class Rows[T](list[dict[str, T]]):
    """A list of dicts that a notebook shows as a table. A slice of it is such a list too."""

    def dataframe(self) -> object:
        """The rows as a `pandas.DataFrame`. Raises `LocalError` if pandas is not installed."""
        try:
            pandas = import_module("pandas")
        except ImportError:
            raise LocalError(
                "dataframe() needs the package pandas: run `pip install pandas` in your environment"
                " or notebook, or `python3 dev.py setup` for the .venv of a checkout"
            ) from None
        return pandas.DataFrame(list(self))

    @overload
    def __getitem__(self, index: SupportsIndex, /) -> dict[str, T]: ...
    @overload
    def __getitem__(self, index: Slice, /) -> Self: ...
    def __getitem__(self, index: SupportsIndex | Slice, /) -> dict[str, T] | Self:
        if not isinstance(index, slice):
            return super().__getitem__(index)
        part = copy.copy(self)
        part[:] = super().__getitem__(index)
        return part

    def _repr_html_(self) -> str | None:
        table = self._abridged_table()
        return table and table_html(table)

    def _repr_pretty_(self, printer: Printer, _is_cycle: bool) -> None:
        table = self._abridged_table()
        printer.text(repr(self) if table is None else table_text(table).lstrip("\n"))

    def _abridged_table(self) -> Table | None:
        """The table with a bounded number of rows; None if the list is no table."""
        if not any(self) or not all(isinstance(row, dict) for row in self):
            return None
        count = len(self)
        if count <= ROWS_SHOWN_MAX:
            return self._table_of_rows(range(count))
        ends = [*range(END_ROWS), *range(count - END_ROWS, count)]
        head, (titles, *lines), notes = self._table_of_rows(ends)
        lines.insert(END_ROWS, [GAP] * len(titles))
        note = f"{len(ends)} of {plural(count, 'row')}; a slice such as [10:70] shows others"
        return Table(head, [titles, *lines], [note, *notes])

    def _table_of_rows(self, numbers: Sequence[int]) -> Table:
        """A line for the rows with these numbers, and a column for each of their keys."""
        rows = [self[number] for number in numbers]
        keys = columns_of(rows)
        lines = [[_format_cell(row.get(key)) for key in keys] for row in rows]
        return Table((), [[_format_cell(key) for key in keys], *lines])


def columns_of(rows: Iterable[Mapping[str, object]]) -> list[str]:
    """The keys of all rows, each of them once."""
    return list(dict.fromkeys(key for row in rows for key in row))


def _format_cell(value: object) -> str:
    if value is None:
        return ""
    text = f"{value:.10g}" if isinstance(value, float) else str(value)
    return text if len(text) <= CELL_CHARACTERS_MAX else text[: CELL_CHARACTERS_MAX - 1] + GAP


def has_words(column: Sequence[str]) -> bool:
    """Whether a column has words below its title, and not only numbers."""
    return any(cell[:1].isalpha() for cell in column[1:])


def table_text(table: Table) -> str:
    """A table for a terminal."""
    return escape_controls("\n".join([*table.head, "", align_columns(table.lines), *table.notes]))


def align_columns(lines: Sequence[Sequence[str]], left: Collection[str] = ()) -> str:
    """The lines as a table, with each column as wide as it must be. A cell may have any text.

    Words begin at the left, and numbers end at the right. `left` has the titles of columns that
    begin at the left in any case, such as names that may look like numbers.
    """
    columns = (
        _pad_column(cells, is_left=cells[0] in left or has_words(cells))
        for cells in zip(*lines, strict=True)
    )
    return "\n".join("  ".join(line).rstrip() for line in zip(*columns, strict=True))


def _pad_column(cells: Sequence[str], *, is_left: bool) -> Iterator[str]:
    # `escape_controls` keeps tabs and line feeds, which would move the other cells.
    cells = [printable(escape_controls(cell)) for cell in cells]
    width = max(map(width_of, cells))
    for cell in cells:
        blanks = " " * (width - width_of(cell))
        yield cell + blanks if is_left else blanks + cell


def width_of(text: str) -> int:
    """The width in a terminal: 2 for a Chinese character or an emoji, 0 for an accent (UAX #11)."""
    if text.isascii():
        return len(text)
    spacing = (char for char in text if unicodedata.category(char) not in ("Mn", "Me"))
    return sum(2 if unicodedata.east_asian_width(char) in ("W", "F") else 1 for char in spacing)


def shorten_to_width(text: str, width: int) -> str:
    """The text, or its beginning and an ellipsis if it is wider than `width` in a terminal."""
    if width_of(text) <= width:
        return text
    widths = accumulate(map(width_of, text))
    return text[: sum(so_far < width for so_far in widths)] + GAP


def table_html(table: Table) -> str:
    """A table for a notebook. It has no colours of its own, so it fits each theme."""
    return "\n".join([f'<div class="{_NO_MATH}">', *_html_lines(table), "</div>"])


def _html_lines(table: Table) -> Iterator[str]:
    sides = ["left" if has_words(cells) else "right" for cells in zip(*table.lines, strict=True)]

    def row(tag: str, line: Sequence[str]) -> str:
        cells = (
            f'<{tag} style="text-align:{side}">{escape_markup(cell)}</{tag}>'
            for side, cell in zip(sides, line, strict=True)
        )
        return f"<tr>{''.join(cells)}</tr>"

    for number, text in enumerate(map(escape_markup, table.head)):
        yield f"<div>{text}</div>" if number else f"<div><b>{text}</b></div>"
    yield '<table class="dataframe" style="margin:0.5em 0;white-space:nowrap">'
    yield f"<thead>{row('th', table.lines[0])}</thead><tbody>"
    yield from (row("td", line) for line in table.lines[1:])
    yield "</tbody></table>"
    yield from (f"<div><small>{escape_markup(text)}</small></div>" for text in table.notes)


def escape_markup(text: str) -> str:
    """A text in HTML or XML. In XML, most control characters are invalid even as entities."""
    return escape(escape_controls(text))
