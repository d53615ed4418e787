"""What people read about a job and the miners of its pool."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from nonsuch.cli.terminal import printable
from nonsuch.networks.pool.facts import Progressed
from nonsuch.networks.pool.statistics import JobStatistics
from nonsuch.search.progress import how_far
from nonsuch.text.bars import Bar, State, command_bar
from nonsuch.text.words import (
    format_characters,
    format_duration,
    format_hashes,
    format_part,
    plural,
)


def format_silence(seconds: float) -> str:
    """What to say if the pool has not answered for this long."""
    shown = f"{seconds:.0f} s" if seconds < 59.5 else format_duration(seconds)
    return f"the pool has not answered for {shown}"


def format_miners(miners: int, silent: int, unable: int = 0) -> str:
    """The miners of a pool: `12 miners, 7 silent, 1 cannot do this job`."""
    parts = [plural(miners, "miner")]
    parts += [f"{silent} silent"] if silent else []
    parts += [f"{unable} cannot do this job"] if unable else []
    return ", ".join(parts)


def describe_running(jobs: Sequence[JobStatistics]) -> list[str]:
    """The part of a pool's own line that shows one job; empty without jobs."""
    return [f"{job.job} {format_part(job.done, job.total)}" for job in jobs[:1]]


@contextmanager
def job_progress(expected: int | None) -> Iterator[Callable[[Progressed | None, float], None]]:
    """A callback that shows the bar of a job; `expected` is its `expected_work`.

    The callback takes the pool's last report, if there is one, and for how many seconds the pool
    has not answered; 0.0 if it answers.
    """
    bar: Bar[State] = command_bar(lambda state: state, "connecting")
    with bar as show:

        def tell(now: Progressed | None, silent_seconds: float) -> None:
            state = State(None, "connecting") if now is None else _describe_job(now, expected)
            show(State(state.part, format_silence(silent_seconds)) if silent_seconds else state)

        yield tell


def _describe_job(progress: Progressed, expected: int | None) -> State:
    miners = format_miners(progress.miners, progress.silent, progress.unable)
    details = [printable(progress.why) or miners, format_hashes(progress.done)]
    if progress.nonce is not None:
        details.append(f"best nonce {format_characters(progress.characters) or progress.nonce}")
    state = how_far(progress.done, progress.total, progress.rate, expected, details)
    if why := progress.why_waiting:
        return State(state.part, f"{printable(why)}; the job waits for one")
    return state
