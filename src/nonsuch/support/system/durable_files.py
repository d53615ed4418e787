"""Files that must survive a loss of power, and files that only their owner may read.

A file is never changed in place: the new one is on the disk before it takes the name of the old
one. So a crash or a full disk leaves one of the two, whole.
"""

from __future__ import annotations

import contextlib
import errno
import itertools
import logging
import os
import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from nonsuch.support.system import files
from nonsuch.support.system.files import NOT_OFFERED, InUse, retry_while_in_use
from nonsuch.support.system.permissions import copy_ownership, create

_CANNOT_REPLACE = NOT_OFFERED | {errno.EBUSY, errno.EROFS}
"""Errors if a file may be written, but its folder or its mode cannot change, or if it is mounted
itself."""

_log = logging.getLogger("nonsuch")


class Version(NamedTuple):
    """Numbers that change if a file is written, or if another file takes its place."""

    device: int
    number: int
    size: int
    written_nanoseconds: int


def version_of(status: os.stat_result) -> Version:
    """The version of the file with this status."""
    return Version(status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns)


def version_at(path: Path) -> Version | None:
    """The version of the file that a path names now; None if there is no file."""
    try:
        return version_of(path.stat())
    except FileNotFoundError:
        return None


def first_bytes(path: Path, count: int) -> bytes:
    """The beginning of a file, which may be huge or endless."""
    with path.open("rb") as file:
        return file.read(count)


def has_content(path: Path, data: bytes) -> bool:
    """Whether this is a regular file with exactly these bytes."""
    return path.is_file() and first_bytes(path, len(data) + 1) == data


def state_folder() -> Path:
    """The user's folder for what commands keep, if no option names another folder."""
    try:
        return files.state_path("nonsuch").expanduser()
    except RuntimeError:  # The user of a service may have no home. Docker gives such users `/`.
        return Path("/.local/state/nonsuch")


def write_private(path: Path, data: bytes) -> None:
    """Write a file for its owner alone. A crash leaves the earlier file, or the whole new one."""
    _write_atomically(path, data, is_private=True)


def write_private_once(path: Path, data: bytes) -> bool:
    """The same, unless the file exists. Returns whether this call has made it.

    If several processes do this at once, all find the data of the same one afterwards.
    """
    new = draft_path(path)
    try:
        write_private(new, data)
        os.link(new, path)
    except FileExistsError:
        return False
    except OSError as error:
        if error.errno not in NOT_OFFERED or not new.exists():
            raise
        files.replace(new, path)  # The file system has no hard links.
    finally:
        discard(new)
    files.sync_folder(path.parent)
    return True


def write_common(path: Path, data: bytes, seconds: float | None = None) -> None:
    """Write a file that a person has named, such as a table. An earlier one keeps owner and mode.

    A crash leaves the earlier file, or the whole new one. A link stays, and its target is written.
    Raises `InUse` if another program keeps the file open on Windows for more than `seconds`.
    """
    target = Path(os.path.realpath(path))
    if not target.exists():
        _write_atomically(target, data, seconds, is_private=False)
        return
    if not os.access(target, os.W_OK):
        raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), str(path))
    if target.is_file():  # And not a pipe, for example.
        try:
            _write_atomically(target, data, seconds, is_private=True, keeps_rights=True)
        except OSError as error:
            if isinstance(error, InUse) or error.errno not in _CANNOT_REPLACE:
                raise
        else:
            return
    retry_while_in_use(lambda: target.write_bytes(data), target, seconds=seconds)


def write_result(path: Path, data: bytes) -> Path:
    """The same for a result that took long. If the file is in use, a spare one gets the result.

    Returns the file that has it.
    """
    try:
        write_common(path, data)
    except InUse:
        spare = next(name for name in spare_names(path) if not name.exists())
        write_common(spare, data)
        _log.warning(f"{path} is open in another program, so the new file is {spare}")
        return spare
    return path


def spare_names(path: Path) -> Iterator[Path]:
    """Names for what cannot be written to `path` now. A double click opens them in the same way."""
    return (path.with_stem(f"{path.stem}.new-{number}") for number in itertools.count(1))


def spares_of(path: Path) -> list[Path]:
    """The files with such names."""
    return sorted(path.parent.glob(f"{path.stem}.new-[0-9]*{path.suffix}"))


def _write_atomically(
    path: Path,
    data: bytes,
    seconds: float | None = None,
    *,
    is_private: bool,
    keeps_rights: bool = False,
) -> None:
    new = draft_path(path)
    try:
        with create(new, is_private=is_private) as file:
            file.write(data)
            file.flush()
            files.sync(file.fileno())
        if keeps_rights:
            copy_ownership(new, path)
        files.replace(new, path, seconds)
    finally:
        discard(new)
    files.sync_folder(path.parent)


def draft_path(path: Path) -> Path:
    """Another process may be writing the same file, so each has a name of its own."""
    return path.with_name(f".nonsuch-{secrets.token_hex(8)}")


def discard(draft: Path) -> None:
    """Delete a file that is of no use any more. If that fails, the caller still goes on."""
    with contextlib.suppress(OSError):
        files.remove(draft, files.MOMENT_SECONDS)
