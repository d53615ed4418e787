"""The ledger of a race in a world: a list in the place of a file, and what serves it to processes.

Live, each process that has the file open serves it to its core; here an `Owner` does.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from functools import partial

from nonsuch.networks.race import messages
from nonsuch.networks.race.ledger import key_of
from nonsuch.networks.race.ledger_position import LedgerIndex
from nonsuch.networks.race.ledger_requests import Answers, RaceLedger, Watches, asker_of
from nonsuch.networks.race.messages import Asked, Enter, Leave, Question, Told
from nonsuch.node import LOCAL, Core, Received
from nonsuch.scenarios.base import Broken
from nonsuch.sim.world import World

FILE_SECONDS = 0.01
"""How long a question takes: a disk is written."""

FILE_SECONDS_MAX = 0.05
"""How long a slow owner may take for one question, and to notice that the file has changed."""

FAILURE = 0.05
"""How often it cannot be written, as when a disk is full for a moment."""


class LedgerFile:
    """The entries and the posted claims, which outlive every process."""

    def __init__(self, world: World, entries: list[dict[str, object]]) -> None:
        self.world = world
        self.entries = entries
        self.posted: list[messages.Claim] = []
        self._owners: list[Owner] = []

    def slow_owner(self, name: str) -> Owner:
        """One more process that has the file open, and notices what others write."""
        self._owners.append(Owner(self, name, slow=True))
        return self._owners[-1]

    def write(self, writer: Owner, entries: list[dict[str, object]]) -> None:
        """One owner appends, and all others notice."""
        if entries:
            self.entries += entries
            self._changed(entries, writer)

    def replace(self, entries: list[dict[str, object]]) -> None:
        """A person puts another file there."""
        self.entries = entries
        self._changed(entries)

    def _changed(self, entries: list[dict[str, object]], writer: Owner | None = None) -> None:
        self.world.note("file", entries)
        for owner in self._owners:
            if owner is not writer:
                owner.look_later()


class _Watched:
    """The races that nodes have entered, and must hear of: kept apart from the ledger's owner."""

    def __init__(self) -> None:
        self._open: dict[tuple[int, bytes, int], Enter] = {}
        self._index = LedgerIndex()

    def served(self, questions: Sequence[Question | Asked], answers: Answers) -> None:
        """These questions are answered, or wait for an answer."""
        for node, question in map(asker_of, questions):
            if isinstance(question, Enter):
                self._open[node, key_of(question.text), question.number] = question
            elif isinstance(question, Leave):
                self._drop(node)
        for answer in answers:
            node, said = LOCAL, answer
            if isinstance(answer, Told):
                node, said = answer.connection, answer.answer
            if isinstance(said, messages.Won | messages.Lost):
                self._open.pop((node, said.key, said.number), None)
            elif isinstance(said, messages.Replaced):
                self._drop(node, said.epoch)

    def _drop(self, node: int, epoch: float = math.inf) -> None:
        self._open = {
            race: enter
            for race, enter in self._open.items()
            if race[0] != node or enter.epoch > epoch
        }

    def forgotten(self, entries: Sequence[dict[str, object]]) -> Enter | None:
        """One that is decided, and whose node was not told."""
        self._index.update(entries)
        enters = self._open.values()
        return next((each for each in enters if Watches().handle(each, self._index)), None)


class Owner:
    """Serves the file to one process: what it knows dies with that, and the entries do not.

    It is called with what the core says to `LOCAL`. A `slow` one does everything in its turn, after
    a drawn time, and cannot always write.
    """

    def __init__(self, file: LedgerFile, name: str, *, slow: bool = False) -> None:
        self._file = file
        self._world = file.world
        self._name = name
        self._slow = slow
        self._busy_until = 0.0
        self._begin(None)

    def _begin(self, core: Core | None) -> None:
        self._core = core
        self._ledger = RaceLedger()
        self._watched = _Watched()

    def __call__(self, message: object) -> None:
        """The core has a question."""
        core = self._world.core(self._name)
        if core is not self._core:
            self._begin(core)
        assert isinstance(message, Question | Asked), "a core asks nothing else"
        assert self._ledger.ask(message), "the file is never away for long"
        if isinstance(message, messages.Claim):
            self._file.posted.append(message)
        if self._slow:
            self._later(partial(self._serve, 1))
        else:
            self._serve(1)

    def look_later(self) -> None:
        """The file has changed."""
        if self._core is not None:
            self._later(partial(self._serve, 0))

    def _serve(self, questions_max: int) -> None:
        questions = self._ledger.begin(questions_max)
        entries = self._ledger.serve(self._file.entries, self._file.posted)
        if self._slow and self._world.rng.random() < FAILURE:
            self._later(partial(self._serve, questions_max))
            return
        self._file.write(self, entries)
        self._file.posted = [each for each in self._file.posted if each not in questions]
        answers = self._ledger.finish()
        for answer in answers:
            self._later(partial(self._world.deliver, self._name, Received(LOCAL, answer)))
        if self._slow:
            self._watched.served(questions, answers)
            if (enter := self._watched.forgotten(self._file.entries)) is not None:
                raise Broken(f"{self._name} is never told that it has lost {enter}")

    def _later(self, action: Callable[[], None]) -> None:
        """Do this soon, unless the process has died."""
        at = self._world.seconds + FILE_SECONDS
        if self._slow:
            wait = self._world.rng.uniform(0, FILE_SECONDS_MAX)
            at = self._busy_until = max(self._busy_until, self._world.seconds) + wait
        self._world.at_process(self._name, self._core, at, action)
