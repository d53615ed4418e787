"""What a reader asks of `nonsuch study`: an experiment, values of its parameters, and a seed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from nonsuch import LocalError
from nonsuch.study.cli.tables import parameters_table
from nonsuch.study.experiment import Experiment, Parameter, Value
from nonsuch.study.loading import find
from nonsuch.study.paper import Paper
from nonsuch.study.parameter_values import Given, check_name, points_of, values_of, varied
from nonsuch.study.runner import SEED_MAX, SEED_STRIDE
from nonsuch.study.runs import Job
from nonsuch.study.table import check_columns
from nonsuch.study.toml_files import Statement, is_statement, read_statement
from nonsuch.system import quoting
from nonsuch.text.program_name import NAME, option_of

OWN_OPTIONS = (
    *("precision", "seed", "processes", "out", "plot", "json", "verify", "quick", "help"),
    *("serve", "history", "port", "host", "alias", "token-file", "paper"),
)


class Plan(NamedTuple):
    """What to play, how precisely, and with which seed. `words` are those that chose the jobs.

    Without a precision, each point has that of its experiment.
    """

    jobs: Sequence[Job]
    precision: float | None
    seed: int
    words: Sequence[str]

    @property
    def command(self) -> str:
        """The command line that plays the same on any machine."""
        precision = () if self.precision is None else ("--precision", f"{self.precision:.15g}")
        words = [NAME, "study", *self.words, *precision, "--seed", str(self.seed)]
        return quoting.join_portable(words)


def split(words: Sequence[str]) -> tuple[str | None, dict[str, Given]]:
    """Find the experiment and the values of its parameters among words that Typer does not know."""
    given: dict[str, Given] = {}
    values: dict[str, list[str]] = {}
    names: list[str] = []
    rest = iter(words)
    for word in rest:
        if not word.startswith("--"):
            names.append(word)
            continue
        option, equals, value = word.partition("=")
        value = value if equals else next(rest, "")
        if not value or value.startswith("--"):
            raise LocalError(f"{option} needs a value")
        name = option.removeprefix("--").replace("-", "_")
        values.setdefault(name, []).append(value)
        given[name] = Given(values[name], option)
    if len(names) > 1:
        raise LocalError(
            f"extra argument {names[1][:80]!r}: put commas without spaces between several values,"
            " and an option before them, such as --delay 1,2"
        )
    return (names[0] if names else None), given


def planned(name: str, given: Mapping[str, Given], precision: str | None, seed: int | None) -> Plan:
    """Read the file, if there is one. Options come before what it says."""
    experiment, values, stated_precision, stated_seed = _stated(name)
    known = [parameter.name for parameter in experiment.parameters]
    for key, each in given.items():
        check_name(key, (*known, *OWN_OPTIONS), f"{each.where} is unknown")
    points = points_of(experiment, {**values, **given})
    check_columns(experiment, points)
    if precision is not None:
        stated_precision = Given(precision, "--precision")
    if seed is not None:
        stated_seed = Given(seed, "--seed")
    jobs = [Job(experiment, point) for point in points]
    half_width = _precision(experiment, stated_precision)
    seed = int(_single(Parameter("seed", "", 1, least=0, most=SEED_MAX), stated_seed))
    return Plan(jobs, half_width, seed, [name, *_typed(given)])


def planned_paper(paper: Paper, precision: str | None, seed: int | None) -> Plan:
    """The plan for all numbers of a paper that can be played."""
    given = Given(paper.precision if precision is None else precision, "--precision")
    jobs = [Job(paper.experiment, point) for point in paper.points()]
    words = "--paper", paper.name
    return Plan(jobs, _precision(paper.experiment, given), 1 if seed is None else seed, words)


def _precision(experiment: Experiment, given: Given | None) -> float | None:
    half_width = Parameter("precision", "", 1.0, experiment.measures[0].unit, least=0)
    return None if given is None else float(_single(half_width, given))


def _typed(given: Mapping[str, Given]) -> Iterator[str]:
    """The options that `split` has found."""
    for values, option in given.values():
        assert isinstance(values, list)
        for value in values:
            yield from (option, value)


def _stated(name: str) -> Statement:
    """What a file states, or nothing but the experiment."""
    if is_statement(name):
        return read_statement(Path(name).expanduser())
    return Statement(find(name))


def _single(setting: Parameter, given: Given | None) -> Value:
    """The value of a setting that has only one."""
    values = setting.usual if given is None else values_of(setting, given)
    if len(values) > 1:
        assert given is not None
        raise LocalError(f"{given.where} takes one value, not {len(values)}")
    return values[0]


def single_point(plan: Plan, history: int) -> Plan:
    """The plan for one run. Raises `LocalError` if it has several points."""
    if len(plan.jobs) > 1:
        wanted = " and ".join(map(option_of, varied([job.point for job in plan.jobs])))
        raise LocalError(f"--history shows one run: give one value for {wanted}")
    return plan._replace(seed=history // SEED_STRIDE)


def parameters_text(words: Sequence[str]) -> str:
    """The end of the help: the parameters of the experiment that is named among `words`."""
    name, _given = split([word for word in words if word not in ("-h", "--help")])
    if name is None:
        return ""
    return f"\b\n{parameters_table(_stated(name).experiment)}"
