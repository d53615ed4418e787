"""The event loop. On every system it is a selector loop that handles signals.

Python has two loops for Windows, and a node can use neither as it is. The usual one cannot watch
a socket, stops reading datagrams after one was refused (CPython issue 127057), and closes a port
if a caller hangs up too early (issue 93821). The selector loop has no signals, and ends at 512
sockets. That limit is Python's, and not that of Windows, so this file calls `select` itself.
"""

from __future__ import annotations

import array
import asyncio
import ctypes
import math
import selectors
import signal
import socket
import sys
import threading
from collections.abc import Callable, Collection, Coroutine

from nonsuch.support.system import signals
from nonsuch.support.system.win32 import Function

UVLOOP_THREADS = 8
"""uvloop starts four threads when it first looks up a name; a node needs some of its own."""

_select = Function(
    "select", ctypes.c_int, ctypes.c_int, *[ctypes.c_void_p] * 4, library="ws2_32", failure=-1
)


def new_loop() -> asyncio.AbstractEventLoop:
    """A loop for any node."""
    return _WindowsLoop() if sys.platform == "win32" else asyncio.new_event_loop()


def crowd_loop(may_start: Callable[[int], bool]) -> asyncio.AbstractEventLoop:
    """A loop for thousands of TCP peers: uvloop's, if it is installed and `may_start` threads."""
    if sys.platform != "win32":
        try:
            import uvloop
        except ImportError:
            return new_loop()
        if may_start(UVLOOP_THREADS):  # Without its threads uvloop would abort the process.
            return uvloop.new_event_loop()
    return new_loop()


def run_in_loop[T](
    work: Coroutine[object, object, T],
    make_loop: Callable[[], asyncio.AbstractEventLoop] = new_loop,
) -> T:
    """Like `asyncio.run`, in a loop of this file."""
    with asyncio.Runner(loop_factory=make_loop) as runner:
        return runner.run(work)


class _WindowsLoop(asyncio.SelectorEventLoop):
    """The selector loop with signals, and any number of sockets."""

    _csock: socket.socket
    """asyncio's own socket, which wakes the loop."""

    def __init__(self) -> None:
        super().__init__(_WideSelector())
        self._restores: dict[int, Callable[[], None]] = {}

    def run_forever(self) -> None:
        """A signal does not end `select` here, so Python must write to a socket at each one."""
        if threading.current_thread() is not threading.main_thread():
            super().run_forever()
            return
        before = signal.set_wakeup_fd(self._csock.fileno(), warn_on_full_buffer=False)
        try:
            super().run_forever()
        finally:
            signal.set_wakeup_fd(before)

    def add_signal_handler[*Arguments](
        self, sig: int, callback: Callable[[*Arguments], object], *args: *Arguments
    ) -> None:
        self.remove_signal_handler(sig)
        soon = self.call_soon_threadsafe
        self._restores[sig] = signals.install_handler(sig, lambda _: soon(callback, *args))

    def remove_signal_handler(self, sig: int) -> bool:
        restore = self._restores.pop(sig, None)
        if restore is not None:
            restore()
        return restore is not None


class _WideSelector(selectors.SelectSelector):
    """The caller of Windows' `select` chooses the size of its sets.

    A set (`fd_set`) is a count and then the sockets, each in a word. `select` leaves those in it
    that are ready. A call that has failed is in the third set.
    """

    def _select(
        self, readers: Collection[int], writers: Collection[int], _: object, seconds: float | None
    ) -> tuple[list[int], list[int], list[int]]:
        word = "Q" if sys.maxsize > 2**32 else "I"
        sets = [array.array(word, (len(fds), *fds)) for fds in (readers, writers, writers)]
        # Windows does not wait at all for less than a millisecond, and the loop would spin.
        milliseconds = math.ceil(1000 * (seconds or 0))
        limit = (ctypes.c_long * 2)(milliseconds // 1000, milliseconds % 1000 * 1000)
        addresses = (fd_set.buffer_info()[0] for fd_set in sets)
        if not _select(0, *addresses, None if seconds is None else limit):
            return [], [], []
        readable, writable, failed = (fd_set[1 : 1 + fd_set[0]].tolist() for fd_set in sets)
        return readable, writable + failed, []
