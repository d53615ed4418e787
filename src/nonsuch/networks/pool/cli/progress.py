"""What people read about a job and the miners of its pool."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from nonsuch.cli.terminal import printable
from nonsuch.networks.pool.facts import Progressed
from nonsuch.networks.pool.statistics import JobStatistics
from nonsuch.search.progress import bar_state
from nonsuch.support.text.formatting import (
    format_characters,
    format_duration,
    format_hashes,
    format_part,
    format_rate,
    plural,
)
from nonsuch.support.text.progress_bars import Bar, BarState, command_bar

ShowProgress = Callable[[Progressed | None, float], None]

ENDLESS_NONCES_MIN = 10**19
"""A job with this many nonces was submitted without --upto, and has nearly all 2**64."""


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


def expected_of(job: Progressed | JobStatistics) -> int | None:
    """The expected work of a job; None if its range, which may end sooner, is the measure."""
    return int(job.expected) if 1 <= job.expected < job.total else None


def has_end(job: Progressed | JobStatistics) -> bool:
    """Whether a part of the job's range says anything."""
    return job.total < ENDLESS_NONCES_MIN


def format_done(job: Progressed | JobStatistics) -> str:
    """How far a job is: `37% of the expected work`, `99.9%`, or else `1,000 hashes`."""
    if expected := expected_of(job):
        return f"{format_part(job.done, expected, 0)} of the expected work"
    return format_part(job.done, job.total) if has_end(job) else format_hashes(job.done)


def describe_running(jobs: Sequence[JobStatistics]) -> list[str]:
    """The part of a pool's own line that shows one job: the oldest that runs, if one does."""
    if not jobs:
        return []
    job = min(jobs, key=lambda job: (job.paused, bool(job.why)))
    return [f"{job.job} {'paused at ' * job.paused}{format_done(job)}"]


@contextmanager
def job_progress(expected: int | None) -> Iterator[ShowProgress]:
    """A callback that shows the bar of a job; `expected` is for a pool that does not report it.

    The callback takes the pool's last report, if there is one, and for how many seconds the pool
    has not answered; 0.0 if it answers.
    """
    bar: Bar[BarState] = command_bar(lambda state: state, "connecting")
    with bar as show:

        def update(now: Progressed | None, silent_seconds: float) -> None:
            state = BarState(None, "connecting") if now is None else _job_bar_state(now, expected)
            show(BarState(state.part, format_silence(silent_seconds)) if silent_seconds else state)

        yield update


def _job_bar_state(progress: Progressed, expected: int | None) -> BarState:
    miners = format_miners(progress.miners, progress.silent, progress.unable)
    details = [printable(progress.why) or miners, format_hashes(progress.done)]
    if progress.nonce is not None:
        details.append(f"best nonce {format_characters(progress.characters) or progress.nonce}")
    if progress.count > 1:
        details.insert(0, f"{progress.found:,} of {progress.count:,} proofs")
    state = _bar_state_with_eta(progress, expected, details)
    why = printable(progress.why_waiting)
    return BarState(state.part, f"{why}; the job is queued") if why else state


def _bar_state_with_eta(progress: Progressed, expected: int | None, details: list[str]) -> BarState:
    expected = expected_of(progress) if progress.expected else expected
    if expected is None and not has_end(progress):
        return BarState(None, " · ".join([format_rate(progress.rate), *details]))
    if expected is not None and progress.count > 1 and progress.rate > 0:
        # Each proof that is found shortens the wait, which the hashes alone do not.
        seconds = expected * (1 - progress.found / progress.count) / progress.rate
        words = [f"about {format_duration(seconds)} left on average", format_done(progress)]
        return BarState(progress.found / progress.count, " · ".join([*words, *details]))
    return bar_state(progress.done, progress.total, progress.rate, expected, details)
