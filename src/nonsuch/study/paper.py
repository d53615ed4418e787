"""What a paper is here: published numbers, the points that play them, and what differs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from importlib import import_module
from typing import NamedTuple

from nonsuch.study.experiment import Experiment, Point, Value
from nonsuch.study.papers import PAPERS
from nonsuch.study.parameter_values import Given, check_name, points_of
from nonsuch.study.table import COLUMNS, Cell, Entry, Result, entries_of, origin_of, rounded, row_of

FORMULA_DIGITS = 8
"""Significant digits: one more than any of the papers prints."""


class Number(NamedTuple):
    """A published number, and the values of parameters at which the experiment measures it.

    `published` has the digits of the paper; it is empty if the paper only draws a line. `upper` is
    the end of a range, or a limit. `formula` is the result of the paper's formula, computed here.
    A number with `exact` is no result of runs: it is only compared with that value.
    """

    values: Mapping[str, Value]
    published: str = ""
    upper: str = ""
    formula: float | None = None
    label: str = ""
    exact: float | None = None


class Exhibit(NamedTuple):
    """A table or a figure. `location` says where the paper has it, and `title` what it shows."""

    location: str
    title: str
    numbers: Sequence[Number]


class Paper(NamedTuple):
    """A publication whose numbers are values of the first measure of `experiment`.

    `differences` say what is different here, and why. If `has_figure`, its points make a plot.
    """

    name: str
    source: str
    experiment: Experiment
    precision: float
    parts: Sequence[Exhibit]
    differences: Sequence[str]
    has_figure: bool = False

    def point(self, number: Number) -> Point:
        """The point that plays a number."""
        values = {name: Given(value, name) for name, value in number.values.items()}
        (point,) = points_of(self.experiment, values)
        return point

    def points(self) -> list[Point]:
        """All points that are played, each of them once."""
        numbers = (number for part in self.parts for number in part.numbers if number.exact is None)
        return list({_point_key(point): point for point in map(self.point, numbers)}.values())


class Comparison(NamedTuple):
    """A published number, and what was measured. A number that is not played has no `entry`."""

    number: Number
    entry: Entry | None

    @property
    def point(self) -> Point:
        """The values of the parameters."""
        return Point(self.number.values) if self.entry is None else self.entry.result.point


def find_paper(name: str) -> Paper:
    """The paper with this name."""
    check_name(name, PAPERS, f"there is no paper {name[:80]!r}")
    paper: object = import_module(f"nonsuch.study.papers.{name}").paper()
    assert isinstance(paper, Paper)
    return paper


def comparisons_of(paper: Paper, part: Exhibit, results: Sequence[Result]) -> list[Comparison]:
    """The numbers of a part, each with its result."""
    by_point = {_point_key(result.point): result for result in results}

    def entry(number: Number) -> Entry:
        return next(entries_of([by_point[_point_key(paper.point(number))]]))

    return [Comparison(row, entry(row) if row.exact is None else None) for row in part.numbers]


def paper_rows(paper: Paper, results: Sequence[Result]) -> list[dict[str, Cell]]:
    """The rows of the experiment's table, with the paper's columns first."""
    empty = dict.fromkeys((*results[0].point, *COLUMNS)) | origin_of(results[0])
    return [
        {
            "paper": paper.name,
            "place": part.location,
            "label": number.label,
            "published": float(number.published) if number.published else None,
            "published_upper": float(number.upper) if number.upper else None,
            "formula": None if number.formula is None else rounded(number.formula, FORMULA_DIGITS),
            **(row_of(entry) if entry else {**empty, **_exact_value_cells(part, number)}),
        }
        for part in paper.parts
        for number, entry in comparisons_of(paper, part, results)
    ]


def _exact_value_cells(part: Exhibit, number: Number) -> dict[str, Cell]:
    return {**number.values, "measure": part.title, "theory": number.exact}


def _point_key(point: Point) -> tuple[Value, ...]:
    return tuple(point.values())
