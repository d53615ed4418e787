"""The thread that waits for the disk."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import threading

import pytest

from nonsuch.live.disk_thread import DiskThread
from tests.live.nodes import LONG_SECONDS, nothing_left


async def test_the_thread_goes_on_after_a_call_that_fails_and_one_that_is_cancelled() -> None:
    gate, made = threading.Event(), list[str]()
    async with nothing_left():
        disk = DiskThread(asyncio.get_running_loop())
        disk.submit(lambda: gate.wait(LONG_SECONDS), lambda error: made.append(f"done {error}"))
        cancelled = asyncio.create_task(disk.run(lambda: None))
        await asyncio.sleep(0)
        cancelled.cancel()
        gate.set()
        with pytest.raises(ZeroDivisionError):
            await disk.run(lambda: 1 / 0)
        assert made == ["done None"]
        assert await disk.run(threading.get_ident) != threading.get_ident()
        disk.close()


def test_a_program_that_leaves_its_loop_without_close_still_ends() -> None:
    program = """
import asyncio
from nonsuch.live.disk_thread import DiskThread
async def main():
    await DiskThread(asyncio.get_running_loop()).run(int)
asyncio.run(main())
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=LONG_SECONDS)
