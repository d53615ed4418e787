"""A failed run of the tests leaves its log in a file: real runs of pytest on a small project."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

import dev
from tests.helpers import controls, failures

pytestmark = pytest.mark.slow

TESTS = """
from tests.processes.conftest import network

def test_passes(network):
    network.start("solve", "of the first test", "--upto", "9").wait()

def test_fails(network):
    print("printed by the test")
    network.start("solve", "hello", "--upto", "9", "--json").wait()
    network.start("solve", "--no-such-option").wait()
    assert 6 * 7 == 41
"""


def run(folder: Path, *options: str) -> str:
    """The last line of a run."""
    (folder / "pytest.ini").touch()
    variables = {name: value for name, value in os.environ.items() if "PYTEST" not in name}
    variables["PYTHONPATH"] = controls.python_path(dev.ROOT)
    command = [sys.executable, "-m", "pytest", "-p", "tests.helpers.failures", *options]
    done = subprocess.run(command, cwd=folder, env=variables, capture_output=True, check=False)
    return controls.text_of(done.stdout).splitlines()[-1]


def test_the_log_has_the_failure_and_its_processes_and_outlives_a_good_run(tmp_path: Path) -> None:
    (tmp_path / "test_two.py").write_text(TESTS, encoding="utf-8")
    last_line = run(tmp_path, "-n", "1")
    (log,) = (tmp_path / failures.FOLDER).iterdir()
    assert last_line == f"The log of the failures is in {log}"
    text = log.read_text(encoding="utf-8")
    for part in ("test_two.py::test_fails", "(6 * 7) == 41", "printed by the test"):
        assert part in text
    output, errors = text.split("--- Process $ nonsuch ")[1:]
    assert '"found":true' in output
    assert "--no-such-option" in errors.partition("\n")[2]

    (tmp_path / "test_two.py").write_text("def test_passes(): pass", encoding="utf-8")
    assert "1 passed" in run(tmp_path)
    assert [*log.parent.iterdir()] == [log]
    assert log.read_text(encoding="utf-8") == text


def test_only_a_test_that_has_run_in_real_time_is_listed_for_a_repeat(tmp_path, monkeypatch):
    files = {
        "processes/test_a.py": "def test_fails(): assert False\ndef test_passes(): pass",
        "processes/test_b.py": "import no_such_module",
        "scenarios/test_c.py": "def test_fails(): assert False",
    }
    for name, text in files.items():
        (tmp_path / "tests" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "tests" / name).write_text(text, encoding="utf-8")
    monkeypatch.setenv("NONSUCH_TESTS_FAILED", str(listed := tmp_path / "failed"))
    run(tmp_path, "-n", "1")
    (log,) = (tmp_path / failures.FOLDER).iterdir()
    assert sorted(listed.read_text(encoding="utf-8").splitlines()) == [
        f"final test-logs/{log.name} tests/processes/test_b.py",
        f"final test-logs/{log.name} tests/scenarios/test_c.py::test_fails",
        f"real-time test-logs/{log.name} tests/processes/test_a.py::test_fails",
    ]


def test_a_file_that_cannot_be_imported_is_logged_and_the_oldest_log_goes(tmp_path: Path) -> None:
    (folder := tmp_path / failures.FOLDER).mkdir()
    old = [folder / f"failed-{year}.log" for year in range(1900, 1900 + failures.LOGS_MAX)]
    for each in old:
        each.touch()
    (tmp_path / "test_broken.py").write_text("import no_such_module", encoding="utf-8")
    run(tmp_path)
    *kept, log = sorted(folder.iterdir())
    assert kept == old[1:]
    assert "No module named 'no_such_module'" in log.read_text(encoding="utf-8")
