"""What `nonsuch study` prints besides results: checks, blocks, experiments, and papers' numbers."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping, Sequence

from nonsuch.study.block_history import RunHistory
from nonsuch.study.experiment import Experiment, Value
from nonsuch.study.paper import Comparison, Exhibit, Number, Paper, comparisons_of, paper_rows
from nonsuch.study.parameter_values import chosen_parameters, value_text
from nonsuch.study.reports import report
from nonsuch.study.reports.report import StudyReport, distance_text, titled
from nonsuch.study.table import Entry, Result, estimate_text, theory_text
from nonsuch.study.verify import is_wrong
from nonsuch.support.text.encodings import escape_controls
from nonsuch.support.text.formatting import format_count
from nonsuch.support.text.program_name import option_of
from nonsuch.support.text.rows import Table, align_columns

HELP_WIDTH = 78
OPTION_WIDTH = 22

ID_DIGITS = 6
"""Digits of a block's ID, as on the dashboard."""

DECIMALS = 5
"""Of a formula, if the paper has no number whose digits it could have."""


def checks_table(entries: Sequence[Entry]) -> str:
    """The rows of `--verify`. A wrong one is marked."""
    lines = [["experiment", "point", "measure", "measured", "theory", "z", ""]]
    for entry in entries:
        result, measure = entry.result, titled(entry.measure)
        cells = [result.experiment.name, _format_point(result), measure, estimate_text(entry.best)]
        mark = "wrong" if is_wrong(entry) else ""
        lines.append([*cells, theory_text(entry), distance_text(entry), mark])
    return align_columns(lines)


def _format_point(result: Result) -> str:
    chosen = chosen_parameters(result.experiment, result.point)
    return ", ".join(report.setting_text(result.point, parameter) for parameter in chosen)


def history_table(history: RunHistory) -> str:
    """The blocks of a run, in the order in which they were found."""
    lines = [["found, s", "height", "block", "parent", "finder", "chain", "secret for, s"]]
    for block in history.blocks:
        secret = "to the end" if block.sent is None else f"{block.sent - block.found:,.1f}"
        position = [f"{block.height:,}", block.block[:ID_DIGITS], block.parent[:ID_DIGITS]]
        fate = ["best" if block.best else "stale", secret if block.was_secret else ""]
        lines.append([f"{block.found:,.1f}", *position, block.finder, *fate])
    return align_columns(lines)


def names_table(texts: Mapping[str, str]) -> str:
    """The names of all experiments or papers, each with its text."""
    return "\n".join(f"{name:13}{text}" for name, text in texts.items())


def description_of(experiment: Experiment) -> dict[str, object]:
    """An experiment for `--json`."""
    return {
        "name": experiment.name,
        "question": experiment.question,
        "precision": experiment.precision,
        "parameters": [parameter._asdict() for parameter in experiment.parameters],
        "measures": [measure._asdict() for measure in experiment.measures],
    }


def parameters_table(experiment: Experiment) -> str:
    """The parameters of an experiment, as the help shows options."""
    lines = [f"Parameters of {experiment.name}:"]
    for parameter in experiment.parameters:
        option = f"  {option_of(parameter.name)}".ljust(OPTION_WIDTH - 1)
        usual = ",".join(_format_option_value(value) for value in parameter.usual)
        choice = f": {', '.join(parameter.choices)}" if parameter.choices else ""
        unit = f", in {parameter.unit}" if parameter.unit not in report.UNWRITTEN else ""
        text = f"{option} {parameter.help}{choice}{unit}  [default: {usual}]"
        indent = " " * OPTION_WIDTH
        text = textwrap.fill(text, HELP_WIDTH, subsequent_indent=indent, break_on_hyphens=False)
        lines.append(text)
    return escape_controls("\n".join(lines))


def _format_option_value(value: Value) -> str:
    return value if isinstance(value, str) else f"{value:.6g}"


def paper_report(paper: Paper, results: Sequence[Result]) -> StudyReport:
    """A table for each part of the paper, after its source and before the differences."""
    tables = [_paper_part_table(paper, part, results) for part in paper.parts]
    differences = [_wrap_text(f"- {text}", "  ") for text in paper.differences]
    after = "\n".join(["What differs:", *differences])
    return StudyReport(paper_rows(paper, results), tables, [_wrap_text(paper.source)], [after])


def _paper_part_table(paper: Paper, part: Exhibit, results: Sequence[Result]) -> Table:
    """Columns that are empty in all rows are left out."""
    comparisons = comparisons_of(paper, part, results)
    parameters, same = report.parameters_of(paper.experiment, [row.point for row in comparisons])
    titles = ["", *map(titled, parameters), "published", "formula", "measured", "theory", "z"]
    lines = [[*titles, "runs"]]
    for row in comparisons:
        values = [value_text(row.point[parameter.name]) for parameter in parameters]
        cited = _format_published(row.number), _format_formula(row.number)
        lines.append([row.number.label, *values, *cited, *_measured_cells(row)])
    columns = [column for column in zip(*lines, strict=True) if any(column[1:])]
    notes = report.notes_of([row.entry for row in comparisons if row.entry is not None])
    head = [f"{part.location[:1].upper()}{part.location[1:]}: {part.title}", *same]
    return Table(head, list(zip(*columns, strict=True)), notes)


def _format_published(number: Number) -> str:
    if number.published and number.upper:
        return f"{number.published} to {number.upper}"
    return f"< {number.upper}" if number.upper else number.published


def _format_formula(number: Number) -> str:
    """With the digits of the published number, so that a reader sees whether both are equal."""
    decimals = len(number.published.partition(".")[2]) if number.published else DECIMALS
    return "" if number.formula is None else f"{number.formula:.{decimals}f}"


def _measured_cells(row: Comparison) -> tuple[str, ...]:
    """The measured value, that of theory, their distance, and the runs."""
    number, entry = row
    if entry is None:
        return "", f"{number.exact:g}", "", ""
    decimals = len(number.published.partition(".")[2])
    runs = format_count(len(entry.result.runs))
    return estimate_text(entry.best), theory_text(entry, decimals), distance_text(entry), runs


def _wrap_text(text: str, indent: str = "") -> str:
    return textwrap.fill(
        text, HELP_WIDTH, subsequent_indent=indent, break_on_hyphens=False, break_long_words=False
    )
