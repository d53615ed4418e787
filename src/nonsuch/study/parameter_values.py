"""The values of parameters, as people state them: in options, in files and in Python.

All three may give one value, a list, or a range with a step. Every combination is a point.
"""

from __future__ import annotations

import difflib
import itertools
import math
import numbers
import re
import sys
from collections.abc import Iterable, Mapping, Sequence
from decimal import Decimal
from typing import NamedTuple

from nonsuch.errors import LocalError, check_text, shown
from nonsuch.study.experiment import Experiment, Parameter, Point, Value
from nonsuch.support.text.quantities import check_bounds, parse_number, parse_quantity, unit_in

POINTS_MAX = 10_000
"""Ten runs of a second for each of them take a day on one processor."""

VALUES_MAX = 10 * POINTS_MAX
"""Values that are read for a parameter, repeated ones too. A file has room for 10**9 in ranges."""

PERCENT_MIN = 2
"""From this number on, a share was probably meant in per cent. A smaller one is just too large."""

RANGE_KEYS = {"from", "to", "step"}

_GROUPS = re.compile(r"\s*[1-9]\d{0,2}(,\d{3})+\s*[^\s\d,]+\s*$")
"""One value with commas between thousands and a unit, or a list whose last value has a unit."""


class Given(NamedTuple):
    """What a reader gave for a parameter, and where: `--gamma`, or `line 7: gamma`."""

    value: object
    where: str


def points_of(experiment: Experiment, settings: Mapping[str, Given]) -> list[Point]:
    """Every combination of the values of all parameters, the last parameter changing first."""
    names = [parameter.name for parameter in experiment.parameters]
    for name, setting in settings.items():
        check_name(name, names, f"{setting.where} is no parameter of {experiment.name}")
    values = [
        values_of(param, settings[param.name]) if param.name in settings else param.usual
        for param in experiment.parameters
    ]
    _validate_point_count(math.prod(map(len, values)))
    combinations = (Point(zip(names, row, strict=True)) for row in itertools.product(*values))
    meant = (point for combination in combinations for point in experiment.points_for(combination))
    points = list({tuple(point.values()): point for point in meant}.values())
    _validate_point_count(len(points))
    for point in points:
        experiment.check(point)
    return points


def _validate_point_count(points: int) -> None:
    if points > POINTS_MAX:
        raise LocalError(f"{points:,} points are too many: choose fewer than {POINTS_MAX:,} values")


def varying(points: Sequence[Point]) -> list[str]:
    """The parameters that have several values in these points."""
    return [name for name in points[0] if len({point[name] for point in points}) > 1]


def chosen_parameters(experiment: Experiment, point: Point) -> list[Parameter]:
    """The parameters that do not have their only usual value."""
    return [param for param in experiment.parameters if param.usual != (point[param.name],)]


def value_text(value: Value) -> str:
    """A value of a parameter, with commas between thousands."""
    return value if isinstance(value, str) else f"{value:,.6g}"


def check_name(name: str, names: Iterable[str], unknown: str) -> None:
    """Raise `LocalError` for a name that is not known. `unknown` begins the message."""
    names = list(names)
    if name in names:
        return
    close = difflib.get_close_matches(name.lower(), names, 1)
    advice = f"did you mean {close[0]}?" if close else f"choose from {', '.join(names)}"
    raise LocalError(f"{unknown}: {advice}")


def values_of(parameter: Parameter, setting: Given) -> tuple[Value, ...]:
    """The values that were given for a parameter, each of them once."""
    parsed = _parse_values(parameter, setting.value, setting.where)
    try:
        values = list(itertools.islice(parsed, VALUES_MAX + 1))
    except LocalError as error:
        if not (fraction := re.fullmatch(r"0,([1-9]\d{0,9})", _text_if_single(setting))):
            raise
        raise LocalError(f"{error}; a comma separates two values: write 0.{fraction[1]}") from None
    if not values:
        raise LocalError(f"{setting.where}: give at least one value")
    if len(values) > VALUES_MAX:
        raise LocalError(f"{setting.where} has too many values: choose fewer than {POINTS_MAX:,}")
    return tuple(dict.fromkeys(values))


def _text_if_single(setting: Given) -> str:
    """Its text, if it is one; an option has a list with a text for each time that it was typed."""
    match setting.value:
        case str(text) | [str(text)]:
            return text
        case _:
            return ""


def _parse_values(parameter: Parameter, raw: object, where: str) -> Iterable[Value]:
    if isinstance(raw, str):
        _reject_ambiguous_units(parameter, raw, where)
        for part in raw.split(","):
            yield from _parse_range_or_value(parameter, part, where)
    elif isinstance(raw, Mapping):
        if set(raw) != RANGE_KEYS:
            raise LocalError(f"{where}: write a range as {{ from = 0, to = 1, step = 0.25 }}")
        yield from _expand_range(parameter, raw["from"], raw["to"], raw["step"], where)
    elif isinstance(raw, Iterable):
        for item in raw:
            if isinstance(item, str):
                yield from _parse_values(parameter, item, where)
            else:
                yield _parse_value(parameter, item, where)
    else:
        yield _parse_value(parameter, raw, where)


def _reject_ambiguous_units(parameter: Parameter, text: str, where: str) -> None:
    """Raise `LocalError` for `1,500 ms`: that could be 1500 ms, 1 s and 500 ms, or 1 and 500 ms.

    A 0 needs no unit. Shares and percentages cannot be confused, since no share is above 1.
    """
    *others, last = text.split(",")
    unit = unit_in(last)
    others = [part for part in others if part.strip() != "0"]
    if unit in ("", "%") or not others or any(unit_in(part) or ":" in part for part in others):
        return
    if unit != parameter.unit or _GROUPS.match(text):
        raise LocalError(
            f"{where}: {text[:40]!r} is not clear: write the unit of each value, such as"
            f" 1 {unit},500 {unit}, or one value without a comma, such as 1500 {unit}"
        )


def _parse_range_or_value(parameter: Parameter, part: str, where: str) -> Iterable[Value]:
    ends = part.split(":")
    if len(ends) == 1 or parameter.choices:
        return [_parse_value(parameter, part, where)]
    if len(ends) != 3:
        raise LocalError(f"{where}: write a range as FROM:TO:STEP, such as 0:1:0.25, not {part!r}")
    start, end, step = ends
    return _expand_range(parameter, start, end, step, where)


def _expand_range(
    parameter: Parameter, start: object, end: object, step: object, where: str
) -> Iterable[Value]:
    """The values from `start` to `end`, both included. Decimals make 0.1 + 0.2 equal to 0.3."""
    free = parameter._replace(least=None, most=None)  # A step may be below the least value.
    limits = (_parse_bounded_number(free, raw, where) for raw in (start, end, step))
    first, last, width = (Decimal(repr(limit)) for limit in limits)
    if width <= 0 or last < first:
        raise LocalError(f"{where}: a range goes up, by a step above 0")
    if (last - first) / width > POINTS_MAX:
        raise LocalError(f"{where}: the range has over {POINTS_MAX:,} values: use a wider step")
    steps = range(int((last - first) / width) + 1)
    return [_parse_value(parameter, float(first + width * index), where) for index in steps]


def _parse_value(parameter: Parameter, raw: object, where: str) -> Value:
    if not isinstance(parameter.usual[0], str):
        return _parse_bounded_number(parameter, raw, where)
    if isinstance(raw, int):
        raw = shown(raw)
    word = raw.strip() if isinstance(raw, str) else str(raw)
    check_text(word, where)
    if parameter.choices and word not in parameter.choices:
        raise LocalError(f"{where}: choose from {', '.join(parameter.choices)}, not {word[:40]!r}")
    return word


def _parse_bounded_number(parameter: Parameter, raw: object, where: str) -> int | float:
    number = _parse_finite_number(parameter, raw, where)
    if isinstance(parameter.usual[0], int):
        if number != int(number):
            raise LocalError(f"{where} must be a whole number, not {number:g}")
        number = int(number)
    else:
        number = float(number)
    if parameter.unit == "share" and PERCENT_MIN <= number <= 100 * (parameter.most or 1) <= 100:
        raise LocalError(f"{where} is a share from 0 to 1: write {number / 100:g}, not {number:g}")
    if parameter.why_most and parameter.most is not None and number > parameter.most:
        raise LocalError(
            f"{where} must be at most {parameter.most}, not {shown(number)}: {parameter.why_most}"
        )
    check_bounds(number, where, parameter.least, parameter.most)
    return number


def _parse_finite_number(parameter: Parameter, raw: object, where: str) -> int | float:
    if isinstance(raw, str):
        text = raw.strip()
        if re.match(r"0\d", text):
            raise LocalError(
                f"{where}: a comma separates two values; write 1000 or 1e3, not 1,000, and 0.001,"
                " not 0,001"
            )
        if re.search(r"\d\s+\d", text):
            raise LocalError(
                f"{where}: {text[:40]!r} is not clear: write 100,200 for two values, or 100200"
            )
        if isinstance(parameter.usual[0], int) and not parameter.unit:
            return parse_number(text, where)
        return parse_quantity(text, where, parameter.unit)
    if isinstance(raw, bool) or not isinstance(raw, numbers.Real):
        raise LocalError(f"{where} must be a number, not {raw!r:.60}")
    whole = int(raw.numerator) // int(raw.denominator) if isinstance(raw, numbers.Rational) else 0
    if abs(whole) > sys.float_info.max:
        check_bounds(whole, where, parameter.least, parameter.most)
        raise LocalError(f"{where} is too large: choose less than 1e308, not {shown(whole)}")
    if isinstance(raw, numbers.Integral):
        return int(raw)
    if not math.isfinite(raw):
        raise LocalError(f"{where} must be a finite number, not {raw}")
    return float(raw)
