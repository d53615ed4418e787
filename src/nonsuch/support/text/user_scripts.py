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
from typing import NamedTuple

from nonsuch.errors import LocalError

MODULE = "__study__"
"""The name of the module that the file becomes, in this process and in a study's workers."""

MAIN = ("__main__", "__mp_main__")
"""The module of a script or of a notebook, and its name in a worker of `multiprocessing`."""

SCRIPT_BYTES_MAX = 2**22
"""A Python file of a user: about 100,000 lines. Compiling needs many times that memory."""


def load_script(path: Path) -> ModuleType:
    """Run a file as a module. It may import other files of its folder, but not end the program."""
    try:
        return load_file(path)
    except SystemExit as error:
        raise LocalError(
            f"{path.name}{line_suffix(error)} ends the program while it is loaded:"
            ' put that under `if __name__ == "__main__":`'
        ) from None


def load_file(path: Path) -> ModuleType:
    """The same for a study's worker, which the file may end: see `study.workers.open_runner`."""
    path = path.absolute()
    loader = SourceFileLoader(MODULE, str(path))  # Python finds none by itself for FILE.PY.
    spec = importlib.util.spec_from_file_location(MODULE, path, loader=loader)
    if not path.is_file() or spec is None:
        raise LocalError(f"there is no file {path}")
    if path.stat().st_size > SCRIPT_BYTES_MAX:
        raise LocalError(f"{path} has more than {SCRIPT_BYTES_MAX} bytes: move its data to a file")
    if str(path.parent) not in sys.path:
        sys.path.append(str(path.parent))
    module = sys.modules[MODULE] = importlib.util.module_from_spec(spec)
    try:
        loader.exec_module(module)
    except Exception as error:
        message = f"cannot load {path.name}{line_suffix(error)}: {_describe_error(error)}"
        if "null bytes" in message:  # Windows PowerShell writes UTF-16.
            message += ": save the file as UTF-8"
        del sys.modules[MODULE]
        raise LocalError(message) from error
    return module


def loaded_file() -> Path | None:
    """The file that `load_file` has loaded; None if it has loaded none."""
    module = sys.modules.get(MODULE)
    return None if module is None or module.__file__ is None else Path(module.__file__)


class Mistake(NamedTuple):
    """An exception of a person's code, and its location. `str` gives both as text."""

    text: str
    file: str = ""
    line: int = 0

    def __str__(self) -> str:
        return (
            f"{self.text} ({_source_name(self.file)}, line {self.line})" if self.file else self.text
        )


def _source_name(file: str) -> str:
    """The name of a file, or of a cell as IPython's tracebacks have it: `Cell In[3]`."""
    shell = getattr(sys.modules.get("IPython"), "get_ipython", lambda: None)()
    name_of = getattr(getattr(shell, "compile", None), "format_code_name", lambda _file: None)
    return " ".join(name_of(file) or [Path(file).name])


def line_of(error: BaseException) -> int | None:
    """The line of the loaded file that an error is about; None if the file had no part in it."""
    if isinstance(error, SyntaxError):
        return error.lineno
    location = _error_location(error, MODULE)
    return None if location is None else location[1]


def _error_location(error: BaseException, *modules: str) -> tuple[str, int] | None:
    """The file and the line in these modules that an error is about."""
    frames = list(traceback.walk_tb(error.__traceback__))
    for frame, line in reversed(frames):
        if frame.f_globals.get("__name__") in modules:
            return frame.f_code.co_filename, line
    # A method with the wrong parameters has not run, but the message names it.
    match = re.search(r"(\w+)\.(\w+)\(\) ", str(error)) if isinstance(error, TypeError) else None
    if match and frames:
        owners = map(type, frames[-1][0].f_locals.values())
        for owner in (*owners, getattr(sys.modules.get(MODULE), match[1], None)):
            method = getattr(owner, match[2], None)
            if inspect.isfunction(method) and method.__module__ in modules:
                return method.__code__.co_filename, method.__code__.co_firstlineno
    return None


def line_suffix(error: BaseException) -> str:
    """The line as text: ` (line 12)`."""
    line = line_of(error)
    return "" if line is None else f" (line {line})"


def mistake_of(error: BaseException) -> Mistake:
    """An exception with its line in the loaded file, the script or a cell, if it has one."""
    if isinstance(error, SyntaxError) and error.filename and error.lineno:
        return Mistake(_describe_error(error), error.filename, error.lineno)
    if location := _error_location(error, MODULE, *MAIN):
        return Mistake(_describe_error(error), *location)
    if isinstance(error, LocalError):
        return Mistake(str(error))
    last = traceback.extract_tb(error.__traceback__)[-1]
    return Mistake(_describe_error(error), last.filename, last.lineno or 0)


def describe_mistake(error: BaseException) -> str:
    """The same as text."""
    return str(mistake_of(error))


def _describe_error(error: BaseException) -> str:
    if isinstance(error, LocalError):
        return str(error)
    text = error.msg if isinstance(error, SyntaxError) else str(error)
    return f"{type(error).__name__}: {text}".removesuffix(": ")
