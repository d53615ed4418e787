"""The results of a study as a table: for people, as CSV and JSON, and as LaTeX for a paper."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from msgspec.json import encode

from nonsuch.study import table
from nonsuch.study.experiment import Experiment, Measure, Parameter, Point
from nonsuch.study.parameter_values import value_text, varying
from nonsuch.study.reports.latex import tex_text
from nonsuch.study.table import Cell, Entry, Result
from nonsuch.support.text.drawing import write_file
from nonsuch.support.text.encodings import escape_controls
from nonsuch.support.text.formatting import format_count
from nonsuch.support.text.rows import Table
from nonsuch.support.text.spreadsheet_cells import as_text

TABLE_SUFFIXES = (".csv", ".json", ".tex")

UNWRITTEN = ("", "share", "blocks")
"""Units that tables leave out, since the names of parameters and measures imply them."""


class StudyReport(NamedTuple):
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
                text = table.csv_text([_escape_csv_formulas(row) for row in self.rows])
        return write_file(path, text.encode())


def study_report(results: Sequence[Result]) -> StudyReport:
    """The report of an experiment."""
    entries = list(table.entries_of(results))
    return StudyReport([table.row_of(entry) for entry in entries], [results_table(entries)])


def _escape_csv_formulas(row: Mapping[str, Cell]) -> dict[str, Cell]:
    """A row whose words are no formulas. A negative number stays a number."""
    return {
        as_text(name): as_text(cell) if isinstance(cell, str) else cell
        for name, cell in row.items()
    }


def results_table(entries: Sequence[Entry]) -> Table:
    """The table of a study. A parameter with the same value everywhere is above it."""
    experiment = entries[0].result.experiment
    columns, same = parameters_of(experiment, [entry.result.point for entry in entries])
    has_luck = any(entry.corrected for entry in entries)
    titles = [titled(column) for column in columns]
    titles += ["measure", "measured", *(["for average luck"] if has_luck else []), "theory", "z"]
    lines = [[*titles, "runs"]]
    for entry in entries:
        cells = [value_text(entry.result.point[column.name]) for column in columns]
        cells += [titled(entry.measure), table.estimate_text(entry.value)]
        cells += [table.estimate_text(entry.corrected)] if has_luck else []
        cells += [table.theory_text(entry), distance_text(entry)]
        lines.append([*cells, format_count(len(entry.result.runs))])
    head = [f"{experiment.name}: {experiment.question}", *same]
    return Table(head, lines, notes_of(entries))


def parameters_of(
    experiment: Experiment, points: Sequence[Point]
) -> tuple[list[Parameter], list[str]]:
    """The parameters that need a column, and a line with the values of the others, if any."""
    several = varying(points)
    used = [param for param in experiment.parameters if param.name in points[0]]
    same = [setting_text(points[0], param) for param in used if param.name not in several]
    columns = [param for param in used if param.name in several]
    return columns, [" · ".join(same)] if same else []


def notes_of(entries: Sequence[Entry]) -> list[str]:
    """Why theory has nothing to say of some rows, and the remarks of the experiment."""
    theories = [entry.theory for entry in entries if entry.theory is not None]
    reasons = [table.note_of(theory) for theory in theories if not theory.holds]
    return [*dict.fromkeys(reasons), *table.remarks_of(entries)]


def setting_text(point: Point, parameter: Parameter) -> str:
    """A parameter with its value, as `delay 60 s`."""
    unit = "" if parameter.unit in UNWRITTEN else f" {parameter.unit}"
    return f"{parameter.name} {value_text(point[parameter.name])}{unit}"


def titled(column: Parameter | Measure) -> str:
    """A name with its unit, as `delay, s`."""
    return column.name if column.unit in UNWRITTEN else f"{column.name}, {column.unit}"


def distance_text(entry: Entry) -> str:
    """How many standard deviations an entry is from theory."""
    return "" if entry.z is None else f"{entry.z:z.1f}"
