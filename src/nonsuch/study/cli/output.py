"""What `nonsuch study` gives when a study is done: a printed table, its file, and a plot."""

from __future__ import annotations

import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import NamedTuple

from nonsuch.cli.terminal import errors, output, print_result
from nonsuch.study.cli.arguments import StudyPlan
from nonsuch.study.plots.file import svg_text
from nonsuch.study.plots.graph import across_of, check_lines
from nonsuch.study.reports.report import TABLE_SUFFIXES, StudyReport
from nonsuch.study.table import Result, entries_of
from nonsuch.support.text.drawing import Drawing, validate_output_path, validate_picture_path
from nonsuch.support.text.rows import table_text

PATIENCE_SECONDS = 1.0
"""If a plot takes longer, a message says why."""

Reporter = Callable[[Sequence[Result]], StudyReport]


class Outputs(NamedTuple):
    """Where the results go."""

    out: Path | None
    plot: Path | None
    json: bool

    def check(self, plan: StudyPlan) -> None:
        """Raise `LocalError` for a file that could not be written after hours of work."""
        if self.out is not None:
            validate_output_path(self.out, "--out", TABLE_SUFFIXES)
        if self.plot is not None:
            validate_picture_path(self.plot, "--plot")
            points = [job.point for job in plan.jobs]
            check_lines(points, across_of(plan.jobs[0].experiment, points))

    def write(self, plan: StudyPlan, report_of: Reporter, results: Sequence[Result]) -> None:
        """Print the table and write its file. The plot is last, since it may take long."""
        report, origin = report_of(results), results[0].origin
        table = self.out and report.save(self.out, [origin], [plan.command])
        parts = [*report.before, *map(table_text, report.tables), *report.after, origin]
        print_result(report.rows, lambda: output.print("\n\n".join(parts)), json=self.json)
        self._print_saved_path("table", table)
        if self.plot is not None:
            self._print_saved_path("plot", _draw_plot(results, self.plot).save(self.plot))

    def _print_saved_path(self, label: str, path: Path | None) -> None:
        if path is not None and not self.json:
            output.print(f"{label:8} {path}")


def _draw_plot(results: Sequence[Result], path: Path) -> Drawing:
    message = f"nonsuch: computing the line of theory for {path}"
    waiting = threading.Timer(PATIENCE_SECONDS, errors.print, [message], {"dim": True})
    waiting.start()
    try:
        return Drawing(svg_text(list(entries_of(results))))
    finally:
        waiting.cancel()
