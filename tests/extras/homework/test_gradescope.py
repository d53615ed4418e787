"""The two scripts for Gradescope, with its folders and /opt moved into a temporary folder."""

import json
import re
import shlex
import subprocess
import sys

import pytest

from tests.cli.conftest import run_here
from tests.extras.homework.checks import NONSUCH

pytestmark = pytest.mark.posix

RESULTS = "autograder/results/results.json"


def install(path, *command):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
    path.chmod(0o755)


@pytest.fixture
def image(tmp_path):
    for each in ("source", "submission", "results"):
        (tmp_path / "autograder" / each).mkdir(parents=True)
    install(tmp_path / "opt/nonsuch/bin/nonsuch", *NONSUCH)
    install(tmp_path / "opt/students/bin/python3", sys.executable, "-S")
    return tmp_path


def run(image, name):
    assert run_here("files", name, "--to", str(image)).code == 0
    script = re.sub(r"/(autograder|opt)/", rf"{image}\g<0>", (image / name).read_text())
    # With this PATH, the script can neither use the machine's Python nor install anything.
    command = ["/bin/sh", "-c", f"PATH=/absent\n{script}"]
    return subprocess.run(command, capture_output=True, text=True, check=False)


def test_a_wrong_program_gets_its_points_and_the_autograder_succeeds(image):
    run_here("files", "pool_miner.py", "--to", str(image / "autograder/submission"))
    assert run(image, "run_autograder").returncode == 0
    steps = json.loads((image / RESULTS).read_text("utf-8"))["tests"]
    assert [each["status"] for each in steps[:2]] == ["passed", "failed"]
    assert sum(each.get("max_score", 0) for each in steps) == 12


def test_a_student_is_told_which_file_is_missing(image):
    assert run(image, "run_autograder").returncode == 0
    results = json.loads((image / RESULTS).read_text())
    assert results["score"] == 0
    assert results["output"].startswith("pool_miner.py is missing.")


def test_a_broken_installation_gives_no_mark(image):
    (image / "autograder/submission/pool_miner.py").touch()
    (image / "opt/nonsuch/bin/nonsuch").unlink()
    assert run(image, "run_autograder").returncode == 1
    assert not (image / RESULTS).exists()


def test_the_setup_says_that_the_wheel_is_missing(image):
    (image / "autograder/source/constraints.txt").touch()
    done = run(image, "setup.sh")
    assert done.returncode == 1
    assert "python3 dev.py wheel" in done.stderr
