"""On Windows too, a script starts a pool, controls its miners, and leaves no process behind."""

import sys

import pytest

import nonsuch
from tests.helpers import controls
from tests.processes.local_pools import script, wait_until_gone
from tests.windows import consoles

pytestmark = pytest.mark.skipif(sys.platform != "win32", reason="needs Windows, or dev.py windows")

KILL_BEFORE_SELECT = """
import os, selectors, sys

def select_or_die(selector, timeout=None, select=selectors.SelectSelector.select):
    if os.path.exists("kill the pool"):
        os.rmdir("kill the pool")
        os.kill(os.getpid(), 9)
    return select(selector, timeout)

if "--journal" in sys.orig_argv:
    selectors.SelectSelector.select = select_or_die
"""
"""A `sitecustomize` with which the pool kills itself when a folder appears.

If a kill comes just as `select` returns, Wine 8 keeps the listener open, and no new pool gets the
port. On a busy machine, that happens in about one of 15 kills from outside.
"""


def test_a_script_changes_its_miners_and_survives_ctrl_c_and_the_end_of_its_pool(
    tmp_path, monkeypatch
):
    (tmp_path / "sitecustomize.py").write_text(KILL_BEFORE_SELECT, encoding="utf-8")
    monkeypatch.setenv("PYTHONPATH", controls.python_path(tmp_path))
    text = """
    with nonsuch.LocalPool(miners=1) as pool:
        try:
            say(pool.address)
            pool.submit("never", upto=2**60).result()
        except KeyboardInterrupt:
            say(pool.miners[0].state)
        pool.miners[0].kill()
        job = pool.submit("hello", upto=99_999, detach=True)
        os.mkdir("kill the pool")
        pool.add_miner().freeze()
        pool.miners[0].restart()
        say(job.result().nonce)
        say_processes(pool)
        input()
    """
    with script(text, tmp_path) as running:
        assert running.line().startswith("127.0.0.1:")
        consoles.press(running.process)
        assert running.line() == "running"
        assert running.line() == str(nonsuch.solve("hello", 99_999).nonce)
        numbers = running.read_processes()
        assert len(running.folders()) == 1
        running.go_on()
        code, errors = running.end()
        assert (code, "Traceback" in errors) == (0, False), errors
        assert "pool exited unexpectedly: exit status 9" in errors
        wait_until_gone(numbers)
        assert running.folders() == []


def test_a_frozen_miner_and_its_pool_end_with_a_killed_script(tmp_path):
    text = """
    pool = nonsuch.LocalPool(miners=1)
    pool.miners[0].freeze()
    say_processes(pool)
    input()
    """
    with script(text, tmp_path) as running:
        numbers = running.read_processes()
        controls.kill(running.process.pid)
        wait_until_gone(numbers)
