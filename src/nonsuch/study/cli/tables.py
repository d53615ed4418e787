"""What `nonsuch study` prints besides results: checks, blocks, experiments and parameters."""

from __future__ import annotations

import textwrap
from collections.abc import Mapping, Sequence

from nonsuch.study.experiment import Experiment, Value
from nonsuch.study.history import History
from nonsuch.study.reports.tables import UNWRITTEN, distance_text, setting_text, titled
from nonsuch.study.table import Entry, Result, estimate_text, theory_text
from nonsuch.study.values import chosen
from nonsuch.study.verify import is_wrong
from nonsuch.text.encodings import escape_controls
from nonsuch.text.program import option_of
from nonsuch.text.rows import aligned

HELP_WIDTH = 78
OPTION_WIDTH = 22

ID_DIGITS = 6
"""Digits of a block's ID, as on the dashboard."""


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
