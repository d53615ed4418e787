"""Large memory for generated code, straight from the system."""

from __future__ import annotations

import contextlib
import ctypes
import mmap
import sys

HUGE_PAGE_SIZE = 2 << 20
"""If Linux has such pages, they make the first use and random reads of a large table faster."""

_MADV_HUGEPAGE = 14
"""Some builds of Python lack this name."""


class Pages:
    """`size` bytes at `address`, as long as this object lives. Raises `OSError`."""

    def __init__(self, size: int) -> None:
        self.size = size
        alignment = HUGE_PAGE_SIZE if size >= HUGE_PAGE_SIZE else mmap.PAGESIZE
        # Pages before and behind the aligned part are never used, so they take no memory.
        if sys.platform == "win32":
            self._map = mmap.mmap(-1, size + alignment)
        else:
            self._map = mmap.mmap(-1, size + alignment, flags=mmap.MAP_PRIVATE)
        start = ctypes.addressof(ctypes.c_char.from_buffer(self._map))
        self.address = start + -start % alignment
        if sys.platform == "linux":
            with contextlib.suppress(OSError):
                self._map.madvise(_MADV_HUGEPAGE, self.address - start, size)

    def close(self) -> None:
        """Give the memory back now."""
        self.size = 0
        self._map.close()
