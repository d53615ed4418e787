"""Commands in a folder with `random.py`, `queue.py` and others: they run none of these files."""

from __future__ import annotations

import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.helpers import controls
from tests.helpers.ports import free_port, free_ports
from tests.processes.decoys import PROGRAM, decoys

pytestmark = pytest.mark.timeout(240)

ENGINES = """
import multiprocessing
from concurrent.futures import ProcessPoolExecutor

def {method}():
    return ProcessPoolExecutor(1, multiprocessing.get_context("{method}"))
"""

PUZZLES = """
from dataclasses import dataclass

@dataclass(frozen=True)
class Letters:
    count: int = 26

    def encode(self, nonce: int) -> bytes:
        return bytes([97 + nonce])
"""

SEARCH = """
import nonsuch
from nonsuch.search.engines.engine import Piece, perform
from nonsuch.search.engines.factory import open_engine
from puzzles import Letters

if __name__ == "__main__":
    engine = open_engine("processes", 1)
    piece = Piece("job", nonsuch.Puzzle(b"x", Letters()), 0, 26, nonsuch.Lowest())
    print(engine.executor.submit(perform, piece).result(60).best)
    engine.close()
"""


def run(folder: Path, *command: object) -> str:
    """What a command prints. It must succeed."""
    words = list(map(str, command))
    done = subprocess.run(words, cwd=folder, capture_output=True, text=True, timeout=200)
    assert done.returncode == 0, done.stderr
    return done.stdout


@pytest.mark.parametrize(
    "command",
    [
        ("solve", "x", "--upto", "1000", "--engine", "processes", "--threads", "1"),
        ("solve", "x", "--upto", "1000", "--engine", "own:spawn"),
        pytest.param(
            ("solve", "x", "--upto", "1000", "--engine", "own:forkserver"), marks=pytest.mark.posix
        ),
        ("study", "stale", "--delay", "1", "--precision", "0.5", "--processes", "2"),
        ("simulate", "--seeds", "21", "--processes", "2"),
    ],
)
def test_commands_that_start_processes_and_end(tmp_path: Path, command: Sequence[str]) -> None:
    executed = decoys(tmp_path)
    engine = ENGINES.format(method=command[-1].rpartition(":")[2])
    (tmp_path / "own.py").write_text(engine, encoding="utf-8")
    assert run(tmp_path, PROGRAM, *command)
    assert executed() == []


def test_networks_that_people_start_by_hand(tmp_path: Path) -> None:
    executed = decoys(tmp_path)
    race = ("race", "--nodes", "1", "--port", free_ports(2)[0])
    bitcoin = ("bitcoin", "--port", free_port())
    for command, line in ((race, "started on port"), (bitcoin, "miner joined")):
        process = controls.start(
            [str(PROGRAM), *map(str, command)],
            cwd=tmp_path,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        with process:
            assert process.stdout is not None
            assert any(line in each for each in process.stdout)
            controls.send(process, signal.SIGINT)
            process.stdout.read()
        assert process.returncode == 0
    assert executed() == []


def test_python_itself_may_start_the_package(tmp_path: Path) -> None:
    """Python has imported some modules, such as `types`, before it comes to the package."""
    executed = decoys(tmp_path)
    for path in tmp_path.glob("*.py"):
        if path.stem not in ("random", "token", "queue", "json", "socket"):
            path.unlink()
    assert "nonce" in run(tmp_path, sys.executable, "-m", "nonsuch", "solve", "x", "--upto", 9)
    assert executed() == []


def test_workers_find_the_modules_of_the_program(tmp_path: Path) -> None:
    (tmp_path / "puzzles.py").write_text(PUZZLES, encoding="utf-8")
    (tmp_path / "search.py").write_text(SEARCH, encoding="utf-8")
    assert run(tmp_path, sys.executable, "search.py").strip().isdigit()
