"""`nonsuch simulate`: what it reports. `tests/scenarios` plays the networks."""

from __future__ import annotations

import itertools
import json
import os
import re
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING

import pytest

from nonsuch.cli.commands import simulate
from nonsuch.networks.pool.scenarios.pool import PoolScenario
from nonsuch.networks.pool.server.client_jobs import ClientJobs
from nonsuch.scenarios.base import Broken, Scenario, play_seed
from nonsuch.sim.network import LAN
from tests.helpers import controls

if TYPE_CHECKING:
    from tests.cli.conftest import Run


class Play(Scenario):
    """A network that fails with two seeds, if Node7 crashes."""

    network, conditions = "race", {"lan": LAN}

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.cheats, self.run_report.caught = ("lazy", "sly"), {"lazy"}
        self.faults_max = 30 if seed in (4, 6) else 0
        self.numbers = itertools.count(1)

    def draw_fault(self):
        return partial(self.note_incident, f"Node{next(self.numbers)} crashes", "crashes")

    def play(self) -> SimpleNamespace:
        self.run_faults()
        for number in range(50):
            self.world.note("Node1", ("a long step " * 50, number))
            self.note_incident("a race ends")
        if any(incident.text == "Node7 crashes" for incident in self.run_report.incidents):
            raise Broken("two winners")
        self.note_held("one winner")
        self.note_situation("a tie")
        return SimpleNamespace(events=1000, seconds=1800.0)


def test_failing_seeds_are_named(run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(simulate, "scenario", {"race": Play}.get)
    words = ("simulate", "--network", "race", "--first", "3")
    answer = run(*words, "--seeds", "4")
    assert answer.code == 1
    crashes = sum(play_seed(Play, seed).drawn for seed in (4, 6))
    assert answer.facts == {
        "seeds": "4 simulated, 2 failed",
        "events": "2,000 in 1 h 2 min of virtual time",
        "network": "race",
        "links": "lan 4",
        "faults": f"crashes {crashes}",
        "cheats": "8 cheating nodes, 4 caught",
        "occurred": "a tie (2 seeds)",
        "checked": "one winner (2 seeds)",
        "failed": "4, 6",
    }
    assert re.findall(r"nonsuch: seed (\d): Broken: two winners\n", answer.errors) == [*"464"]
    report = json.loads(run(*words, "--seeds", "4", "--json").output)
    assert report == {
        "seeds": 4,
        "broken": [4, 6],
        "events": 2000,
        "seconds": 3720.0,
        "network": "race",
        "links": {"lan": 4},
        "faults": {"crashes": crashes},
        "cheats": 8,
        "caught": 4,
        "held": {"one winner": 2},
        "features": {},
        "situations": {"a tie": 2},
        "cases": {},
    }
    assert run(*words, "--seeds", "1").code == 0


def test_a_failed_seed_is_shrunk_and_fits_one_screen(run: Run, monkeypatch) -> None:
    monkeypatch.setattr(simulate, "scenario", lambda _: Play)
    assert run("simulate", "--seed", "0").facts["seed"].startswith("0 passed after 30 min")
    code, output, errors = run("simulate", "--seed", "4")
    assert (code, output.splitlines()[-1]) == (1, "seed     4 failed")
    assert f"it fails even with only 1 of its {play_seed(Play, 4).drawn} faults:" in errors
    assert re.findall(r"Node\d+ crashes", errors) == ["Node7 crashes"]
    assert errors.endswith("repeat it with: nonsuch simulate --network race --seed 4\n")
    lines = (errors + output).splitlines()
    assert len(lines) <= 24
    assert max(map(len, lines)) <= 100


def test_the_reason_is_printed_before_the_story_is_shrunk(run: Run, monkeypatch) -> None:
    def shrink(_kind, _seed, failed):
        simulate.errors.print("shrinking begins")
        return failed

    monkeypatch.setattr(simulate, "scenario", lambda _: Play)
    monkeypatch.setattr(simulate, "shrink", shrink)
    lines = run("simulate", "--seed", "4").errors.splitlines()
    assert lines[:2] == ["nonsuch: seed 4: Broken: two winners", "shrinking begins"]


def test_the_trace_has_the_last_steps_and_the_whole_story(run: Run, monkeypatch) -> None:
    monkeypatch.setattr(simulate, "scenario", lambda _: Play)
    _, output, errors = run("simulate", "--seed", "4", "--trace")
    assert errors.count("a long step " * 50) == output.count("a race ends") == 50
    assert "Node1 crashes" in output


@pytest.mark.parametrize(
    ("words", "advice"),
    [
        ("--seed 4 --seeds 9", "--first 4 --seeds N"),
        ("--every-step --seed 4", "remove --seed"),
        ("--full", "add that option"),
        ("--every-step --network batches", "batches has no tiny case; choose from pool, relay"),
    ],
)
def test_options_that_do_not_fit_together_are_refused(run: Run, words, advice) -> None:
    answer = run("simulate", *words.split())
    assert answer.code == 2
    assert advice in answer.errors


def test_a_required_situation_that_no_seed_has_is_named(run: Run, monkeypatch) -> None:
    monkeypatch.setattr(PoolScenario, "required", ("a flood",))
    assert run("simulate", "--seeds", "1").facts["missing"].startswith("a flood (")


@pytest.mark.slow
def test_every_step_names_the_step_and_its_fault(run: Run, monkeypatch) -> None:
    monkeypatch.setattr(PoolScenario, "cases", {"lowest": ()})
    monkeypatch.setattr(simulate, "PAIRS", 7)
    words = "simulate", "--every-step", "--processes", "1", "--json"
    runs = json.loads(run(*words).output)["cases"]["lowest"]
    assert runs > 100
    assert json.loads(run(*words, "--full").output)["seeds"] == runs + 7
    monkeypatch.setattr(ClientJobs, "_restore_job", lambda *_: None)
    code, _, errors = run(*words)
    assert code == 1
    assert re.search(r"step \d+ of pool is next: .*\n.* pool crashes", errors)
    assert "repeat it with: nonsuch simulate --network pool --every-step\n" in errors
    assert len(errors.splitlines()) <= 24


class Killing(Play):
    """The first KILLS processes that play seed 17 are killed. Each leaves a file in MARKS."""

    def play(self) -> SimpleNamespace:
        marks, kills = Path(os.environ["MARKS"]), int(os.environ["KILLS"])
        if self.seed == 17 and (count := len(list(marks.iterdir()))) < kills:
            (marks / str(count)).touch()
            controls.kill(os.getpid())
        return super().play()


def kill_workers(monkeypatch, marks: Path, kills: int) -> None:
    monkeypatch.setenv("MARKS", str(marks))
    monkeypatch.setenv("KILLS", str(kills))
    monkeypatch.setattr(simulate, "scenario", lambda _: Killing)


IN_WORKERS = ("simulate", "--first", "10", "--seeds", "300", "--processes", "2")


@pytest.mark.slow
def test_the_seed_of_a_killed_worker_is_played_again(run: Run, monkeypatch, tmp_path) -> None:
    kill_workers(monkeypatch, tmp_path, 1)
    answer = run(*IN_WORKERS)
    assert answer.code == 0
    assert answer.facts["events"] == "300,000 in 6 days of virtual time"
    (line,) = answer.errors.splitlines()
    assert "lost a worker process, starting another" in line


@pytest.mark.slow
def test_a_seed_that_loses_each_worker_is_not_a_failed_one(run: Run, monkeypatch, tmp_path) -> None:
    kill_workers(monkeypatch, tmp_path, 100)
    answer = run(*IN_WORKERS)
    assert answer.code == 2
    assert "seed 17: lost 3 worker processes in a row" in answer.errors.splitlines()[-1]
