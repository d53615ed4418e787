"""A reader of the tutorial, who does what its pages say, and compares what they show.

The reader uses the terminal that the text has named last. A command in terminal 1 runs to its end,
and must print the lines below it. A command in another terminal keeps running. The reader waits
until it has logged the lines below it, or those of a `text` block, among others.
"""

from __future__ import annotations

import json
import re
import shlex
import signal
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from tests.helpers.ports import free_ports
from tests.manual.test_readme import ROOT
from tests.processes.conftest import Process

TUTORIAL = ROOT / "docs/tutorial"
PORTS = ("7270", "6000", "6001", "8000")
SHORT_COMMANDS = 1
"""The terminal in which commands run to their end."""

TERMINAL_OF_A = 5

STEP_SECONDS_MAX = 240.0
"""Six blocks take a minute on average if the target has had time to adjust."""

LOOK_SECONDS = 0.05

INSTRUCTION = re.compile(
    r"^```(?P<language>\w+)\n(?P<block>.*?)^```$"
    r"|Ctrl-C in terminals? (?P<first>\d)(?: to (?P<last>\d))?"
    r"|`pkill -9 -f (?P<killed>[^`]+)`"
    r"|terminal (?P<terminal>\d)",
    re.MULTILINE | re.DOTALL,
)
VARYING = re.compile(r"^\d\d:\d\d:\d\d|(?<=in block )\d+|(?<=at height )\d+|(?<=left=)\d+")
CONFIRMATIONS = re.compile(r"(\d+) confirmations?, in block \d+")


class Step(NamedTuple):
    """What the reader does: `type`, `read`, `interrupt` or `kill`."""

    action: str
    terminal: int
    words: str = ""
    shown: tuple[str, ...] = ()


def chapters() -> list[str]:
    """Their texts, in the order of the index."""
    index = (TUTORIAL / "index.md").read_text(encoding="utf-8")
    names = re.findall(r"^\d\. \[.*?\]\((\S+)\)", index, re.MULTILINE)
    return [(TUTORIAL / name).read_text(encoding="utf-8") for name in names]


def story() -> Iterator[Step]:
    terminal = 0
    for found in INSTRUCTION.finditer("\n".join(chapters())):
        if found["terminal"]:
            terminal = int(found["terminal"])
        elif found["first"]:
            for terminal in range(int(found["first"]), int(found["last"] or found["first"]) + 1):
                yield Step("interrupt", terminal)
        elif found["killed"]:
            yield Step("kill", terminal, *shlex.split(found["killed"]))
        elif found["language"] == "text":
            yield Step("read", terminal, shown=tuple(found["block"].splitlines()))
        elif found["language"] == "sh":
            yield from (Step("type", terminal, line) for line in found["block"].splitlines())
        else:
            for part in re.split(r"^\$ ", found["block"], flags=re.MULTILINE)[1:]:
                line, *shown = part.splitlines()
                yield Step("type", terminal, line, tuple(shown))


def pattern(shown: str) -> str:
    """For a line of a page. `…` is any text, and the digits before it are those of an id."""
    if shown == "…":
        return r"(?:.*\n)+"
    if re.fullmatch(r"[0-9a-f]+…", shown):
        return r"[0-9a-f]{64}\n"
    parts = (re.escape(part).replace("…", ".*") for part in VARYING.split(shown))
    line = r"[\d:]+".join(parts) + r"\n"
    # A wallet skips a state if blocks come fast.
    is_state = shown == "waits in the mempool" or CONFIRMATIONS.fullmatch(shown)
    return f"(?:{line})?" if is_state else line


def has_printed(output: str, shown: tuple[str, ...]) -> bool:
    """True if this is the whole output of a command."""
    expected = "".join(map(pattern, shown))
    if count := CONFIRMATIONS.fullmatch(shown[-1]):
        # It ends at the first count that is high enough.
        counts = [int(number) for number in CONFIRMATIONS.findall(output)]
        if sum(number >= int(count[1]) for number in counts) != 1:
            return False
        expected += rf"(?:{CONFIRMATIONS.pattern}\n)?"
    return re.fullmatch(expected, output) is not None


class Reader:
    """Follows the steps in a folder, with free ports in place of those of the pages."""

    def __init__(self, folder: Path) -> None:
        self.ports = dict(zip(PORTS, map(str, free_ports(len(PORTS))), strict=True))
        self.running: dict[int, Process] = {}
        self._folder = folder
        self._started: list[Process] = []
        self._lines_read: dict[int, int] = {}
        self._work_of_b = 0.0

    def follow(self, step: Step) -> None:
        shown = tuple(map(self._with_ports, step.shown))
        if step.action == "kill":
            self._kill(step.words)
        elif step.action == "interrupt":
            self._interrupt(step.terminal)
        elif step.action == "read":
            self._read(step.terminal, shown)
        elif step.terminal == SHORT_COMMANDS:
            output = self._run(step.words)
            assert not shown or has_printed(output, shown), f"{step.words} printed:\n{output}"
        else:
            assert step.terminal not in self.running, f"terminal {step.terminal} is in use"
            if step.words.startswith("nonsuch peer B"):
                self._outlast_luck()
            self.running[step.terminal] = self._start(step.words)
            self._lines_read[step.terminal] = 0
            self._read(step.terminal, shown)

    def close(self) -> None:
        for process in self._started:
            process.close()

    def _run(self, line: str) -> str:
        """The output of a command, which must succeed."""
        process = self._start(line)
        process.process.wait(STEP_SECONDS_MAX)
        assert process.wait() == 0, process.log
        return process.output

    def _work(self, port: str) -> float:
        return json.loads(self._run(f"nonsuch ask {port} hb --json"))["work"]

    def _outlast_luck(self) -> None:
        """The page admits that B's branch may win by rare luck. Then wait for more blocks of A."""
        while self._work("6000") <= self._work_of_b:
            self._read(TERMINAL_OF_A, ("… block mined …",))

    def _with_ports(self, text: str) -> str:
        return re.sub(r"\b\d{4}\b", lambda found: self.ports.get(found[0], found[0]), text)

    def _start(self, line: str) -> Process:
        program, *arguments = shlex.split(self._with_ports(line))
        assert program == "nonsuch"
        self._started.append(Process(*arguments, folder=self._folder))
        return self._started[-1]

    def _kill(self, words: str) -> None:
        """Like `pkill`, but only among the reader's own processes."""
        (terminal,) = (
            terminal
            for terminal, process in self.running.items()
            if re.search(words, " ".join(process.arguments))
        )
        self.running.pop(terminal).kill()

    def _interrupt(self, terminal: int) -> None:
        process = self.running.pop(terminal)
        if process.arguments[:2] == ("peer", "B"):
            self._work_of_b = self._work("6001")
        process.signal(signal.SIGINT)
        assert process.wait() in (0, 128 + signal.SIGINT), process.log

    def _read(self, terminal: int, shown: tuple[str, ...]) -> None:
        process = self.running[terminal]
        until = time.monotonic() + STEP_SECONDS_MAX
        for line in shown:
            while not self._has_logged(terminal, line):
                is_hopeful = process.process.poll() is None and time.monotonic() < until
                assert is_hopeful, f"terminal {terminal} has no {line!r}"
                time.sleep(LOOK_SECONDS)

    def _has_logged(self, terminal: int, shown: str) -> bool:
        """Read on, up to this line."""
        lines = self.running[terminal].errors.splitlines(keepends=True)
        for line in lines[self._lines_read[terminal] :]:
            self._lines_read[terminal] += 1
            if re.fullmatch(pattern(shown), line):
                return True
        return False
