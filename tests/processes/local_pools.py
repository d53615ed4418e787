"""Scripts that use a `LocalPool`, run as their authors run them."""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path

import psutil

from tests.helpers import controls
from tests.live.test_children import wait_until
from tests.processes.conftest import EVENT_SECONDS
from tests.windows import consoles

BEGINNING = """
import os, sys, time
import nonsuch

def say(*words):
    print(*words, flush=True)

def say_processes(pool):
    say(pool.pid, *(miner.pid for miner in pool.miners))
"""


class Script:
    """A script in a console of its own, with a folder of its own for temporary files."""

    def __init__(self, process: subprocess.Popen[str], temporary: Path) -> None:
        self.process = process
        self.temporary = temporary
        self.started: list[psutil.Process] = []

    def line(self) -> str:
        line = self.process.stdout.readline()
        assert line, self.process.stderr.read()
        return line.strip()

    def read_processes(self) -> list[int]:
        """The numbers in the next line. These processes must run."""
        numbers = [int(word) for word in self.line().split()]
        self.started += map(psutil.Process, numbers)
        assert controls.living(numbers) == set(numbers)
        return numbers

    def descendants(self) -> list[int]:
        """All processes that the script has started, and those that they have started."""
        found = psutil.Process(self.process.pid).children(recursive=True)
        self.started += found
        return [process.pid for process in found]

    def go_on(self) -> None:
        self.process.stdin.write("\n")
        self.process.stdin.flush()

    def end(self) -> tuple[int, str]:
        """Its exit status and its errors."""
        _, errors = self.process.communicate(timeout=EVENT_SECONDS)
        return self.process.returncode, errors

    def folders(self) -> list[Path]:
        return sorted(self.temporary.glob("nonsuch-*"))


@contextlib.contextmanager
def script(text: str, folder: Path) -> Iterator[Script]:
    """Run `BEGINNING` and this text from a file, without a `__main__` guard."""
    path, temporary = folder / "script.py", folder / "temporary"
    path.write_text(BEGINNING + textwrap.dedent(text), encoding="utf-8")
    temporary.mkdir(exist_ok=True)
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    variables = {**os.environ, "TMPDIR": str(temporary)}
    command = [sys.executable, "-W", "error", str(path)]
    with consoles.start(command, cwd=folder, env=variables, text=True, **pipes) as process:
        running = Script(process, temporary)
        try:
            yield running
        finally:
            controls.kill_all(process)
            for started in running.started:
                with contextlib.suppress(psutil.Error):
                    started.kill()


def wait_until_gone(numbers: list[int]) -> None:
    wait_until(lambda: not controls.living(numbers))
