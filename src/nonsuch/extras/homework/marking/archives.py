"""The entries of zip and tar archives, read with little memory.

`tarfile` and `zipfile` believe the sizes in an archive, and read a whole header or directory at
once. So they get a file that allows only a certain number of bytes.
"""

from __future__ import annotations

import functools
import math
import os
import stat
import tarfile
import time
import zipfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from importlib import import_module
from pathlib import Path
from typing import IO, NamedTuple, cast

HEADER_BYTES_MAX = 2**15
"""The headers of one entry of a tar archive. A path has at most 4096 bytes."""

USUAL_HEADER_BYTES = 2**12
"""All headers of a tar archive may have this size for each file that is allowed."""

USUAL_DIRECTORY_BYTES = 2**9
"""The same for the directory of a zip archive."""

_COMPRESSIONS = {
    b"\x1f\x8b": "gzip",
    b"BZh": "bz2",
    b"\xfd7zXZ": "lzma",
    b"\x5d\x00\x00": "lzma",
    b"\x28\xb5\x2f\xfd": "compression.zstd",  # Since Python 3.14.
}

_PIECE_BYTES = {zipfile.ZIP_BZIP2: 32, zipfile.ZIP_LZMA: 2**12}
"""`zipfile` unpacks all that it reads of these methods at once. A piece gives at most 50 MB."""

_AS_ZEROS = bytes.maketrans(b"123456789", b"0" * 9)
_LONG_NUMBER = b"0" * 256
"""Older Pythons need minutes for headers with very long numbers (CVE-2024-6232)."""

_IS_ENCRYPTED, _HAS_UTF8_NAME = 0x1, 0x800


class Unreadable(Exception):
    """A folder or an archive cannot be copied. The text follows its name."""


class Member(NamedTuple):
    """A member of an archive. Only a plain file has `open`."""

    name: str
    is_folder: bool
    size: int
    mode: int
    changed_at: float
    open: Callable[[], IO[bytes]] | None


@contextmanager
def entries_of(
    archive: Path, files_max: int, count_skipped: Callable[[int], None]
) -> Iterator[list[Member] | Iterator[Member]]:
    """A list for a zip archive. The entries of a tar archive must be read in their order.

    `count_skipped` gets the number of bytes that must be unpacked only to reach the next entry.
    """
    with archive.open("rb") as file, ExitStack() as stack:
        # Tar comes first, because its last file may be a zip archive.
        reader = _TarReader(stack.enter_context(_open_decompressed(file)), files_max, count_skipped)
        if reader.is_tar():
            yield reader.entries()
        elif zipfile.is_zipfile(file):
            yield _ZipReader(file, files_max).entries()
        else:
            raise Unreadable("is not a complete zip or tar archive")


def _open_decompressed(file: IO[bytes]) -> IO[bytes]:
    beginning = file.read(tarfile.BLOCKSIZE)
    file.seek(0)
    for magic, module in _COMPRESSIONS.items():
        if beginning.startswith(magic) and not _is_tar_header(beginning):
            with suppress(ImportError):
                return cast(IO[bytes], import_module(module).open(file))
    return file


def _is_tar_header(block: bytes) -> bool:
    with suppress(tarfile.HeaderError):
        tarfile.TarInfo.frombuf(block, "utf-8", "replace")
        return True
    return False


class _TarReader:
    """The file that `tarfile` reads, after its decompression."""

    def __init__(
        self, file: IO[bytes], files_max: int, count_skipped: Callable[[int], None]
    ) -> None:
        self._file, self._count_skipped = file, count_skipped
        self._all_headers_left = files_max * USUAL_HEADER_BYTES
        self._header_left: int | None = HEADER_BYTES_MAX
        """None while the content of an entry is read."""
        self._last_header = b""
        self.tell = file.tell

    def is_tar(self) -> bool:
        with suppress(EOFError):
            block = self._file.read(tarfile.BLOCKSIZE)
            self._file.seek(0)
            return _is_tar_header(block)
        return False

    def entries(self) -> Iterator[Member]:
        with tarfile.TarFile(fileobj=cast(IO[bytes], self)) as archive:
            while member := archive.next():
                # Each member gets a copy of the global headers, and pax records may overlap.
                self._limit_header(sum(len(k) + len(v) for k, v in member.pax_headers.items()))
                self._header_left = None
                content = cast(Callable[[], IO[bytes]], lambda: archive.extractfile(member))
                about = member.isdir(), member.size, member.mode, member.mtime
                yield Member(member.name, *about, content if member.isfile() else None)
                archive.members.clear()  # type: ignore[attr-defined]  # It keeps all headers.
                self._header_left = HEADER_BYTES_MAX
        if any(self._last_header):  # `tarfile` takes an invalid header for the zeros at the end.
            raise Unreadable("has a damaged header")

    def read(self, size: int) -> bytes:
        if size < 0:
            raise Unreadable("has a negative size in a header")
        if self._header_left is None:
            return self._file.read(size)
        self._header_left -= size
        if self._header_left < 0:
            raise Unreadable(f"has a header of more than {HEADER_BYTES_MAX // 2**10} KiB")
        self._limit_header(size)
        if _LONG_NUMBER in (data := self._file.read(size)).translate(_AS_ZEROS):
            raise Unreadable(f"has a number of {len(_LONG_NUMBER)} or more digits in a header")
        self._last_header = data
        return data

    def _limit_header(self, size: int) -> None:
        self._all_headers_left -= size
        if self._all_headers_left < 0:
            raise Unreadable("has too many large headers")

    def seek(self, position: int) -> int:
        if position < self.tell():
            raise Unreadable("has entries that overlap")
        if (skipped := position - self.tell()) >= tarfile.BLOCKSIZE:  # Less is only padding.
            self._count_skipped(skipped)
        return self._file.seek(position)

    def seekable(self) -> bool:
        return True


class _ZipReader:
    """The file that `zipfile` reads."""

    def __init__(self, file: IO[bytes], files_max: int) -> None:
        self._file, self._files_max = file, files_max
        self._piece_bytes = math.inf
        self._is_listed = False
        self.seek, self.tell, self.seekable = file.seek, file.tell, file.seekable

    def entries(self) -> list[Member]:
        archive = zipfile.ZipFile(cast(IO[bytes], self))
        self._is_listed = True
        return [self._entry_of_member(archive, member) for member in archive.infolist()]

    def _entry_of_member(self, archive: zipfile.ZipFile, member: zipfile.ZipInfo) -> Member:
        name, mode = member.filename, member.external_attr >> 16
        if member.flag_bits & _IS_ENCRYPTED:
            raise Unreadable("needs a password")
        if not member.flag_bits & _HAS_UTF8_NAME:
            with suppress(UnicodeError):  # Many programs write UTF-8 without the flag.
                name = name.encode("cp437").decode()
        return Member(
            os.fsdecode(name.encode()),  # The locale may know only ASCII.
            name.endswith(("/", "\\")),
            member.file_size,
            mode,
            time.mktime((*member.date_time, 0, 0, -1)),
            None if stat.S_ISLNK(mode) else functools.partial(self._open_member, archive, member),
        )

    def _open_member(self, archive: zipfile.ZipFile, member: zipfile.ZipInfo) -> IO[bytes]:
        self._piece_bytes = math.inf
        content = archive.open(member)
        self._piece_bytes = _PIECE_BYTES.get(member.compress_type, math.inf)
        return content

    def read(self, size: int = -1) -> bytes:
        # The search for the directory reads up to 64 KiB and some records.
        if not self._is_listed and size > 2**17 + self._files_max * USUAL_DIRECTORY_BYTES:
            raise Unreadable(f"has more than {self._files_max:,} files, or very long names")
        return self._file.read(int(min(size, self._piece_bytes)))
