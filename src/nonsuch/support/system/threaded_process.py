"""A process that the event loop cannot watch, such as each on Windows: threads wait for it."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import os
import queue
import threading
from collections.abc import Callable
from subprocess import Popen
from typing import IO

READ_BYTES = 2**16


class PipeTransport(asyncio.SubprocessTransport):
    """Notifies a protocol of a process as asyncio would. The process has one output pipe."""

    def __init__(self, process: Popen[bytes], protocol: asyncio.SubprocessProtocol) -> None:
        super().__init__()
        assert process.stdout is not None
        self._process, self._protocol = process, protocol
        self._loop = asyncio.get_running_loop()
        self._status: int | None = None
        self._is_closing = self._has_output_ended = False
        self._input = None if process.stdin is None else _InputPipe(process.stdin)
        self._output = _OutputPipe()
        _start_daemon(self._read_output)
        _start_daemon(self._wait_for_exit)
        protocol.connection_made(self)

    def get_pid(self) -> int:
        """The number of the process."""
        return self._process.pid

    def get_returncode(self) -> int | None:
        """Its exit code; None while it runs."""
        return self._status

    def get_pipe_transport(self, fd: int) -> asyncio.BaseTransport | None:
        """Its standard input (0) or output (1)."""
        return {0: self._input, 1: self._output}.get(fd)

    def is_closing(self) -> bool:
        """Whether `close` was called."""
        return self._is_closing

    def close(self) -> None:
        """Kill the process if it still runs, and wait no longer for its output."""
        self._is_closing = True
        if self._status is None:
            with contextlib.suppress(OSError):  # It is ending already.
                self._process.kill()
        if self._input is not None:
            self._input.close()
        self._output.room.set()
        self._loop.call_soon(self._on_output_end)

    # In the threads.

    def _read_output(self) -> None:
        assert self._process.stdout is not None
        with self._process.stdout as pipe, contextlib.suppress(OSError):
            while not self._is_closing and (data := os.read(pipe.fileno(), READ_BYTES)):
                self._output.room.clear()
                self._call_in_loop(functools.partial(self._on_output, data))
                self._output.room.wait()
        self._call_in_loop(self._on_output_end)

    def _wait_for_exit(self) -> None:
        self._process.wait()
        self._call_in_loop(self._on_exit)

    def _call_in_loop(self, call: Callable[[], None]) -> None:
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            self._loop.call_soon_threadsafe(call)

    # In the loop.

    def _on_output(self, data: bytes) -> None:
        try:
            if not self._has_output_ended:
                self._protocol.pipe_data_received(1, data)
        finally:
            if self._is_closing or not self._output.is_paused:
                self._output.room.set()

    def _on_output_end(self) -> None:
        if not self._has_output_ended:
            self._has_output_ended = True
            self._protocol.pipe_connection_lost(1, None)
            self._disconnect_if_over()

    def _on_exit(self) -> None:
        self._status = self._process.returncode
        self._protocol.process_exited()
        self._disconnect_if_over()

    def _disconnect_if_over(self) -> None:
        if self._has_output_ended and self._status is not None:
            self._protocol.connection_lost(None)


class _OutputPipe(asyncio.ReadTransport):
    """Its thread reads one piece at a time, and the next one when there is `room`."""

    def __init__(self) -> None:
        super().__init__()
        self.room = threading.Event()
        self.is_paused = False

    def pause_reading(self) -> None:
        self.is_paused = True

    def resume_reading(self) -> None:
        self.is_paused = False
        self.room.set()


class _InputPipe(asyncio.WriteTransport):
    """A write to a pipe waits while the process does not read, so a thread does it."""

    def __init__(self, pipe: IO[bytes]) -> None:
        super().__init__()
        self._pipe = pipe
        self._waiting: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._is_closing = False
        _start_daemon(self._write_queued)

    def _write_queued(self) -> None:
        with contextlib.suppress(OSError), self._pipe as pipe:  # The process has ended.
            while (data := self._waiting.get()) is not None:
                pipe.write(data)
                pipe.flush()
        self._is_closing = True

    def write(self, data: bytes | bytearray | memoryview) -> None:
        if not self._is_closing:
            self._waiting.put(bytes(data))

    def is_closing(self) -> bool:
        return self._is_closing

    def close(self) -> None:
        self._is_closing = True
        self._waiting.put(None)


def _start_daemon(work: Callable[[], None]) -> None:
    threading.Thread(target=work, name="nonsuch-pipe", daemon=True).start()
