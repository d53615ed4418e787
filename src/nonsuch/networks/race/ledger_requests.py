"""A ledger as one process serves it: the waiting questions, the watched races, and the answers.

`ServedLedger` applies the rule of `ledger.py`. The process with the open file does all that blocks:

    ledger.begin_turn(QUESTIONS_MAX)
    lock the file; append ledger.serve(its entries, the posted claims), durably; unlock
    hand out ledger.finish_turn(), each as Received(LOCAL, answer)

`serve` may run in another thread than the rest. If the file cannot be used, do not finish the
turn: nothing has changed then, and the next turn gets the same questions. Otherwise a node might
never hear that it has lost. While `watches` is not 0, nodes want to know when the file changes: a
turn without questions notifies them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import islice

import msgspec

from nonsuch.networks.race import messages
from nonsuch.networks.race.ledger import key_of
from nonsuch.networks.race.ledger_position import LedgerIndex
from nonsuch.networks.race.messages import Answer, Asked, Claim, Enter, Leave, Question, Told
from nonsuch.node import LOCAL

Answers = list[Answer | Told]

QUESTIONS_BYTES_MAX = 2**26
"""Most bytes that a ledger server's waiting requests may take: a thousand of the longest texts."""

QUESTION_BYTES = 2**12
"""What a question counts in addition to its text: more than its marks and its other fields need."""


class ServedLedger:
    """Decides all races of one ledger, in the process that has its file open."""

    def __init__(self) -> None:
        self._questions = WaitingQuestions()
        self._watches = self._next_watches = Watches()
        self._index = LedgerIndex()
        self._serving: list[Question | Asked] | None = None
        self._has_failed = False
        self._answers: Answers = []

    @property
    def questions(self) -> int:
        """How many questions wait."""
        return len(self._questions)

    @property
    def watches(self) -> int:
        """How many races are watched."""
        return self._watches.watches

    def ask(self, request: Question | Asked) -> bool:
        """Add a question. Returns False if it comes from a keeper's node and there is no room."""
        return self._questions.add(request, self._watches)

    def begin_turn(self, questions_max: int) -> list[Question | Asked]:
        """Begin a turn with the oldest questions, up to `questions_max`, or with none."""
        self._has_failed = self._serving is not None
        if self._has_failed:  # The last turn's entries may not be in the file.
            self._index = LedgerIndex()
        self._serving = self._questions.take_oldest(questions_max)
        self._next_watches = self._watches.copy()
        return self._serving

    def serve(
        self, entries: Sequence[Mapping[str, object]], posted: Sequence[Claim] = ()
    ) -> list[dict[str, object]]:
        """The entries to append to the file. Raises `LocalError` if `entries` are damaged."""
        assert self._serving is not None, "no turn has begun"
        has_changed = self._index.update(entries) or self._has_failed
        self._answers = self._next_watches.answer_watchers(self._index) if has_changed else []
        for question in self._serving:
            self._answers += self._next_watches.handle(question, self._index, posted)
        return [dict(entry) for entry in self._index.entries[len(entries) :]]

    def finish_turn(self) -> Answers:
        """End a turn after its entries are on disk. Returns the answers, which are now true."""
        self._watches, self._serving = self._next_watches, None
        self._questions.drop_served()
        return self._answers


class Watches:
    """The races that nodes want to hear of, by the number of the node's connection.

    While these methods run, the file must be locked, and the index must have all its entries.
    """

    def __init__(self) -> None:
        self._races: dict[int, Mapping[tuple[str, int], Enter]] = {}

    @property
    def watches(self) -> int:
        """How many races are watched."""
        return sum(map(len, self._races.values()))

    def is_watching(self, connection: int) -> bool:
        """Whether this node watches a race."""
        return connection in self._races

    def copy(self) -> Watches:
        """A copy, which replaces these watches if the turn succeeds."""
        watches = Watches()
        watches._races = self._races.copy()  # The races of a node are replaced, never changed.
        return watches

    def answer_watchers(self, index: LedgerIndex) -> Answers:
        """The file has changed: the answers for the nodes that watch."""
        answers: Answers = []
        for connection, races in list(self._races.items()):
            for enter in races.values():
                # An earlier answer in this loop may have ended the node's watches.
                if (enter.text, enter.number) in self._races.get(connection, ()):
                    answers += self._answer_or_watch(connection, enter, index)
        return answers

    def handle(
        self, request: Question | Asked, index: LedgerIndex, posted: Sequence[Claim] = ()
    ) -> Answers:
        """Serve a question of this node, or one that a keeper passes on (`Asked`)."""
        connection, question = asker_of(request)
        match question:
            case messages.Join(epoch=epoch):
                joined = messages.Joined(epoch, index.generation, len(index), index.last_marks())
                return _route_answer(connection, joined)
            case messages.Lookup(key=key):
                number = index.entry_number(question)
                winner = _name_in(index.entries[number - 1], "node") if number else ""
                return _route_answer(connection, messages.LookedUp(key, number, winner))
            case Enter() | Claim():
                return self._answer_or_watch(connection, question, index, posted)
            case _:
                self._races.pop(connection, None)
                return []

    def _answer_or_watch(
        self,
        connection: int,
        question: Enter | Claim,
        index: LedgerIndex,
        posted: Sequence[Claim] = (),
    ) -> Answers:
        if (position := index.position_of(question)) is None:
            return self._on_replaced(connection, question, index)
        text, number, length = question.text, question.number, len(index)
        claim = question.entry if isinstance(question, Claim) else None
        same_text = (rival for rival in posted if rival.text == text)
        rivals = (rival.entry for rival in same_text if index.position_of(rival) == position)
        entry = index.decide(text, position, claim, rivals)
        if entry is None:
            assert isinstance(question, Enter)
            self._add_watch(connection, question)
            return []
        self._remove_watch(connection, text, number)
        result, has_written = _race_result(question, index, entry, position), len(index) > length
        answers = _route_answer(connection, result, has_written=has_written)
        return answers + self.answer_watchers(index) if has_written else answers

    def _on_replaced(self, connection: int, question: Enter | Claim, index: LedgerIndex) -> Answers:
        """The ledger was replaced, so the races that this node watches have new numbers."""
        for enter in self._races.get(connection, {}).values():
            if enter.epoch <= question.epoch:
                self._remove_watch(connection, enter.text, enter.number)
        return _route_answer(connection, messages.Replaced(question.epoch, index.generation))

    def _add_watch(self, connection: int, enter: Enter) -> None:
        races = self._races.get(connection, {})
        self._races[connection] = {**races, (enter.text, enter.number): enter}

    def _remove_watch(self, connection: int, text: str, number: int) -> None:
        races = self._races.pop(connection, {})
        if remaining := {race: enter for race, enter in races.items() if race != (text, number)}:
            self._races[connection] = remaining


def asker_of(request: Question | Asked) -> tuple[int, Question]:
    """The connection of the node that asks, and its question."""
    if isinstance(request, Asked):
        return request.connection, request.question
    return LOCAL, request


def _route_answer(connection: int, answer: Answer, *, has_written: bool = False) -> Answers:
    return [answer if connection == LOCAL else Told(connection, answer, has_written)]


def _race_result(
    question: Enter | Claim, index: LedgerIndex, entry: Mapping[str, object], position: int
) -> Answer:
    """The result of a race that ended with this entry: won if it is this claim's."""
    mark = index.mark(question.text, position)
    race = question.epoch, index.generation, question.number, key_of(question.text)
    if isinstance(question, Claim) and question.entry.is_same_claim(entry):
        return messages.Won(*race, mark)
    return messages.Lost(*race, _name_in(entry, "node"), mark, _name_in(entry, "end_time"))


def _name_in(entry: Mapping[str, object], key: str) -> str:
    """A value of an entry that fits a message: a file may contain any text."""
    return str(entry.get(key)).encode(errors="replace").decode()[: messages.NAME_MAX]


class Overfull(msgspec.Struct, frozen=True):
    """There is no room for this node's question: the keeper must disconnect the node."""

    connection: int


class WaitingQuestions:
    """Questions that wait for the file, in order.

    Those that `take_oldest` returns stay first until their entries are on disk, and `drop_served`
    removes them. When a node leaves, its questions are removed, but not its claims.
    """

    def __init__(self) -> None:
        self._questions: dict[int, Question | Asked] = {}
        self._serving: dict[int, Question | Asked] = {}
        self._number = 0
        self._bytes = 0

    def __len__(self) -> int:
        return len(self._questions)

    def add(self, request: Question | Asked, watches: Watches) -> bool:
        """Add a question. Returns False if it comes from a keeper's node and there is no room.

        `watches` are those after the last turn.
        """
        if isinstance(request, Asked) and isinstance(request.question, Leave):
            return self._enqueue_leave(request, watches)
        if self._bytes + _question_bytes(request) > QUESTIONS_BYTES_MAX:
            return False
        self._enqueue(request)
        return True

    def take_oldest(self, count: int) -> list[Question | Asked]:
        """The oldest questions, up to `count`."""
        self._serving = dict(islice(self._questions.items(), count))
        return list(self._serving.values())

    def drop_served(self) -> None:
        """Remove the questions that were taken last, which are answered."""
        for number in self._serving:
            self._dequeue(number)
        self._serving = {}

    def _enqueue(self, request: Question | Asked) -> None:
        self._number += 1
        self._questions[self._number] = request
        self._bytes += _question_bytes(request)

    def _dequeue(self, number: int) -> None:
        if (request := self._questions.pop(number, None)) is not None:
            self._bytes -= _question_bytes(request)

    def _enqueue_leave(self, leave: Asked, watches: Watches) -> bool:
        """Keep this `Leave` if the node may watch a race, so at most once for each such node."""
        node = leave.connection
        for number, request in list(self._questions.items()):
            asker, question = asker_of(request)
            if asker == node and isinstance(question, Enter | messages.Join | messages.Lookup):
                self._dequeue(number)
        serving = (asked.connection for asked in self._serving.values() if isinstance(asked, Asked))
        if watches.is_watching(node) or node in serving:
            self._enqueue(leave)
        return True


def _question_bytes(request: Question | Asked) -> int:
    """The bytes that a question of a keeper's node counts; a node's own questions are few."""
    match request:
        case Asked(question=Enter(text=text) | Claim(text=text)):
            return QUESTION_BYTES + len(text.encode(errors="surrogatepass"))
        case _:
            return QUESTION_BYTES if isinstance(request, Asked) else 0
