"""A child process together with all that it starts: how they start, freeze and end.

They are a process group, and on Windows a job (`job_objects.py`). Ctrl-C in the terminal does not
reach them, so that their parent can end them in order.

**No child outlives its parent**, even one killed with -9. On Windows the job sees to that.
Elsewhere a child of ours inherits the reading end of a `Lifeline`, a pipe whose descriptor is in
the variable NONSUCH_PARENT. Only the parent has the writing end, and it never writes, so the pipe
ends when the parent does. A thread of the child waits for that. On Windows the variable names the
event of the job, and the same thread waits for the parent's request to end.

While a process is stopped (SIGSTOP), that thread is stopped too. POSIX wakes a stopped process
whose process group is orphaned. In a container the group usually is not orphaned: process 1, which
inherits it there, is in the same session. So on Linux the process asks for a signal at the end of
its parent: SIGCONT and not SIGKILL, because then the thread can end the process in an orderly way.
SIGCONT is also harmless if it comes early: Linux sends it when the *thread* that started the
process ends. If the parent was gone before the call, the process is not frozen, and the thread
notices that by itself.
"""

from __future__ import annotations

import contextlib
import ctypes
import functools
import os
import signal
import stat
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, TypedDict

from nonsuch.support.system.forks import close_unshared, keep_from_forks

if TYPE_CHECKING:
    import asyncio

if sys.platform == "win32":
    from nonsuch.support.system import job_objects

PARENT_VARIABLE = "NONSUCH_PARENT"

_PR_SET_PDEATHSIG = 1
"""From linux/prctl.h."""

KILLED = 128 + 9 if sys.platform == "win32" else -9
"""The status of a process after `kill -9` or `Group.kill`. Windows has no signals, so there it is
the number that a shell shows after `kill -9`."""

_CRASHED = 0xC0000000
"""On Windows, an exit status from here on is the code of an exception."""


class _PopenOptions(TypedDict):
    """Arguments of `subprocess.Popen`."""

    stdin: int
    stdout: int
    stderr: int
    env: Mapping[str, str] | None
    cwd: Path | None
    pass_fds: Sequence[int]
    process_group: int | None
    start_new_session: bool


def start_child(
    command: Sequence[str],
    streams: tuple[int | None, int | None, int | None],
    env: Mapping[str, str] | None,
    cwd: Path | None = None,
    *,
    pipes: Sequence[int] = (),
    is_group: bool = False,
) -> subprocess.Popen[bytes]:
    """Start the first process of a `Group`, or a worker (`worker_start.py`). Raises `OSError`.

    `streams` are its standard input, output and error. It also inherits `pipes`.
    On Windows the caller must put it into a job.
    """
    startup, flags = None, 0
    if sys.platform == "win32":
        for pipe in pipes:
            os.set_handle_inheritable(pipe, True)
        startup, pipes = subprocess.STARTUPINFO(lpAttributeList={"handle_list": [*pipes]}), ()
        flags = job_objects.CREATION_FLAGS if is_group else subprocess.CREATE_NEW_PROCESS_GROUP
    stdin, stdout, stderr = streams
    return subprocess.Popen(
        command,
        stdin=stdin,
        stdout=stdout,
        stderr=stderr,
        env=env,
        cwd=cwd,
        pass_fds=pipes,
        start_new_session=is_group,
        startupinfo=startup,
        creationflags=flags,
    )


def describe_exit(status: int) -> str:
    """How a process has ended: "exit status 3", "SIGABRT" or "exception 0xC0000005"."""
    if status < 0:  # Most real-time signals have no name.
        return next((sig.name for sig in signal.Signals if sig == -status), f"signal {-status}")
    return f"exception 0x{status:X}" if status >= _CRASHED else f"exit status {status}"


def is_own_process(number: int) -> bool:
    """Whether this account has such a process on this machine. On Windows, any account counts."""
    if sys.platform == "win32":
        import psutil

        return bool(psutil.pid_exists(number))
    else:
        with contextlib.suppress(OSError, OverflowError):
            os.kill(number, 0)
            return True
        return False


@functools.cache
def kill_children_at_exit() -> bool:
    """Have the system kill all later children at the end of this process. False if it cannot.

    They inherit this job from their first moment. A `Group` gets its own job only a moment later.
    """
    if sys.platform == "win32":
        job_objects.JobObject().adopt(os.getpid())
    return sys.platform == "win32"


class Lifeline:
    """The pipe by which all children of this process notice its end."""

    def __init__(self) -> None:
        kill_children_at_exit()
        self.reading, self._writing = os.pipe()
        keep_from_forks(self._writing)

    def close(self) -> None:
        """Close both ends."""
        os.close(self.reading)
        close_unshared(self._writing)


class Group:
    """One child with all that it starts. Each method does nothing if they have ended.

    A child with a `lifeline` is a program of this package, and stays in the session of this
    process. Any other gets a session of its own, and so no terminal.
    """

    def __init__(self, lifeline: Lifeline | None = None) -> None:
        self.number = 0
        """The number of its first process."""
        self._lifeline = lifeline
        if sys.platform == "win32":
            self._job: job_objects.JobObject | None = None

    def start(
        self,
        command: Sequence[str],
        *,
        stdin: int | None = subprocess.DEVNULL,
        stdout: int | None = subprocess.DEVNULL,
        stderr: int | None = subprocess.DEVNULL,
        env: Mapping[str, str] | None = None,
        cwd: Path | None = None,
    ) -> subprocess.Popen[bytes]:
        """Start the first process. Raises `OSError`."""
        if sys.platform == "win32":
            with contextlib.ExitStack() as failed:
                job = self._job = job_objects.JobObject()
                failed.callback(self.close)
                env = self._lifeline_env(env, job.event)
                process = start_child(command, (stdin, stdout, stderr), env, cwd, is_group=True)
                failed.enter_context(process)
                failed.callback(process.kill)
                job.adopt(process.pid)
                failed.pop_all()
        else:
            assert self._lifeline is None, "`start_in_loop` starts such a child"
            process = start_child(command, (stdin, stdout, stderr), env, cwd, is_group=True)
        self.number = process.pid
        return process

    async def start_in_loop(
        self,
        protocol: asyncio.SubprocessProtocol,
        command: Sequence[str],
        *,
        stdin: int,
        env: Mapping[str, str],
        cwd: Path | None = None,
    ) -> None:
        """The same for an event loop. Standard output and standard error are one pipe."""
        import asyncio  # A search needs this file, and no event loop.

        from nonsuch.support.system.threaded_process import PipeTransport

        stdout, stderr = subprocess.PIPE, subprocess.STDOUT
        if sys.platform == "win32":
            process = self.start(
                command, stdin=stdin, stdout=stdout, stderr=stderr, env=env, cwd=cwd
            )
            PipeTransport(process, protocol)
        else:
            passed = () if self._lifeline is None else (self._lifeline.reading,)
            options: _PopenOptions = {
                "stdin": stdin,
                "stdout": stdout,
                "stderr": stderr,
                "env": self._lifeline_env(env, "".join(map(str, passed))),
                "cwd": cwd,
                "pass_fds": passed,
                "process_group": 0 if passed else None,
                "start_new_session": not passed,
            }
            loop = asyncio.get_running_loop()
            if isinstance(loop, asyncio.BaseEventLoop):
                transport, _ = await loop.subprocess_exec(lambda: protocol, *command, **options)
            else:  # The user's program has chosen uvloop, which cannot start a process group.
                transport = PipeTransport(subprocess.Popen(command, **options), protocol)  # noqa: ASYNC220
            self.number = transport.get_pid()

    def _lifeline_env(self, env: Mapping[str, str] | None, value: str) -> Mapping[str, str] | None:
        return env if self._lifeline is None else {**(env or os.environ), PARENT_VARIABLE: value}

    if sys.platform == "win32":

        def _apply_to_job(self, act: Callable[[job_objects.JobObject], None]) -> None:
            if self._job is not None:
                act(self._job)

        def numbers(self) -> list[int]:
            """The numbers of all its processes. Only Windows knows them."""
            return [] if self._job is None else self._job.numbers()

    else:

        def _signal_group(self, number: int) -> None:
            # Not with asyncio's own method: that could take the exit status away from it.
            if self.number:
                with contextlib.suppress(ProcessLookupError, PermissionError):  # the latter: macOS
                    os.killpg(self.number, number)

    def terminate(self) -> None:
        """Send SIGTERM. On Windows only a child with a lifeline gets it."""
        if sys.platform == "win32":
            self._apply_to_job(job_objects.JobObject.terminate)
        else:
            self._signal_group(signal.SIGTERM)
        self.thaw()  # A frozen process gets the SIGTERM only now.

    def kill(self) -> None:
        """Kill them, as `kill -9` does."""
        if sys.platform == "win32":
            self._apply_to_job(lambda job: job.kill(KILLED))
        else:
            self._signal_group(signal.SIGKILL)

    def freeze(self) -> None:
        """Pause them, whatever they are doing."""
        if sys.platform == "win32":
            self._apply_to_job(job_objects.JobObject.freeze)
        else:
            self._signal_group(signal.SIGSTOP)

    def thaw(self) -> None:
        """Let them continue."""
        if sys.platform == "win32":
            self._apply_to_job(job_objects.JobObject.thaw)
        else:
            self._signal_group(signal.SIGCONT)

    def close(self) -> None:
        """Forget them. Those that still run go on alone."""
        self.number = 0
        if sys.platform == "win32":
            self._apply_to_job(job_objects.JobObject.close)
            self._job = None


# In the child.


def parent_waiter() -> Callable[[], object] | None:
    """In a child with a `Lifeline`: a function that returns when the child must end; else None.

    It may also raise `OSError` then. The processes that this one starts do not get the lifeline.
    """
    value = os.environ.pop(PARENT_VARIABLE, "")
    if sys.platform == "win32":
        return (
            (lambda: job_objects.wait_for_event(value))
            if value.startswith(job_objects.EVENT_PREFIX)
            else None
        )
    else:
        try:
            pipe = int(value)
            if not stat.S_ISFIFO(os.fstat(pipe).st_mode):
                return None
        except (ValueError, OverflowError, OSError):
            return None
        wake_when_orphaned()
        os.set_inheritable(pipe, False)
        return lambda: os.read(pipe, 1)


def wake_when_orphaned() -> None:
    """Have the system wake this process at the end of its parent. Only Linux can do that."""
    if sys.platform == "linux":
        arguments = map(ctypes.c_ulong, (signal.SIGCONT, 0, 0, 0))
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, *arguments)
