"""Copies of folders and archives, within limits. The originals stay unchanged.

An archive gives only plain files and folders, and is unpacked into a new folder. So none of its
names can lead out of that folder.
"""

from __future__ import annotations

import errno
import os
import re
import stat
from collections.abc import Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from typing import IO, NamedTuple

from nonsuch.errors import LocalError
from nonsuch.extras.homework.marking.archives import Member, Unreadable, entries_of
from nonsuch.support.system.programs import try_make_executable


class CopyLimits(NamedTuple):
    """How much may be written. Folders count as files."""

    files: int
    mebibytes: int


SUBMISSION_MAX = CopyLimits(files=20_000, mebibytes=512)
"""Enough for a program with its virtual environment."""

FOLDER_MAX = CopyLimits(files=100_000, mebibytes=2048)
"""For files that are not packed. The lecturer may have built the program there."""

CLASS_MAX = CopyLimits(files=200_000, mebibytes=4096)
"""All that is on the disk at one time: 100 files and 2 MiB for each of the largest class."""

_NOTHING = CopyLimits(files=0, mebibytes=0)

DEPTH_MAX = 40
"""Folders inside each other."""

_CHUNK_BYTES = 2**20
_BLOCK_BYTES = 2**12
"""What a file or a folder takes on a usual disk, in addition to its content."""

ARCHIVE = re.compile(r"\.(zip|7z|rar|tgz|tar(-\d+| \(\d+\))?(\.\w+)?)$", re.IGNORECASE)
LITTER = {".git", "__MACOSX", "__pycache__", "Thumbs.db", "desktop.ini"}

_DEVICE = re.compile(r"(con|prn|aux|nul|(com|lpt)[\d¹²³]) *(\.|$)", re.IGNORECASE)


class NoRoom(Exception):
    """A copy does not fit now, but it may after others are removed. The text follows its name."""


class Room:
    """The files and bytes that the copies of a class take. A closed one takes no more."""

    def __init__(self) -> None:
        self.files = self.bytes = 0
        self.is_closed = False

    def check(self, spare: CopyLimits) -> None:
        """Raise `NoRoom` unless `spare` is still free."""
        files, mebibytes = CLASS_MAX.files - spare.files, CLASS_MAX.mebibytes - spare.mebibytes
        size = self.bytes + self.files * _BLOCK_BYTES
        if self.is_closed or self.files > files or size > mebibytes * 2**20:
            raise NoRoom(
                f"does not fit into the {CLASS_MAX.files:,} files and {CLASS_MAX.mebibytes:,} MiB"
                " for a class"
            )


def safe_name(name: str) -> str:
    """A name that a file can have on every system. Windows has the most rules."""
    name = re.sub(r'[\x00-\x1f<>:"/\\|?*]|[. ]$', "_", name)
    return f"_{name}" if _DEVICE.match(name) else name


def valid_name(name: str) -> str:
    """A file's name as valid text: an archive may have had names in another encoding."""
    return os.fsencode(name).decode(errors="replace")


def parts_of(name: str) -> list[str]:
    """The folders and the file that a name in an archive stands for."""
    return [safe_name(part) for part in re.split(r"[/\\]", name) if part.strip(".")]


class Copier:
    """Counts all that it writes, also in the `room` of the class, and leaves `spare` free there.

    Raises `Unreadable` and `NoRoom`, and `LocalError` if the disk is full. It does not copy a link
    that leads out of its folder: `outer_links` has the path of each, and its real target.
    """

    def __init__(
        self, limits: CopyLimits, room: Room | None = None, spare: CopyLimits = _NOTHING
    ) -> None:
        self.outer_links: list[tuple[Path, Path]] = []
        self._limits, self._room, self._spare = limits, room or Room(), spare
        self._files = self._bytes = 0

    def release(self) -> None:
        """Give the room back, after the copies are removed."""
        self._room.files -= self._files
        self._room.bytes -= self._bytes
        self._files = self._bytes = 0

    def copy(self, source: Path, target: Path) -> None:
        """Copy a file or a folder."""
        with as_copy_errors(target):
            self._copy_recursively(source, target, source.resolve(), 0)

    def _copy_recursively(self, source: Path, target: Path, top: Path, depth: int) -> None:
        self._limit_files(depth)
        if depth and source.is_symlink():
            real = Path(os.path.realpath(source))
            if real.is_relative_to(top):
                target.symlink_to(os.path.relpath(real, source.parent.resolve()))
            else:
                self.outer_links.append((target, real))
        elif source.is_dir():
            target.mkdir(parents=True)
            for child in source.iterdir():
                if child.name not in LITTER:
                    self._copy_recursively(child, target / child.name, top, depth + 1)
        elif source.is_file():
            with source.open("rb") as file:
                self._write_file(file, target, source.stat().st_mode, source.stat().st_mtime)

    def unpack(self, archive: Path, folder: Path) -> None:
        """Unpack an archive into a new folder."""
        with as_copy_errors(folder), self.entries_of(archive) as entries:
            folder.mkdir()
            self.extract(entries, folder)

    def entries_of(self, archive: Path) -> AbstractContextManager[list[Member] | Iterator[Member]]:
        """Open an archive within the limits."""
        return entries_of(archive, self._limits.files, self._limit_bytes)

    def extract(self, entries: Iterable[Member], folder: Path) -> None:
        """Write entries of an archive into a folder."""
        with as_copy_errors(folder):
            for entry in entries:
                self._limit_files(len(parts := parts_of(entry.name)))
                if not parts or LITTER.intersection(parts):
                    continue
                self._make_folders((target := folder.joinpath(*parts)).parent)
                if entry.is_folder:
                    target.mkdir(exist_ok=True)
                elif entry.open:
                    with entry.open() as file:
                        self._write_file(file, target, entry.mode, entry.changed_at)

    def _make_folders(self, folder: Path) -> None:
        """An archive need not list its folders."""
        if not folder.is_dir():
            self._make_folders(folder.parent)
            self._limit_files(0)
            folder.mkdir()

    def _write_file(self, file: IO[bytes], target: Path, mode: int, changed_at: float) -> None:
        target.parent.mkdir(parents=True, exist_ok=True)
        if target.exists():  # Both versions stay, so that the choice between them is reported.
            target = target.with_stem(f"{target.stem} ({self._files})")
        with target.open("xb") as copy:
            while chunk := file.read(_CHUNK_BYTES):
                self._limit_bytes(len(chunk))
                copy.write(chunk)
        os.utime(target, (changed_at, changed_at))  # `make` compares the times.
        if mode & stat.S_IXUSR:
            try_make_executable(target)

    def _limit_files(self, depth: int) -> None:
        self._files += 1
        self._room.files += 1
        if self._files > self._limits.files:
            raise Unreadable(f"has more than {self._limits.files:,} files")
        if depth > DEPTH_MAX:
            raise Unreadable(f"has more than {DEPTH_MAX} levels of nested folders")
        self._room.check(self._spare)

    def _limit_bytes(self, count: int) -> None:
        self._bytes += count
        self._room.bytes += count
        if self._bytes > self._limits.mebibytes * 2**20:
            raise Unreadable(f"has more than {self._limits.mebibytes:,} MiB")
        self._room.check(self._spare)


@contextmanager
def as_copy_errors(target: Path) -> Iterator[None]:
    """Turn any error of a copy to `target` into one of those that `Copier` raises."""
    try:
        yield
    except (Unreadable, NoRoom, LocalError):
        raise
    except Exception as error:  # noqa: BLE001  # Each kind of compression has its own errors.
        number = getattr(error, "errno", None)
        if number == errno.ENOSPC:
            raise LocalError(f"the disk of {target} is full: set TMPDIR to another one") from None
        why = getattr(error, "strerror", None) or str(error) or type(error).__name__
        kind = NoRoom if number in (errno.EMFILE, errno.ENFILE) else Unreadable
        raise kind(f"cannot be read ({why})") from None
