"""The jobs of a pool as a table that fits the terminal, with one line for each job."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from itertools import islice
from textwrap import wrap

from nonsuch.cli.terminal import printable
from nonsuch.networks.pool.cli.progress import expected_of, has_end
from nonsuch.networks.pool.facts import DOUBTFUL, HIGHEST
from nonsuch.networks.pool.statistics import JobStatistics
from nonsuch.support.text.formatting import (
    format_age,
    format_characters,
    format_count,
    format_part,
    plural,
)
from nonsuch.support.text.rows import align_columns, shorten_to_width, width_of

JOBS_LISTED_MAX = 50
"""About one screen. A full pool has 50,000 jobs."""

JOB_WIDTH_MAX = 16
"""That of the ids of `submit`. People copy ids, so a longer one is never shortened: if the table is
too wide with it, it gets a line of its own."""

OWNER_WIDTH_MAX = 14
TEXT_WIDTH_MIN = 8
TEXT_WIDTH_WANTED = 24
"""The table has further columns only if this much of the texts remains."""

_GAP_WIDTH = 2
_EXPECTED = "~"

Columns = dict[str, list[str]]


def waiting_lines(jobs: Sequence[JobStatistics]) -> Iterator[str]:
    """One line for each reason why jobs are queued."""
    waiting = defaultdict[str, list[str]](list)
    for job in jobs:
        if job.state == "queued":
            waiting[job.why].append(job.job)
    for why, ids in islice(waiting.items(), JOBS_LISTED_MAX):
        yield printable(f"queued   {ids[0] if len(ids) == 1 else plural(len(ids), 'job')}: {why}")


def listed_jobs(jobs: Sequence[JobStatistics]) -> list[JobStatistics]:
    """The jobs for a short table, in their order. A large batch hides no other owner or state."""
    seen, ranks = Counter[tuple[bool, str, str]](), []
    for index, job in sorted(enumerate(jobs), key=lambda pair: -pair[1].priority):
        seen[group := (job.mine, job.owner, _format_state(job))] += 1
        ranks.append((seen[group], not job.mine, job.state != "running", index))
    return [jobs[index] for index in sorted(rank[-1] for rank in sorted(ranks)[:JOBS_LISTED_MAX])]


def table_lines(jobs: Sequence[JobStatistics], width: int) -> Iterator[str]:
    """The table and its notes, for a terminal of this `width`."""
    columns = _columns_that_fit(jobs, width)
    cells = [[*columns], *zip(*columns.values(), strict=True)]
    titles, *lines = align_columns(cells, left=["job", "owner", "text"]).split("\n")
    yield titles
    for job, cell, line in zip(jobs, columns["job"], lines, strict=True):
        yield from [line] if cell else [printable(job.job), line]
    if any(cell.startswith(_EXPECTED) for cell in columns.get("done", ())):
        yield f"{_EXPECTED} of the expected work; a job with a target may need more than 100%"
    if any(job.doubtful for job in jobs):
        yield from wrap(f"doubtful: {DOUBTFUL}", width)


def _columns_that_fit(jobs: Sequence[JobStatistics], width: int) -> Columns:
    columns, texts = _main_columns(jobs), [printable(job.text) for job in jobs]
    if _table_width(columns) + _GAP_WIDTH + TEXT_WIDTH_MIN > width:
        columns["job"] = [job if width_of(job) <= JOB_WIDTH_MAX else "" for job in columns["job"]]
    text_width = _GAP_WIDTH + min(TEXT_WIDTH_WANTED, max(map(width_of, texts)))
    for title, cells in _optional_columns(jobs).items():
        if _table_width(columns | {title: cells}) + text_width <= width:
            columns[title] = cells
    room = max(TEXT_WIDTH_MIN, width - _table_width(columns) - _GAP_WIDTH)
    return columns | _nonempty_columns({"text": [shorten_to_width(text, room) for text in texts]})


def _main_columns(jobs: Sequence[JobStatistics]) -> Columns:
    owners = ["you" if job.mine else printable(job.owner) for job in jobs]
    has_priorities = any(job.priority for job in jobs)
    return _nonempty_columns(
        {
            "job": [printable(job.job) for job in jobs],
            "state": [*map(_format_state, jobs)],
            "done": [*map(_format_progress, jobs)],
            # The seconds of a finished job say how long it took, not how old it is.
            "age": ["" if job.finished else format_age(job.seconds) for job in jobs],
            "priority": [str(job.priority) for job in jobs if has_priorities],
            "owner": [shorten_to_width(owner, OWNER_WIDTH_MAX) for owner in owners],
        }
    )


def _optional_columns(jobs: Sequence[JobStatistics]) -> Columns:
    has_functions = any(job.function != "sha256" for job in jobs)
    return _nonempty_columns(
        {
            "hash": [printable(job.function) for job in jobs if has_functions],
            "goal": ["highest" if job.wanted == HIGHEST else "" for job in jobs],
            "best nonce": [*map(_format_best_nonce, jobs)],
            "nonces": [format_count(job.total) if has_end(job) else "" for job in jobs],
        }
    )


def _nonempty_columns(columns: Columns) -> Columns:
    return {title: cells for title, cells in columns.items() if any(cells)}


def _table_width(columns: Columns) -> int:
    widths = (max(map(width_of, [title, *cells])) for title, cells in columns.items())
    return sum(widths) + _GAP_WIDTH * (len(columns) - 1)


def _format_state(job: JobStatistics) -> str:
    return "doubtful" if job.doubtful else "finished" if job.finished else job.state


def _format_progress(job: JobStatistics) -> str:
    if job.finished:
        return ""
    if expected := expected_of(job):
        return _EXPECTED + format_part(job.done, expected, 0)
    return format_part(job.done, job.total) if has_end(job) else ""


def _format_best_nonce(job: JobStatistics) -> str:
    return "" if job.nonce is None else format_characters(job.characters) or str(job.nonce)
