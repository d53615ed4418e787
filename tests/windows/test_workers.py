"""Ctrl-C ends a command without a traceback, and no worker outlives a killed command.

These run on every system.
"""

from __future__ import annotations

import contextlib
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import Future

import psutil
import pytest

from nonsuch.support.subprocesses.executor import WorkerPool
from nonsuch.support.system.interruptible_waits import result_of
from tests.helpers import controls
from tests.windows import consoles

PATIENCE_SECONDS = 100

SAID = (
    *(b"nonsuch: kept", b"nonsuch: stopped before", b"nonsuch: to continue"),
    *(b"nonsuch: this search was too short", b"nonsuch: another run has saved"),
)

COMMANDS = {
    "solve": "solve x --zeros 16 --engine processes --threads 2",
    "simulate": "simulate --seeds 1_000_000 --processes 2",
    "study": "study selfish --precision 0.000001 --processes 2",
}


def until(condition):
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (found := condition()):
        assert time.monotonic() < deadline
        time.sleep(0.02)
    return found


def lives(process: psutil.Process) -> bool:
    with contextlib.suppress(psutil.Error):
        return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
    return False


@contextlib.contextmanager
def started(*words: str):
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with consoles.start([sys.executable, *words], **pipes) as process:
        try:
            yield process
        finally:
            process.kill()


def workers_of(process: subprocess.Popen) -> list[psutil.Process]:
    """The processes that the command has started, once two of them run Python and still import.

    On Windows, the console and the command's own Python are children of a launcher. They must not
    count: on a slow machine, both can use a tenth of a second before the command handles Ctrl-C.
    """

    def found():
        assert process.poll() is None, process.communicate()
        with contextlib.suppress(psutil.Error):
            workers = controls.descendants(process.pid)
            return sum(worker.cpu_times().user >= 0.1 for worker in workers) >= 2 and workers

    return until(found)


@pytest.mark.parametrize("name", COMMANDS)
def test_ctrl_c_while_workers_start_ends_the_command_quietly(name: str) -> None:
    with started("-m", "nonsuch", *COMMANDS[name].split()) as process:
        workers = workers_of(process)
        consoles.press(process)
        _, told = process.communicate(timeout=PATIENCE_SECONDS)
    assert process.returncode == 128 + signal.SIGINT, told
    assert all(line.startswith(SAID) for line in told.splitlines()), told
    until(lambda: not any(map(lives, workers)))


IN_GENERATED_CODE = """
import signal, sys, nonsuch.cli

class Importer:
    def find_spec(self, *_):
        exec("signal.raise_signal(int(sys.argv[1]))")

sys.meta_path.insert(0, Importer())
nonsuch.cli.main([])
"""


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM], ids=["INT", "TERM"])
def test_a_signal_while_an_import_makes_a_dataclass_gives_the_usual_exit_code(
    number: int, tmp_path, monkeypatch
) -> None:
    (tmp_path / "importing.py").write_text(IN_GENERATED_CODE, encoding="utf-8")
    monkeypatch.setenv("PYTHONPATH", controls.python_path(tmp_path))
    with started("-m", "importing", str(int(number))) as process:
        assert process.communicate(timeout=PATIENCE_SECONDS) == (b"", b"")
    assert process.returncode == 128 + number


@pytest.mark.parametrize("name", COMMANDS)
def test_no_worker_outlives_a_killed_command(name: str) -> None:
    with started("-m", "nonsuch", *COMMANDS[name].split()) as process:
        workers = workers_of(process)
    until(lambda: not any(map(lives, workers)))


WAITS = """
import asyncio, nonsuch
from nonsuch.search.engines.background_loop import BackgroundLoop

def say(*_):
    print(flush=True)

async def endless():
    say()
    await asyncio.Event().wait()

for wait in (
    lambda: nonsuch.solve("x", 10**18, progress=lambda _, once=iter([say]): next(once, int)()),
    lambda: BackgroundLoop("beside").run(endless(), 1000),
):
    try:
        wait()
    except KeyboardInterrupt:
        print("interrupted", flush=True)
"""


def test_ctrl_c_ends_a_search_and_the_wait_for_a_cluster_in_a_program() -> None:
    with started("-c", WAITS) as process:
        for _ in range(2):
            process.stdout.readline()
            consoles.press(process)
            assert process.stdout.readline().strip() == b"interrupted"
        assert process.communicate(timeout=PATIENCE_SECONDS) == (b"", b"")


def test_a_result_is_waited_for_as_long_as_was_asked() -> None:
    future = Future()
    with pytest.raises(TimeoutError):
        result_of(future, 0.01)
    threading.Timer(0.1, future.set_exception, [TimeoutError("of the work")]).start()
    with pytest.raises(TimeoutError, match="of the work"):
        result_of(future)


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(600)
def test_65_workers_work_at_the_same_time(tmp_path) -> None:
    """Windows waits for 64 things at once, and `ProcessPoolExecutor` allows 61 processes there."""
    meet = (
        "import os, time\n"
        "os.mkdir(os.path.join(folder, str(os.getpid())))\n"
        "while len(os.listdir(folder)) < 65: time.sleep(0.5)"
    )
    with contextlib.closing(WorkerPool(65)) as pool:
        for future in [pool.submit(exec, meet, {"folder": str(tmp_path)}) for _ in range(65)]:
            future.result()
