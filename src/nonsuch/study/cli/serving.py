"""What `nonsuch study --serve` and `--history` add: a dashboard beside the study, and its runs.

The dashboard has a thread of its own. So the study runs as it does without one, and Ctrl-C and the
terminal stay with the command.
"""

from __future__ import annotations

from collections.abc import Coroutine, Sequence
from typing import TYPE_CHECKING, TypeVar

from nonsuch.search.engines.loop import Loop
from nonsuch.study.jobs import Job
from nonsuch.system.waiting import result_of

if TYPE_CHECKING:
    from nonsuch.cli.dashboards import Dashboards

T = TypeVar("T")


class StudyPage:
    """The page of a study, which grows with it. Use it in a `with` block.

    `name` is what the reader gave for the experiment.
    """

    def __init__(self, name: str, jobs: Sequence[Job], seed: int, dashboards: Dashboards) -> None:
        from nonsuch.study.web.watching import Watched  # It imports much.

        self.watched = Watched(name, jobs, seed, lambda draw: self._loop.call(draw))
        self._fleet = self.watched.fleet
        self._dashboards = dashboards

    def __enter__(self) -> StudyPage:
        self._loop: Loop = Loop("nonsuch-dashboard")
        try:
            self._served = self._wait(self._dashboards.serve(self._fleet.feed, self._fleet))
        except BaseException:
            self._loop.close()
            raise
        return self

    def __exit__(self, *_error: object) -> None:
        self._wait(self._fleet.close())
        self._wait(self._served.close())
        self._loop.close()

    def _wait(self, work: Coroutine[object, object, T]) -> T:
        """Do something in the thread of the dashboard."""
        return result_of(self._loop.start(work))

    def play(self, run: int) -> None:
        """Show a run of the first point."""
        self._wait(self._fleet.play(0, run))
