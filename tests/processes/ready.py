"""Processes that run `nonsuch` without the third of a second in which Python imports its modules.

That time is most of what a node costs in a test. So one process imports the modules once. For each
command it makes a copy of itself (`fork`), which gets the command's folder, variables and files,
and then runs the package as `python -m nonsuch` does. The copy has its own process number, sockets
and signals, and tests stop and kill it like any other process.

This file is also the program of the process that waits.
"""

from __future__ import annotations

import atexit
import contextlib
import ctypes
import functools
import importlib.util
import json
import os
import pkgutil
import runpy
import select
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from multiprocessing.connection import wait
from pathlib import Path

PROGRAM_VARIABLE = "NONSUCH_TESTS_PROGRAM"
"""Names a file that runs the package in its own way."""

REQUEST_BYTES_MAX = 2**17
NUMBER = struct.Struct("<i")
"""The number of a process, and later its status."""

SYS_PIDFD_OPEN = 434


def pidfd_open(number: int) -> int:
    """A file that can be read once this process has ended. conda's Python lacks `os.pidfd_open`."""
    opened = ctypes.CDLL(None, use_errno=True).syscall(SYS_PIDFD_OPEN, number, 0)
    if opened < 0:
        raise OSError(ctypes.get_errno(), f"cannot watch the process {number}")
    return int(opened)


class Copy:
    """A command that runs in a copy, with the members of `subprocess.Popen` that tests use.

    It runs in this `folder`, by default in that of the test, and in the network `namespace` of this
    file, if there is one. If it `is_merged`, its standard error is its standard output.
    """

    def __init__(
        self,
        arguments: Sequence[str],
        variables: Mapping[str, str],
        folder: Path | None = None,
        namespace: str = "",
        *,
        is_merged: bool = False,
    ) -> None:
        pipes = [os.pipe() for _ in range(4)]
        (taken, given), (output, written), (errors, complained), (told, tell) = pipes
        files = [taken, written, written if is_merged else complained, tell]
        request = [arguments, str(folder or Path.cwd()), dict(variables), namespace]
        socket.send_fds(_waiting(), [json.dumps(request).encode()], files)
        for each in (taken, written, complained, tell):
            os.close(each)
        self.stdin = os.fdopen(given, "wb")
        self.stdout, self.stderr, self._told = (
            os.fdopen(each, "rb") for each in (output, errors, told)
        )
        (self.pid,) = NUMBER.unpack(self._told.read(NUMBER.size))
        self.returncode: int | None = None

    def wait(self, timeout: float | None = None) -> int:
        """The exit code, or minus the number of the signal that has ended it."""
        if self.returncode is None:
            if not wait([self._told], timeout):
                raise subprocess.TimeoutExpired("nonsuch", timeout or 0.0)
            (self.returncode,) = NUMBER.unpack(self._told.read(NUMBER.size))
            self._told.close()
        return self.returncode

    def poll(self) -> int | None:
        """The same, or None if it runs."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            return self.wait(0)
        return None

    def send_signal(self, number: int) -> None:
        """Send it a signal, unless it has ended."""
        if self.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, number)

    def kill(self) -> None:
        """Kill it."""
        self.send_signal(signal.SIGKILL)


@functools.cache
def _waiting() -> socket.socket:
    """Where the process that waits takes commands. It ends when this process does."""
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    with theirs:
        process = subprocess.Popen(
            [sys.executable, "-P", __file__, str(theirs.fileno())],
            pass_fds=[theirs.fileno()],
            stdin=subprocess.PIPE,  # Python treats pipes and files differently.
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )
    atexit.register(process.communicate)
    atexit.register(ours.close)  # The last function runs first.
    return ours


# In the process that waits, and its copies.


def _import_all() -> None:
    """Import what commands import, if it is installed."""
    import nonsuch.cli
    from nonsuch import registry

    names = [each.name for each in pkgutil.iter_modules(nonsuch.cli.__path__, "nonsuch.cli.")]
    for network in registry.built_in().values():
        places = (*_places(network.commands), network.processes, network.picture)
        modules = (each.partition(":")[0] for each in places if each)
        names += (importlib.util.resolve_name(each, network.package) for each in modules)
    names += ("nonsuch.cli.commands.up", "nonsuch.web.server", "llvmlite.binding", "uvloop")
    with nonsuch.cli.importing():  # It freezes what was imported, so copies share that memory.
        for name in names:
            with contextlib.suppress(ImportError):
                importlib.import_module(name)


def _places(commands) -> Iterator[str]:
    """The places of these commands, and of those below them."""
    for command in commands.values():
        yield command.place
        yield from _places(command.commands)


def _serve(requests: socket.socket) -> list[str]:
    """Make a copy for each command, and tell its end. Returns, in a copy, its arguments."""
    running: dict[int, tuple[int, int]] = {}
    while True:
        ready, _, _ = select.select([requests, *running], [], [])
        for ended in running.keys() & set(ready):
            number, status = running.pop(ended)
            _, code = os.waitpid(number, 0)
            with contextlib.suppress(BrokenPipeError):
                os.write(status, NUMBER.pack(os.waitstatus_to_exitcode(code)))
            os.close(status)
            os.close(ended)
        if requests in ready:
            request, files, _, _ = socket.recv_fds(requests, REQUEST_BYTES_MAX, 4)
            if not request:
                os._exit(0)
            arguments, folder, variables, namespace = json.loads(request)
            number = os.fork()
            if not number:
                _take(files[:3], folder, variables)
                if namespace:
                    enter(namespace)
                return list(arguments)
            os.write(files[3], NUMBER.pack(number))
            running[pidfd_open(number)] = number, files[3]
            for each in files[:3]:
                os.close(each)


def _take(files: list[int], folder: str, variables: dict[str, str]) -> None:
    """Take the standard files, the folder and the variables of a command, and nothing else."""
    for number, file in enumerate(files):
        os.dup2(file, number)
    os.closerange(3, os.sysconf("SC_OPEN_MAX"))
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(variables)


def enter(namespace: str) -> None:
    """Enter a network namespace, as `nsenter --net` does."""
    with Path(namespace).open() as file:
        os.setns(file)


if __name__ == "__main__":
    _import_all()
    with socket.socket(fileno=int(sys.argv[1])) as requests:
        sys.argv = ["nonsuch", *_serve(requests)]
        requests.detach()
    if program := os.environ.get(PROGRAM_VARIABLE):
        runpy.run_path(program, run_name="__main__")
    else:
        runpy.run_module("nonsuch", run_name="__main__", alter_sys=True)
