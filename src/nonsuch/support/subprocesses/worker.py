"""A worker: a Python process that carries out calls for this one. This file has both ends.

The engine `processes`, studies and `simulate` use workers through `executor.py`. A hasher
(`search/cpu/hash_workers.py`) and the process of a GPU (`search/gpu/process.py`) are workers too.
Calls and replies are pickles, which is safe because both ends are one program of one user.

**If a worker ends, only its current call is lost.** The caller gets `WorkerLost`, logs the reason,
and has the work done again: by a new worker, or by the other threads of its search.

**No worker outlives its parent.** Ctrl-C in a terminal and a service manager send their signals to
all processes of a program. Workers ignore them, because their parent ends them. If the parent is
killed, the worker's standard input ends, and the thread that reads it ends the process.
"""

from __future__ import annotations

import contextlib
import functools
import gc
import io
import os
import pickle
import signal
import subprocess
import sys
import threading
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING, NamedTuple

from nonsuch.errors import LocalError
from nonsuch.support.subprocesses.interpreters import command_of, environment
from nonsuch.support.subprocesses.refused_threads import (
    ThreadsRefused,
    refusal_error,
    refusals_explained,
)
from nonsuch.support.system import worker_start
from nonsuch.support.system.console import detach_stdin
from nonsuch.support.system.forks import after_fork
from nonsuch.support.system.interruptible_waits import wait_readable
from nonsuch.support.system.processes import KILLED, describe_exit, wake_when_orphaned

if TYPE_CHECKING:
    from nonsuch.support.system.interruptible_waits import Pipe

END_SECONDS = 5.0
"""How long to wait for the end of a killed worker. One that a driver holds may never end."""

_EXIT_REFUSED = 71
"""The exit status of a worker that cannot start its threads: EX_OSERR of sysexits.h."""

Call = Callable[[], object]


class WorkerLost(LocalError):
    """A worker has ended, or does not answer. The message says why."""


class CallReply(NamedTuple):
    """The result or the error of a call. Replies before the last one come from `send_note`."""

    result: object
    error: BaseException | None = None
    is_last: bool = True

    def value(self) -> object:
        """Return the result, or raise the error."""
        if self.error is not None:
            raise self.error
        return self.result


class Worker:
    """A process with `calls_max` pipes. Each pipe is for one call at a time.

    `output` takes all that it prints, as in `subprocess`. If the system refuses the process or its
    threads, this class, `send` or `receive` raises `ThreadsRefused`.
    """

    subject = "it"
    """What the message of `WorkerLost` calls the process."""

    def __init__(self, calls_max: int = 1, output: int | None = None) -> None:
        try:
            command, env = command_of(__name__), environment()
            self.process, self._pipes = worker_start.start_python(command, env, calls_max, output)
        except BlockingIOError:  # The limit on threads holds for processes too.
            raise refusal_error() from None
        except OSError as error:
            raise ThreadsRefused(f"cannot start a process: {error.strerror}") from None
        assert self.process.stdin is not None
        self._input = self.process.stdin
        self._why_killed = ""
        _workers.add(self)

    def send(self, call: Call, pipe: int = 0) -> None:
        """Have a function called there. Raises `WorkerLost`."""
        data = pickle.dumps(call)
        try:
            self._pipes[pipe].send_bytes(data)
        except OSError:
            raise self._loss_error() from None

    def has_reply(self, seconds: float, pipe: int = 0) -> bool:
        """Wait a short time for a reply. Also true if the worker is lost: `receive` says why."""
        with contextlib.suppress(OSError):
            return wait_readable(self._pipes[pipe], seconds)
        return True

    def receive(self, pipe: int = 0) -> CallReply:
        """Wait for the next reply. Raises `WorkerLost`."""
        try:
            data = self._pipes[pipe].recv_bytes()
        except (EOFError, OSError):
            raise self._loss_error() from None
        reply: CallReply = pickle.loads(data)
        return reply

    def interrupt(self, call: Call) -> None:
        """Have a short function called at once, beside the current call. It gets no reply."""
        with contextlib.suppress(OSError, ValueError):  # `receive` notices a lost process.
            os.write(self._input.fileno(), pickle.dumps(call))

    def kill(self, reason: str = "its process was ended") -> None:
        """Kill the process; all calls fail with this reason. Any thread may call this."""
        self._why_killed = self._why_killed or reason
        self.process.kill()
        for pipe in self._pipes:
            worker_start.shut_pipe(pipe)  # The system cannot end a process while a driver holds it.

    def end(self) -> None:
        """Kill the process, and wait for its end."""
        self.kill()
        self._wait_for_exit()
        self._input.close()

    def _wait_for_exit(self) -> int | None:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(END_SECONDS)
        return self.process.returncode

    def _loss_error(self) -> WorkerLost | ThreadsRefused:
        if self._why_killed or (status := self._wait_for_exit()) is None:
            return WorkerLost(self._why_killed or f"{self.subject} has closed the connection")
        if status == _EXIT_REFUSED:
            return refusal_error()
        if status == KILLED:
            return WorkerLost(f"{self.subject} was killed, perhaps for lack of memory")
        ending = describe_exit(status) + self._exit_detail()
        return WorkerLost(f"{self.subject} has ended with {ending}")

    def _exit_detail(self) -> str:
        """What else a subclass knows about the end of the process."""
        return ""


def _close_pipes_in_fork() -> None:
    """In a process that was forked: close the pipes by which workers notice the parent's end."""
    for worker in _workers:
        worker._input.close()
        for pipe in worker._pipes:
            pipe.close()


_workers: weakref.WeakSet[Worker] = weakref.WeakSet()
after_fork(_close_pipes_in_fork)


# In the worker.


_pipes: list[Pipe] = []


def main() -> None:
    """Carry out calls from the pipes in the arguments until the parent has ended."""
    gc.disable()  # Until `_freeze_and_enable_gc`.
    worker_start.ignore_ctrl_c()
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    wake_when_orphaned()
    while os.open(os.devnull, os.O_WRONLY) < 2:  # In place of streams that the parent has closed.
        pass
    _pipes.extend(worker_start.inherited_pipe(int(number)) for number in sys.argv[1:])
    try:
        with refusals_explained():
            threading.Thread(target=_serve_interrupts, args=(detach_stdin(),), daemon=True).start()
            for pipe in _pipes[1:]:
                threading.Thread(target=_serve_calls, args=(pipe,), daemon=True).start()
    except ThreadsRefused:
        os._exit(_EXIT_REFUSED)
    sys.stdin = io.StringIO()  # Or `input` and `breakpoint` would wait for ever.
    _serve_calls(_pipes[0])


def send_note(note: object) -> None:
    """In a call of a `WorkerPool`: send the parent something before the result."""
    _pipes[0].send_bytes(pickle.dumps(CallReply(note, is_last=False)))


def _serve_interrupts(descriptor: int) -> None:
    """Carry out what `Worker.interrupt` sends, and end the process when the parent has ended."""
    try:
        stream = os.fdopen(descriptor, "rb", closefd=False)
        while True:
            pickle.load(stream)()
    finally:
        os._exit(0)  # Also if a call never returns.


def _serve_calls(pipe: Pipe) -> None:
    with contextlib.suppress(EOFError, OSError):
        while True:
            pipe.send_bytes(_pickle_reply(_run_pickled_call(pipe.recv_bytes())))
    os._exit(0)  # Python would flush the output, and the parent is not there to take it.


def _run_pickled_call(data: bytes) -> CallReply:
    try:
        call: Call = pickle.loads(data)
        _freeze_and_enable_gc()
        return CallReply(call())
    except BaseException as error:  # noqa: BLE001  # raised again where the call came from
        return CallReply(None, error)
    finally:
        with contextlib.suppress(OSError, ValueError, AttributeError):  # It is closed, or None.
            sys.stdout.flush()  # A call may print, and the worker is killed at the end.


@functools.cache
def _freeze_and_enable_gc() -> None:
    """The first call has imported its modules: many objects, and hardly any garbage to collect."""
    gc.freeze()
    gc.enable()


def _pickle_reply(reply: CallReply) -> bytes:
    """A reply as bytes. Results and errors that cannot be pickled become a `LocalError`."""
    try:
        data = pickle.dumps(reply)
        if reply.error is not None:
            pickle.loads(data)
    except Exception as reason:  # noqa: BLE001  # a foreign class may raise anything
        error = reply.error or reason
        return pickle.dumps(CallReply(None, LocalError(f"{type(error).__name__}: {error}")))
    return data
