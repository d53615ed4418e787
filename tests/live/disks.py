"""Private files, a disk that gets full, and the texts of errors about files.

The disk is as POSIX describes it: `write` takes what fits, and the next one fails.
"""

import errno
import io
import os
import re
import sys

from nonsuch.support.system.quoting import quote
from tests.windows.model_files import access_list

IS_ROOT = sys.platform != "win32" and os.geteuid() == 0


def is_private(path):
    """Whether a file or a folder is for its owner alone."""
    if sys.platform == "win32":  # The system and the administrators are like root.
        return len({user for _, _, user in access_list(path)} - {"SY", "BA"}) == 1
    return path.stat().st_mode & 0o777 == (0o700 if path.is_dir() else 0o600)


def on_sync(monkeypatch, act):
    """Call `act` with the file's handle, in place of each call that waits for the drive."""
    monkeypatch.setattr(os, "fsync", act)
    if sys.platform == "darwin":
        import fcntl

        real = fcntl.fcntl

        def control(handle, request, *more):
            if request == fcntl.F_FULLFSYNC:  # As on a shared folder, which has only `fsync`.
                raise OSError(errno.ENOTSUP, os.strerror(errno.ENOTSUP))
            return real(handle, request, *more)

        monkeypatch.setattr(fcntl, "fcntl", control)


def no_room(_handle):
    """A sync on a full disk."""
    raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))


class FullDisk:
    """An open file on a disk with `room` bytes."""

    def __init__(self, file, room):
        self._file = file
        self._room = room

    def __getattr__(self, name):
        return getattr(self._file, name)

    def write(self, data):
        part = data[: self._room]
        if not part:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        self._room -= len(part)
        return self._file.write(part)


def create_with_room(room):
    """A function that creates a file on a disk with `room` bytes."""

    def create(path):
        return io.BufferedWriter(FullDisk(path.open("xb", buffering=0), room))

    return create


def exactly(text):
    """A pattern for this whole message."""
    return f"^{re.escape(text)}$"


def restore_advice(journal):
    return f"restore a copy (nonsuch journal restore COPY {quote(str(journal))})"


def mend_advice(journal):
    mend = f"nonsuch journal mend {quote(str(journal))}"
    return f"{restore_advice(journal)}, or keep the commits before the damage ({mend})"


def move_advice(journal):
    return f"{restore_advice(journal)}, or move it away to start with an empty one"
