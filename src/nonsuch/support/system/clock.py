"""A clock for short work, and a stopwatch that leaves out pauses.

On Windows a thread's processor time moves in steps of 15.6 ms, and a browser reports none. A short
search would take no time at all.
"""

from __future__ import annotations

import sys
import time
from collections.abc import Callable

if sys.platform == "win32" or sys.platform == "emscripten":
    thread_ns = time.perf_counter_ns
else:
    thread_ns = time.thread_time_ns
    """For timing short work. On Linux and macOS, it leaves out the time of other threads."""

LOOK_SECONDS = 0.25
"""The usual time between two readings of a `Stopwatch`."""

GAP_READINGS_MAX = 2
"""A longer gap between two readings is a pause. A reading may be a little late without one."""


class Stopwatch:
    """Measures the time in which this process runs. Read it every `look_seconds`, or more often.

    Use it for each time limit of another process. `monotonic` goes on during Ctrl-Z, in a paused
    virtual machine, and on Windows while a laptop sleeps. Afterwards the limit would be over,
    although the other process was paused too, or its answer waits to be read. No system reports all
    these pauses, so a long gap between two readings counts as a short one.
    """

    def __init__(
        self, look_seconds: float = LOOK_SECONDS, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self._gap_seconds_max = GAP_READINGS_MAX * look_seconds
        self._clock = clock
        self._read_at = clock()
        self._seconds = 0.0

    def read(self) -> float:
        """The seconds since its start."""
        before, self._read_at = self._read_at, self._clock()
        self._seconds += min(self._read_at - before, self._gap_seconds_max)
        return self._seconds
