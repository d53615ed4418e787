"""The runs that a study asks for, and how one of them is played in this process."""

from __future__ import annotations

import math
import time
from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple, TypeAlias

from nonsuch.errors import LocalError, plain_number
from nonsuch.study.experiment import Experiment, Luck, Point, Ratio, Run
from nonsuch.study.seeding import seeded
from nonsuch.text.user_scripts import Mistake, mistake_of


class Job(NamedTuple):
    """An experiment and one of its points."""

    experiment: Experiment
    point: Point


class Task(NamedTuple):
    """A run to play: the number of its job, and its seed."""

    job: int
    seed: int


class TimedRun(NamedTuple):
    """A run, and the seconds that it took."""

    run: Run
    seconds: float


Done: TypeAlias = tuple[Task, TimedRun]
NextTask: TypeAlias = Callable[[], Task | None]
Sent: TypeAlias = TimedRun | Mistake


class Here:
    """Plays runs in this process."""

    places = 1

    def __init__(self, jobs: Sequence[Job]) -> None:
        self._jobs = jobs

    def play(self, next_task: NextTask) -> Iterator[Done]:
        """Play tasks, one after the other, until none is left."""
        while task := next_task():
            yield task, checked(play_task(self._jobs, task))


def play_task(jobs: Sequence[Job], task: Task) -> Sent:
    """Play a run. Any exception of the experiment becomes a mistake with its seed and line."""
    (experiment, point), begun = jobs[task.job], time.perf_counter()
    try:
        with seeded(task.seed):
            run = experiment.run(point, task.seed)
        return TimedRun(_normalized(run, experiment), time.perf_counter() - begun)
    except Exception as error:  # noqa: BLE001
        found = mistake_of(error)
        return found._replace(text=f"seed {task.seed}{point.told}: {found.text}")


def _normalized(run: Run, experiment: Experiment) -> Run:
    """The run with the measures of the experiment, in their order, and with plain numbers."""
    if not isinstance(run, Run):
        raise LocalError(f"{experiment.name}.run must return a Run, not {run!r:.60}")
    names = [measure.name for measure in experiment.measures]
    if missing := [name for name in names if name not in run.measures]:
        raise LocalError(f"the run has no measure {missing[0]!r}")
    measures = {name: run.measures[name] for name in names}
    for name, ratio in measures.items():
        if not _is_ratio(ratio):
            raise LocalError(
                f"the measure {name!r} must be a Ratio of two finite numbers, such as"
                f" Ratio(3, 10), not {ratio!r:.60}"
            )
    plain = {name: Ratio(*map(plain_number, ratio)) for name, ratio in measures.items()}
    luck = run.luck and Luck(*map(plain_number, run.luck))
    return Run(plain, plain_number(run.blocks), luck)


def _is_ratio(measured: object) -> bool:
    return isinstance(measured, Ratio) and all(map(math.isfinite, measured))


def checked(sent: Sent) -> TimedRun:
    """The run that `play_task` gave. Raises `LocalError` if that was a mistake."""
    if isinstance(sent, Mistake):
        raise LocalError(str(sent))
    return sent
