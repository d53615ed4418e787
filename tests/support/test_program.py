"""The program calls itself by the name that a person has typed."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from nonsuch.cli.commands import app
from nonsuch.support.text.program_name import (
    PROGRAM_VARIABLE,
    as_typed,
    program,
    program_elsewhere,
    python_elsewhere,
)
from tests.helpers.controls import python_path

PYTHON = Path(sys.executable)
FOLDER = PYTHON.parent


def hint(*command: str, path: str = os.defpath, **variables: str) -> str:
    """The command that the program advises after a wrong word."""
    done = subprocess.run(
        [*command, "info", "x"],
        env={"PATH": path, "PYTHONPATH": python_path(), **variables},
        cwd=FOLDER,
        stderr=subprocess.PIPE,
        text=True,
        check=False,
    )
    return done.stderr.strip().removeprefix("nonsuch: extra argument 'x': see ")


@pytest.mark.posix  # tests/windows/test_programs.py has the names on Windows.
def test_an_installed_program_has_its_name_if_the_shell_finds_it() -> None:
    assert hint("nonsuch", path=f"{FOLDER}:{os.defpath}") == "nonsuch info --help"
    assert hint("./nonsuch") == "./nonsuch info --help"
    assert hint(f"{FOLDER}/nonsuch") == shlex.join([f"{FOLDER}/nonsuch", "info", "--help"])


@pytest.mark.posix
def test_a_module_has_the_name_of_its_python() -> None:
    name = f"{shlex.quote(str(PYTHON))} -m nonsuch info --help"
    assert hint(str(PYTHON), "-m", "nonsuch") == name
    assert hint(str(PYTHON), "-W", "ignore", "-m", "nonsuch") == name
    assert hint(str(FOLDER / "nonsuch"), UV_RUN_RECURSION_DEPTH="1") == "uv run nonsuch info --help"


@pytest.mark.parametrize(
    ("typed", "elsewhere"),
    [
        ("nonsuch", "nonsuch"),
        ("python3 ../nonsuch/dev.py run", "python3 dev.py run"),
        pytest.param("'/home/anna/my programs/nonsuch'", "nonsuch", marks=pytest.mark.posix),
        ("/no/such/python -m nonsuch", "python -m nonsuch"),
    ],
)
def test_texts_have_it(monkeypatch: pytest.MonkeyPatch, typed: str, elsewhere: str) -> None:
    monkeypatch.setenv(PROGRAM_VARIABLE, typed)
    assert program() == typed
    assert program_elsewhere() == elsewhere
    text = f"a newer nonsuch made it: see `nonsuch pool --help` or {typed} solve"
    changed = f"a newer nonsuch made it: see `{typed} pool --help` or {typed} solve"
    assert as_typed(text) == changed
    assert as_typed(changed) == changed


@pytest.mark.parametrize(
    ("typed", "remark"),
    [
        ("python3 dev.py run", "on Windows, type py in place of python3"),
        ("py dev.py run", "on Linux and macOS, type python3 in place of py"),
        ("nonsuch", ""),
    ],
)
def test_people_on_other_systems_are_told_their_python(monkeypatch, typed, remark) -> None:
    monkeypatch.setenv(PROGRAM_VARIABLE, typed)
    assert python_elsewhere() == remark


def test_a_path_is_no_command(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(PROGRAM_VARIABLE, "python3 dev.py run")
    text = "there is no file /home/anna/nonsuch study.toml"
    assert as_typed(text) == text


@pytest.fixture(autouse=True)
def _with_commands() -> None:
    app()
