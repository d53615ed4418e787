"""What the system lets this process use: processors, memory, and threads.

A container or a service sees all processors of its machine, but may use the time of two. Linux says
so in the files of control groups: version 2 has all of a group in one folder, version 1 a tree of
folders for each kind of limit. A group is bound by the groups around it too.
"""

from __future__ import annotations

import ctypes
import functools
import math
import os
import re
import sys
from collections import Counter
from collections.abc import Iterator
from ctypes.wintypes import BOOL, HANDLE, LPVOID
from pathlib import Path

from nonsuch.support.system.win32 import Function

SLURM_VARIABLE = "SLURM_CPUS_PER_TASK"
"""The processors that Slurm has given to a task. Some clusters do not confine the task to them."""

_NUMBER = "[1-9][0-9]{0,5}"

_THIS_PROCESS = -1
_affinity = Function("GetProcessAffinityMask", BOOL, HANDLE, LPVOID, LPVOID)


def thread_limits() -> dict[str, int]:
    """The limits on threads and processes that are set here, by name."""
    limits = {}
    if sys.platform != "win32":
        import resource

        own, _most = resource.getrlimit(resource.RLIMIT_NPROC)
        if own != resource.RLIM_INFINITY:
            limits["ulimit -u"] = own
    words = [_read_file_words(group / "pids.max") for group in _control_groups("pids", Path("/"))]
    allowed = [int(value[0]) for value in words if value and value[0].isdecimal()]
    if allowed:
        limits["the container's pids.max"] = min(allowed)
    return limits


# Processors.


def processor_count() -> int:
    """How many processors this process may use at the same time."""
    # PYTHON_CPU_COUNT and `-X cpu_count` replace Python's count, also by one above the affinity.
    if sys.platform == "linux":
        affinity = len(os.sched_getaffinity(0))
    else:
        affinity = _windows_affinity()
    limits = os.process_cpu_count() or 1, affinity, *_job_processors()
    return min(limit for limit in limits if limit)


def _job_processors() -> Iterator[int]:
    """What each scheduler has given to this job on this node; 0 if it has not said so."""
    yield _slurm_processors()
    yield _number_in("PBS_NUM_PPN")  # Torque.
    yield _number_in("NCPUS") if "PBS_JOBID" in os.environ else 0  # Others use this name too.
    # Grid Engine and LSF count the slots of all nodes, and list the nodes elsewhere.
    yield _number_in("NSLOTS")
    yield _number_in("LSB_DJOB_NUMPROC")
    if path := os.environ.get("PE_HOSTFILE"):
        yield _slots_here(_read_or_empty(Path(path)))
    if hosts := os.environ.get("LSB_MCPU_HOSTS"):
        yield _slots_here(hosts)


def _slots_here(hosts: str) -> int:
    """`hosts` has names, each before its slots. A job's script runs on the first one."""
    import socket  # It is slow to import, and few programs run in such a job.

    slots = Counter[str]()
    for host, count in re.findall(rf"(\S+)[ \t]+({_NUMBER})(?!\S)", hosts):
        slots[host.partition(".")[0]] += int(count)
    return slots[socket.gethostname().partition(".")[0]] or next(iter(slots.values()), 0)


def _slurm_processors() -> int:
    """Those of this task; 0 without Slurm. Without `-c`, the tasks of a node share its number."""
    shared = _number_in("SLURM_CPUS_ON_NODE")
    return _number_in(SLURM_VARIABLE) or math.ceil(shared / _slurm_tasks_here())


def _slurm_tasks_here() -> int:
    """srun(1): "2(x3),1" is three nodes with two tasks, and one with one. A script is alone."""
    index, text = _number_in("SLURM_NODEID"), os.environ.get("SLURM_STEP_TASKS_PER_NODE", "")
    for tasks, nodes in re.findall(rf"({_NUMBER})(?:\(x({_NUMBER})\))?", text):
        index -= int(nodes or 1)
        if index < 0:
            return int(tasks)
    return 1


def _number_in(variable: str) -> int:
    text = os.environ.get(variable, "")
    return int(text) if re.fullmatch(_NUMBER, text) else 0


def installed_processors() -> int:
    """Those of the whole machine. Only a check for typing errors may use this number."""
    return os.cpu_count() or 1


def _windows_affinity() -> int:
    """The processors to which Windows confines this process; 0 if it does not."""
    own, whole = ctypes.c_size_t(), ctypes.c_size_t()
    if sys.platform == "win32":
        _affinity(_THIS_PROCESS, ctypes.byref(own), ctypes.byref(whole))
    # A mask has only one group of up to 64 processors, and a machine may have several.
    return 0 if own.value == whole.value else own.value.bit_count()


@functools.cache
def processor_quota(root: Path = Path("/")) -> float:
    """How many processors' time this process may use; infinite if that is not limited.

    `root` is where the system's own files are.
    """
    return min(map(_group_cpu_quota, _control_groups("cpu", root)), default=math.inf)


def _group_cpu_quota(group: Path) -> float:
    words = _read_file_words(group / "cpu.max") or [
        *_read_file_words(group / "cpu.cfs_quota_us"),
        *_read_file_words(group / "cpu.cfs_period_us"),
    ]
    try:
        quota, period = map(int, words)
    except ValueError:  # There is no such file, or it says "max".
        return math.inf
    return quota / period if quota > 0 and period > 0 else math.inf


# Memory.


@functools.cache
def memory_limit(root: Path = Path("/")) -> int:
    """The bytes that this process may use: those of the machine, unless it has a lower limit."""
    if sys.platform == "win32":
        import psutil  # It is slow to import, and few searches ask.

        limits: list[int] = [psutil.virtual_memory().total]
    else:
        import resource

        # psutil reads /proc/meminfo, which a service with `ProcSubset=pid` does not see.
        limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
        own, _most = resource.getrlimit(resource.RLIMIT_AS)
        limits += [] if own == resource.RLIM_INFINITY else [own]
    for group in _control_groups("memory", root):
        for name in ("memory.max", "memory.high", "memory.limit_in_bytes"):
            limits += [int(word) for word in _read_file_words(group / name) if word.isdecimal()]
    return min(limits)


# Control groups.


def _control_groups(kind: str, root: Path) -> Iterator[Path]:
    """The folders of the groups that limit this process, from the innermost to the outermost.

    In a container of version 1, a group's name is that outside, but the folders begin with the
    container's own group. So the folder is the longest end of the name that exists.
    """
    for line in _read_or_empty(root / "proc/self/cgroup").splitlines():
        _number, kinds, name = line.split(":", 2)
        if kinds and kind not in kinds.split(","):
            continue
        mounts, parts = root / "sys/fs/cgroup", name.split("/")
        top = mounts / (kinds if os.path.isdir(mounts / kinds) else kind)  # noqa: PTH112  # never raises
        ends = (top.joinpath(*parts[index:]) for index in range(len(parts)))
        group = next(filter(os.path.isdir, ends), top)
        yield from (folder for folder in (group, *group.parents) if folder.is_relative_to(top))


def _read_file_words(path: Path) -> list[str]:
    return _read_or_empty(path).split()


def _read_or_empty(path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8")
    except (OSError, ValueError):
        return ""
