"""Folders for a network or a chain. Temporary ones are removed, even if their process was killed.

A process that makes a temporary folder holds a lock on a file in it. The system releases the lock
when the process ends, for whatever reason. So a folder with a free lock is abandoned, and the next
process removes it. The file gets its final name only after it was locked, so another process never
sees it unlocked too early. It is deleted last, so a folder that stays in part is found again.

A folder that is kept is locked too, since two networks would overwrite each other's files. This
lock has another name, so that such a folder is never removed.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import tempfile
from collections.abc import Iterator
from pathlib import Path

from nonsuch.errors import LocalError, as_local_error
from nonsuch.support.system import permissions
from nonsuch.support.system.durable_files import discard, draft_path
from nonsuch.support.system.files import open_file, remove_folder, replace
from nonsuch.support.system.forks import close_unshared, keep_from_forks
from nonsuch.support.system.locks import try_lock, try_lock_file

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
    with as_local_error("cannot make a temporary folder"):
        parent = parent or Path(tempfile.gettempdir())
        remove_abandoned(parent)
        # On Windows, `tempfile` tries two billion names in a folder that it may not write.
        folder = parent.absolute() / f"{PREFIX}{secrets.token_hex(6)}"
        permissions.create_private_folder(folder)
    owner = os.getpid()
    try:
        with _hold_owner_lock(folder):
            yield folder
    finally:
        if os.getpid() == owner:  # A fork also leaves this block when it exits.
            remove_folder(folder, LOCK)


@contextlib.contextmanager
def kept_folder(folder: Path) -> Iterator[Path]:
    """A folder that stays. It is created if necessary, and locked for this network.

    Raises `LocalError` if it is not writable, or if another network uses it.
    """
    with as_local_error(f"cannot use {folder}", advice="name another folder"):
        permissions.ensure_private_folder(folder)
        probe = draft_path(folder / KEPT_LOCK)
        permissions.create_private(probe).close()  # Before any node starts.
        discard(probe)
        handle = try_lock_file(folder / KEPT_LOCK, is_private=True)
    if handle is None:
        raise LocalError(f"cannot use {folder}: another `nonsuch up` uses it, or a LocalPool")
    keep_from_forks(handle)
    try:
        yield folder.absolute()
    finally:
        close_unshared(handle)


@contextlib.contextmanager
def _hold_owner_lock(folder: Path) -> Iterator[None]:
    handle = open_file(folder / NEW_LOCK, os.O_CREAT, is_private=True, others_may="rename")
    keep_from_forks(handle)
    try:
        with contextlib.suppress(OSError):  # Without locks, the folder only stays after a kill.
            if try_lock(handle):
                replace(folder / NEW_LOCK, folder / LOCK)
        yield
    finally:
        close_unshared(handle)


def remove_abandoned(parent: Path) -> None:
    """Remove abandoned folders. A folder that cannot be removed, or is another user's, stays."""
    with contextlib.suppress(OSError):
        for lock in sorted(parent.glob(f"{PREFIX}*/{LOCK}"))[:ABANDONED_MAX]:
            if _is_abandoned(lock):
                remove_folder(lock.parent, LOCK, seconds=0)


def _is_abandoned(lock: Path) -> bool:
    with contextlib.suppress(OSError):
        if permissions.is_ours(lock.parent) and permissions.is_ours(lock):
            with lock.open("r+b") as file:
                return try_lock(file.fileno())
    return False
