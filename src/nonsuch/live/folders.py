"""Folders for a network or a chain. Temporary ones are removed, even if their process was killed.

A process that makes a temporary folder holds a lock on a file in it. The system releases the lock
when the process ends, for whatever reason. So a folder with a free lock is abandoned, and the next
process removes it. The file gets its final name only after it was locked, so another process never
sees it unlocked too early.

A folder that is kept is locked too, since two networks would overwrite each other's files. This
lock has another name, so that such a folder is never removed.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

from nonsuch.errors import LocalError, os_errors_told
from nonsuch.live.files import PRIVATE_FILE, private_folder
from nonsuch.live.locks import try_lock, try_to_hold

PREFIX = "nonsuch-"
LOCK = "owner.lock"
NEW_LOCK = "owner.new"
KEPT_LOCK = "up.lock"

ABANDONED_MAX = 100
"""Abandoned folders to check at most, so that a network starts without a long wait."""


@contextlib.contextmanager
def temporary_folder(parent: Path | None = None) -> Iterator[Path]:
    """A folder that is removed at the end. Abandoned folders are removed too.

    It is in `parent`, or in the system's folder for temporary files. Raises `LocalError` if no
    folder can be made.
    """
    remove_abandoned(parent or Path(tempfile.gettempdir()))
    with os_errors_told("cannot make a temporary folder"):
        made = tempfile.TemporaryDirectory(prefix=PREFIX, dir=parent, ignore_cleanup_errors=True)
    with made as name, _owned(Path(name)):
        yield Path(name)


@contextlib.contextmanager
def kept_folder(folder: Path) -> Iterator[Path]:
    """A folder that stays. It is created if necessary, and locked for this network.

    Raises `LocalError` if it is not writable, or if another network uses it.
    """
    with os_errors_told(f"cannot use {folder}"):
        private_folder(folder)
        with tempfile.TemporaryFile(dir=folder):
            pass  # Checks that the folder is writable before any node is started.
        handle = try_to_hold(folder / KEPT_LOCK, PRIVATE_FILE)
    if handle is None:
        raise LocalError(f"cannot use {folder}: another `nonsuch up` uses it")
    try:
        yield folder.absolute()
    finally:
        os.close(handle)


@contextlib.contextmanager
def _owned(folder: Path) -> Iterator[None]:
    handle = os.open(folder / NEW_LOCK, os.O_RDWR | os.O_CREAT, PRIVATE_FILE)
    try:
        with contextlib.suppress(OSError):  # Without locks, the folder only stays after a kill.
            if try_lock(handle):
                (folder / NEW_LOCK).rename(folder / LOCK)
        yield
    finally:
        os.close(handle)


def remove_abandoned(parent: Path) -> None:
    """Remove abandoned folders. A folder that cannot be removed, or is another user's, stays."""
    with contextlib.suppress(OSError):
        for lock in sorted(parent.glob(f"{PREFIX}*/{LOCK}"))[:ABANDONED_MAX]:
            if _is_free(lock):
                shutil.rmtree(lock.parent, ignore_errors=True)


def _is_free(lock: Path) -> bool:
    try:
        handle = os.open(lock, os.O_RDWR | getattr(os, "O_NOFOLLOW", 0))
    except OSError:
        return False
    try:
        ours = not hasattr(os, "getuid") or os.fstat(handle).st_uid == os.getuid()
        return ours and try_lock(handle)
    except OSError:
        return False
    finally:
        os.close(handle)
