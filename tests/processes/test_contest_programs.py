"""A class with programs in five languages, those of `examples/contest`, at one contest.

They were written from the description of the lines, as students write theirs. Each language that
this machine lacks is left out.
"""

import contextlib
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from nonsuch.networks.contest.cli.students import read_people
from tests.cli.conftest import run_here
from tests.ports import free_port
from tests.processes.conftest import EVENT_SECONDS, Network, Process
from tests.processes.test_dashboards import Browser

EXAMPLES = Path(__file__).parents[2] / "examples" / "contest"
PROGRAMS = 30
ZERO_BITS = 2
REST_SECONDS = 0.4
"""Between two tries, so that all programs together need little processor time."""

FLOOD_LINES = 20_000


def languages(folder: Path) -> Iterator[list[str]]:
    """How each program is started here."""
    yield [sys.executable, str(EXAMPLES / "miner.py")]
    if node := shutil.which("node"):
        yield [node, str(EXAMPLES / "miner.mjs")]
    elif deno := shutil.which("deno", path=Path(sys.executable).parent):
        yield [deno, "run", "--quiet", "--allow-all", str(EXAMPLES / "miner.mjs")]
    if shutil.which("nc") and shutil.which("sha256sum"):
        yield ["sh", str(EXAMPLES / "miner.sh")]
    if is_built("cc", str(EXAMPLES / "miner.c"), "-lcrypto", "-o", str(folder / "miner")):
        yield [str(folder / "miner")]
    if is_built("javac", "-d", str(folder), str(EXAMPLES / "Miner.java")):
        yield ["java", "-Xshare:auto", "-XX:TieredStopAtLevel=1", "-cp", str(folder), "Miner"]


def is_built(*command: str) -> bool:
    """Whether this machine has the compiler and the libraries."""
    return shutil.which(command[0]) is not None and not subprocess.call(
        command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )


class Class:
    """Programs of students, and what each has read."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.running: list[subprocess.Popen[bytes]] = []

    def start(self, number: int, *command: str) -> None:
        """Start the program of a student."""
        with self.log(number).open("wb") as log:
            self.running.append(
                subprocess.Popen(
                    command,
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    start_new_session=True,  # with the processes that a shell starts
                )
            )

    def log(self, number: int) -> Path:
        """What the program of a student has printed."""
        return self.folder / f"{number}.log"

    def told(self, number: int, points: int) -> int:
        """How often its server said OK to a block. It may still be printing its last lines."""
        until = time.monotonic() + EVENT_SECONDS
        while True:
            told = len(re.findall(r"^< OK \d+$", self.log(number).read_text(), re.MULTILINE))
            if told >= points or time.monotonic() > until:
                return told
            time.sleep(0.05)

    def close(self) -> None:
        """End all programs."""
        for each in self.running:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(each.pid, signal.SIGKILL)
            each.wait(EVENT_SECONDS)


@pytest.fixture
def programs(tmp_path: Path) -> Iterator[Class]:
    """The programs of a class; none of them outlives the test."""
    made = Class(tmp_path)
    yield made
    made.close()


def flood(port: int, code: str) -> None:
    """Send many lines without waiting for an answer. The contest may hang up before the last."""
    with (
        socket.create_connection(("127.0.0.1", port), EVENT_SECONDS) as connection,
        contextlib.suppress(ConnectionError),
    ):
        connection.sendall(f"HELLO {code}\n".encode() + b"SCORE\n" * FLOOD_LINES)
        connection.recv(1)


def score(port: int) -> dict[str, int]:
    """The points of all people by their names in blocks."""
    with (
        socket.create_connection(("127.0.0.1", port), EVENT_SECONDS) as connection,
        connection.makefile(encoding="utf-8") as answers,
    ):
        connection.sendall(b"SCORE\n")
        rows = [next(answers).split() for _ in range(int(next(answers).split()[1]))]
    return {name: int(points) for _, name, points in rows}


def wait_for_blocks(contest: Process, count: int) -> None:
    """Wait until this number of people have found a block from now on."""
    found = set[str]()
    while len(found) < count:
        found.add(str(contest.wait_for("block accepted", best=True)["word"]))


def test_thirty_programs_get_the_points_that_they_were_told(
    network: Network, programs: Class, tmp_path: Path
) -> None:
    names = tmp_path / "names.csv"
    names.write_text("name\n" + "".join(f"Student {n}\n" for n in range(PROGRAMS + 1)))
    *people, flooder = read_people(names).people
    port, data = free_port(), tmp_path / "week3"
    options = ("--task", "2", "--zero-bits", str(ZERO_BITS), "--data", str(data), "--json")
    options += ("--port", str(port), "--students", str(names), "--dashboard", "0")
    contest = network.start("contest", *options)
    known = list(languages(tmp_path))
    for number, person in enumerate(people):
        command = known[number % len(known)]
        programs.start(number, *command, "127.0.0.1", str(port), person.code, str(REST_SECONDS))
    wait_for_blocks(contest, PROGRAMS)
    flooding = threading.Thread(target=flood, args=(port, flooder.code))
    flooding.start()
    contest.wait_for("answer refused", name=flooder.name, rule="slow down")
    wait_for_blocks(contest, PROGRAMS // 2)
    flooding.join(EVENT_SECONDS)
    with contextlib.closing(Browser(contest)) as lecturer:
        lecturer.post("contest", {"to": "pause"})
    points = score(port)
    contest.signal(signal.SIGINT)  # So the programs end too, and write what they have printed.
    assert contest.wait() == 0, contest.errors
    assert points.pop(f"student{PROGRAMS}") == 0
    for number in range(PROGRAMS):
        blocks = points.pop(f"student{number}")
        assert programs.told(number, blocks) == blocks > 0, known[number % len(known)]
    assert not points
    assert run_here("contest", "check", str(data)).code == 0
