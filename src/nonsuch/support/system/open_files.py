"""How many files this process may still open. Sockets and pipes count as files.

A process begins with a low *soft* limit: 256 on macOS, and 1,024 on Linux. It may raise that up to
the *hard* limit. Windows has no such limits.
"""

from __future__ import annotations

import contextlib
import math
import os
import sys

OPEN_FILES_MODEST = 10_240
"""macOS may refuse more than this, whatever limit it reports."""

SPARE_FILES = 48
"""Files that stay free for short uses: imports, reports, the start and the end of processes."""


def open_files_max(wanted: int) -> int | None:
    """Let this process open `wanted` files, or as many as the system allows.

    Returns the new limit, or None if the system has none or does not report it. Many systems begin
    with 1,024, for programs that are older than `poll`, and allow more when asked.
    """
    if sys.platform == "win32":
        return None
    else:
        import resource

        now, most = resource.getrlimit(resource.RLIMIT_NOFILE)
        for count in (wanted, OPEN_FILES_MODEST):
            limit = count if most == resource.RLIM_INFINITY else min(count, most)
            if now == resource.RLIM_INFINITY or now >= limit:
                break
            with contextlib.suppress(OSError, ValueError):
                resource.setrlimit(resource.RLIMIT_NOFILE, (limit, most))
                break
        return files_limit()


def files_limit() -> int | None:
    """The limit of this process now; None if it has none."""
    if sys.platform == "win32":
        return None
    else:
        import resource

        now, _most = resource.getrlimit(resource.RLIMIT_NOFILE)
        return None if now == resource.RLIM_INFINITY else now


def files_left() -> float:
    """How many files this process can open at most, besides the spare ones.

    A new file gets the lowest free number. So the highest numbers stay free as long as each caller
    opens a lasting file only if the result is positive.
    """
    if (limit := files_limit()) is None:
        return math.inf
    try:
        os.close(lowest_free := os.open(os.devnull, os.O_RDONLY))
    except OSError:
        return -SPARE_FILES
    return limit - SPARE_FILES - lowest_free


def count_with_files(count: int, files_each: int) -> int:
    """How many of `count` parts can open `files_each` files each. It raises the limit if needed.

    One part always may try.
    """
    if (missing := count * files_each - files_left()) > 0:
        open_files_max((files_limit() or 0) + int(missing))
    return min(count, max(1, int(min(count * files_each, files_left())) // files_each))


def files_advice() -> str:
    """The end of a message about too few files."""
    limit = files_limit()
    return f"the system allows this process {limit} open files: raise that limit (ulimit -n)"
