"""Standard output and standard error, for people.

`rich` draws colours and lines that change. Importing it takes a tenth of a second, so plain text
and tables (`tables.align_columns`) are written without it.
"""

from __future__ import annotations

import os
import sys
from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING, TextIO

from nonsuch.support.system.console import lacks_escape_codes

if TYPE_CHECKING:
    from rich.console import Console

TERMINAL_VARIABLES = {"FORCE_COLOR", "TTY_COMPATIBLE"}
"""Variables by which `rich` takes a file or a pipe for a terminal."""


class Stream:
    """Standard output or standard error, for people."""

    def __init__(self, *, is_errors: bool) -> None:
        self._is_errors = is_errors
        self._has_failed = False

    @cached_property
    def console(self) -> Console:
        """The same stream as `rich` writes to it: for colours and lines that change.

        Texts come from users and peers, so `[/x]` is no markup here, and `:pizza:` no picture.
        """
        from rich.console import Console

        class ConsoleWithCursor(Console):
            def show_cursor(self, show: bool = True) -> bool:
                """Never hide it: after `kill -9` or Ctrl-Z, the shell would have no cursor."""
                return show and super().show_cursor()

        # `rich` would decide that by standard output, also for standard error.
        is_old = lacks_escape_codes(sys.stderr if self._is_errors else sys.stdout)
        return ConsoleWithCursor(
            stderr=self._is_errors,
            soft_wrap=True,
            markup=False,
            emoji=False,
            highlight=False,
            legacy_windows=is_old,
        )

    @property
    def file(self) -> TextIO | None:
        """Python's stream, also while `rich` draws; None if it was closed before Python started."""
        stream = sys.stderr if self._is_errors else sys.stdout
        return getattr(stream, "rich_proxied_file", stream)  # See `rich.file_proxy`.

    @property
    def is_tty(self) -> bool:
        """Whether the system calls it a terminal."""
        with suppress(AttributeError, ValueError):  # A program's own stream, or a closed one.
            return self.file is not None and self.file.isatty()
        return False

    @property
    def is_terminal(self) -> bool:
        """Whether `rich` calls it a terminal. It is not imported for a plain file or pipe."""
        if "console" in vars(self) or TERMINAL_VARIABLES & os.environ.keys() or self.is_tty:
            return self.console.is_terminal
        return False

    def print(self, text: str, *, dim: bool = False, end: str = "\n") -> None:
        """Print a text and its `end`. No part of the text is markup."""
        if (dim or "console" in vars(self)) and self.is_terminal:
            # A console keeps its changing line below the text.
            self.console.print(text, style="dim" if dim else None, end=end)
            return
        if (stream := self.file) is None:
            return
        try:
            stream.write(text + end)
            stream.flush()
        except BrokenPipeError:
            self.console.on_broken_pipe()  # It raises SystemExit, which ends an event loop too.
        except OSError:
            self._has_failed = True  # A stream without a buffer keeps nothing that would show it.
            raise

    def is_writable(self) -> bool:
        """False if a text could not be written, also one of `rich` or of the built-in `print`."""
        stream = sys.stderr if self._is_errors else sys.stdout
        try:
            if stream is not None:
                stream.flush()
        except OSError:
            return False
        return not self._has_failed


output = Stream(is_errors=False)
errors = Stream(is_errors=True)
