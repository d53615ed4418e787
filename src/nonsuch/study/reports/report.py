"""The tables of a study as files: CSV and JSON for programs, LaTeX for a paper."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.json import encode

from nonsuch.study.reports.latex import tex_text
from nonsuch.study.reports.tables import results_table
from nonsuch.study.table import Cell, Result, csv_text, entries_of, row_of
from nonsuch.text.drawing import write_file
from nonsuch.text.encodings import escape_controls
from nonsuch.text.rows import Table
from nonsuch.text.tables import as_text

TABLE_SUFFIXES = (".csv", ".json", ".tex")


class Report(NamedTuple):
    """Results as rows for programs, and as tables for people with text before and after them."""

    rows: Sequence[Mapping[str, Cell]]
    tables: Sequence[Table]
    before: Sequence[str] = ()
    after: Sequence[str] = ()

    def save(self, path: Path, origins: Sequence[str], comments: Sequence[str] = ()) -> Path:
        """Write the file that the suffix names, and return it. Only LaTeX has the other texts."""
        match path.suffix.lower():
            case ".tex":
                text = tex_text(self.tables, origins, [*comments, *self.before, *self.after])
            case ".json":
                text = f"{escape_controls(encode(self.rows).decode())}\n"
            case _:
                text = csv_text([_for_spreadsheets(row) for row in self.rows])
        return write_file(path, text.encode())


def study_report(results: Sequence[Result]) -> Report:
    """The report of an experiment."""
    entries = list(entries_of(results))
    return Report([row_of(each) for each in entries], [results_table(entries)])


def _for_spreadsheets(row: Mapping[str, Cell]) -> dict[str, Cell]:
    """A row whose words are no formulas. A negative number stays a number."""
    return {
        as_text(name): as_text(cell) if isinstance(cell, str) else cell
        for name, cell in row.items()
    }
