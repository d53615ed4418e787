"""A program in a console of its own, and the keys that a person presses there.

On Windows these are real console events, which reach every process of that console. Elsewhere the
program gets a session, and its process group gets the signal.
"""

from __future__ import annotations

import ctypes
import os
import signal
import subprocess
import sys

CTRL_C, CTRL_BREAK = 0, 1
"""The events of Windows. Other systems get SIGINT and SIGTERM. Wine 8 refuses Ctrl-Break."""

# A process can send an event only to its own console, and would get that event too. The event comes
# in a new thread, perhaps late. A normal exit would free `ignore` before that thread calls it.
_PRESS = """
import ctypes, os, sys
process, key = map(int, sys.argv[1:])
kernel = ctypes.WinDLL("kernel32", use_last_error=True)
kernel.FreeConsole()
if not kernel.AttachConsole(process):
    raise ctypes.WinError(ctypes.get_last_error())
ignore = ctypes.WINFUNCTYPE(ctypes.c_int, ctypes.c_uint)(lambda _event: True)
kernel.SetConsoleCtrlHandler(ignore, True)
if not kernel.GenerateConsoleCtrlEvent(key, 0):
    raise ctypes.WinError(ctypes.get_last_error())
kernel.FreeConsole()
print("pressed", flush=True)
os._exit(0)
"""


def start(command, **options) -> subprocess.Popen:
    """`subprocess.Popen`, in a new console without a window."""
    if sys.platform != "win32":
        return subprocess.Popen(command, start_new_session=True, **options)
    # If the tests were started so that they ignore Ctrl-C, the program would inherit that.
    ctypes.windll.kernel32.SetConsoleCtrlHandler(None, False)
    return subprocess.Popen(command, creationflags=subprocess.CREATE_NO_WINDOW, **options)


def press(process: subprocess.Popen, key: int = CTRL_C) -> None:
    """Press a key in the console of a process that `start` has started."""
    if sys.platform != "win32":
        os.killpg(process.pid, signal.SIGINT if key == CTRL_C else signal.SIGTERM)
        return
    command = [sys.executable, "-I", "-S", "-c", _PRESS, str(process.pid), str(key)]
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, timeout=60, check=False
    )
    assert done.stdout.strip() == b"pressed", done.stderr
