"""The results of a study as a table for people."""

from __future__ import annotations

from collections.abc import Sequence

from nonsuch.study.experiment import Experiment, Measure, Parameter, Point
from nonsuch.study.table import Entry, estimate_text, note_of, theory_text
from nonsuch.study.values import value_text, varied
from nonsuch.text.rows import Table
from nonsuch.text.words import format_count

UNWRITTEN = ("", "share", "blocks")
"""Units that tables leave out, since the names of parameters and measures tell them."""


def results_table(entries: Sequence[Entry]) -> Table:
    """The table of a study. A parameter with the same value everywhere is above it."""
    experiment = entries[0].result.experiment
    columns, same = parameters_of(experiment, [entry.result.point for entry in entries])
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
    same = [setting_text(points[0], each) for each in known if each.name not in several]
    columns = [each for each in known if each.name in several]
    return columns, [" · ".join(same)] if same else []


def notes_of(entries: Sequence[Entry]) -> list[str]:
    """Why theory has nothing to say of some rows, and the remarks of the experiment."""
    theories = [entry.theory for entry in entries if entry.theory is not None]
    reasons = [note_of(theory) for theory in theories if not theory.holds]
    remarks = [each.result.experiment.remark_on(each.result.point) for each in entries]
    return list(dict.fromkeys(filter(None, [*reasons, *remarks])))


def setting_text(point: Point, parameter: Parameter) -> str:
    """A parameter with its value, as `delay 60 s`."""
    unit = "" if parameter.unit in UNWRITTEN else f" {parameter.unit}"
    return f"{parameter.name} {value_text(point[parameter.name])}{unit}"


def titled(column: Parameter | Measure) -> str:
    """A name with its unit, as `delay, s`."""
    return column.name if column.unit in UNWRITTEN else f"{column.name}, {column.unit}"


def distance_text(entry: Entry) -> str:
    """How many standard deviations an entry is from theory."""
    return "" if entry.z is None else f"{entry.z:z.1f}"
