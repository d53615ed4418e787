"""What `nonsuch study --paper` prints: published numbers beside measured ones, and what differs."""

from __future__ import annotations

import textwrap
from collections.abc import Sequence

from nonsuch.study.cli.tables import HELP_WIDTH
from nonsuch.study.paper import Comparison, Number, Paper, Part, compared, paper_rows
from nonsuch.study.reports.report import Report
from nonsuch.study.reports.tables import distance_text, notes_of, parameters_of, titled
from nonsuch.study.table import Result, cells_of
from nonsuch.study.values import value_text
from nonsuch.text.rows import Table
from nonsuch.text.words import format_count

DECIMALS = 5
"""Of a formula, if the paper has no number whose digits it could have."""


def paper_report(paper: Paper, results: Sequence[Result]) -> Report:
    """A table for each part of the paper, after its source and before the differences."""
    tables = [_table(paper, part, compared(paper, part, results)) for part in paper.parts]
    differences = [_wrapped(f"- {each}", "  ") for each in paper.differences]
    after = "\n".join(["What differs:", *differences])
    return Report(paper_rows(paper, results), tables, [_wrapped(paper.source)], [after])


def _table(paper: Paper, part: Part, comparisons: Sequence[Comparison]) -> Table:
    """Columns that are empty in all rows are left out."""
    parameters, same = parameters_of(paper.experiment, [each.point for each in comparisons])
    titles = ["", *map(titled, parameters), "published", "formula", "measured", "theory", "z"]
    lines = [[*titles, "runs"]]
    for each in comparisons:
        values = [value_text(each.point[parameter.name]) for parameter in parameters]
        number = each.number
        lines.append([number.label, *values, _published(number), _formula(number), *_ours(each)])
    columns = [column for column in zip(*lines, strict=True) if any(column[1:])]
    notes = notes_of([each.entry for each in comparisons if each.entry is not None])
    head = [f"{part.place[:1].upper()}{part.place[1:]}: {part.title}", *same]
    return Table(head, list(zip(*columns, strict=True)), notes)


def _published(number: Number) -> str:
    if number.published and number.upper:
        return f"{number.published} to {number.upper}"
    return f"< {number.upper}" if number.upper else number.published


def _formula(number: Number) -> str:
    """With the digits of the published number, so that a reader sees whether both are equal."""
    decimals = len(number.published.partition(".")[2]) if number.published else DECIMALS
    return "" if number.formula is None else f"{number.formula:.{decimals}f}"


def _ours(comparison: Comparison) -> tuple[str, ...]:
    """The measured value, that of theory, their distance, and the runs."""
    number, entry = comparison
    if entry is None:
        return "", f"{number.exact:g}", "", ""
    decimals = len(number.published.partition(".")[2])
    runs = format_count(len(entry.result.runs))
    return *cells_of(entry, decimals), distance_text(entry), runs


def _wrapped(text: str, indent: str = "") -> str:
    return textwrap.fill(
        text, HELP_WIDTH, subsequent_indent=indent, break_on_hyphens=False, break_long_words=False
    )
