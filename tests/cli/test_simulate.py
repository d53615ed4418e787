"""`nonsuch simulate`: what it reports. `tests/scenarios` plays the networks."""

from __future__ import annotations

import json
import os
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from nonsuch.cli.commands import simulate
from nonsuch.scenarios.reports import Incident, Report
from tests import controls

if TYPE_CHECKING:
    from tests.cli.conftest import Run


class Play:
    """A network that fails with two seeds."""

    def __init__(self, seed: int) -> None:
        self.seed, self.cheats = seed, ("lazy", "sly")
        self.run_report = Report(
            "lan", [Incident(2.0, "Node1 crashes", "crashes")], caught={"lazy"}
        )

    def run(self) -> SimpleNamespace:
        if self.seed in (4, 6):
            error = AssertionError("two winners")
            error.add_note("repeat it")
            raise error
        self.run_report.held.append("one winner")
        return SimpleNamespace(events=1000, seconds=1800.0)


def test_failing_seeds_are_named(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(simulate, "scenario", {"race": Play}.get)
    words = ("simulate", "--network", "race", "--first", "3")
    answer = run(*words, "--seeds", "4")
    assert answer.code == 1
    assert answer.facts == {
        "seeds": "4 simulated, 2 failed",
        "events": "2,000 in 1 h 0 min of virtual time",
        "network": "race",
        "links": "lan 4",
        "faults": "crashes 4",
        "cheats": "8 cheating nodes, 4 caught",
        "checked": "one winner (2 seeds)",
        "failed": "4, 6",
    }
    assert answer.errors.startswith("nonsuch: seed 4: AssertionError: two winners\nrepeat it\n")
    report = json.loads(run(*words, "--seeds", "4", "--json").output)
    assert report == {
        "seeds": 4,
        "broken": [4, 6],
        "events": 2000,
        "seconds": 3600.0,
        "network": "race",
        "links": {"lan": 4},
        "faults": {"crashes": 4},
        "cheats": 8,
        "caught": 4,
        "held": {"one winner": 2},
    }
    assert run(*words, "--seeds", "1").code == 0


def test_one_seed_has_its_story_also_if_it_fails(run: Run, monkeypatch) -> None:
    monkeypatch.setattr(simulate, "scenario", lambda _: Play)
    assert run("simulate", "--seed", "0").facts["seed"].startswith("0 passed after 30 min")
    code, output, errors = run("simulate", "--seed", "4")
    assert (code, output.splitlines()[-2:]) == (1, ["  2.0 s  Node1 crashes", "seed     4 failed"])
    assert "two winners" in errors
    assert "--first 4 --seeds N" in run("simulate", "--seed", "4", "--seeds", "9").errors


def killing(marks: Path, kills: int, seed: int) -> Play:
    """The first `kills` processes that play seed 17 are killed."""
    if seed == 17 and (count := len(list(marks.iterdir()))) < kills:
        (marks / str(count)).touch()
        controls.kill(os.getpid())
    return Play(seed)


IN_WORKERS = ("simulate", "--first", "10", "--seeds", "300", "--processes", "2")


@pytest.mark.slow
def test_the_seed_of_a_killed_worker_is_played_again(run: Run, monkeypatch, tmp_path) -> None:
    monkeypatch.setattr(simulate, "scenario", lambda _: partial(killing, tmp_path, 1))
    answer = run(*IN_WORKERS)
    assert answer.code == 0
    assert answer.facts["events"] == "300,000 in 6 days of virtual time"
    (line,) = answer.errors.splitlines()
    assert "lost a worker process, starting another" in line


@pytest.mark.slow
def test_a_seed_that_loses_each_worker_is_not_a_failed_one(run: Run, monkeypatch, tmp_path) -> None:
    monkeypatch.setattr(simulate, "scenario", lambda _: partial(killing, tmp_path, 100))
    answer = run(*IN_WORKERS)
    assert answer.code == 2
    assert "seed 17: lost 3 worker processes in a row" in answer.errors.splitlines()[-1]
