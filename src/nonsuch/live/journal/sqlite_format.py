"""Journals of earlier releases: SQLite databases, each with a log beside it while its node ran.

They are only read here, so that a `Journal` can write them in today's format. A database is copied
with its log, and SQLite merges the two copies into one file, which people can keep.
`live/sqlite_files.py` checks that the log belongs to the database.

SQLite applies a log up to the first frame whose checksums do not fit, and silently drops the rest.
That is right for a commit that was interrupted, and wrong if a byte has changed on the disk. So a
log is damaged if a commit ends behind the frames that SQLite has used, if frames are not at their
offsets, or if its head has changed.

Consecutive records of one subject share a row, each after its length. Format 1 had only the table
`records`. Format 2 has a checksum for each row, and a table `journal`: the kind of node, how many
rows there are, and the sum of their numbers.
"""

from __future__ import annotations

import contextlib
import logging
import os
import shutil
import sqlite3
from collections.abc import Generator, Iterator
from pathlib import Path
from typing import BinaryIO, NamedTuple
from zlib import crc32

from nonsuch.errors import LocalError
from nonsuch.live import sqlite_files
from nonsuch.live.data_folders import temporary_folder
from nonsuch.live.journal.lines import Damaged, JournalEntry, Unreadable, json_string
from nonsuch.live.sqlite_files import BEGINNING, read_wal_header, wal_frames, wal_path
from nonsuch.support.system.files import open_file, remove, retry_while_in_use, sync
from nonsuch.support.system.permissions import create_private

APPLICATION_ID = 0x6E6F6E73  # "nons"
FORMAT_MAX = 2
LENGTH_BYTES = 4

_log = logging.getLogger("nonsuch")

TRIES = 20
"""How many times to try if a new log begins during each copy. A busy pool's log lasts 0.5 s."""


class LogDamaged(LocalError):
    """A log has changed on the disk, and SQLite would silently leave out commits."""


class OldJournal(NamedTuple):
    """What a journal has, and which kind of node wrote it; empty if it does not say."""

    owner: str
    entries: Iterator[JournalEntry]
    """They are read from the merged copy, one by one: a journal may be larger than the memory."""
    entry_count: int


def is_sqlite(journal: Path) -> bool:
    """Whether an earlier release, or another program, has made this file with SQLite."""
    if not journal.is_file():
        return False
    with retry_while_in_use(lambda: journal.open("rb"), journal) as file:
        return file.read(len(BEGINNING)) == BEGINNING


@contextlib.contextmanager
def lock_unused(journal: Path) -> Iterator[BinaryIO]:
    """Lock a journal while it is converted. Raises `BlockingIOError` if a node uses it."""
    sqlite_files.warn_of_stray_log(journal, APPLICATION_ID)
    with sqlite_files.lock_if_unused(journal) as file:
        # Another process may have converted it meanwhile.
        if file is None or not os.path.samestat(os.fstat(file.fileno()), journal.stat()):
            raise BlockingIOError
        yield file


@contextlib.contextmanager
def merged_copy(
    journal: Path, file: BinaryIO, folder: Path | None, *, mends: bool = False
) -> Iterator[tuple[Path, OldJournal]]:
    """A journal and its log as one new file in `folder`, and what it has.

    `file` is the open journal. With `mends`, a log may be damaged: SQLite uses it up to the damage.
    Without a `folder`, the copy is in the system's folder for temporary files.
    """
    with temporary_folder(folder) as temporary:
        new = temporary / "journal"
        try:
            is_whole = _copy_with_wal(file, wal_path(journal), new)
            if not is_whole and not mends:
                raise LogDamaged("the log beside it has changed")
            with contextlib.closing(sqlite3.connect(new)) as database:
                owner, count = _validate_database(database)
            if is_whole and mends:
                raise LocalError(
                    f"the journal {journal} is not damaged: there is nothing to repair"
                )
            if not count and not wal_path(journal).exists():
                _log.warning(
                    f"the journal {journal} has no records. If it had some, they are in"
                    f" {wal_path(journal).name}, which is missing beside it: copy both files again"
                )
        except (sqlite3.Error, ValueError, TypeError) as error:
            if isinstance(error, LocalError):
                raise
            raise Damaged(f"its pages are damaged: {error}") from None
        with os.fdopen(open_file(new, 0), "r+b") as whole:
            sync(whole.fileno())
        with contextlib.closing(_entries_in_file(new, count)) as entries:
            yield new, OldJournal(owner, entries, count)


def _entries_in_file(path: Path, count: int) -> Generator[JournalEntry]:
    """The `count` entries of a valid database. One without entries may have no tables."""
    if count:
        with contextlib.closing(sqlite3.connect(path)) as database:
            yield from _read_entries(database, has_seals=False)


def _copy_with_wal(file: BinaryIO, log: Path, new: Path) -> bool:
    """Copy a journal with its log, as they were at one moment. Returns whether the log is whole.

    A log can also look damaged because a node wrote while it was copied. Another try shows which it
    is.
    """
    is_damaged = False
    for _ in range(TRIES):
        before = _wal_header_if_any(log)
        for path in (new, wal_path(new)):
            remove(path)
        file.seek(0)
        with create_private(new) as copy:
            shutil.copyfileobj(file, copy)
        with contextlib.suppress(FileNotFoundError):  # A journal whose node has stopped has none.
            shutil.copyfile(log, wal_path(new))
        if _wal_header_if_any(log) == before:
            sqlite_files.put_stray_log_aside(new, APPLICATION_ID)
            is_damaged = _merge_loses_commits(new)
            if not is_damaged:
                return True
    if not is_damaged:
        raise Unreadable("it changes faster than it can be copied: stop its node first")
    return False


def _merge_loses_commits(journal: Path) -> bool:
    """Have SQLite merge the log. Returns whether it has left out commits."""
    if not wal_path(journal).exists():
        return False
    if sqlite_files.has_damaged_log(journal):
        return True
    with wal_path(journal).open("rb") as log:
        numbered = enumerate(wal_frames(log), 1)
        ends = [number for number, frame in numbered if frame is not None and frame.is_end]
        if ends and sqlite_files.has_moved_frames(log):
            return True
    with contextlib.closing(sqlite3.connect(journal)) as database:
        _, used, _ = database.execute("PRAGMA wal_checkpoint").fetchone()
    return bool(ends) and ends[-1] > used


def _wal_header_if_any(log: Path) -> bytes:
    with contextlib.suppress(FileNotFoundError), log.open("rb") as file:
        return read_wal_header(file)
    return b""


def _validate_database(database: sqlite3.Connection) -> tuple[str, int]:
    """Returns the kind of node, and the number of entries."""
    tables = {name for (name,) in database.execute("SELECT name FROM sqlite_master")}
    if tables and _query_int(database, "PRAGMA application_id") != APPLICATION_ID:
        raise Unreadable("this database was not made by nonsuch")
    views = "SELECT count(*) FROM sqlite_master WHERE type = 'view' AND lower(name) IN"
    if _query_int(database, f"{views} ('journal', 'records')"):  # A view can have endless rows.
        raise Unreadable("this database was not made by nonsuch")
    version = _query_int(database, "PRAGMA user_version")
    if (version == FORMAT_MAX) != ("journal" in tables):
        raise Damaged("its first page has changed")
    if database.execute("PRAGMA quick_check(1)").fetchone() != ("ok",):
        raise Damaged("its pages contradict each other")
    if "records" not in tables:
        return "", 0
    owner = _read_node_kind(database) if version == FORMAT_MAX else ""
    return owner, sum(1 for _ in _read_entries(database, has_seals=version == FORMAT_MAX))


def _query_int(database: sqlite3.Connection, query: str) -> int:
    (number,) = database.execute(query).fetchone()
    assert isinstance(number, int)
    return number


def _read_node_kind(database: sqlite3.Connection) -> str:
    for owner, seal in database.execute("SELECT owner, seal FROM journal"):
        if isinstance(owner, str) and crc32(owner.encode()) == seal:
            return owner
    raise Damaged("the name of its owner has changed")


def _read_entries(database: sqlite3.Connection, *, has_seals: bool) -> Iterator[JournalEntry]:
    count = total = 0
    seal_column = "seal" if has_seals else "0"
    rows = f"SELECT sequence, subject, body, {seal_column} FROM records ORDER BY sequence"
    for sequence, subject, body, seal in database.execute(rows):
        if has_seals and crc32(body, crc32(f"{sequence} {subject}".encode())) != seal:
            raise Damaged(f"row {sequence} has changed")
        count, total = count + 1, total + sequence
        for record in _records_in_row(body):
            yield JournalEntry(json_string(subject), record)
    if has_seals:
        expected = database.execute("SELECT count, total FROM journal").fetchone()
        if expected != (count, total):
            raise Damaged(f"it should have {expected[0]} rows, and has {count}")


def _records_in_row(row: bytes) -> Iterator[bytes]:
    position, end = 0, len(row)
    while position < end:
        begin = position + LENGTH_BYTES
        position = begin + int.from_bytes(row[position:begin], "big")
        if position > end:
            raise Damaged("a row ends in the middle of a record")
        yield row[begin:position]
