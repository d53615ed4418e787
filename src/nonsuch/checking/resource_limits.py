"""Limits for the memory of a checked program, and for the size of the files that it writes.

They stop a mistake, such as an endless loop that fills a list or a log. The checker measures both
at each tick: the limits of the system count reserved memory too, which Java, Go and .NET exceed.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import shutil
import tempfile
import time
from collections.abc import Collection, Iterator
from pathlib import Path

import psutil

from nonsuch.checking.shared_resources import shared_resources
from nonsuch.support.system.process_activity import memory_bytes, open_paths

MIB = 2**20

MEMORY_MIB, FILES_MIB = 1024, 512
"""The usual limits. The programs of our tasks need some 20 MiB of memory, and 100 MiB in Java."""

SPARE_MIB = 512
"""If this machine has less memory left, large programs are stopped before they reach the limit."""

ENTRIES_MAX, TICK_ENTRIES_MAX = 200_000, 500
"""Files of the program's folder that are measured: in all, and in one tick."""


class ResourceLimits:
    """Those of one check. The memory counts for each start, and the files for all together."""

    def __init__(
        self, folder: Path, memory_mib: int = MEMORY_MIB, files_mib: int = FILES_MIB
    ) -> None:
        self._folder, self._memory_mib, self._files_mib = folder, memory_mib, files_mib
        self._began = time.time()
        self._disk_folders = _one_folder_per_disk(folder, Path(tempfile.gettempdir()))
        self._free = self._free_disk_bytes()
        self._listing: Iterator[str] = iter(())
        self._sizes: dict[str, int] = {}
        self._too_large = ""

    @property
    def variables(self) -> dict[str, str]:
        """Java lets its garbage grow with the machine's memory, unless it hears of a limit."""
        name, options = "JAVA_TOOL_OPTIONS", "-XX:+IgnoreUnrecognizedVMOptions -XX:MaxRAM="
        return {name: f"{options}{self._memory_mib}m {os.environ.get(name, '')}"}

    def exceeded_by(self, processes: Collection[psutil.Process]) -> str:
        """What the program does beyond a limit, as the rest of a sentence; or an empty text.

        Raises `MemoryError` if the machine has too little memory left for it.
        """
        self._too_large = self._too_large or self._file_size_excess(processes)
        return self._too_large or self._memory_excess(processes)

    def _memory_excess(self, processes: Collection[psutil.Process]) -> str:
        limit = self._memory_mib * MIB
        used = memory_bytes(processes, exact_above=limit)
        if used > limit:
            return f"uses more than {self._memory_mib:,} MiB of memory (--memory-limit)"
        if used > limit / 4 and psutil.virtual_memory().available < SPARE_MIB * MIB:
            shortage = "This machine has too little free memory for this program."
            shared_resources().note_shortage(shortage)
            raise MemoryError
        return ""

    def _file_size_excess(self, processes: Collection[psutil.Process]) -> str:
        """Listing a folder is slow. So it begins after the disk has lost room, and takes turns."""
        free, limit = self._free_disk_bytes(), self._files_mib * MIB
        self._free = max(self._free, free)
        paths = list(itertools.islice(self._listing, TICK_ENTRIES_MAX))
        if self._free - free >= limit / 4:
            self._free = free
            self._listing = self._listing if paths else self._walk_folder()
            paths += open_paths(processes)
        self._sizes.update(self._new_file_sizes(paths))
        if not paths or sum(self._sizes.values()) <= limit:
            return ""
        self._sizes = dict(self._new_file_sizes(self._sizes))  # The program may have deleted some.
        if sum(self._sizes.values()) <= limit:
            return ""
        largest = Path(max(self._sizes, key=self._sizes.__getitem__)).name
        return f"writes more than {self._files_mib:,} MiB to files such as {largest} (--file-limit)"

    def _free_disk_bytes(self) -> int:
        with contextlib.suppress(OSError):
            return sum(shutil.disk_usage(folder).free for folder in self._disk_folders)
        return 0

    def _walk_folder(self) -> Iterator[str]:
        folders = os.walk(self._folder.resolve())
        paths = (str(Path(folder, name)) for folder, _, names in folders for name in names)
        return itertools.islice(paths, ENTRIES_MAX)

    def _new_file_sizes(self, paths: Collection[str]) -> Iterator[tuple[str, int]]:
        for path in paths:
            with contextlib.suppress(OSError):
                status = os.lstat(path)
                if self._began < status.st_mtime < time.time() + 1:
                    yield path, status.st_size


def _one_folder_per_disk(*folders: Path) -> list[Path]:
    """One of these folders for each disk; the last, since a program may delete its own."""
    with contextlib.suppress(OSError):
        return list({folder.stat().st_dev: folder for folder in folders}.values())
    return []
