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
from nonsuch.live.journal.lines import Damaged, Entry, Kept, Reader, Unreadable, first_line, written
from nonsuch.live.sqlite_files import put_aside, remove_logs
from nonsuch.system.clock import Stopwatch
from nonsuch.system.durable_files import Version, discard, version_at, version_of
from nonsuch.system.files import read_at, remove, sync, sync_folder
from nonsuch.system.locks import KEEPS_OTHERS_OUT, locked, replace_locked
from nonsuch.system.permissions import give, private_folder

ANEW_BYTES_MIN = 2**22
"""A shorter file is not written anew, however many of its records were replaced."""

ENTRIES_AT_ONCE = 1000
"""Entries that are written together when a journal is written anew."""

RETURN_SECONDS = 1.0
"""How long to try to write a journal at its path again, if another process locks or writes the file
that stands there."""

RETURN_PAUSE_SECONDS = 0.05
"""Time between two of these tries."""

PUT_ASIDE_MAX = 100
"""Other files in the place of its journal that a node renames. At the next one it stops, because a
program that puts one there again and again would fill the disk."""

_READ_ONLY = "no permission to write the file or its folder; change that, or name another file"

_log = logging.getLogger("nonsuch")


class JournalChanged(LocalError):
    """Another program has changed the journal of a running node, and the node cannot continue."""


class JournalFile:
    """Takes the locked `file` at `path`, which has the first line of a journal of this `owner`.

    Its methods raise `Damaged`, `JournalChanged` and `OSError`.
    """

    def __init__(self, path: Path, file: BinaryIO, owner: str) -> None:
        self.was_cut = False
        """Whether the file ended in the middle of a commit or a line when it was first read."""
        self._path = path
        self._absolute = path.absolute()
        self._file = file
        self._owner = owner
        self._left: Version | None = None
        """The version of the file when this object last read or wrote it."""
        self._is_edited = False
        self._failure = ""
        self._end = self._checksum = self._kept_bytes = self._put_aside = 0
        self._lengths: dict[bytes, int] = {}
        """The length of each subject's lines that are still needed."""
        self._anew_bytes_min = ANEW_BYTES_MIN

    # Reading.

    def read(self) -> list[Kept]:
        """The lines that none has replaced."""
        if self._left is not None:
            return self._read_again()
        reader = self._take(self._file, *_read(self._file))
        self.was_cut = bool(reader.unfinished) or reader.lacks_line_feed
        if reader.unfinished:
            _log.warning(
                f"the last write to the journal {self._path} was interrupted: its"
                f" {reader.unfinished:,} bytes are left out"
            )
        return reader.kept()

    def _read_again(self) -> list[Kept]:
        same = self._same_in(self._file)
        if same is None:
            raise self._stop(
                "another program has written into it, so records may be missing. Start the node"
                " again to continue from what the file has now, or first restore a copy"
            )
        return self._take(self._file, *same).kept()

    def _same_in(self, file: BinaryIO) -> tuple[Version, Reader] | None:
        """Read a file; None unless it has exactly the commits of this journal."""
        with contextlib.suppress(Damaged, Unreadable):
            version, reader = _read(file)
            if reader.checksum == self._checksum:
                return version, reader
        return None

    def _take(self, file: BinaryIO, version: Version, reader: Reader) -> Reader:
        """Continue in this file, which was just read."""
        self._use(file, version, reader.end, reader.checksum)
        self._is_edited = reader.is_edited
        self._lengths = reader.lengths
        self._kept_bytes = sum(reader.lengths.values())
        return reader

    def _use(self, file: BinaryIO, version: Version, end: int, checksum: int) -> None:
        if file is not self._file:
            self._file.close()
        self._file, self._left, self._end, self._checksum = file, version, end, checksum

    # Writing.

    def append(self, entries: list[Entry]) -> None:
        """Write a commit behind the last whole one. If a write fails, nothing of it stays."""
        if self._left is None:
            self.read()
        self.check()
        if self._is_edited:
            self._write_anew(self._read_again(), self._left)
        self._append(entries)
        if self._end > max(self._anew_bytes_min, 2 * self._kept_bytes):
            self._shorten()
        self.check()

    def _append(self, entries: list[Entry]) -> None:
        handle, begin = self._file.fileno(), self._end
        if self._left is not None and self._left.size != begin:
            self._file.truncate(begin)  # An interrupted commit must not stand in the middle.
        lines, checksum = written(entries, self._checksum)
        try:
            end = _write_all(self._file, begin, b"".join(lines))
            self._left = version_of(os.fstat(handle))
            sync(handle)
        except OSError:
            with contextlib.suppress(OSError):  # Or else the next commit does it.
                self._file.truncate(begin)
            raise
        self._end, self._checksum = end, checksum
        self._count(entries, lines)
        # If `cp` has emptied the file just before the write, the version does not show it.
        if self._left.size != end or read_at(handle, 1, begin - 1) != b"\n":
            self._read_again()

    def _count(self, entries: Iterable[Entry], lines: Iterable[bytes]) -> None:
        """Count the bytes that a journal written anew would have."""
        lengths, kept = self._lengths, self._kept_bytes
        for entry, line in zip(entries, lines, strict=True):
            subject = entry.subject
            if entry.replaces:
                kept -= lengths.pop(subject, 0)
            if entry.record is not None:
                lengths[subject] = lengths.get(subject, 0) + len(line)
                kept += len(line)
        self._kept_bytes = kept

    def _shorten(self) -> None:
        """Leave out what was replaced."""
        kept, old = self._read_again(), self._file
        try:
            self._write_anew(kept, self._left)
        except OSError as error:
            if old.closed:
                raise  # It was replaced, and a loss of power could bring it back.
            self._anew_bytes_min = 2 * self._end  # It is whole, and grows until the next try.
            _log.warning(f"cannot rewrite the journal {self._path}: {why_not(error)}")

    def _write_anew(self, kept: list[Kept], there: Version | None) -> Path | None:
        """Replace the file at the path, whose version is `there`. An interruption changes nothing.

        If it is another file than ours, it is kept under the name that is returned.
        """
        place, aside = self._place(), None
        with replacing(place, self._file) as new:
            end, checksum = write(new, self._owner, entries_of(kept))
            version = version_of(os.fstat(new.fileno()))
            if not KEEPS_OTHERS_OUT and version_at(place) != there:
                raise BlockingIOError(errno.EAGAIN, "another program is changing it")
            if there is not None and there != self._left and there.size:
                aside = put_aside(place, stays=True)
        self._use(new, version, end, checksum)
        self._is_edited = False
        sync_folder(place.parent)
        if aside is not None:
            remove_logs(place)
        return aside

    # What other programs do to the file.

    def check(self) -> None:
        """Return once the path names a file with all commits. Usually it takes one system call."""
        if self._failure:
            raise JournalChanged(self._failure)
        if self._left is None or self._is_in_place():
            return
        stopwatch = Stopwatch()
        while not self._is_in_place():
            kept = self._read_again()
            try:
                self._return(kept)
            except (BlockingIOError, FileNotFoundError):  # The other program is still at work.
                time.sleep(RETURN_PAUSE_SECONDS)
            except OSError as error:
                raise self._stop_with_copy(kept, why_not(error)) from None
            if stopwatch.read() > RETURN_SECONDS and not self._is_in_place():
                raise self._stop_with_copy(kept, "another process uses that path now")

    def _is_in_place(self) -> bool:
        if KEEPS_OTHERS_OUT:
            return True  # And Windows may report the date of an open file late.
        try:
            if version_at(self._absolute) == self._left:
                return True
            if version_at(self._path) == self._left:  # The working folder has another name now.
                self._absolute = self._path.absolute()
                return True
        except OSError:
            pass
        return False

    def _place(self) -> Path:
        """Where the path leads now: an editor may have replaced a link by a file."""
        return Path(os.path.realpath(self._absolute))

    def _return(self, kept: list[Kept]) -> None:
        """Have the path name a locked file with these lines again."""
        if self._is_in_place():
            return  # Only the file's date has changed.
        place = self._place()
        private_folder(place.parent)
        if place.exists() and not place.is_file():
            raise OSError(errno.EINVAL, "there is no regular file at that path")
        with contextlib.ExitStack() as stack:
            found = stack.enter_context(locked(place))
            same = self._same_in(found)
            if same is None:
                self._displace(kept, version_of(os.fstat(found.fileno())))
                return
            sync(found.fileno())
            sync_folder(place.parent)
            self._take(found, *same)
            stack.pop_all()

    def _displace(self, kept: list[Kept], there: Version) -> None:
        if there.size and self._put_aside >= PUT_ASIDE_MAX:
            raise OSError(errno.EBUSY, f"that has happened more than {PUT_ASIDE_MAX} times")
        aside = self._write_anew(kept, there)
        self._put_aside += aside is not None
        what = "moved, deleted or emptied" if aside is None else "replaced"
        other = "" if aside is None else f", and has renamed the other file to {aside.name}"
        _log.warning(
            f"the journal {self._path} was {what} while this node ran. The node has written all its"
            f" records there again{other}. To move or restore a journal, first stop its node"
        )

    def _stop_with_copy(self, kept: list[Kept], why: str) -> JournalChanged:
        """The open file may have no name any more, and would be lost with this process."""
        cannot = f"it was moved, deleted or replaced, and cannot be written there again ({why})"
        for folder in (self._place().parent, None):
            with contextlib.suppress(OSError):
                copy = self._copy(kept, folder)
                return self._stop(f"{cannot}. All its records are in {copy}: restore that copy")
        return self._stop(f"{cannot}. No copy can be written either: restore an earlier one")

    def _copy(self, kept: list[Kept], folder: Path | None) -> Path:
        """Write a new file in this folder, or in the system's folder for temporary files."""
        handle, name = tempfile.mkstemp(prefix=f"{self._path.name}.saved-", dir=folder)
        with os.fdopen(handle, "wb", buffering=0) as file:
            try:
                write(file, self._owner, entries_of(kept))
            except OSError:
                Path(name).unlink()
                raise
        return Path(name)

    def _stop(self, why: str) -> JournalChanged:
        self._failure = f"the journal {self._path} has changed while this node ran: {why}"
        return JournalChanged(self._failure)

    def close(self) -> None:
        """Close and unlock the file, after a last `check`."""
        try:
            if not self._file.closed:
                self.check()
        finally:
            self._file.close()


def _read(file: BinaryIO) -> tuple[Version, Reader]:
    version = version_of(os.fstat(file.fileno()))  # First, so that it lacks a change meanwhile.
    reader = Reader(file)
    reader.read()
    return version, reader


def entries_of(kept: Iterable[Kept]) -> list[Entry]:
    """Lines that were read, for a new journal."""
    return [Entry(subject, record) for _, subject, record in kept]


def write(file: BinaryIO, owner: str, entries: Iterable[Entry]) -> tuple[int, int]:
    """Write a whole journal into an empty file, and sync it.

    Returns its length, and the checksum of its last line.
    """
    line, checksum = first_line(owner)
    end = _write_all(file, 0, line)
    rest = iter(entries)
    while some := list(itertools.islice(rest, ENTRIES_AT_ONCE)):
        lines, checksum = written(some, checksum)
        end = _write_all(file, end, b"".join(lines))
    sync(file.fileno())
    return end, checksum


def _write_all(file: BinaryIO, place: int, data: bytes) -> int:
    """Write everything: the system may take only a part at once. Returns where it ends."""
    file.seek(place)
    count = file.write(data)
    while count < len(data):
        count += file.write(memoryview(data)[count:])
    return place + len(data)


@contextlib.contextmanager
def replacing(path: Path, old: BinaryIO | None = None) -> Iterator[BinaryIO]:
    """A new, locked file that takes the place of `path` at the end, with its owner and mode.

    `old` is the file at `path`, if this process has it open.
    """
    new = path.with_name(f".{path.name}.new")
    remove(new)  # A crash has left it.
    file = locked(new)
    try:
        give(new, path)
        yield file
        replace_locked(new, path, file, old)
    except BaseException:
        file.close()
        discard(new)
        raise


def why_not(error: Exception) -> str:
    """Why a journal cannot be used or written."""
    if isinstance(error, PermissionError):
        return _READ_ONLY
    if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT):
        return "the disk is full"
    if isinstance(error, OSError) and error.strerror:
        return f"{error.filename}: {error.strerror}" if error.filename else error.strerror
    return str(error)
