"""What `nonsuch study` prints: tables of results, the experiments, and their parameters."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping, Sequence

from nonsuch.study.experiment import Experiment, Measure, Parameter, Point, Value
from nonsuch.study.history import History
from nonsuch.study.table import Entry, Result, entries_of, estimate_text, note_of, theory_text
from nonsuch.study.values import chosen, value_text, varied
from nonsuch.study.verify import is_wrong
from nonsuch.text.encodings import escape_controls
from nonsuch.text.program import option_of
from nonsuch.text.rows import Table, aligned
from nonsuch.text.words import format_count

HELP_WIDTH = 78
OPTION_WIDTH = 22

UNWRITTEN = ("", "share", "blocks")
"""Units that tables leave out, since the names of parameters and measures tell them."""

ID_DIGITS = 6
"""Digits of a block's ID, as on the dashboard."""


def results_table(results: Sequence[Result]) -> Table:
    """The table of a study. A parameter with the same value everywhere is above it."""
    experiment, entries = results[0].experiment, list(entries_of(results))
    columns, same = parameters_of(experiment, [result.point for result in results])
    has_luck = any(each.corrected for each in entries)
    titles = [titled(each) for each in columns]
    titles += ["measure", "measured", *(["for average luck"] if has_luck else []), "theory", "z"]
    lines = [[*titles, "runs"]]
    for entry in entries:
        cells = [value_text(entry.result.point[each.name]) for each in columns]
        cells += [titled(entry.measure), estimate_text(entry.value)]
        cells += [estimate_text(entry.corrected)] if has_luck else []
        cells += [theory_text(entry), distance_text(entry), format_count(len(entry.result.runs))]
        lines.append(cells)
    head = [f"{experiment.name}: {experiment.question}", *same]
    return Table(head, lines, notes_of(entries))


def parameters_of(
    experiment: Experiment, points: Sequence[Point]
) -> tuple[list[Parameter], list[str]]:
    """The parameters that need a column, and a line with the values of the others, if any."""
    several = varied(points)
    known = [each for each in experiment.parameters if each.name in points[0]]
    same = [_told(points[0], each) for each in known if each.name not in several]
    columns = [each for each in known if each.name in several]
    return columns, [" · ".join(same)] if same else []


def notes_of(entries: Sequence[Entry]) -> list[str]:
    """Why theory has nothing to say of some rows, and the remarks of the experiment."""
    theories = [entry.theory for entry in entries if entry.theory is not None]
    reasons = [note_of(theory) for theory in theories if not theory.holds]
    remarks = [each.result.experiment.remark_on(each.result.point) for each in entries]
    return list(dict.fromkeys(filter(None, [*reasons, *remarks])))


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
    return ", ".join(_told(result.point, each) for each in chosen(result.experiment, result.point))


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


# Cells.


def _plain(value: Value) -> str:
    """A value as an option takes it in a list."""
    return value if isinstance(value, str) else f"{value:.6g}"


def _told(point: Point, parameter: Parameter) -> str:
    """A parameter with its value, as `delay 60 s`."""
    unit = "" if parameter.unit in UNWRITTEN else f" {parameter.unit}"
    return f"{parameter.name} {value_text(point[parameter.name])}{unit}"


def titled(column: Parameter | Measure) -> str:
    """A name with its unit, as `delay, s`."""
    return column.name if column.unit in UNWRITTEN else f"{column.name}, {column.unit}"


def distance_text(entry: Entry) -> str:
    """How many standard deviations an entry is from theory."""
    return "" if entry.z is None else f"{entry.z:z.1f}"
