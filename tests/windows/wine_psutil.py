"""An addition to psutil under Wine, which `wine.py` installs.

`nonsuch check` often asks for the processor time and the ports of each program, in its event loop.
If an answer takes longer with each process of the machine, a test with many programs never ends.
"""

import _winapi
import contextlib
import ctypes
import functools
import socket
import struct
from ctypes.wintypes import HANDLE
from pathlib import Path

from psutil import _common, _psplatform

PROCESS_QUERY_INFORMATION, THREAD_QUERY_INFORMATION = 0x400, 0x40
TICKS_SECOND = 10**7

STATES = dict(
    enumerate(
        "ESTABLISHED SYN_SENT SYN_RECV FIN_WAIT1 FIN_WAIT2 TIME_WAIT"  # noqa: SIM905
        " CLOSE CLOSE_WAIT LAST_ACK LISTEN CLOSING".split(),
        1,
    )
)
"""By their numbers in Linux (net/tcp_states.h)."""

TABLES = {
    "tcp": (socket.AF_INET, socket.SOCK_STREAM),
    "tcp6": (socket.AF_INET6, socket.SOCK_STREAM),
    "udp": (socket.AF_INET, socket.SOCK_DGRAM),
    "udp6": (socket.AF_INET6, socket.SOCK_DGRAM),
}

_next_thread = ctypes.WinDLL("ntdll").NtGetNextThread
_thread_times = ctypes.WinDLL("kernel32").GetThreadTimes
_cpu_times, _net_connections = _psplatform.Process.cpu_times, _psplatform.net_connections


def cpu_times(self):
    """Add up the threads, since for another process Wine 8 gives the caller's own times.

    psutil's `threads` would go through the threads of all processes.
    """
    ticks = 0
    with contextlib.ExitStack() as opened, contextlib.suppress(OSError):  # `_cpu_times` tells why.
        process = HANDLE(_winapi.OpenProcess(PROCESS_QUERY_INFORMATION, False, self.pid))
        opened.callback(_winapi.CloseHandle, process.value)
        thread = HANDLE()
        while not _next_thread(
            process, thread, THREAD_QUERY_INFORMATION, 0, 0, ctypes.byref(thread)
        ):
            opened.callback(_winapi.CloseHandle, thread.value)
            _, _, system, user = times = [ctypes.c_uint64() for _ in range(4)]
            _thread_times(thread, *map(ctypes.byref, times))
            ticks += system.value + user.value
    return _cpu_times(self)._replace(user=ticks / TICKS_SECOND, system=0.0)


def net_connections(kind, _pid=-1):
    """The sockets of the whole machine come from Linux's tables, and have the process 0.

    Wine's own answer takes about twenty times as long if many programs run.
    """
    if _pid != -1:
        return _net_connections(kind, _pid)
    found, (families, types) = [], _common.conn_tmap[kind]
    for name, (family, type_) in TABLES.items():
        if family in families and type_ in types:
            with contextlib.suppress(FileNotFoundError):  # The machine has no IPv6.
                for line in Path("Z:/proc/net", name).read_text(encoding="ascii").splitlines()[1:]:
                    own, other, state = line.split()[1:4]
                    row = _address(family, own), _address(family, other), int(state, 16)
                    found.append(_common.conn_to_ntuple(-1, family, type_, *row, STATES, pid=0))
    return found


@functools.cache
def _address(family, text):
    """`0100007F:0050` is 127.0.0.1, port 80."""
    host, port = map(bytes.fromhex, text.split(":"))
    packed = b"".join(word[::-1] for (word,) in struct.iter_unpack("4s", host))
    return (socket.inet_ntop(family, packed), int.from_bytes(port)) if any(port) else ()


_psplatform.Process.cpu_times, _psplatform.net_connections = cpu_times, net_connections
