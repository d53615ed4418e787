"""Print the hardware and the build of Python. `dev.py bench` does this before each benchmark.

Times of Python code depend on both, so a page with measurements names both.
"""

from __future__ import annotations

import os
import platform
import re
import sysconfig
from pathlib import Path

from nonsuch import KernelUnavailable
from nonsuch.search.llvm import jit


def hardware() -> str:
    """Such as `AMD EPYC, model znver4, processors: 2, cores: 1`."""
    described = _read(Path("/proc/cpuinfo"))
    named = re.search(r"model name\s*:\s*(.*)", described)
    name = named[1] if named else platform.processor() or platform.machine()
    return f"{name}, model {_model()}, processors: {os.cpu_count()}, cores: {_cores()}"


def described() -> str:
    """The processor, Python and LLVM in a few words, for the documentation."""
    processor = hardware().partition(", processors")[0]
    return f"{processor} (Python {platform.python_version()}, {jit.compiler_version()})"


def _model() -> str:
    """LLVM's name for the processor: virtual machines give many generations the same name."""
    try:
        return jit.host_model()
    except KernelUnavailable:
        return "unknown"


def _cores() -> int | str:
    """The number of cores. Two processors may be threads of one core, which share its speed."""
    lists = Path("/sys/devices/system/cpu").glob("cpu*/topology/thread_siblings_list")
    return len(set(map(_read, lists))) or "unknown"


def _read(path: Path) -> str:
    try:
        return path.read_text(encoding="utf-8")
    except OSError:
        return ""


def python_build() -> str:
    """Such as `CPython 3.11.7, GCC 12.2.0, PGO, LTO, shared`."""
    name = f"{platform.python_implementation()} {platform.python_version()}"
    return ", ".join([name, platform.python_compiler().strip(), *_build_options()])


def _build_options() -> list[str]:
    """What the build says of itself.

    A distribution that optimises with its own rules, as Debian does, may not record that here.
    """
    configured = sysconfig.get_config_var("CONFIG_ARGS")
    if configured is None:  # Windows has no such record.
        return []
    return [
        "PGO" if "--enable-optimizations" in configured else "no PGO recorded",
        "LTO" if "--with-lto" in configured else "no LTO recorded",
        "shared" if _is_shared() else "static",
    ]


def _is_shared() -> bool:
    """Whether the interpreter is in a library. Some builds have one that `python` does not use."""
    mapped = _read(Path("/proc/self/maps"))
    return "/libpython" in mapped if mapped else bool(sysconfig.get_config_var("Py_ENABLE_SHARED"))


if __name__ == "__main__":
    print(f"Hardware: {hardware()}\nPython:   {python_build()}\n")
