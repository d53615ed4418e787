"""A class with programs in five languages, those of `nonsuch files`, at one contest.

They were written from the description of the lines, as students write theirs. Each language that
this machine lacks is left out.
"""

import contextlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from nonsuch.extras.contest.cli.students import read_people
from tests.cli.conftest import run_here
from tests.helpers import controls
from tests.helpers.ports import free_port
from tests.processes.conftest import EVENT_SECONDS, Network, Process
from tests.processes.test_dashboards import Browser

STARTERS = ("miner.py", "miner.mjs", "miner.sh", "miner.c", "Miner.java")
PROGRAMS = 30
ZERO_BITS = 2
REST_SECONDS = 0.4
"""Between two tries, so that all programs together need little processor time."""

FLOOD_LINES = 20_000


@pytest.fixture(scope="module")
def known(tmp_path_factory: pytest.TempPathFactory) -> list[list[str]]:
    """How each program is started here."""
    folder = tmp_path_factory.mktemp("starters")
    for name in STARTERS:
        assert run_here("files", name, "--to", str(folder)).code == 0
    return list(languages(folder))


def languages(folder: Path) -> Iterator[list[str]]:
    yield [sys.executable, str(folder / "miner.py")]
    if node := shutil.which("node"):
        yield [node, str(folder / "miner.mjs")]
    elif deno := shutil.which("deno", path=Path(sys.executable).parent):
        yield [deno, "run", "--quiet", "--allow-all", str(folder / "miner.mjs")]
    if shutil.which("nc") and shutil.which("sha256sum"):
        yield ["sh", str(folder / "miner.sh")]
    if is_built("cc", str(folder / "miner.c"), "-lcrypto", "-o", str(folder / "miner")):
        yield [str(folder / "miner")]
    if is_built("javac", "-d", str(folder), str(folder / "Miner.java")):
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

    def reads(self, number: int, text: str) -> None:
        """Wait until a program has printed this."""
        until = time.monotonic() + EVENT_SECONDS
        while text not in (printed := self.log(number).read_text()):
            assert time.monotonic() < until, f"no {text!r} in {printed[-500:]}"
            time.sleep(0.05)

    def close(self) -> None:
        """End all programs."""
        for each in self.running:
            controls.kill_all(each)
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
    network: Network, programs: Class, known: list[list[str]], tmp_path: Path
) -> None:
    names = tmp_path / "names.csv"
    names.write_text("name\n" + "".join(f"Student {n}\n" for n in range(PROGRAMS + 1)))
    *people, flooder = read_people(names).people
    port, data = free_port(), tmp_path / "week3"
    options = ("--task", "2", "--zero-bits", str(ZERO_BITS), "--data", str(data), "--json")
    options += ("--port", str(port), "--students", str(names), "--dashboard", "0")
    contest = network.start("contest", *options)
    for number, person in enumerate(people):
        command = known[number % len(known)]
        programs.start(number, *command, "127.0.0.1", str(port), person.code, str(REST_SECONDS))
    wait_for_blocks(contest, PROGRAMS)
    flooding = threading.Thread(target=flood, args=(port, flooder.code))
    flooding.start()
    contest.wait_for("answer refused", name=flooder.name, rule="slow down")
    wait_for_blocks(contest, PROGRAMS // 2)
    flooding.join(EVENT_SECONDS)
    token = contest.first("control served")["url"].partition("?token=")[2]
    with contextlib.closing(Browser(contest, token)) as lecturer:
        lecturer.post("contest", {"to": "pause"})
    points = score(port)
    contest.signal(signal.SIGINT)
    assert contest.wait() == 0, contest.errors
    assert points.pop(f"student{PROGRAMS}") == 0
    for number in range(PROGRAMS):
        blocks = points.pop(f"student{number}")
        assert programs.told(number, blocks) == blocks > 0, known[number % len(known)]
    assert not points
    assert run_here("contest", "check", str(data)).code == 0


def test_programs_go_on_after_a_restart_and_a_pause_but_not_with_a_wrong_code(
    network: Network, programs: Class, known: list[list[str]], tmp_path: Path
) -> None:
    names = tmp_path / "names.csv"
    names.write_text("name\n" + "".join(f"Student {n}\n" for n in range(len(known))))
    people, port = read_people(names).people, str(free_port())
    options = ("--task", "2", "--port", port, "--students", str(names), "--headless", "--json")
    options += ("--data", str(tmp_path / "week3"))
    # No program finds a block here, so each must notice the end while it searches.
    contest = network.start("contest", *options, "--zero-bits", "32")
    for number, command in enumerate(known):
        programs.start(number, *command, "127.0.0.1", port, people[number].code, "0.1")
    for number in range(len(known)):
        programs.reads(number, "< WORK")
    contest.kill()
    contest = network.start("contest", *options, "--zero-bits", str(ZERO_BITS))
    wait_for_blocks(contest, len(known))
    contest.say("pause")
    for number, command in enumerate(known):
        programs.reads(number, "< NO pause")
        programs.start(len(known) + number, *command, "127.0.0.1", port, "wrong")
    for number, program in enumerate(programs.running[len(known) :], len(known)):
        assert program.wait(EVENT_SECONDS) == 1
        assert programs.log(number).read_text().count("< NO code") == 1
    contest.say("start")
    contest.wait_for("task began")
    wait_for_blocks(contest, len(known))


def test_talk_passes_typed_lines_on_and_prints_the_answers(network: Network) -> None:
    assert run_here("files", "talk.py", "--to", str(network.folder)).code == 0
    port = str(free_port())
    command = [sys.executable, str(network.folder / "talk.py"), "127.0.0.1", port]
    talk = partial(subprocess.run, command, capture_output=True, timeout=EVENT_SECONDS, check=False)
    assert f"no connection to port {port} of 127.0.0.1".encode() in talk(input=b"").stderr
    network.start("contest", "--port", port, "--headless", "--json").wait_for("listening")
    done = talk(input=b"HELLO example\r\nBLOCK text1 example 47\r\n")
    assert (done.returncode, done.stderr) == (0, b"")
    assert done.stdout.splitlines()[:3] == [b"OK task 1 example", b"WORK text1 8", b"OK 1"]
