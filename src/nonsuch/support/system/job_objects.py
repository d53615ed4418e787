"""A process on Windows with all that it starts, in a job object.

Windows kills the processes of a job when the last handle of the job is closed. Only the parent has
one, so they end with the parent, whatever ends it. A process starts suspended, and runs only after
it is in its job: so none of its children is outside.

No signal asks a process on Windows to end. A job has a named event for that instead.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
from ctypes.wintypes import BOOL, DWORD, HANDLE, LPCWSTR, LPVOID, UINT

from nonsuch.support.system.win32 import Function, close_handle

CREATION_FLAGS = 0x4 | 0x200
"""CREATE_SUSPENDED and CREATE_NEW_PROCESS_GROUP. Such a process does not get Ctrl-C."""

PROCESSES_MAX = 4096
"""Processes of one job that are listed. All are killed, listed or not."""

EVENT_PREFIX = "nonsuch-end-"

_LIMITS, _PROCESS_LIST = 9, 3
"""JobObjectExtendedLimitInformation and JobObjectBasicProcessIdList."""

_KILL_ON_CLOSE = 0x2000
_MAY_ADOPT = 0x1 | 0x100 | 0x800
"""PROCESS_TERMINATE, PROCESS_SET_QUOTA and PROCESS_SUSPEND_RESUME."""

_SYNCHRONIZE = 0x100000
_FOREVER = 0xFFFFFFFF

_create_job = Function("CreateJobObjectW", HANDLE, LPVOID, LPCWSTR)
_set_job = Function("SetInformationJobObject", BOOL, HANDLE, ctypes.c_int, LPVOID, DWORD)
_read_job = Function("QueryInformationJobObject", BOOL, HANDLE, ctypes.c_int, LPVOID, DWORD, LPVOID)
_assign = Function("AssignProcessToJobObject", BOOL, HANDLE, HANDLE)
_kill_job = Function("TerminateJobObject", BOOL, HANDLE, UINT)
_open_process = Function("OpenProcess", HANDLE, DWORD, BOOL, DWORD)
_suspend = Function("NtSuspendProcess", ctypes.c_long, HANDLE, library="ntdll", failure=None)
_resume = Function("NtResumeProcess", ctypes.c_long, HANDLE, library="ntdll", failure=None)
_create_event = Function("CreateEventW", HANDLE, LPVOID, BOOL, BOOL, LPCWSTR)
_open_event = Function("OpenEventW", HANDLE, DWORD, BOOL, LPCWSTR)
_set_event = Function("SetEvent", BOOL, HANDLE)
_wait = Function("WaitForSingleObject", DWORD, HANDLE, DWORD, failure=_FOREVER)


class _Limits(ctypes.Structure):
    """JOBOBJECT_EXTENDED_LIMIT_INFORMATION."""

    _fields_ = (
        ("times", ctypes.c_int64 * 2),
        ("flags", DWORD),
        ("basic", ctypes.c_size_t * 4),
        ("classes", DWORD * 2),
        ("counters", ctypes.c_uint64 * 6),
        ("memory", ctypes.c_size_t * 4),
    )


class _ProcessList(ctypes.Structure):
    """JOBOBJECT_BASIC_PROCESS_ID_LIST."""

    _fields_ = (("all", DWORD), ("listed", DWORD), ("numbers", ctypes.c_size_t * PROCESSES_MAX))


class JobObject:
    """A job object, and the `event` that asks its processes to end. Raises `OSError`."""

    def __init__(self) -> None:
        self.event = EVENT_PREFIX + os.urandom(16).hex()
        self._event = _create_event(None, True, False, self.event)
        self._job = _create_job(None, None)
        self._set_limit_flags(_KILL_ON_CLOSE)
        self._frozen: dict[int, int] = {}

    def _set_limit_flags(self, flags: int) -> None:
        limits = _Limits(flags=flags)
        _set_job(self._job, _LIMITS, ctypes.byref(limits), ctypes.sizeof(limits))

    def adopt(self, pid: int) -> None:
        """Take a process in, and let it run if it has started suspended."""
        process = _open_process(_MAY_ADOPT, False, pid)
        try:
            _assign(self._job, process)
            _resume(process)
        finally:
            close_handle(process)

    def numbers(self) -> list[int]:
        """The numbers of its processes that have not ended."""
        listing = _ProcessList()
        with contextlib.suppress(OSError):  # There are more, and the list has the first ones.
            _read_job(self._job, _PROCESS_LIST, ctypes.byref(listing), ctypes.sizeof(listing), None)
        return list(listing.numbers[: listing.listed])

    def terminate(self) -> None:
        """Set the event."""
        _set_event(self._event)

    def kill(self, status: int) -> None:
        """Kill all its processes, which get this exit status."""
        _kill_job(self._job, status)

    def freeze(self) -> None:
        """Suspend each process once: Windows counts how often that was done."""
        for _ in range(2):  # A process may start another one before it is suspended.
            for pid in set(self.numbers()) - self._frozen.keys():
                with contextlib.suppress(OSError):  # It has ended.
                    self._frozen[pid] = _open_process(_MAY_ADOPT, False, pid)
                    _suspend(self._frozen[pid])

    def thaw(self) -> None:
        """Let the suspended processes continue."""
        while self._frozen:
            _, process = self._frozen.popitem()
            _resume(process)
            close_handle(process)

    def close(self) -> None:
        """Let the processes that remain run on alone."""
        self.thaw()
        self._set_limit_flags(0)
        close_handle(self._job)
        close_handle(self._event)


def wait_for_event(event: str) -> None:
    """In a process of a job: return when this event is set. Raises `OSError` if it is gone."""
    _wait(_open_event(_SYNCHRONIZE, False, event), _FOREVER)
