"""`nonsuch check` for one program, as a process: its lines, files and exit codes."""

import json
import subprocess
import sys

import pytest

from nonsuch.support.system import quoting
from tests.cli.conftest import run_here
from tests.extras.homework.checks import NONSUCH, python


def run(*words, folder):
    done = subprocess.run(
        [*NONSUCH, *words], cwd=folder, capture_output=True, encoding="utf-8", check=False
    )
    assert done.stderr == ""
    return done


def test_a_mistake_is_told_in_all_forms_and_its_command_repeats_it(tmp_path):
    miner = python("gossip.py", "little", "{target}")
    files = ("--html", "a.html", "--gradescope", "results.json", "--junit", "a.xml")
    options = ("--target", "2**248", "--weights", "links=0.5", *files)
    done = run("check", "gossip", *options, "--", *miner, folder=tmp_path)
    lines = [" ".join(each.split()) for each in done.stdout.splitlines()]
    assert done.returncode == 1
    assert lines[3].startswith("wrong work Your hashes meet the target only if the hash is read")
    assert lines[-3].endswith("garbage, late-parent. The step work must pass first.")
    assert lines[-1].startswith("Wrong: 3.5 of 24.5 points.")
    scores = json.loads((tmp_path / "results.json").read_text())["tests"]
    assert sum(each.get("score", 0) for each in scores) == 3.5
    assert all("little-endian" in (tmp_path / each).read_text("utf-8") for each in files[1::2])

    (again,) = (quoting.split(each)[2:] for each in lines if each.startswith("again nonsuch "))
    report = json.loads(run(again[0], "--json", *again[1:], folder=tmp_path).stdout)
    assert [each["verdict"] for each in report["steps"]] == ["right", "right", "right", "wrong"]


@pytest.mark.parametrize(("habit", "code"), [("right", 0), ("hard", 3)])
def test_the_exit_code_says_right_or_cannot_tell(tmp_path, habit, code):
    program = python("coordinator.py", habit, "{port}")
    done = run("check", "coordinator", "--only", "next", "--", *program, folder=tmp_path)
    assert done.returncode == code, done.stdout


@pytest.mark.parametrize(
    ("words", "error"),
    [
        ("gosip -- true", "there is no role 'gosip'; choose from pool, miner, client, race"),
        ("gossip -- ./absent", "cannot find the program './absent'"),
        ("gossip --html absent/a.html -- PYTHON", "name a file in a folder that exists"),
        ("gossip --weights work -- true", "--weights needs steps and points"),
        ("gossip --out marks -- true", "add --submissions FOLDER"),
    ],
)
def test_an_invalid_request_starts_no_program(words, error):
    done = run_here("check", *(sys.executable if w == "PYTHON" else w for w in words.split()))
    assert (done.code, done.output) == (2, "")
    assert error in done.errors
