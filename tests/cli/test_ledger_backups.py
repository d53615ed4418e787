"""The manual's commands for a SQLite ledger, with SQLite's own shell."""

import shlex
import shutil
import sqlite3
import subprocess
import sys
from contextlib import closing, suppress
from pathlib import Path

import pytest

from nonsuch.errors import LocalError
from nonsuch.networks.race.ledgers import open_ledger
from tests.helpers.needs import lacks

MANUAL = (Path(__file__).parents[2] / "docs" / "howto" / "backup.md").read_text("utf-8")
BACK_UP, RESTORE, ACCEPT_EDIT = (line for line in MANUAL.splitlines() if "sqlite3 -" in line)
LEDGER, COPY = Path("ledger.sqlite"), Path("copy.sqlite")

CRASHING_WRITER = """
import os, sqlite3
database = sqlite3.connect("ledger.sqlite", isolation_level=None)
database.execute("PRAGMA cache_size=1")  # So the file changes before the commit.
database.execute("BEGIN IMMEDIATE")
database.executemany("INSERT INTO entries (body) VALUES (?)", [(b"x" * 3000,)] * 200)
os._exit(0)
"""


@pytest.fixture(autouse=True)
def _ledger(tmp_path, monkeypatch):
    if shutil.which("sqlite3") is None:
        lacks("sqlite3", "there is no sqlite3")
    monkeypatch.chdir(tmp_path)
    append(500)


def append(count):
    with closing(open_ledger(f"sqlite:{LEDGER}")) as ledger, ledger.locked() as entries:
        for number in range(count):
            entries.append({"node": "Node1", "transaction_data": f"text {number}"})


def entry_count():
    with closing(open_ledger(f"sqlite:{LEDGER}")) as ledger:
        return len(ledger.read())


def succeeds(line):
    """Run the commands between `&&` until one fails."""
    for program, *words in map(shlex.split, line.split(" && ")):
        command = [sys.executable, "-m", program] if program == "nonsuch" else [program]
        done = subprocess.run([*command, *words], capture_output=True, timeout=60, check=False)
        if done.returncode:
            return False
    return True


def test_a_backup_waits_for_a_commit_and_is_restored():
    with closing(sqlite3.connect(LEDGER, isolation_level=None)) as writer:
        writer.execute("BEGIN EXCLUSIVE")
        backup = subprocess.Popen(shlex.split(BACK_UP))
        with suppress(subprocess.TimeoutExpired):
            backup.wait(0.5)
    assert backup.wait(60) == 0
    append(3)
    assert not succeeds(BACK_UP), "it overwrites no backup"
    assert succeeds(RESTORE)
    append(1)
    assert entry_count() == 501


def test_a_backup_undoes_the_commit_of_a_writer_that_has_crashed():
    subprocess.run([sys.executable, "-c", CRASHING_WRITER], check=True)
    assert Path(f"{LEDGER}-journal").exists()
    assert succeeds(BACK_UP)
    assert succeeds(RESTORE)
    assert entry_count() == 500


@pytest.mark.parametrize("kept", [None, 0, 8192, -1000, -10])
def test_a_copy_that_is_missing_or_cut_short_does_not_replace_the_ledger(kept):
    if kept is not None:
        COPY.write_bytes(LEDGER.read_bytes()[:kept])
    assert not succeeds(RESTORE)
    assert entry_count() == 500


def test_a_missing_ledger_gives_no_copy_and_can_be_restored():
    LEDGER.rename("moved")
    assert not succeeds(BACK_UP)
    assert not COPY.exists()
    Path("moved").rename(COPY)
    assert succeeds(RESTORE)
    assert entry_count() == 500


def test_an_edited_entry_is_accepted():
    with closing(sqlite3.connect(LEDGER)) as editor, editor:
        editor.execute("UPDATE entries SET body = ? WHERE sequence = 4", [b'{"node": "edited"}'])
    assert succeeds(ACCEPT_EDIT)
    assert entry_count() == 500


def test_a_database_that_is_named_as_a_json_ledger_gets_its_right_name():
    with pytest.raises(LocalError, match=r"name it as sqlite:.*ledger\.sqlite$") as raised:
        open_ledger(str(LEDGER)).read()
    with closing(open_ledger(str(raised.value).partition("name it as ")[2])) as ledger:
        assert len(ledger.read()) == 500
