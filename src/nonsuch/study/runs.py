"""The runs that a study asks for, and how one of them is played in this process."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple

from nonsuch.errors import LocalError
from nonsuch.study.experiment import Experiment, Luck, Point, Ratio, Run
from nonsuch.study.seeding import seeded
from nonsuch.support.basics.plain_numbers import plain_number
from nonsuch.support.text.user_scripts import Mistake, mistake_of


class PointJob(NamedTuple):
    """An experiment and one of its points."""

    experiment: Experiment
    point: Point


class RunTask(NamedTuple):
    """A run to play: the number of its job, and its seed."""

    job: int
    seed: int


class TimedRun(NamedTuple):
    """A run, and the seconds that it took."""

    run: Run
    seconds: float


type DoneRun = tuple[RunTask, TimedRun]
type NextTask = Callable[[], RunTask | None]
type Outcome = TimedRun | Mistake


class LocalRunner:
    """Plays runs in this process."""

    concurrency = 1

    def __init__(self, jobs: Sequence[PointJob]) -> None:
        self._jobs = jobs

    def play(self, next_task: NextTask) -> Iterator[DoneRun]:
        """Play tasks, one after the other, until none is left."""
        while task := next_task():
            yield task, unwrap_run(play_task(self._jobs, task))


def play_task(jobs: Sequence[PointJob], task: RunTask) -> Outcome:
    """Play a run. Any exception of the experiment becomes a mistake with its seed and line."""
    (experiment, point), begun = jobs[task.job], time.perf_counter()
    try:
        with seeded(task.seed):
            run = experiment.run(point, task.seed)
        return TimedRun(_normalize_run(run, experiment), time.perf_counter() - begun)
    except Exception as error:  # noqa: BLE001
        mistake = mistake_of(error)
        return mistake._replace(text=f"seed {task.seed}{point.told}: {mistake.text}")


def _normalize_run(run: Run, experiment: Experiment) -> Run:
    """The run with the measures of the experiment, in their order, and with plain numbers."""
    if not isinstance(run, Run):
        raise LocalError(f"{experiment.name}.run must return a Run, not {run!r:.60}")
    names = [measure.name for measure in experiment.measures]
    if missing := [name for name in names if name not in run.measures]:
        raise LocalError(f"the run has no measure {missing[0]!r}")
    measures = {name: run.measures[name] for name in names}
    for name, ratio in measures.items():
        if not _is_finite_ratio(ratio):
            raise LocalError(
                f"the measure {name!r} must be a Ratio of two finite numbers, such as"
                f" Ratio(3, 10), not {ratio!r:.60}"
            )
    plain = {name: Ratio(*map(plain_number, ratio)) for name, ratio in measures.items()}
    luck = run.luck and Luck(*map(plain_number, run.luck))
    return Run(plain, plain_number(run.blocks), luck)


def _is_finite_ratio(measured: object) -> bool:
    return isinstance(measured, Ratio) and all(map(math.isfinite, measured))


def unwrap_run(outcome: Outcome) -> TimedRun:
    """The run that `play_task` gave. Raises `LocalError` if that was a mistake."""
    if isinstance(outcome, Mistake):
        raise LocalError(str(outcome))
    return outcome
