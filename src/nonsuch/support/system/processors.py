"""The processors of this machine, and what a system asks of code that is generated for them."""

from __future__ import annotations

import ctypes
import mmap
import os
import platform
import sys

_AT_HWCAP, _AT_HWCAP2 = 16, 26
_HWCAP_BITS = {
    "neon": 1 << 1,
    "sha2": 1 << 5 | 1 << 6,
    "sha3": 1 << 17 | 1 << 21,
    "sve": 1 << 22,
    "sve2": 1 << 22 | 1 << 64 + 1,
}
"""Linux's elf.h, and its asm/hwcap.h for arm64, with HWCAP2 from bit 64.

LLVM's `sha2` includes SHA-1, and its `sha3` includes SHA-512. SVE2 needs the bit of SVE too: on an
Apple M4, some versions of Linux set only that of SVE2.
"""

if sys.platform == "win32":
    # A function with more than 4 KB of stack calls `__chkstk` in a DLL. The small model cannot
    # reach that, and LLVM aborts. These options also make llvmlite emit ELF, as its loader needs.
    CODE_MODEL = {"reloc": "static", "codemodel": "jitdefault"}
else:
    CODE_MODEL = {"reloc": "pic", "codemodel": "small"}

CUDA_LIBRARY = "nvcuda.dll" if sys.platform == "win32" else "libcuda.so.1"
"""NVIDIA's driver. Without the number, the name may lead to a stub of the toolkit."""


def architecture() -> str:
    """The architecture of this process as LLVM spells it: "x86_64", "aarch64" …"""
    if sys.platform == "win32":
        import sysconfig

        # `platform` names the machine, but Windows on ARM also runs a Python for x86-64.
        machine = sysconfig.get_platform().removeprefix("win-").replace("win32", "x86")
    else:
        machine = platform.machine().lower()
    return {"amd64": "x86_64", "arm64": "aarch64"}.get(machine, machine)


def can_read_model() -> bool:
    """False if LLVM cannot read the model of the processor, and would complain on standard error.

    On arm64 it reads /proc/cpuinfo, which a service may not see (`ProcSubset=pid`).
    """
    return not _is_arm64_linux() or os.access("/proc/cpuinfo", os.R_OK)


def may_trust_model() -> bool:
    """Whether code may be generated for the processor's model, less the features named as absent.

    A hypervisor or a kernel may switch off what the model has. On x86-64, LLVM names all that is
    absent. On arm64 it does not, and only macOS enables all features of each model.
    """
    return architecture() != "aarch64" or sys.platform == "darwin"


def reported_features() -> dict[str, bool]:
    """All features that code may use, by LLVM's names; empty if the system does not report them."""
    if not _is_arm64_linux():
        return {}
    getauxval = ctypes.CDLL(None).getauxval
    getauxval.argtypes, getauxval.restype = (ctypes.c_ulong,), ctypes.c_ulong
    return arm64_features(getauxval(_AT_HWCAP) | getauxval(_AT_HWCAP2) << 64)


def _is_arm64_linux() -> bool:
    return sys.platform == "linux" and architecture() == "aarch64" and sys.maxsize > 2**32


def arm64_features(capabilities: int) -> dict[str, bool]:
    """What an arm64 processor has, from the words that Linux gives each process."""
    return {name: capabilities & bits == bits for name, bits in _HWCAP_BITS.items()}


def why_no_new_code() -> str:
    """Why this process cannot run code that it has written; an empty text if it can.

    systemd's MemoryDenyWriteExecute, SELinux and Windows' Arbitrary Code Guard forbid it. LLVM does
    not look whether it was allowed to, and crashes. So this does with one page what LLVM does.
    """
    try:
        _make_page_executable()
    except OSError as error:
        rule = "Arbitrary Code Guard" if sys.platform == "win32" else "MemoryDenyWriteExecute"
        return f"this process may not make memory executable ({rule}?): {error.strerror}"
    return ""


if sys.platform == "win32":
    from ctypes.wintypes import BOOL, DWORD, LPVOID

    from nonsuch.support.system.win32 import Function

    _MEM_COMMIT_AND_RESERVE, _MEM_RELEASE = 0x3000, 0x8000
    _PAGE_READWRITE, _PAGE_EXECUTE_READ = 0x04, 0x20

    _allocate = Function("VirtualAlloc", LPVOID, LPVOID, ctypes.c_size_t, DWORD, DWORD)
    _protect = Function("VirtualProtect", BOOL, LPVOID, ctypes.c_size_t, DWORD, LPVOID)
    _free = Function("VirtualFree", BOOL, LPVOID, ctypes.c_size_t, DWORD)

    def _make_page_executable() -> None:
        address = _allocate(None, mmap.PAGESIZE, _MEM_COMMIT_AND_RESERVE, _PAGE_READWRITE)
        try:
            _protect(address, mmap.PAGESIZE, _PAGE_EXECUTE_READ, ctypes.byref(DWORD()))
        finally:
            _free(address, 0, _MEM_RELEASE)

else:

    def _make_page_executable() -> None:
        page = mmap.mmap(-1, mmap.PAGESIZE, prot=mmap.PROT_READ | mmap.PROT_WRITE)
        address = ctypes.addressof(ctypes.c_char.from_buffer(page))
        protect = ctypes.CDLL(None, use_errno=True).mprotect
        protect.argtypes = (ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int)
        if protect(address, mmap.PAGESIZE, mmap.PROT_READ | mmap.PROT_EXEC):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
