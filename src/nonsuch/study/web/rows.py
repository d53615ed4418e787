"""The rows of a study. Positions on an axis go from 0 to 1: left to right, and bottom to top."""

from __future__ import annotations

import msgspec


class Tick(msgspec.Struct):
    """A value that is written beside an axis."""

    at: float
    text: str


class Series(msgspec.Struct):
    """The name of a line, and the shape of its points as an SVG path."""

    name: str
    shape: str


class Line(msgspec.Struct):
    """A part of the line of theory of a series. It is `dashed` if theory is only a bound.

    `hue` is the number of its colour: another one than `series` for the optimal attack.
    """

    series: int
    places: tuple[tuple[float, float], ...]
    dashed: bool = False
    name: str = ""
    hue: int = 0


class Mark(msgspec.Struct):
    """The measured value of a point, with its interval, as places and as text.

    `point` is the number of the point. Without `y`, only the interval has a place on the axis.
    """

    point: int
    series: int
    x: float
    y: float | None
    low: float
    high: float
    name: str
    value: str
    theory: str = ""


class Panel(msgspec.Struct):
    """The plot of one measure. `honest` has the places of a line for honest mining, or none."""

    title: str
    across: str
    left: tuple[Tick, ...] = ()
    bottom: tuple[Tick, ...] = ()
    series: tuple[Series, ...] = ()
    lines: tuple[Line, ...] = ()
    marks: tuple[Mark, ...] = ()
    honest: tuple[tuple[float, float], ...] = ()
    notes: tuple[str, ...] = ()


class Study(msgspec.Struct):
    """How far a study is, and why its points have no history, if they have none."""

    state: str = ""
    why_not: str = ""


class History(msgspec.Struct):
    """The run of a point whose blocks are shown. `run` counts the runs of the point from 0.

    `command` shows it again. `plotters` are nodes that follow a strategy of their own. `measures`
    has the result of these blocks alone, by the title of the measure's plot.
    """

    point: int
    run: int
    seed: int
    name: str
    command: str
    blocks: int
    plotters: tuple[str, ...] = ()
    measures: dict[str, str] = {}
