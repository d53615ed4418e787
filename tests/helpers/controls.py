"""What tests do to processes, on every system: start, interrupt, freeze and list them.

On Windows, `nonsuch.exe` and the `python.exe` of an environment are launchers: each starts another
process and waits for it. These functions take the number of a launcher for that of its Python.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
import subprocess
import sys
from pathlib import Path

import psutil

from tests.windows import consoles

WINDOWS = sys.platform == "win32"

QUERY_LIMITED_INFORMATION = 0x1000

KILLED = int(signal.SIGTERM) if WINDOWS else -signal.SIGKILL
"""The exit status after `kill`."""


def start(command, **options) -> subprocess.Popen:
    """`subprocess.Popen` for a process that may get `send`."""
    return (consoles.start if WINDOWS else subprocess.Popen)(command, **options)


def python_path(*folders) -> str:
    """PYTHONPATH with these folders first. A child may need the rest to find the package."""
    return os.pathsep.join(filter(None, (*map(str, folders), os.environ.get("PYTHONPATH"))))


def send(process, number: int) -> None:
    """Send a signal. On Windows, SIGINT and SIGTERM are both Ctrl-C: Wine has no Ctrl-Break."""
    if not WINDOWS:
        process.send_signal(number)
    elif process.poll() is None:
        assert number in (signal.SIGINT, signal.SIGTERM)
        consoles.press(process)


def freeze(number: int) -> None:
    """Stop a process until `thaw`."""
    with contextlib.suppress(psutil.NoSuchProcess):
        _real(number).suspend()


def thaw(number: int) -> None:
    """Let a process go on, if it is frozen."""
    with contextlib.suppress(psutil.NoSuchProcess):
        _real(number).resume()


def kill(number: int) -> None:
    """End a process at once."""
    _real(number).kill()


def kill_all(process: subprocess.Popen) -> None:
    """End a process that has `start_new_session`, and all that it has started."""
    with contextlib.suppress(ProcessLookupError, psutil.NoSuchProcess):
        if not WINDOWS:
            os.killpg(process.pid, signal.SIGKILL)
        elif process.poll() is None:
            for each in psutil.Process(process.pid).children(recursive=True):
                with contextlib.suppress(psutil.Error):
                    each.kill()
            process.kill()


def children(number: int) -> list[int]:
    """The processes that a process has started."""
    with contextlib.suppress(psutil.NoSuchProcess):
        return [each.pid for each in _children(_real(number))]
    return []


def descendants(number: int) -> list[psutil.Process]:
    """Its children, their children, and so on."""
    return _real(number).children(recursive=True)


def arguments_of(number: int) -> list[str]:
    """The command line of a process."""
    return psutil.Process(number).cmdline()


def living(numbers: list[int]) -> set[int]:
    """Those that run. A process that has ended does not, even if its parent has not noticed."""
    found = set()
    for number in numbers:
        with contextlib.suppress(psutil.NoSuchProcess):
            if psutil.Process(number).status() != psutil.STATUS_ZOMBIE:
                found.add(number)
    return found


def text_of(output: bytes) -> str:
    """What a program has printed, with the ends of lines that Python's strings have."""
    return output.decode(errors="backslashreplace").replace(os.linesep, "\n")


def _children(process: psutil.Process) -> list[psutil.Process]:
    """Windows also starts a process for each console."""
    found = process.children()
    return [each for each in found if not WINDOWS or _program(each).name.lower() != "conhost.exe"]


def _program(process: psutil.Process) -> Path:
    """On Windows, the file of a process that still runs. psutil's way fails under Wine 8."""
    kernel, name = ctypes.windll.kernel32, ctypes.create_unicode_buffer(1024)
    handle = kernel.OpenProcess(QUERY_LIMITED_INFORMATION, False, process.pid)
    kernel.QueryFullProcessImageNameW(handle, 0, name, ctypes.byref(ctypes.c_ulong(len(name))))
    kernel.CloseHandle(handle)
    return Path(name.value)


def _real(number: int) -> psutil.Process:
    process = psutil.Process(number)
    while WINDOWS and _program(process).parent.name == "Scripts":
        if not (started := _children(process)):
            break
        (process,) = started
    return process
