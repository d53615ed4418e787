"""What a reader asks of `nonsuch study`: an experiment, values of its parameters, and a seed."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from nonsuch import LocalError
from nonsuch.study.cli.tables import parameters_table
from nonsuch.study.experiment import Experiment, Parameter, Value
from nonsuch.study.loading import find_experiment
from nonsuch.study.paper import Paper
from nonsuch.study.parameter_values import Given, check_name, points_of, values_of, varying
from nonsuch.study.runner import SEED_MAX, SEED_STRIDE
from nonsuch.study.runs import PointJob
from nonsuch.study.table import check_columns
from nonsuch.study.toml_files import StudyFile, is_study_file, read_study_file
from nonsuch.support.system import quoting
from nonsuch.support.text.program_name import NAME, option_of

OWN_OPTIONS = (
    *("precision", "seed", "processes", "out", "plot", "json", "verify", "quick", "help"),
    *("serve", "history", "port", "host", "alias", "token-file", "paper"),
)


class StudyPlan(NamedTuple):
    """What to play, how precisely, and with which seed. `words` are those that chose the jobs.

    Without a precision, each point has that of its experiment.
    """

    jobs: Sequence[PointJob]
    precision: float | None
    seed: int
    words: Sequence[str]

    @property
    def command(self) -> str:
        """The command line that plays the same on any machine."""
        precision = () if self.precision is None else ("--precision", f"{self.precision:.15g}")
        words = [NAME, "study", *self.words, *precision, "--seed", str(self.seed)]
        return quoting.join_portable(words)


def split_words(words: Sequence[str]) -> tuple[str | None, dict[str, Given]]:
    """Find the experiment and the values of its parameters among words that Click does not know."""
    options: dict[str, Given] = {}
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
        options[name] = Given(values[name], option)
    if len(names) > 1:
        raise LocalError(
            f"extra argument {names[1][:80]!r}: put commas without spaces between several values,"
            " and an option before them, such as --delay 1,2"
        )
    return (names[0] if names else None), options


def plan_study(
    name: str, options: Mapping[str, Given], precision: str | None, seed: int | None
) -> StudyPlan:
    """Read the file, if there is one. Options come before what it says."""
    experiment, values, stated_precision, stated_seed = _load_study(name)
    names = [parameter.name for parameter in experiment.parameters]
    for key, setting in options.items():
        check_name(key, (*names, *OWN_OPTIONS), f"{setting.where} is unknown")
    points = points_of(experiment, {**values, **options})
    check_columns(experiment, points)
    if precision is not None:
        stated_precision = Given(precision, "--precision")
    if seed is not None:
        stated_seed = Given(seed, "--seed")
    jobs = [PointJob(experiment, point) for point in points]
    half_width = _parse_precision(experiment, stated_precision)
    seed = int(_parse_single_value(Parameter("seed", "", 1, least=0, most=SEED_MAX), stated_seed))
    return StudyPlan(jobs, half_width, seed, [name, *_options_as_argv(options)])


def plan_paper(paper: Paper, precision: str | None, seed: int | None) -> StudyPlan:
    """The plan for all numbers of a paper that can be played."""
    setting = Given(paper.precision if precision is None else precision, "--precision")
    jobs = [PointJob(paper.experiment, point) for point in paper.points()]
    half_width = _parse_precision(paper.experiment, setting)
    return StudyPlan(jobs, half_width, 1 if seed is None else seed, ("--paper", paper.name))


def _parse_precision(experiment: Experiment, setting: Given | None) -> float | None:
    half_width = Parameter("precision", "", 1.0, experiment.measures[0].unit, least=0)
    return None if setting is None else float(_parse_single_value(half_width, setting))


def _options_as_argv(options: Mapping[str, Given]) -> Iterator[str]:
    for values, option in options.values():
        assert isinstance(values, list)
        for value in values:
            yield from (option, value)


def _load_study(name: str) -> StudyFile:
    """What a file states, or nothing but the experiment."""
    if is_study_file(name):
        return read_study_file(Path(name).expanduser())
    return StudyFile(find_experiment(name))


def _parse_single_value(setting: Parameter, value: Given | None) -> Value:
    values = setting.usual if value is None else values_of(setting, value)
    if len(values) > 1:
        assert value is not None
        raise LocalError(f"{value.where} takes one value, not {len(values)}")
    return values[0]


def single_point(plan: StudyPlan, history: int) -> StudyPlan:
    """The plan for one run. Raises `LocalError` if it has several points."""
    if len(plan.jobs) > 1:
        wanted = " and ".join(map(option_of, varying([job.point for job in plan.jobs])))
        raise LocalError(f"--history shows one run: give one value for {wanted}")
    return plan._replace(seed=history // SEED_STRIDE)


def parameters_text(words: Sequence[str]) -> str:
    """The end of the help: the parameters of the experiment that is named among `words`."""
    name, _given = split_words([word for word in words if word not in ("-h", "--help")])
    if name is None:
        return ""
    return f"\b\n{parameters_table(_load_study(name).experiment)}"
