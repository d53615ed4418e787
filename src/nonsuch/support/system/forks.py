"""What a fork of the program must not inherit: held locks, unfinished work, and descriptors.

A program that uses this package may fork at any time, as `multiprocessing` does. The fork has only
one thread, but every descriptor: it would keep a pipe open or a file locked. Windows has no forks.
"""

from __future__ import annotations

import logging  # noqa: F401  # Then it takes its lock after `_before_fork`; imports need that lock.
import os
import sys
import threading
import time
import traceback
import weakref
from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import socket

IMPORT_POLL_SECONDS = 0.005
IMPORT_POLLS_MAX = 1000
"""Imports take under a second, unless they wait for a module that the forking thread imports."""


no_fork = threading.RLock()
"""A fork waits for this lock. It is for work that a fork could not repeat, such as that of LLVM."""

_unshared: set[int] = set()
_unshared_sockets: set[weakref.ref[socket.socket]] = set()
"""A `WeakSet` has a callback in Python, in which a `KeyboardInterrupt` would get lost."""


def after_fork(function: Callable[[], object]) -> None:
    """Have each fork call a function first."""
    if sys.platform != "win32" and sys.platform != "emscripten":
        os.register_at_fork(after_in_child=function)


def free_in_forks[T](lock: T) -> T:
    """This lock, which each fork finds released. It stays in memory until the program ends."""
    after_fork(lambda: lock._at_fork_reinit())  # type: ignore[attr-defined]  # as `logging` does
    return lock


def _before_fork() -> None:
    """A fork would wait forever for a module that another thread has begun to import."""
    no_fork.acquire()
    for _ in range(IMPORT_POLLS_MAX):
        if not _is_another_thread_importing():
            return
        time.sleep(IMPORT_POLL_SECONDS)


def _is_another_thread_importing() -> bool:
    """Only imports by this package count."""
    for top in {*sys._current_frames().values()} - {sys._getframe()}:
        is_importing = False
        for frame, _ in traceback.walk_stack(top):
            module = str(frame.f_globals.get("__name__"))
            is_importing |= module == "importlib._bootstrap"
            if is_importing and module.partition(".")[0] == "nonsuch":
                return True
    return False


def keep_from_forks(descriptor: int) -> None:
    """Give later forks the null device in place of this descriptor, until `close_unshared`."""
    _unshared.add(descriptor)


def keep_socket_from_forks(raw: socket.socket) -> None:
    """The same for a socket, until it is closed. Or the connection would end only with the fork."""
    _unshared_sockets.add(weakref.ref(raw, _unshared_sockets.discard))


def close_unshared(descriptor: int) -> None:
    """Close a descriptor of `keep_from_forks`."""
    _unshared.discard(descriptor)
    os.close(descriptor)


def _release_fds_in_fork() -> None:
    """The numbers stay in use, because the objects that own them may close them in the fork too."""
    sockets = (reference() for reference in _unshared_sockets.copy())
    _unshared.update(raw.fileno() for raw in sockets if raw and raw.fileno() >= 0)
    if _unshared:
        null = os.open(os.devnull, os.O_RDWR)
        while _unshared:
            os.dup2(null, _unshared.pop(), inheritable=False)
        os.close(null)


if sys.platform != "win32" and sys.platform != "emscripten":
    os.register_at_fork(before=_before_fork, after_in_parent=free_in_forks(no_fork).release)
    after_fork(_release_fds_in_fork)
