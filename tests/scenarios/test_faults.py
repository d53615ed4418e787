"""The shared plan of faults, on two nodes that write a number and then report it."""

from __future__ import annotations

from collections import Counter

import pytest

from nonsuch.core import BaseCore
from nonsuch.node import LOCAL
from nonsuch.scenarios.base import BaseStory, Broken, play_seed
from nonsuch.scenarios.cores import NodeCopy
from nonsuch.scenarios.every_step import shrink
from nonsuch.scenarios.faults import OVERTIME, FaultScenario
from nonsuch.scenarios.plans import ORIGIN_SECONDS
from tests.scenarios.seeds import assert_seeds_pass, first_error, first_step_error


class Counting(BaseCore):
    """Each second it writes the next number, and reports it twice."""

    is_hasty = False

    def on_started(self, event):
        self.number = max(event.records, default=0)
        self.at(self.now + 1, self.count)

    def count(self):
        self.number += 1
        self.keep("numbers", self.number)
        for _ in range(2):
            self.send(LOCAL, self.number, at_once=self.is_hasty)
        self.at(self.now + 1, self.count)

    def on_local(self, message):
        self.send(LOCAL, self.number)


class Counters(FaultScenario):
    network = "counters"
    trouble_seconds = 20.0
    cases = {"tiny": ()}  # noqa: RUF012

    def __init__(self, seed, case=""):
        super().__init__(seed, case=case)
        self.trouble_seconds = 2.5 if case else self.trouble_seconds
        self.victims = self.clocks = self.forgetful = ["a", "b"]
        self.heard = []
        for name in self.victims:
            self.world.add(name, Counting, hash_rate=10)

    def play(self):
        self.run_faults()
        self.end_faults()
        return BaseStory(*self.story_fields())

    def open_work(self, name):
        return "an odd number" * (getattr(self.world.core(name), "number", 0) % 2)

    def on_send(self, name, receiver, message):
        self.promises[name]["number"] = message
        self.heard.append((self.world.seconds, name, message))

    def check_restart(self, name):
        if NodeCopy(self.world, name).ask("number?", LOCAL)[0] < self.promises[name]["number"]:
            raise Broken(f"{name} has lost a number")


def test_the_seeds_have_each_kind_of_fault():
    reports = assert_seeds_pass(Counters, range(60))
    faults = Counter(incident.fault for each in reports for incident in each.incidents)
    assert faults.keys() - {""} == {
        *("crashes", "stops", "blackouts", "lost disks", "freezes", "slow processors"),
        *("slow disks", "late timers", "partitions", "one-way partitions", "resets"),
        "wrong clocks",
    }
    texts = [incident.text for each in reports for incident in each.incidents]
    assert sum("during a write" in text for text in texts) > faults["crashes"] / 5
    assert {"the clock of", "all clocks a"} <= {text[:12] for text in texts}


def test_a_situation_that_never_occurs_fails_the_test():
    class Demanding(Counters):
        required = ("a flood",)

    with pytest.raises(AssertionError, match="a flood"):
        assert_seeds_pass(Demanding, range(3))


@pytest.mark.parametrize("seed", range(30))
def test_no_fault_outlives_the_end(seed):
    run = Counters(seed)
    run.run()
    world, told = run.world, len(run.run_report.incidents)
    assert (world.sync_seconds_mean, world.tick_seconds_late_max) == (0.004, 0)
    world.run(world.seconds + 30)
    assert len(run.run_report.incidents) == told
    assert world.in_touch("a", "b")
    for name in "ab":
        assert world.hash_rate(name) == 10
        unix = world.core(name).origin_seconds + world.now(name)
        assert unix == pytest.approx(ORIGIN_SECONDS + world.seconds, abs=0.01)


@pytest.mark.parametrize(("work_seconds", "seconds"), [(5, 5), (45, 45), (999, OVERTIME * 20)])
def test_faults_last_as_long_as_the_work(work_seconds, seconds):
    class Working(Counters):
        def has_work(self):
            return self.world.seconds < work_seconds

    reports = [play_seed(Working, seed) for seed in range(10)]
    last = max(one.seconds for each in reports for one in each.incidents if one.fault)
    assert 0.8 * seconds < last <= seconds


def test_a_reply_before_the_disk_is_found_by_seeds_and_by_steps(monkeypatch):
    assert not first_step_error(Counters, "tiny", pairs=20)
    monkeypatch.setattr(Counting, "is_hasty", True)
    assert "has lost a number" in first_error(Counters, range(10))
    assert "has lost a number" in first_step_error(Counters, "tiny")


def test_a_failed_seed_is_shrunk_to_the_faults_that_it_needs(monkeypatch):
    monkeypatch.setattr(Counting, "is_hasty", True)
    reports = ((seed, play_seed(Counters, seed)) for seed in range(100))
    seed, failed = next(pair for pair in reports if pair[1].error and pair[1].drawn > 4)
    shrunk = shrink(Counters, seed, failed)
    assert 0 < sum(bool(incident.fault) for incident in shrunk.incidents) <= 3 < failed.drawn
    assert "has lost a number" in shrunk.error


@pytest.mark.parametrize(("fault", "seconds"), [("crash", [1]), ("freeze", [1, 6])])
def test_a_fault_comes_between_two_effects_of_one_event(fault, seconds):
    run = Counters(0, "tiny")
    run.victims, run.trouble_seconds, run.step_faults = ["a"], 7.0, {3: fault}
    run.run()
    assert [round(at) for at, *message in run.heard if message == ["a", 1]] == seconds
