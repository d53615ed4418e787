"""A GPU whose driver runs in a worker process.

A driver, or the library that calls it, may end its process: that of wgpu does so if the GPU is
lost, as after a reset, or when a laptop sleeps. Here this is one more way in which a call fails. A
driver may also never return. Then the process is ended, and the call fails too.

What the driver makes stays in the worker, under a number that the parent chooses.
"""

from __future__ import annotations

import contextlib
import itertools
import logging
import queue
import re
import subprocess
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple, cast

from nonsuch.errors import KernelUnavailable, LocalError
from nonsuch.search.gpu.driver import Card, CardInUse, Driver, Reserve, Run
from nonsuch.search.halt import Halt
from nonsuch.support.subprocesses.refused_threads import refusals_explained
from nonsuch.support.subprocesses.worker import END_SECONDS, Call, CallReply, Worker
from nonsuch.support.system.clock import Stopwatch
from nonsuch.support.system.interruptible_waits import read_within

STREAMS = 2
"""Jobs that a GPU has at the same time, each from one search thread. More would only wait."""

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


class DriverFailed(Exception):
    """A driver has raised an error, has ended its process or does not answer."""


class DriverRefused(DriverFailed):
    """Its error was `CardInUse`."""


class _TimeLimit(NamedTuple):
    stopwatch: Stopwatch
    seconds_max: float
    may_block: bool


class GpuProcess(Worker):
    """A process that can call a driver, `calls_max` calls at the same time.

    By default these are the streams, and one call that compiles. Raises `LocalError` if the system
    starts no more processes.
    """

    subject = "its driver"

    def __init__(self, calls_max: int = STREAMS + 1) -> None:
        try:
            super().__init__(calls_max, output=subprocess.PIPE)
        except LocalError as reason:
            raise KernelUnavailable(str(reason)) from None
        self._free: queue.SimpleQueue[int] = queue.SimpleQueue()
        for pipe in range(calls_max):
            self._free.put(pipe)
        self._pending_pipes: set[int] = set()
        """The pipes on which a reply is due. It stays so if the thread that asked was halted."""
        self._limits: dict[int, _TimeLimit] = {}
        """For each pipe that a thread uses: the time of its call, and how long it may take."""
        self._unused: deque[int] = deque()
        self._output = b""
        self._watcher = threading.Thread(target=self._run_watchdog, name="nonsuch-gpu", daemon=True)
        try:
            with refusals_explained():
                self._watcher.start()
        except LocalError:
            self.end()
            raise

    def ask[T](self, call: Callable[[], T], seconds_max: float, *, may_block: bool = False) -> T:
        """Have a function called there. Raises `DriverFailed`.

        If the answer takes longer than `seconds_max`, the process is ended. A pause of the calling
        process does not count, and neither does the time of another call that `may_block`.
        """
        return cast(T, self.ask_unless(Halt(), call, seconds_max, may_block=may_block))

    def ask_unless[T](
        self, halt: Halt, call: Callable[[], T], seconds_max: float, *, may_block: bool = False
    ) -> T | None:
        """The same, but None once `halt` is set."""
        pipe = self._acquire_pipe(halt)
        if pipe is None:
            return None
        self._limits[pipe] = _TimeLimit(Stopwatch(WATCH_SECONDS), seconds_max, may_block)
        try:
            # The worker reads no call while it waits to send a long reply.
            if pipe in self._pending_pipes and self._wait_for_reply(pipe, halt) is None:
                return None
            self._pending_pipes.add(pipe)
            self.send(partial(_call_driver, call, self._pop_freed_objects()), pipe)
            reply = self._wait_for_reply(pipe, halt)
            return None if reply is None else cast(T, reply.value())
        except LocalError as reason:
            raise DriverFailed(str(reason)) from None
        finally:
            del self._limits[pipe]
            self._free.put(pipe)

    def _wait_for_reply(self, pipe: int, halt: Halt) -> CallReply | None:
        while not self.has_reply(HALT_SECONDS, pipe):
            if halt:
                return None
        reply = self.receive(pipe)
        self._pending_pipes.remove(pipe)
        return reply

    def _acquire_pipe(self, halt: Halt) -> int | None:
        """Several searches may use a GPU: wait for the others, at most until `halt` is set."""
        while not halt:
            with contextlib.suppress(queue.Empty):
                return self._free.get(timeout=HALT_SECONDS)
        return None

    def forget(self, number: int) -> None:
        """With the next call, free what the worker has under this number."""
        self._unused.append(number)

    def _pop_freed_objects(self) -> list[int]:
        numbers: list[int] = []
        with contextlib.suppress(IndexError):  # Another thread may take them too.
            while self._unused:
                numbers.append(self._unused.popleft())
        return numbers

    def _run_watchdog(self) -> None:
        """Read what drivers write, and end the process if a call takes too long."""
        assert self.process.stdout is not None
        with self.process.stdout as stream:
            while self._read_output(stream.fileno()):
                limits = self._limits.copy().values()
                blocking = [limit for limit in limits if limit.may_block]
                # A stopwatch that is not read stands still.
                for stopwatch, seconds_max, _ in blocking or limits:
                    if stopwatch.read() > seconds_max:
                        self.kill(f"no answer for {seconds_max:g} s")
                        self.end()

    def _read_output(self, descriptor: int) -> bool:
        """Keep what the process writes within `WATCH_SECONDS`. False once it has ended."""
        part = read_within(descriptor, WRITTEN_BYTES_MAX, WATCH_SECONDS)
        if part is None:
            return True
        if part:
            self._output = (self._output + part)[-WRITTEN_BYTES_MAX:]
            return True
        with contextlib.suppress(subprocess.TimeoutExpired):  # A driver may close its output.
            self.process.wait(WATCH_SECONDS)
        return self.process.returncode is None

    def _exit_detail(self) -> str:
        self._watcher.join(END_SECONDS)
        written = self._output.decode(errors="replace").replace("\r\n", "\n").strip()
        cause = _innermost_cause(written) or written.rpartition("\n")[2][:CAUSE_LENGTH_MAX]
        return f" ({cause})" if cause else ""


def _innermost_cause(text: str) -> str:
    """The innermost cause in a message of wgpu, which lists them; an empty text if it has none."""
    listed = re.search(r"^Caused by:\n((?: .+\n?)+)", text, re.MULTILINE)
    return listed[1].splitlines()[-1].strip() if listed else ""


class ProcessGpu:
    """A GPU, called in a process of its own. All methods raise `DriverFailed`."""

    def __init__(self, process: GpuProcess, card: Card) -> None:
        self._process = process
        self._card = card

    def open(self) -> None:
        """Open the GPU."""
        self._process.ask(partial(_open_device, self._card), COMPILE_SECONDS_MAX)

    def program(self, source: str) -> Program:
        """Compile the driver's `source`. Meanwhile a driver may hold a lock that jobs need."""
        program = Program(self._process)
        call = partial(_compile_source, program.number, source)
        self._process.ask(call, COMPILE_SECONDS_MAX, may_block=True)
        return program

    def end(self) -> None:
        """End the process, whatever it does."""
        self._process.end()


_numbers = itertools.count()


class _RemoteObject:
    """Something that the worker has under a number, until this object is deleted."""

    def __init__(self, process: GpuProcess) -> None:
        self._process = process
        self.number = next(_numbers)

    def __del__(self) -> None:
        self._process.forget(self.number)


class Program(_RemoteObject):
    """Compiled code."""

    def dispatch(self, job_bytes: int, tables: Sequence[bytes], halt: Halt) -> Dispatch:
        """Reserve its buffers (`Reserve`). They cannot be used if `halt` is set meanwhile."""
        dispatch = Dispatch(self._process)
        call = partial(_reserve_buffers, dispatch.number, self.number, job_bytes, tables)
        self._process.ask_unless(halt, call, ANSWER_SECONDS_MAX)
        return dispatch


class Dispatch(_RemoteObject):
    """Compiled code with its buffers."""

    def run(self, job: bytes, groups: int, halt: Halt) -> bytes | None:
        """Search a job with this many workgroups. Returns `found`, or None once `halt` is set."""
        call = partial(_run_dispatch, self.number, job, groups)
        return self._process.ask_unless(halt, call, ANSWER_SECONDS_MAX)

    def seconds(self, job: bytes, groups: int) -> float:
        """How long that takes. The worker measures it: here, other threads would disturb."""
        call = partial(_time_dispatch, self.number, job, groups)
        return self._process.ask(call, ANSWER_SECONDS_MAX)


# In the worker.


_device: list[Driver] = []
_programs: dict[int, Reserve] = {}
_dispatches: dict[int, Run] = {}


def _call_driver(call: Call, unused: Sequence[int]) -> object:
    logging.disable()  # The parent logs why a call has failed.
    for number in unused:
        _programs.pop(number, None)
        _dispatches.pop(number, None)
    try:
        return call()
    except CardInUse as error:
        raise DriverRefused(str(error)) from None
    except BaseException as error:  # noqa: BLE001  # a driver may raise anything
        text = str(error).strip() or type(error).__name__
        cause = _innermost_cause(text)
        raise DriverFailed(f"{text.splitlines()[0]}{f' ({cause})' if cause else ''}") from None


def _open_device(card: Card) -> None:
    """Open the GPU that all other calls use."""
    _device.append(card.driver(card))


def _compile_source(number: int, source: str) -> None:
    """Keep the program under this number."""
    _programs[number] = _device[0].compile(source)


def _reserve_buffers(number: int, program: int, job_bytes: int, tables: Sequence[bytes]) -> None:
    _dispatches[number] = _programs[program](job_bytes, tables)


def _run_dispatch(dispatch: int, job: bytes, groups: int) -> bytes:
    return _dispatches[dispatch](job, groups)


def _time_dispatch(dispatch: int, job: bytes, groups: int) -> float:
    began = time.perf_counter()
    _run_dispatch(dispatch, job, groups)
    return time.perf_counter() - began
