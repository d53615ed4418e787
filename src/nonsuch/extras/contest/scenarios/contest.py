"""A contest, its lecturer, students and some cheats, with random faults.

The lecturer begins, pauses and finishes tasks and rounds. The contest crashes, often between a
decision and its record, and restarts from its disk. Students crash or freeze, and links are cut.
Whenever the contest reports a change or a player hears `OK`, these must hold:

* each `OK` has its answer on the disk, and the disk never loses or changes an answer;
* each answer on the disk keeps the rules of its task, and none counts twice (`ReferenceModel`);
* no answer counts in a pause, or for another person than its sender;
* the contest has the model's points. So a point never changes, except that during *attack* a
  block of this task has its point only while it is in the chain. A replaced block pays once;
* a student's browser plays outside the marks: its answers change nothing of this;
* a task that has ended gets no more answers, and keeps its blocks and points, also after a crash.

While a task runs, each student must get work and replies (`_pending_waits`). Then all faults end,
and each student must get another answer counted.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial

from nonsuch.extras.contest import controls, facts
from nonsuch.extras.contest.contest import Contest
from nonsuch.extras.contest.plan import PLAN
from nonsuch.extras.contest.player import AnswerCounted, ContestPlayer
from nonsuch.extras.contest.records import BROWSER, Answer
from nonsuch.extras.contest.scenarios.cheats import ABSENT, CHEATS, ContestCheat
from nonsuch.extras.contest.scenarios.reference_model import (
    ATTACK,
    FAST,
    FIND,
    FIND_BITS,
    ReferenceModel,
)
from nonsuch.extras.contest.settings import ContestSettings
from nonsuch.extras.contest.student_matching import Person
from nonsuch.node import LOCAL, Received
from nonsuch.scenarios.base import SYNC_SECONDS, BaseStory, Broken, Scenario, random_clock
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from nonsuch.sim.world import Ranks, Told

CONTEST = PLAN.hub

CHUNK_NONCES = 16
"""Nonces that are hashed together. A student tries only a few before the next block comes."""

LESSONS = (*[(5, 10.0, 2.0)] * 22, (0, 1000.0, 8.0), (13, 500.0, 40.0))
"""Zero bits, a student's hash rate, and the mean time between two buttons. Bits that adapt, and
shares with fewer bits than a block, need thousands of hashes each: one seed in twelve has them."""

WAIT_SECONDS_MAX = 30.0
"""Longest wait without a fault: a call fails after 10 s, the next follows within 5 s, and a slow
disk or a hostile line may take 15 s."""

FAULT_SECONDS_MAX = 4.0
MENDED_SECONDS = 600.0
"""After the faults, longest time until each student has another answer."""


class ContestStory(BaseStory, frozen=True):
    """The result of a successful run. `again` counts blocks that were replaced once more."""

    rounds: int
    restarts: int
    again: int


class ContestScenario(Scenario[ContestStory]):
    """One run of the scenario."""

    network = "contest"
    plan = PLAN
    trouble_seconds = 40.0

    def __init__(self, seed: int) -> None:
        super().__init__(seed, Ranks(CHUNK_NONCES))
        rng, world = self.rng, self.world
        world.sync_seconds_mean = rng.choice(SYNC_SECONDS)
        self.cheats = tuple(rng.sample(CHEATS, rng.randint(0, len(CHEATS))))
        self._cheats = [*self.cheats, *["overtakes2"] * ("overtakes" in self.cheats)]
        self._students = self.member_names(rng.randint(2, 4))
        self._browsers = [BROWSER] * (rng.random() < 0.3)
        self._model = ReferenceModel()
        self._acknowledged: Counter[str] = Counter()
        self._task, self._is_paused = (0, 0), False
        bits, self._rate, self._button_seconds = rng.choice(LESSONS)
        self._add_nodes(ContestSettings(block_seconds=0.5, zero_bits=bits, task=rng.randint(1, 4)))

    def _add_nodes(self, settings: ContestSettings) -> None:
        world, links = self.world, self.plan.links(())
        people = [Person(name, code=name) for name in (*self._students, *self._cheats, ABSENT)]
        world.add(
            CONTEST,
            lambda: Contest(settings, world.new_rng(), ORIGIN_SECONDS, people),
            listens=True,
            **random_clock(world.rng),
        )
        for name in (*self._students, *self._cheats, *self._browsers):
            rate = self._rate * world.rng.uniform(0.5, 1.5)
            factory = partial(self._new_player, name)
            world.add(name, factory, hash_rate=rate, **links, **random_clock(world.rng))

    def _new_player(self, name: str) -> ContestCheat | ContestPlayer:
        if name in self._cheats:
            return ContestCheat(name, self._model.answers, self.world.new_rng())
        if name == BROWSER:
            return ContestPlayer(self._students[0], self.world.new_rng(), agent=BROWSER)
        return ContestPlayer(name, self.world.new_rng())

    def play(self) -> ContestStory:
        """Let the lesson and its faults happen, end them, and restart the contest once more."""
        self.after(self.rng.uniform(0.1, self._button_seconds), self._press_random)
        self.bound_waits(self._pending_waits, WAIT_SECONDS_MAX)
        self.run_faults()
        self.world.run(self.world.seconds + 2 * FAULT_SECONDS_MAX)  # A planned crash may follow.
        self.end_faults((CONTEST, *self._students), leaving=(*self._cheats, *self._browsers))
        self._press_button(controls.ChooseTask(FAST))  # There, slow students get points too.
        before = self._acknowledged.copy()
        self.wait_until(
            lambda: len(self._acknowledged - before) >= len(self._students),
            MENDED_SECONDS,
            "a student gets no more points",
        )
        self.world.restart(CONTEST)
        self.world.run(self.world.seconds)
        self.note_held("each OK is on disk", "the points equal those of a reference model")
        restarts = self.count_facts(facts.Restored)
        return ContestStory(*self.story_fields(), self._task[0], restarts, self._model.again)

    # The lecturer, and faults.

    def _press_random(self) -> None:
        """Press a button, and plan the next one. Branches need a long attack to come back."""
        if self.world.seconds >= self.trouble_seconds:
            return
        stage, chance = self._contest_core.marks.stage, self.world.rng.random()
        if chance < (0.8 if stage.paused else 0.2):
            self._press_button(controls.Begin() if stage.paused else controls.Pause())
        else:
            is_again = chance < (0.6 if stage.task == ATTACK else 0.3)
            onward = controls.NextTask() if chance < 0.9 else controls.ChooseTask(ATTACK)
            self._press_button(controls.NewRound() if is_again else onward)
        self.decided(CONTEST)
        stage = self._contest_core.marks.stage
        longest = 4 if stage.task == ATTACK and not stage.paused else 2
        self.after(self._button_seconds * self.world.rng.uniform(0.1, longest), self._press_random)

    def _press_button(self, button: controls.Control) -> None:
        self.world.deliver(CONTEST, Received(LOCAL, button))

    def draw_fault(self) -> Callable[[], object]:
        """Half of the faults are the contest's."""
        rng, nodes = self.rng, [CONTEST, *self._students, *self._cheats]
        victim = rng.choice([CONTEST, rng.choice(self._students)])
        seconds, silent = rng.uniform(0.1, FAULT_SECONDS_MAX), rng.random() < 0.5
        acts: list[Callable[[], object]] = [
            partial(self.crash, victim, seconds, silent=silent),
            partial(self.freeze, victim, seconds),
            partial(self.partition, {victim}, nodes, seconds, silent=silent),
            partial(self.plan_crash, seconds),
        ]
        return rng.choice(acts)

    # Checks.

    def _pending_waits(self) -> Iterator[str]:
        """Students that wait for work, or for the reply to an answer."""
        marks = self._contest_core.marks
        for name in self._students:
            player = self.world.core_of(name, ContestPlayer)
            texts = marks.peek_standing(name).texts
            is_done = marks.stage.task == FIND and len(texts) == len(FIND_BITS)
            waits = not (player.is_searching or is_done or marks.stage.paused)
            if waits and self.world.in_touch(name, CONTEST):
                yield f"{name} does not search after {player.statistics().hashes} hashes"

    @property
    def _contest_core(self) -> Contest:
        return self.world.core_of(CONTEST, Contest)

    def hear(self, told: Told) -> None:
        """Check everything whenever people can see a change."""
        match told.fact:
            case AnswerCounted() if told.node != BROWSER:
                self._acknowledged[told.node] += 1
                self._check_stored_answers()
            case facts.BlockAccepted() | facts.AnswerAccepted():
                if self._is_paused:
                    raise Broken(f"an answer has counted in a pause: {told.fact}")
                self._check_points()
            case facts.TaskBegan() | facts.TaskPaused() as fact:
                self._on_task_changed((fact.round, fact.number), isinstance(fact, facts.TaskPaused))
            case facts.AnswerRefused(name, _, "work" | "name" | "double", why) if (
                name in self.cheats
            ):
                self.note_caught(CONTEST, name, why)
            case facts.ContestFinished():
                self._on_task_changed(self._task, is_paused=True)
            case facts.Restored():
                stage = self._contest_core.marks.stage
                self._on_task_changed((stage.round, stage.task), stage.paused)
            case _:
                pass

    def _on_task_changed(self, task: tuple[int, int], is_paused: bool) -> None:
        if task < self._task:
            raise Broken(f"the contest went back from round and task {self._task} to {task}")
        self._check_stored_answers()
        self._task, self._is_paused = task, is_paused
        self._check_points()

    def _check_stored_answers(self) -> None:
        followed = self._model.answers
        stored = [record for record in self.world.records(CONTEST) if isinstance(record, Answer)]
        stored = [answer for answer in stored if answer.by != BROWSER]
        if stored[: len(followed)] != followed:
            raise Broken("the disk has lost or changed an answer")
        for answer in stored[len(followed) :]:
            if answer.name == ABSENT or (answer.round, answer.task) < self._task:
                raise Broken(f"an answer has counted for another person or task: {answer}")
            self._model.follow(answer)
        counts = Counter(answer.name for answer in stored)
        for name, count in self._acknowledged.items():
            if count > counts[name]:
                raise Broken(f"{name} has heard OK for an answer that is not on the disk")

    def _check_points(self) -> None:
        """Compare all points; only those of finished tasks, if answers wait for the disk."""
        self._check_stored_answers()
        marks, right = self._contest_core.marks, self._model.points()
        awarded = {
            (round_, task, word): points
            for round_, people in marks.rounds.items()
            for word, standing in people.items()
            for task, points in enumerate(standing.points, 1)
            if points
        }
        is_ahead = len(marks.answers) > len(self._model.answers)
        for account, _ in sorted(awarded.items() ^ right.items()):
            if account[:2] < self._task or not is_ahead:
                wrong = f"{awarded.get(account, 0):g} points, not {right.get(account, 0):g}"
                raise Broken(f"round, task and person {account} have {wrong}")
