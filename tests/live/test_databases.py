"""A ledger is never mixed with the log of another one, whatever a person copies over it."""

from __future__ import annotations

import os
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from nonsuch.live import sqlite_files
from nonsuch.live.journal import Journal, JournalInUse
from nonsuch.networks.race.ledgers.entries import Entry
from nonsuch.networks.race.ledgers.sqlite_file import SqliteLedger
from nonsuch.node import Persist


def as_it_is(record: object) -> bytes:
    assert isinstance(record, bytes)
    return record


def opened(path: Path) -> Journal:
    return Journal(path, as_it_is, as_it_is)


def contents(path: Path) -> tuple[object, ...]:
    journal = opened(path)
    try:
        return journal.read()
    finally:
        journal.close()


def killed(path: Path, folder: Path) -> Path:
    """A journal as it stands now: what a kill would leave of it."""
    folder.mkdir()
    return Path(shutil.copy(path, folder))


def commit(journal: Journal, *records: bytes) -> None:
    journal.commit(Persist("subject", record) for record in records)


def entries_of(path: Path) -> list[Entry]:
    with closing(SqliteLedger(path)) as ledger:
        return ledger.read()


def put(path: Path, *new: Entry) -> None:
    with closing(SqliteLedger(path)) as ledger, ledger.locked() as entries:
        for entry in new:
            entries.append(entry)


ROW = "INSERT INTO entries (body) VALUES (zeroblob(3000))"
TABLE = "CREATE TABLE entries (sequence INTEGER PRIMARY KEY, body BLOB NOT NULL)"

KILLED = {
    "an append": [ROW] * 40,
    "a change of old entries": ["UPDATE entries SET body = replace(body, 'x', 'y')"],
    "the first commit": [TABLE, *[ROW] * 40],
}


def killed_within(statements: list[str], path: Path, left: Path) -> None:
    """Leave at `left` what a kill within a commit leaves: some pages are changed already."""
    database = sqlite3.connect(path, isolation_level=None)
    database.execute("PRAGMA cache_size=1")
    database.execute("BEGIN IMMEDIATE")
    for statement in statements:
        database.execute(statement)
    shutil.copy(path, left)
    shutil.copy(f"{path}-journal", f"{left}-journal")
    database.execute("ROLLBACK")
    database.close()


@pytest.mark.parametrize("story", KILLED)
def test_a_copy_that_takes_the_place_of_a_killed_ledger_opens_as_it_was(
    tmp_path: Path, story: str
) -> None:
    path, copy, left, place = (tmp_path / name for name in ("ledger", "copy", "left", "place"))
    rows: list[Entry] = [{"number": number, "padding": "x" * 100} for number in range(200)]
    put(path, *rows[:20])
    shutil.copy(path, copy)
    put(path, *rows[20:])
    before = rows
    if story == "the first commit":
        path, before = tmp_path / "new", []
    killed_within(KILLED[story], path, left)
    shutil.copy(copy, place)
    shutil.copy(f"{left}-journal", f"{place}-journal")
    if not before:  # Or it was killed when its last pages were written.
        shutil.copy(copy, cut := tmp_path / "cut")
        shutil.copy(f"{left}-journal", f"{cut}-journal")
        os.truncate(cut, 4096)
        assert entries_of(cut) == []
    assert entries_of(left) == before, "its own log is applied"
    assert entries_of(place) == rows[:20]
    assert place.with_name("place.old-1-journal").exists()


def test_a_log_that_sqlite_would_delete_is_kept(tmp_path: Path) -> None:
    """A full disk may leave an empty database beside its log."""
    path = tmp_path / "ledger"
    path.touch()
    path.with_name("ledger-wal").write_bytes(b"entries")
    assert entries_of(path) == []
    assert path.with_name("ledger.old-1-wal").read_bytes() == b"entries"


def test_a_log_that_has_not_begun_stays_with_its_ledger(tmp_path: Path) -> None:
    path = tmp_path / "ledger"
    put(path, {"number": 1})
    sqlite_files.OPEN_DATABASES.discard(path)  # As in a new process.
    path.with_name("ledger-journal").write_bytes(bytes(512))
    assert entries_of(path) == [{"number": 1}]
    assert not path.with_name("ledger.old-1-journal").exists()


def test_the_ledger_of_a_process_is_not_its_journal(tmp_path: Path) -> None:
    path = tmp_path / "ledger"
    put(path, {"number": 1})
    with pytest.raises(JournalInUse, match="name another file"):
        opened(path)
    assert entries_of(path) == [{"number": 1}]
