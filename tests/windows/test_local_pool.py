"""On Windows too, a script starts a pool, controls its miners, and leaves no process behind."""

import sys

import pytest

import nonsuch
from tests import controls
from tests.processes.local_pools import script, wait_until_gone
from tests.windows import consoles

pytestmark = pytest.mark.skipif(sys.platform != "win32", reason="needs Windows, or dev.py windows")


def test_a_script_changes_its_miners_and_survives_ctrl_c_and_the_end_of_its_pool(tmp_path):
    text = """
    import psutil
    with nonsuch.LocalPool(miners=1) as pool:
        try:
            say(pool.address)
            pool.submit("never", upto=2**60).result()
        except KeyboardInterrupt:
            say(pool.miners[0].state)
        pool.miners[0].kill()
        job = pool.submit("hello", upto=99_999)
        psutil.Process(pool.pid).kill()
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
