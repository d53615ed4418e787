"""The dashboard of a study: its plot, and the blocks of a run that a reader chooses in it.

The product's own miners play that run, which takes a second or two. What they report becomes a
recording, so the blocks can be watched as they come, at any speed, forward and back. All open pages
show the same run.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from time import monotonic

import msgspec

from nonsuch.errors import LocalError
from nonsuch.study.block_history import RunHistory, play_history, why_no_history
from nonsuch.study.experiment import Experiment, Point, Run
from nonsuch.study.parameter_values import chosen_parameters
from nonsuch.study.plots.graph import title_of
from nonsuch.study.runner import Progress, seed_of
from nonsuch.study.runs import PointJob
from nonsuch.study.table import Result
from nonsuch.study.toml_files import is_study_file
from nonsuch.study.web import rows
from nonsuch.study.web.picture import BlockSent, BlockWithheld, HistoryBegun, StudyDrawn
from nonsuch.study.web.plot import StudyPlot
from nonsuch.support.system import quoting
from nonsuch.support.text.program_name import option_of, program
from nonsuch.support.text.user_scripts import describe_mistake
from nonsuch.web.feed import Feed
from nonsuch.web.fleet import Fleet
from nonsuch.web.observations import Observation, observed_fact
from nonsuch.web.picture import Picture
from nonsuch.web.recording import FORMAT, VERSION, Recording, RecordingHeader
from nonsuch.web.replay import SPEED_MAX, SPEED_MIN, Replay
from nonsuch.web.rows import About

BLOCK_SECONDS = 0.6
"""Mean time between two blocks if a history is played, so that each of them can be seen."""

FLEET = ""
"""The node that reports what no miner does."""

DRAWN_SECONDS = 1.0
"""Least time between two drawings of the plot."""

DRAWING_SHARE = 0.05
"""Largest part of the time that drawing may take."""


class _StudyFeed(Feed):
    """A feed that shows the latest plot beside any moment of a history."""

    drawn = StudyDrawn(rows.Study(), {})

    def draw(self, drawn: StudyDrawn) -> None:
        """Replace the plot."""
        self.drawn = drawn
        self.observe(observed_fact(drawn, FLEET, self.at))

    def show(self, picture: Picture) -> None:
        """See `Feed`."""
        picture.fold(observed_fact(self.drawn, FLEET, picture.at))
        super().show(picture)


class StudyFleet(Fleet):
    """A study as a fleet: its plot grows, and it can play runs and replay the one that is shown.

    `name` is what the reader gave for the experiment. Call all methods in the event loop of the
    dashboard. Only `show_progress` and `finish` may run in another thread, if `in_loop` calls a
    function in that loop.
    """

    def __init__(
        self,
        name: str,
        jobs: Sequence[PointJob],
        seed: int,
        in_loop: Callable[[Callable[[], None]], object] = lambda draw: draw(),
    ) -> None:
        experiment = jobs[0].experiment
        title = f"{experiment.name}: {experiment.question}" if experiment.question else ""
        super().__init__(About("study", title=title or experiment.name, virtual=True))
        self._jobs = jobs
        self._seed = seed
        self._name = name
        self._plot = StudyPlot(jobs, seed)
        self._in_loop = in_loop
        self._draw_at = 0.0
        self._history: Replay | None = None
        self._clock: asyncio.Task[None] | None = None
        self._playing = asyncio.Lock()
        self._showing = asyncio.Lock()
        self._over = asyncio.Event()
        self.feed = _StudyFeed(Picture(self._about), clock=lambda: self.at)

    @property
    def at(self) -> float:
        """The present time in the history that is shown, in virtual seconds."""
        return 0.0 if self._history is None else self._history.at

    def show_progress(self, progress: Progress) -> None:
        """Draw the plot again if it is time."""
        begun = monotonic()
        if begun >= self._draw_at:
            state = progress.told
            self._redraw_plot(f"{state[:1].upper()}{state[1:]}", progress.known())
            took = monotonic() - begun
            self._draw_at = begun + max(DRAWN_SECONDS, took / DRAWING_SHARE)

    def finish(self, results: Sequence[Result]) -> None:
        """Draw the results as the table has them."""
        runs = [result.runs for result in results]
        self._redraw_plot(f"The study is done after {sum(map(len, runs)):,} runs.", runs)

    def _redraw_plot(self, state: str, runs: Sequence[Sequence[Run]]) -> None:
        self._in_loop(partial(self.draw, state, self._plot.panels(runs)))

    def draw(self, state: str, panels: dict[str, rows.Panel]) -> None:
        """Show the plot as it is now. `state` says how far the study is."""
        why_not = why_no_history(self._jobs[0].experiment)
        self.feed.draw(StudyDrawn(rows.Study(state, why_not), panels))

    async def play(self, point: int, run: int) -> str:
        """See `Fleet`. Raises `LocalError` if miners cannot play this point."""
        if not 0 <= point < len(self._jobs):
            raise LocalError(f"there is no point {point}: this study has {len(self._jobs)}")
        if self._playing.locked():
            raise LocalError("another run is being simulated: choose again in a moment")
        async with self._playing:
            history, recording = await self._simulate_in_thread(point, run)
            async with self._showing:
                await self._show_recording(recording, history.interval)
        seed, name = seed_of(self._seed, run), self._plot.names[point]
        return f"{len(history.blocks)} blocks of seed {seed} at {name} are shown."

    async def rest(self) -> None:
        """Wait while a chosen run is prepared. A study that shares this thread would delay it."""
        async with self._playing:
            pass

    async def _simulate_in_thread(self, point: int, run: int) -> tuple[RunHistory, Recording]:
        """Play a run in a thread, and record it. Raises `LocalError` if the dashboard stops."""
        work = asyncio.ensure_future(asyncio.to_thread(self._simulate_and_record, point, run))
        over = asyncio.ensure_future(self._over.wait())
        await asyncio.wait([work, over], return_when=asyncio.FIRST_COMPLETED)
        over.cancel()
        if self._over.is_set():  # Also if the run is done: its clock would never be stopped.
            raise LocalError("this dashboard is stopping")
        return work.result()

    def _simulate_and_record(self, point: int, run: int) -> tuple[RunHistory, Recording]:
        job, name, seed = self._jobs[point], self._plot.names[point], seed_of(self._seed, run)
        history = _play_history_guarded(job, seed)
        command = command_of(self._name, job.experiment, job.point, seed)
        measures = _format_measures(job.experiment, history.run)
        blocks, plotters = len(history.blocks), tuple(history.plotters)
        row = rows.History(point, run, seed, name, command, blocks, plotters, dict(measures))
        return history, _recording_of(history, HistoryBegun(row, history.shares), self._about.title)

    async def _show_recording(self, recording: Recording, interval: float) -> None:
        """Show the end of a history, from where readers can go back."""
        await self._stop_replay_clock()
        speed = min(SPEED_MAX, max(SPEED_MIN, interval / BLOCK_SECONDS))
        self._history = Replay(recording, speed=speed, paused=True, feed=self.feed)
        await self._history.seek(recording.end)
        if not self._over.is_set():  # Otherwise nothing would stop it.
            self._clock = asyncio.create_task(self._history.run())

    async def replay(self, at: float | None, paused: bool | None, speed: float | None) -> str:
        """See `Fleet`."""
        async with self._showing:
            return await self._require_replay().replay(at, paused, speed)

    async def step(self) -> str:
        """See `Fleet`."""
        async with self._showing:
            return await self._require_replay().step()

    def _require_replay(self) -> Replay:
        if self._history is None:
            raise LocalError("choose a point of the plot first: this moves the clock of its blocks")
        return self._history

    async def _stop_replay_clock(self) -> None:
        if self._clock is not None:
            self._clock.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._clock

    async def close(self) -> None:
        """Stop the clock, and answer a reader who waits for a run."""
        self._over.set()
        await self._stop_replay_clock()


def _play_history_guarded(job: PointJob, seed: int) -> RunHistory:
    """Play a run. An experiment or a strategy of the reader may raise anything."""
    try:
        return play_history(job.experiment, job.point, seed)
    except LocalError:
        raise
    except Exception as error:
        raise LocalError(f"seed {seed}: {describe_mistake(error)}") from error


def _format_measures(experiment: Experiment, run: Run) -> Iterator[tuple[str, str]]:
    """What these blocks alone would give, by the titles of the measures."""
    for measure in experiment.measures:
        part, whole = run.measures[measure.name]
        yield title_of(measure), f"{measure.scale * part / whole:.3g}" if whole else "–"


def _recording_of(history: RunHistory, begun: HistoryBegun, title: str) -> Recording:
    recording = Recording(RecordingHeader(FORMAT, VERSION, "study", title, 0.0, virtual=True))
    encode = msgspec.json.Encoder().encode
    recording.add(encode(observed_fact(begun, FLEET, 0.0)))
    for observation in sorted(_history_observations(history), key=lambda fact: fact.at):
        recording.add(encode(observation))
    return recording


def _history_observations(history: RunHistory) -> Iterator[Observation]:
    """All facts. Those with the same time are in the right order."""
    for report in history.reports:
        yield observed_fact(report.fact, report.node, report.seconds)
    for block in history.blocks:
        if block.was_secret:
            yield observed_fact(BlockWithheld(block.block), block.finder, block.found)
        if block.was_secret and block.sent is not None:
            yield observed_fact(BlockSent(block.block), block.finder, block.sent)


def command_of(name: str, experiment: Experiment, point: Point, seed: int) -> str:
    """The command line that shows a run again. `name` is what the reader gave for the experiment.

    A parameter with its only usual value is left out, unless a file may state another one.
    """
    words = ["study", name]
    stated = experiment.parameters if is_study_file(name) else chosen_parameters(experiment, point)
    for parameter in stated:
        value = point[parameter.name]
        text = value if isinstance(value, str) else f"{value:.15g}"
        words += [option_of(parameter.name), text]
    return f"{program()} {quoting.join([*words, '--history', str(seed), '--serve'])}"
