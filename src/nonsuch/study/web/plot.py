"""The plot of a study as rows for the page, while the study is still being played.

`nonsuch.study.plots.graph` decides about axes and lines, for files and for the page.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence

from nonsuch.study.experiment import Measure, Run, Value
from nonsuch.study.parameter_values import chosen, varied
from nonsuch.study.plots import graph
from nonsuch.study.runs import Job
from nonsuch.study.table import (
    Entry,
    Result,
    best_estimate,
    estimate_text,
    theories_of,
    theory_text,
)
from nonsuch.study.web import rows

DIGITS = 4
"""Decimal places of a place on an axis: a tenth of a pixel."""

THEORY_SECONDS = 0.003
"""If a value of theory takes longer, a smooth line would stop the study for seconds."""


class StudyPlot:
    """Draws all results that are there.

    Raises `LocalError` if the plot would have too many lines.
    """

    def __init__(self, jobs: Sequence[Job], seed: int) -> None:
        self._jobs = jobs
        self._seed = seed
        self._experiment = jobs[0].experiment
        points = [job.point for job in jobs]
        self._across = graph.across_of(self._experiment, points)
        begun = time.perf_counter()
        self._theories = [theories_of(job.experiment, job.point) for job in jobs]
        self._is_slow = (time.perf_counter() - begun) / len(jobs) > THEORY_SECONDS
        self._lines: dict[str, dict[int, graph.Line]] = {}
        self._numbers = {tuple(point.values()): number for number, point in enumerate(points)}
        unusual = [each.name for each in chosen(self._experiment, points[0])]
        names = varied(points) or unusual or [self._across.name]
        self.names = [graph.name_of(point, names) for point in points]
        """What distinguishes each point from the others, or a single one from the usual point."""
        graph.check_lines(points, self._across)

    def panels(self, runs: Sequence[Sequence[Run]]) -> dict[str, rows.Panel]:
        """A plot for each measure that has a value. `runs` are those of each point until now."""
        drawn = {}
        for measure in self._experiment.measures:
            series = graph.series_of(self._entries(measure, runs), self._across)
            if any(entry.best is not None for each in series for entry in each.entries):
                drawn[measure.name] = self._panel(measure, series)
        return drawn

    def _entries(self, measure: Measure, runs: Sequence[Sequence[Run]]) -> list[Entry]:
        entries = []
        for job, theories, some in zip(self._jobs, self._theories, runs, strict=True):
            result = Result(job.experiment, job.point, self._seed, some)
            best = best_estimate(some, measure)
            entries.append(Entry(result, measure, best, None, theories.get(measure.name), None))
        return entries

    def _panel(self, measure: Measure, series: Sequence[graph.Series]) -> rows.Panel:
        if measure.name not in self._lines:  # They do not depend on the results.
            self._lines[measure.name] = {each.number: self._theory(each) for each in series}
        theories = self._lines[measure.name]
        frame = graph.frame_of(self._across, series, theories)
        up = [(frame.y_scale.place(value), text) for value, text in graph.ticks_up(frame)]
        across = [(frame.part(value), text) for value, text in graph.ticks_across(frame)]
        lines = [line for each in graph.curves_of(series, theories) for line in _lines(frame, each)]
        entries = [entry for each in series for entry in each.entries]
        known = [(each.number, entry) for each in series for entry in each.entries if entry.best]
        return rows.Panel(
            graph.title_of(measure),
            graph.name_across(self._across),
            left=tuple(rows.Tick(_place(part), text) for part, text in up),
            bottom=tuple(rows.Tick(_place(part), text) for part, text in across),
            series=tuple(rows.Series(each.name, graph.MARKERS[each.number]) for each in series),
            lines=tuple(lines),
            marks=tuple(self._mark(frame, number, entry) for number, entry in known),
            honest=tuple(_at(frame, each, each) for each in graph.honest_line(frame, entries)),
            notes=tuple(graph.notes_of(entries)),
        )

    def _theory(self, series: graph.Series) -> graph.Line:
        """What theory says along the axis, or at the points only if it takes long to compute."""
        if not self._is_slow:
            return list(graph.theory_along(series, self._across))
        pairs = [(each.result.point[self._across.name], each.theory) for each in series.entries]
        return [(value, theory) for value, theory in pairs if theory is not None]

    def _mark(self, frame: graph.Frame, series: int, entry: Entry) -> rows.Mark:
        point, best, scale = entry.result.point, entry.best, frame.y_scale
        assert best is not None
        number = self._numbers[tuple(point.values())]
        is_off = best.value <= 0 and scale.is_log
        return rows.Mark(
            number,
            series,
            x=_place(frame.part(point[self._across.name])),
            y=None if is_off else _place(scale.place(best.value)),
            low=_place(scale.place(best.low)),
            high=_place(scale.place(best.high)),
            name=self.names[number],
            value=estimate_text(best),
            theory=theory_text(entry),
        )


def _lines(frame: graph.Frame, curve: graph.Curve) -> Iterator[rows.Line]:
    for part in curve.parts:
        places = tuple(_at(frame, x, y) for x, y in part)
        yield rows.Line(curve.series, places, curve.is_dashed, curve.name, curve.hue)


def _at(frame: graph.Frame, x: Value, y: float) -> tuple[float, float]:
    return _place(frame.part(x)), _place(frame.y_scale.place(y))


def _place(part: float) -> float:
    return round(part, DIGITS)
