"""The open file of a journal. A commit returns only if the journal's path names a file that has it.

Other programs do not look at the lock. Many editors, `mv`, git and tools that synchronise folders
put another file at the path, or none. The open file still has all records then, so it is written
there again, and what stood there gets another name. If a program has written into the open file, as
`cp` does, the earlier records are gone, and the node must stop. Windows allows other programs
none of this.

A record that `replaces` makes all earlier ones of its subject superfluous. When these fill half of
the file, the journal is written anew beside it, and then takes its name. So a crash at any moment
leaves one whole journal.
"""

from __future__ import annotations

import contextlib
import errno
import itertools
import logging
import os
import tempfile
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import BinaryIO

from nonsuch.errors import LocalError
from nonsuch.live.journal.lines import (
    Damaged,
    JournalEntry,
    KeptLine,
    Reader,
    Unreadable,
    commit_lines,
    head_lines,
)
from nonsuch.live.sqlite_files import put_aside, remove_logs
from nonsuch.support.system.clock import Stopwatch
from nonsuch.support.system.durable_files import Version, discard, version_at, version_of
from nonsuch.support.system.files import read_at, remove, sync, sync_folder
from nonsuch.support.system.locks import KEEPS_OTHERS_OUT, open_locked, replace_locked
from nonsuch.support.system.permissions import copy_ownership, ensure_private_folder

REWRITE_BYTES_MIN = 2**22
"""A shorter file is not written anew, however many of its records were replaced."""

LONG_BYTES = 2**26
"""A longer file takes many seconds to read, so a node first says what it does."""

ENTRIES_AT_ONCE = 1000
"""Entries that are written together when a journal is written anew."""

RESTORE_SECONDS = 1.0
"""How long to try to write a journal at its path again, if another process locks or writes the file
that stands there."""

RESTORE_PAUSE_SECONDS = 0.05
"""Time between two of these tries."""

PUT_ASIDE_MAX = 100
"""Other files at the path of its journal that a node renames. At the next one it stops, because a
program that puts one there again and again would fill the disk."""

_READ_ONLY = "no permission to write the file or its folder"

_log = logging.getLogger("nonsuch")


class JournalChanged(LocalError):
    """Another program has changed the journal of a running node, and the node cannot continue."""


class JournalFile:
    """Takes the locked `file` at `path`, which begins a journal of this `owner` and these `rules`.

    Its methods raise `Damaged`, `JournalChanged` and `OSError`.
    """

    def __init__(self, path: Path, file: BinaryIO, owner: str, rules: str) -> None:
        self.rules = rules
        self.was_cut = False
        """Whether the file ended in the middle of a commit or a line when it was first read."""
        self._path = path
        self._absolute = path.absolute()
        self._file = file
        self._owner = owner
        self._version: Version | None = None
        """The version of the file when this object last read or wrote it."""
        self._is_edited = False
        self._failure = ""
        self.kept_bytes = 0
        """The length of all lines that are still needed."""
        self._end = self._checksum = self._files_put_aside = 0
        self._lengths: dict[bytes, int] = {}
        """The length of each subject's lines that are still needed."""
        self._rewrite_bytes_min = REWRITE_BYTES_MIN

    # Reading.

    def read(self) -> Iterator[KeptLine]:
        """The lines that none has replaced. Take them before the next call of any method."""
        if self._version is not None:
            return self._reread()
        if (size := os.fstat(self._file.fileno()).st_size) > LONG_BYTES:
            _log.warning(f"reading the journal {self._path} ({size // 10**6:,} MB)")
        reader = self._adopt_file(self._file, *_stat_and_read(self._file))
        self.was_cut = bool(reader.unfinished) or reader.lacks_line_feed
        if reader.unfinished:
            _log.warning(
                f"the last write to the journal {self._path} was interrupted: its"
                f" {reader.unfinished:,} bytes are left out"
            )
        return reader.kept()

    def _reread(self) -> Iterator[KeptLine]:
        same = self._read_if_same_commits(self._file)
        if same is None:
            raise self._mark_failed(
                "another program has written into it, so records may be missing. Start the node"
                " again to continue from what the file has now, or first restore a copy"
            )
        return self._adopt_file(self._file, *same).kept()

    def _read_if_same_commits(self, file: BinaryIO) -> tuple[Version, Reader] | None:
        """Read a file; None unless it has exactly the commits of this journal."""
        with contextlib.suppress(Damaged, Unreadable):
            version, reader = _stat_and_read(file)
            if reader.checksum == self._checksum:
                return version, reader
        return None

    def _adopt_file(self, file: BinaryIO, version: Version, reader: Reader) -> Reader:
        self._switch_to_file(file, version, reader.end, reader.checksum)
        self._is_edited = reader.is_edited
        self._lengths = reader.lengths
        self.kept_bytes = sum(reader.lengths.values())
        return reader

    def _switch_to_file(self, file: BinaryIO, version: Version, end: int, checksum: int) -> None:
        if file is not self._file:
            self._file.close()
        self._file, self._version, self._end, self._checksum = file, version, end, checksum

    # Writing.

    def append(self, entries: list[JournalEntry]) -> None:
        """Write a commit behind the last whole one. If a write fails, nothing of it stays."""
        if self._version is None:
            self.read()
        self.check()
        if self._is_edited:
            self._rewrite(self._reread(), self._version)
        self._write_commit(entries)
        if self._end > max(self._rewrite_bytes_min, 2 * self.kept_bytes):
            self._compact()
        self.check()

    def _write_commit(self, entries: list[JournalEntry]) -> None:
        handle, begin = self._file.fileno(), self._end
        if self._version is not None and self._version.size != begin:
            self._file.truncate(begin)  # An interrupted commit must not stand in the middle.
        lines, checksum = commit_lines(entries, self._checksum)
        try:
            end = _write_all(self._file, begin, b"".join(lines))
            self._version = version_of(os.fstat(handle))
            sync(handle)
        except OSError:
            with contextlib.suppress(OSError):  # Or else the next commit does it.
                self._file.truncate(begin)
            raise
        self._end, self._checksum = end, checksum
        self._count_kept_bytes(entries, lines)
        # If `cp` has emptied the file just before the write, the version does not show it.
        if self._version.size != end or read_at(handle, 1, begin - 1) != b"\n":
            self._reread()

    def _count_kept_bytes(self, entries: Iterable[JournalEntry], lines: Iterable[bytes]) -> None:
        """Count the bytes that a journal written anew would have."""
        lengths, total = self._lengths, self.kept_bytes
        for entry, line in zip(entries, lines, strict=True):
            subject = entry.subject
            if entry.replaces:
                total -= lengths.pop(subject, 0)
            if entry.record is not None:
                lengths[subject] = lengths.get(subject, 0) + len(line)
                total += len(line)
        self.kept_bytes = total

    def record_rules(self, rules: str) -> None:
        """Write the file anew with these rules. If that fails, it stays whole and usable."""
        if self._version is None:
            self.read()
        self.rules = rules
        self._compact()

    def _compact(self) -> None:
        lines, old = self._reread(), self._file
        try:
            self._rewrite(lines, self._version)
        except OSError as error:
            if old.closed:
                raise  # It was replaced, and a loss of power could bring it back.
            # It is whole, and grows until the next try.
            self._rewrite_bytes_min = max(self._rewrite_bytes_min, 2 * self._end)
            _log.warning(f"cannot rewrite the journal {self._path}: {fault_text(error)}")

    def _rewrite(self, lines: Iterable[KeptLine], at_path: Version | None) -> Path | None:
        """Replace the file whose version is `at_path`. An interruption changes nothing.

        If it is another file than ours, it is kept under the name that is returned.
        """
        path, aside = self._real_path(), None
        with replacing(path, self._file) as new:
            end, checksum = write_new(new, self._owner, entries_of(lines), self.rules)
            version = version_of(os.fstat(new.fileno()))
            if not KEEPS_OTHERS_OUT and version_at(path) != at_path:
                raise BlockingIOError(errno.EAGAIN, "another program is changing it")
            if at_path is not None and at_path != self._version and at_path.size:
                aside = put_aside(path, stays=True)
        self._switch_to_file(new, version, end, checksum)
        self._is_edited = False
        sync_folder(path.parent)
        if aside is not None:
            remove_logs(path)
        return aside

    # What other programs do to the file.

    def check(self) -> None:
        """Return once the path names a file with all commits. Usually it takes one system call."""
        if self._failure:
            raise JournalChanged(self._failure)
        if self._version is None or self._is_still_at_path():
            return
        stopwatch = Stopwatch()
        while not self._is_still_at_path():
            lines = self._reread()
            try:
                self._restore_at_path(lines)
            except (BlockingIOError, FileNotFoundError):  # The other program is still at work.
                time.sleep(RESTORE_PAUSE_SECONDS)
            except OSError as error:
                raise self._save_copy_and_fail(fault_text(error)) from None
            if stopwatch.read() > RESTORE_SECONDS and not self._is_still_at_path():
                raise self._save_copy_and_fail("another process uses that path now")

    def _is_still_at_path(self) -> bool:
        if KEEPS_OTHERS_OUT:
            return True  # And Windows may report the date of an open file late.
        try:
            if version_at(self._absolute) == self._version:
                return True
            if version_at(self._path) == self._version:  # The working folder has another name now.
                self._absolute = self._path.absolute()
                return True
        except OSError:
            pass
        return False

    def _real_path(self) -> Path:
        """Where the path leads now: an editor may have replaced a link by a file."""
        return Path(os.path.realpath(self._absolute))

    def _restore_at_path(self, lines: Iterable[KeptLine]) -> None:
        """Have the path name a locked file with these lines again."""
        if self._is_still_at_path():
            return  # Only the file's date has changed.
        path = self._real_path()
        ensure_private_folder(path.parent)
        if path.exists() and not path.is_file():
            raise OSError(errno.EINVAL, "there is no regular file at that path")
        with contextlib.ExitStack() as stack:
            occupant = stack.enter_context(open_locked(path))
            same = self._read_if_same_commits(occupant)
            if same is None:
                self._displace_other_file(lines, version_of(os.fstat(occupant.fileno())))
                return
            sync(occupant.fileno())
            sync_folder(path.parent)
            self._adopt_file(occupant, *same)
            stack.pop_all()

    def _displace_other_file(self, lines: Iterable[KeptLine], at_path: Version) -> None:
        if at_path.size and self._files_put_aside >= PUT_ASIDE_MAX:
            raise OSError(errno.EBUSY, f"that has happened more than {PUT_ASIDE_MAX} times")
        aside = self._rewrite(lines, at_path)
        self._files_put_aside += aside is not None
        what = "moved, deleted or emptied" if aside is None else "replaced"
        renamed = "" if aside is None else f", and has renamed the other file to {aside.name}"
        _log.warning(
            f"the journal {self._path} was {what} while this node ran. The node has written all its"
            f" records there again{renamed}. To move or restore a journal, first stop its node"
        )

    def _save_copy_and_fail(self, why: str) -> JournalChanged:
        """The open file may have no name any more, and would be lost with this process."""
        cannot = f"it was moved, deleted or replaced, and cannot be written there again ({why})"
        for folder in (self._real_path().parent, None):
            with contextlib.suppress(OSError):
                copy = self._write_rescue_copy(self._reread(), folder)
                saved = f"All its records are in {copy}: restore that copy"
                return self._mark_failed(f"{cannot}. {saved}")
        return self._mark_failed(f"{cannot}. No copy can be written either: restore an earlier one")

    def _write_rescue_copy(self, lines: Iterable[KeptLine], folder: Path | None) -> Path:
        """Write a new file in this folder, or in the system's folder for temporary files."""
        handle, name = tempfile.mkstemp(prefix=f"{self._path.name}.saved-", dir=folder)
        with os.fdopen(handle, "wb", buffering=0) as file:
            try:
                write_new(file, self._owner, entries_of(lines), self.rules)
                sync_folder(Path(name).parent)
            except OSError:
                Path(name).unlink()
                raise
        return Path(name)

    def _mark_failed(self, why: str) -> JournalChanged:
        self._failure = f"the journal {self._path} has changed while this node ran: {why}"
        return JournalChanged(self._failure)

    def close(self) -> None:
        """Close and unlock the file, after a last `check`."""
        try:
            if not self._file.closed:
                self.check()
        finally:
            self._file.close()


def _stat_and_read(file: BinaryIO) -> tuple[Version, Reader]:
    version = version_of(os.fstat(file.fileno()))  # First, so that it lacks a change meanwhile.
    reader = Reader(file)
    reader.read()
    return version, reader


def entries_of(lines: Iterable[KeptLine]) -> Iterator[JournalEntry]:
    """Lines that were read, for a new journal."""
    return (JournalEntry(subject, record) for _, subject, record in lines)


def write_new(
    file: BinaryIO, owner: str, entries: Iterable[JournalEntry], rules: str = ""
) -> tuple[int, int]:
    """Write a whole journal into an empty file, and sync it.

    Returns its length, and the checksum of its last line.
    """
    head, checksum = head_lines(owner, rules)
    end = _write_all(file, 0, head)
    rest = iter(entries)
    while batch := list(itertools.islice(rest, ENTRIES_AT_ONCE)):
        lines, checksum = commit_lines(batch, checksum)
        end = _write_all(file, end, b"".join(lines))
    sync(file.fileno())
    return end, checksum


def _write_all(file: BinaryIO, offset: int, data: bytes) -> int:
    """Write everything: the system may take only a part at once. Returns where it ends."""
    file.seek(offset)
    count = file.write(data)
    while count < len(data):
        count += file.write(memoryview(data)[count:])
    return offset + len(data)


@contextlib.contextmanager
def replacing(path: Path, old: BinaryIO | None = None) -> Iterator[BinaryIO]:
    """A new, locked file that replaces `path` at the end, with its owner and mode.

    `old` is the file at `path`, if this process has it open.
    """
    new = path.with_name(f".{path.name}.new")
    remove(new)  # A crash has left it.
    file = open_locked(new)
    try:
        copy_ownership(new, path)
        yield file
        replace_locked(new, path, file, old)
    except BaseException:
        file.close()
        discard(new)
        raise


def fault_text(error: Exception) -> str:
    """Why a journal cannot be used or written."""
    if isinstance(error, PermissionError):
        return _READ_ONLY
    if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT):
        return "the disk is full"
    if isinstance(error, OSError) and error.strerror:
        return f"{error.filename}: {error.strerror}" if error.filename else error.strerror
    return str(error)
