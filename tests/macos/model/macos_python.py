"""The Python of a Mac: a framework build, in a folder that iCloud synchronises."""

# Importing pathlib would slow down each start.
# ruff: noqa: PTH100, PTH112, PTH118, PTH123, PTH208

import os
import site
import sys
from types import ModuleType

TOLD_PACKAGES = frozenset(("__main__", "dev", "nonsuch", "platformdirs", "tests"))
TOLD_MODULES = frozenset(("multiprocessing.context", "_pytest.monkeypatch"))
"""Only these see "darwin". Other code would call parts of macOS that Linux does not have."""


def change():
    darwin()
    no_calls_of_linux()
    framework_build()
    hidden_pth_files()


def darwin():
    """The name of the system. With it, multiprocessing spawns and platformdirs uses ~/Library."""

    class System(ModuleType):
        told = "darwin"

        def __new__(cls, *arguments):
            return ModuleType(*arguments)  # Python makes each new module with the class of `sys`.

        @property
        def platform(self):
            asking = sys._getframe(1).f_globals.get("__name__") or ""
            is_told = asking in TOLD_MODULES or asking.partition(".")[0] in TOLD_PACKAGES
            return System.told if is_told else "linux"

        @platform.setter
        def platform(self, name):
            System.told = name

    sys.__class__ = System
    del vars(sys)["platform"]  # Otherwise code that runs often would read it without the property.


def no_calls_of_linux():
    """Python's documentation of `os` gives the systems of each function."""
    for name in ("sched_getaffinity", "sched_setaffinity", "pidfd_open", "unshare", "setns"):
        if hasattr(os, name):
            delattr(os, name)
            os.__all__.remove(name)
    os.process_cpu_count = os.cpu_count  # As `os` defines it without `sched_getaffinity`.


def framework_build():
    """`python3` of Homebrew and python.org starts another program, and replaces its first word.

    From `Mac/Tools/pythonw.c` of CPython.
    """
    if hasattr(sys, "orig_argv"):  # Apple's Python 3.9 does not have it.
        sys.orig_argv[0] = f"{sys.base_prefix}/Resources/Python.app/Contents/MacOS/Python"


def hidden_pth_files():
    """iCloud hides all files below a folder such as .venv, and Python skips hidden .pth files.

    From `addpackage` in `Lib/site.py` of CPython (since 3.11.8 and 3.12.2), and uv's issue 16977.
    Python has read these files before the model starts, so this removes the folders that they add.
    """
    named = map(os.path.abspath, os.environ.get("PYTHONPATH", "").split(os.pathsep))
    hidden = [each for each in site.getsitepackages() if "/." in each and os.path.isdir(each)]
    added = {path for folder in hidden for path in _added_by(folder)}.difference(named, hidden)
    sys.path[:] = [each for each in sys.path if each not in added]


def _added_by(folder):
    for name in os.listdir(folder):
        if name.endswith(".pth"):
            with open(os.path.join(folder, name), encoding="utf-8") as lines:
                yield from (os.path.abspath(os.path.join(folder, each.strip())) for each in lines)
