"""The tiers are together all tests: real runs of pytest on a small project."""

import os
import re
import subprocess
import sys

import pytest

import dev
from tests import tiers
from tests.helpers import controls, selection
from tests.helpers.code_cache import code_kept

FILES = {
    "pytest.ini": "[pytest]\naddopts = -p tests.helpers.selection\nmarkers =\n quick\n slow\n full",
    "tests/new/test_new.py": """
import pytest
def test_new(): pass
@pytest.mark.slow
def test_marked_slow(): pass
@pytest.mark.full
def test_marked_full(): pass
def test_with_an_extra(): pytest.importorskip("extra")
""",
    "tests/browser/conftest.py": "import extra",
    "tests/browser/test_page.py": "def test_page(): pass",
    "tests/live/test_sockets.py": "def test_socket(): pass",
    "tests/search/engines/test_dask.py": """
def test_a_cluster_of_this_machine_finds_the_lowest_hash(): pass
def test_cluster(): pass
""",
    "tests/processes/test_node.py": """
import pytest
def test_node(): pass
@pytest.mark.quick
def test_marked_quick(): pass
""",
}

QUICK = {"new", "marked_quick"}
CI = {"marked_slow", "with_an_extra", "node", "socket"}
CI |= {"a_cluster_of_this_machine_finds_the_lowest_hash"}
FULL = {"marked_full", "page", "cluster"}


@pytest.fixture
def passed(tmp_path):
    """A function that runs pytest, and returns the tests that have passed."""
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text, encoding="utf-8")
    variables = {name: value for name, value in os.environ.items() if "PYTEST" not in name}
    variables["PYTHONPATH"] = controls.python_path(dev.ROOT)
    variables["PYTEST_DISABLE_PLUGIN_AUTOLOAD"] = variables["SLURM_CPUS_PER_TASK"] = "1"

    def run(*options, prints=""):
        command = [sys.executable, "-m", "pytest", "-rp", *options]
        output = subprocess.check_output(command, cwd=tmp_path, env=variables, text=True)
        assert prints in output
        return set(re.findall(r"PASSED \S+::test_(\w+)", output))

    return run


@pytest.mark.slow
@pytest.mark.parametrize("processes", ["0", "1"])
def test_each_test_passes_in_exactly_one_of_the_two_runs(tmp_path, passed, processes):
    options = "-p", "xdist", "-n", processes
    assert passed(*options, prints="dev.py test --all") == QUICK
    (tmp_path / "extra.py").touch()
    assert passed(*options, "--rest") == CI | FULL
    assert passed(*options, "--ci", "--rest") == CI


@pytest.mark.slow
def test_options_choose_a_tier_and_paths_choose_among_all_tests(tmp_path, passed):
    assert passed("-p", "xdist", prints="2 workers") == QUICK
    (tmp_path / "extra.py").touch()
    assert passed("--all") == QUICK | CI | FULL
    assert passed("--all", "--ci") == QUICK | CI
    assert passed("--system-calls") == {"socket", "marked_quick"}
    assert passed("tests/browser") == passed("-k", "page") == {"page"}
    assert passed("--quick", "tests/processes") == {"marked_quick"}


def test_all_that_is_listed_exists_and_has_one_tier():
    listed = [*tiers.QUICK, *tiers.CI, *tiers.FULL]
    assert len(listed) == len(set(listed))
    for entry in (*listed, *tiers.SYSTEM_CALLS, *tiers.REAL_TIME):
        name, _, test = entry.partition("::")
        path = dev.ROOT / "tests" / name
        assert f"def {test}(" in path.read_text(encoding="utf-8") if test else path.exists(), entry


@pytest.mark.parametrize(
    ("test", "tier"),
    [
        ("tests/live/test_journal.py::test_a[b/c::d]", selection.QUICK),
        ("tests/live/test_udp.py::test_a", selection.CI),
        ("tests/lively/test_a.py::test_b", selection.QUICK),
    ],
)
def test_the_longest_entry_with_whole_names_gives_the_tier(test, tier):
    assert selection.tier_of(test, ()) == tier


def test_the_next_run_gets_compiled_code_but_no_calibration(tmp_path):
    first, second, kept = (tmp_path / name for name in ("first", "second", "kept"))
    with code_kept(first, kept):
        first.mkdir()
        for name in ("code-1", "code-2", "rates-1"):
            (first / name).write_text(name)
    with code_kept(second, kept):
        assert sorted(path.read_text() for path in second.iterdir()) == ["code-1", "code-2"]
        (second / "code-1").unlink()  # As a full cache does.
    assert [path.name for path in kept.iterdir()] == ["code-2"]


@pytest.mark.parametrize(
    "line", ["", "-x -n 0", "--macos", "--fast tests/work", "--ignore tests/work", "--basetemp ."]
)
def test_without_a_choice_the_quick_tests_run(line: str) -> None:
    assert dev.wants_quick_tests(line.split())


@pytest.mark.parametrize(
    "line",
    [
        "--all",
        "--ci",
        "--rest",
        "--coverage",
        "-x tests/browser",
        "tests/project/test_dev.py::x",
        "-k a",
        "--lf",
    ],
)
def test_a_choice_is_made_among_all_tests(line: str) -> None:
    assert not dev.wants_quick_tests(line.split())
