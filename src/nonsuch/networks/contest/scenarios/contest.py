"""A contest, its lecturer, students and some cheats, with random faults.

The lecturer begins, pauses and finishes tasks and rounds. The contest crashes, often between a
decision and its record, and restarts from its disk. Students crash or freeze, and links are cut.
Whenever the contest reports a change or a player hears `OK`, these must hold:

* each `OK` has its answer on the disk, and the disk never loses or changes an answer;
* each answer on the disk keeps the rules of its task, and none counts twice (`referee`);
* no answer counts in a pause, or for another person than its sender;
* the contest has the referee's points. So a point never changes, except that during *attack* a
  block of this task has its point only while it is in the chain. A replaced block pays once;
* a student's browser plays outside the marks: its answers change nothing of this;
* a task that has ended gets no more answers, and keeps its blocks and points, also after a crash.

While a task runs, each student must get work and replies (`_waits`). Then all faults end, and each
student must get another answer counted.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial

from nonsuch.networks.contest import controls, facts
from nonsuch.networks.contest.contest import Contest
from nonsuch.networks.contest.plan import PLAN
from nonsuch.networks.contest.player import AnswerCounted, ContestPlayer
from nonsuch.networks.contest.records import BROWSER, Answer
from nonsuch.networks.contest.scenarios.cheats import ABSENT, CHEATS, Cheat
from nonsuch.networks.contest.scenarios.reference_model import (
    ATTACK,
    FAST,
    FIND,
    FIND_BITS,
    Referee,
)
from nonsuch.networks.contest.settings import ContestSettings
from nonsuch.networks.contest.student_matching import Person
from nonsuch.node import LOCAL, Received
from nonsuch.scenarios.base import SYNC_SECONDS, BaseStory, Broken, Scenario, some_clock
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


class Story(BaseStory, frozen=True):
    """The result of a successful run. `again` counts blocks that were replaced once more."""

    rounds: int
    restarts: int
    again: int


class Play(Scenario[Story]):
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
        self._referee = Referee()
        self._heard: Counter[str] = Counter()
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
            **some_clock(world.rng),
        )
        for name in (*self._students, *self._cheats, *self._browsers):
            rate = self._rate * world.rng.uniform(0.5, 1.5)
            world.add(
                name, partial(self._player, name), hash_rate=rate, **links, **some_clock(world.rng)
            )

    def _player(self, name: str) -> Cheat | ContestPlayer:
        if name in self._cheats:
            return Cheat(name, self._referee.answers, self.world.new_rng())
        if name == BROWSER:
            return ContestPlayer(self._students[0], self.world.new_rng(), agent=BROWSER)
        return ContestPlayer(name, self.world.new_rng())

    def play(self) -> Story:
        """Let the lesson and its faults happen, end them, and restart the contest once more."""
        self.after(self.rng.uniform(0.1, self._button_seconds), self._direct)
        self.bound_waits(self._waits, WAIT_SECONDS_MAX)
        self.run_faults()
        self.world.run(self.world.seconds + 2 * FAULT_SECONDS_MAX)  # A planned crash may follow.
        self.end_faults((CONTEST, *self._students), leaving=(*self._cheats, *self._browsers))
        self._press(controls.ChooseTask(FAST))  # There, slow students get points too.
        before = self._heard.copy()
        self.wait_until(
            lambda: len(self._heard - before) >= len(self._students),
            MENDED_SECONDS,
            "a student gets no more points",
        )
        self.world.restart(CONTEST)
        self.world.run(self.world.seconds)
        restarts = self.count_facts(facts.Restored)
        return Story(*self.story_fields(), self._task[0], restarts, self._referee.again)

    # The lecturer, and faults.

    def _direct(self) -> None:
        """Press a button, and plan the next one. Branches need a long attack to come back."""
        if self.world.seconds >= self.trouble_seconds:
            return
        stage, chance = self._contest.marks.stage, self.world.rng.random()
        if chance < (0.8 if stage.paused else 0.2):
            self._press(controls.Begin() if stage.paused else controls.Pause())
        else:
            is_again = chance < (0.6 if stage.task == ATTACK else 0.3)
            other = controls.NextTask() if chance < 0.9 else controls.ChooseTask(ATTACK)
            self._press(controls.NewRound() if is_again else other)
        self.decided(CONTEST)
        stage = self._contest.marks.stage
        longest = 4 if stage.task == ATTACK and not stage.paused else 2
        self.after(self._button_seconds * self.world.rng.uniform(0.1, longest), self._direct)

    def _press(self, button: controls.Control) -> None:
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

    def _waits(self) -> Iterator[str]:
        """Students that wait for work, or for the reply to an answer."""
        marks = self._contest.marks
        for name in self._students:
            player = self.world.core_of(name, ContestPlayer)
            is_done = marks.stage.task == FIND and len(marks.found(name).texts) == len(FIND_BITS)
            waits = not (player.is_searching or is_done or marks.stage.paused)
            if waits and self.world.in_touch(name, CONTEST):
                yield f"{name} does not search after {player.statistics().hashes} hashes"

    @property
    def _contest(self) -> Contest:
        return self.world.core_of(CONTEST, Contest)

    def hear(self, told: Told) -> None:
        """Check everything whenever people can see a change."""
        match told.fact:
            case AnswerCounted() if told.node != BROWSER:
                self._heard[told.node] += 1
                self._judge_disk()
            case facts.BlockAccepted() | facts.AnswerAccepted():
                if self._is_paused:
                    raise Broken(f"an answer has counted in a pause: {told.fact}")
                self._judge_points()
            case facts.TaskBegan() | facts.TaskPaused() as fact:
                self._enter((fact.round, fact.number), isinstance(fact, facts.TaskPaused))
            case facts.ContestFinished():
                self._enter(self._task, is_paused=True)
            case facts.Restored():
                stage = self._contest.marks.stage
                self._enter((stage.round, stage.task), stage.paused)
            case _:
                pass

    def _enter(self, task: tuple[int, int], is_paused: bool) -> None:
        if task < self._task:
            raise Broken(f"the contest went back from round and task {self._task} to {task}")
        self._judge_disk()
        self._task, self._is_paused = task, is_paused
        self._judge_points()

    def _judge_disk(self) -> None:
        """Give the new answers on the disk to the referee."""
        known = self._referee.answers
        kept = [each for each in self.world.records(CONTEST) if isinstance(each, Answer)]
        kept = [each for each in kept if each.by != BROWSER]
        if kept[: len(known)] != known:
            raise Broken("the disk has lost or changed an answer")
        for answer in kept[len(known) :]:
            if answer.name == ABSENT or (answer.round, answer.task) < self._task:
                raise Broken(f"an answer has counted for another person or task: {answer}")
            self._referee.follow(answer)
        counts = Counter(each.name for each in kept)
        for name, count in self._heard.items():
            if count > counts[name]:
                raise Broken(f"{name} has heard OK for an answer that is not on the disk")

    def _judge_points(self) -> None:
        """Compare all points; only those of finished tasks, if answers wait for the disk."""
        self._judge_disk()
        marks, right = self._contest.marks, self._referee.points()
        given = {
            (round_, task, word): points
            for round_, people in marks.rounds.items()
            for word, standing in people.items()
            for task, points in enumerate(standing.points, 1)
            if points
        }
        is_ahead = len(marks.answers) > len(self._referee.answers)
        for account, _ in sorted(given.items() ^ right.items()):
            if account[:2] < self._task or not is_ahead:
                wrong = f"{given.get(account, 0):g} points, not {right.get(account, 0):g}"
                raise Broken(f"round, task and person {account} have {wrong}")
