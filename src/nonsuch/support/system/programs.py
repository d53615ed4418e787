"""Programs that people name: how the system finds and starts them, and what they are called."""

# `Path` drops the `./` that tells a path from a name, and its tests may raise.
# ruff: noqa: PTH113, PTH118, PTH120

from __future__ import annotations

import errno
import os
import re
import sys
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

if sys.platform == "win32":
    PYTHON = "py"
    HOW_EXECUTABLE = "name its interpreter in the command, or build an .exe"
    _IN_EXAMPLES = {" python3 ": " py ", "~/.local/state/nonsuch/": "~\\AppData\\Local\\nonsuch\\"}
else:
    PYTHON = "python3"
    HOW_EXECUTABLE = "use chmod +x"
    _IN_EXAMPLES: dict[str, str] = {}

FIRST_LINE_BYTES_MAX = 255
"""Linux reads this much of a script's first line; macOS reads more."""

LAUNCHERS_MAX = 6
"""Processes up to `py`: dev.py and nonsuch.exe, each with a Python and its launcher."""

_BATCH = (".bat", ".cmd")
_STARTABLE = (".com", ".exe", *_BATCH)
"""Windows starts these files itself; this is their order in PATHEXT."""

_READ_BY_CMD = re.compile(r'["%^\r\n]|\A[^ \t]*[&|<>][^ \t]*\Z')
"""`subprocess` puts a word in quotes only if it has a space, and quotes do not protect `%`."""

_FOR_BATCH = str.maketrans(
    {'"': "'", "%": " percent", "(": "[", ")": "]"} | dict.fromkeys("!&<>^|\r\n", "_")
)


def with_local_examples(text: str) -> str:
    """A help text whose examples have the Python and the folders of this system."""
    for posix, local in _IN_EXAMPLES.items():
        text = text.replace(posix, local)
    return text


def has_folder(word: str) -> bool:
    """Whether a word is a path such as `./miner`, and not a name that is sought in PATH."""
    return os.path.dirname(word) != ""


def candidate_files(word: str) -> list[str]:
    """The files that may be the program `word`. On Windows, `miner` is miner.exe or miner.cmd."""
    if sys.platform == "win32":
        if not word.lower().endswith(_STARTABLE):
            return [word + ending for ending in _STARTABLE]
    return [word]


def find_program(word: str, folder: Path | None = Path()) -> str | None:
    """The file of a program, from PATH or from `folder`; None if there is no such program.

    On Windows, `shutil.which` of some Pythons adds no ending to a path, or finds the shell script
    `npm` before npm.cmd. And each command would import three libraries for archives with `shutil`.
    """
    if sys.platform == "win32":
        entries = [] if has_folder(word) else os.get_exec_path()
        parents = *(Path(entry.strip('"')) for entry in entries), folder
        files = (parent / file for parent in parents if parent for file in candidate_files(word))
        return next((str(file.absolute()) for file in files if os.path.isfile(file)), None)
    else:
        folders = [folder or ""] if has_folder(word) else os.get_exec_path()
        paths = (os.path.join(parent, word) for parent in folders)
        return next((p for p in paths if os.path.isfile(p) and os.access(p, os.X_OK)), None)


def startable(words: Sequence[str], folder: Path = Path(), text: str | None = None) -> list[str]:
    """The words with which `subprocess` starts a command in `folder`. Raises `OSError`.

    A `text` from a stranger becomes the last argument. A batch file gets it without the characters
    that cmd acts on, since cmd reads the text again in each line that uses it.
    """
    last = [] if text is None else [text]
    if sys.platform == "win32":
        if (file := find_program(words[0], folder)) is None:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), words[0])
        name, is_batch = Path(file).stem.lower(), file.lower().endswith(_BATCH)
        if last and name in ("powershell", "pwsh") and "-file" not in map(str.lower, words):
            raise OSError(errno.EINVAL, "PowerShell would run the text: add -File SCRIPT")
        if is_batch or name == "cmd":
            last = [word.translate(_FOR_BATCH) for word in last]
        if not is_batch:
            return [file, *words[1:], *last]
        words = [_relative_path(folder, file), *words[1:], *last]
        if unsafe := next(filter(_READ_BY_CMD.search, words), None):
            why = f"cmd would change '{unsafe}' for a batch file; use another name or value"
            raise OSError(errno.EINVAL, why)
        # Without `call`, cmd would drop the first and the last quotation mark of the line.
        return [os.environ.get("COMSPEC", "cmd.exe"), "/d", "/v:off", "/c", "call", *words]
    else:
        return [*words, *last]


def _relative_path(folder: Path, file: str) -> str:
    """The relative path of a file in `folder`, with `./` before it; else `file` unchanged."""
    with suppress(ValueError):
        return os.path.join(os.curdir, Path(file).relative_to(folder.absolute()))
    return file


# The name of a program that runs.


def own_python() -> str:
    """The Python that has started this process, as the shell has named it."""
    if sys.platform == "win32":
        return sys.executable  # The python.exe of a virtual environment starts another one.
    else:
        return sys.executable if _framework_of(sys.orig_argv[0]) else sys.orig_argv[0]


def _framework_of(word: str) -> Path | None:
    """The folder of a Python for macOS, such as `Versions/3.13`, if `word` is its inner program.

    The Pythons of Homebrew and python.org put that path in place of the word that a person has
    typed (`Mac/Tools/pythonw.c` of CPython).
    """
    folder, inner, _name = word.partition("/Resources/Python.app/Contents/MacOS/")
    return Path(folder).resolve() if inner else None


def _python_command(framework: Path) -> str:
    """What people type for this Python. `python3` may be another one, such as Apple's 3.9."""
    usual, numbered = Path(find_program(PYTHON) or "/").resolve(), f"python{framework.name}"
    return numbered if framework not in usual.parents and find_program(numbered) else PYTHON


def bare_name(word: str) -> str:
    """What people type for the program with this path, if it is in PATH."""
    if sys.platform == "win32":
        return re.sub(r"(?i)\.exe\Z", "", Path(word).name)
    else:
        return _python_command(framework) if (framework := _framework_of(word)) else Path(word).name


def shorten_command(words: Sequence[str]) -> list[str]:
    """The command that has started this process, with its program's name in place of the path."""
    first, *others = words
    if not Path(first).is_absolute():
        return list(words)
    if sys.platform == "win32":
        if bare_name(first).startswith("python") and (launcher := _py_launcher_command(others)):
            return [*launcher, *others]
    return [short_name(first), *others]


def short_name(path: str) -> str:
    """The name of a program in place of its whole path, if the shell finds it by its name."""
    name = bare_name(path)
    program = Path(find_program(name, None) or "/")  # PowerShell does not look in this folder.
    # pyenv starts ~/.pyenv/versions/…/python by ~/.pyenv/shims/python.
    is_shim = program.parent.name == "shims" and program.parents[1] in Path(path).parents
    is_alias = program.parent.name == "WindowsApps" and "WindowsApps" in Path(path).parts
    if is_shim or is_alias or _framework_of(path) or program in map(Path, candidate_files(path)):
        return name
    if sys.platform == "win32":
        return _relative_path(Path(), path)  # With a space in its path, cmd and PowerShell differ.
    else:
        return path


def _py_launcher_command(others: Sequence[str]) -> list[str]:
    """`py` and its options, if it has started a Python with these arguments."""
    import psutil

    with suppress(psutil.Error, OSError, ValueError):
        process = psutil.Process()
        for _ in range(LAUNCHERS_MAX if others else 0):
            # `parent()` gives None for the lowest process id, which Wine reuses for any program.
            process = psutil.Process(process.ppid())
            name, *typed = process.cmdline()
            if bare_name(name).lower() == "py":
                return ["py", *typed[: typed.index(others[0])]]
    return []


# Scripts.


def shebang_line() -> bytes:
    """The line that has this Python run a script; empty if no such line can name it.

    pipx and uv install into environments whose Python is not on the PATH.
    """
    if sys.platform == "win32":
        return b""
    else:
        python = os.fsencode(sys.executable)
        if b" " in python:
            # The system would end the path at a space. `env -S` reads `\_` in quotes as a space.
            escaped = re.sub(rb'([\\"$#])', rb"\\\1", python).replace(b" ", rb"\_")
            python = b'/usr/bin/env -S "%s"' % escaped
        line = b"#!%s\n" % python
        return line if len(line) <= FIRST_LINE_BYTES_MAX and sys.executable.isprintable() else b""


def try_make_executable(path: Path) -> bool:
    """Let all users that may read a file run it. False if its file system does not allow that."""
    with suppress(OSError):
        mode = path.stat().st_mode
        path.chmod(mode | (mode & 0o444) >> 2)
    return os.access(path, os.X_OK)


def forbids_programs(folder: Path) -> bool:
    """Whether the folder's disk is mounted with `noexec`. Only Linux reports that."""
    if sys.platform == "linux":
        return bool(os.statvfs(folder).f_flag & os.ST_NOEXEC)
    else:
        return False
