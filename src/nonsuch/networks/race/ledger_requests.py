"""A ledger as one process serves it: the waiting questions, the watched races, and the answers.

`RaceLedger` applies the rule of `ledger.py`. The process with the open file does all that blocks:

    ledger.begin(QUESTIONS_MAX)
    lock the file; append ledger.serve(its entries, the posted claims), durably; unlock
    hand out ledger.finish(), each as Received(LOCAL, answer)

`serve` may run in another thread than the rest. If the file cannot be used, do not call `finish`:
nothing has changed then, and the next turn gets the same questions. Otherwise a node might never
hear that it has lost. While `watches` is not 0, nodes want to know when the file changes: a turn
without questions tells them.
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


class RaceLedger:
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

    def begin(self, questions_max: int) -> list[Question | Asked]:
        """Begin a turn with the oldest questions, up to `questions_max`, or with none."""
        self._has_failed = self._serving is not None
        if self._has_failed:
            self._index = LedgerIndex()  # The last turn's entries may not be in the file.
        self._serving = self._questions.first(questions_max)
        self._next_watches = self._watches.copy()
        return self._serving

    def serve(
        self, entries: Sequence[Mapping[str, object]], posted: Sequence[Claim] = ()
    ) -> list[dict[str, object]]:
        """The entries to append to the file. Raises `LocalError` if `entries` are damaged."""
        assert self._serving is not None, "no turn has begun"
        is_news = self._index.update(entries) or self._has_failed
        self._answers = self._next_watches.look(self._index) if is_news else []
        for question in self._serving:
            self._answers += self._next_watches.handle(question, self._index, posted)
        return [dict(entry) for entry in self._index.entries[len(entries) :]]

    def finish(self) -> Answers:
        """End a turn after its entries are on disk. Returns the answers, which are now true."""
        self._watches, self._serving = self._next_watches, None
        self._questions.served()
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

    def knows(self, connection: int) -> bool:
        """Whether this node watches a race."""
        return connection in self._races

    def copy(self) -> Watches:
        """A copy, which replaces these watches if the turn succeeds."""
        watches = Watches()
        watches._races = self._races.copy()  # The races of a node are replaced, never changed.
        return watches

    def look(self, index: LedgerIndex) -> Answers:
        """The file has changed: the answers for the nodes that watch."""
        answers: Answers = []
        for connection, races in list(self._races.items()):
            for enter in races.values():
                # An earlier answer in this loop may have ended the node's watches.
                if (enter.text, enter.number) in self._races.get(connection, ()):
                    answers += self._answer(connection, enter, index)
        return answers

    def handle(
        self, request: Question | Asked, index: LedgerIndex, posted: Sequence[Claim] = ()
    ) -> Answers:
        """Serve a question of this node, or one that a keeper passes on (`Asked`)."""
        connection, question = asker_of(request)
        match question:
            case messages.Join(epoch=epoch):
                joined = messages.Joined(epoch, index.generation, len(index), index.last_marks())
                return _told(connection, joined)
            case Enter() | Claim():
                return self._answer(connection, question, index, posted)
            case _:
                self._races.pop(connection, None)
                return []

    def _answer(
        self,
        connection: int,
        question: Enter | Claim,
        index: LedgerIndex,
        posted: Sequence[Claim] = (),
    ) -> Answers:
        """Answer with the result of a race, or watch the race until it has one."""
        if (place := index.place(question)) is None:
            return self._replaced(connection, question, index)
        text, number, length = question.text, question.number, len(index)
        claim = question.entry if isinstance(question, Claim) else None
        rivals = (each.entry for each in posted if each.text == text and index.place(each) == place)
        entry = index.decide(text, place, claim, rivals)
        if entry is None:
            assert isinstance(question, Enter)
            self._watch(connection, question)
            return []
        self._forget(connection, text, number)
        answers = _told(connection, _decided(question, index, entry, place))
        return answers + self.look(index) if len(index) > length else answers

    def _replaced(self, connection: int, question: Enter | Claim, index: LedgerIndex) -> Answers:
        """Tell a node that the ledger was replaced. The races that it watches have new numbers."""
        for enter in self._races.get(connection, {}).values():
            if enter.epoch <= question.epoch:
                self._forget(connection, enter.text, enter.number)
        return _told(connection, messages.Replaced(question.epoch, index.generation))

    def _watch(self, connection: int, enter: Enter) -> None:
        races = self._races.get(connection, {})
        self._races[connection] = {**races, (enter.text, enter.number): enter}

    def _forget(self, connection: int, text: str, number: int) -> None:
        races = self._races.pop(connection, {})
        if left := {race: enter for race, enter in races.items() if race != (text, number)}:
            self._races[connection] = left


def asker_of(request: Question | Asked) -> tuple[int, Question]:
    """The connection of the node that asks, and its question."""
    if isinstance(request, Asked):
        return request.connection, request.question
    return LOCAL, request


def _told(connection: int, answer: Answer) -> Answers:
    return [answer if connection == LOCAL else Told(connection, answer)]


def _decided(
    question: Enter | Claim, index: LedgerIndex, entry: Mapping[str, object], place: int
) -> Answer:
    """The result of a race that ended with the entry at this place: won if it is this claim's."""
    mark = index.mark(question.text, place)
    race = question.epoch, index.generation, question.number, key_of(question.text)
    if isinstance(question, Claim) and question.entry.is_same(entry):
        return messages.Won(*race, mark)
    # A file may contain any text.
    texts = (str(entry.get(key)).encode(errors="replace").decode() for key in ("node", "end_time"))
    winner, end_time = (text[: messages.NAME_MAX] for text in texts)
    return messages.Lost(*race, winner, mark, end_time)


class Overfull(msgspec.Struct, frozen=True):
    """There is no room for this node's question: the keeper must disconnect the node."""

    connection: int


class WaitingQuestions:
    """Questions that wait for the file, in order.

    The `first` ones are handled, and `served` removes them once their entries are on disk; until
    then they stay first. When a node leaves, its questions are removed, but not its claims.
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
            return self._leave(request, watches)
        if self._bytes + _size(request) > QUESTIONS_BYTES_MAX:
            return False
        self._keep(request)
        return True

    def first(self, count: int) -> list[Question | Asked]:
        """The oldest questions, up to `count`."""
        self._serving = dict(islice(self._questions.items(), count))
        return list(self._serving.values())

    def served(self) -> None:
        """Remove the `first` questions, which are answered."""
        for number in self._serving:
            self._drop(number)
        self._serving = {}

    def _keep(self, request: Question | Asked) -> None:
        self._number += 1
        self._questions[self._number] = request
        self._bytes += _size(request)

    def _drop(self, number: int) -> None:
        if (request := self._questions.pop(number, None)) is not None:
            self._bytes -= _size(request)

    def _leave(self, leave: Asked, watches: Watches) -> bool:
        """Keep this `Leave` if the node may watch a race, so at most once for each such node."""
        node = leave.connection
        for number, each in list(self._questions.items()):
            asker, question = asker_of(each)
            if asker == node and isinstance(question, Enter | messages.Join):
                self._drop(number)
        serving = (each.connection for each in self._serving.values() if isinstance(each, Asked))
        if watches.knows(node) or node in serving:
            self._keep(leave)
        return True


def _size(request: Question | Asked) -> int:
    """The bytes that a question of a keeper's node counts; a node's own questions are few."""
    match request:
        case Asked(question=Enter(text=text) | Claim(text=text)):
            return QUESTION_BYTES + len(text.encode(errors="surrogatepass"))
        case _:
            return QUESTION_BYTES if isinstance(request, Asked) else 0
