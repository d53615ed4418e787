"""Clocks that are fine enough on every system.

On Windows a thread's processor time moves in steps of 15.6 ms, and before Python 3.13 so does
`time.monotonic`. A short search would take no time at all.
"""

from __future__ import annotations

import sys
import time

if sys.platform == "win32":
    monotonic = time.perf_counter
    thread_ns = time.perf_counter_ns
elif sys.platform == "emscripten":  # A browser, which tells no processor time.
    monotonic = time.monotonic
    thread_ns = time.perf_counter_ns
else:
    monotonic = time.monotonic
    """Seconds since some moment; the time of cores and of the loops of `loops.py`."""

    thread_ns = time.thread_time_ns
    """For timing short work. On Linux and macOS, it leaves out the time of other threads."""
