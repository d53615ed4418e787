"""What `nonsuch study` prints besides results: checks, blocks, experiments, and papers' numbers."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping, Sequence

from nonsuch.study.block_history import History
from nonsuch.study.experiment import Experiment, Value
from nonsuch.study.paper import Comparison, Number, Paper, Part, compared, paper_rows
from nonsuch.study.parameter_values import chosen, value_text
from nonsuch.study.reports.report import (
    UNWRITTEN,
    Report,
    distance_text,
    notes_of,
    parameters_of,
    setting_text,
    titled,
)
from nonsuch.study.table import Entry, Result, estimate_text, theory_text
from nonsuch.study.verify import is_wrong
from nonsuch.text.encodings import escape_controls
from nonsuch.text.formatting import format_count
from nonsuch.text.program_name import option_of
from nonsuch.text.tables import Table, aligned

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
        cells = [result.experiment.name, _point(result), measure, estimate_text(entry.best)]
        mark = "wrong" if is_wrong(entry) else ""
        lines.append([*cells, theory_text(entry), distance_text(entry), mark])
    return aligned(lines)


def _point(result: Result) -> str:
    """The parameters that do not have their only usual value."""
    return ", ".join(
        setting_text(result.point, each) for each in chosen(result.experiment, result.point)
    )


def history_table(history: History) -> str:
    """The blocks of a run, in the order in which they were found."""
    lines = [["found, s", "height", "block", "parent", "finder", "chain", "secret for, s"]]
    for each in history.blocks:
        secret = "to the end" if each.sent is None else f"{each.sent - each.found:,.1f}"
        place = [f"{each.height:,}", each.block[:ID_DIGITS], each.parent[:ID_DIGITS]]
        fate = ["best" if each.best else "stale", secret if each.was_secret else ""]
        lines.append([f"{each.found:,.1f}", *place, each.finder, *fate])
    return aligned(lines)


def names_table(texts: Mapping[str, str]) -> str:
    """The names of all experiments or papers, each with its text."""
    return "\n".join(f"{name:13}{text}" for name, text in texts.items())


def description_of(experiment: Experiment) -> dict[str, object]:
    """An experiment for `--json`."""
    return {
        "name": experiment.name,
        "question": experiment.question,
        "precision": experiment.precision,
        "parameters": [each._asdict() for each in experiment.parameters],
        "measures": [each._asdict() for each in experiment.measures],
    }


def parameters_table(experiment: Experiment) -> str:
    """The parameters of an experiment, as the help shows options."""
    lines = [f"Parameters of {experiment.name}:"]
    for each in experiment.parameters:
        option = f"  {option_of(each.name)}"
        usual = ",".join(_plain(value) for value in each.usual)
        choice = f": {', '.join(each.choices)}" if each.choices else ""
        unit = f", in {each.unit}" if each.unit not in UNWRITTEN else ""
        text = f"{option.ljust(OPTION_WIDTH - 1)} {each.help}{choice}{unit}  [default: {usual}]"
        indent = " " * OPTION_WIDTH
        lines.append(
            textwrap.fill(text, HELP_WIDTH, subsequent_indent=indent, break_on_hyphens=False)
        )
    return escape_controls("\n".join(lines))


def _plain(value: Value) -> str:
    """A value as an option takes it in a list."""
    return value if isinstance(value, str) else f"{value:.6g}"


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
    return estimate_text(entry.best), theory_text(entry, decimals), distance_text(entry), runs


def _wrapped(text: str, indent: str = "") -> str:
    return textwrap.fill(
        text, HELP_WIDTH, subsequent_indent=indent, break_on_hyphens=False, break_long_words=False
    )
