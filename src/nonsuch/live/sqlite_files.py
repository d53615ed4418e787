"""SQLite databases and the logs beside them: do they belong together?

After a crash SQLite applies the log that it finds beside a database, even if a person has meanwhile
put a copy in the database's place. That would destroy the copy. There are two kinds of log:
PATH-wal has the latest changes of a journal, and PATH-journal has the pages of a ledger as they
were before its latest change. Two numbers in page 1 of a database distinguish the versions of that
page:

- *changes* grows by at most one from a version to the next (bytes 24 to 27);
- *schema* changes with the tables, and in a journal with each new log (bytes 40 to 43).

A PATH-wal belongs to a database if it has the database's own version of page 1 (which was copied
from the log), or if its first version is the next one. A log without page 1 is accepted: only
journals of earlier releases have such logs. A PATH-journal belongs to a database if it has the same
version of page 1 or the one before, or if the database has kept its length.

The formats: https://sqlite.org/fileformat2.html, sections 1.3, 3 and 4.
"""

from __future__ import annotations

import contextlib
import itertools
import logging
import os
import re
import shutil
import struct
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO, NamedTuple

from nonsuch.support.system.files import open_file, remove, replace, sync, sync_folder
from nonsuch.support.system.locks import lock_bytes
from nonsuch.support.system.permissions import copy_ownership, create_private

BEGINNING = b"SQLite format 3\0"

OPEN_DATABASES: set[Path] = set()
"""Databases that this process may have open. Do not open them as plain files: when a process closes
any descriptor of a file, the system drops all its locks on that file, SQLite's included."""

_WRITE_AHEAD, _ROLLBACK = "-wal", "-journal"
_ENDINGS = ("", _WRITE_AHEAD, _ROLLBACK, "-shm")
"""What SQLite adds to a database's name for the files beside it."""

_LOCK_BEGIN, _LOCK_BYTES = 0x40000002, 510
"""The bytes that a process locks while it uses a database (SHARED_FIRST and SHARED_SIZE in
SQLite)."""

HEADER_BYTES = 100
"""Length of the header at the beginning of a database."""

_APPLICATION_AT = 68

_LOG = struct.Struct(">8xI4x8s8x")
"""The head of a PATH-wal: bytes of a page, salts."""

_LOG_WORDS = {b"\x37\x7f\x06\x82": struct.Struct("<6I"), b"\x37\x7f\x06\x83": struct.Struct(">6I")}
"""How the checksum of this head reads the words before it, by the magic number."""

_FRAME = struct.Struct(">II8s8x")
"""The head of a frame: number of the page, pages of the database after a commit, salts."""

_UNDO = struct.Struct(">8sI8xII")
"""The head of a PATH-journal: magic number, pages in this part, bytes of a sector and a page."""

_UNDO_MAGIC = b"\xd9\xd5\x05\xf9\x20\xa1\x63\xd7"

_UNDO_AROUND = 8
"""Bytes that a PATH-journal adds to each page: its number and a checksum."""

_FIRST = b"\0\0\0\1"
"""The number of page 1."""

_PAGE_BYTES = frozenset(2**power for power in range(9, 17))

_log = logging.getLogger("nonsuch")


class _PageVersion(NamedTuple):
    """The two numbers that distinguish the versions of page 1."""

    changes: int
    schema: int

    @classmethod
    def of(cls, page: bytes) -> _PageVersion:
        return cls(*struct.unpack_from(">I12xI", page, 24))

    def is_or_follows(self, other: _PageVersion) -> bool:
        """Whether this version is `other`, or can be the next one after it."""
        return self.changes - other.changes in (0, 1) and self.schema - other.schema in (0, 1)


class WalFrame(NamedTuple):
    """A page in a PATH-wal. A commit ends with a frame that `is_end`."""

    page_number: int
    is_end: bool
    page: bytes


def wal_frames(log: BinaryIO) -> Iterator[WalFrame | None]:
    """The frames of a log; None for those of earlier logs, which may stand after its end."""
    page_bytes, salts = _LOG.unpack(read_wal_header(log).ljust(_LOG.size, b"\0"))
    if page_bytes not in _PAGE_BYTES:
        return  # The log is empty, or damaged.
    while len(data := log.read(_FRAME.size + page_bytes)) == _FRAME.size + page_bytes:
        number, pages, frame_salts = _FRAME.unpack_from(data)
        yield WalFrame(number, pages > 0, data[_FRAME.size :]) if frame_salts == salts else None


def has_moved_frames(log: BinaryIO) -> bool:
    """Whether bytes are missing or were added in a log. SQLite ignores the frames behind them."""
    page_bytes, salts = _LOG.unpack(read_wal_header(log).ljust(_LOG.size, b"\0"))
    frame_bytes, at = _FRAME.size + page_bytes, _FRAME.size - 2 * len(salts)
    matches = re.finditer(re.escape(salts), log.read())
    return any((match.start() - at) % frame_bytes for match in matches)


def read_wal_header(log: BinaryIO) -> bytes:
    """The first bytes of a log. They change when SQLite starts to overwrite the log."""
    log.seek(0)
    return log.read(_LOG.size)


def _has_bad_wal_header(log: BinaryIO) -> bool:
    """Whether SQLite finds no commits in a PATH-wal because the head of the log has changed.

    A log of zeros never had any: a crash has interrupted its first write.
    """
    head = read_wal_header(log)
    words = _LOG_WORDS.get(head[:4])
    if words is None or len(head) < _LOG.size:
        return bool((head + log.read()).strip(b"\0"))
    sum_1 = sum_2 = 0
    values = iter(words.unpack_from(head))
    for first, second in zip(values, values, strict=True):
        sum_1 = (sum_1 + first + sum_2) % 2**32
        sum_2 = (sum_2 + second + sum_1) % 2**32
    return head[words.size :] != struct.pack(">II", sum_1, sum_2)


def _wal_belongs_to(database: BinaryIO, log: BinaryIO) -> bool:
    """Whether a PATH-wal belongs to this database.

    An empty log belongs to every database, and no other log to an empty database.
    """
    header = _read_header(database)
    if len(header) < HEADER_BYTES:
        return not read_wal_header(log)
    own = _PageVersion.of(header)
    frames = filter(None, wal_frames(log))
    versions = [_PageVersion.of(frame.page) for frame in frames if frame.page_number == 1]
    return not versions or versions[0].is_or_follows(own) or own in versions


def _rollback_belongs_to(database: BinaryIO, log: BinaryIO) -> bool:
    header, head = _read_header(database), log.read(_UNDO.size)
    if len(header) < HEADER_BYTES or not head.startswith(_UNDO_MAGIC):
        return True  # SQLite does not apply it.
    (pages,) = struct.unpack_from(">I", head, 16)
    own = _PageVersion.of(header)
    if not pages:  # SQLite would empty the database, which may be a copy with one commit.
        return not own.changes or (own.changes == 1 and _is_truncated(database))
    for page in _rollback_pages(log):
        if page.startswith(_FIRST):
            return own.is_or_follows(_PageVersion.of(page[len(_FIRST) :]))
    return struct.unpack_from(">I", header, 28) == (pages,)  # Page 1 was not changed yet.


def _read_header(database: BinaryIO) -> bytes:
    database.seek(0)
    return database.read(HEADER_BYTES)


def _is_truncated(database: BinaryIO) -> bool:
    """Whether a database is shorter than its header says: a commit was interrupted."""
    header = _read_header(database)
    page_bytes, pages = (int.from_bytes(header[part]) for part in (slice(16, 18), slice(28, 32)))
    return database.seek(0, os.SEEK_END) < (page_bytes if page_bytes > 1 else 2**16) * pages


def _rollback_pages(log: BinaryIO) -> Iterator[bytes]:
    """The pages in a PATH-journal, each after its number. A long log has several parts."""
    begin = 0
    while log.seek(begin) == begin and len(head := log.read(_UNDO.size)) == _UNDO.size:
        magic, count, sector_bytes, page_bytes = _UNDO.unpack(head)
        if magic != _UNDO_MAGIC or page_bytes not in _PAGE_BYTES or not sector_bytes:
            return
        log.seek(begin + sector_bytes)
        for _ in range(count):
            page = log.read(page_bytes + _UNDO_AROUND)
            if len(page) < page_bytes + _UNDO_AROUND:
                return
            yield page
        begin = -(-log.tell() // sector_bytes) * sector_bytes


# Files.

_BELONGS = {_WRITE_AHEAD: _wal_belongs_to, _ROLLBACK: _rollback_belongs_to}


def wal_path(database: Path) -> Path:
    """The path of a database's PATH-wal, which may not exist."""
    return _path_with_suffix(database, _WRITE_AHEAD)


def has_damaged_log(database: Path) -> bool:
    """Whether SQLite would ignore the commits in the PATH-wal of a database, and delete them."""
    with contextlib.suppress(OSError), wal_path(database).open("rb") as log:
        return _has_bad_wal_header(log)
    return False


def _path_with_suffix(database: Path, ending: str) -> Path:
    return database.with_name(database.name + ending)


@contextlib.contextmanager
def lock_if_unused(database: Path) -> Iterator[BinaryIO | None]:
    """Lock a database that no process uses, and give its open file.

    Gives None if a process uses it. Read the database only through this file: closing any other
    descriptor of it would end the lock.
    """
    if database in OPEN_DATABASES:
        yield None
        return
    with os.fdopen(open_file(database, 0), "r+b") as file:
        try:
            lock_bytes(file.fileno(), _LOCK_BEGIN, _LOCK_BYTES)
        except OSError:
            yield None
        else:
            yield file


def put_stray_log_aside(database: Path, application: int) -> Path | None:
    """Rename a log that does not belong to the database beside it, and return its new name.

    Databases with another `application_id` belong to other programs: their logs stay.
    """
    endings = [ending for ending in _BELONGS if _path_with_suffix(database, ending).exists()]
    if not endings or not database.exists():
        return None
    with lock_if_unused(database) as file:
        if file is None:
            return None
        header = _read_header(file)
        if header and not header.startswith(application.to_bytes(4, "big"), _APPLICATION_AT):
            return None
        with _path_with_suffix(database, endings[0]).open("rb") as log:
            if _BELONGS[endings[0]](file, log):
                return None
        return put_aside(database, endings[0])


def warn_of_stray_log(database: Path, application: int) -> None:
    """Call this before opening a database: it renames a log of another database, and logs that."""
    if aside := put_stray_log_aside(database, application):
        _log.warning(
            f"the SQLite log beside {database} belongs to another database: it was not applied,"
            f" and was renamed to {aside.name}"
        )


def free_name(database: Path) -> Path:
    """A free name in the same folder, for a database that is to be replaced."""
    names = (database.with_name(f"{database.name}.old-{number}") for number in itertools.count(1))
    return next(
        name for name in names if not any(_path_with_suffix(name, end).exists() for end in _ENDINGS)
    )


def put_aside(database: Path, *endings: str, stays: bool = False) -> Path | None:
    """Rename a database and the files beside it, or only those with these endings.

    Returns the new name of the first file, or None if no file was there. With `stays`, the files
    have their old names too: so a crash before something replaces them loses nothing.
    """
    aside = free_name(database)
    move = _link_or_copy if stays else _rename_if_exists
    moved = [ending for ending in endings or _ENDINGS if move(database, aside, ending)]
    if moved and stays:
        sync_folder(database.parent)
    return _path_with_suffix(aside, moved[0]) if moved else None


def _link_or_copy(database: Path, aside: Path, ending: str) -> bool:
    old, new = _path_with_suffix(database, ending), _path_with_suffix(aside, ending)
    if not old.exists():
        return False
    try:
        new.hardlink_to(old)
    except OSError:  # The drive has no links.
        with old.open("rb") as file, create_private(new) as copy:
            shutil.copyfileobj(file, copy)
            copy.flush()
            sync(copy.fileno())
        copy_ownership(new, old)
    return True


def _rename_if_exists(database: Path, aside: Path, ending: str) -> bool:
    try:
        replace(_path_with_suffix(database, ending), _path_with_suffix(aside, ending))
    except FileNotFoundError:
        return False
    return True


def remove_logs(database: Path) -> None:
    """Delete what SQLite had beside a database that was replaced by another file."""
    for ending in filter(None, _ENDINGS):
        remove(_path_with_suffix(database, ending))
