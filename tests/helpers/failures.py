"""A plug-in of pytest that writes the failures of a run to a new file in `test-logs`.

A rare failure may not come again, and the terminal does not keep its message. The file also has
what the processes of the test have written, if `watch` has got them. A run without a failure writes
and deletes nothing.

For `.ci/run`, the file that `NONSUCH_TESTS_FAILED` names gets a line for each failure: `real-time`
if the test may be repeated and otherwise `final`, the log, and the test.
"""

from __future__ import annotations

import contextlib
import os
import platform
import shlex
import time
from collections import deque
from collections.abc import Generator
from pathlib import Path
from typing import Protocol

import pytest

from tests import tiers

FOLDER = "test-logs"

LOGS_MAX = 20
"""The logs of older runs are deleted."""

PROCESSES_MAX = 100
"""The latest processes of a test whose output is kept."""

OUTPUT_CHARACTERS_MAX = 200_000
"""How much of the end of a process's output is kept: about a thousand log lines."""


class Watched(Protocol):
    """A process that a test has started. `log` is its command, and what it has written."""

    is_closed: bool

    @property
    def log(self) -> str: ...


_watched: deque[Watched] = deque(maxlen=PROCESSES_MAX)
"""The processes of the present test, and those that still ran when it began: a fixture's."""


def watch(process: Watched) -> None:
    """Put the log of this process into the file if a test fails while it runs."""
    _watched.append(process)


def pytest_configure(config: pytest.Config) -> None:
    if not hasattr(config, "workerinput"):  # The workers send their reports to this process.
        config.pluginmanager.register(Log(config))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    call: pytest.CallInfo,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed:
        report.process_logs = [_shortened(each.log) for each in _watched]
    if call.when == "teardown":
        for each in [each for each in _watched if each.is_closed]:
            _watched.remove(each)
    return report


def _shortened(log: str) -> str:
    command, _, output = log.partition("\n")
    return f"{command}\n{output[-OUTPUT_CHARACTERS_MAX:]}"


class Log:
    """Writes each failure at once, so a run that hangs or is killed later has its file too."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        name = f"failed-{time.strftime('%Y-%m-%d-%H%M%S')}-{os.getpid()}.log"
        self._path = config.rootpath / FOLDER / name
        self._last_line = ""
        # Some tests run pytest themselves, and expect failures there.
        self._list = os.environ.pop("NONSUCH_TESTS_FAILED", None)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            sections = (f"--- {title}\n{text}" for title, text in report.sections)
            processes = (f"--- Process {each}" for each in getattr(report, "process_logs", ()))
            title = f"=== {report.nodeid} ({report.when})"
            self._write(title, report.longreprtext, *sections, *processes)
            self._add_to_list(report)

    pytest_collectreport = pytest_runtest_logreport

    def pytest_internalerror(self, excrepr: object) -> None:
        self._write("=== An error in pytest", str(excrepr))

    def _add_to_list(self, report: pytest.TestReport) -> None:
        if not self._list:
            return
        has_run = report.when in ("setup", "call", "teardown")  # No failed import, and no crash.
        is_real_time = has_run and tiers.longest_entry(report.nodeid, tiers.REAL_TIME)
        kind = "real-time" if is_real_time else "final"
        with Path(self._list).open("a", encoding="utf-8") as file:
            file.write(f"{kind} {FOLDER}/{self._path.name} {report.nodeid}\n")

    def _write(self, *parts: str) -> None:
        try:
            if not self._path.exists():
                self._begin()
            with self._path.open("a", encoding="utf-8", errors="backslashreplace") as file:
                file.writelines(f"{each}\n\n" for each in parts)
            self._last_line = f"The log of the failures is in {self._path}"
        except OSError as error:
            self._last_line = f"The log of the failures cannot be written: {error}"

    def _begin(self) -> None:
        self._path.parent.mkdir(exist_ok=True)
        for old in sorted(self._path.parent.glob("failed-*.log"), reverse=True)[LOGS_MAX - 1 :]:
            with contextlib.suppress(OSError):
                old.unlink()
        command = f"pytest {shlex.join(self._config.invocation_params.args)}"
        system = f"{platform.platform()}, Python {platform.python_version()}"
        text = f"{command}\n{system}, {os.cpu_count()} processors\n\n"
        self._path.write_text(text, encoding="utf-8", errors="backslashreplace")

    def pytest_unconfigure(self) -> None:
        """After pytest's own last line."""
        if self._last_line:
            self._config.get_terminal_writer().line(self._last_line)
