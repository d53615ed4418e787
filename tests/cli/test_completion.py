"""The Tab key in real shells, with the lines of the installation page."""

import contextlib
import os
import re
import select
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

PAGE = (Path(__file__).parents[2] / "docs" / "howto" / "install.md").read_text(encoding="utf-8")
SILENCE_SECONDS = 60

COMPLETED = {
    "coo": "coordinator",
    "race kee": "race keeper",
    "solve --zero-": "solve --zero-bits",
    "up --network gos": "up --network gossip",
    "solve x -p litem": "solve x -p liteminer",
    "verify x --hash scr": "verify x --hash scrypt",
    "pool --journal only": "pool --journal only.journal",
}


@pytest.fixture(autouse=True)
def installed(tmp_path, monkeypatch):
    """A command `nonsuch` that completes as the real one, and otherwise shows its arguments."""
    real = f'[ "$_NONSUCH_COMPLETE" ] && exec "{sys.executable}" -m nonsuch'
    (tmp_path / "nonsuch").write_text(f'#!/bin/sh\n{real}\necho "<<$*>>"\n')
    (tmp_path / "nonsuch").chmod(0o755)
    (tmp_path / "only.journal").touch()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("TERM", "dumb")


@contextlib.contextmanager
def terminal(*shell):
    """A function that types a line, and returns the arguments that `nonsuch` got."""
    ours, theirs = os.openpty()
    process = subprocess.Popen(["setsid", "-c", *shell], stdin=theirs, stdout=theirs, stderr=theirs)

    def type_line(line):
        os.write(ours, f"{line}\n".encode())
        screen = b""
        while not (shown := re.search(b"<<(.*)>>", screen)):
            assert select.select([ours], [], [], SILENCE_SECONDS)[0], screen
            screen += os.read(ours, 4096)
        return shown[1].decode()

    try:
        yield type_line
    finally:
        process.kill()
        process.wait()
        os.close(ours)
        os.close(theirs)


@pytest.mark.linux
@pytest.mark.parametrize(("shell", "plain"), [("bash", "--norc"), ("zsh", "-f"), ("fish", "-N")])
def test_the_tab_key_completes(shell, plain):
    if not shutil.which(shell):
        pytest.skip(f"{shell} is not installed")
    (setup,) = re.findall(rf"`([^`]*={shell}_source[^`]*)`", PAGE.replace("\\|", "|"))
    with terminal(shell, plain, "-i") as type_line:
        assert type_line(f"{setup}; nonsuch ready") == "ready"
        assert {begun: type_line(f"nonsuch {begun}\t") for begun in COMPLETED} == COMPLETED


@pytest.mark.parametrize(
    "line", ["mine --he", "pool 7270 --he", "pool --port x --he", "solve --zeros 00 --hel"]
)
def test_a_mistake_earlier_in_the_line_prints_no_error(line, monkeypatch):
    monkeypatch.setenv("_NONSUCH_COMPLETE", "bash_complete")
    monkeypatch.setenv("COMP_WORDS", f"nonsuch {line}")
    monkeypatch.setenv("COMP_CWORD", str(len(line.split())))
    command = [sys.executable, "-m", "nonsuch"]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert (done.stdout, done.stderr) == ("plain,--help\n", "")
