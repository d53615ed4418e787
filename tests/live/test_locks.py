"""File systems without file locks: files that need a lock are refused, with the true reason."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from nonsuch.support.system.locks import NO_LOCKS, has_locks, try_lock_file

SHIM = Path(__file__).with_name("no_locks.c")

OPENED = {
    "journal": """
from nonsuch.live.journal import Journal
Journal(path, repr, eval)
""",
    "JSON ledger": """
from nonsuch.networks.race.ledgers.json_file import JsonLedger
JsonLedger(path).locked().__enter__()
""",
    "SQLite ledger": """
from nonsuch.networks.race.ledgers import ledger_file, sqlite_file
ledger_file.LOCK_SECONDS = 0.1
sqlite_file.SqliteLedger(path).locked().__enter__()
""",
    "folder": """
from nonsuch.live.data_folders import kept_folder
kept_folder(path).__enter__()
""",
}


@pytest.fixture(scope="module")
def without_locks(tmp_path_factory: pytest.TempPathFactory) -> dict[str, str]:
    """The environment of a program for which no file system has locks."""
    compiler = shutil.which("cc")
    if compiler is None or sys.platform != "linux":
        pytest.skip("needs Linux and a C compiler")
    library = tmp_path_factory.mktemp("shim") / "no_locks.so"
    subprocess.run([compiler, "-shared", "-fPIC", "-o", library, SHIM, "-ldl"], check=True)
    return {"LD_PRELOAD": str(library)}


@pytest.mark.parametrize("kind", OPENED)
def test_without_locks_no_other_process_is_blamed(
    kind: str, without_locks: dict[str, str], tmp_path: Path
) -> None:
    program = f"from pathlib import Path\npath = Path({str(tmp_path / 'kept')!r})\n{OPENED[kind]}"
    ended = subprocess.run(
        [sys.executable, "-c", program],
        env=without_locks,
        capture_output=True,
        text=True,
        check=False,
    )
    assert ended.returncode == 1
    assert NO_LOCKS in ended.stderr.splitlines()[-1]


def test_a_home_folder_without_locks_can_be_replaced(
    without_locks: dict[str, str], tmp_path: Path
) -> None:
    started = subprocess.run(
        [sys.executable, "-m", "nonsuch", "coordinator", "--port", "0"],
        env={**without_locks, "XDG_STATE_HOME": str(tmp_path)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert started.returncode == 2
    assert f"{NO_LOCKS}, and name it in the variable XDG_STATE_HOME" in started.stderr


def test_a_lock_is_held_once_and_files_here_have_locks(tmp_path: Path) -> None:
    lock = tmp_path / "lock"
    assert try_lock_file(lock) is not None
    assert try_lock_file(lock) is None
    assert has_locks(lock)
