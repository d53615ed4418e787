"""Python processes that work for this one: how they start, and how they get their pipes.

Ctrl-C is for the parent alone. On POSIX the parent blocks it while a worker starts. On Windows each
worker starts in its own process group, and joins a job object that ends with the parent.
"""

from __future__ import annotations

import contextlib
import functools
import os
import signal
import subprocess
import sys
import types
from collections.abc import Iterator, Mapping, Sequence
from ctypes.wintypes import BOOL, HANDLE
from typing import TYPE_CHECKING

from nonsuch.support.system.forks import no_fork
from nonsuch.support.system.processes import start_child
from nonsuch.support.system.signals import ENDING, blocked
from nonsuch.support.system.win32 import Function

if TYPE_CHECKING:
    from nonsuch.support.system.interruptible_waits import Pipe

SOCKET_FOLDER_BYTES_MAX = 71
"""The path of a Unix socket has at most 103 bytes on macOS, and 107 on Linux. `multiprocessing`
adds 32 to that of the temporary folder."""

_disconnect = Function("DisconnectNamedPipe", BOOL, HANDLE)

if sys.platform == "win32":
    import _winapi

    from nonsuch.support.system import job_objects

    # If two threads make one at the same time, both jobs last as long as this process.
    _job = functools.cache(job_objects.JobObject)

    def _add_to_job(pid: int) -> None:
        """A worker is not suspended until then: it would stay so if its parent were killed now."""
        with contextlib.suppress(OSError):  # It has ended already.
            _job().adopt(pid)

    def _create_worker(*arguments: object) -> object:
        """`_winapi.CreateProcess`, whose sixth argument has the flags."""
        create, flags = vars(_winapi)["CreateProcess"], subprocess.CREATE_NEW_PROCESS_GROUP
        created = _, _, pid, _ = create(*arguments[:5], flags, *arguments[6:])
        _add_to_job(pid)
        return created


def start_python(
    command: Sequence[str], env: Mapping[str, str], count: int, output: int | None
) -> tuple[subprocess.Popen[bytes], list[Pipe]]:
    """Start a worker with `count` pipes, and another for its standard input. Raises `OSError`.

    `command` begins with `sys.executable`. It gets the numbers for `inherited_pipe` as arguments.
    """
    from multiprocessing import connection  # A short search does not need it.

    pipes: dict[int, Pipe] = {}
    with no_fork, contextlib.ExitStack() as their_ends:
        while len(pipes) < count:
            ours, theirs = connection.Pipe()
            # If this program has closed its standard streams, a pipe gets one of their numbers.
            if their_ends.enter_context(theirs).fileno() > 2:
                pipes[theirs.fileno()] = ours
        return _start_worker([*command, *map(str, pipes)], env, [*pipes], output), [*pipes.values()]


def _start_worker(
    command: Sequence[str], env: Mapping[str, str], numbers: Sequence[int], output: int | None
) -> subprocess.Popen[bytes]:
    streams = subprocess.PIPE, output, None if output is None else subprocess.STDOUT
    if sys.platform == "win32":
        # A virtual environment's python.exe would only start this one, and stay in between.
        python = getattr(sys, "_base_executable", sys.executable)
        if python != sys.executable:
            env = {**env, "__PYVENV_LAUNCHER__": sys.executable}
        process = start_child([python, *command[1:]], streams, env, pipes=numbers)
        _add_to_job(process.pid)
        return process
    else:
        with blocked(ENDING):  # Or one could end the process before it ignores them.
            return start_child(command, streams, env, pipes=numbers)


@contextlib.contextmanager
def spawned_as_workers() -> Iterator[None]:
    """On Windows: what `multiprocessing` starts in this block is a worker. One thread at a time.

    That package has no option for a process group, so it gets another function to start processes.
    """
    if sys.platform == "win32":
        from multiprocessing import popen_spawn_win32

        names = vars(popen_spawn_win32)
        before = names["_winapi"]
        ours = vars(_winapi) | {"CreateProcess": _create_worker}
        names["_winapi"] = types.SimpleNamespace(**ours)
        try:
            yield
        finally:
            names["_winapi"] = before
    else:
        yield


def start_tracker() -> None:
    """Start the process that cleans up after `multiprocessing`. Windows needs none."""
    if sys.platform != "win32":
        from multiprocessing import resource_tracker

        resource_tracker.ensure_running()


def can_serve_forks() -> bool:
    """Whether the fork server of `multiprocessing` works here. Windows has none."""
    import tempfile  # Slow to import, and most searches do not need it.

    is_short = len(os.fsencode(tempfile.gettempdir())) <= SOCKET_FOLDER_BYTES_MAX
    return is_short and sys.platform != "win32"


def start_fork_server() -> None:
    """Start the process whose copies `multiprocessing` makes, if that works here."""
    if sys.platform != "win32" and can_serve_forks():
        from multiprocessing import forkserver

        forkserver.ensure_running()


def shut_pipe(pipe: Pipe) -> None:
    """End the first end of a pipe, also for a thread that waits to send or to receive."""
    with contextlib.suppress(OSError):
        if sys.platform == "win32":
            _disconnect(pipe.fileno())
        else:
            import socket

            with socket.fromfd(pipe.fileno(), socket.AF_UNIX, socket.SOCK_STREAM) as ours:
                ours.shutdown(socket.SHUT_RDWR)


# In the worker.


def ignore_ctrl_c() -> None:
    """Ignore Ctrl-C, and Ctrl-Break, which Windows sends to all process groups."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    if sys.platform == "win32":
        signal.signal(signal.SIGBREAK, signal.SIG_IGN)


def inherited_pipe(number: int) -> Pipe:
    """The pipe whose `fileno` in the parent was this number."""
    from multiprocessing import connection

    if sys.platform == "win32":
        return connection.PipeConnection(number)
    else:
        os.set_inheritable(number, False)  # Or a child of the worker could hide its end.
        return connection.Connection(number)
