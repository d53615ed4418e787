"""Seeds of the contest's scenario, and faults that it must find."""

from __future__ import annotations

import functools

import pytest

from nonsuch.extras.contest import tasks
from nonsuch.extras.contest.contest import Contest
from nonsuch.extras.contest.judge import Judge
from nonsuch.extras.contest.marks import Marks
from nonsuch.extras.contest.records import FIRST_RULES
from nonsuch.extras.contest.scenarios.cheats import CHEATS
from nonsuch.extras.contest.scenarios.contest import ContestScenario, ContestStory
from nonsuch.scenarios.base import Broken
from tests.scenarios.histories import hashes_elsewhere

SEEDS = range(20)


@functools.cache
def story(seed: int) -> ContestStory:
    return ContestScenario(seed).run()


def test_all_points_outlast_crashes_and_cheats():
    stories = [story(seed) for seed in SEEDS]
    assert {cheat for each in stories for cheat in each.cheats} == set(CHEATS)
    assert sum(each.restarts > 1 and each.rounds > 1 for each in stories) >= 10
    assert sum(each.again > 0 for each in stories) >= 2


def test_a_seed_is_one_history_on_every_machine():
    assert hashes_elsewhere(ContestScenario, [3]) == [story(3).trace_hash]


def replies_at_once(core, peer, message):
    """A contest that does not wait for its disk."""
    super(Contest, core).send(peer, message, at_once=True)


@pytest.mark.parametrize(
    ("owner", "name", "fault", "seed", "complaint"),
    [
        (tasks, "RULES", FIRST_RULES, 13, "4, 'overtakes.*have .* points, not"),
        (Marks, "_reject_old_fork", lambda *_: None, 17, "points, not|lost in a finished task"),
        (Marks, "_validate_find_prefix", lambda *_: None, 9, "pays twice|wrong first word"),
        (Judge, "_validate_submission", lambda *_: None, 1, "for another person"),
        (Contest, "send", replies_at_once, 0, "an answer that is not on the disk"),
        (Contest, "replace", lambda *_: None, 0, "the contest went back"),
    ],
)
def test_a_planted_fault_is_found(monkeypatch, owner, name, fault, seed, complaint):
    monkeypatch.setattr(owner, name, fault)
    with pytest.raises(Broken, match=complaint):
        [ContestScenario(each).run() for each in range(seed, seed + 50)]
