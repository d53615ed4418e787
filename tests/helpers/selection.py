"""A plug-in of pytest that chooses the tests of a tier (`tiers.py`), and the number of processes.

Without a choice, the quick tests run. A path, `-k`, `-m` or `--lf` chooses among all tests.

`--rest` has no list of its own. It leaves out the tests that the last quick run has run. So it has
those that were skipped for a missing package, and no test falls between the two runs.
"""

from __future__ import annotations

import os
import sys
from collections import Counter
from collections.abc import Collection
from pathlib import Path

import pytest

from tests import tiers

QUICK, CI, FULL = range(3)

TIER_OF = {
    entry: tier
    for tier, entries in ((QUICK, ("", *tiers.QUICK)), (CI, tiers.CI), (FULL, tiers.FULL))
    for entry in entries
}

HAVE_RUN = "nonsuch/quick"
"""The key in pytest's cache for the tests that have passed or failed in the last quick run."""

REASONS_SHOWN = 3

PROCESSES_MAX = 8
"""Each process collects all tests, so more of them save little time."""


def tier_of(test: str, marks: Collection[str]) -> int:
    if "quick" in marks:
        return QUICK
    marked = FULL if "full" in marks else CI if "slow" in marks else QUICK
    return max(marked, TIER_OF[tiers.longest_entry(test, TIER_OF)])


def makes_system_calls(test: str, marks: Collection[str]) -> bool:
    is_short = "slow" not in marks and tier_of(test, marks) < FULL
    return "quick" in marks or (is_short and bool(tiers.longest_entry(test, tiers.SYSTEM_CALLS)))


SELECTIONS = {
    "quick": lambda test, marks: tier_of(test, marks) == QUICK,
    "ci": lambda test, marks: tier_of(test, marks) <= CI,
    "all": lambda _test, _marks: True,
    "system-calls": makes_system_calls,
    "invited": lambda test, marks: (
        "loopback" not in marks and bool(tiers.longest_entry(test, tiers.INVITED))
    ),
}


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.getgroup("nonsuch", "the tiers of tests/tiers.py").addoption
    for name, text in (
        ("quick", "only the quick tests (the default)"),
        ("ci", "the tests of .ci/run"),
        ("all", "all tests"),
        ("system-calls", "the tests for the model of macOS"),
        ("invited", "the tests for a pool on another machine"),
    ):
        add(f"--{name}", action="store_const", const=name, dest="selection", help=text)
    add("--rest", action="store_true", help="without the tests of the last quick run")


def pytest_load_initial_conftests(early_config: pytest.Config, args: list[str]) -> None:
    """Use several processes, unless the arguments choose otherwise."""
    given = early_config.known_args_namespace
    if getattr(given, "numprocesses", 0) is not None:  # Without xdist, there is no such option.
        return
    needs_terminal = given.usepdb or given.trace or given.capture == "no"
    files = {word.partition("::")[0] for word in given.file_or_dir}
    if not (needs_terminal or (len(files) == 1 and files.pop().endswith(".py"))):
        # Tests of one file share fixtures, so they run in one process. Keep the order of files from
        # conftest.py: a long file at the end would delay the result.
        args[:0] = ["-n", str(_process_count()), "--dist", "loadfile", "--no-loadscope-reorder"]


def _process_count() -> int:
    """One more than there are processors, since many tests wait."""
    usable = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count()
    given = os.environ.get(
        "SLURM_CPUS_PER_TASK", ""
    )  # As in nonsuch/support/system/resource_limits.py.
    usable = min(usable or 1, int(given)) if given.isdecimal() else usable
    return min((usable or 1) + 1, PROCESSES_MAX)


def pytest_configure(config: pytest.Config) -> None:
    option = config.option
    choices = option.file_or_dir, option.keyword, option.markexpr, config.getoption("lf", False)
    option.selection = option.selection or ("all" if option.rest or any(choices) else "quick")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Import no file without chosen tests: that takes time, and may need other packages."""
    if not collection_path.is_relative_to(config.rootpath):
        return None
    files = collection_path.rglob("test_*.py") if collection_path.is_dir() else [collection_path]
    return None if any(_may_have_chosen_tests(file, config) for file in files) else True


def _may_have_chosen_tests(file: Path, config: pytest.Config) -> bool:
    name = file.relative_to(config.rootpath).as_posix()
    entries = (f"tests/{entry}" for entry in (*TIER_OF, *tiers.SYSTEM_CALLS))
    tests = [name, *(entry for entry in entries if entry.startswith(f"{name}::"))]
    is_chosen = SELECTIONS[config.option.selection]
    return any(is_chosen(test, ()) for test in tests) or b"pytest.mark.quick" in file.read_bytes()


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    is_chosen = SELECTIONS[config.option.selection]
    have_run = set(config.cache.get(HAVE_RUN, ())) if config.option.rest else ()
    items[:] = [
        item
        for item in items
        if is_chosen(item.nodeid, {mark.name for mark in item.iter_markers()})
        and item.nodeid not in have_run
    ]


def pytest_terminal_summary(terminalreporter, config: pytest.Config) -> None:
    """After a quick run: record its tests, and say how to run the others."""
    option = config.option
    if option.selection != "quick" or option.no_summary or hasattr(config, "workerinput"):
        return
    reports, say = terminalreporter.stats, terminalreporter.write_line
    if hasattr(config, "cache"):
        ended = (reports.get(outcome, ()) for outcome in ("passed", "failed", "error"))
        config.cache.set(HAVE_RUN, [report.nodeid for row in ended for report in row])
    terminalreporter.section("these were the quick tests")
    if skipped := reports.get("skipped"):
        reasons = Counter(report.longrepr[2].removeprefix("Skipped: ") for report in skipped)
        say(f"Skipped on this machine: {len(skipped)} (-rs lists them), most often because")
        for reason, count in reasons.most_common(REASONS_SHOWN):
            say(f"  {reason} ({count})")
    command = f"{'py' if sys.platform == 'win32' else 'python3'} dev.py test"
    say(f"With the slow tests of .ci/run:  {command} --ci")
    say(f"All tests (see tests/tiers.py):  {command} --all")
