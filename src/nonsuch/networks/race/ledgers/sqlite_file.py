"""A ledger in a SQLite database with one table. Appending takes as long as writing one row.

Each entry has a checksum over its text and its number. Earlier releases had no such column. They
can share a ledger with this one: their entries are there without a checksum.

SQLite writes into the file, so a `cp` over it during a commit mixes the pages of two ledgers. That
cannot be prevented. It is noticed before an entry counts: a new connection, which has no pages in
its memory, reads the last entries again.
"""

from __future__ import annotations

import contextlib
import json
import re
import sqlite3
import threading
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from zlib import crc32

from nonsuch.live.sqlite_files import OPEN_DATABASES, has_damaged_log, warn_of_stray_log
from nonsuch.networks.race.ledgers.entries import Entries, Entry, parse_entries
from nonsuch.networks.race.ledgers.ledger_file import LedgerFile, Stamp
from nonsuch.support.system.signals import suspension_postponed

_EARLIER = ("sequence", "body")
"""The columns of earlier releases."""

APPLICATION_ID = 0x6E6F6E6C  # "nonl"
FORMAT = 1

COMPARED_BYTES = 2**13
"""How much of the last known entries is compared with the file. It is more than a page, so that a
page is among them that the last commit has not written."""

_TABLE = """
CREATE TABLE IF NOT EXISTS entries
(sequence INTEGER PRIMARY KEY, body BLOB NOT NULL, checksum INTEGER)
"""


class SqliteLedger(LedgerFile):
    """A database with one table. A missing or empty file is an empty ledger.

    `BEGIN IMMEDIATE` is the lock, and `synchronous=EXTRA` makes a commit durable: after it no loss
    of power brings the rollback journal back. All entries are in one file, so that a person can
    move the ledger; if it has a write-ahead log, `locked` merges that into the file. Entries are
    read once. If the file has changed meanwhile the database is opened again, because a person may
    have copied an older ledger over it, and SQLite would still use the pages in its memory.
    """

    def __init__(self, path: Path) -> None:
        super().__init__(path)
        self._database: sqlite3.Connection | None = None
        self._last_stamp: Stamp | None = None
        self._data_version: int | None = None

    @contextlib.contextmanager
    def locked(self) -> Iterator[Entries]:
        """See `LedgerFile`."""
        try:
            with self._translating_errors():
                database = self._retry_sql(self._try_to_lock)
                self._load_new_entries(database)
                seen = _query_int(database, "PRAGMA data_version")
            entries = Entries(self._entries)
            yield entries
            with self._translating_errors():
                self._commit(database, entries.added)
                if entries.added or self._file_stamp() != self._last_stamp:
                    self._check_commit_on_disk(entries)
            self._entries += entries.added
            self._data_version = seen
        finally:
            if self._database is not None and self._database.in_transaction:
                with self._translating_errors():
                    self._database.execute("ROLLBACK")

    def changed(self) -> bool:
        """See `LedgerFile`."""
        database = self._database
        if database is None or self._data_version is None or self._file_stamp() != self._last_stamp:
            return True
        with self._translating_errors():
            # None if another process is writing: then the ledger is about to change.
            seen = _try_unless_locked(lambda: _query_int(database, "PRAGMA data_version"))
        return seen != self._data_version

    def read(self) -> list[Entry]:
        """See `LedgerFile`."""
        if self._file_stamp() is None:
            return []
        with suspension_postponed(), self._translating_errors():  # A reader blocks each commit.
            self._retry_sql(self._read_snapshot)
        return self._entries.copy()

    def close(self) -> None:
        """See `LedgerFile`."""
        self._disconnect()
        self._entries = []

    def _disconnect(self) -> None:
        if self._database is not None:
            self._database.close()
        self._database = self._data_version = None

    def _try_to_lock(self) -> sqlite3.Connection | None:
        """Lock the database that is at the path now; None if it must be tried again."""
        database = self._current_database()
        if self._was_just_emptied(self._last_stamp):
            return None
        # Entries in a write-ahead log would be lost if a person moved the file.
        if _try_unless_locked(lambda: _journal_mode(database, "=DELETE")) != b"delete":
            self.close()  # Another process may wait for the same, and have it open.
            return None
        database.execute("BEGIN IMMEDIATE")
        if self._file_stamp() != self._last_stamp:
            self._disconnect()  # It was moved or written meanwhile.
            return None
        if not self._has_right_file_size(database):
            raise sqlite3.DatabaseError("its length is not the one in its first page")
        if not _is_ledger(database):
            if self._entries:
                self._warn_of_empty_file()
            database.execute(_TABLE)
            database.execute(f"PRAGMA application_id={APPLICATION_ID}")
            database.execute(f"PRAGMA user_version={FORMAT}")
        return database

    def _commit(self, database: sqlite3.Connection, added: list[Entry]) -> None:
        self._check_unchanged(self._last_stamp)  # SQLite would call a moved file read-only.
        if added and not _has_checksums(database):
            database.execute("ALTER TABLE entries ADD COLUMN checksum INTEGER")
            database.create_function("checksum_of", 2, _checksum)
            database.execute("UPDATE entries SET checksum = checksum_of(rowid, CAST(body AS BLOB))")
        for number, entry in enumerate(added, len(self._entries) + 1):
            body = json.dumps(entry).encode()
            row = number, body, _checksum(number, body)
            database.execute("INSERT INTO entries (rowid, body, checksum) VALUES (?, ?, ?)", row)

        def commit() -> sqlite3.Cursor:
            self._check_unchanged(self._last_stamp)
            return database.execute("COMMIT")

        self._retry_sql(commit)

    def _check_commit_on_disk(self, entries: Entries) -> None:
        """Raise `LocalError` unless the file at the path has these entries."""
        stamp = self._file_stamp()  # First, so that it lacks a change meanwhile.
        if not (self._is_same_file() and self._retry_sql(lambda: self._file_has_entries(entries))):
            self.close()
            raise self._overwritten_error()
        self._last_stamp = stamp

    def _file_has_entries(self, entries: Entries) -> bool:
        # SQLite takes the server of a network drive only as a part of the path.
        uri = re.sub(r"^file://(?!/)", "file:////", self.path.as_uri()) + "?mode=rw"
        with contextlib.closing(sqlite3.connect(uri, timeout=0, uri=True)) as database:
            database.text_factory = bytes
            database.execute("BEGIN")
            return (
                _is_ledger(database)
                and self._has_right_file_size(database)
                and self._has_last_entries(database, entries)
            )

    def _has_right_file_size(self, database: sqlite3.Connection) -> bool:
        """Whether the file is empty or as long as its pages. SQLite ignores what is behind them."""
        stamp = self._file_stamp()
        return stamp is not None and stamp.version.size in (0, _database_bytes(database))

    def _has_last_entries(self, database: sqlite3.Connection, entries: Sequence[Entry]) -> bool:
        number, compared = len(entries), 0
        query = f"{_rows_query(database)} WHERE rowid <= ? ORDER BY rowid DESC"
        with contextlib.closing(database.execute(query, (number,))) as rows:
            for sequence, body, checksum in rows:
                if sequence != number or not number:
                    return False
                if self._parse_row(number, body, checksum) != entries[number - 1]:
                    return False
                compared += len(body) if number <= len(self._entries) else 0
                if compared > COMPARED_BYTES:
                    return True
                number -= 1
        return number == 0

    def _read_snapshot(self) -> bool:
        database = self._current_database()
        database.execute("BEGIN")
        try:
            if _is_ledger(database):
                self._load_new_entries(database)
            else:
                self._entries = []
        finally:
            if database.in_transaction:
                database.execute("ROLLBACK")
        if _journal_mode(database, "") != b"delete":
            self._disconnect()  # An open database keeps others from merging its log.
        return True

    def _retry_sql[T](self, attempt: Callable[[], T | None]) -> T:
        return self._retry_while_locked(lambda: _try_unless_locked(attempt), self.path)

    @contextlib.contextmanager
    def _translating_errors(self) -> Iterator[None]:
        """Turn SQLite's errors into ours. After an error the database is opened again."""
        try:
            yield
        except sqlite3.OperationalError as error:
            self.close()
            raise self._unusable_error(error) from None
        except sqlite3.Error as error:
            self.close()
            raise self._damaged_error(str(error)) from None
        except UnicodeDecodeError:  # SQLite's message quotes a name that has changed.
            self.close()
            raise self._damaged_error("a name in its first page has changed") from None

    def _current_database(self) -> sqlite3.Connection:
        """The database that is at the path now: a person may have replaced it."""
        if not self._is_same_file():
            self.close()
        elif self._file_stamp() != self._last_stamp:
            self._disconnect()
        if self._database is None:
            before = self._file_stamp()
            self._database = self._connect()
            self._last_stamp = before or self._file_stamp()
        return self._database

    def _connect(self) -> sqlite3.Connection:
        _rename_foreign_wal(self.path)
        if has_damaged_log(self.path):
            raise self._damaged_error("the log beside it has changed")
        database = sqlite3.connect(
            self.path, timeout=0, isolation_level=None, check_same_thread=False
        )
        try:
            database.text_factory = bytes
            pages = self.bytes_max // _query_int(database, "PRAGMA page_size")
            database.execute(f"PRAGMA max_page_count={pages}")
            database.execute("PRAGMA cache_spill=OFF")  # So that only a commit writes the file.
            database.execute("PRAGMA synchronous=EXTRA")
            database.execute("PRAGMA fullfsync=ON")  # For macOS; see `files.sync`.
            _is_ledger(database)
        except BaseException:
            database.close()
            raise
        return database

    def _is_same_file(self) -> bool:
        there, left = self._file_stamp(), self._last_stamp
        return there is not None and left is not None and there.version[:2] == left.version[:2]

    def _load_new_entries(self, database: sqlite3.Connection) -> None:
        self._check_size(_database_bytes(database))
        if not self._has_last_entries(database, self._entries):
            self._entries = []  # Entries have changed or are missing.
        count = len(self._entries)
        if not count and database.execute("PRAGMA quick_check(1)").fetchone() != (b"ok",):
            raise self._damaged_error("its pages contradict each other")
        rows = database.execute(f"{_rows_query(database)} WHERE rowid > ? ORDER BY rowid", (count,))
        for number, (sequence, body, checksum) in enumerate(rows, count + 1):
            if sequence != number:
                raise self._damaged_error(f"entry {number} is missing")
            self._entries.append(self._parse_row(number, body, checksum))

    def _parse_row(self, number: int, body: object, checksum: int | None) -> Entry:
        try:
            if not isinstance(body, bytes):
                raise ValueError("it is not text")
            if checksum not in (None, _checksum(number, body)):
                raise ValueError("it has changed since it was written")
            (entry,) = parse_entries(f"[{body.decode()}]")
        except ValueError as error:
            raise self._damaged_error(f"entry {number}: {error}") from None
        return entry


_rename_lock = threading.Lock()


def _rename_foreign_wal(path: Path) -> None:
    """Rename a log of another database, only once: later this process may have the ledger open."""
    with _rename_lock:
        if path not in OPEN_DATABASES:
            with contextlib.suppress(OSError):  # The folder may be read-only.
                warn_of_stray_log(path, APPLICATION_ID)
            OPEN_DATABASES.add(path)


def _is_ledger(database: sqlite3.Connection) -> bool:
    """Whether this is a ledger; false if it is empty. Raises `DatabaseError` for all else."""
    # In this order, because another process may be making the ledger.
    tables = _query_int(database, "SELECT count(*) FROM sqlite_master")
    application = _query_int(database, "PRAGMA application_id")
    # A view can have endless rows.
    view = "SELECT count(*) FROM sqlite_master WHERE type = 'view' AND lower(name) = 'entries'"
    if (application != APPLICATION_ID and (tables or application)) or _query_int(database, view):
        raise sqlite3.DatabaseError("it is not a ledger of nonsuch")
    if _query_int(database, "PRAGMA user_version") > FORMAT:
        raise sqlite3.DatabaseError("a newer nonsuch made it: update this one")
    if application and not _query_int(database, "SELECT count(*) FROM sqlite_master"):
        raise sqlite3.DatabaseError("its first page has changed")
    return tables > 0


def _database_bytes(database: sqlite3.Connection) -> int:
    return _query_int(database, "PRAGMA page_count") * _query_int(database, "PRAGMA page_size")


def _rows_query(database: sqlite3.Connection) -> str:
    # `rowid` is the sequence, also if that name has changed in the text of the table.
    return f"SELECT rowid, body, {'checksum' if _has_checksums(database) else 'NULL'} FROM entries"


def _has_checksums(database: sqlite3.Connection) -> bool:
    """Whether this release has appended to the ledger."""
    return len(database.execute("SELECT * FROM entries LIMIT 0").description) > len(_EARLIER)


def _checksum(number: int, body: bytes) -> int:
    """The checksum of an entry. It does not fit an entry of another number, kind or format."""
    return crc32(body, crc32(b"nonsuch ledger %d entry %d " % (FORMAT, number)))


def _journal_mode(database: sqlite3.Connection, wish: str) -> bytes:
    return bytes(database.execute(f"PRAGMA journal_mode{wish}").fetchone()[0])


def _try_unless_locked[T](attempt: Callable[[], T]) -> T | None:
    """The result of `attempt`; None if another process has locked the database."""
    try:
        return attempt()
    except sqlite3.OperationalError as error:
        if "locked" not in str(error):
            raise
        return None


def _query_int(database: sqlite3.Connection, query: str) -> int:
    return int(database.execute(query).fetchone()[0])
