"""One sentence about what a network is doing now, for people that see no dashboard.

Sentences about events say nothing while all goes well: a chain grows without one. So a terminal
also gets a summary a few seconds after the start, and later less and less often.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from nonsuch.text.words import format_duration, format_part, format_rate, plural
from nonsuch.web.picture import Picture
from nonsuch.web.pictures.pool import PoolPart
from nonsuch.web.rows import Job

FIRST_SECONDS = 4.0
"""When the first summary comes: people wait some five seconds before they suspect a fault."""

PAUSE_SECONDS_MAX = 60.0
"""The pause doubles up to this."""

MESSAGE_CHARACTERS = 40


class Summaries:
    """Prints a summary from time to time, if it has changed. Call `wake` at each observation."""

    def __init__(self, picture: Picture, say: Callable[[str], None]) -> None:
        self._picture = picture
        self._say = say
        self._pause = FIRST_SECONDS
        self._last = ""
        self._timer: asyncio.TimerHandle | None = None

    def wake(self) -> None:
        """Plan the next summary, unless it is planned already."""
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(self._pause, self._tell)

    def _tell(self) -> None:
        self._timer = None
        self._pause = min(2 * self._pause, PAUSE_SECONDS_MAX)
        self._picture.take()  # Its changes have no reader, and would take more and more memory.
        text = summary(self._picture)
        if text != self._last:
            self._last = text
            self._say(text)


def summary(picture: Picture) -> str:
    """What the network is doing now."""
    picture.part.settle()
    match picture.part:
        case PoolPart() as part:
            return _pool(part, picture)
        case _:
            return picture.part.summary()


def _pool(part: PoolPart, picture: Picture) -> str:
    rows = picture.board.nodes.rows.values()
    miners = sum(row.role == "miner" and row.state == "up" and row.linked for row in rows)
    who = f"{plural(miners, 'miner')} {'is' if miners == 1 else 'are'} connected"
    running = [job for job in part.jobs.rows.values() if job.state == "running"]
    if not running:
        return f"No job is running; {who}."
    more = f"; {plural(len(running) - 1, 'other job')}" if len(running) > 1 else ""
    return f"{_job(running[-1])}; {who}{more}."


def _job(job: Job) -> str:
    done = format_part(int(job.done), int(job.total), 0)
    rate = f" at {format_rate(job.rate)}" if job.rate else ""
    left = f", {format_duration(job.seconds_left)} left" if job.seconds_left else ""
    return f"Job {job.message[:MESSAGE_CHARACTERS]!r}: {done} done{rate}{left}"
