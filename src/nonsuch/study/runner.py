"""Playing the points of a study until each is precise enough.

A point gets 10 runs, then 20, 40, 80 and so on. Only at these numbers, and in the order of the
seeds, is its precision looked at. So the table does not depend on the number of processes, or on
which of them is the fastest. Runs beyond the number at which a point is done are not used.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from numbers import Real
from typing import TYPE_CHECKING, NamedTuple, cast

from nonsuch.errors import LocalError, shown
from nonsuch.study.code_hash import code_hash
from nonsuch.study.experiment import Experiment, Run
from nonsuch.study.loading import experiment_of, with_blocks, with_user_code
from nonsuch.study.parameter_values import points_of
from nonsuch.study.reports.results import Results
from nonsuch.study.runs import LocalRunner, PointJob, RunTask, TimedRun
from nonsuch.study.strategies import Strategy
from nonsuch.study.table import Result, best_estimate, check_columns
from nonsuch.support.basics.plain_numbers import plain_number, whole_number
from nonsuch.support.text.formatting import format_duration, plural
from nonsuch.support.text.progress_bars import BarState, observer_of

if TYPE_CHECKING:
    from nonsuch.study.checkpoint import Checkpoint
    from nonsuch.study.workers import ParallelRunner

FIRST_RUNS = 10
RUNS_MAX = FIRST_RUNS * 2**14
"""A point that is still not precise enough after these runs stays as it is: they take two days."""

ANY_PRECISION = math.inf
"""With this precision, each point gets the first ten runs."""

EMPTY_RUNS_MAX = 80
"""A point is done without a value if this number of runs had nothing to measure."""

SEED_STRIDE = 1_000_000
"""Seeds that belong to one study. No point has as many runs."""

SEED_MAX = 10**9


def seed_of(seed: int, run: int) -> int:
    """The seed with which a study plays a run, counted from 0, at every point."""
    return seed * SEED_STRIDE + run


class Progress(NamedTuple):
    """How far a study is.

    `widest` is half the widest interval of the unfinished points, or None until each of them has
    its first runs. Until then, more runs may be left than `runs_left` says. `known` gives all runs
    of each point that are there, in the order of their seeds.
    """

    done: int
    points: int
    runs: int
    widest: float | None
    runs_left: int
    seconds_left: float
    known: Callable[[], list[list[Run]]]

    @property
    def told(self) -> str:
        """In words. The most important parts come first: a narrow terminal cuts the end."""
        left, points = format_duration(self.seconds_left), plural(self.points, "point")
        if self.widest is None:
            return f"first runs of {points} · at least {left} left"
        return f"{self.done} of {points} · widest ± {self.widest:.2g} · about {left} left"

    def state(self) -> BarState:
        """What a bar shows. It can go back, if a point needs more runs than it seemed to."""
        return BarState(self.runs / max(1, self.runs + self.runs_left), self.told)

    def summary(self) -> str:
        """What a bar says at the end."""
        return f"{self.done} of {plural(self.points, 'point')} · {plural(self.runs, 'run')}"


def run(
    experiment: Experiment | type[Experiment | Strategy] | str,
    *,
    precision: float | None = None,
    seed: int = 1,
    blocks: int | None = None,
    processes: int | None = None,
    progress: Callable[[Progress], None] | bool | None = None,
    **values: object,
) -> Results:
    """Simulate an experiment, and return its table: a dict for each point and measure.

    `experiment` is a name from `nonsuch study`, `"FILE.py:CLASS"`, or an `Experiment` of your own.
    `values` has a value for each parameter that you choose, or a list of values. Every combination
    is a point. A `strategy` or a `rule` may also be a class or an object of your own. `blocks`
    is the length of each run; a point has at least ten runs, so short ones give a quick answer.

    By default there is one process for each processor, or only one in a worker of
    `multiprocessing`. `progress=True` shows a bar, and a function is called with a `Progress` after
    each run.

    >>> import nonsuch.study
    >>> rows = nonsuch.study.run("selfish", attacker=[0.25, 0.4], gamma=0.5)  # doctest: +SKIP
    """
    experiment = experiment_of(experiment)
    if blocks is not None:
        experiment = with_blocks(experiment, blocks)
    if progress is not None and any(param.name == "progress" for param in experiment.parameters):
        values["progress"], progress = progress, None  # The experiment's own parameter comes first.
    experiment, chosen = with_user_code(experiment, values)
    points = points_of(experiment, chosen)
    check_columns(experiment, points)
    jobs = [PointJob(experiment, point) for point in points]
    with observer_of(progress, Progress.state, Progress.summary) as observe:
        results = play(jobs, precision=precision, seed=seed, processes=processes, observe=observe)
    return Results.of(results)


def play(
    jobs: Sequence[PointJob],
    *,
    precision: float | None = None,
    seed: int = 1,
    processes: int | None = None,
    checkpoint: Checkpoint | None = None,
    observe: Callable[[Progress], None] | None = None,
) -> list[Result]:
    """Play all jobs until they are precise enough. `observe` is called after each run.

    Without `precision`, each experiment has its own.
    """
    # A browser's tab imports this file too, and has no processes.
    from nonsuch.study.workers import default_processes, open_runner

    study = Study(jobs, plain_number(precision), whole_number(seed, "the seed"))
    processes = whole_number(processes or default_processes(), "processes")
    processes = min(processes, FIRST_RUNS * len(jobs))
    with open_runner(jobs, processes) as runner:
        for progress in study.play(runner, checkpoint):
            if observe is not None:
                observe(progress)
    return study.results()


class Study:
    """All points, and which run is next. Raises `LocalError` for an invalid precision or seed."""

    def __init__(self, jobs: Sequence[PointJob], precision: float | None, seed: int) -> None:
        if precision is not None and not _is_positive_number(precision):
            quoted = shown(precision) if isinstance(precision, int) else f"{precision!r:.60}"
            raise LocalError(f"the precision must be above 0, such as 0.002, not {quoted}")
        if not 0 <= seed <= SEED_MAX:
            raise LocalError(f"the seed must lie between 0 and {SEED_MAX:,}, not {shown(seed)}")
        self._seed = seed
        self._code = code_hash(jobs[0].experiment)  # Now: the reader may edit files meanwhile.
        self._states = [
            _PointRuns(job, precision or job.experiment.precision_at(job.point)) for job in jobs
        ]

    def play(
        self, runner: LocalRunner | ParallelRunner, checkpoint: Checkpoint | None = None
    ) -> Iterator[Progress]:
        """Play until all points are precise enough, and yield after each run."""
        for task, played in () if checkpoint is None else checkpoint.results:
            self._add_run(task, played)
        for task, played in runner.play(self._next_task):
            self._add_run(task, played)
            if checkpoint is not None:
                checkpoint.add(task, played)
            yield self._current_progress(runner.concurrency)

    def _next_task(self) -> RunTask | None:
        """The next run of the point that has the fewest; None if all points are precise enough.

        If all runs that are needed next are being played, this is one that may be needed later.
        """
        unfinished = [number for number, state in enumerate(self._states) if not state.is_done]
        if not unfinished:
            return None
        number = min(unfinished, key=lambda number: (self._states[number].priority(), number))
        return RunTask(number, seed_of(self._seed, self._states[number].take_next_index()))

    def _add_run(self, task: RunTask, played: TimedRun) -> None:
        self._states[task.job].add(task.seed % SEED_STRIDE, played)

    def _current_progress(self, slots: int) -> Progress:
        unfinished = [state for state in self._states if not state.is_done]
        widths = [state.half_width for state in unfinished if state.half_width is not None]
        runs = sum(state.runs for state in self._states)
        mean = math.fsum(state.seconds for state in self._states) / max(1, runs)
        seconds = math.fsum(state.runs_left * (state.run_seconds or mean) for state in unfinished)
        return Progress(
            done=len(self._states) - len(unfinished),
            points=len(self._states),
            runs=runs,
            widest=max(widths) if unfinished and len(widths) == len(unfinished) else None,
            runs_left=sum(state.runs_left for state in unfinished),
            seconds_left=seconds / slots,
            known=lambda: [state.known for state in self._states],
        )

    def results(self) -> list[Result]:
        """All points with the runs that count."""
        return [Result(*state.job, self._seed, state.counted, self._code) for state in self._states]


def _is_positive_number(value: object) -> bool:
    return isinstance(value, Real) and cast("float", value) > 0


class _PointRuns:
    """The runs of one point."""

    def __init__(self, job: PointJob, precision: float) -> None:
        self.job = job
        self.is_done = False
        self.half_width: float | None = None
        """Half the width of the interval when it was last looked at."""
        self._precision = precision
        self._runs: dict[int, Run] = {}
        self.seconds = 0.0
        """How long all runs took."""
        self._wanted = FIRST_RUNS
        self._complete = 0
        """All runs below this index are there."""
        self._next = 0

    @property
    def counted(self) -> list[Run]:
        """The runs that count, in the order of their seeds."""
        return [self._runs[index] for index in range(self._wanted)]

    @property
    def known(self) -> list[Run]:
        """All runs that are there, in the order of their seeds."""
        return [self._runs[index] for index in sorted(self._runs)]

    def priority(self) -> tuple[bool, int]:
        """What to compare to find the point whose turn it is."""
        return self._next >= self._wanted, self._next

    def take_next_index(self) -> int:
        """The index of the next run that is not there yet."""
        while self._next in self._runs:
            self._next += 1
        self._next += 1
        return self._next - 1

    def add(self, index: int, played: TimedRun) -> None:
        """Take a run in, and look at the precision if all that are wanted are there."""
        self._runs[index] = played.run
        self.seconds += played.seconds
        while self._complete in self._runs:
            self._complete += 1
            if self._complete == self._wanted and not self.is_done:
                self._finish_or_double_runs()

    def _finish_or_double_runs(self) -> None:
        estimate = best_estimate(self.counted, self.job.experiment.measures[0])
        self.half_width = None if estimate is None else estimate.half_width
        enough = self.half_width is not None and self.half_width <= self._precision
        if enough or self._wanted >= (EMPTY_RUNS_MAX if estimate is None else RUNS_MAX):
            self.is_done = True
        else:
            self._wanted *= 2

    @property
    def runs(self) -> int:
        """The number of runs that are there."""
        return len(self._runs)

    @property
    def run_seconds(self) -> float:
        """How long a run takes; 0.0 if that is unknown."""
        return self.seconds / len(self._runs) if self._runs else 0.0

    @property
    def runs_left(self) -> int:
        """The number of runs that are probably missing: four times as many halve the interval."""
        if self.half_width is None:
            return max(0, self._wanted - len(self._runs))  # Later runs may overtake a slow one.
        looked_at = self._wanted // 2
        stages = math.ceil(math.log2(min(self.half_width / self._precision, RUNS_MAX)) * 2)
        return max(0, min(looked_at * 2 ** max(1, stages), RUNS_MAX) - len(self._runs))
