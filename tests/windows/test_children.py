"""On Windows too, children are heard, frozen and ended with all that they have started."""

import asyncio
import contextlib
import subprocess
import sys

import psutil
import pytest

from nonsuch.live.child_processes import LINE_BYTES_MAX, Child
from nonsuch.support.system.event_loop import run_in_loop
from tests.live.test_children import LONG_SECONDS, PYTHON, Family, wait_until
from tests.windows import consoles

pytestmark = pytest.mark.skipif(sys.platform != "win32", reason="needs Windows, or dev.py windows")

ECHO = "import os\nprint(os.getpid(), flush=True)\nwhile True: print(input(), flush=True)"

NODE = f"""
import asyncio, subprocess, sys
from nonsuch.live.run import run_until_signal
async def work():
    subprocess.Popen([sys.executable, "-S", "-c", {ECHO!r}])
    await asyncio.Event().wait()
print("signal", int(run_until_signal(work)))
"""
"""A child whose own child prints its number, and then each line of their input."""

PARENT = f"""
import asyncio, sys
from nonsuch.live.child_processes import Child, Children
from nonsuch.live.run import run_until_signal
async def work():
    numbers = asyncio.Queue()
    def hear(name, line):
        numbers.put_nowait(line) if line.isdecimal() else print(name, line)
    children = Children(hear, print, end_seconds={LONG_SECONDS})
    try:
        for name in ("frozen", "running"):
            await children.start(Child(name, ("-c", {NODE!r}), (sys.executable,), reads=True))
        started = [await numbers.get(), await numbers.get()]
        children.freeze("frozen")
        print(*started, *children.running.values(), flush=True)
        await asyncio.Event().wait()
    finally:
        await children.close()
print("parent signal", int(run_until_signal(work)))
"""


def played(play):
    async def run():
        one = Family(LONG_SECONDS)
        async with asyncio.timeout(LONG_SECONDS), contextlib.AsyncExitStack() as stack:
            stack.push_async_callback(one.children.close)
            await play(one)
        return one

    return run_in_loop(run())


async def started(one, name):
    """The two processes of a new child."""
    await one.children.start(Child(name, ("-c", NODE), PYTHON, reads=True))
    await one.until(lambda: one.said(name))
    return [psutil.Process(one.children.running[name]), psutil.Process(int(one.said(name)[0]))]


def gone(processes):
    wait_until(lambda: not any(each.is_running() for each in processes))


def test_a_child_is_frozen_thawed_and_stopped_with_its_own_child():
    async def play(one):
        processes = await started(one, "a")
        one.children.freeze("a")
        one.children.freeze("a")
        await asyncio.sleep(0.2)
        one.children.write("a", "echo")
        await asyncio.sleep(0.5)
        assert "echo" not in one.said("a")
        one.children.thaw("a")
        await one.heard("a", "echo")
        one.children.freeze("a")
        await one.children.stop("a")
        assert one.said("a")[1:] == ["echo", "signal 15"]
        gone(processes)

    assert played(play).deaths == []


def test_a_killed_child_writes_nothing_and_leaves_nothing():
    async def play(one):
        processes = await started(one, "a")
        await one.children.kill("a")
        assert len(one.said("a")) == 1
        gone(processes)

    assert played(play).deaths == []


def test_an_end_is_reported_after_all_output():
    code = f"import sys; print('x' * {3 * LINE_BYTES_MAX}); sys.exit('é')"

    async def play(one):
        await one.children.start(Child("a", ("-S", "-c", code), PYTHON))
        await one.until(lambda: one.deaths)

    one = played(play)
    assert ("".join(one.said("a")), one.deaths) == ("x" * 3 * LINE_BYTES_MAX + "é", [("a", 1)])


@contextlib.contextmanager
def parent():
    command = [sys.executable, "-c", PARENT]
    streams = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with consoles.start(command, text=True, **streams) as process:
        try:
            below = [psutil.Process(int(each)) for each in process.stdout.readline().split()]
            assert len(below) == 4
            yield process
            gone(below)
        finally:
            process.kill()


def test_no_child_outlives_a_parent_that_is_killed():
    with parent() as process:
        process.kill()


def test_no_child_outlives_a_parent_that_is_killed_while_it_starts_the_child():
    code = """
import os, sys
from nonsuch.support.system import job_objects, processes
group = processes.Group(processes.Lifeline())
job_objects.JobObject.adopt = lambda _, number: (print(number, flush=True), input(), os._exit(7))
group.start([sys.executable])
"""
    piped = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen([sys.executable, "-c", code], **piped) as process:
        child = psutil.Process(int(process.stdout.readline()))
        process.communicate(b"\n")
    assert process.returncode == 7
    gone([child])


def test_ctrl_c_reaches_only_the_parent_which_ends_its_children_in_order():
    with parent() as process:
        consoles.press(process)
        lines = process.stdout.read().splitlines()
    assert sorted(lines) == ["frozen signal 15", "parent signal 2", "running signal 15"]
