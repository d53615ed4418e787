"""Schedulers and workers of Dask as people start them: each a process of its own.

To import Dask takes a second of processor time. So one process imports it, once, and forks: each
scheduler and worker is such a copy, where the system has `fork` and nothing else was asked for.
"""

from __future__ import annotations

import atexit
import contextlib
import functools
import json
import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import psutil
import pytest

from tests.helpers.ports import free_port

if TYPE_CHECKING:
    from concurrent.futures import Future

    from nonsuch.search.engines.engine import PieceEngine

PATIENCE_SECONDS = 100.0
"""How long anything may take before a test fails."""

HOST = "127.0.0.1"


def wait_until(true: Callable[[], bool], what: str) -> None:
    """For what nobody tells of."""
    until = time.monotonic() + PATIENCE_SECONDS
    while not true():
        assert time.monotonic() < until, f"never: {what}"
        time.sleep(0.02)


@contextlib.contextmanager
def patient() -> Iterator[None]:
    """Meanwhile a cluster of a busy machine has all the time that it needs."""
    from nonsuch.search.engines import dask, dask_clusters

    limits = ("CONNECT_SECONDS", "OPEN_SECONDS", "CLOSE_SECONDS", "SILENT_SECONDS")
    with pytest.MonkeyPatch.context() as patched:
        for name in limits:
            patched.setattr(dask_clusters, name, PATIENCE_SECONDS)
        patched.setattr(dask, "CLOSE_SECONDS", PATIENCE_SECONDS)
        yield


def other_python(folder: Path) -> dict[str, str]:
    """What starts a scheduler or a worker with another Python, which borrows our Dask."""
    # These optional packages of Dask are compiled for one Python.
    hiding = "import sys\nsys.modules.update(numpy=None, pandas=None, cryptography=None)\n"
    (folder / "sitecustomize.py").write_text(hiding)
    paths = os.pathsep.join([str(folder), sysconfig.get_path("purelib")])
    variables = {"PYTHONPATH": paths, "PYTHONDONTWRITEBYTECODE": "1"}
    for minor in sorted({13, 14, 15} - {sys.version_info.minor}):
        of_pyenv = Path.home().glob(f".pyenv/versions/3.{minor}.*/bin/python")
        for python in filter(None, [shutil.which(f"python3.{minor}"), *of_pyenv]):
            line, all_variables = [python, "-c", "import distributed"], os.environ | variables
            if not subprocess.run(line, env=all_variables, capture_output=True).returncode:
                return {"python": str(python), **variables}
    pytest.skip("no other Python from 3.13 on, on the PATH or of pyenv, can import this Dask")


FORKS = """
import json, os, signal, sys
from distributed.cli import dask_scheduler, dask_worker
import nonsuch.search.engines.engine

signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # The system forgets those that have ended.
for line in sys.stdin:
    log, name, *options = json.loads(line)
    if process := os.fork():
        print(process, flush=True)
        continue
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    for number, path in enumerate((os.devnull, log, log)):
        os.dup2(os.open(path, os.O_RDWR | os.O_APPEND), number)
    {"scheduler": dask_scheduler, "worker": dask_worker}[name].main(options)
"""


@functools.cache
def forking() -> subprocess.Popen[str]:
    """The process that the others are copies of; it ends with the tests."""
    process = subprocess.Popen(
        [sys.executable, "-c", FORKS], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    )
    atexit.register(process.communicate)
    return process


class Copy:
    """A process that is no child of ours, as far as `Daemon` needs `subprocess.Popen`."""

    def __init__(self, log: Path, command: list[str]) -> None:
        forks = forking()
        assert forks.stdin is not None
        assert forks.stdout is not None
        forks.stdin.write(json.dumps([str(log), *command]) + "\n")
        forks.stdin.flush()
        self.pid = int(forks.stdout.readline())

    def poll(self) -> int | None:
        return 0 if ended(self.pid) else None

    def send_signal(self, number: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.pid, number)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)

    def wait(self, _seconds: float) -> None:
        wait_until(lambda: ended(self.pid), f"the end of process {self.pid}")


class Daemon:
    """A process that writes to its log when it is ready.

    A file, because what it has started may outlive it, and hold a pipe open.
    """

    def __init__(
        self, log: Path, ready: str, command: list[str], variables: dict[str, str]
    ) -> None:
        self.log = log
        self.process: Copy | subprocess.Popen[bytes]
        with log.open("wb") as file:
            if sys.platform == "linux" and not variables:
                self.process = Copy(log, command)
            else:
                python = variables.pop("python", sys.executable)
                line = [python, "-m", f"distributed.cli.dask_{command[0]}", *command[1:]]
                self.process = subprocess.Popen(
                    line, stdout=file, stderr=file, env={**os.environ, **variables}
                )
        wait_until(
            lambda: ready in log.read_text() or self.process.poll() is not None, f"{ready} in {log}"
        )
        assert self.process.poll() is None, log.read_text()

    def signal(self, number: int) -> None:
        self.process.send_signal(number)

    def kill(self) -> None:
        """Kill -9, also where it is frozen."""
        self.process.kill()
        self.wait()

    def wait(self) -> None:
        self.process.wait(PATIENCE_SECONDS)


class DaskProcesses:
    """One scheduler, always at the same port, and its workers."""

    def __init__(self, folder: Path, *options: str, scheme: str = "tcp") -> None:
        self.folder = folder
        self.port = free_port()
        self.options = options
        self.scheme = scheme
        self._running: list[Daemon] = []

    @property
    def address(self) -> str:
        """What `--engine` is told."""
        scheme = {"tcp": "dask"}.get(self.scheme, self.scheme)
        return f"{scheme}://{HOST}:{self.port}"

    def scheduler(self, **variables: str) -> Daemon:
        """The scheduler, once it lets peers in."""
        return self._start(
            "Scheduler at:",
            ["scheduler", "--port", str(self.port), "--dashboard-address", f"{HOST}:0"],
            variables,
        )

    def worker(self, *more: str, **variables: str) -> Daemon:
        """A worker of one thread, once the scheduler knows it. Nobody starts it again."""
        where = f"{self.scheme}://{HOST}:{self.port}"
        options = ["--nthreads", "1", "--no-nanny", "--memory-limit", "0"]
        options += ["--local-directory", str(self.folder), *more]
        return self._start("Registered to:", ["worker", where, *options], variables)

    def _start(self, ready: str, command: list[str], variables: dict[str, str]) -> Daemon:
        log = self.folder / f"dask-{len(self._running)}.log"
        line = [*command, "--host", HOST, "--no-dashboard", *self.options]
        daemon = Daemon(log, ready, line, variables)
        self._running.append(daemon)
        return daemon

    def close(self) -> None:
        for daemon in self._running:
            daemon.kill()


@contextlib.contextmanager
def dask_processes(folder: Path, *options: str, scheme: str = "tcp") -> Iterator[DaskProcesses]:
    """A place for a scheduler and its workers; none of them outlives the test."""
    made = DaskProcesses(folder, *options, scheme=scheme)
    try:
        yield made
    finally:
        made.close()


GATE = """
import os, sys, time
with open(sys.argv[1], "a") as log:
    print(os.getppid(), file=log)
while not os.path.exists(sys.argv[2]):
    time.sleep(0.02)
"""


class Gate:
    """A call that says which process it runs in, and ends when it is let.

    It needs nothing of this package in the worker.
    """

    def __init__(self, folder: Path, engine: PieceEngine) -> None:
        self._log = folder / "gate.log"
        self._log.touch()
        self._open = folder / "gate.open"
        # The python.exe of a virtual environment would be one more process in between.
        command = [sys._base_executable, "-ISc", GATE, str(self._log), str(self._open)]
        self.future: Future[int] = engine.executor.submit(subprocess.call, command)

    def runs(self, times: int = 1) -> list[int]:
        """The processes that it has run in, once there are so many."""
        wait_until(lambda: len(self._processes()) >= times, f"run {times} of the call")
        return self._processes()

    def _processes(self) -> list[int]:
        return [int(line) for line in self._log.read_text().splitlines()]

    def let(self) -> None:
        """Let it end."""
        self._open.touch()

    def open(self) -> int:
        """Let it end; what came of it."""
        self.let()
        return self.future.result(PATIENCE_SECONDS)


def ended(process: int) -> bool:
    """Whether there is no such process any more."""
    try:
        return psutil.Process(process).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def kill(process: int) -> None:
    psutil.Process(process).kill()


def freeze(process: int) -> None:
    psutil.Process(process).suspend()


def thaw(process: int) -> None:
    psutil.Process(process).resume()
