"""Standard input, output and error: terminals, pipes and files, and their encodings.

Each command imports this file, so it imports `ctypes` and `win32.py` only on Windows.
"""

from __future__ import annotations

import errno
import io
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, TextIO

if TYPE_CHECKING:
    from _typeshed import ReadableBuffer

READ_BYTES = 2**16

_ESCAPE_SEQUENCES = 0x1 | 0x4
"""ENABLE_PROCESSED_OUTPUT and ENABLE_VIRTUAL_TERMINAL_PROCESSING, which Windows 10 has added."""


class _RedirectedStream(io.FileIO):
    """A standard stream of Windows that is a file, a pipe or NUL."""

    def isatty(self) -> bool:
        return False  # Windows calls NUL a terminal.

    def write(self, data: ReadableBuffer, /) -> int:
        try:
            return super().write(data)
        except OSError as error:
            if error.errno == errno.EINVAL:  # The C library has no number for ERROR_NO_DATA.
                raise BrokenPipeError(errno.EPIPE, os.strerror(errno.EPIPE)) from None
            raise


def prepare_streams() -> None:
    """Let redirected streams behave on Windows as they do elsewhere.

    They are in UTF-8 unless PYTHONIOENCODING names an encoding, lines end with a line feed alone,
    and a pipe without a reader raises `BrokenPipeError`.
    """
    if sys.platform == "win32":
        for name in ("stdin", "stdout", "stderr"):
            old = getattr(sys, name)
            if old is None or old is not getattr(sys, f"__{name}__") or _mode_of(old) is not None:
                continue
            old.flush()
            raw = _RedirectedStream(old.fileno(), old.mode, closefd=False)
            new = io.TextIOWrapper(
                io.BufferedReader(raw) if raw.readable() else io.BufferedWriter(raw),
                _python_io_encoding() or "utf-8",
                old.errors,
                newline="\n",
                line_buffering=old.line_buffering or old.write_through,
            )
            setattr(sys, name, new)


def may_be_recoded(stream: TextIO) -> bool:
    """Whether the reader of this stream may take its UTF-8 for another encoding.

    PowerShell decodes a program's output with the code page of the console, such as 437.
    """
    raw = getattr(getattr(stream, "buffer", None), "raw", None)
    return isinstance(raw, _RedirectedStream) and not _python_io_encoding()


def _python_io_encoding() -> str:
    return os.environ.get("PYTHONIOENCODING", "").partition(":")[0]


def lacks_escape_codes(stream: TextIO | None) -> bool:
    """Whether this is a console that cannot be switched to escape sequences for colours."""
    if sys.platform == "win32":
        import msvcrt

        from nonsuch.support.system.win32 import set_console_mode

        if stream is not None and (mode := _mode_of(stream)) is not None:
            handle = msvcrt.get_osfhandle(stream.fileno())
            return not set_console_mode(handle, mode | _ESCAPE_SEQUENCES)
    return False


def has_few_symbols() -> bool:
    """Whether this may be the old console of Windows, whose fonts have no Braille dots."""
    if sys.platform == "win32":
        return {"WT_SESSION", "TERM_PROGRAM"}.isdisjoint(os.environ)
    else:
        return False


def _mode_of(stream: TextIO) -> int | None:
    """The mode of a console of Windows; None for every other stream."""
    if sys.platform == "win32":
        import ctypes.wintypes
        import msvcrt

        from nonsuch.support.system.win32 import get_console_mode

        mode = ctypes.wintypes.DWORD()
        with suppress(OSError, ValueError):
            if get_console_mode(msvcrt.get_osfhandle(stream.fileno()), ctypes.byref(mode)):
                return mode.value
    return None


def is_in_background(stream: TextIO | None) -> bool:
    """Whether the shell of this terminal runs this process as a job in the background."""
    if sys.platform != "win32" and stream is not None:
        with suppress(OSError, ValueError, AttributeError):
            return os.tcgetpgrp(stream.fileno()) != os.getpgrp()
    return False


def detach_stdin() -> int:
    """A descriptor for what was standard input, for a thread that waits for it.

    Windows does one thing with a pipe at a time. A library that is loaded looks at standard input,
    and would hang until that thread has read something (CPython issue 78961).
    """
    if sys.platform == "win32":
        descriptor, null = os.dup(0), os.open(os.devnull, os.O_RDONLY)
        os.dup2(null, 0)
        os.close(null)
        return descriptor
    else:
        return 0


def input_chunks(descriptor: int) -> Iterator[bytes]:
    """The bytes of a terminal, a pipe or a file as they arrive; typed text is UTF-8 on Windows.

    Call it in the main thread, and read in a daemon thread. The reader holds no lock that Python
    needs when it exits.
    """
    if sys.platform == "win32":
        if descriptor == 0 and not os.isatty(descriptor):
            descriptor = detach_stdin()
    else:
        # Otherwise the system would stop a background job that reads from its terminal.
        signal.signal(signal.SIGTTIN, signal.SIG_IGN)
    return _read_chunks(descriptor)


def _read_chunks(descriptor: int) -> Iterator[bytes]:
    """On Windows, `os.read` would use the console's code page, and end a file at a byte 0x1a."""
    # An OSError: the terminal was closed.
    with suppress(OSError), open(descriptor, "rb", buffering=0, closefd=False) as stream:
        while piece := stream.read(READ_BYTES):
            yield piece
