"""A study whose page grows while it is played, on a dashboard or in a browser's tab."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from nonsuch.study.experiment import Experiment, Point, Run
from nonsuch.study.files import is_statement
from nonsuch.study.jobs import Job
from nonsuch.study.running import Progress
from nonsuch.study.table import Result
from nonsuch.study.values import chosen
from nonsuch.study.web.fleet import StudyFleet
from nonsuch.study.web.plot import StudyPlot
from nonsuch.system import quoting
from nonsuch.system.clock import monotonic
from nonsuch.text.program import option_of, program

DRAWN_SECONDS = 1.0
"""Least time between two drawings of the plot."""

DRAWING_SHARE = 0.05
"""Largest part of the time that drawing may take."""


def command_of(name: str, experiment: Experiment, point: Point, seed: int) -> str:
    """The command line that shows a run again. `name` is what the reader gave for the experiment.

    A parameter with its only usual value is left out, unless a file may state another one.
    """
    words = ["study", name]
    stated = experiment.parameters if is_statement(name) else chosen(experiment, point)
    for parameter in stated:
        value = point[parameter.name]
        text = value if isinstance(value, str) else f"{value:.15g}"
        words += [option_of(parameter.name), text]
    return f"{program()} {quoting.join([*words, '--history', str(seed), '--serve'])}"


class Watched:
    """The `fleet` of a study, and its plot. `name` is what the reader gave for the experiment.

    `in_loop` calls a function in the event loop of the fleet.
    """

    def __init__(
        self,
        name: str,
        jobs: Sequence[Job],
        seed: int,
        in_loop: Callable[[Callable[[], None]], object],
    ) -> None:
        self._plot = StudyPlot(jobs, seed)
        command = partial(command_of, name, jobs[0].experiment)
        self.fleet = StudyFleet(jobs, seed, self._plot.names, command)
        self._in_loop = in_loop
        self._draw_at = 0.0

    def tell(self, now: Progress) -> None:
        """Draw the plot again if it is time."""
        begun = monotonic()
        if begun >= self._draw_at:
            state = now.told
            self._draw(f"{state[:1].upper()}{state[1:]}", now.known())
            took = monotonic() - begun
            self._draw_at = begun + max(DRAWN_SECONDS, took / DRAWING_SHARE)

    def finish(self, results: Sequence[Result]) -> None:
        """Draw the results as the table has them."""
        runs = sum(len(result.runs) for result in results)
        self._draw(f"The study is done after {runs:,} runs.", [result.runs for result in results])

    def _draw(self, state: str, runs: Sequence[Sequence[Run]]) -> None:
        self._in_loop(partial(self.fleet.draw, state, self._plot.panels(runs)))
