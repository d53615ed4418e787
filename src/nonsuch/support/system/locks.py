"""File locks. The system ends a lock when the process that holds it ends, however it ends.

Some network drives and shared folders have no locks. There two processes could write one file at
the same time, so a file that needs a lock is refused, with `NO_LOCKS` as the reason.

On Windows no other program can read a locked byte, so a lock is on a byte behind the end of the
file. And a file must be closed before it is replaced, which would end its lock. So a file such as a
journal is `claimed` there for the whole time, with a lock on another file beside it.
"""

from __future__ import annotations

import contextlib
import errno
import os
import sys
import weakref
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO

from nonsuch.support.system.files import open_file, replace
from nonsuch.support.system.forks import after_fork

NO_LOCKS = (
    "its file system has no file locks, so another process could write there at the same time;"
    " choose a folder on a drive of this machine"
)

KEEPS_OTHERS_OUT = sys.platform == "win32"
"""Whether the system lets no other program write, move or delete a file that is `open_locked`."""

REOPEN_SECONDS = 60.0
"""How long to wait for a program that has taken a file in the moment in which it was replaced."""

_UNUSED_BYTE = 2**62
"""A byte that no program locks, far behind the end of every file."""

if sys.platform == "win32":
    import msvcrt
    import struct
    from ctypes.wintypes import BOOL, DWORD, HANDLE, LPVOID

    from nonsuch.support.system import win32

    _lock_file = win32.Function("LockFileEx", BOOL, HANDLE, DWORD, DWORD, DWORD, DWORD, LPVOID)
    _AT_ONCE, _ALONE = 1, 2  # LOCKFILE_FAIL_IMMEDIATELY, LOCKFILE_EXCLUSIVE_LOCK
    _OVERLAPPED = struct.Struct("PPQP")
else:
    import fcntl

_HELD = frozenset((errno.EACCES, errno.EAGAIN, errno.EWOULDBLOCK))
"""Errors if another process holds the lock. With any other error, nothing can be locked."""


def try_lock(handle: int, *, is_shared: bool = False) -> bool:
    """Lock an open file until it is closed. Returns False if another process holds the lock.

    Raises `OSError` if its file system has no locks.
    """
    try:
        if sys.platform == "win32":
            lock_bytes(handle, _UNUSED_BYTE, 1, is_shared=is_shared)
        else:
            fcntl.flock(handle, (fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX) | fcntl.LOCK_NB)
    except OSError as error:
        if error.errno in _HELD:
            return False
        raise OSError(errno.ENOLCK, NO_LOCKS) from None
    return True


def lock_bytes(handle: int, begin: int, count: int, *, is_shared: bool = False) -> None:
    """Lock a part of an open file as SQLite does. Raises `OSError` if that is not possible now."""
    if sys.platform == "win32":
        buffer = bytearray(_OVERLAPPED.pack(0, 0, begin, 0))
        overlapped = (DWORD * (len(buffer) // 4)).from_buffer(buffer)
        flags = _AT_ONCE if is_shared else _AT_ONCE | _ALONE
        _lock_file(msvcrt.get_osfhandle(handle), flags, 0, count, 0, overlapped)
    else:
        kind = fcntl.LOCK_SH if is_shared else fcntl.LOCK_EX
        fcntl.lockf(handle, kind | fcntl.LOCK_NB, count, begin)


def try_lock_file(lock: Path, *, is_private: bool = False) -> int | None:
    """An open file that holds the lock until it is closed; None if another process holds it.

    If the file is missing, it is made.
    """
    handle = open_file(lock, os.O_CREAT, is_private=is_private)
    with contextlib.ExitStack() as stack, contextlib.suppress(FileNotFoundError):
        stack.callback(os.close, handle)
        # If the file was deleted or replaced meanwhile, the next process would lock a new one.
        if try_lock(handle) and (
            KEEPS_OTHERS_OUT or os.path.samestat(os.fstat(handle), lock.stat())
        ):
            stack.pop_all()
            return handle
    return None


def is_locked(lock: Path) -> bool:
    """Whether a process holds `try_lock_file`. Several processes may ask at the same time."""
    with contextlib.suppress(OSError), lock.open("rb") as file:
        return not try_lock(file.fileno(), is_shared=True)
    return False


def has_locks(database: Path) -> bool:
    """Whether SQLite can lock this file, on which it now says that another process locks it.

    This process must not hold a lock on the file: closing it here would end that lock.
    """
    with database.open("r+b") as file:
        try:
            lock_bytes(file.fileno(), _UNUSED_BYTE, 1)
        except OSError as error:
            return error.errno in _HELD
    return True


def holder_lookup_tool(lock: Path) -> str:
    """What a person can use to find the process that has a file open."""
    return "the Resource Monitor" if sys.platform == "win32" else f"`fuser {lock}`"


# A locked file that is replaced at times.


@contextlib.contextmanager
def claimed(path: Path) -> Iterator[None]:
    """Use `open_locked` and `replace_locked` only in this block. The path must not be a link.

    Raises `BlockingIOError` if another process has claimed it.
    """
    if sys.platform == "win32":
        lock = path.with_name(f".{path.name}.lock")
        handle = try_lock_file(lock)
        if handle is None:
            raise BlockingIOError
        try:
            yield
        finally:
            os.close(handle)
            with contextlib.suppress(OSError):  # Windows refuses if the next process has it open.
                lock.unlink()
    else:
        yield


def open_locked(path: Path) -> BinaryIO:
    """Open and lock a file, or a new one that only its owner may read.

    Raises `BlockingIOError` if another process has locked it.
    """
    if sys.platform == "win32":
        handle = open_file(path, os.O_CREAT, is_private=True, others_may="read")
    elif (handle := try_lock_file(path, is_private=True)) is None:
        raise BlockingIOError
    _locked_files.add(file := os.fdopen(handle, "r+b", buffering=0))
    return file


_locked_files = weakref.WeakSet[BinaryIO]()
after_fork(lambda: [file.close() for file in _locked_files])  # A fork would keep them locked.


def replace_locked(source: Path, target: Path, new: BinaryIO, old: BinaryIO | None) -> None:
    """Rename `source`, which is open as `new`, to `target`, which may be open as `old`.

    After an error `old` is still the open file at `target`, unless it is closed.
    """
    if sys.platform == "win32":
        _release_handle(new)
        if old is not None:
            _release_handle(old)
        try:
            replace(source, target)
        except BaseException:
            new.close()
            if old is not None:
                _reopen_handle(old, target)
            raise
        if old is not None:
            old.close()
        _reopen_handle(new, target)
    else:
        source.rename(target)


def _release_handle(file: BinaryIO) -> None:
    """Close the system's file, but keep the object and its number for `_reopen_handle`."""
    with Path(os.devnull).open("rb") as null:
        os.dup2(null.fileno(), file.fileno(), inheritable=False)


def _reopen_handle(file: BinaryIO, path: Path) -> None:
    try:
        handle = open_file(path, 0, others_may="read", seconds=REOPEN_SECONDS)
    except BaseException:
        file.close()
        raise
    os.dup2(handle, file.fileno(), inheritable=False)
    os.close(handle)
