"""A contest as a lecturer runs it: killed in the middle of a lesson, and checked afterwards."""

from __future__ import annotations

import contextlib
import socket
import subprocess
from hashlib import sha256
from pathlib import Path

import pytest

from tests.cli.conftest import run_here
from tests.helpers.ports import free_port
from tests.processes.conftest import EVENT_SECONDS, Network
from tests.processes.test_metrics import metrics

BITS = 6


def has_work(text: str) -> bool:
    return int(sha256(text.encode()).hexdigest(), 16) < 2 ** (256 - BITS)


class Student:
    """A student's program: it knows sockets, hashes and the lines, and nothing of ours."""

    def __init__(self, port: int, code: str) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), EVENT_SECONDS)
        self.lines = self.socket.makefile("r", encoding="utf-8")
        self.says(f"HELLO {code}")
        self.name = self.reads("OK").split()[3]
        self.first = self.reads("WORK").split()[1]
        self.nonce = 0

    def close(self) -> None:
        """End the program."""
        self.lines.close()
        self.socket.close()

    def says(self, line: str) -> None:
        self.socket.sendall(f"{line}\n".encode())

    def reads(self, beginning: str) -> str:
        """The next line with this beginning."""
        return next(line.strip() for line in self.lines if line.startswith(beginning))

    def mines(self) -> str:
        """Find a block, and send it; its text."""
        while True:
            self.nonce += 1
            text = f"{self.first} {self.name} {self.nonce}"
            if has_work(text):
                self.says(f"BLOCK {text}")
                return text

    def follows(self) -> None:
        """Go on with the next block."""
        self.first = self.reads("WORK").split()[1]


@pytest.fixture
def lesson(network: Network, tmp_path: Path):
    """Starts the contest of a class of two, with the same folder each time."""
    names = tmp_path / "names.csv"
    names.write_text("Name;Code\n=Anna Müller;4711\nBob;4712\n", encoding="utf-8")
    port = free_port()
    options = ("--task", "2", "--zero-bits", str(BITS), "--students", str(names))

    students = contextlib.ExitStack()

    def joined(code: str) -> Student:
        return students.enter_context(contextlib.closing(Student(port, code)))

    def start():
        data = ("--data", str(tmp_path / "week3"), "--port", str(port), "--json", "--headless")
        process = network.start("contest", *data, *options)
        process.wait_for("listening")
        return process, joined("4711"), joined("4712")

    with students:
        yield start


def test_a_killed_contest_has_lost_no_point_that_a_student_has_seen(lesson, tmp_path):
    folder = tmp_path / "week3"
    seen = []
    for _ in range(2):
        process, anna, bob = lesson()
        for number in range(25):
            miner, other = (anna, bob) if number % 3 else (bob, anna)
            text = miner.mines()
            assert miner.reads("OK") == f"OK {len(seen) + 2}"
            seen.append(text)
            miner.follows()
            other.follows()
        process.process.kill()
        process.process.wait()
        answer = run_here("contest", "check", str(folder))
        assert (answer.code, answer.errors) == (0, "")
        assert answer.output.endswith("verdict  all marks are right\n")
        written = (folder / "chain.txt").read_text(encoding="utf-8").splitlines()[2:]
        assert [line.split("\t")[6] for line in written] == seen

    # The lecturer opens the table, saves it in another form, and changes a mark.
    scores = folder / "scores.csv"
    table = scores.read_text(encoding="utf-8-sig")
    assert "1;1;'=Anna Müller;anna;32;0;32;0;0" in table
    scores.write_text(table.replace(";32;0;32", ";33,0;0;32"), encoding="utf-16")
    answer = run_here("contest", "check", str(folder))
    assert answer.code == 1
    difference = "=Anna Müller, round 1: scores.csv has 33,0 for points, chain.txt has 32\n"
    assert answer.output.startswith(difference)
    chain = folder / "chain.txt"
    false = next(text for digit in range(10) if not has_work(text := f"{seen[9]}{digit}"))
    chain.write_text(chain.read_text(encoding="utf-8").replace(seen[9], false), "utf-8")
    answer = run_here("contest", "check", str(folder))
    assert answer.code == 2
    assert "chain.txt, line 12 does not count: work: " in answer.errors


@pytest.mark.posix
def test_points_stay_although_an_editor_saves_the_files_of_a_running_contest(lesson, tmp_path):
    folder = tmp_path / "week3"
    process, anna, _ = lesson()
    for number in range(12):
        if number in (1, 6):
            subprocess.run(["sed", "-i.bak", "", "contest.journal"], cwd=folder, check=True)
        anna.mines()
        assert anna.reads("OK") == f"OK {number + 2}"
        anna.follows()
    process.kill()
    _, anna, _ = lesson()
    anna.mines()
    assert anna.reads("OK") == "OK 14"


def test_without_a_page_the_lecturer_types_what_its_buttons_say(network):
    contest = network.start("contest", "--port", str(free_port()), "--json", "--headless")
    contest.wait_for("listening")
    for line, event, task in (
        ("Pause", "task paused", "find"),
        ("start", "task began", "find"),
        ("next task", "task began", "mine"),
    ):
        contest.say(line)
        assert contest.wait_for(event)["task"] == task
    contest.say("new round")
    contest.wait_for("task began", round=2, task="mine")
    contest.say("task 4")
    contest.wait_for("task began", round=2, task="attack")
    contest.say("finish")
    contest.wait_for("contest finished", round=2)
    for line, answer in (
        ("task 5", "there is no task '5'; choose one from 1 to 4"),
        ("nxt", "'nxt' is unknown; type start, pause, next task"),
        ("mute eve", "there is no person 'eve'"),
    ):
        contest.say(line)
        contest.wait_for_complaint(answer)


def test_a_miner_of_a_pool_takes_part_in_a_contest(network):
    port = str(free_port())
    contest = network.start("contest", "--port", port, "--zero-bits", "12", "--json", "--headless")
    contest.wait_for("listening")
    metrics_port = free_port()
    options = ("--name", "Anna", "-t", "1", "--json", "--metrics", str(metrics_port))
    miner = network.start("miner", f"127.0.0.1:{port}", *options)
    assert miner.wait_for("answer counted")["number"] == 1
    contest.wait_for("answer accepted", word="anna", task="find")
    assert metrics(f"http://127.0.0.1:{metrics_port}/metrics")["nonsuch_player_answers_total"] >= 1
