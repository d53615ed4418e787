"""Opening, syncing, renaming and deleting files.

Windows renames, replaces and deletes no file that a program has open, and a program may also forbid
others to read or write its file. A virus scanner holds each new file for a moment, and a
spreadsheet holds a table for hours. So these functions try again for some time there, and then
raise `InUse`. On other systems they never wait.
"""

from __future__ import annotations

import contextlib
import errno
import itertools
import os
import shutil
import stat
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Literal

from nonsuch.support.system.clock import Stopwatch

WAIT_SECONDS = 5.0
"""How long to wait for a file that another program has open."""

MOMENT_SECONDS = 1.0
"""The same, if the caller has another way, or if Windows refuses a file that seems to be closed: it
does that while a file is being deleted."""

PAUSE_SECONDS = 0.01
"""Time between two tries."""

NOT_OFFERED = frozenset(
    (errno.EINVAL, errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOSYS, errno.EACCES, errno.EPERM)
)
"""Errors of file systems that cannot sync a folder or link a file, such as network drives."""

RENAMING_KEEPS_NUMBER = sys.platform != "win32"
"""Whether `st_ino` is the same after `replace`. On FAT, Windows takes it from the name's place."""


if sys.platform == "win32":
    import msvcrt
    from ctypes.wintypes import BOOL, DWORD, HANDLE, LPCWSTR, LPVOID

    from nonsuch.support.system import access_lists, win32

    _create_file = win32.Function(
        "CreateFileW",
        *(HANDLE, LPCWSTR, DWORD, DWORD, LPVOID, DWORD, DWORD, HANDLE),
        failure=HANDLE(-1).value,
    )
    _move_file = win32.Function("MoveFileExW", BOOL, LPCWSTR, LPCWSTR, DWORD)
    _READ_AND_WRITE, _DELETE = 0xC000_0000, 0x1_0000
    _SHARED = {"read": 1, "write": 3, "rename": 7}
    _CREATE_NEW, _OPEN_EXISTING, _OPEN_ALWAYS = 1, 3, 4
    _REPLACE_AND_SYNC = 9  # MOVEFILE_REPLACE_EXISTING and MOVEFILE_WRITE_THROUGH
    _SHARING_VIOLATION = 32
else:
    import fcntl

    _FULL_SYNC = getattr(fcntl, "F_FULLFSYNC", None)  # macOS alone has it


class InUse(OSError):
    """Another program has a file open, and Windows therefore refuses what was asked."""

    def __init__(self, path: Path) -> None:
        super().__init__(errno.EBUSY, f"{path.name} is open in another program; close it there")


def state_path(program: str) -> Path:
    """The user's folder for what a program keeps. XDG_STATE_HOME moves it on Windows too."""
    import platformdirs

    if sys.platform == "win32":
        if chosen := os.environ.get("XDG_STATE_HOME", "").strip():
            return Path(chosen, program)
    return platformdirs.user_state_path(program, appauthor=False)


def ascii_folders(folders: list[Path]) -> list[Path]:
    """Those folders for temporary files that a library without Unicode paths can open.

    On Windows it needs names in ASCII, but TEMP has the user's name. All users may make a folder in
    ProgramData.
    """
    if sys.platform == "win32":
        common = Path(os.environ.get("PROGRAMDATA", "C:/ProgramData"))
        return [folder for folder in folders if str(folder.resolve()).isascii()] or [common]
    else:
        return folders


def is_in_use(path: Path) -> bool:
    """Whether a file cannot be replaced now, because a program has it open."""
    if sys.platform == "win32":
        try:
            win32.close_handle(_create_file(str(path), _DELETE, 0, None, _OPEN_EXISTING, 0, None))
        except OSError as error:
            return error.winerror == _SHARING_VIOLATION
    return False


def retry_while_in_use[T](action: Callable[[], T], *paths: Path, seconds: float | None = None) -> T:
    """Do something with these files. Raises `InUse` after `seconds`, or `WAIT_SECONDS`."""
    if sys.platform == "win32":
        seconds = WAIT_SECONDS if seconds is None else seconds
        stopwatch, held_at = Stopwatch(), 0.0
        while True:
            try:
                return action()
            except PermissionError:  # The same error stands for a missing right.
                held, now = next(filter(is_in_use, paths), None), stopwatch.read()
                if held is not None and now >= seconds:
                    raise InUse(held) from None
                if held is not None:
                    held_at = now
                elif now >= held_at + MOMENT_SECONDS:
                    raise
            time.sleep(PAUSE_SECONDS)
    else:
        return action()


def wait_until_free(path: Path, seconds: float | None = None) -> None:
    """Return once no program has a file open, if that matters. Raises `InUse`."""
    stopwatch, seconds = Stopwatch(), WAIT_SECONDS if seconds is None else seconds
    while is_in_use(path):
        if stopwatch.read() >= seconds:
            raise InUse(path)
        time.sleep(PAUSE_SECONDS)


def open_file(
    path: Path,
    flags: int,
    *,
    is_private: bool = False,
    others_may: Literal["read", "write", "rename"] = "write",
    seconds: float | None = None,
) -> int:
    """Open a file to read and write bytes. `flags` are 0, `O_CREAT`, or that with `O_EXCL`.

    A new file that `is_private` is for its owner alone from its first moment. Only Windows enforces
    what `others_may` do with the open file; each right includes those before it.
    """
    if sys.platform == "win32":
        how = _CREATE_NEW if flags & os.O_EXCL else _OPEN_ALWAYS if flags else _OPEN_EXISTING
        rights = access_lists.private_attributes(is_folder=False) if is_private else None
        arguments = str(path), _READ_AND_WRITE, _SHARED[others_may], rights, how, 0, None
        handle = retry_while_in_use(lambda: _create_file(*arguments), path, seconds=seconds)
        return msvcrt.open_osfhandle(handle, os.O_NOINHERIT)
    else:
        return os.open(path, os.O_RDWR | flags, 0o600 if is_private else 0o666)


def read_at(handle: int, count: int, offset: int) -> bytes:
    """Read from an offset in an open file. The file's position is undefined afterwards."""
    if sys.platform == "win32":
        os.lseek(handle, offset, os.SEEK_SET)
        return os.read(handle, count)
    else:
        return os.pread(handle, count, offset)


def write_at(handle: int, data: bytes, offset: int) -> None:
    """The same for writing some bytes."""
    if sys.platform == "win32":
        os.lseek(handle, offset, os.SEEK_SET)
        os.write(handle, data)
    else:
        os.pwrite(handle, data, offset)


def sync(handle: int) -> None:
    """Return once the drive itself has stored what was written to an open file.

    On macOS `fsync` returns when the data is in the drive's cache, which a loss of power empties.
    """
    if sys.platform != "win32" and _FULL_SYNC is not None:
        with contextlib.suppress(OSError):  # Some file systems there know `fsync` alone.
            fcntl.fcntl(handle, _FULL_SYNC)
            return
    os.fsync(handle)


def sync_folder(folder: Path) -> None:
    """Return once the drive has stored the names in a folder, if its file system can do that.

    Windows has no such call. There `replace` waits for the drive.
    """
    if sys.platform != "win32":
        try:
            handle = os.open(folder, os.O_RDONLY)
            try:
                sync(handle)
            finally:
                os.close(handle)
        except OSError as error:
            if error.errno not in NOT_OFFERED:
                raise


def ensure_folder(folder: Path) -> None:
    """Make a folder and its missing parents, and return once the drive has stored their names."""
    missing = [path for path in (folder, *folder.parents) if not path.exists()]
    folder.mkdir(parents=True, exist_ok=True)
    for path in missing:
        sync_folder(path.parent)


def replace(source: Path, target: Path, seconds: float | None = None) -> None:
    """Rename a file or a folder. A file that had the new name is gone in the same step."""
    if sys.platform == "win32":
        arguments = str(source), str(target), _REPLACE_AND_SYNC
        inside = source.iterdir() if source.is_dir() else ()
        retry_while_in_use(lambda: _move_file(*arguments), target, source, *inside, seconds=seconds)
    else:
        source.replace(target)


def remove(path: Path, seconds: float | None = None) -> None:
    """Delete a file if it exists."""
    retry_while_in_use(lambda: path.unlink(missing_ok=True), path, seconds=seconds)


def remove_folder(folder: Path, last: str = "", seconds: float | None = None) -> None:
    """Delete a folder as far as that is possible. The file `last` stays if another one does."""
    seconds = WAIT_SECONDS if seconds is None else seconds
    stopwatch, seconds = Stopwatch(), seconds if sys.platform == "win32" else 0
    while True:
        with contextlib.suppress(OSError):
            for path in [path for path in folder.iterdir() if path.name != last]:
                shutil.rmtree(path, ignore_errors=True)  # It follows no link.
                with contextlib.suppress(OSError):
                    path.unlink()
            if all(path.name == last for path in folder.iterdir()):
                shutil.rmtree(folder)
        if not os.path.lexists(folder) or stopwatch.read() >= seconds:
            return
        time.sleep(PAUSE_SECONDS)


def remove_foreign_folder(folder: Path) -> None:
    """Delete a folder in which a program may have made others read-only, or nested them deeply."""
    if folder.is_symlink():
        folder.unlink()
        return
    # On Windows, a junction looks like a folder. There `remove_folder` alone must do.
    waiting = [] if sys.platform == "win32" else [folder]
    names = (folder / f"{folder.name}-{number}" for number in itertools.count())
    free_names = (name for name in names if not os.path.lexists(name))
    while waiting:
        with contextlib.suppress(OSError):
            (current := waiting.pop()).chmod(stat.S_IRWXU)
            for path in list(current.iterdir()):
                if not path.is_symlink() and path.is_dir():
                    path.chmod(stat.S_IRWXU)
                    waiting.append(path.rename(next(free_names)))
    remove_folder(folder)
