"""`nonsuch files` writes what the pages name, and never replaces what a person has edited."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

import nonsuch
from nonsuch.cli.commands.files import SAMPLES

FOLDER = Path(nonsuch.__file__).parent / "samples"
UNIT = "nonsuch-pool.service"


@pytest.fixture(autouse=True)
def in_an_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def test_the_list_has_every_file_of_the_package(run):
    listed, _, hint = run("files").output.partition("\n\n")
    names = [line.split()[0] for line in listed.splitlines()]
    assert sorted(names) == sorted(each.name for each in FOLDER.iterdir() if each.is_file())
    assert "files NAME" in hint
    assert list(Path().iterdir()) == []


@pytest.mark.parametrize("name", [name for name, each in SAMPLES.items() if not each.is_program])
def test_a_file_that_is_no_program_is_written_unchanged(run, name):
    assert run("files", name) == (0, f"wrote {name}\n", "")
    assert Path(name).read_bytes() == (FOLDER / name).read_bytes()
    assert not os.access(name, os.X_OK) or sys.platform == "win32"


def test_an_edited_file_is_replaced_only_by_force(run):
    assert run("files", UNIT).code == run("files", UNIT).code == 0
    Path(UNIT).write_text("my own settings")
    answer = run("files", UNIT)
    assert (answer.code, Path(UNIT).read_text()) == (2, "my own settings")
    assert f"{UNIT} exists and differs; --force replaces it" in answer.errors
    assert run("files", UNIT, "--force").code == 0
    assert Path(UNIT).read_bytes() == (FOLDER / UNIT).read_bytes()


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (["form"], "unknown file 'form' (did you mean form.py?); "),
        (["docs/scripts/liar.py"], "did you mean liar.py?"),
        (["../errors.py"], "unknown file '../errors.py'"),
        (["from.py"], "did you mean form.py?"),
        (["miner"], "did you mean miner.py?"),
        (["miner.java"], "did you mean Miner.java?"),
        (["later.py"], "unknown file 'later.py'; nonsuch files lists all names"),
        ([UNIT, "--to", "nowhere"], "--to needs a folder that exists, not 'nowhere'"),
        (["form.py"], "form.py exists and differs"),
        (
            ["form.py", "--force"],
            "cannot write form.py: " + ("" if sys.platform == "win32" else "Is a directory"),
        ),
    ],
)
def test_an_error_says_what_to_do(run, arguments, said):
    Path("form.py").mkdir()
    answer = run("files", *arguments)
    assert (answer.code, answer.output) == (2, "")
    assert said in answer.errors
    assert [each.name for each in Path().iterdir()] == ["form.py"]


def test_the_printed_command_runs_a_script_in_the_shell_of_this_system(run):
    Path("my lesson").mkdir()
    told = run("files", "own_node.py", "--to", "my lesson").output.strip()
    command = told.partition("to run it: ")[2].removeprefix("& ")  # That is for PowerShell.
    assert b"customer: Stamped(nonce=" in subprocess.check_output(command, shell=True, timeout=100)


@pytest.mark.slow
@pytest.mark.posix
@pytest.mark.parametrize(
    ("folder", "start"),
    [
        ("pipx", "./lesson/own_node.py"),
        ('Application Support/anna\'s "$HOME" #1', "./lesson/own_node.py"),
        ("deep" * 60, "/bin/python lesson/own_node.py"),
    ],
    ids=["plain", "spaces and quotes", "too long for a first line"],
)
def test_the_printed_command_runs_a_script_wherever_python_is(tmp_path, folder, start):
    environment = tmp_path / folder / "nonsuch"
    environment.parent.mkdir(parents=True)
    environment.symlink_to(sys.prefix)
    Path("lesson").mkdir()
    python = environment / Path(sys.executable).relative_to(sys.prefix).with_name("python")
    command = [python, "-m", "nonsuch", "files", "own_node.py", "--to", "lesson"]
    told = subprocess.check_output(command, text=True, timeout=100).strip()
    assert told.startswith("wrote lesson/own_node.py; to run it: ")
    assert told.endswith(start)
    printed = subprocess.check_output(told.partition("to run it: ")[2], shell=True, timeout=100)
    assert b"customer: Stamped(nonce=" in printed


def test_a_token_is_random_and_private_and_is_never_replaced(run):
    assert run("token", "a.token") == (0, "wrote a.token\n", "")
    assert run("token", "b.token").code == 0
    token = Path("a.token").read_text()
    assert re.fullmatch(r"[0-9a-f]{32}\n", token)
    assert token != Path("b.token").read_text()
    assert run("token", "a.token") == (0, "a.token exists, and stays as it is\n", "")
    assert Path("a.token").read_text() == token
    assert sorted(os.listdir()) == ["a.token", "b.token"]  # noqa: PTH208


def test_a_token_needs_a_folder_and_an_empty_file_is_no_token(run):
    Path("empty").touch()
    for name, why in (("no/token", "cannot write no"), ("empty", "the token file empty is empty")):
        answer = run("token", name)
        assert (answer.code, answer.output) == (2, "")
        assert why in answer.errors
