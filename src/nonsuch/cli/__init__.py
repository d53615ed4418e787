"""The command line: one thin file for each command."""

from __future__ import annotations

import gc
import signal
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from nonsuch.support.system.signals import forget_interrupt, install_handler

__all__ = ["EXIT_BAD_INPUT", "EXIT_NO", "EXIT_SIGNAL", "importing", "main"]

EXIT_NO = 1
"""The answer is no: not found, not valid; or the reader of the output has gone."""

EXIT_BAD_INPUT = 2
EXIT_SIGNAL = 128
"""The exit code of a command that a signal ended is this plus the signal's number."""


@contextmanager
def importing() -> Iterator[None]:
    """Import in this block without garbage collections, and exempt what there is from later ones.

    Imports make many objects and hardly any garbage. With the collections, a command takes a tenth
    more processor time to start.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        if was_enabled:
            gc.enable()


def main(arguments: Sequence[str] | None = None) -> None:
    """Run the command line and exit the process with the command's exit code.

    SIGINT and SIGTERM raise KeyboardInterrupt, so that a command closes what it has opened. A node
    and a search replace these handlers while they run. The commands are imported inside the `try`,
    so that Ctrl-C during the import prints no traceback.
    """
    terminated = False

    def terminate(_number: int) -> None:
        nonlocal terminated
        terminated = True
        raise KeyboardInterrupt

    restore = install_handler(signal.SIGTERM, terminate)
    try:
        with importing():
            from nonsuch.cli.commands import run

        code = run(arguments)
    except KeyboardInterrupt:
        code = EXIT_SIGNAL + signal.SIGINT
    restore()
    forget_interrupt()
    if terminated:
        code = EXIT_SIGNAL + signal.SIGTERM
    # Without this, Python searches all objects for cycles at exit, several times. On a busy machine
    # that takes a second, in which the prompt does not come back after Ctrl-C.
    gc.freeze()
    sys.exit(code)
