"""Random histories: a seed gives a list of events, and a failing list is made as short as possible.

A role plays the events against the program, and compares it with a model of the task's rule.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from random import Random
from typing import NamedTuple

from nonsuch.checking.results import Advice, Finding, Wrong
from nonsuch.checking.trial import Trial
from nonsuch.support.system.timers import Timer

History = tuple[object, ...]
"""Events. The `str` of each is a sentence for the program's author."""

FIRST_SEED = 1

REPLAYS_MAX = 2
"""A failure counts only if one of these replays fails too, so that bad luck costs no points."""

SHRINK_SECONDS = 45.0
"""After this time, the report has the shortest history so far. The marks do not depend on it."""


class Attempt(NamedTuple):
    """One run of a step or a history, which took `seconds`. Without a `finding` it has passed."""

    finding: Finding | None
    trial: Trial
    seconds: float
    history: History = ()
    seed: int | None = None

    @property
    def is_wrong(self) -> bool:
        """Whether the program has broken a rule."""
        return isinstance(self.finding, Wrong)


Play = Callable[[History], Awaitable[Attempt]]


@dataclass(frozen=True)
class Histories:
    """The `count` histories of a step. See `history_step`."""

    draws: Sequence[Callable[[Random], Sequence[object]]]
    possible: Callable[[Sequence[object]], Sequence[object]]
    count: int

    def of_seed(self, seed: int) -> History:
        """The same events on each machine, and in each run."""
        draw = self.draws[seed % len(self.draws)]
        return tuple(self.possible(draw(Random(seed))))

    async def worst_attempt(self, play: Play, first_seed: int) -> Attempt:
        """Play all histories. Returns the first that is wrong, or else the first with a finding."""
        seeds = range(first_seed, first_seed + self.count)
        tasks = [asyncio.create_task(self._play_and_confirm(play, seed)) for seed in seeds]
        try:
            for task in tasks:
                if (attempt := await task).is_wrong:
                    return attempt
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        attempts = [task.result() for task in tasks]
        return min(attempts, key=lambda a: (a.finding is None, isinstance(a.finding, Advice)))

    async def _play_and_confirm(self, play: Play, seed: int) -> Attempt:
        history = self.of_seed(seed)
        attempt = await play(history)
        for _ in range(REPLAYS_MAX * attempt.is_wrong):
            if (attempt := await play(history)).is_wrong:
                break
        return attempt._replace(seed=seed)

    async def shrink_failure(self, play: Play, failure: Attempt) -> Attempt:
        """Remove halves, quarters and at last single events, as long as the program fails."""
        timer, played = Timer(SHRINK_SECONDS), {failure.history, ()}

        def shorter() -> History | None:
            options = (tuple(self.possible(rest)) for rest in _shorter_histories(failure.history))
            return next((history for history in options if history not in played), None)

        try:
            while timer.seconds_left > 0 and (history := shorter()):
                played.add(history)
                if (attempt := await play(history)).is_wrong:
                    failure = attempt._replace(seed=failure.seed)
        finally:
            timer.cancel()
        return failure


def _shorter_histories(history: History) -> list[History]:
    """Long parts come first, and of equal parts the last: events after a failure are useless."""
    sizes = [len(history) >> halvings for halvings in range(1, len(history).bit_length())]
    return [
        history[: max(end - size, 0)] + history[end:]
        for size in sizes
        for end in range(len(history), 0, -size)
    ]
