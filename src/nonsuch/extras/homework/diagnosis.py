"""A failed program's output: its error, and signs that this machine is at fault, not its author."""

from __future__ import annotations

import re

from nonsuch.checking.program import Program
from nonsuch.support.system.processes import describe_exit

COMMAND_NOT_FOUND = 127
"""The exit code of a shell, and of `env`."""

_MODULE = "This machine lacks the module {}. Install it, or add it to the program's folder."

_SIGNS = {
    r"^ModuleNotFoundError: No module named '([\w.]+)'": _MODULE,
    r"^Error.*: Cannot find (?:module|package) '([\w@][\w./-]*)'": _MODULE,  # Node.js, not a path
    r"^Can't locate ([\w/]+)\.pm in @INC": _MODULE,  # Perl
    r"(?:error while loading shared libraries|Library not loaded): ([^\s:]+)": (
        "This machine lacks the library {}. Install it, or compile the program here."
    ),
    r"UnsupportedClassVersionError|version `GLIBC\S+' not found": (
        "The program was compiled for a newer system or Java. Compile it here."
    ),
    r"No space left on device": "The disk of this machine is full. Make room, and check again.",
    r"Too many open files in system": "This machine has too many open files. Use fewer --jobs.",
    r"Read-only file system": "The program cannot write its files. Check it in a writable folder.",
}

ERROR_CHARACTERS_MAX = 200
OUTPUT_LINES_MAX = 8

_ERROR = re.compile(r"^(?!\s).*(?:error|exception|panic|fatal).*", re.IGNORECASE | re.MULTILINE)
"""The lines of a stack trace are indented, and the line with its cause is not."""


def output_of(program: Program) -> str:
    """The last lines of its output, after the causes of crashes that it has printed earlier."""
    end = "\n".join(program.output.splitlines()[-OUTPUT_LINES_MAX:])
    return "".join(f"{cause}\n…\n" for cause in program.causes if cause not in end) + end


def error_of(program: Program) -> str:
    """The line of its output that says why it has ended; or else its exit status."""
    causes = [cause.replace("\n", " ") for cause in program.causes]
    lines = causes or _ERROR.findall(program.output) or program.output.strip().splitlines()
    status = describe_exit(program.exit_code or 0)
    return f"{lines[-1].strip()[:ERROR_CHARACTERS_MAX]} ({status})" if lines else status


def fault_of_machine(program: Program) -> str:
    """Sentences that name what this machine lacks for the program; empty if there is no sign."""
    for sign, text in _SIGNS.items():
        if match := re.search(sign, program.output, re.MULTILINE):
            return text.format(*match.groups())
    if program.exit_code == COMMAND_NOT_FOUND:
        return "This machine lacks a command that the program starts. Install it."
    return ""
