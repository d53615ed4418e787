"""A plug-in of pytest that divides the tests: `--quick` for `dev.py test`, and `--rest`.

A test is quick unless `SLOW` has its folder or file, or it has the mark `slow`. The mark `quick`
makes an exception to both.

The rest has no list of its own. It is every test that the last quick run did not pass. So it also
has the tests that the quick run skipped for a missing package, and no test falls between the two.
"""

from __future__ import annotations

import sys
import textwrap
from collections import Counter
from pathlib import Path

import pytest

SLOW = {
    "browsers and notebooks": ("browser", "notebooks", "web/test_tab.py"),
    "the website and the manual": ("test_manual.py", "test_pasting.py", "test_site.py"),
    "installations and services": ("lab", "test_dev.py", "test_release.py"),
    "other systems": ("macos", "search/test_emulated.py", "windows"),
    "clusters and GPU drivers": ("search/engines", "search/test_gpu_process.py"),
    "Bitcoin nodes": ("bitcoind", "realnode"),
    "most runs with real processes": (
        "checking",
        "cli/test_info_bench.py",
        "cli/test_start.py",
        "live/test_children.py",
        "processes",
    ),
    "long simulations and studies": (
        "cli/test_study.py",
        "cli/test_studyoutput.py",
        "cli/test_studypapers.py",
        "cli/test_summaries.py",
        "fleets",
        "scenarios",
        "study",
        "web/test_picture_bounds.py",
        "web/test_replay.py",
    ),
}
"""Folders and files in tests/, under the words with which a quick run lists them."""

PASSED = "nonsuch/passed"
"""The key in pytest's cache for the tests that the last quick run has passed."""

REASONS_SHOWN = 3


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--quick", action="store_true", help="only the quick tests")
    parser.addoption("--rest", action="store_true", help="tests that --quick has not passed")


def pytest_configure(config: pytest.Config) -> None:
    if config.option.quick:
        config.pluginmanager.register(Quick(config))
    elif config.option.rest:
        config.pluginmanager.register(Rest())


class Quick:
    """Chooses the quick tests, records which have passed, and says what it has left out."""

    def __init__(self, config: pytest.Config) -> None:
        self._slow = {config.rootpath / "tests" / each for row in SLOW.values() for each in row}

    def pytest_report_header(self) -> str:
        return "collecting the quick tests; the first time this takes about half a minute"

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        """Do not import a file without quick tests: it may need packages that are not installed."""
        path = collection_path
        if not self._is_listed(path):
            return None
        files = path.rglob("test_*.py") if path.is_dir() else [path]
        return None if any(b"pytest.mark.quick" in each.read_bytes() for each in files) else True

    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        items[:] = filter(self._is_quick, items)

    def _is_quick(self, item: pytest.Item) -> bool:
        marks = {mark.name for mark in item.iter_markers()}
        return "quick" in marks or not ("slow" in marks or self._is_listed(item.path))

    def _is_listed(self, path: Path) -> bool:
        return not self._slow.isdisjoint((path, *path.parents))

    def pytest_terminal_summary(self, terminalreporter, config: pytest.Config) -> None:
        reports, say = terminalreporter.stats, terminalreporter.write_line
        if hasattr(config, "cache") and not hasattr(config, "workerinput"):
            config.cache.set(PASSED, [each.nodeid for each in reports.get("passed", ())])
        terminalreporter.section("these were the quick tests")
        if skipped := reports.get("skipped"):
            reasons = Counter(each.longrepr[2].removeprefix("Skipped: ") for each in skipped)
            say(f"Skipped on this machine: {len(skipped)} (-rs lists them), most often because")
            for reason, count in reasons.most_common(REASONS_SHOWN):
                say(f"  {reason} ({count})")
        say(textwrap.fill(f"Left out: {'; '.join(SLOW)}; other slow tests.", 80))
        command = f"{'py' if sys.platform == 'win32' else 'python3'} dev.py test"
        say(f"To run these too:   {command} --rest")
        say(f"To run everything:  {command} --all")


class Rest:
    """Chooses all other tests."""

    def pytest_collection_modifyitems(
        self, config: pytest.Config, items: list[pytest.Item]
    ) -> None:
        passed = set(config.cache.get(PASSED, ()))
        items[:] = [item for item in items if item.nodeid not in passed]
