"""The judge of a contest: it runs the tasks, gives work to all players, and judges their answers.

An answer is on disk before it is acknowledged, so a point that a student has seen is never lost.
`Marks` computes the points from the records alone; `Tasks` says what an answer needs.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Iterable

from nonsuch.core import BaseCore
from nonsuch.errors import LocalError
from nonsuch.networks.contest import facts
from nonsuch.networks.contest.blocks import Refusal, split
from nonsuch.networks.contest.marks import FIND, START, TASKS, TEXTS, Marks, Outcome
from nonsuch.networks.contest.messages import Accepted, Refused, TaskChanged
from nonsuch.networks.contest.people import People, Player, word_of
from nonsuch.networks.contest.records import (
    ANSWERS_SUBJECT,
    PEOPLE_SUBJECT,
    RULES,
    TASK_SUBJECT,
    Answer,
    Stage,
)
from nonsuch.networks.contest.report import Reporter
from nonsuch.networks.contest.settings import ContestSettings
from nonsuch.networks.contest.tasks import Tasks

ANSWERS_MAX = 2**18
"""Answers that a contest keeps. A class of fifty people sends some 60,000 an hour in *fast*."""

CONTEST_NAME = "contest"
START_BITS = 8
"""The name in the block that the contest adds first, and its zero bits."""

PAUSED = Refused("pause", "the lecturer has paused the contest; wait for the next WORK")
MUTED = Refused("mute", "the lecturer has muted you; ask why")


class Judge:
    """Runs the tasks of a contest with the `core` that owns it."""

    def __init__(
        self, core: BaseCore, settings: ContestSettings, people: People, marks: Marks, tasks: Tasks
    ) -> None:
        self._core = core
        self._settings = settings
        self._people = people
        self._marks = marks
        self._tasks = tasks
        self.reporter = Reporter(people, marks, tasks)

    @property
    def _at(self) -> float:
        """The Unix time for records, in milliseconds."""
        return round(self._core.unix, 3)

    # The beginning.

    def restore(self, answer: Answer) -> None:
        """Add an answer from the journal. Raises `LocalError` if it does not count."""
        try:
            self._marks.add(answer)
        except Refusal as refusal:
            raise LocalError(
                f"the journal has an answer that does not count: {answer.text!r} ({refusal});"
                " restore a copy of the journal, or begin with another folder"
            ) from None

    def resume(self) -> None:
        """All records are read: go on with the task that was interrupted."""
        core, marks = self._core, self._marks
        for answer in marks.answers:
            if (player := self._people.by_word.get(answer.name)) is not None:
                player.heard_unix = answer.at  # It was here, and has left.
        self._tasks.restore()
        self._tasks.begin(self._at)
        self.reporter.begin(core.now)
        self.reporter.pause(core.now, paused=marks.stage.paused)
        people = len(self._people.by_word)
        core.emit(facts.Restored(len(marks.answers), people, marks.tip.height))
        self._plan()

    def add_start(self, rng: random.Random) -> None:
        """Add a random block, or students could find the first ones at home."""
        beginning = f"{self._marks.tip.block.id.hex()} {CONTEST_NAME} {rng.getrandbits(64)}"
        texts = (f"{beginning}{number}" for number in itertools.count())
        text = next(each for each in texts if split(each).bits >= START_BITS)
        answer = Answer(self._at, 1, START, START_BITS, START_BITS, text, RULES)
        self._marks.add(answer)
        self._core.keep(ANSWERS_SUBJECT, answer)

    # The tasks.

    def begin(self, round_: int, task: int) -> None:
        """Begin a task, and tell all players."""
        self._enter(self._tasks.stage(round_, task, self._at))
        self.reporter.begin(self._core.now)
        self._core.emit(facts.TaskBegan(round_, task, TASKS[task]))
        self._tell_all(TaskChanged(task, TASKS[task]))
        self._give_work()

    def next_task(self) -> None:
        """Begin the next task; after the last one, the first of a new round."""
        stage = self._marks.stage
        is_last = stage.task == len(TASKS)
        self.begin(stage.round + is_last, FIND if is_last else stage.task + 1)

    def next_round(self) -> None:
        """Begin the present task again, with all points at zero."""
        stage = self._marks.stage
        self.begin(stage.round + 1, stage.task)

    def pause(self, *, paused: bool) -> None:
        """Refuse all answers, or go on."""
        stage = self._marks.stage
        if stage.paused == paused:
            return
        self._enter(Stage(stage.round, stage.task, stage.bits, paused))
        self.reporter.pause(self._core.now, paused=paused)
        kind = facts.TaskPaused if paused else facts.TaskBegan
        self._core.emit(kind(stage.round, stage.task, TASKS[stage.task]))
        if paused:
            self._tell_all(PAUSED)
        self._give_work()

    def _enter(self, stage: Stage) -> None:
        self._marks.begin(stage)
        self._tasks.begin(self._at)
        self._core.replace(TASK_SUBJECT, stage)

    # Work.

    def _tell_all(self, message: object) -> None:
        for player in self._people:
            for number in player.sessions:
                self._core.send(number, message)

    def _give_work(self) -> None:
        """Tell all players what to search."""
        for player in self._people:
            if player.sessions:
                self.send_work(player, player.sessions)
        self._plan()

    def send_work(self, player: Player, sessions: Iterable[int]) -> None:
        """Tell a player what to search, at these connections."""
        if self._marks.stage.paused or player.muted:
            return
        work = self._tasks.work(player.word, self._at)
        for number in sessions if work is not None else ():
            self._core.send(number, work)

    def _plan(self) -> None:
        """Plan the time when a block needs fewer zero bits, if none comes."""
        self._core.at(self._core.now + self._tasks.changes_at(self._at) - self._at, self._lower)

    def _lower(self) -> None:
        if any(each.sessions for each in self._people):
            self._core.emit(facts.ZeroBitsChanged(self._tasks.bits(self._at)))
            self._give_work()
        else:
            self._tasks.wait(self._at)  # The next players begin where the last ones were.
            self._plan()

    # Answers.

    def check_running(self, player: Player) -> None:
        """Raise `Refusal` if this player's answers do not count now."""
        if player.muted:
            raise Refusal(MUTED.rule, MUTED.why)
        if self._marks.stage.paused:
            raise Refusal(PAUSED.rule, PAUSED.why)

    def judge(self, player: Player, text: str, session: int) -> None:
        """Judge an answer that came from this connection. Raises `Refusal` if it does not count."""
        self.check_running(player)
        if player.word in self._people.by_word:
            player.heard_unix = self._core.unix
            self.reporter.hear(player, self._core.now, answers=1)
        self._check_form(text, player)
        tip, answer = self._marks.tip, self._tasks.answer(player.word, text, self._at)
        outcome = self._marks.add(answer)
        self._keep(player, answer)
        has_new_tip = self._marks.tip is not tip
        has_new_bits = self._tasks.counted(player.word, self._at, is_block=has_new_tip)
        self._core.send(session, self._reply(player, outcome))
        self._report(player, outcome, answer, self._at - tip.block.at)
        if has_new_tip:
            self._give_work()
        elif has_new_bits or answer.task == FIND:
            self.send_work(player, player.sessions)
        else:
            # Many programs send an answer, and then wait for work.
            self.send_work(player, [session])

    def _check_form(self, text: str, player: Player) -> None:
        if len(self._marks.answers) >= ANSWERS_MAX:
            raise Refusal("full", "the contest cannot keep more answers; tell the lecturer")
        if len(text) > self._settings.block_characters_max:
            most = self._settings.block_characters_max
            raise Refusal(
                "block", f"the block has {len(text)} characters; at most {most} are allowed"
            )
        parts = split(text)
        if parts.name != player.word:
            small = " in small letters" if word_of(parts.name) == player.word else ""
            raise Refusal("name", f"the block says {parts.name[:40]}; write {player.word}{small}")

    def _keep(self, player: Player, answer: Answer) -> None:
        """Write an answer to disk, and a person whose name was not known before."""
        if player.word not in self._people.by_word:
            self._people.enter(player)
            self.keep_person(player)
        self._core.keep(ANSWERS_SUBJECT, answer)
        player.refusal = ""
        self._core.counts["answers"] += 1

    def keep_person(self, player: Player) -> None:
        """Write a person to disk."""
        self._core.replace(f"{PEOPLE_SUBJECT} {player.word}", player.record)

    def _reply(self, player: Player, outcome: Outcome) -> Accepted:
        """The height of a block, or how many texts are found."""
        marks, entry = self._marks, outcome.block
        if entry is not None and entry is not marks.tip:
            return Accepted(entry.height, "side")
        if entry is not None:
            replaced = f"replaced {outcome.replaced}" if outcome.replaced else ""
            return Accepted(entry.height, replaced)
        if marks.stage.task != FIND:
            return Accepted(marks.tip.height, "share")
        count = len(marks.standing(player.word).texts)
        return Accepted(count, "all found" if count == TEXTS else "")

    def _report(self, player: Player, outcome: Outcome, answer: Answer, seconds: float) -> None:
        name, word, entry = player.person.name, player.word, outcome.block
        if entry is None:
            points = round(outcome.points, 6)
            self._core.emit(facts.AnswerAccepted(word, TASKS[answer.task], points))
            return
        block, is_best = entry.block, entry is self._marks.tip
        place = block.id.hex(), block.parent.hex(), entry.height
        seconds = max(0.0, round(seconds, 3))
        self._core.emit(facts.BlockAccepted(*place, word, answer.chain_bits, seconds, is_best))
        if outcome.replaced:
            self._core.emit(facts.ChainReplaced(name, word, entry.height, outcome.replaced))
