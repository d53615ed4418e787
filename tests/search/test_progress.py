"""`progress=True` on a terminal and in a log, and what its bar means."""

import contextlib
import io
import os
import subprocess
import sys

import pytest
from rich.text import Text

import nonsuch
import nonsuch.study
from nonsuch import Halt, LocalError, Lowest, Target
from nonsuch.search.progress import bar_state
from nonsuch.study import Experiment, Measure, Parameter, Ratio, Run

TWO_SEARCHES = """
import asyncio, nonsuch, sys
nonsuch.solve("short", 9, progress=True)
print("rich" in sys.modules, flush=True)

async def main():
    never = nonsuch.Target.from_zero_bits(60)
    tasks = [
        asyncio.create_task(nonsuch.first_async("a", never, progress=True)),
        asyncio.create_task(nonsuch.solve_async("b", 2**60, progress=True)),
    ]
    await asyncio.to_thread(input)
    print("for the pipe", flush=True)
    for task in tasks:
        task.cancel()
    await asyncio.wait(tasks)

asyncio.run(main())
"""


@pytest.mark.slow
@pytest.mark.posix
def test_a_terminal_shows_two_bars_at_once_and_keeps_a_line_of_each() -> None:
    ours, theirs = os.openpty()
    with (
        subprocess.Popen(
            [sys.executable, "-c", TWO_SEARCHES],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=theirs,
            env={**os.environ, "TERM": "xterm", "COLUMNS": "70", "PYTHONIOENCODING": "utf-8"},
        ) as process,
        os.fdopen(ours, "rb", buffering=0) as terminal,
    ):
        os.close(theirs)
        seen = b""
        while b"left on average" not in seen or b"years left \xc2\xb7" not in seen:
            seen += terminal.read(2**16)
        process.stdin.write(b"\n")
        process.stdin.flush()
        with contextlib.suppress(OSError):  # So Linux says that the other end was closed.
            while piece := terminal.read(2**16):
                seen += piece
        assert (process.stdout.read(), process.wait()) == (b"False\nfor the pipe\n", 0)
    lines = [Text.from_ansi(line).plain for line in seen.decode().splitlines()]
    assert max(len(line) for line in lines if "━" in line) == 70 - len("^C")
    ends = [line.split()[1] for line in lines if line.startswith("nonsuch: ")]
    assert ends == ["done", "stopped", "stopped"]
    assert b"\x1b[?25l" not in seen, "the cursor is never hidden"


def test_a_log_gets_plain_lines_also_if_colours_are_forced(capsys, monkeypatch) -> None:
    monkeypatch.setenv("FORCE_COLOR", "1")
    halt = Halt()
    halt.set()
    assert nonsuch.solve("a", 99, progress=True) == nonsuch.solve("a", 99, progress=False)
    nonsuch.search("a", range(2**60), Lowest(), progress=True, halt=halt)
    nonsuch.first("a", Target.from_work(2**40), stop=10, progress=True)
    printed = capsys.readouterr()
    assert printed.out == ""
    assert [line.partition(" in ")[0] for line in printed.err.splitlines()] == [
        "nonsuch: done · 100% · 100 hashes",
        "nonsuch: stopped · 0% · 0 hashes",
        "nonsuch: done · 0% of the expected work · 10 hashes",
    ]


def test_a_closed_log_does_not_cost_the_answer(monkeypatch) -> None:
    monkeypatch.setattr("sys.stderr", io.StringIO())
    sys.stderr.close()
    assert nonsuch.solve("a", 0, progress=True).nonce == 0


def test_a_text_is_no_progress() -> None:
    with pytest.raises(LocalError, match="progress must be True, False or a function, not 'no'"):
        nonsuch.solve("a", 0, progress="no")


@pytest.mark.parametrize(
    ("hashes", "total", "part", "text"),
    [
        (250, 2**64, 0.25, "about 10.0 s left on average · 100 H/s · 25% of the expected work"),
        (1500, 2**64, None, "about 10.0 s left on average · 100 H/s · 150% of the expected work"),
        (250, 500, 0.5, "about 2.5 s left on average · 100 H/s · 25% of the expected work"),
    ],
)
def test_the_bar_of_a_first_proof_fills_with_the_expected_work(hashes, total, part, text) -> None:
    assert bar_state(hashes, total, 100.0, 1000, []) == (part, text)


class Constant(Experiment):
    name, question = "constant", "What is the value?"
    parameters = (Parameter("given", "the value", 0.5),)
    measures = (Measure("level", "the value"),)

    def run(self, point, seed):
        return Run({"level": Ratio(sum(point.values()), 1)}, blocks=1)


def test_a_study_takes_a_bar_or_a_function(capsys) -> None:
    seen = []
    rows = nonsuch.study.run(Constant, processes=1, progress=True)
    assert rows == nonsuch.study.run(Constant, processes=1, progress=seen.append)
    assert [each.runs for each in seen] == [*range(1, 11)]
    assert capsys.readouterr().err == "nonsuch: done · 1 of 1 point · 10 runs\n"


def test_an_experiment_may_have_a_parameter_of_that_name() -> None:
    class Own(Constant):
        parameters = (Parameter("progress", "the value", 0.5),)

    assert nonsuch.study.run(Own, processes=1, progress=0.25)[0]["value"] == 0.25


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"zeros": 2}, 256),
        ({"zeros": 4, "count": 3}, 3 * 16**4),
        ({"zeros": 4, "threads": 2}, 16**4),
        ({"upto": 999}, None),
        ({"equals": nonsuch.Puzzle("a").prove(7).hexdigest, "upto": 999}, None),
    ],
)
def test_each_report_has_the_expected_work(options, expected) -> None:
    reports = []
    nonsuch.solve("a", **options, progress=reports.append)
    assert {report.expected for report in reports} == {expected}


def test_the_reports_of_a_search_have_the_expected_work() -> None:
    reports, target = [], nonsuch.Target.from_zero_digits(3)
    nonsuch.search("a", range(10**6), nonsuch.First(target), progress=reports.append)
    assert {report.expected for report in reports} == {16**3}
