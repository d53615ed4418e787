"""The name of this program as the person at the terminal has typed it.

There are several: `nonsuch`, `.venv/bin/nonsuch`, `python -m nonsuch`, `uv run nonsuch`, and
`python3 dev.py run` in a checkout, where no command `nonsuch` exists. Hints, errors, help texts and
the dashboard show commands that people copy, so they must begin with the name that works for them.
"""

from __future__ import annotations

import os
import re
import sys
from pathlib import Path

from nonsuch.support.system import programs, quoting

PROGRAM_VARIABLE = "NONSUCH_PROGRAM"
"""What the person has typed, on all systems with POSIX quotes. `dev.py` sets it."""

NAME = "nonsuch"

command_names: set[str] = set()
"""The command line adds its commands. Without one after it, `nonsuch` names the program itself."""

_UV_VARIABLE = "UV_RUN_RECURSION_DEPTH"
"""`uv run` sets it for the program that it starts."""


def program() -> str:
    """What to type before the name of a command, on this machine and in this folder."""
    return quoting.join_command(_typed_command())


def program_elsewhere() -> str:
    """The same for people on other machines, who have other folders."""
    return quoting.join_portable(map(programs.bare_name, _typed_command()))


def python_elsewhere() -> str:
    """A remark for people on other systems, if `program_elsewhere()` does not work for them."""
    first = programs.bare_name(_typed_command()[0])
    if first == "py":
        return "on Linux and macOS, type python3 in place of py"
    return f"on Windows, type py in place of {first}" if first.startswith("python3") else ""


def pass_program_on() -> None:
    """Let child processes name the program as this one does."""
    os.environ[PROGRAM_VARIABLE] = quoting.join_posix(_typed_command())


def as_typed(text: str) -> str:
    """A text with `program()` in place of `nonsuch` before each command.

    A part of the text may already have it.
    """
    name = program()
    # In the path `/home/anna/nonsuch study.toml` it is no command.
    written = rf"({re.escape(name)}|(?<![\w/\\.-]){NAME})(?= ([\w-]+))"
    return re.sub(written, lambda match: name if match[2] in command_names else match[0], text)


def option_of(name: str) -> str:
    """The option of a parameter: `--token-file` for `token_file`."""
    return f"--{name.replace('_', '-')}"


def _typed_command() -> list[str]:
    first, *others = quoting.split_posix(os.environ.get(PROGRAM_VARIABLE, "")) or _launch_command()
    if os.environ.get(_UV_VARIABLE) and first != "uv":
        return ["uv", "run", programs.bare_name(first), *others]
    return programs.shorten_command([first, *others])


def _launch_command() -> list[str]:
    """The words with which this process was started, if it is a command of this package."""
    started = sys.argv[0] if sys.argv else ""
    if Path(started).parts[-2:] == (NAME, "__main__.py") and "-m" in sys.orig_argv:
        return [programs.own_python(), "-m", NAME]
    return [started] if Path(started).stem == NAME else [NAME]
