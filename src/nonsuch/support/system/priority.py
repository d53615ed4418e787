"""A low priority for this process, and for the threads and processes that it starts later.

The whole process gets it. The event loop would gain little from a higher priority than the search:
it needs the interpreter lock, which a thread may hold while it waits for a processor.
"""

from __future__ import annotations

import contextlib
import logging
import os
import sys
import time
from collections.abc import Iterator
from ctypes.wintypes import BOOL, DWORD, HANDLE, INT
from pathlib import Path

from nonsuch.support.system.win32 import Function

NICENESS = 10
"""A tenth of a busy processor. With 19, eight busy programs delay heartbeats nearly for a lease."""

RETRY_SECONDS, ATTEMPTS_MAX = 0.1, 20
"""Linux lets all users together change ten autogroups a second."""

_AUTOGROUP = Path("/proc/self/autogroup")
_AUTOGROUPS_ENABLED = Path("/proc/sys/kernel/sched_autogroup_enabled")

_THIS_PROCESS, _THIS_THREAD = -1, -2
_BELOW_NORMAL_PRIORITY_CLASS, _THREAD_PRIORITY_HIGHEST = 0x4000, 2
_set_class = Function("SetPriorityClass", BOOL, HANDLE, DWORD)
_set_thread = Function("SetThreadPriority", BOOL, HANDLE, INT)

_log = logging.getLogger(__name__)


@contextlib.contextmanager
def low_priority() -> Iterator[None]:
    """Enter it in the event loop's thread. The process keeps the priority. Raises `OSError`."""
    if sys.platform == "win32":
        _set_class(_THIS_PROCESS, _BELOW_NORMAL_PRIORITY_CLASS)
        # A busy Windows runs a lower thread only every 4 s. In this class, "highest" is normal.
        _set_thread(_THIS_THREAD, _THREAD_PRIORITY_HIGHEST)
    elif os.getpriority(os.PRIO_PROCESS, 0) < NICENESS:
        os.setpriority(os.PRIO_PROCESS, 0, NICENESS)
    before = _lower_session() if sys.platform == "linux" else None
    try:
        yield
    finally:
        if before is not None:
            with contextlib.suppress(OSError):
                _set_session_niceness(before)


def _lower_session() -> int | None:
    """Returns its earlier niceness. With autogroups, ours counts only inside it: see sched(7)."""
    try:
        before = int(_AUTOGROUP.read_bytes().split()[-1])
        if not int(_AUTOGROUPS_ENABLED.read_bytes()) or before >= NICENESS:
            return None
    except (OSError, IndexError):  # This process is in no autogroup.
        return None
    with contextlib.suppress(OSError):
        status = Path("/proc/self/stat").read_bytes().rpartition(b")")[2]
        group, session, _terminal, foreground = map(int, status.split()[2:6])
        if session == os.getpid() or group == foreground > 0:  # Or a person may work in it.
            _set_session_niceness(NICENESS)
            return before
    _log.warning("the low priority may count only in this session: put `setsid` before the command")
    return None


def _set_session_niceness(niceness: int) -> None:
    for _ in range(ATTEMPTS_MAX):
        with contextlib.suppress(BlockingIOError):
            _AUTOGROUP.write_bytes(b"%d" % niceness)
            return
        time.sleep(RETRY_SECONDS)
    raise BlockingIOError
