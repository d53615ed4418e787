"""Signs in a program's output that this machine has failed it, and not its author."""

from __future__ import annotations

import re

from nonsuch.checking.program import Program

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


def fault_of_machine(program: Program) -> str:
    """Sentences that name what this machine lacks for the program; empty if there is no sign."""
    for sign, text in _SIGNS.items():
        if found := re.search(sign, program.output, re.MULTILINE):
            return text.format(*found.groups())
    if program.exit_code == COMMAND_NOT_FOUND:
        return "This machine lacks a command that the program starts. Install it."
    return ""
