"""The list that `run` returns: the rows of a study, which also show as its table and plot.

People sort, filter and change a list. So nothing is drawn in advance: each row is looked up by its
contents when it is shown, and a row that the study has not made gets no interval and no plot.
"""

from __future__ import annotations

import contextlib
import copy
import os
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Self

from nonsuch.errors import LocalError
from nonsuch.study.code_hash import code_hash
from nonsuch.study.experiment import Experiment, Point, Run, Theory
from nonsuch.study.parameter_values import check_name, varying
from nonsuch.study.plots import graph
from nonsuch.study.plots.file import svg_text
from nonsuch.study.reports.report import TABLE_SUFFIXES, StudyReport, results_table
from nonsuch.study.table import Cell, Entry, Result, entries_of, origins_of, row_of
from nonsuch.support.text.drawing import (
    SUFFIXES,
    Drawing,
    validate_output_path,
    validate_picture_path,
)
from nonsuch.support.text.rows import Rows, Table, table_html


class _Known(dict[str, Entry]):
    """The entries of studies, by the `repr` of their rows. It pickles without the user's code."""

    def __reduce__(self) -> tuple[object, ...]:
        studies: dict[int, dict[str, Entry]] = {}
        for key, entry in self.items():
            studies.setdefault(id(entry.result.experiment), {})[key] = entry
        entries: dict[str, Entry] = {}
        for study in studies.values():
            experiment = _picklable_experiment(list(study.values()))
            for key, entry in study.items():
                entries[key] = entry._replace(result=entry.result._replace(experiment=experiment))
        return _Known, (entries,)


class Results(Rows[Cell]):
    """What `run` returns: a list with a dict for each point and measure.

    A notebook shows it as the table that `nonsuch study` prints, and as its plot. That goes on
    after you sort it, slice it, remove rows, or add another study of the same experiment with `+`.
    `dataframe()` gives the rows to pandas.
    """

    _known = _Known()

    @classmethod
    def of(cls, results: Sequence[Result]) -> Self:
        """The rows of played points."""
        entries = list(entries_of(results))
        rows = cls(map(row_of, entries))
        rows._known = _Known(zip(map(repr, rows), entries, strict=True))
        return rows

    def plot(self, measure: str | None = None) -> Drawing:
        """The plot of one measure, or of all. A notebook shows it, and it has `save(path)`."""
        entries = self._measurements_of_rows()
        if measure is not None:
            names = dict.fromkeys(entry.measure.name for entry in entries)
            check_name(str(measure), names, f"the rows have no measure {measure!r:.60}")
        return Drawing(svg_text([row for row in entries if measure in (None, row.measure.name)]))

    def save(self, path: str | os.PathLike[str]) -> Path:
        """Write the table as .csv, .json or .tex, or the plot as .svg, .pdf or .png.

        Returns the path. PDF and PNG need matplotlib.
        """
        path = Path(path).expanduser()
        validate_output_path(path, "the path", (*TABLE_SUFFIXES, *SUFFIXES))
        if path.suffix.lower() in SUFFIXES:
            validate_picture_path(path, "the path")  # The line of theory may take long.
            return self.plot().save(path)
        if path.suffix.lower() != ".tex":
            return StudyReport(self, []).save(path, [])
        entries = self._measurements_of_rows()
        return StudyReport(self, [results_table(entries)]).save(path, origins_of(entries))

    def __add__(self, other: Iterable[dict[str, Cell]]) -> Self:  # type: ignore[override]
        return copy.copy(self).__iadd__(other)

    def __iadd__(self, other: Iterable[dict[str, Cell]]) -> Self:  # type: ignore[override]
        self.extend(other)
        return self

    def extend(self, other: Iterable[dict[str, Cell]]) -> None:
        """Append rows. Those of another study keep their intervals and theory."""
        if isinstance(other, Results):
            self._known = _Known(self._known | other._known)
        super().extend(other)

    def _measurements_of_rows(self) -> list[Entry]:
        """The entry of each row. Raises `LocalError` if the rows are not those of an experiment."""
        if not self:
            raise LocalError("there are no rows: the list is empty")
        entries = [self._known.get(repr(row)) for row in self]
        if None in entries:
            raise LocalError(
                f"row {entries.index(None)} was changed or added after the study: make plots and"
                " LaTeX before that, or change a copy such as dataframe()"
            )
        present = [entry for entry in entries if entry is not None]
        kinds = {(entry.result.experiment.name, *entry.result.point) for entry in present}
        if len(kinds) > 1:
            names = " and ".join(sorted({name for name, *_ in kinds}))
            raise LocalError(f"the rows are of different experiments ({names}): use one at a time")
        return present

    def _table_of_rows(self, numbers: Sequence[int]) -> Table:
        try:
            entries = self._measurements_of_rows()
        except LocalError:
            return super()._table_of_rows(numbers)
        head, (titles, *lines), notes = results_table(entries)
        shown = [lines[number] for number in numbers]
        return Table(head, [titles, *shown], [*notes, *origins_of(entries)])

    def _repr_html_(self) -> str | None:
        table, plot = self._abridged_table(), ""
        if table is None:
            return None
        try:
            if varying([entry.result.point for entry in self._measurements_of_rows()]):
                plot = self.plot()._repr_html_()
        except LocalError as error:
            table = table._replace(notes=[*table.notes, f"no plot: {error}"])
        return table_html(table) + plot


def _picklable_experiment(entries: Sequence[Entry]) -> Experiment:
    """An experiment that every process can load. That of a cell or a script exists only here."""
    result = entries[0].result
    is_portable = result.code == code_hash() or isinstance(result.experiment, _Recorded)
    return result.experiment if is_portable else _Recorded(entries)


class _Recorded(Experiment):
    """What a table and a plot ask of an experiment, with its answers for these entries."""

    def __init__(self, entries: Sequence[Entry]) -> None:
        real, points = entries[0].result.experiment, [entry.result.point for entry in entries]
        self.name, self.question = real.name, real.question
        self.parameters, self.measures = real.parameters, real.measures
        self.equal_if_honest = real.equal_if_honest
        self._remarks = {point.told: real.remark_on(point) for point in points}
        self._theories: dict[str, dict[str, Theory]] = {}
        for entry in entries:
            self._add_theory(entry.result.point, entry.measure.name, entry.theory)
        with contextlib.suppress(LocalError):  # There is no plot, and so no line of theory.
            across = graph.across_of(real, points)
            for measure in real.measures:
                measured = [entry for entry in entries if entry.measure == measure]
                for series in graph.series_of(measured, across):
                    point = series.entries[0].result.point
                    for value, theory in graph.theory_along(series, across):
                        self._add_theory(Point({**point, across.name: value}), measure.name, theory)

    def _add_theory(self, point: Point, measure: str, theory: Theory | None) -> None:
        if theory is not None:
            self._theories.setdefault(point.told, {})[measure] = theory

    def run(self, point: Point, seed: int) -> Run:
        raise LocalError(f"the code of {self.name} is not in this process")

    def theory(self, point: Point) -> Mapping[str, Theory]:
        return self._theories.get(point.told, {})

    def remark_on(self, point: Point) -> str:
        return self._remarks[point.told]
