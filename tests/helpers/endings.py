"""Waits for the end of processes that this one has not started."""

from __future__ import annotations

import contextlib
import os
import select
import sys

import psutil

from tests.processes.ready import pidfd_open

PATIENCE_SECONDS = 100


def await_end(number: int) -> None:
    """Until this process is no more."""
    with contextlib.suppress(ProcessLookupError, psutil.NoSuchProcess):
        if sys.platform != "linux":
            psutil.Process(number).wait(PATIENCE_SECONDS)
            return
        watch = pidfd_open(number)
        try:
            ended, _, _ = select.select([watch], [], [], PATIENCE_SECONDS)
            assert ended, f"process {number} lives"
        finally:
            os.close(watch)
