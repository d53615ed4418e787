"""What people read: a command's result, text without control characters, lines that change."""

from __future__ import annotations

import codecs
import io
import re
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from nonsuch.support.system.console import has_few_symbols, is_in_background, may_be_recoded
from nonsuch.support.text.encodings import escape_controls, json_escapes
from nonsuch.support.text.encodings import printable as printable
from nonsuch.support.text.streams import errors as errors
from nonsuch.support.text.streams import output as output

if TYPE_CHECKING:
    from rich.console import RenderableType


def print_result(result: object, print_text: Callable[[], None], *, json: bool) -> None:
    """Print what a command has found: as one JSON object, or for people with `print_text`."""
    if not json:
        print_text()
        return
    from msgspec.json import encode

    print_json(encode(result).decode())


def warn(text: str) -> None:
    """Print a warning on standard error."""
    errors.print(f"nonsuch: warning: {printable(text)}")


def note(text: str) -> None:
    """Print a dim message on standard error."""
    errors.print(f"nonsuch: {printable(text)}", dim=True)


def print_json(text: str) -> None:
    """Print JSON on standard output."""
    output.print(printable_json(text))


def printable_json(text: str) -> str:
    """The same JSON without control characters; in ASCII if UTF-8 may not reach its reader.

    Other programs read JSON as UTF-8, whatever the encoding of this terminal is.
    """
    encoding = codecs.lookup(getattr(sys.stdout, "encoding", None) or "utf-8").name
    if encoding != "utf-8" or may_be_recoded(sys.stdout):
        text = re.sub(r"[^\x00-\x7f]+", lambda match: json_escapes(match[0]), text)
    return escape_controls(text)


_ESCAPE = "nonsuch.escape"


def escape_unwritable() -> None:
    """Let both streams escape characters that their encoding does not have.

    Otherwise a "€" in a help text or in a client's message would raise in a Latin-1 locale.
    """
    codecs.register_error(_ESCAPE, _escape_unencodable)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors=_ESCAPE)


def _escape_unencodable(error: UnicodeError) -> tuple[str, int]:
    """Escape as JSON does, so that JSON stays valid."""
    assert isinstance(error, UnicodeEncodeError)
    return json_escapes(error.object[error.start : error.end]), error.end


@contextmanager
def live_line() -> Iterator[Callable[[str], None]]:
    """A callback that replaces one line on standard error; it does nothing without a terminal."""
    if not is_shown_live():
        yield lambda _text: None
        return
    from rich.text import Text

    spinner = "line" if has_few_symbols() else "dots"
    with errors.console.status("starting", spinner=spinner) as status:
        # A spinner reads a `str` as markup, even if its console has markup switched off.
        yield lambda text: status.update(Text(printable(text)))


@contextmanager
def live_picture() -> Iterator[Callable[[RenderableType], None]]:
    """A callback that replaces a picture on standard error; without a terminal the last is printed.

    The last picture stays on the terminal.
    """
    from rich.live import Live

    try:
        with Live(console=errors.console, auto_refresh=False) as live:
            yield lambda picture: live.update(picture, refresh=True)
    finally:
        if not errors.is_terminal:  # `Live` ends the last line on terminals only.
            errors.console.line()


def is_shown_live() -> bool:
    """Whether standard error is a terminal on which this command may redraw.

    A command that the shell runs in the background should not draw over the one in the foreground.
    """
    return errors.is_terminal and not is_in_background(sys.stderr)
