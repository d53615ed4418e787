"""`nonsuch miner --nice` and `--idle-exit`, as real processes."""

import os
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from nonsuch.support.system.priority import NICENESS
from tests.cli.conftest import run_here
from tests.processes.conftest import exact

SESSION = """
import ctypes, fcntl, os, sys, termios
from pathlib import Path
from nonsuch.support.system.priority import low_priority

if sys.argv[1] in ("foreground", "background"):
    fcntl.ioctl(os.openpty()[1], termios.TIOCSCTTY, 0)
if sys.argv[1] != "leader" and os.fork():
    sys.exit(bool(os.wait()[1]))
if sys.argv[1] == "background":
    os.setpgrp()
# Without capabilities, root too must wait between two changes: see capset(2).
ctypes.CDLL(None).capset((ctypes.c_uint32 * 2)(0x20080522), (ctypes.c_uint32 * 6)())
with low_priority():
    print(Path("/proc/self/autogroup").read_text().split()[-1])
print(Path("/proc/self/autogroup").read_text().split()[-1])
"""


@pytest.mark.linux
@pytest.mark.parametrize("engine", ["threads", "processes"])
def test_all_threads_and_workers_of_a_nice_miner_have_a_low_priority(network, engine):
    network.pool()
    command = ("miner", network.address, "--nice", "--engine", engine, "--threads", "1")
    miner = psutil.Process(network.start(*command, before=["setsid"]).process.pid)
    assert network.answer("hello", 99_999).nonce == exact("hello", 99_999).nonce
    miner.suspend()  # So none of its threads ends.
    numbers = [task.id for task in miner.threads()] + [child.pid for child in miner.children()]
    assert len(numbers) > 1
    assert min(os.getpriority(os.PRIO_PROCESS, number) for number in numbers) >= NICENESS


@pytest.mark.linux
@pytest.mark.parametrize(
    ("role", "niceness"),
    [("leader", NICENESS), ("foreground", NICENESS), ("background", 0), ("member", 0)],
)
def test_a_session_is_lowered_for_a_while_unless_a_person_may_work_in_it(role, niceness):
    enabled = Path("/proc/sys/kernel/sched_autogroup_enabled")
    if not (enabled.exists() and int(enabled.read_bytes())):
        pytest.skip("this system has no autogroups")
    command = [sys.executable, "-c", SESSION, role]
    done = subprocess.run(command, capture_output=True, text=True, start_new_session=True)
    assert done.stdout == f"{niceness}\n0\n", done.stderr
    assert ("setsid" in done.stderr) == (not niceness)


@pytest.mark.parametrize(
    "option", ["--engine gpu", "--device 1", "--engine dask://{}", "--engine own:make"]
)
def test_nice_refuses_workers_whose_priority_it_cannot_lower(network, option):
    done = run_here("miner", network.address, "--nice", *option.format(network.address).split())
    assert (done.code, "--nice is only for" in done.errors) == (2, True)


def test_an_idle_miner_leaves_its_pool_and_says_why(network):
    pool, miner = network.pool(), network.miner("m", "--idle-exit", "2")
    assert miner.wait() == 0
    assert miner.first("idle exit")["why"] == "no work"
    assert miner.errors.endswith(f"the pool at {network.address} for 2 s (--idle-exit)\n")
    pool.wait_for("miner left")


def test_a_pool_that_was_never_reached_is_an_error(network):
    miner = network.miner("m", "--idle-exit", "1", "--liteminer")
    assert miner.wait() == 2
    assert "no answer from the pool" in miner.errors


def test_a_miner_in_a_contest_refuses_idle_exit(network):
    contest = network.start("contest", "--port", str(network.port), "--json", "--headless")
    contest.wait_for("listening")
    miner = network.miner("Anna", "--idle-exit", "60")
    assert miner.wait() == 2
    assert "leave out --idle-exit" in miner.errors
