"""The course of a lesson: its tasks and rounds, its pauses, and its end.

There are two chains, each with its `Judge`. Students' own programs play on the first one, for
marks. Browsers and `nonsuch miner` play the same tasks on the second one, outside the marks. On one
chain they would take the blocks of slower programs, and raise the zero bits for all.
"""

from __future__ import annotations

import itertools
import random

from msgspec import structs

from nonsuch.core import BaseCore
from nonsuch.errors import LocalError
from nonsuch.extras.contest import facts, records
from nonsuch.extras.contest.blocks import Refusal, split
from nonsuch.extras.contest.judge import Judge
from nonsuch.extras.contest.marks import FIND, START, TASKS, Results
from nonsuch.extras.contest.messages import TaskChanged
from nonsuch.extras.contest.people import People, Player
from nonsuch.extras.contest.records import PROVIDED, Answer, Stage
from nonsuch.extras.contest.settings import ContestSettings

CONTEST_NAME = "contest"
START_BITS = 8
"""The name in the block that the contest adds first, and its zero bits."""


class Lesson:
    """Runs the tasks of a contest with the `core` that owns it."""

    def __init__(
        self, core: BaseCore, settings: ContestSettings, people: People, results: Results
    ) -> None:
        self._core = core
        self.settings = settings
        self._people = people
        self.results = results
        self.marked = Judge(core, settings, people, results, is_outside=False)
        self.outside = Judge(core, settings, people, results, is_outside=True)
        self.judges = self.marked, self.outside

    @property
    def stage(self) -> Stage:
        """The present task."""
        return self.results.marks.stage

    def judge_of(self, by: str) -> Judge:
        """The judge of the answers that come from this kind of player."""
        return self.outside if by in PROVIDED and not self.settings.marks_all else self.marked

    # The beginning.

    def restore(self, answer: Answer) -> None:
        """Add an answer from the journal. Raises `LocalError` if it does not count."""
        try:
            self.results.add(answer)
        except Refusal as refusal:
            raise LocalError(
                f"the journal has an answer that does not count: {answer.text!r} ({refusal});"
                " restore a copy of the journal, or begin with another folder"
            ) from None

    def resume(self) -> None:
        """All records are read: go on with the task that was interrupted."""
        core, results, stage = self._core, self.results, self.stage
        for answer in results.answers:
            if (player := self._people.by_word.get(answer.name)) is not None:
                player.heard_unix = answer.at  # It was here, and has left.
        for judge in self.judges:
            judge.resume()
        people = len(self._people.by_word)
        core.emit(facts.Restored(len(results.answers), people, results.marks.tip.height))
        if stage.finished:
            core.emit(facts.ContestFinished(stage.round))
        elif self.marked.tasks.most != self.settings.points_max[stage.task - 1]:
            core.emit(facts.MaximumKept(TASKS[stage.task], self.marked.tasks.most))

    def catch_up(self, reached: Stage) -> None:
        """Go on to a later task, or to the end: no task that has ended may begin again."""
        stage = self.stage
        there, here = (reached.round, reached.task), (stage.round, stage.task)
        if (there, reached.finished) <= (here, stage.finished):
            return
        self._core.emit(facts.TaskRecovered())
        if there > here:
            self.begin(*there)
        if reached.finished:
            self.finish()

    def add_start(self, rng: random.Random) -> None:
        """Add a random block, or students could find the first ones at home."""
        tip, at = self.results.marks.tip.block.id.hex(), self.marked.at
        beginning = f"{tip} {CONTEST_NAME} {rng.getrandbits(64)}"
        texts = (f"{beginning}{number}" for number in itertools.count())
        text = next(text for text in texts if split(text).bits >= START_BITS)
        answer = Answer(at, 1, START, START_BITS, START_BITS, text, records.RULES)
        self.results.add(answer)
        self._core.keep(records.ANSWERS_SUBJECT, answer)

    # The tasks.

    def begin(self, round_: int, task: int) -> None:
        """Begin a task, and announce it to all players."""
        self._save_stage(self.marked.tasks.new_stage(round_, task, self.marked.at))
        self._core.emit(facts.TaskBegan(round_, task, TASKS[task]))
        for player in self._people:
            for number in player.sessions:
                self._core.send(number, TaskChanged(task, TASKS[task]))
        for judge in self.judges:
            judge.begin()

    def choose(self, task: int) -> None:
        """Begin this task, if necessary in a new round."""
        self.begin(self.stage.round_of(task), task)

    def next_task(self) -> None:
        """Begin the next task. The end follows the last one, and a new round follows the end."""
        stage = self.stage
        if stage.finished:
            self.choose(FIND)
        elif stage.task + 1 in TASKS:
            self.choose(stage.task + 1)
        else:
            self.finish()

    def go_on(self) -> None:
        """End a pause. After the end, begin a new round."""
        stage = self.stage
        if stage.finished:
            self.choose(FIND)
        elif stage.paused:
            began = facts.TaskBegan(stage.round, stage.task, TASKS[stage.task])
            self._pause_resume_or_end(structs.replace(stage, paused=False), began)

    def pause(self) -> None:
        """Refuse all answers for a while."""
        stage = self.stage
        if not stage.paused:
            paused = facts.TaskPaused(stage.round, stage.task, TASKS[stage.task])
            self._pause_resume_or_end(structs.replace(stage, paused=True), paused)

    def finish(self) -> None:
        """End the round: its points are final."""
        stage = self.stage
        if not stage.finished:
            ended = structs.replace(stage, paused=True, finished=True)
            self._pause_resume_or_end(ended, facts.ContestFinished(stage.round))

    def _pause_resume_or_end(self, stage: Stage, fact: object) -> None:
        self._save_stage(stage)
        self._core.emit(fact)
        for judge in self.judges:
            judge.on_stage_changed()

    def _save_stage(self, stage: Stage) -> None:
        self.results.begin(stage)
        self._core.replace(records.TASK_SUBJECT, stage)

    def mute(self, player: Player, *, muted: bool) -> None:
        """Refuse the answers of a person, or take them again."""
        if player.muted == muted:
            return
        player.muted = muted
        self.marked.save_person(player)
        self._core.emit(facts.PersonMuted(player.person.name, player.word, muted))
        for judge in self.judges:
            judge.send_work_or_halt(player, judge.sessions_of(player))
