"""The plot of a study as a file: measured values with their intervals, and the line of theory."""

from __future__ import annotations

import textwrap
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.study.experiment import Parameter, Value
from nonsuch.study.parameter_values import value_text
from nonsuch.study.plots import graph
from nonsuch.study.table import Entry, origins_of
from nonsuch.support.text.rows import escape_markup
from nonsuch.support.text.svg import AXIS, GRID, LETTER_WIDTH, LIGHT, label, page

WIDTH = 640
PANEL_HEIGHT = 300
TOP, BOTTOM = 40, 46
"""Room above and below the axes of a panel: for the title of the measure, and for the values."""

TITLE_HEIGHT = 20
ROW_HEIGHT = 18
LEFT = 62
LABEL_HEIGHT = 15
LABEL_LETTERS_MAX = 26
NOTE_LETTERS_MAX = 84
SAMPLE_WIDTH = 22
"""The length of a line in the legend."""

HONEST = f'{AXIS} stroke-width="1.5" stroke-dasharray="1.5 3.5"'


class _Panel(NamedTuple):
    """The plot of one measure, and where it is on the page."""

    frame: graph.Frame
    right: float
    top: float

    def x(self, value: Value) -> float:
        """The horizontal position of a value."""
        return LEFT + self.frame.part(value) * (self.right - LEFT)

    def y(self, value: float) -> float:
        """The vertical position of a value."""
        height = PANEL_HEIGHT - TOP - BOTTOM
        return self.top + TOP + (1 - self.frame.y_scale.position(value)) * height


def svg_text(entries: Sequence[Entry]) -> str:
    """Draw a panel for each measure."""
    first, origins = entries[0].result, origins_of(entries)
    experiment = first.experiment
    across = graph.across_of(experiment, [entry.result.point for entry in entries])
    body: list[str] = []
    top = float(TITLE_HEIGHT)
    for measure in experiment.measures:
        measured = [row for row in entries if row.measure == measure and row.best is not None]
        if measured:
            drawn, top = _draw_panel(across, measured, top)
            body += drawn
    if not body:
        raise LocalError("there is nothing to plot: no run had a value")
    body += _draw_measured_legend(entries, top + 10)
    height = top + ROW_HEIGHT + 4
    for note in graph.notes_of(entries):
        for row in textwrap.wrap(note, NOTE_LETTERS_MAX):
            height += ROW_HEIGHT
            body.append(label(LEFT, height - 8, row, "q"))
    for origin in origins:
        height += ROW_HEIGHT
        body.append(label(WIDTH - 8, height - 8, origin, "q", "end"))
    point = ", ".join(f"{name} {value_text(value)}" for name, value in first.point.items())
    description = f"{experiment.name}; {first.origin}; first point: {point}"
    return page(WIDTH, height, experiment.question or experiment.name, description, body)


# The parts of a panel.


def _draw_panel(across: Parameter, entries: Sequence[Entry], top: float) -> tuple[list[str], float]:
    """The panel of one measure with the names of its lines, and where these end."""
    series = graph.series_of(entries, across)
    theories = {line.number: list(graph.theory_along(line, across)) for line in series}
    letters = max(min(len(line.name), LABEL_LETTERS_MAX) for line in series)
    right = WIDTH - 22 - letters * LETTER_WIDTH
    panel = _Panel(graph.frame_of(across, series, theories), right, top)
    body = [label(8, top + TOP - 16, graph.title_of(entries[0].measure), "b"), *_draw_axes(panel)]
    strokes = {}
    for curve in graph.curves_of(series, theories):
        stroke = f'class="s{curve.hue}" stroke="{LIGHT[curve.hue]}" stroke-width="1.5"'
        strokes[curve.name] = stroke + ' stroke-dasharray="5 4"' * curve.is_dashed
        body += [_draw_line(part, panel, strokes[curve.name]) for part in curve.parts]
    if honest := graph.honest_line(panel.frame, entries):
        strokes["honest mining"] = HONEST
        body.append(_draw_line([(share, share) for share in honest], panel, HONEST))
    body += [mark for line in series for mark in _draw_measurements(line, panel)]
    legend, bottom = _draw_legend(strokes, top + PANEL_HEIGHT)
    return [*body, *_draw_series_names(series, panel), *legend], bottom


def _draw_axes(panel: _Panel) -> Iterator[str]:
    frame, right = panel.frame, panel.right
    bottom = panel.top + PANEL_HEIGHT - BOTTOM
    for value, text in graph.ticks_up(frame):
        y = panel.y(value)
        yield f'<path {GRID} d="M{LEFT},{y:.1f}H{right:.1f}"/>'
        yield label(LEFT - 8, y + 4, text, "q", "end")
    yield f'<path {AXIS} d="M{LEFT},{bottom}H{right:.1f}"/>'
    for across, text in graph.ticks_across(frame):
        x = panel.x(across)
        yield f'<path {AXIS} d="M{x:.1f},{bottom}v5"/>'
        yield label(x, bottom + 19, text, "q", "middle")
    title = graph.name_across(frame.across)
    yield label((LEFT + right) / 2, bottom + 37, title, "t", "middle")


def _draw_line(values: Sequence[tuple[Value, float]], panel: _Panel, stroke: str) -> str:
    points = [(panel.x(value), panel.y(y)) for value, y in values]
    if len(points) == 1:  # A value of its own is a short line.
        (x, y) = points[0]
        points = [(x - 9, y), (x + 9, y)]
    path = "L".join(f"{x:.1f},{y:.1f}" for x, y in points)
    return f'<path {stroke} fill="none" d="M{path}"/>'


def _draw_measurements(series: graph.Series, panel: _Panel) -> Iterator[str]:
    color = LIGHT[series.number]
    for entry in series.entries:
        assert entry.best is not None
        x = panel.x(entry.result.point[panel.frame.across.name])
        low, high = panel.y(entry.best.low), panel.y(entry.best.high)
        yield (
            f'<path class="s{series.number}" stroke="{color}" stroke-width="1.2"'
            f' d="M{x:.1f},{low:.1f}V{high:.1f}M{x - 3:.1f},{low:.1f}h6M{x - 3:.1f},{high:.1f}h6"/>'
        )
        if entry.best.value <= 0 and panel.frame.y_scale.is_log:
            continue  # Only the interval can be drawn on this axis.
        yield (
            f'<path class="f{series.number}" fill="{color}" d="{graph.MARKERS[series.number]}"'
            f' transform="translate({x:.1f},{panel.y(entry.best.value):.1f})"/>'
        )


def _draw_series_names(series: Sequence[graph.Series], panel: _Panel) -> Iterator[str]:
    """The name of each series at the right end of its points, moved apart if they are close."""
    if len(series) < 2:
        return
    across = panel.frame.across.name
    ends = []
    for line in series:
        last = max(line.entries, key=lambda entry: panel.x(entry.result.point[across]))
        assert last.best is not None
        ends.append((panel.y(last.best.value), line))
    ends.sort(key=lambda end: end[0])
    top, bottom = panel.top + TOP, panel.top + PANEL_HEIGHT - BOTTOM
    label_ys = _spread_labels([y for y, _ in ends], top, bottom)
    for y, (_, line) in zip(label_ys, ends, strict=True):
        color = LIGHT[line.number]
        yield (
            f'<text class="f{line.number}" fill="{color}" x="{panel.right + 10:.1f}"'
            f' y="{y + 4:.1f}">{escape_markup(_shorten_label(line.name))}</text>'
        )


def _shorten_label(name: str) -> str:
    """A long name without its middle, because its ends mostly tell the lines apart."""
    half = LABEL_LETTERS_MAX // 2
    return name if len(name) <= LABEL_LETTERS_MAX else f"{name[:half]}…{name[1 - half :]}"


def _spread_labels(positions: Sequence[float], top: float, bottom: float) -> list[float]:
    """Move sorted positions so that labels there do not overlap, and stay between both ends."""
    moved: list[float] = []
    for position in positions:
        moved.append(max(position, moved[-1] + LABEL_HEIGHT if moved else top))
    limit = bottom
    for index in range(len(moved) - 1, -1, -1):
        moved[index] = min(moved[index], limit)
        limit = moved[index] - LABEL_HEIGHT
    return moved


def _draw_legend(strokes: Mapping[str, str], top: float) -> tuple[list[str], float]:
    """A sample and the name of each line, in rows, and where these end."""
    body, x, bottom = [], float(WIDTH), top
    for name, stroke in strokes.items():
        width = SAMPLE_WIDTH + (len(name) + 2) * LETTER_WIDTH
        if x + width > WIDTH:
            x, bottom = LEFT, bottom + ROW_HEIGHT
        body.append(f'<path {stroke} d="M{x:.0f},{bottom - 8}h{SAMPLE_WIDTH}"/>')
        body.append(label(x + SAMPLE_WIDTH + 6, bottom - 4, name, "q"))
        x += width
    return body, bottom


def _draw_measured_legend(entries: Sequence[Entry], y: float) -> Iterator[str]:
    yield f'<path {AXIS} d="M{LEFT + 8},{y - 6}v12m-3,0h6m-6,-12h6"/>'
    marker = graph.MARKERS[0]
    yield f'<path class="q" fill="#5b5f66" d="{marker}" transform="translate({LEFT + 8},{y})"/>'
    has_luck = any(entry.corrected is not None for entry in entries)
    luck = ", corrected for luck" if has_luck else ""
    name = f"measured, with its 95 % confidence interval{luck}"
    yield label(LEFT + SAMPLE_WIDTH + 6, y + 4, name, "q")
