"""`nonsuch solve` is interrupted, hung up on and killed, and `--resume` gives the same answer."""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys

import pytest

import nonsuch
from nonsuch.cli.commands import solve
from nonsuch.live.checkpoints import read_search
from nonsuch.search import checkpointing
from nonsuch.support.system import quoting
from tests.cli.conftest import run_here
from tests.helpers.controls import kill_all
from tests.helpers.needs import lacks

pytestmark = [pytest.mark.posix, pytest.mark.timeout(300)]

LAUNCHER = """
import os, sys
from nonsuch.cli import main
from nonsuch.live.checkpoints import Checkpoint
from nonsuch.search import checkpointing

checkpointing.SAVE_SECONDS, write, nonces = 0, Checkpoint.write, [int(sys.argv[1])]

def write_and_wait(self, series, runs):
    write(self, series, runs)
    if nonces and series.next_nonce > nonces[0]:
        nonces.clear()
        os.write(int(sys.argv[2]), b"saved")
        os.read(int(sys.argv[3]), 1)

Checkpoint.write = write_and_wait
main(["solve", *sys.argv[4:]])
"""
"""The command saves at each report, and waits for the test once it has saved a given nonce."""

LOWEST = ("Alice pays Bob 44", "--upto", "99_999_999")
LOWEST_NONCE = 8_573_337
"""The README's answer: each stop comes after this nonce, so only the file still has it."""

FIRST = ("hello", "--zeros", "7", "--start", "100_000_000")
SERIES = ("hello", "--zeros", "5", "--count", "60")


@pytest.fixture(autouse=True)
def searches(tmp_path, monkeypatch):
    """The saved searches in a state folder of this test."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    return lambda: sorted(tmp_path.glob("state/nonsuch/searches/*"))


@contextlib.contextmanager
def saved_search(nonce, *arguments, before=(), **streams):
    """A search that has saved this nonce. Its threads go on, but it ends only after `go_on`."""
    (notices, noticing), (waiting, going) = os.pipe(), os.pipe()
    numbers = map(str, (nonce, noticing, waiting))
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with (
        os.fdopen(notices, "rb", buffering=0) as notice,
        os.fdopen(going, "wb", buffering=0) as go_on,
        subprocess.Popen(
            [*before, sys.executable, "-c", LAUNCHER, *numbers, *arguments],
            pass_fds=(noticing, waiting),
            start_new_session=True,
            text=True,
            **pipes | streams,
        ) as process,
    ):
        os.close(noticing)
        os.close(waiting)
        try:
            assert notice.read(5) == b"saved", process.communicate()
            yield process, go_on.close
        finally:
            kill_all(process)


def stopped(name, nonce, *arguments, **streams):
    """The code, output and errors of a search whose processes all get a signal."""
    with saved_search(nonce, *arguments, **streams) as (process, go_on):
        os.killpg(process.pid, getattr(signal, name))
        go_on()
        output, errors = process.communicate()
    return process.returncode, output, errors


def printed_command(errors):
    (line,) = re.findall("^nonsuch: to continue: nonsuch (.*)", errors, re.MULTILINE)
    return quoting.split(line)


def answer_of(*arguments):
    """The report without what depends on threads and clocks."""
    done = run_here(*arguments, *["--json"] * ("--json" not in arguments))
    assert done.code == 0, done.errors
    varying = {"covered", "hashes", "seconds", "hashes_per_second", "threads", "engine", "gpus"}
    return {key: value for key, value in json.loads(done.output).items() if key not in varying}


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGHUP"])
def test_a_signal_prints_the_proofs_so_far_and_the_command_that_continues(name, searches):
    code, output, errors = stopped(name, 2_000_000, *SERIES, "--threads", "2", "--json")
    report, unbroken = json.loads(output), answer_of("solve", *SERIES)
    ((first, last),) = report["covered"]
    assert (code, first) == (128 + getattr(signal, name), 0)
    assert report["proofs"] == [proof for proof in unbroken["proofs"] if proof["nonce"] <= last]
    command = printed_command(errors)
    assert command == ["solve", "--resume", str(*searches()), "--threads", "2", "--json"]
    assert read_search(*searches()).position.next_nonce == last + 1
    assert answer_of(*command) == unbroken
    assert searches() == []


def has_gpu():
    return run_here("solve", "x", "--upto", "9", "--engine", "gpu", "--device", "1").code == 0


@pytest.mark.parametrize("name", ["SIGKILL", "SIGHUP"])
@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("--threads 1", "--threads 3"),
        ("--threads 3", "--engine processes --threads 2"),
        ("--engine processes --threads 2", "--threads 1"),
        ("--engine dask --threads 2", "--threads 2"),
        ("--engine gpu --device 1", "--threads 2"),
    ],
)
def test_the_lowest_hash_survives_on_each_engine(name, before, after, searches):
    if "dask" in before:
        pytest.importorskip("distributed")
    if "gpu" in before and not has_gpu():
        lacks("gpu", "there is no GPU here")
    stopped(name, LOWEST_NONCE, *LOWEST, *before.split())
    position = read_search(*searches()).position
    assert (position.best, position.next_nonce > LOWEST_NONCE) == (LOWEST_NONCE, True)
    assert answer_of("solve", "--resume", *after.split())["nonce"] == LOWEST_NONCE
    assert searches() == []


def test_after_a_kill_the_same_command_with_resume_continues(searches):
    assert stopped("SIGKILL", 101_000_000, *FIRST)[0] == -signal.SIGKILL
    other = run_here("solve", "hullo", *FIRST[1:], "--resume")
    assert (other.code, "no search for this question is saved" in other.errors) == (2, True)
    other = run_here("solve", "hullo", *FIRST[1:], "--resume", str(*searches()))
    assert (other.code, "has the search for another question" in other.errors) == (2, True)
    assert answer_of("solve", *FIRST, "--resume") == answer_of("solve", *FIRST)
    assert searches() == []


def test_resume_alone_lists_several_searches_and_needs_no_message_again(tmp_path, searches):
    assert "no search is saved in" in run_here("solve", "--resume").errors
    (message := tmp_path / "message").write_text("block {nonce:x} of Anna\n")
    with message.open() as stdin:
        stopped("SIGKILL", 1000, *SERIES[1:], stdin=stdin)
    stopped("SIGKILL", 1000, "--template", "-", "--file", str(message), *SERIES[1:])
    message.unlink()
    listed = run_here("solve", "--resume")
    assert listed.code == 2
    assert listed.errors.count("'block {nonce:x} of Anna' --zeros 5 --count 60: searched for") == 2
    commands = re.findall("^  nonsuch (.*)", listed.errors, re.MULTILINE)
    assert [answer_of(*quoting.split(command)) for command in commands] == [
        answer_of("solve", "--template", "block {nonce:x} of Anna", *SERIES[1:]),
        answer_of("solve", "block {nonce:x} of Anna", *SERIES[1:]),
    ]
    assert searches() == []


def test_stamps_keep_their_date_and_their_random_field():
    asked = ("anna@example.org", "--preset", "hashcash", "--zero-bits", "16", "--count", "200")
    before = stopped("SIGKILL", 1_000_000, *asked)[1].split()
    stamps = run_here("solve", *asked, "--resume").output.split()
    assert stamps[: len(before)] == before != []
    assert stamps == run_here("solve", stamps[0], *asked[1:]).output.split()


def test_a_new_run_names_the_earlier_file_and_keeps_it(searches):
    stopped("SIGKILL", 40_000_000, *SERIES)
    (earlier,) = searches()
    errors = stopped("SIGINT", 1000, *SERIES)[2]
    assert f"to continue that one instead: nonsuch solve --resume {earlier}" in errors
    answer_of("solve", *SERIES, "--resume")
    assert [*map(str, searches())] == [printed_command(errors)[2]], "the furthest was continued"


def test_a_file_is_for_one_process_and_nohup_protects_that_one(searches):
    with saved_search(1000, *SERIES, "--json", before=["nohup"]) as (process, go_on):
        second = run_here("solve", "--resume")
        os.killpg(process.pid, signal.SIGHUP)
        go_on()
        output, _ = process.communicate()
    assert (second.code, "another process continues the search" in second.errors) == (2, True)
    assert (process.returncode, len(json.loads(output)["proofs"]), searches()) == (0, 60, [])


@pytest.mark.parametrize("gets_hangup", [True, False])
def test_a_closed_terminal_loses_nothing(gets_hangup, searches):
    """Without SIGHUP, as after `disown`, the next proof cannot be written."""
    ours, theirs = os.openpty()
    asked = (*SERIES, "--threads", "1")
    streams = {"stdout": theirs, "stderr": theirs, "env": {**os.environ, "TERM": "dumb"}}
    with saved_search(1000, *asked, **streams) as (process, go_on):
        os.close(theirs)
        os.close(ours)
        for _ in range(2 * gets_hangup):
            process.send_signal(signal.SIGHUP)
        go_on()
        code = process.wait()
    assert code == 128 + signal.SIGHUP if gets_hangup else code != 0
    assert answer_of("solve", "--resume", str(*searches())) == answer_of("solve", *SERIES)


def test_an_answer_that_cannot_be_printed_stays_in_the_file(searches):
    with saved_search(1000, *LOWEST) as (process, go_on):
        process.stdout.close()
        go_on()
        errors = process.stderr.read()
    assert read_search(*searches()).position.found == 1
    done = run_here(*printed_command(errors))
    assert (done.code, done.facts["nonce"], searches()) == (0, str(LOWEST_NONCE), [])


def test_a_folder_that_cannot_be_written_costs_only_a_warning(tmp_path):
    (tmp_path / "state").write_text("a file in the place of the folder")
    command = [sys.executable, "-c", LAUNCHER, "0", "1", "0", *SERIES]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert done.stdout.count("nonce") == 60
    assert done.stderr.count("the progress of this search is not saved") == 1
    assert "--checkpoint FILE" in done.stderr


@pytest.mark.parametrize("room", [0, 10, 100])
def test_a_full_disk_gets_no_files_without_a_search(searches, room):
    full = f"import resource; resource.setrlimit(resource.RLIMIT_FSIZE, ({room}, {room}))"
    command = [sys.executable, "-B", "-c", full + LAUNCHER, "0", "1", "0", *SERIES[:3]]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert done.stderr.count("the progress of this search is not saved") == 1
    assert searches() == []


def test_resume_passes_over_newer_files_without_a_search(searches):
    stopped("SIGKILL", 1000, *LOWEST)
    (saved,) = searches()
    header = saved.read_bytes().splitlines(keepends=True)[0]
    for number, content in enumerate([b"", header] * 20):
        saved.with_stem(f"{saved.stem}{number}").write_bytes(content)
    assert run_here("solve", "--resume").facts["nonce"] == str(LOWEST_NONCE)


def test_checkpoint_names_the_file_or_turns_it_off(tmp_path, searches, monkeypatch):
    file = tmp_path / "my search"
    errors = stopped("SIGTERM", 1000, *SERIES, "--checkpoint", str(file))[2]
    assert (printed_command(errors), searches()) == (["solve", "--resume", str(file)], [])
    seen = []
    proofs = nonsuch.solve("hello", zeros=5, count=60, checkpoint=file, progress=seen.append)
    assert (len(proofs), seen[0].next_nonce > 1000, file.exists()) == (60, True, False)
    monkeypatch.setattr(checkpointing, "SAVE_SECONDS", 0)
    answer_of("solve", "x", "--zeros", "3", "--checkpoint", "off")
    assert not (tmp_path / "state").exists()


@pytest.mark.quick
def test_a_short_search_makes_no_file_and_no_folder(tmp_path, monkeypatch):
    monkeypatch.setattr(checkpointing, "SAVE_SECONDS", 300)
    answer_of("solve", "x", "--zeros", "3")
    assert not (tmp_path / "state").exists()


def test_ctrl_c_twice_at_once_still_gives_the_report(monkeypatch):
    """`timeout` signals its child, and then the group."""

    def interrupt_twice(_self):
        signal.raise_signal(signal.SIGINT)
        signal.raise_signal(signal.SIGINT)

    monkeypatch.setattr(checkpointing.Checkpointer, "save_if_due", interrupt_twice)
    monkeypatch.setattr(checkpointing, "SHORT_SECONDS", 300)
    monkeypatch.setattr(solve, "ECHO_SECONDS", 300)
    done = run_here("solve", "x", "--zeros", "30")
    assert (done.code, done.facts["covered"][:5]) == (130, "0 to ")
    assert "too short to be saved" in done.errors
    monkeypatch.setattr(solve, "ECHO_SECONDS", 1e-9)
    assert run_here("solve", "x", "--zeros", "30")[:2] == (130, "")


@pytest.mark.parametrize("engine", ["threads", "processes"])
def test_a_short_timeout_saves_the_search_and_the_same_command_continues_it(engine, searches):
    question = ("solve", "hello", "--zeros", "3", "--count", "5")
    command = (*question, "--engine", engine, "--threads", "1", "--json", "--timeout")
    first, second = run_here(*command, "0"), run_here(*command, "0")
    assert (first.code, second.code, json.loads(first.output)["stopped"]) == (124, 124, True)
    (file,) = searches()
    assert f"continuing the search in {file}" in second.errors
    assert "--timeout" in printed_command(second.errors)
    assert answer_of(*command, "1e6") == answer_of(*question)
    assert searches() == []


def test_a_timeout_leaves_a_running_search_its_file_and_a_signal_its_exit_code(searches):
    endless = ("hello", "--zeros", "14", "--threads", "1", "--timeout")
    with saved_search(0, *endless, "1e6") as (process, go_on):
        assert run_here("solve", *endless, "0", "--checkpoint", "off").code == 124
        assert len(searches()) == 1
        assert run_here("solve", *endless, "0").code == 124
        assert len(searches()) == 2
        process.terminate()
        go_on()
        assert process.wait() == 143


@pytest.mark.parametrize("words", ["-1", "nan", "soon", "1 --pool {}"])
def test_an_invalid_timeout_is_refused(network, words):
    done = run_here("solve", *FIRST, "--timeout", *words.format(network.address).split())
    assert (done.code, "--timeout" in done.errors) == (2, True)
