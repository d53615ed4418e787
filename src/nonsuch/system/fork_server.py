"""A process that does the imports of several children once, and starts each child as its fork.

Imports are nearly all of a child's start. The parent cannot fork itself: it has threads, and the
user's data. The server of `multiprocessing` would import the user's script. Only Linux uses this
one: Windows has no forks, and on macOS the system's libraries can crash in them.

A request is one packet on the server's standard input: a child's arguments, and three descriptors.
They are the child's input, its output, and a socket on which the server reports two numbers: the
child's id, and later its exit status. The server ends when its input does.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import selectors
import signal
import socket
import struct
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import IO

from nonsuch.system.fork_descriptors import close_unshared, keep_from_forks
from nonsuch.system.processes import KILLED, PARENT_VARIABLE, Lifeline
from nonsuch.system.timers import timeout

IS_USED = sys.platform == "linux"

SERVE = "--serve-forks"
"""The only argument of a server."""

REQUEST_BYTES_MAX = 2**16
"""Longer arguments get a usual start."""

FORK_SECONDS = 60.0
"""How long a server may take for a fork, including its imports."""

_NUMBER = struct.Struct("i")


class Fork:
    """A child of the server, with what `PipeTransport` needs of a `subprocess.Popen`."""

    def __init__(self, pid: int, stdin: IO[bytes], stdout: IO[bytes], report: socket.socket):
        self.pid = pid
        self.stdin: IO[bytes] | None = stdin
        self.stdout: IO[bytes] | None = stdout
        self.returncode: int | None = None
        self._report = report

    def wait(self) -> None:
        """Wait for its end. If the server was killed, the socket closes then, without a status."""
        with self._report as report:
            report.settimeout(None)
            status = report.recv(_NUMBER.size)
        self.returncode = _NUMBER.unpack(status)[0] if status else KILLED

    def kill(self) -> None:
        """Kill it. Raises `OSError` if it has ended."""
        if sys.platform != "win32" and self.returncode is None:
            os.kill(self.pid, signal.SIGKILL)


class ForkServer:
    """The server that `program` is with the argument `SERVE`. Raises `OSError`.

    Its forks have this environment and this `lifeline`, and each has a process group of its own.
    """

    def __init__(self, program: Sequence[str], env: Mapping[str, str], lifeline: Lifeline) -> None:
        ours, theirs = _socket_pair()
        with theirs, contextlib.ExitStack() as failed:
            failed.enter_context(ours)
            self._process = subprocess.Popen(
                [*program, SERVE],
                stdin=theirs.fileno(),
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                env={**env, PARENT_VARIABLE: str(lifeline.reading)},
                pass_fds=[lifeline.reading],
                process_group=0,
            )
            self._requests = ours.detach()
        keep_from_forks(self._requests)

    async def fork(self, arguments: Sequence[str]) -> Fork | None:
        """A new child. None if the server fails: a usual start can work, or it shows the reason."""
        with contextlib.suppress(OSError, struct.error), contextlib.ExitStack() as failed:
            with contextlib.ExitStack() as sent:
                their_input, our_input = _open_pipe(sent, failed)
                our_output, their_output = _open_pipe(failed, sent)
                report, their_report = _socket_pair()
                failed.enter_context(report)
                theirs = their_input, their_output, sent.enter_context(their_report)
                self._send_request(json.dumps(arguments).encode(), [end.fileno() for end in theirs])
            (pid,) = _NUMBER.unpack(await self._receive_pid(report))
            failed.pop_all()
            return Fork(pid, our_input, our_output, report)
        return None

    def _send_request(self, request: bytes, descriptors: list[int]) -> None:
        if len(request) <= REQUEST_BYTES_MAX and sys.platform != "win32":
            with socket.socket(fileno=os.dup(self._requests)) as requests:
                socket.send_fds(requests, [request], descriptors)

    async def _receive_pid(self, report: socket.socket) -> bytes:
        report.setblocking(False)
        try:
            async with timeout(FORK_SECONDS):
                return await asyncio.get_running_loop().sock_recv(report, _NUMBER.size)
        except TimeoutError:
            self._process.kill()  # Or it could still start this child.
            raise

    def close(self) -> None:
        """End the server. Its forks go on."""
        close_unshared(self._requests)
        self._process.kill()
        self._process.wait()


def _socket_pair() -> tuple[socket.socket, socket.socket]:
    return socket.socketpair(type=socket.SOCK_SEQPACKET)


def _open_pipe(
    reader: contextlib.ExitStack, writer: contextlib.ExitStack
) -> tuple[IO[bytes], IO[bytes]]:
    """Both ends of a pipe, which these stacks close."""
    reading, writing = os.pipe()
    return (
        reader.enter_context(os.fdopen(reading, "rb", 0)),
        writer.enter_context(os.fdopen(writing, "wb", 0)),
    )


# In the server.


def arguments_of_fork(prepare: Callable[[list[str]], None]) -> list[str]:
    """The arguments of this program. A server calls this too, but it returns only in its forks.

    `prepare` imports what a child with these arguments needs. It must start no thread.
    """
    if sys.platform != "win32" and sys.argv[1:] == [SERVE]:
        return _ForkLoop(prepare).serve()
    return sys.argv[1:]


if sys.platform != "win32":

    class _ForkLoop:
        """`_reports` has the socket of each fork that runs."""

        def __init__(self, prepare: Callable[[list[str]], None]) -> None:
            self._prepare = prepare
            self._requests = socket.socket(fileno=os.dup(0))
            self._signals, self._wakeup = socket.socketpair()
            self._selector = selectors.PollSelector()
            self._reports: dict[int, int] = {}

        def serve(self) -> list[str]:
            self._wakeup.setblocking(False)
            signal.set_wakeup_fd(self._wakeup.fileno(), warn_on_full_buffer=False)
            signal.signal(signal.SIGCHLD, lambda *_: None)
            for source in (self._requests, self._signals):
                self._selector.register(source, selectors.EVENT_READ)
            while True:
                for key, _ in self._selector.select():
                    if key.fileobj is self._signals:
                        self._report_exits()
                    elif (arguments := self._fork_on_request()) is not None:
                        return arguments

        def _report_exits(self) -> None:
            self._signals.recv(REQUEST_BYTES_MAX)
            for pid in list(self._reports):
                ended, status = os.waitpid(pid, os.WNOHANG)
                if ended:
                    self._send_number(pid, os.waitstatus_to_exitcode(status))
                    os.close(self._reports.pop(pid))

        def _send_number(self, pid: int, value: int) -> None:
            with contextlib.suppress(OSError):  # The parent has ended.
                os.write(self._reports[pid], _NUMBER.pack(value))

        def _fork_on_request(self) -> list[str] | None:
            """Serve one request. Returns its arguments in the fork, and None in the server."""
            request, descriptors, _, _ = socket.recv_fds(self._requests, REQUEST_BYTES_MAX, 3)
            if not request:
                os._exit(0)  # A frozen fork wakes up at the end of its parent.
            arguments: list[str] = json.loads(request)
            stdin, stdout, report = descriptors
            self._prepare(arguments)
            try:
                pid = os.fork()
            except OSError:
                os.close(report)
            else:
                if not pid:
                    self._become_child(stdin, stdout, report)
                    return arguments
                with contextlib.suppress(OSError):  # The fork has ended already.
                    os.setpgid(pid, pid)
                self._reports[pid] = report
                self._send_number(pid, pid)
            os.close(stdin)
            os.close(stdout)
            return None

        def _become_child(self, stdin: int, stdout: int, report: int) -> None:
            """The fork keeps its `report` open, for the case that the server is killed."""
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            os.setpgid(0, 0)
            os.set_inheritable(report, False)
            for standard, descriptor in enumerate((stdin, stdout, stdout)):
                os.dup2(descriptor, standard)
            for descriptor in (stdin, stdout, *self._reports.values()):
                os.close(descriptor)
            for own in (self._requests, self._signals, self._wakeup):
                own.close()
