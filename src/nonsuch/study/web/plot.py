"""The plot of a study as rows for the page, while the study is still being played.

`nonsuch.study.plots.graph` decides about axes and lines, for files and for the page.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence

from nonsuch.study import table
from nonsuch.study.experiment import Measure, Run, Value
from nonsuch.study.parameter_values import chosen_parameters, varying
from nonsuch.study.plots import graph
from nonsuch.study.runs import PointJob
from nonsuch.study.table import Entry, Result
from nonsuch.study.web import rows

DIGITS = 4
"""Decimal places of a position on an axis: a tenth of a pixel."""

THEORY_SECONDS = 0.003
"""If a value of theory takes longer, a smooth line would stop the study for seconds."""


class StudyPlot:
    """Draws all results that are there.

    Raises `LocalError` if the plot would have too many lines.
    """

    def __init__(self, jobs: Sequence[PointJob], seed: int) -> None:
        self._jobs = jobs
        self._seed = seed
        self._experiment = jobs[0].experiment
        points = [job.point for job in jobs]
        self._across = graph.across_of(self._experiment, points)
        begun = time.perf_counter()
        self._theories = [table.theories_of(job.experiment, job.point) for job in jobs]
        self._is_slow = (time.perf_counter() - begun) / len(jobs) > THEORY_SECONDS
        self._lines: dict[str, dict[int, graph.Line]] = {}
        self._numbers = {tuple(point.values()): number for number, point in enumerate(points)}
        unusual = [param.name for param in chosen_parameters(self._experiment, points[0])]
        names = varying(points) or unusual or [self._across.name]
        self.names = [graph.name_of(point, names) for point in points]
        """What distinguishes each point from the others, or a single one from the usual point."""
        graph.check_lines(points, self._across)

    def panels(self, runs: Sequence[Sequence[Run]]) -> dict[str, rows.Panel]:
        """A plot for each measure that has a value. `runs` are those of each point until now."""
        drawn = {}
        for measure in self._experiment.measures:
            series = graph.series_of(self._point_estimates(measure, runs), self._across)
            if any(entry.best is not None for line in series for entry in line.entries):
                drawn[measure.name] = self._build_panel(measure, series)
        return drawn

    def _point_estimates(self, measure: Measure, runs: Sequence[Sequence[Run]]) -> list[Entry]:
        entries = []
        for job, theories, point_runs in zip(self._jobs, self._theories, runs, strict=True):
            result = Result(job.experiment, job.point, self._seed, point_runs)
            best = table.best_estimate(point_runs, measure)
            entries.append(Entry(result, measure, best, None, theories.get(measure.name), None))
        return entries

    def _build_panel(self, measure: Measure, series: Sequence[graph.Series]) -> rows.Panel:
        if measure.name not in self._lines:  # They do not depend on the results.
            self._lines[measure.name] = {line.number: self._theory_line(line) for line in series}
        theories = self._lines[measure.name]
        frame = graph.frame_of(self._across, series, theories)
        up = [(frame.y_scale.position(value), text) for value, text in graph.ticks_up(frame)]
        across = [(frame.part(value), text) for value, text in graph.ticks_across(frame)]
        curves = graph.curves_of(series, theories)
        lines = [line for curve in curves for line in _theory_curve_rows(frame, curve)]
        entries = [entry for line in series for entry in line.entries]
        measured = [(line.number, entry) for line in series for entry in line.entries if entry.best]
        return rows.Panel(
            graph.title_of(measure),
            graph.name_across(self._across),
            left=tuple(rows.Tick(_round_position(part), text) for part, text in up),
            bottom=tuple(rows.Tick(_round_position(part), text) for part, text in across),
            series=tuple(rows.Series(line.name, graph.MARKERS[line.number]) for line in series),
            lines=tuple(lines),
            marks=tuple(self._build_mark(frame, number, entry) for number, entry in measured),
            honest=tuple(_xy_in_frame(frame, x, x) for x in graph.honest_line(frame, entries)),
            notes=tuple(graph.notes_of(entries)),
        )

    def _theory_line(self, series: graph.Series) -> graph.Line:
        """What theory says along the axis, or at the points only if it takes long to compute."""
        if not self._is_slow:
            return list(graph.theory_along(series, self._across))
        pairs = [(entry.result.point[self._across.name], entry.theory) for entry in series.entries]
        return [(value, theory) for value, theory in pairs if theory is not None]

    def _build_mark(self, frame: graph.Frame, series: int, entry: Entry) -> rows.Mark:
        point, best, scale = entry.result.point, entry.best, frame.y_scale
        assert best is not None
        number = self._numbers[tuple(point.values())]
        is_off = best.value <= 0 and scale.is_log
        return rows.Mark(
            number,
            series,
            x=_round_position(frame.part(point[self._across.name])),
            y=None if is_off else _round_position(scale.position(best.value)),
            low=_round_position(scale.position(best.low)),
            high=_round_position(scale.position(best.high)),
            name=self.names[number],
            value=table.estimate_text(best),
            theory=table.theory_text(entry),
        )


def _theory_curve_rows(frame: graph.Frame, curve: graph.Curve) -> Iterator[rows.Line]:
    for part in curve.parts:
        points = tuple(_xy_in_frame(frame, x, y) for x, y in part)
        yield rows.Line(curve.series, points, curve.is_dashed, curve.name, curve.hue)


def _xy_in_frame(frame: graph.Frame, x: Value, y: float) -> tuple[float, float]:
    return _round_position(frame.part(x)), _round_position(frame.y_scale.position(y))


def _round_position(part: float) -> float:
    return round(part, DIGITS)
