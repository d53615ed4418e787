"""What a system reports of another program: its processes, and whether they want to run."""

from __future__ import annotations

import contextlib
import math
import os
import sys
from collections.abc import Collection, Iterator
from pathlib import Path
from time import monotonic

import psutil

from nonsuch.support.system.processes import Group
from nonsuch.support.system.sockets import listeners

BUSY_PART = 0.9
"""If all processors are in use for this part of the time, programs probably wait for one."""

TURN_SECONDS = 1.0
"""Even on a busy machine, a program that wants a processor gets one within this time."""

GONE = (psutil.Error, OSError)
"""What psutil raises for a process that has ended, or that belongs to another user."""


class Activity:
    """Watches the program of a `group`. Make it before the start, which must set the `mark`.

    Windows knows the processes of a group. Elsewhere they are those of its session, their children,
    and all that have inherited the mark, a variable with its value. So a child is found after it
    has left its parent and its session.
    """

    def __init__(self, group: Group, mark: tuple[str, str]) -> None:
        self._group, self._mark = group, mark
        self._seen = set(self._candidate_pids())
        self._machine = psutil.cpu_times()
        self._is_busy = True
        self._used_at = -math.inf

    def _candidate_pids(self) -> Collection[int]:
        if sys.platform == "win32":
            return self._group.numbers()
        else:
            numbers: list[int] = psutil.pids()
            return numbers

    def new_processes(self, members: Collection[psutil.Process]) -> Iterator[psutil.Process]:
        """Those that have begun since the last call. The caller adds each to the `members` ones."""
        running = set(self._candidate_pids())
        for pid in sorted(running - self._seen):
            with contextlib.suppress(*GONE):
                if self._is_member(process := psutil.Process(pid), members):
                    yield process
        self._seen = running

    def _is_member(self, process: psutil.Process, members: Collection[psutil.Process]) -> bool:
        if sys.platform == "win32":
            return True
        else:
            first, (name, value) = self._group.number, self._mark
            if process.pid == first or process.ppid() in {member.pid for member in members}:
                return True
            return os.getsid(process.pid) == first or variable_of(process, name) == value

    def is_runnable(self, processes: Collection[psutil.Process], used_seconds: float) -> bool:
        """Whether a thread runs, or waits for a processor or the disk.

        Only Linux reports that. Elsewhere it is assumed if no processor is idle, and the program is
        new or has had one lately. `used_seconds` is its processor time since the last call.
        """
        if sys.platform == "linux":
            folders = (Path(f"/proc/{process.pid}/task") for process in processes)
            threads = (thread for folder in folders for thread in _thread_folders(folder))
            return any(map(_is_thread_runnable, threads))
        elif sys.platform == "darwin" and any(map(_is_stopped, processes)):
            return True
        else:
            if used_seconds or self._used_at == -math.inf:
                self._used_at = monotonic()
            before, self._machine = self._machine, psutil.cpu_times()
            idle, total = self._machine.idle - before.idle, sum(self._machine) - sum(before)
            if total:  # macOS repeats its last answer if a program asks often.
                self._is_busy = bool(idle <= (1 - BUSY_PART) * total)
            return self._is_busy and monotonic() < self._used_at + TURN_SECONDS

    def kill(self, members: Collection[psutil.Process]) -> bool:
        """Kill its processes. Returns whether one had not ended: it may still have its ports."""
        if sys.platform == "win32":
            self._group.kill()
            return bool(self._group.numbers())
        else:
            return bool([process for process in members if kill(process)])


def variable_of(process: psutil.Process, name: str) -> str:
    """The value of a variable in a process; empty if the system does not report it."""
    with contextlib.suppress(*GONE, SystemError):  # On macOS, psutil raises this one too.
        return str(process.environ().get(name, ""))
    return ""


def kill(process: psutil.Process) -> bool:
    """Kill a process. False if it had ended, or if this user may not kill it."""
    with contextlib.suppress(*GONE):
        # The first thread may be a zombie while others still hold the ports.
        if process.status() != psutil.STATUS_ZOMBIE or process.num_threads() > 1:
            process.kill()
            return True
    return False


def _is_stopped(process: psutil.Process) -> bool:
    """A stopped program cannot answer, so its silence is no mistake."""
    with contextlib.suppress(*GONE):
        return bool(process.status() == psutil.STATUS_STOPPED)
    return False


def _thread_folders(folder: Path) -> list[Path]:
    with contextlib.suppress(OSError):
        return list(folder.iterdir())
    return []


def _is_thread_runnable(folder: Path) -> bool:
    """By the state in its file `stat`: running, disk sleep or stopped (proc_pid_stat(5))."""
    with contextlib.suppress(OSError):
        return (folder / "stat").read_bytes().rpartition(b") ")[2][:1] in (b"R", b"D", b"T")
    return False


def count_wakeups(process: psutil.Process) -> int:
    """How often its threads have woken from a sleep; on Linux without the timer thread of Java."""
    threads = [process]
    if sys.platform == "linux":
        all_threads = (psutil.Process(thread.id) for thread in process.threads())
        threads = [thread for thread in all_threads if not thread.name().startswith("VM Periodic")]
    return sum(thread.num_ctx_switches().voluntary for thread in threads)


def memory_bytes(processes: Collection[psutil.Process], exact_above: int) -> int:
    """The memory in use. Shared pages count for each process, unless the sum is `exact_above`."""
    sizes = {}
    for process in processes:
        with contextlib.suppress(*GONE):
            sizes[process] = process.memory_info().rss
    if sum(sizes.values()) > exact_above and len(sizes) > 1:
        for process in sizes:
            with contextlib.suppress(*GONE):
                exact = process.memory_full_info()  # Slow: it reads all page tables.
                sizes[process] = getattr(exact, "pss", exact.uss)
    return sum(sizes.values())


def open_paths(processes: Collection[psutil.Process]) -> Iterator[str]:
    """The files that these processes have open; none on Windows, since that call may hang."""
    for process in () if sys.platform == "win32" else processes:
        with contextlib.suppress(*GONE):
            yield from (file.path for file in process.open_files())


def addresses_of(processes: Collection[psutil.Process], protocol: str) -> list[tuple[str, int]]:
    """The addresses at which these processes listen for "tcp" or "udp".

    On Windows these are the addresses of all processes, since the system itself listens for some
    programs (WSL, Docker, the HTTP server of .NET).
    """
    if sys.platform == "win32":
        return listeners(protocol)
    else:
        addresses: list[tuple[str, int]] = []
        for process in processes:
            with contextlib.suppress(*GONE):
                sockets = (sock for sock in process.net_connections(protocol) if not sock.raddr)
                addresses += (sock.laddr for sock in sockets if sock.status != psutil.CONN_CLOSE)
        # Java's sockets for 127.0.0.1 are at ::ffff:127.0.0.1, which macOS shows as ::127.0.0.1.
        return [(ip.rpartition(":")[2] if "." in ip else ip, port) for ip, port in addresses]
