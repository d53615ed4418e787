"""The ledger of a race in a world: a list in place of a file, and what serves it to processes.

Live, each process that has the file open serves it to its core; here an `FileOwner` does.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from functools import partial

from msgspec.structs import replace

from nonsuch.errors import LocalError
from nonsuch.networks.race import facts, messages
from nonsuch.networks.race.ledger import key_of
from nonsuch.networks.race.ledger_link import KEEPER
from nonsuch.networks.race.ledger_position import LedgerIndex
from nonsuch.networks.race.ledger_requests import Answers, ServedLedger, Watches, asker_of
from nonsuch.networks.race.messages import Asked, Enter, Leave, Question, Told
from nonsuch.node import LOCAL, Core, Received
from nonsuch.scenarios.base import Broken
from nonsuch.sim.world import World

FILE_SECONDS = 0.01
"""How long a question takes: a disk is written."""

FILE_SECONDS_MAX = 0.05
"""How long a slow owner may take for one question, and to notice that the file has changed."""

POSTED_SECONDS = 10.0
"""As beside a real file, an older claim is deleted: its process may have been killed."""

FAILURE = 0.05
"""How often it cannot be written, as when a disk is full for a moment."""


class MemoryFile:
    """The entries and the posted claims, which outlive every process.

    `damage` has invalid entries at the end of the file, until a person repairs it. `written` has
    the time and the text of each entry that a node has added.
    """

    def __init__(self, world: World, entries: list[dict[str, object]]) -> None:
        self.world = world
        self.entries = entries
        self.written: list[tuple[float, object]] = []
        self.posted: list[messages.Claim] = []
        self.damage: list[dict[str, object]] = []
        self._owners: list[FileOwner] = []

    def slow_owner(self, name: str) -> FileOwner:
        """One more process that has the file open, and notices what others write."""
        self._owners.append(FileOwner(self, name, slow=True))
        return self._owners[-1]

    def post(self, claim: messages.Claim) -> None:
        """Show a claim to the other processes."""
        self.posted.append(claim)
        self.world.at(self.world.seconds + POSTED_SECONDS, partial(self.discard, [claim]))

    def discard(self, claims: Sequence[object]) -> None:
        """Delete these posted claims."""
        self.posted = [claim for claim in self.posted if claim not in claims]

    def write(self, writer: FileOwner, entries: list[dict[str, object]]) -> None:
        """One owner appends, and all others notice."""
        if entries:
            self._check_earliest_wins(entries[0])
            self.entries += entries
            self.written += [(self.world.seconds, entry["transaction_data"]) for entry in entries]
            self._on_change(entries, writer)

    def _check_earliest_wins(self, entry: dict[str, object]) -> None:
        """Claims are for the same race if their nodes have seen the same entries."""
        for won in (claim for claim in self.posted if claim.entry.as_dict() == entry):
            for rival in (claim for claim in self.posted if claim.text == won.text):
                is_earlier = rival.entry.end_time < won.entry.end_time
                if is_earlier and replace(rival, entry=won.entry) == won:
                    raise Broken(f"{rival.entry.node} has finished earlier, and loses to {entry}")

    def replace(self, entries: list[dict[str, object]]) -> None:
        """A person puts another file there."""
        self.entries = entries
        self._on_change(entries)

    def _on_change(self, entries: list[dict[str, object]], writer: FileOwner | None = None) -> None:
        self.world.note("file", entries)
        for owner in self._owners:
            if owner is not writer:
                owner.poll_later()


class _WatchChecker:
    """The races that nodes have entered, and must hear of: kept apart from the ledger's owner."""

    def __init__(self) -> None:
        self._open: dict[tuple[int, bytes, int], Enter] = {}
        self._index = LedgerIndex()

    def note_served(self, questions: Sequence[Question | Asked], answers: Answers) -> None:
        """These questions are answered, or wait for an answer."""
        for node, question in map(asker_of, questions):
            if isinstance(question, Enter):
                self._open[node, key_of(question.text), question.number] = question
            elif isinstance(question, Leave):
                self._drop_watches(node)
        for answer in answers:
            node, message = LOCAL, answer
            if isinstance(answer, Told):
                node, message = answer.connection, answer.answer
            if isinstance(message, messages.Won | messages.Lost):
                self._open.pop((node, message.key, message.number), None)
            elif isinstance(message, messages.Replaced):
                self._drop_watches(node, message.epoch)

    def _drop_watches(self, node: int, epoch: float = math.inf) -> None:
        for race, enter in list(self._open.items()):
            if race[0] == node and enter.epoch <= epoch:
                del self._open[race]

    def unanswered_watch(self, entries: Sequence[dict[str, object]]) -> Enter | None:
        """A race that is decided, and whose node has no answer."""
        self._index.update(entries)
        enters = self._open.values()
        return next((enter for enter in enters if Watches().handle(enter, self._index)), None)


class FileOwner:
    """Serves the file to one process: what it knows dies with that, and the entries do not.

    It is called with what the core says to `LOCAL`. A `slow` one does everything in its turn, after
    a drawn time, and cannot always write.
    """

    def __init__(self, file: MemoryFile, name: str, *, slow: bool = False) -> None:
        self._file = file
        self._world = file.world
        self._name = name
        self._slow = slow
        self._busy_until = 0.0
        self._reset_for_core(None)

    def _reset_for_core(self, core: Core | None) -> None:
        self._core = core
        self._ledger = ServedLedger()
        self._watched = _WatchChecker()
        self._state: object = facts.LedgerUsable()

    def __call__(self, message: object) -> None:
        """The core has a question."""
        core = self._world.core(self._name)
        if core is not self._core:
            self._reset_for_core(core)
        assert isinstance(message, Question | Asked), "a core asks nothing else"
        assert self._ledger.ask(message), "the file is never away for long"
        if isinstance(message, messages.Claim):
            self._file.post(message)
        if self._slow:
            self._schedule_action(partial(self._answer_questions, 1))
        else:
            self._answer_questions(1)

    def poll_later(self) -> None:
        """The file has changed."""
        if self._core is not None:
            self._schedule_action(partial(self._answer_questions, 0))

    def _answer_questions(self, questions_max: int) -> None:
        questions = self._ledger.begin_turn(questions_max)
        if (entries := self._serve()) is None:
            self._schedule_action(partial(self._answer_questions, questions_max))
            return
        self._file.write(self, entries)
        self._file.discard(questions)
        answers = self._ledger.finish_turn()
        for answer in answers:
            self._schedule_action(partial(self._world.deliver, self._name, Received(LOCAL, answer)))
        if self._slow:
            self._watched.note_served(questions, answers)
            if (enter := self._watched.unanswered_watch(self._file.entries)) is not None:
                raise Broken(f"{self._name} is never told that it has lost {enter}")

    def _serve(self) -> list[dict[str, object]] | None:
        """The new entries; None if the file cannot be used now."""
        file = self._file
        try:
            entries = self._ledger.serve(file.entries + file.damage, file.posted)
        except LocalError as error:
            self._report_state(facts.LedgerUnusable(str(error)))
            return None
        self._report_state(facts.LedgerUsable())
        return None if self._slow and self._world.rng.random() < FAILURE else entries

    def _report_state(self, state: object) -> None:
        if self._name == KEEPER and state != self._state:
            self._state = state
            self._schedule_action(partial(self._world.deliver, self._name, Received(LOCAL, state)))

    def _schedule_action(self, action: Callable[[], None]) -> None:
        """Do this soon, unless the process has died."""
        at = self._world.seconds + FILE_SECONDS
        if self._slow:
            wait = self._world.rng.uniform(0, FILE_SECONDS_MAX)
            at = self._busy_until = max(self._busy_until, self._world.seconds) + wait
        self._world.at_process(self._name, self._core, at, action)
