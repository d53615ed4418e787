"""`nonsuch study`: from a line in the shell to a table and a plot."""

from __future__ import annotations

import csv
import json
import os
import shlex
import signal
import subprocess
import sys
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from nonsuch.study import Ratio, Run, verify
from nonsuch.study.cli.arguments import plan_study, split_words
from nonsuch.study.cli.study import _open_checkpoint
from nonsuch.study.experiments import EXPERIMENTS
from nonsuch.study.loading import built_in
from nonsuch.study.runs import RunTask, TimedRun
from nonsuch.study.web.fleet import command_of
from tests.helpers import controls
from tests.live.disks import no_room, on_sync

COIN = str(Path(__file__).parents[1] / "study" / "coin.py")


@pytest.fixture(autouse=True)
def _own_state(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))


def test_a_study_writes_a_table_and_a_plot(run, tmp_path):
    table, plot = tmp_path / "coin.csv", tmp_path / "coin.svg"
    options = ["--precision", "0.05", "--processes", "1", "--out", str(table), "--plot", str(plot)]
    answer = run("study", "--chance=0.25,0.5", COIN, "--delay", "100 ms", *options)
    assert answer.code == 0
    assert "coin: What does a coin pay?\ndelay 0.1 s · tosses 500 · side heads\n" in answer.output
    assert "for average luck" in answer.output
    rows = list(csv.DictReader(table.read_text(encoding="utf-8").splitlines()))
    assert [(row["chance"], row["measure"]) for row in rows][::2] == [
        *(("0.25", "wins"), ("0.5", "wins"))
    ]
    assert plot.read_text(encoding="utf-8").startswith("<svg")
    assert not list((tmp_path / "state").rglob("*.jsonl"))


@pytest.mark.linux
def test_results_are_kept_until_they_are_written(run, tmp_path):
    table = tmp_path / "coin.csv"
    table.symlink_to("/dev/full")  # The disk has no room.
    words = ["study", COIN, "--chance=0.5", "--precision=0.05", "--processes=1"]
    answer = run(*words, "--out", str(table))
    assert (answer.code, f"cannot write {table}: No space left" in answer.errors) == (2, True)
    answer = run(*words)
    assert (answer.code, "resuming after 10 runs" in answer.errors) == (0, True)


def test_an_older_table_stays_until_the_new_one_is_complete(run, tmp_path, monkeypatch):
    table = tmp_path / "coin.csv"
    table.write_text("hours of work", encoding="utf-8")

    on_sync(monkeypatch, no_room)
    words = ["study", COIN, "--chance=0.5", "--precision=0.05", "--processes=1"]
    answer = run(*words, "--out", str(table))
    assert (answer.code, f"cannot write {table}: No space left" in answer.errors) == (2, True)
    assert table.read_text(encoding="utf-8") == "hours of work"


def test_json_has_the_same_rows_and_options_come_before_the_file(run, tmp_path):
    file = tmp_path / "coin.toml"
    file.write_text(f"experiment = {json.dumps(COIN)}\nseed = 4\n[vary]\nchance = 0.25\n", "utf-8")
    options = ["--chance", "0.5", "--precision", "0.05", "--processes", "1", "--json"]
    rows = json.loads(run("study", str(file), *options).output)
    assert [(row["chance"], row["seed"]) for row in rows] == [(0.5, 4)] * 2


@pytest.mark.parametrize(
    ("words", "told"),
    [
        ("--chance 0.3", "say which experiment, such as nonsuch study selfish"),
        (f"{COIN} --chnce 0.3", "--chnce is unknown: did you mean chance?"),
        (f"{COIN} --prcision 0.3", "--prcision is unknown: did you mean precision?"),
        (f"{COIN} --chance 0.2 0.3", "'0.3': put commas without spaces between several values"),
        (f"{COIN} --chance", "--chance needs a value"),
        (f"{COIN} --precision 0.1,0.2", "--precision takes one value, not 2"),
        (f"{COIN} --out coin.txt", "--out must end with .csv, .json or .tex, not 'coin.txt'"),
        (f"{COIN} --plot /nowhere/coin.svg", "cannot write /nowhere/coin.svg: choose another"),
        (f"{COIN}:Con", f"choose an experiment: {COIN}:Coin"),
        (f"{COIN} --chance 0:1:0.1 --tosses 1:9:1 --plot coin.svg", "a plot has room for 8 lines"),
        ("--serve", "say which experiment, such as nonsuch study selfish"),
        (f"{COIN} --port 8000", "--port is of no use here: only --serve has a dashboard"),
        (f"{COIN} --history 7 --seed 2", "--seed is of no use here: --history simulates one run"),
        (f"{COIN} --history 7", "--history shows one run: give one value for --chance"),
        (f"{COIN} --history 7 --chance 0.5", "coin has no history to show"),
        ("selfish --verify", "--verify checks all experiments: leave out the name"),
        ("--paper nakamato", "there is no paper 'nakamato': did you mean nakamoto?"),
        ("--paper ../paper", "choose from nakamoto, rosenfeld"),
        ("selfish --paper eyal", "--paper simulates the points of its paper: leave out the name"),
        ("--paper eyal --gamma 0", "--paper simulates the points of its paper: leave out the name"),
        ("--paper eyal --serve", "--serve is of no use here: --paper only prints tables"),
        ("--paper eyal --verify", "--paper is of no use here"),
        ("--paper eyal --out eyal.pdf", "--out must end with .csv, .json or .tex"),
        ("--paper decker --plot decker.svg", "decker has tables and no figure to draw"),
        ("selfish --quick", "--quick checks all experiments: leave out the name"),
    ],
)
def test_a_mistake_is_told_before_anything_is_played(run, words, told):
    answer = run("study", *words.split())
    assert (answer.code, answer.output) == (2, "")
    assert told in answer.errors or told in answer.errors.replace(os.sep, "/")


def test_without_a_name_all_experiments_are_listed(run):
    listed = run("study").output.splitlines()
    described = json.loads(run("study", "--json").output)
    assert [line.split()[0] for line in listed[: len(described)]] == [*built_in()]
    assert [(each["name"], each["question"]) for each in described] == [
        (name, each.question) for name, each in built_in().items()
    ]


def test_a_seed_on_the_command_line_comes_before_that_of_a_file(tmp_path):
    file = tmp_path / "coin.toml"
    file.write_text(f"experiment = {json.dumps(COIN)}\nseed = 4\n", "utf-8")
    assert plan_study(str(file), {}, None, None).seed == 4
    assert plan_study(str(file), {}, None, 5).seed == 5


def stop_after(runs):
    """Begin a study, and stop it with Ctrl-C after this number of runs."""
    plan = plan_study(COIN, {}, None, None)
    with _open_checkpoint(plan) as kept:
        for seed in range(runs):
            played = plan.jobs[0].experiment.run(plan.jobs[0].point, seed)
            kept.add(RunTask(0, seed), TimedRun(played, 0.1))
        raise KeyboardInterrupt


@pytest.mark.parametrize(
    ("runs", "told"), [(0, ""), (1, "nonsuch: kept 1 run; the same command resumes from there\n")]
)
def test_a_study_that_is_stopped_says_what_it_has_kept(capsys, runs, told):
    with pytest.raises(KeyboardInterrupt):
        stop_after(runs)
    assert capsys.readouterr().err == told


def test_a_study_is_played_even_if_its_results_cannot_be_kept(tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("XDG_STATE_HOME", __file__)
    with _open_checkpoint(plan_study(COIN, {}, None, None)) as kept:
        assert kept is None
    assert "if you stop this study, it cannot resume" in capsys.readouterr().err


@pytest.mark.parametrize("name", EXPERIMENTS)
def test_the_command_for_a_run_names_its_point(name):
    jobs = plan_study(name, {}, None, None).jobs
    for job in (jobs[0], jobs[-1]):
        words = shlex.split(command_of(name, job.experiment, job.point, 7))
        assert words[:3] + words[-3:] == ["nonsuch", "study", name, "--history", "7", "--serve"]
        named, given = split_words(words[2:-3])
        (again,) = plan_study(named, given, None, None).jobs
        assert again.point == job.point


def test_a_run_is_shown_block_by_block(run):
    words = ["study", "selfish", "--attacker", "0.4", "--miners", "3", "--history", "1000002"]
    table = run(*words).output.splitlines()
    assert table[0].split()[2:5] == ["height", "block", "parent"]
    blocks = json.loads(run(*words, "--json").output)
    assert len(blocks) == len(table) - 1 == 300
    kept = [each["finder"] for each in blocks if each["sent"] != each["found"]]
    assert set(kept) == {"attacker"}


def test_a_study_is_served_while_it_grows_and_afterwards(tmp_path):
    options = ["--chance", "0.5", "--precision", "0.05", "--processes", "1", "--serve", "--port=0"]
    words = [sys.executable, "-m", "nonsuch", "study", COIN, *options]
    with controls.start(words, stdout=subprocess.PIPE, encoding="utf-8") as study:
        try:
            assert study.stdout is not None
            url = study.stdout.readline().split()[-1]
            printed = list(iter(study.stdout.readline, "Ctrl-C stops the dashboard\n"))
            assert any(line.startswith("wins") for line in printed)
            with urllib.request.urlopen(f"{url}api/picture") as answer:
                shown = json.load(answer)["set"]
            assert shown["study"]["study"]["state"].startswith("The study is done")
            (mark,) = shown["panels"]["wins"]["marks"]
            assert any(mark["value"] in line for line in printed)
            headers = {"X-Nonsuch": "1", "Content-Type": "application/json"}
            click = urllib.request.Request(f"{url}api/play", b'{"point": 0}', headers)
            with pytest.raises(urllib.error.HTTPError) as refused, urllib.request.urlopen(click):
                pass
            with refused.value as error:
                assert "coin has no history to show" in json.load(error)["text"]
            controls.send(study, signal.SIGINT)
            assert study.wait() == 0
        finally:
            study.kill()


IMPATIENT = """
import signal, sys
from nonsuch.cli import main
from nonsuch.support.system.console import prepare_streams
prepare_streams()
write = sys.stdout.write
def press(text):
    write(text)
    if "Ctrl-C" in text:
        signal.raise_signal(signal.SIGINT)
sys.stdout.write = press
main(sys.argv[1:])
"""


def test_ctrl_c_stops_the_dashboard_from_the_moment_that_it_is_offered():
    words = ["study", "selfish", "--attacker=0.4", "--miners=2", "--history=1", "--serve"]
    command = [sys.executable, "-c", IMPATIENT, *words, "--port=0"]
    assert subprocess.run(command, stdout=subprocess.DEVNULL, check=False).returncode == 0


def test_the_help_shows_the_parameters_of_an_experiment(run):
    answer = run("study", COIN, "--help")
    assert "--chance            Chance of heads  [default: 0.2,0.5]" in answer.output
    assert "--delay             Time between two tosses, in s  [default: 1]" in answer.output
    assert "Parameters of" not in run("study", "--help").output


def test_the_help_finds_a_file_in_the_home_folder(run, tmp_path, monkeypatch):
    monkeypatch.setenv("USERPROFILE" if controls.WINDOWS else "HOME", str(tmp_path))
    (tmp_path / "coin.toml").write_text(f"experiment = {json.dumps(COIN)}\n", "utf-8")
    assert "Chance of heads" in run("study", "~/coin.toml", "--help").output


def test_verify_compares_experiments_with_theory_and_both_engines(run, monkeypatch):
    """With one experiment and short histories: `tests/study` compares all of them."""
    check = next(each for each in verify.CHECKS if each.experiment == "difficulty" and each.quick)
    monkeypatch.setattr(verify, "CHECKS", (check,))
    monkeypatch.setattr(verify, "BLOCKS", 10)
    answer = run("study", "--verify", "--quick", "--processes", "1")
    assert answer.code == 0, answer.errors
    assert "agreement" in answer.output
    assert "difficulty" in answer.output


def test_verify_fails_if_the_engines_differ(run, monkeypatch):
    play = verify.world_engine.play

    def without_attacks(plan, network, _strategies, **options):
        return play(plan, network, {}, **options)

    monkeypatch.setattr(verify, "CHECKS", ())
    monkeypatch.setattr(verify, "BLOCKS", 10)
    monkeypatch.setattr(verify.world_engine, "play", without_attacks)
    answer = run("study", "--verify", "--processes", "1")
    assert (answer.code, answer.errors) == (1, "")
    assert "4 rows, 3 of them wrong" in answer.output


def test_verify_fails_if_the_simulator_measures_nothing(run, monkeypatch):
    def measured(_self, point, _seed):
        return Run({"differences": Ratio(0, 0 if point["strategy"] == "selfish" else 10)}, 10)

    monkeypatch.setattr(verify, "CHECKS", ())
    monkeypatch.setattr(verify.Agreement, "run", measured)
    answer = run("study", "--verify", "--processes", "1")
    assert (answer.code, answer.errors) == (1, "")
    assert "4 rows, 1 of them wrong" in answer.output
