"""The centre works in a copy of the checkout from which `extras/` was deleted."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1200)]


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    """Runs Python in the copy, and returns the output. Child processes also import the copy."""
    copy = tmp_path_factory.mktemp("centre")
    left_out = shutil.ignore_patterns("extras", "__pycache__", "_build")
    for name in ("src", "tests", "docs", "examples"):
        shutil.copytree(ROOT / name, copy / name, ignore=left_out)
    for file in ROOT.glob("*.*"):
        if file.is_file():
            shutil.copy(file, copy)

    def run(*arguments, code=0):
        done = subprocess.run(
            [sys.executable, *arguments],
            cwd=copy,
            env=os.environ | {"PYTHONPATH": str(copy / "src")},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            encoding="utf-8",
            check=False,
        )
        assert done.returncode == code, done.stdout[-5000:]
        return done.stdout

    return run


def test_the_extras_are_really_gone(python):
    assert "No module named" in python("-c", "import nonsuch.extras", code=1)
    assert "No such command" in python("-m", "nonsuch", "contest", code=2)
    assert "coordinator" in python("-m", "nonsuch", "--help")
    refusal = python("-m", "nonsuch", "up", "--network", "bitcoin", code=2)
    assert "pool, race, peer, gossip, coordinator" in refusal


@pytest.mark.parametrize("options", [(), ("--network", "peer", "--coins")], ids=["pool", "coins"])
def test_a_demonstration_runs(python, options):
    assert "Traceback" not in python("-m", "nonsuch", "up", "--demo", *options)


@pytest.mark.full
def test_the_quick_tests_of_the_centre_pass(python):
    # The manual and the list of tiers name the extras too. In one process, the tests use the ports
    # of this process.
    left_out = ("--ignore", "tests/manual", "--ignore", "tests/project/test_selection.py")
    python("-m", "pytest", "--quick", "-q", "-n", "0", *left_out)
