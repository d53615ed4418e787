"""Starts the command of a unit with the rights that systemd would leave it.

    python systemd.py UNIT ROOT

`ROOT` stands for the machine: it has `etc` with the unit's files, and gets `state` and `cache`. The
rules are those of systemd.exec(5). The groups of system calls come from systemd itself, and
libseccomp makes the filters, as for systemd. It needs root, for a mount namespace.
"""

from __future__ import annotations

import ctypes
import errno
import mmap
import os
import re
import resource
import shlex
import socket
import subprocess
import sys
from collections import defaultdict
from pathlib import Path

NOT_APPLIED = {
    # They are for the service manager.
    *("Description", "After", "Wants", "WantedBy", "StartLimitIntervalSec"),
    *("KillSignal", "Restart", "RestartSec", "Slice", "CPUWeight"),
    # Here a forbidden call kills, so that a test notices it.
    "SystemCallErrorNumber",
    # They follow from the user without rights, the read-only files, or the filter.
    *("CapabilityBoundingSet", "NoNewPrivileges", "PrivateDevices", "ProtectClock"),
    *("ProtectControlGroups", "ProtectHostname", "ProtectKernelLogs", "ProtectKernelModules"),
    *("ProtectKernelTunables", "RestrictRealtime", "SystemCallArchitectures"),
    # The tests' own Python may be in a home folder.
    "ProtectHome",
}

REFUSED = {
    "LockPersonality": {"personality": errno.EPERM},
    "RestrictNamespaces": {"unshare": errno.EPERM, "setns": errno.EPERM, "clone3": errno.ENOSYS},
    "RestrictSUIDSGID": {"openat2": errno.ENOSYS},
}
"""Calls that fail with these settings, and their errors."""

USER = 61_184
"""The first number that `DynamicUser` gives out. /etc/passwd does not have it."""

CLONE_NEWNS, CLONE_NEWUSER = 0x20000, 0x10000000
MOUNT_SETATTR, AT_FDCWD, AT_RECURSIVE = 442, -100, 0x8000
ALLOW, KILL, FAIL = 0x7FFF0000, 0x80000000, 0x50000
EQUAL, MASKED_EQUAL = 4, 7
"""From the headers of Linux, and seccomp.h."""

libc = ctypes.CDLL(None)


class Unit:
    """The settings of a unit. Each is taken once, so that none can be overlooked."""

    def __init__(self, text: str) -> None:
        self.left: defaultdict[str, list[str]] = defaultdict(list)
        for name, value in re.findall(r"^(\w+)=(.*)", text.replace("\\\n", " "), re.MULTILINE):
            if name not in NOT_APPLIED:
                # An empty value, as in a drop-in file, removes the earlier ones.
                self.left[name] = [*self.left[name], value] if value else []

    def lines(self, name: str) -> list[str]:
        return self.left.pop(name, [])

    def value(self, name: str) -> str:
        return " ".join(self.lines(name))


# Files and the user.


def prepare(unit: Unit, root: Path) -> tuple[dict[str, str], list[Path]]:
    """Make the service's files. Returns its variables, and the folders that it may write to."""
    (root / "credentials").mkdir(exist_ok=True)
    for name, file in (line.split(":/") for line in unit.lines("LoadCredential")):
        copy = root / "credentials" / name
        copy.write_bytes((root / file).read_bytes())
        copy.chmod(0o400)
    writable = [root / "state" / name for name in unit.lines("StateDirectory")]
    writable += [root / "cache" / name for name in unit.lines("CacheDirectory")]
    writable += [root / "tmp"] if unit.value("PrivateTmp") else []
    mode = int(unit.value("StateDirectoryMode") or "755", 8)
    for folder in writable:
        folder.mkdir(mode, parents=True, exist_ok=True)
    lines = ["PATH=/usr/bin:/bin", f"TMPDIR={root / 'tmp'}", *unit.lines("Environment")]
    for file in (root / name.lstrip("-/") for name in unit.lines("EnvironmentFile")):
        lines += file.read_text().splitlines() if file.exists() else []
    return dict(line.split("=", 1) for line in lines), writable


def protect_files(unit: Unit, writable: list[Path]) -> None:
    assert libc.unshare(CLONE_NEWNS) == 0
    mount("--make-rprivate", "/")
    for folder in writable:
        mount("--bind", folder, folder)
    assert unit.value("ProtectSystem") == "strict"
    set_read_only(Path("/"), is_read_only=True)
    for folder in writable:
        set_read_only(folder, is_read_only=False)
    hidden = f"subset={unit.value('ProcSubset')},hidepid={unit.value('ProtectProc')}"
    mount("-t", "proc", "-o", hidden, "proc", "/proc")


def mount(*arguments: object) -> None:
    subprocess.run(["mount", "--no-mtab", *map(str, arguments)], check=True)


def set_read_only(folder: Path, *, is_read_only: bool) -> None:
    change = (ctypes.c_uint64 * 4)(is_read_only, not is_read_only)
    where = ctypes.c_long(AT_FDCWD), bytes(folder), ctypes.c_long(AT_RECURSIVE)
    assert libc.syscall(MOUNT_SETATTR, *where, change, ctypes.c_size_t(32)) == 0


def change_user(unit: Unit) -> None:
    """Become a user without a name and capabilities, who can still read the tests' Python."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(int(unit.value("LimitNOFILE")), most),) * 2)
    os.umask(int(unit.value("UMask"), 8))
    os.chdir("/")
    assert unit.value("DynamicUser") == "yes"
    assert libc.unshare(CLONE_NEWUSER) == 0
    Path("/proc/self/setgroups").write_text("deny")
    for name in ("uid_map", "gid_map"):
        Path("/proc/self", name).write_text(f"{USER} 0 1")


# System calls.


class Comparison(ctypes.Structure):
    _fields_ = (
        *(("argument", ctypes.c_uint), ("operator", ctypes.c_int)),
        *(("first", ctypes.c_uint64), ("second", ctypes.c_uint64)),
    )


Rule = tuple[int, str, Comparison | None]
"""What happens, to which call, and for which arguments."""


def known_groups() -> dict[str, list[str]]:
    command = ["systemd-analyze", "syscall-filter"]
    listed = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    parts = (re.sub("#.*", "", part).split() for part in listed.split("\n\n"))
    return {words[0]: words[1:] for words in parts if words}


def calls_of(names: list[str], groups: dict[str, list[str]]) -> set[str]:
    sets = (calls_of(groups[name], groups) if name[0] == "@" else {name} for name in names)
    return set().union(*sets)


def allowed_calls(unit: Unit) -> list[Rule]:
    groups = known_groups()
    calls = calls_of(["@default"], groups)
    for line in unit.lines("SystemCallFilter"):
        named = calls_of(line.lstrip("~").split(), groups)
        calls = calls - named if line[0] == "~" else calls | named
    return [(ALLOW, call, None) for call in calls]


def refused_calls(unit: Unit) -> list[Rule]:
    families = {getattr(socket, name) for name in unit.value("RestrictAddressFamilies").split()}
    rules: list[Rule] = [
        (FAIL | errno.EAFNOSUPPORT, "socket", Comparison(0, EQUAL, family))
        for family in set(range(64)) - families
    ]
    if unit.value("MemoryDenyWriteExecute"):
        run, write = mmap.PROT_EXEC, mmap.PROT_WRITE
        for call, bits in (("mmap", run | write), ("mprotect", run), ("pkey_mprotect", run)):
            rules.append((FAIL | errno.EPERM, call, Comparison(2, MASKED_EQUAL, bits, bits)))
    for setting, calls in REFUSED.items():
        if unit.value(setting):
            rules += [(FAIL | error, call, None) for call, error in calls.items()]
    return rules


def load_filter(otherwise: int, rules: list[Rule]) -> None:
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    made = ctypes.c_void_p(seccomp.seccomp_init(otherwise))
    for action, call, comparison in rules:
        number = seccomp.seccomp_syscall_resolve_name(call.encode())
        if number >= 0:  # Otherwise this processor does not have the call.
            compared = (0, None) if comparison is None else (1, ctypes.byref(comparison))
            assert seccomp.seccomp_rule_add_array(made, action, number, *compared) == 0, call
    assert seccomp.seccomp_load(made) == 0


def main(file: Path, root: Path) -> None:
    text = file.read_text()
    for specifier, folder in (("%d", "credentials"), ("%S", "state"), ("%C", "cache")):
        text = text.replace(specifier, str(root / folder))
    unit = Unit(text.replace("=/opt/nonsuch/bin/", f"={Path(sys.executable).parent}/"))
    command = shlex.split(unit.value("ExecStart"))
    variables, writable = prepare(unit, root)
    refused, allowed = refused_calls(unit), allowed_calls(unit)
    protect_files(unit, writable)
    change_user(unit)
    assert not unit.left, f"this model does not know {', '.join(unit.left)}"
    load_filter(ALLOW, refused)
    load_filter(KILL, allowed)
    os.execve(command[0], command, variables)


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]))
