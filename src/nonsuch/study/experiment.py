"""What an experiment is: a question, its parameters, one run of it, and what theory says.

An experiment of your own is a class with these members. `runner.py` calls `run` for each point and
seed, on all processors, until the results are as precise as the reader wants.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from typing import Literal, NamedTuple

from nonsuch.errors import LocalError
from nonsuch.support.basics.plain_numbers import plain_number

Value = int | float | str

PER_THOUSAND = "per 1,000 blocks"
"""The unit of a measure whose `Ratio` counts events among blocks."""


class Point(dict[str, Value]):
    """A value for each parameter. `point["attacker"]` has it; the methods also have its type."""

    def number(self, name: str) -> float:
        """The value of a parameter that is a number."""
        value = self[name]
        if isinstance(value, str):
            raise LocalError(f"{name} must be a number, not {value!r}")
        return float(value)

    def count(self, name: str) -> int:
        """The value of a parameter that is a whole number."""
        value = self[name]
        if not isinstance(value, int):
            raise LocalError(f"{name} must be a whole number, not {value!r}")
        return value

    @property
    def told(self) -> str:
        """The values as the end of a sentence: ` at attacker 0.3, gamma 0.5`."""
        return f" at {', '.join(f'{name} {value}' for name, value in self.items())}" * bool(self)

    def word(self, name: str) -> str:
        """The value of a parameter that is a word."""
        value = self[name]
        if not isinstance(value, str):
            raise LocalError(f"{name} must be a word, not {value!r}")
        return value


class Parameter(NamedTuple):
    """Something that a reader may set.

    The type of `default` is the type of the parameter: a whole number, a number or a word. If
    `default` has several values, an experiment simulates each of them, unless the reader chooses.
    `least` and `most` are allowed themselves. Times are in seconds, shares from 0 to 1.
    `why_most` is added to the error for a value above `most`.
    """

    name: str
    help: str
    default: Value | tuple[Value, ...]
    unit: str = ""
    least: float | None = None
    most: float | None = None
    choices: tuple[str, ...] = ()
    why_most: str = ""

    @property
    def usual(self) -> tuple[Value, ...]:
        """The values that an experiment simulates if the reader chooses none."""
        values = self.default if isinstance(self.default, tuple) else (self.default,)
        return tuple(map(plain_number, values))


class Measure(NamedTuple):
    """Something that each run measures. `help` is the title of its axis in a plot."""

    name: str
    help: str = ""
    unit: str = ""

    @property
    def scale(self) -> int:
        """What a `Ratio` is multiplied by to give the value in this unit."""
        return 1_000 if self.unit == PER_THOUSAND else 1


class Ratio(NamedTuple):
    """What one run measured, as a quotient; the estimate is the sum of parts by that of wholes.

    If both are whole numbers, `part` counts successes among `whole` tries. Then a result without
    any success still has an interval.
    """

    part: int | float
    whole: int | float


class Luck(NamedTuple):
    """The part of the blocks that the attacker found, and the part that it should have found."""

    found: float
    expected: float


class Run(NamedTuple):
    """The result of one run: a ratio for each measure, and the number of blocks found."""

    measures: Mapping[str, Ratio]
    blocks: int
    luck: Luck | None = None


class Theory(NamedTuple):
    """What theory says of a measure.

    `bound` says how to compare: the value "is" that of theory; it is "at most" or "at least" that;
    or it is only "about" that, and no difference is a mistake. If theory does not hold for a point,
    `holds` is false, and `why` says the reason. If the value is that of something else than what is
    measured, `of` names it, such as "optimal attack": a plot gives it a colour of its own.
    """

    value: float
    holds: bool = True
    bound: Literal["is", "at most", "at least", "about"] = "is"
    why: str = ""
    of: str = ""

    @property
    def can_judge(self) -> bool:
        """Whether a large difference from this value is a mistake."""
        return self.holds and self.bound != "about"


class Experiment(ABC):
    """A question about proof of work that runs with drawn seeds can answer.

    Objects are sent to worker processes by cloudpickle. One with a lock runs in a single process.
    """

    question: str = ""
    name: str = ""
    """Its question in words, and its name in tables and plots (by default that of the class)."""

    parameters: tuple[Parameter, ...] = ()
    measures: tuple[Measure, ...] = ()
    """What a study can vary, and what `run` measures. `precision` applies to the first measure."""

    precision: float = 0.002
    """Half-width of the 95 % confidence interval at which a point is done, in its unit."""

    equal_if_honest: tuple[str, str] | None = None
    """A measure and a parameter that are equal without an attack. A plot draws this line too."""

    def __init_subclass__(cls) -> None:
        super().__init_subclass__()
        if "name" not in vars(cls):
            cls.name = cls.__name__

    @abstractmethod
    def run(self, point: Point, seed: int) -> Run:
        """Simulate one run of about a second. The same point and seed must give the same result."""

    def accept(self, parameter: str, makers: Mapping[str, Callable[[], object]]) -> None:
        """Keep the classes and objects that `run` got for a parameter whose values are words.

        Points have their names as values. Each call of a maker gives a new object for one run.
        `run` calls this method of a copy of the experiment.
        """
        raise LocalError(f"{parameter} must be a word, not the code {next(iter(makers))}")

    def points_for(self, point: Point) -> Sequence[Point]:
        """The points to simulate for a combination of values: several if a value means "each"."""
        return [point]

    def precision_at(self, point: Point) -> float:
        """The precision of a point if the reader chooses none."""
        return self.precision

    def check(self, point: Point) -> None:  # noqa: B027 (most experiments accept all points)
        """Raise `LocalError` if these values do not go together."""

    def theory(self, point: Point) -> Mapping[str, Theory]:
        """What theory says of the measures that it knows."""
        return {}

    def remark_on(self, point: Point) -> str:
        """What a reader must know about a point. Each line becomes a note of table and plot."""
        return ""
