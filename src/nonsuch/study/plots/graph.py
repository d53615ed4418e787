"""What a plot of a study shows: its axes, its lines, and theory along them.

The parameter with the most values is the horizontal axis. Each combination of the others is a line
with a colour and a marker. `file.py` draws this as a file, and the dashboard on its page.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.study.experiment import Experiment, Measure, Parameter, Point, Theory, Value
from nonsuch.study.parameter_values import chosen_parameters, value_text, varying
from nonsuch.study.plots.scales import Scale, labels, scale_for
from nonsuch.study.reports.report import setting_text
from nonsuch.study.table import Entry, remarks_of, theories_of

THEORY_POINTS = 81
"""Enough for a smooth line on paper."""

MARKERS = (
    "M-3.5,0a3.5,3.5 0 1,0 7,0a3.5,3.5 0 1,0 -7,0z",
    "M-3.2,-3.2h6.4v6.4h-6.4z",
    "M0,-4.4L4,3H-4z",
    "M0,-4.6L4.6,0L0,4.6L-4.6,0z",
    "M0,4.4L4,-3H-4z",
    "M-4,-1.4h2.6v-2.6h2.8v2.6h2.6v2.8h-2.6v2.6h-2.8v-2.6h-2.6z",
    "M-1.6,-4.4h3.2v8.8h-3.2z",
    "M-4.4,-1.6h8.8v3.2h-8.8z",
)
"""Differences of shape remain on a grey printer."""

SERIES_MAX = len(MARKERS)

BELOW_MEASURED = 10
"""The axis shows theory down to this part of the least measured value above 0."""

REMARKS_MAX = 3
"""More remarks are about single points, and only the table has them."""

_BOUNDS = {"at most": "upper limit", "at least": "lower limit", "about": "approximation"}

type Line = Sequence[tuple[Value, Theory]]
"""What theory says at some values of the horizontal axis."""


class Series(NamedTuple):
    """The points that differ only in the parameter of the horizontal axis."""

    name: str
    number: int
    entries: Sequence[Entry]


class Curve(NamedTuple):
    """A line of theory as it is drawn. `hue` is the number of its colour."""

    name: str
    series: int
    hue: int
    is_dashed: bool
    parts: Sequence[Sequence[tuple[Value, float]]]


class Frame(NamedTuple):
    """The axes of the plot of one measure."""

    across: Parameter
    words: Sequence[Value]
    """The values of the horizontal axis if they are words, which have no scale."""
    x_scale: Scale
    y_scale: Scale

    def part(self, value: Value) -> float:
        """How far along the horizontal axis a value is: 0.0 at its beginning, 1.0 at its end."""
        return self.x_scale.position(self.words.index(value) if isinstance(value, str) else value)


def across_of(experiment: Experiment, points: Sequence[Point]) -> Parameter:
    """The parameter with the most values; of equals, the first."""
    if not experiment.parameters:
        raise LocalError(f"{experiment.name} has no parameters, and so no plot")
    return max(experiment.parameters, key=lambda axis: len({point[axis.name] for point in points}))


def check_lines(points: Sequence[Point], across: Parameter) -> Sequence[str]:
    """The parameters that tell lines apart. Raises `LocalError` if there are too many lines."""
    names = [name for name in varying(points) if name != across.name]
    lines = {name_of(point, names) for point in points}
    if len(lines) > SERIES_MAX:
        raise LocalError(
            f"a plot has room for {SERIES_MAX} lines, not for {len(lines)}: give"
            f" {' and '.join(names)} fewer values"
        )
    return names


def series_of(entries: Sequence[Entry], across: Parameter) -> list[Series]:
    """The entries of a measure by their line. Raises `LocalError` if there are too many lines."""
    names = check_lines([entry.result.point for entry in entries], across)
    groups: dict[str, list[Entry]] = {}
    for entry in entries:
        name = name_of(entry.result.point, names)
        groups.setdefault(name, []).append(entry)
    return [Series(name, number, group) for number, (name, group) in enumerate(groups.items())]


def name_of(point: Point, names: Sequence[str]) -> str:
    """Some parameters of a point: `attacker 0.3, gamma 0.5`."""
    return ", ".join(f"{name.replace('_', ' ')} {value_text(point[name])}" for name in names)


def frame_of(across: Parameter, series: Sequence[Series], theories: Mapping[int, Line]) -> Frame:
    """The axes for some values and their theory."""
    entries = [entry for line in series for entry in line.entries]
    values = list(dict.fromkeys(entry.result.point[across.name] for entry in entries))
    numbers = [value for value in values if not isinstance(value, str)]
    words = [] if numbers else values
    x_scale = scale_for(numbers) if numbers else Scale(-0.5, len(words) - 0.5)
    expected = [theory.value for line in theories.values() for _, theory in line if theory.holds]
    heights = _y_values_to_fit(entries, expected)
    return Frame(across, words, x_scale, scale_for(heights, from_zero=True))


def _y_values_to_fit(entries: Sequence[Entry], expected: Sequence[float]) -> list[float]:
    """The values that the vertical axis must have room for.

    Theory may give a chance of 1e-27, and a measured 0 has a narrow interval above it. An axis that
    goes down to there would have no room for the other values.
    """
    heights = []
    for best in (entry.best for entry in entries if entry.best is not None):
        heights += [best.value, best.high] if best.value else [0.0]
        heights += [best.low] if best.low > 0 or best.value < 0 else []
    least = min((height for height in heights if height > 0), default=0.0) / BELOW_MEASURED
    return [*heights, *(height for height in expected if not 0 < height < least)]


def name_across(across: Parameter) -> str:
    """The title of the horizontal axis."""
    name, meaning = across.name.replace("_", " "), across.help
    meaning = meaning.partition("; 0:")[0]  # What 0 means as an option is not on the axis.
    if name not in meaning.lower():
        meaning = f"{name}: {meaning[:1].lower()}{meaning[1:]}"
    return _title_with_unit(meaning, across.unit)


def ticks_up(frame: Frame) -> list[tuple[float, str]]:
    """The values that are written beside the vertical axis, and their text."""
    ticks = frame.y_scale.ticks()
    return list(zip(ticks, labels(ticks), strict=True))


def ticks_across(frame: Frame) -> list[tuple[Value, str]]:
    """The values that are written below the horizontal axis, and their text."""
    if frame.words:
        return [(word, str(word)) for word in frame.words]
    whole = isinstance(frame.across.usual[0], int)
    ticks = frame.x_scale.ticks(whole=whole)
    return list(zip(ticks, labels(ticks), strict=True))


def theory_along(series: Series, across: Parameter) -> Iterator[tuple[Value, Theory]]:
    """What theory says along the horizontal axis, and at the measured points."""
    experiment, measure = series.entries[0].result.experiment, series.entries[0].measure
    point = series.entries[0].result.point
    for value in _theory_x_values([entry.result.point[across.name] for entry in series.entries]):
        moved = Point({**point, across.name: value})
        try:
            experiment.check(moved)
            theory = theories_of(experiment, moved).get(measure.name)
        except LocalError:  # The experiment refuses this point.
            continue
        if theory is not None:
            yield value, theory


def _theory_x_values(values: Sequence[Value]) -> list[Value]:
    numbers = [value for value in values if not isinstance(value, str)]
    if len(set(numbers)) < 2:
        return list(values)
    low, high = min(numbers), max(numbers)
    scale = Scale(low, high, is_log=scale_for(numbers).is_log)
    between: list[float] = scale.between(THEORY_POINTS)[1:-1]
    if all(isinstance(number, int) for number in numbers):
        between = [round(number) for number in between]
    return sorted({*numbers, *between})


def curves_of(series: Sequence[Series], theories: Mapping[int, Line]) -> Iterator[Curve]:
    """The lines of theory. One of something else is drawn once, in a free colour if one is left."""
    curves: list[tuple[Line, list[Series]]] = []
    for member in series:
        for line in _split_by_theory_kind(theories[member.number]):
            if line[0][1].of and (same := [users for drawn, users in curves if drawn == line]):
                same[0].append(member)
            else:
                curves.append((line, [member]))
    free = iter(range(len(series), SERIES_MAX))
    for line, (first, *_) in curves:
        of = line[0][1].of
        is_alone = of and sum(drawn[0][1].of == of for drawn, _ in curves) == 1
        name = (of or "theory") + ("" if is_alone or not first.name else f" for {first.name}")
        bounds = sorted({_BOUNDS[dot.bound] for _, dot in line if dot.holds and dot.bound != "is"})
        name += f" ({' or '.join(bounds)})" if bounds else ""
        hue = next(free, first.number) if of else first.number
        yield Curve(name, first.number, hue, bool(bounds), _split_at_gaps(line))


def _split_by_theory_kind(theories: Line) -> list[Line]:
    """On an axis of words, each word may have another kind of theory."""
    kinds: dict[object, list[tuple[Value, Theory]]] = {}
    for value, theory in theories:
        kind = theory.of, isinstance(value, str) and theory.bound
        kinds.setdefault(kind, []).append((value, theory))
    return [line for line in kinds.values() if any(theory.holds for _, theory in line)]


def honest_line(frame: Frame, entries: Sequence[Entry]) -> list[float]:
    """The values at which the plot has room for the line of honest mining, if it has that line."""
    name, scale = frame.across.name, frame.y_scale
    if entries[0].result.experiment.equal_if_honest != (entries[0].measure.name, name):
        return []
    values = [entry.result.point.number(name) for entry in entries]
    low, high = max(min(values), scale.low), min(max(values), scale.high)
    return sorted({*Scale(low, high).between(THEORY_POINTS)}) if low <= high else []


def notes_of(entries: Sequence[Entry]) -> list[str]:
    """The chosen values that all points have, and the remarks of the experiment."""
    experiment, point, *_ = entries[0].result
    several = varying([entry.result.point for entry in entries])
    chosen = chosen_parameters(experiment, point)
    same = [setting_text(point, parameter) for parameter in chosen if parameter.name not in several]
    remarks = remarks_of(entries)
    return [" · ".join(same)] * bool(same) + (remarks if len(remarks) <= REMARKS_MAX else [])


def _split_at_gaps(line: Line) -> list[list[tuple[Value, float]]]:
    parts: list[list[tuple[Value, float]]] = [[]]
    for value, theory in line:
        if theory.holds:
            parts[-1].append((value, theory.value))
        if not theory.holds or isinstance(value, str):
            parts.append([])
    return [part for part in parts if part]


def title_of(measure: Measure) -> str:
    """The title of the vertical axis."""
    return _title_with_unit(measure.help or measure.name, measure.unit)


def _title_with_unit(name: str, unit: str) -> str:
    is_implied = unit in ("", "share") or unit.lower() in name.lower().split()
    return name if is_implied else f"{name}, {unit}"
