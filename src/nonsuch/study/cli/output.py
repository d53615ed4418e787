"""What `nonsuch study` gives when a study is done: a printed table, its file, and a plot."""

from __future__ import annotations

import os
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from nonsuch import LocalError
from nonsuch.cli.terminal import errors, output, print_result
from nonsuch.errors import os_errors_told
from nonsuch.study.cli.arguments import Plan
from nonsuch.study.cli.latex import tex_text
from nonsuch.study.cli.tables import results_table
from nonsuch.study.plots.file import svg_text
from nonsuch.study.plots.graph import across_of, check_lines
from nonsuch.study.table import Cell, Result, csv_text, rows_of
from nonsuch.system.storing import write_result
from nonsuch.text.rows import Table, table_text
from nonsuch.text.tables import as_text

PATIENCE_SECONDS = 1.0
"""If a plot takes longer, a message says why."""


class Report(NamedTuple):
    """Results as rows for programs, and as tables for people with text before and after them."""

    rows: Sequence[Mapping[str, Cell]]
    tables: Sequence[Table]
    before: Sequence[str] = ()
    after: Sequence[str] = ()


def study_report(results: Sequence[Result]) -> Report:
    """The report of an experiment."""
    return Report(rows_of(results), [results_table(results)])


class Outputs(NamedTuple):
    """Where the results go."""

    out: Path | None
    plot: Path | None
    json: bool

    def check(self, plan: Plan) -> None:
        """Raise `LocalError` for a file that could not be written after hours of work."""
        _check_file(self.out, "--out", ".csv", ".tex")
        _check_file(self.plot, "--plot", ".svg")
        if self.plot is not None:
            points = [job.point for job in plan.jobs]
            check_lines(points, across_of(plan.jobs[0].experiment, points))

    def give(
        self, plan: Plan, report_of: Callable[[Sequence[Result]], Report], results: Sequence[Result]
    ) -> None:
        """Print the table and write its file. The plot is last, since it may take long."""
        report, origin, table = report_of(results), results[0].origin, None
        if self.out is not None and self.out.suffix.lower() == ".tex":
            comments = [plan.command, *report.before, *report.after]
            table = _write(self.out, tex_text(report.tables, origin, comments))
        elif self.out is not None:
            table = _write(self.out, csv_text([_for_spreadsheets(row) for row in report.rows]))
        parts = [*report.before, *map(table_text, report.tables), *report.after, origin]
        print_result(report.rows, lambda: output.print("\n\n".join(parts)), json=self.json)
        self._name("table", table)
        if self.plot is not None:
            self._name("plot", _write(self.plot, _drawn(results, self.plot)))

    def _name(self, label: str, path: Path | None) -> None:
        if path is not None and not self.json:
            output.print(f"{label:8} {path}")


def _for_spreadsheets(row: Mapping[str, Cell]) -> dict[str, Cell]:
    """A row whose words are no formulas. A negative number stays a number."""
    return {
        as_text(name): as_text(cell) if isinstance(cell, str) else cell
        for name, cell in row.items()
    }


def _drawn(results: Sequence[Result], path: Path) -> str:
    message = f"nonsuch: computing the line of theory for {path}"
    waiting = threading.Timer(PATIENCE_SECONDS, errors.print, [message], {"dim": True})
    waiting.start()
    try:
        return svg_text(results)
    finally:
        waiting.cancel()


def _check_file(path: Path | None, option: str, *suffixes: str) -> None:
    if path is None:
        return
    if path.suffix.lower() not in suffixes:
        raise LocalError(f"{option} must end with {' or '.join(suffixes)}, not '{path}'")
    if path.is_dir() or not os.access(path if path.exists() else path.parent, os.W_OK):
        raise LocalError(f"cannot write {path}: choose another file for {option}")


def _write(path: Path, text: str) -> Path:
    with os_errors_told(f"cannot write {path}"):
        return write_result(path, text.encode())
