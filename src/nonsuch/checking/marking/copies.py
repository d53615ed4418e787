"""Copies of folders and archives, within limits. The originals stay unchanged.

An archive gives only plain files and folders, and is unpacked into a new folder. So none of its
names can lead to another place.
"""

from __future__ import annotations

import errno
import os
import re
import stat
import tarfile
import time
import zipfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import IO, NamedTuple

from nonsuch.errors import LocalError
from nonsuch.system.programs import made_executable


class Limits(NamedTuple):
    """How much may be written. Folders count as files."""

    files: int
    mebibytes: int


SUBMISSION_MAX = Limits(files=20_000, mebibytes=512)
"""Enough for a program with its virtual environment."""

DOWNLOAD_MAX = Limits(files=200_000, mebibytes=4096)
"""100 files and 2 MiB for each student of the largest class."""

DEPTH_MAX = 40
"""Folders inside each other."""

_CHUNK_BYTES = 2**20

ARCHIVE = re.compile(r"\.(zip|7z|rar|tgz|tar(-\d+| \(\d+\))?(\.\w+)?)$", re.IGNORECASE)
LITTER = {".git", "__MACOSX", "__pycache__", "Thumbs.db", "desktop.ini"}

_DEVICE = re.compile(r"(con|prn|aux|nul|(com|lpt)[\d¹²³]) *(\.|$)", re.IGNORECASE)
_IS_ENCRYPTED, _HAS_UTF8_NAME = 0x1, 0x800


class Unreadable(Exception):
    """A folder or an archive cannot be copied. The text follows its name."""


def safe_name(name: str) -> str:
    """A name that a file can have on every system. Windows has the most rules."""
    name = re.sub(r'[\x00-\x1f<>:"/\\|?*]|[. ]$', "_", name)
    return f"_{name}" if _DEVICE.match(name) else name


def as_valid(name: str) -> str:
    """A file's name as valid text: an archive may have had names in another encoding."""
    return os.fsencode(name).decode(errors="replace")


class Copier:
    """Counts all that it writes. Raises `Unreadable`, and `LocalError` if the disk is full."""

    def __init__(self, limits: Limits) -> None:
        self._limits = limits
        self._files = self._bytes = 0

    def copy(self, source: Path, target: Path) -> None:
        """Copy a file or a folder."""
        with _failures_told(target):
            self._copy(source, target, source.resolve(), 0)

    def _copy(self, source: Path, target: Path, top: Path, depth: int) -> None:
        self._count(depth)
        if depth and source.is_symlink():
            real = Path(os.path.realpath(source))
            is_inside = real.is_relative_to(top)
            target.symlink_to(os.path.relpath(real, source.parent.resolve()) if is_inside else real)
        elif source.is_dir():
            target.mkdir(parents=True)
            for each in source.iterdir():
                if each.name not in LITTER:
                    self._copy(each, target / each.name, top, depth + 1)
        elif source.is_file():
            with source.open("rb") as file:
                self._write(file, target, source.stat().st_mode, source.stat().st_mtime)

    def unpack(self, archive: Path, folder: Path) -> None:
        """Unpack an archive into a new folder."""
        with _failures_told(folder):
            folder.mkdir()
            if tarfile.is_tarfile(archive):  # First, because its last file may be a zip archive.
                self._unpack_tar(archive, folder)
            elif zipfile.is_zipfile(archive):
                self._unpack_zip(archive, folder)
            else:
                raise Unreadable("is not a complete zip or tar archive")

    def _unpack_tar(self, archive: Path, folder: Path) -> None:
        with tarfile.open(archive) as opened:
            for each in opened:
                target = self._place(folder, each.name, is_folder=each.isdir())
                if target and each.isfile() and (file := opened.extractfile(each)):
                    self._write(file, target, each.mode, each.mtime)
                else:
                    self._count_bytes(each.size)  # To skip them, `tarfile` unpacks them too.

    def _unpack_zip(self, archive: Path, folder: Path) -> None:
        with zipfile.ZipFile(archive) as opened:
            for each in opened.infolist():
                name, mode = each.filename, each.external_attr >> 16
                if each.flag_bits & _IS_ENCRYPTED:
                    raise Unreadable("needs a password")
                if not each.flag_bits & _HAS_UTF8_NAME:
                    with suppress(UnicodeError):  # Many programs write UTF-8 without the flag.
                        name = name.encode("cp437").decode()
                name = os.fsdecode(name.encode())  # The locale may know only ASCII.
                target = self._place(folder, name, is_folder=name.endswith(("/", "\\")))
                if target and not stat.S_ISLNK(mode):
                    with opened.open(each) as file:
                        self._write(file, target, mode, time.mktime((*each.date_time, 0, 0, -1)))

    def _place(self, folder: Path, name: str, *, is_folder: bool) -> Path | None:
        """Where to write a file of an archive, if it is needed. A folder is made at once."""
        parts = [safe_name(each) for each in re.split(r"[/\\]", name) if each.strip(".")]
        self._count(len(parts))
        if not parts or LITTER.intersection(parts):
            return None
        if is_folder:
            folder.joinpath(*parts).mkdir(parents=True, exist_ok=True)
            return None
        return folder.joinpath(*parts)

    def _write(self, file: IO[bytes], target: Path, mode: int, changed_at: float) -> None:
        target.parent.mkdir(parents=True, exist_ok=True)
        if target.exists():  # Both versions stay, so that the choice between them is told.
            target = target.with_stem(f"{target.stem} ({self._files})")
        with target.open("xb") as copy:
            while chunk := file.read(_CHUNK_BYTES):
                self._count_bytes(len(chunk))
                copy.write(chunk)
        os.utime(target, (changed_at, changed_at))  # `make` compares the times.
        if mode & stat.S_IXUSR:
            made_executable(target)

    def _count(self, depth: int) -> None:
        self._files += 1
        if self._files > self._limits.files:
            raise Unreadable(f"has more than {self._limits.files:,} files")
        if depth > DEPTH_MAX:
            raise Unreadable(f"has more than {DEPTH_MAX} levels of nested folders")

    def _count_bytes(self, count: int) -> None:
        self._bytes += count
        if self._bytes > self._limits.mebibytes * 2**20:
            raise Unreadable(f"has more than {self._limits.mebibytes:,} MiB")


@contextmanager
def _failures_told(target: Path) -> Iterator[None]:
    try:
        yield
    except Unreadable:
        raise
    except OSError as error:
        if error.errno == errno.ENOSPC:
            raise LocalError(f"the disk of {target} is full: set TMPDIR to another one") from None
        raise Unreadable(f"cannot be read ({error.strerror or error})") from None
    except Exception as error:  # noqa: BLE001  # Each kind of compression has its own errors.
        raise Unreadable(f"cannot be read ({error})") from None
