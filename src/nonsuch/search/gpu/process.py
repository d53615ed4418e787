"""A GPU whose driver runs in a process of its own (`worker.py`).

A driver, or the library that calls it, may end its process: that of wgpu does so if the GPU is
lost, as after a reset, or when a laptop sleeps. Here this is one more way in which a call fails. A
driver may also never return. Then the process is ended, and the call fails too.
"""

from __future__ import annotations

import contextlib
import itertools
import math
import pickle
import queue
import subprocess
import threading
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import TYPE_CHECKING, TypeVar, cast

from nonsuch.errors import KernelUnavailable, LocalError
from nonsuch.search.gpu import webgpu, worker
from nonsuch.search.halt import Halt
from nonsuch.search.machine import refusal, refusals_told
from nonsuch.search.workers import END_SECONDS, end_worker, start_worker
from nonsuch.system.clock import monotonic
from nonsuch.system.processes import KILLED, ending_of
from nonsuch.system.waiting import read_within, ready
from nonsuch.system.workers import after_fork, shut

if TYPE_CHECKING:
    from nonsuch.system.waiting import Pipe

ANSWER_SECONDS_MAX = 10.0
"""A GPU that takes this long for a job of some hundredths of a second hangs, or is much too busy.
Systems reset a GPU that hangs after 2 to 10 seconds."""

COMPILE_SECONDS_MAX = 120.0
"""The same for opening it and for compiling code."""

HALT_SECONDS = 0.02
"""How often a thread that waits for a GPU looks at its halt flag."""

WATCH_SECONDS = 0.5
"""How often the time of all calls is checked."""

WRITTEN_BYTES_MAX = 2**14
"""How much is kept of what a driver writes to standard error: three times a panic of wgpu."""

CAUSE_LENGTH_MAX = 200

T = TypeVar("T")


class DriverFailed(Exception):
    """A driver has raised an error, has ended its process or does not answer."""


class _Channel:
    """A connection to the worker, for one call at a time."""

    def __init__(self, connection: Pipe) -> None:
        self.connection = connection
        self._is_asked = False
        """Whether an answer is due. It stays so if the thread that asked was halted."""
        self.seconds_max = math.inf
        self.deadline = math.inf

    def ask(self, call: Callable[[], worker.Call], seconds_max: float, halt: Halt) -> bytes | None:
        """The answer to `call()`, or None once `halt` is set. Raises `EOFError` or `OSError`."""
        self.seconds_max, self.deadline = seconds_max, monotonic() + seconds_max
        # The worker reads no call while it waits to send a long answer.
        if self._is_asked and self._answer(halt) is None:
            return None
        self._is_asked = True
        self.connection.send_bytes(pickle.dumps(call()))
        return self._answer(halt)

    def _answer(self, halt: Halt) -> bytes | None:
        while not ready([self.connection], HALT_SECONDS):
            if halt:
                return None
        answer = self.connection.recv_bytes()
        self._is_asked = False
        return answer


class GpuProcess:
    """A process that can call the drivers of GPUs, `calls_max` calls at the same time.

    Raises `LocalError` if the package wgpu is missing, or if the system starts no more processes.
    """

    def __init__(self, calls_max: int = 1) -> None:
        webgpu.check_installed()
        self._process, self._channels = _started(calls_max)
        self._free: queue.SimpleQueue[_Channel] = queue.SimpleQueue()
        for channel in self._channels:
            self._free.put(channel)
        self._unused: deque[int] = deque()
        self._written = b""
        self._why_we_ended_it = ""
        self._watcher = threading.Thread(target=self._watch, name="nonsuch-gpu", daemon=True)
        try:
            with refusals_told():
                self._watcher.start()
        except LocalError:
            self.end()
            raise
        after_fork(self._leave_to_parent)

    def ask(self, call: Callable[[], T], seconds_max: float) -> T:
        """Have a function of `worker.py` called there. Raises `DriverFailed`.

        If the answer takes longer than `seconds_max`, the process is ended.
        """
        return cast(T, self.ask_unless(Halt(), call, seconds_max))

    def ask_unless(self, halt: Halt, call: Callable[[], T], seconds_max: float) -> T | None:
        """The same, but None once `halt` is set."""
        channel = self._free_channel(halt)
        if channel is None:
            return None
        try:
            answer = channel.ask(lambda: worker.Call(call, self._taken_unused()), seconds_max, halt)
        except (EOFError, OSError):
            raise DriverFailed(self._why_ended()) from None
        finally:
            channel.deadline = math.inf
            self._free.put(channel)
        if answer is None:
            return None
        reply: worker.Reply = pickle.loads(answer)
        if reply.failure is not None:
            raise DriverFailed(reply.failure)
        return cast(T, reply.result)

    def _free_channel(self, halt: Halt) -> _Channel | None:
        """Several searches may use a GPU: wait for the others, at most until `halt` is set."""
        while not halt:
            with contextlib.suppress(queue.Empty):
                return self._free.get(timeout=HALT_SECONDS)
        return None

    def forget(self, number: int) -> None:
        """With the next call, free what the worker has under this number."""
        self._unused.append(number)

    def _taken_unused(self) -> list[int]:
        numbers: list[int] = []
        with contextlib.suppress(IndexError):  # Another thread may take them too.
            while self._unused:
                numbers.append(self._unused.popleft())
        return numbers

    def end(self, reason: str = "its process was ended") -> None:
        """End the process, whatever it does. All calls fail. Any thread may call this."""
        self._why_we_ended_it = self._why_we_ended_it or reason
        for channel in self._channels:
            shut(channel.connection)  # The system cannot end a process while a driver holds it.
        end_worker(self._process)

    def _watch(self) -> None:
        """Read what drivers write, and end the process if a call takes too long."""
        assert self._process.stderr is not None
        with self._process.stderr as stream:
            while self._read_or_wait(stream.fileno()):
                for channel in self._channels:
                    if monotonic() > channel.deadline:
                        self.end(f"no answer for {channel.seconds_max:g} s")

    def _read_or_wait(self, descriptor: int) -> bool:
        """Keep what the process writes within `WATCH_SECONDS`. False once it has ended."""
        part = read_within(descriptor, WRITTEN_BYTES_MAX, WATCH_SECONDS)
        if part is None:
            return True
        if part:
            self._written = (self._written + part)[-WRITTEN_BYTES_MAX:]
            return True
        with contextlib.suppress(subprocess.TimeoutExpired):  # A driver may close its output.
            self._process.wait(WATCH_SECONDS)
        return self._process.returncode is None

    def _why_ended(self) -> str:
        if self._why_we_ended_it:
            return self._why_we_ended_it
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(END_SECONDS)
        self._watcher.join(END_SECONDS)
        status = self._process.returncode
        if status is None:
            return "its driver has closed the connection"
        if status == KILLED:
            return "its process was killed, perhaps for lack of memory"
        written = self._written.decode(errors="replace").replace("\r\n", "\n").strip()
        cause = worker.cause_in(written) or written.rpartition("\n")[2][:CAUSE_LENGTH_MAX]
        return f"its driver has ended with {ending_of(status)}{f' ({cause})' if cause else ''}"

    def _leave_to_parent(self) -> None:
        """In a process that was forked: close the pipe whose end tells the worker of our end."""
        assert self._process.stdin is not None
        self._process.stdin.close()


def _started(calls_max: int) -> tuple[subprocess.Popen[bytes], list[_Channel]]:
    from multiprocessing import connection  # Only a search on a GPU needs it.

    channels: list[_Channel] = []
    theirs: list[Pipe] = []
    try:
        for _ in range(calls_max):
            our_end, their_end = connection.Pipe()
            channels.append(_Channel(our_end))
            theirs.append(their_end)
        process = start_worker(worker.__name__, theirs, stderr=subprocess.PIPE)
    except BlockingIOError:  # The limit on threads holds for processes too.
        raise refusal() from None
    except OSError as error:
        raise KernelUnavailable(f"cannot start a process: {error.strerror}") from None
    finally:
        for each in theirs:
            each.close()
    return process, channels


class ProcessGpu:
    """A GPU, called in a process of its own. All methods raise `DriverFailed`."""

    def __init__(self, process: GpuProcess, adapter: webgpu.Adapter) -> None:
        self._process = process
        self._adapter = adapter

    def open(self) -> None:
        """Open the GPU."""
        self._process.ask(partial(worker.open_device, self._adapter), COMPILE_SECONDS_MAX)

    def program(self, source: str) -> Program:
        """Compile a shader."""
        program = Program(self._process)
        compile_it = partial(worker.compile_shader, program.number, source)
        self._process.ask(compile_it, COMPILE_SECONDS_MAX)
        return program

    def end(self) -> None:
        """End the process, whatever it does."""
        self._process.end()


_numbers = itertools.count()


class _Held:
    """Something that the worker has under a number, until this object is deleted."""

    def __init__(self, process: GpuProcess) -> None:
        self._process = process
        self.number = next(_numbers)

    def __del__(self) -> None:
        self._process.forget(self.number)


class Program(_Held):
    """A compiled shader."""

    def dispatch(
        self, job_bytes: int, tables: Sequence[bytes], found_bytes: int, halt: Halt
    ) -> Dispatch:
        """Reserve the buffers of the shader. They cannot be used if `halt` is set meanwhile."""
        made = Dispatch(self._process)
        sizes = job_bytes, tables, found_bytes
        call = partial(worker.reserve, made.number, self.number, *sizes)
        self._process.ask_unless(halt, call, ANSWER_SECONDS_MAX)
        return made


class Dispatch(_Held):
    """A shader with its buffers."""

    def run(self, job: bytes, groups: tuple[int, int], halt: Halt) -> bytes | None:
        """Run the workgroups of these two dimensions on a job.

        Returns what was found, or None once `halt` is set.
        """
        call = partial(worker.run, self.number, job, groups)
        return self._process.ask_unless(halt, call, ANSWER_SECONDS_MAX)
