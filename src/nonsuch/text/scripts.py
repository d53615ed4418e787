"""A file of Python that a person has written: loading it, and naming the line of its errors."""

from __future__ import annotations

import importlib.util
import inspect
import re
import sys
import traceback
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import ModuleType

from nonsuch.errors import LocalError

MODULE = "__study__"
"""The name of the module that the file becomes, in this process and in a study's workers."""


def load_script(path: Path) -> ModuleType:
    """Run a file as a module. It may import other files of its folder, but not end the program."""
    try:
        return load_file(path)
    except SystemExit as error:
        raise LocalError(
            f"{path.name}{place_of(error)} ends the program while it is loaded:"
            ' put that under `if __name__ == "__main__":`'
        ) from None


def load_file(path: Path) -> ModuleType:
    """The same for a study's worker, which the file may end: see `study.workers.is_importing`."""
    path = path.absolute()
    loader = SourceFileLoader(MODULE, str(path))  # Python finds none by itself for FILE.PY.
    spec = importlib.util.spec_from_file_location(MODULE, path, loader=loader)
    if not path.is_file() or spec is None:
        raise LocalError(f"there is no file {path}")
    if str(path.parent) not in sys.path:
        sys.path.append(str(path.parent))
    module = sys.modules[MODULE] = importlib.util.module_from_spec(spec)
    try:
        loader.exec_module(module)
    except Exception as error:
        told = f"cannot load {path.name}{place_of(error)}: {_named(error)}"
        if "null bytes" in told:  # Windows PowerShell writes UTF-16.
            told += ": save the file as UTF-8"
        del sys.modules[MODULE]
        raise LocalError(told) from error
    return module


def loaded_file() -> Path | None:
    """The file that `load_file` has loaded; None if it has loaded none."""
    module = sys.modules.get(MODULE)
    return None if module is None or module.__file__ is None else Path(module.__file__)


def line_of(error: BaseException) -> int | None:
    """The line of the loaded file that an error is about; None if the file had no part in it."""
    if isinstance(error, SyntaxError):
        return error.lineno
    file = str(loaded_file())
    frames = traceback.walk_tb(error.__traceback__)
    lines = [line for frame, line in frames if frame.f_code.co_filename == file]
    return lines[-1] if lines else _line_of_method(error)


def _line_of_method(error: BaseException) -> int | None:
    """The line of a method with the wrong parameters. It has not run, but the message names it."""
    named = re.match(r"(\w+)\.(\w+)\(\) ", str(error)) if isinstance(error, TypeError) else None
    method = named and getattr(getattr(sys.modules.get(MODULE), named[1], None), named[2], None)
    if inspect.isfunction(method) and method.__module__ == MODULE:
        return method.__code__.co_firstlineno
    return None


def place_of(error: BaseException) -> str:
    """The same as text: ` (line 12)`."""
    line = line_of(error)
    return "" if line is None else f" (line {line})"


def failure(error: BaseException) -> str:
    """An exception of a person's code as text, with its line in the loaded file if it has one."""
    file, line = loaded_file(), line_of(error)
    if file is not None and line is not None:
        return f"{_named(error)} ({file.name}, line {line})"
    if isinstance(error, LocalError):
        return str(error)
    last = traceback.extract_tb(error.__traceback__)[-1]
    return f"{_named(error)} ({Path(last.filename).name}, line {last.lineno})"


def _named(error: BaseException) -> str:
    if isinstance(error, LocalError):
        return str(error)
    text = error.msg if isinstance(error, SyntaxError) else str(error)
    return f"{type(error).__name__}: {text}".removesuffix(": ")
