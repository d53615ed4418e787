"""The table of a study: a row for each point and measure, with the value that theory gives."""

from __future__ import annotations

import csv
import io
import math
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.study.code_hash import program_text
from nonsuch.study.experiment import Experiment, Measure, Point, Run, Theory, Value
from nonsuch.study.statistics import Estimate, corrected, distance, estimate
from nonsuch.support.text.rows import columns_of
from nonsuch.support.text.user_scripts import describe_mistake
from nonsuch.version import __version__

ESTIMATES = ("value", "low", "high", "corrected", "corrected_low", "corrected_high")
ORIGIN = ("seed", "version", "code_hash")
COLUMNS = ("measure", *ESTIMATES, "theory", "z", "note", "runs", "blocks", *ORIGIN)
"""The columns after those of the parameters."""

DIGITS = 6
"""Significant digits of a number. Intervals are wider, and the last digits of a float can depend on
the machine."""

ROUNDING = 1e-12
"""A narrower interval has no width: its ends differ by the rounding of floats."""

_BOUNDS: Mapping[str, str] = {"is": "", "at most": "≤ ", "at least": "≥ ", "about": "≈ "}

type Cell = Value | None


class Result(NamedTuple):
    """A point with the runs that count, in the order of their seeds, and the hash of their code."""

    experiment: Experiment
    point: Point
    seed: int
    runs: Sequence[Run]
    code: str = ""

    @property
    def origin(self) -> str:
        """What a reader needs to get the same result again, besides the command."""
        return f"{program_text(self.code)}, seed {self.seed}"


class Entry(NamedTuple):
    """What is known of a measure at a point. `corrected` is the value for average luck."""

    result: Result
    measure: Measure
    value: Estimate | None
    corrected: Estimate | None
    theory: Theory | None
    z: float | None

    @property
    def best(self) -> Estimate | None:
        """The most precise estimate."""
        return self.corrected or self.value


def origins_of(entries: Sequence[Entry]) -> list[str]:
    """The origin of each study that these entries are from."""
    return list(dict.fromkeys(entry.result.origin for entry in entries))


def remarks_of(entries: Sequence[Entry]) -> list[str]:
    """The lines of the experiment's remarks on these points, each of them once."""
    remarks = (entry.result.experiment.remark_on(entry.result.point) for entry in entries)
    return list(dict.fromkeys(line for remark in remarks for line in remark.splitlines()))


def check_columns(experiment: Experiment, points: Sequence[Point]) -> None:
    """Raise `LocalError` for what would make the table fail after hours of work."""
    if not experiment.measures:
        raise LocalError(f"{experiment.name} has no measures: list what its runs return")
    if taken := set(COLUMNS) & {parameter.name for parameter in experiment.parameters}:
        raise LocalError(f"a parameter cannot be called {min(taken)!r}: the table has that column")
    for point in points:
        theories_of(experiment, point)


def theories_of(experiment: Experiment, point: Point) -> Mapping[str, Theory]:
    """What theory says of a point. Raises `LocalError` if the reader's formulas fail."""
    try:
        theories = experiment.theory(point)
    except Exception as error:
        mistake = describe_mistake(error)
        raise LocalError(f"theory of {experiment.name}{point.told}: {mistake}") from error
    for name, theory in theories.items():
        if not isinstance(theory, Theory):
            raise LocalError(f"theory of {name!r} must be a Theory(…), not {theory!r:.60}")
    return theories


def best_estimate(runs: Sequence[Run], measure: Measure) -> Estimate | None:
    """The estimate of a measure, corrected for luck if the runs know their luck."""
    value, better = _raw_and_corrected(runs, measure)
    return better or value


def _raw_and_corrected(runs: Sequence[Run], measure: Measure) -> tuple[Estimate | None, ...]:
    ratios = [run.measures[measure.name] for run in runs]
    value = estimate(ratios)
    better = corrected(ratios, [run.luck for run in runs if run.luck is not None])
    return value and value.times(measure.scale), better and better.times(measure.scale)


def entries_of(results: Sequence[Result]) -> Iterator[Entry]:
    """An entry for each point and measure."""
    for result in results:
        theories = theories_of(result.experiment, result.point)
        for measure in result.experiment.measures:
            value, better = _raw_and_corrected(result.runs, measure)
            theory, best = theories.get(measure.name), better or value
            z = None if theory is None or best is None else distance(best, theory)
            yield Entry(result, measure, value, better, theory, z)


def row_of(entry: Entry) -> dict[str, Cell]:
    """A row of the table."""
    result, theory = entry.result, entry.theory
    remark = result.experiment.remark_on(result.point)
    intervals = *_interval_cells(entry.value), *_interval_cells(entry.corrected)
    return {
        **result.point,
        "measure": entry.measure.name,
        **dict(zip(ESTIMATES, intervals, strict=True)),
        "theory": rounded(theory.value) if theory is not None and theory.holds else None,
        "z": None if entry.z is None else round(entry.z, 2) + 0.0,
        "note": "; ".join(filter(None, (note_of(theory), *remark.splitlines()))),
        "runs": len(result.runs),
        "blocks": sum(run.blocks for run in result.runs),
        **origin_of(result),
    }


def origin_of(result: Result) -> dict[str, Cell]:
    """The last columns of a row."""
    return dict(zip(ORIGIN, (result.seed, __version__, result.code), strict=True))


def note_of(theory: Theory | None) -> str:
    """How the value of theory is meant, if it is not simply the expected value."""
    if theory is None:
        return ""
    if not theory.holds:
        return f"theory does not hold: {theory.why}" if theory.why else "theory does not hold"
    meant = "" if theory.bound == "is" else f"theory says {theory.bound}"
    return ": ".join(filter(None, (meant, theory.why)))


def _interval_cells(estimated: Estimate | None) -> tuple[Cell, Cell, Cell]:
    if estimated is None:
        return None, None, None
    return rounded(estimated.value), rounded(estimated.low), rounded(estimated.high)


def rounded(number: float, digits: int = DIGITS) -> float:
    """A number with this number of significant digits."""
    return float(f"{number:.{digits}g}")


def csv_text(rows: Sequence[Mapping[str, Cell]]) -> str:
    """The table as CSV, with an empty field for an unknown value."""
    text = io.StringIO(newline="")
    writer = csv.DictWriter(text, columns_of(rows), lineterminator="\n")
    writer.writeheader()
    writer.writerows(rows)
    return text.getvalue()


def estimate_text(mean: Estimate | None) -> str:
    """A value and its interval, with two digits of uncertainty: `0.3361 ± 0.0019`."""
    if mean is None:
        return ""
    if math.isinf(mean.freedom):  # The interval is not symmetrical.
        digits = max(2, _decimals_for(mean.half_width)) if mean.low > 0.9 else 2  # Not "1 to 1".
        return f"{mean.value:.{digits}g} ({mean.low:.{digits}g} to {mean.high:.{digits}g})"
    decimals = _decimals_for(mean.half_width)
    return f"{mean.value:z,.{decimals}f} ± {mean.half_width:,.{decimals}f}"


def _decimals_for(half_width: float) -> int:
    return 4 if half_width < ROUNDING else min(12, max(0, 1 - math.floor(math.log10(half_width))))


def theory_text(entry: Entry, decimals: int = 0) -> str:
    """What theory says of an entry, as precisely as it was measured; empty if theory is silent."""
    theory, best = entry.theory, entry.best
    if theory is None or not theory.holds:
        return ""
    return f"{_BOUNDS[theory.bound]}{_format_theory_value(theory, best, decimals)}"


def _format_theory_value(theory: Theory, best: Estimate | None, decimals: int) -> str:
    if best is not None and not math.isinf(best.freedom):
        return f"{theory.value:,.{max(decimals, _decimals_for(best.half_width))}f}"
    return f"{theory.value:,.{decimals}f}" if decimals else f"{theory.value:.3g}"
