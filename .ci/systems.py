"""`dev.py systems`: check that each system of docs/howto/install.md gets wheels.

uv lists all files of the versions in constraints.txt, which dev.py installs. So a new release of
another project cannot change the result; the workflow newest.yml tries those. Nothing is installed.
"""

from __future__ import annotations

import functools
import re
import shutil
import sys
import tempfile
import tomllib
from collections.abc import Iterator
from itertools import chain
from pathlib import Path
from typing import NamedTuple

from packaging import tags
from packaging.markers import Marker
from packaging.utils import parse_wheel_filename

import dev
from package import run
from version import ROOT, ReleaseError, say

PROJECT = dev.read_project()
PARTS = PROJECT.extras | PROJECT.groups

EVERYTHING = (*dev.DEVELOPER.extras, *dev.DEVELOPER.groups)
ON_ALPINE = ("argon2", "dask", "fast", "keccak", "stratum2")
ON_ALPINE_X86 = (*ON_ALPINE, "bitcoin", "plots")

LEFT_OUT = ("llvmlite",)
"""No marker tells musl from glibc, or a 32-bit system from its 64-bit kernel: dev.py does."""

ONLY_CPYTHON = """tool.uv.environments = ["platform_python_implementation == 'CPython'"]"""
"""Without this setting, uv fails if a tested version has no wheel for PyPy."""

PI = "Raspberry Pi, 32 bits"
COMPILED = ("msgspec", "psutil")
"""No version of them has a wheel for 32-bit Arm. They need only a C compiler."""

ON_64_BIT_KERNEL = (*COMPILED, *LEFT_OUT, "cffi")
"""If cffi cannot be compiled, dev.py leaves cryptography out."""


class System(NamedTuple):
    """A row of the page. `parts` are extras and groups; `without_wheel` is what the page admits."""

    name: str
    sys_platform: str
    platform_machine: str
    platforms: list[str]
    parts: tuple[str, ...] = EVERYTHING
    without_wheel: tuple[str, ...] = ()


def glibc(minor: int, machine: str) -> list[str]:
    """The platforms of the wheels that fit glibc 2.`minor` (PEP 600)."""
    names = ["1", "2010", "2014", *(f"_2_{each}" for each in range(5, minor + 1))]
    return [f"manylinux{name}_{machine}" for name in names]


def musl(machine: str) -> list[str]:
    """The same for musl 1.2 (PEP 656)."""
    return [f"musllinux_1_{minor}_{machine}" for minor in (1, 2)]


def macos(machine: str) -> list[str]:
    """The same for macOS 13."""
    return list(tags.mac_platforms((13, 0), machine))


SYSTEMS = (
    System("Linux or WSL, x86-64", "linux", "x86_64", glibc(28, "x86_64")),
    System("Linux or WSL, arm64", "linux", "aarch64", glibc(28, "aarch64")),
    System("macOS, Apple silicon", "darwin", "arm64", macos("arm64")),
    System("macOS, Intel", "darwin", "x86_64", macos("x86_64")),
    System("Windows, x86-64", "win32", "AMD64", ["win_amd64"]),
    System("Windows, arm64", "win32", "ARM64", ["win_arm64"]),
    System("Alpine, x86-64", "linux", "x86_64", musl("x86_64"), ON_ALPINE_X86, LEFT_OUT),
    System("Alpine, arm64", "linux", "aarch64", musl("aarch64"), ON_ALPINE, LEFT_OUT),
    System(PI, "linux", "armv7l", glibc(36, "armv7l"), (), COMPILED),
    System(PI, "linux", "aarch64", glibc(36, "armv7l"), (), ON_64_BIT_KERNEL),
)


def applies(marker: object, system: System, python: str) -> bool:
    """Whether a requirement with this marker, or without one, is for a system."""
    facts = {
        "sys_platform": system.sys_platform,
        "platform_system": system.sys_platform.replace("win32", "windows").title(),
        "os_name": "nt" if system.sys_platform == "win32" else "posix",
        "platform_machine": system.platform_machine,
        "python_version": python,
        "python_full_version": f"{python}.0",
    }
    return marker is None or Marker(str(marker)).evaluate(facts)


@functools.cache
def resolved(parts: tuple[str, ...]) -> list[dict]:
    """All packages that these need on any system, with their files, as PEP 751 lists them."""
    command = [Path(sys.executable).with_name("uv"), "pip", "compile", "--format=pylock.toml"]
    command += ["--universal", "--python-version", PROJECT.pythons[0]]
    lines = chain(PROJECT.dependencies, *(PARTS[name] for name in parts))
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "wanted.in").write_text("\n".join(lines), encoding="utf-8")
        Path(folder, "pyproject.toml").write_text(ONLY_CPYTHON, encoding="utf-8")
        shutil.copy(ROOT / dev.DEVELOPER.constraints, Path(folder, "tested.txt"))
        listed = run(*command, "--directory", folder, "--constraints", "tested.txt", "wanted.in")
    return tomllib.loads(listed)["packages"]


def without_wheel(system: System, python: str) -> dict[str, str]:
    """The names and versions of the packages that a system needs, and that have no wheel for it."""
    version, abi = tuple(map(int, python.split("."))), f"cp{python.replace('.', '')}"
    fitting = {
        *tags.cpython_tags(version, [abi], system.platforms),
        *tags.compatible_tags(version, abi, system.platforms),
    }
    return {
        package["name"]: package["version"]
        for package in resolved(system.parts)
        if applies(package.get("marker"), system, python) and fitting.isdisjoint(tags_of(package))
    }


def tags_of(package: dict) -> Iterator[tags.Tag]:
    """The tags of all wheels of a package."""
    for wheel in package.get("wheels", ()):
        yield from parse_wheel_filename(wheel.get("name") or wheel["url"].rpartition("/")[2])[3]


def faults() -> Iterator[str]:
    """What differs from the page."""
    page = (ROOT / "docs/howto/install.md").read_text(encoding="utf-8")
    table = page.partition("\n| System |")[2].partition("\n\n")[0]
    rows = re.findall(r"\n\| ([^|]+) \|", table)
    for name in sorted({*rows} ^ {system.name for system in SYSTEMS}):
        yield f"{name}: only one of docs/howto/install.md and .ci/systems.py has this system"
    for system in SYSTEMS:
        for python in PROJECT.pythons:
            found = without_wheel(system, python)
            for name in sorted(found.keys() - {*system.without_wheel}):
                yield f"{system.name}, Python {python}: {name} {found[name]} has no wheel"


def main() -> int:
    """Print each fault."""
    try:
        found = list(faults())
    except ReleaseError as error:
        found = [str(error)]
    for line in found:
        say(line)
    if not found:
        say(f"all systems get their wheels, with Python {', '.join(PROJECT.pythons)}")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
