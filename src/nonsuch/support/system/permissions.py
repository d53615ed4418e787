"""The rights of users to a file: its mode, or on Windows its access list."""

from __future__ import annotations

import contextlib
import errno
import os
import shutil
import stat
import sys
from pathlib import Path
from typing import BinaryIO

from nonsuch.support.system.files import open_file, sync_folder

if sys.platform == "win32":
    from ctypes.wintypes import BOOL, LPCWSTR, LPVOID

    from nonsuch.support.system import access_lists, win32

    _create_folder = win32.Function("CreateDirectoryW", BOOL, LPCWSTR, LPVOID)
    _NO_LISTS = (1, 50)  # ERROR_INVALID_FUNCTION and ERROR_NOT_SUPPORTED


def create(path: Path, *, is_private: bool) -> BinaryIO:
    """Make a file, and open it. Raises `FileExistsError` if it exists."""
    return os.fdopen(open_file(path, os.O_CREAT | os.O_EXCL, is_private=is_private), "wb")


def create_private(path: Path) -> BinaryIO:
    """The same for a file that only its owner may read."""
    return create(path, is_private=True)


def create_private_folder(folder: Path) -> None:
    """Make a folder for its owner alone. Raises `FileExistsError` if it exists."""
    if sys.platform == "win32":
        try:
            _create_folder(str(folder), access_lists.private_attributes(is_folder=True))
        except OSError as error:
            error.filename = str(folder)
            raise
    else:
        folder.mkdir(0o700)


def ensure_private_folder(folder: Path) -> None:
    """Make a folder, and its missing parents, for their owner alone.

    A folder that exists stays as it is.
    """
    if folder.exists():  # In this order: another process may make it between the two questions.
        if folder.is_dir():
            return
        raise NotADirectoryError(errno.ENOTDIR, os.strerror(errno.ENOTDIR), str(folder))
    if folder.parent != folder:
        ensure_private_folder(folder.parent)
    try:
        create_private_folder(folder)
    except OSError:
        if not folder.is_dir():  # Another process may have made it meanwhile.
            raise
    sync_folder(folder.parent)  # Or else a power cut may take the folder with its synced files.


def copy_rights(source: Path, target: Path) -> None:
    """Give `target` the mode or the access list of `source`."""
    if sys.platform == "win32":
        try:
            access_lists.copy_list(source, target)
        except OSError as error:
            if error.winerror not in _NO_LISTS:
                raise
    else:
        shutil.copymode(source, target)


def copy_ownership(new: Path, path: Path) -> None:
    """Copy the owner and rights of the file at `path` to a new one, or else the folder's owner."""
    if path.exists():
        copy_rights(path, new)
    if sys.platform != "win32" and os.geteuid() == 0:
        owner = (path if path.exists() else path.parent).stat()
        os.chown(new, owner.st_uid, owner.st_gid)


def is_ours(path: Path) -> bool:
    """Whether a file or a folder belongs to this user, and is not a link."""
    status = path.lstat()
    if sys.platform == "win32":
        is_link = status.st_reparse_tag in (
            stat.IO_REPARSE_TAG_SYMLINK,
            stat.IO_REPARSE_TAG_MOUNT_POINT,
        )
        return not is_link and access_lists.is_ours(access_lists.descriptor_of(path))
    else:
        return status.st_uid == os.getuid() and not stat.S_ISLNK(status.st_mode)


def only_we_write(folder: Path) -> bool:
    """Whether a folder belongs to this user, and no other one may put files into it."""
    if sys.platform == "win32":
        descriptor = access_lists.descriptor_of(folder.resolve())
        is_own = access_lists.is_ours(descriptor)
        return is_own and not access_lists.others_may(descriptor, access_lists.WRITING)
    else:
        status = folder.stat()
        return status.st_uid == os.getuid() and not status.st_mode & 0o022


def hiding_commands(file: Path) -> list[list[str]]:
    """The commands that make a file of this user private; none if it is private.

    There are also none for a file of another user, such as a container's secret: after them, this
    process could not read it.
    """
    if sys.platform == "win32":
        with contextlib.suppress(OSError):  # A pipe has no list.
            descriptor = access_lists.descriptor_of(file.resolve())
            is_own = access_lists.is_ours(descriptor)
            if is_own and access_lists.others_may(descriptor, access_lists.READING):
                grant = f"*{access_lists.format_sid(access_lists.own_user_sid())}:F"
                return [
                    ["icacls", str(file), "/reset"],
                    ["icacls", str(file), "/inheritance:r", "/grant:r", grant],
                ]
    else:
        status = file.stat()
        if status.st_uid == os.geteuid() and status.st_mode & (stat.S_IRGRP | stat.S_IROTH):
            return [["chmod", "600", str(file)]]
    return []
