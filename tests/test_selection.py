"""The quick tests and the rest are together all tests: real runs of pytest on a small project."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

import dev
from tests import selection

FILES = {
    "pytest.ini": "[pytest]\nmarkers =\n quick\n slow",
    "tests/new/test_new.py": """
import pytest
def test_new(): pass
@pytest.mark.slow
def test_marked_slow(): pass
def test_with_an_extra(): pytest.importorskip("extra")
""",
    "tests/browser/conftest.py": "import extra",
    "tests/browser/test_page.py": "def test_page(): pass",
    "tests/processes/test_node.py": """
import pytest
def test_node(): pass
@pytest.mark.quick
def test_marked_quick(): pass
""",
}


@pytest.mark.slow
@pytest.mark.parametrize("processes", ["0", "1"])
def test_each_test_passes_in_exactly_one_of_the_two_runs(tmp_path: Path, processes: str) -> None:
    def passed(part: str) -> set[str]:
        command = [sys.executable, "-m", "pytest", "-p", "selection", "-n", processes, "-rp", part]
        variables = {name: value for name, value in os.environ.items() if "PYTEST" not in name}
        output = subprocess.check_output(command, cwd=tmp_path, env=variables, text=True)
        assert ("dev.py test --all" in output) == (part == "--quick")
        return set(re.findall(r"PASSED \S+::test_(\w+)", output))

    plugin = Path(selection.__file__).read_text(encoding="utf-8")
    for name, text in {**FILES, "selection.py": plugin}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text, encoding="utf-8")
    assert passed("--quick") == {"new", "marked_quick"}
    (tmp_path / "extra.py").touch()
    assert passed("--rest") == {"marked_slow", "with_an_extra", "page", "node"}


def test_all_that_is_listed_as_slow_exists() -> None:
    names = [name for row in selection.SLOW.values() for name in row]
    assert [name for name in names if not (dev.ROOT / "tests" / name).exists()] == []


@pytest.mark.parametrize(
    "line", ["", "-x -n 0", "--macos", "--fast tests/work", "--ignore tests/work", "--basetemp ."]
)
def test_without_a_choice_the_quick_tests_run(line: str) -> None:
    assert dev.wants_quick_tests(line.split())


@pytest.mark.parametrize(
    "line",
    ["--all", "--rest", "--coverage", "-x tests/browser", "tests/test_dev.py::x", "-k a", "--lf"],
)
def test_a_choice_is_made_among_all_tests(line: str) -> None:
    assert not dev.wants_quick_tests(line.split())
