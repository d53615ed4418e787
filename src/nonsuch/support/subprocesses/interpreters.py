"""Python processes that this package starts: all begin here, so that none imports a wrong file.

`python -m` and `python -c` import from the current folder first. A `random.py` or `queue.py` of a
student there would run in place of the module of the standard library, and the process would fail.
So new processes get `-P`, which leaves the current folder out. Then they append the folders where
their parent finds modules: this package may be in one of them, and so may the user's own puzzle.

This file is also the program that a new process runs first. Until `_run_module` has completed the
path, it must import nothing that is not in the standard library.
"""

from __future__ import annotations

import contextlib
import importlib.util
import os
import sys
from collections.abc import Callable, Iterator

PATH_VARIABLE = "NONSUCH_PATH"
"""The folders where the parent finds modules."""

SAFE_PATH_VARIABLE = "PYTHONSAFEPATH"
"""Has the effect of `-P`, if it is not empty."""


def command_of(module: str) -> tuple[str, ...]:
    """The command that runs `main` of a module of this package; arguments may follow.

    For a package that is the `main` of its `__main__`. The process needs `environment()`.
    """
    return sys.executable, "-P", __file__, module


def has_python() -> bool:
    """False in a program that PyInstaller has frozen: `sys.executable` is that program itself."""
    return bool(sys.executable) and not getattr(sys, "frozen", False)


def check_python() -> None:
    """Raise `LocalError` if this program cannot start a Python."""
    from nonsuch.errors import LocalError
    from nonsuch.support.system.greenlets import has_green_pipes

    if has_green_pipes():
        raise LocalError(
            "nonsuch starts no processes under gevent or eventlet: work in this process, or run"
            " `nonsuch up` beside this program and use a nonsuch.Client"
        )
    if not has_python():
        raise LocalError(
            "this program is frozen (as by PyInstaller) or embedded, and has no Python for new"
            " processes: run it with Python, search with threads, or use a pool that runs already"
        )


def environment() -> dict[str, str]:
    """The variables of a process that runs `command_of` a module. Raises as `check_python`."""
    check_python()
    paths = [os.path.abspath(path) for path in sys.path]  # noqa: PTH100  # `""` is a folder too.
    return {**os.environ, PATH_VARIABLE: os.pathsep.join(paths)}


@contextlib.contextmanager
def safe_path() -> Iterator[None]:
    """Start processes of the `multiprocessing` package in this block. One thread at a time.

    They get the path of this process, but only after they have imported `multiprocessing`.
    """
    before = os.environ.get(SAFE_PATH_VARIABLE, "")
    os.environ[SAFE_PATH_VARIABLE] = before or "nonsuch"
    try:
        yield
    finally:
        # Not removed: code in C may be reading the variables in another thread.
        os.environ[SAFE_PATH_VARIABLE] = before


def _run_module() -> None:
    """Import this very package, whatever else has its name, and run a module of it."""
    for path in os.environ.pop(PATH_VARIABLE, "").split(os.pathsep):
        if path and path not in sys.path:
            sys.path.append(path)
    package = os.path.abspath(os.path.join(__file__, os.pardir, os.pardir, os.pardir))  # noqa: PTH100, PTH118
    spec = importlib.util.spec_from_file_location("nonsuch", os.path.join(package, "__init__.py"))  # noqa: PTH118
    assert spec is not None
    assert spec.loader is not None
    sys.modules["nonsuch"] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(sys.modules["nonsuch"])
    name = sys.argv.pop(1)
    module = importlib.import_module(name)
    if hasattr(module, "__path__"):
        module = importlib.import_module(f"{name}.__main__")
    main: Callable[[], None] = module.main
    main()


if __name__ == "__main__":
    _run_module()
