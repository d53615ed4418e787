"""Lines that a program reads while it runs: from a terminal, a pipe or a file.

A daemon thread reads them, so that Ctrl-C need not wait for it: a `read` that waits for a terminal
cannot be cancelled.

Text with a byte-order mark is converted to UTF-8. A pipe may never end, so without a mark each line
is decoded by itself, by the rules for all texts (`text/encodings.py`).
"""

from __future__ import annotations

import asyncio
import codecs
import itertools
import re
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import suppress

from nonsuch import LocalError
from nonsuch.system.console import input_chunks
from nonsuch.text.encodings import ansi_guess, check_beginning, declared_encoding, decode_text

LINE_BYTES_MAX = 2**16
"""Longer lines are refused."""

LINES_AHEAD = 64
"""Lines that are read in advance."""

_MARKS = (codecs.BOM_UTF8, codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE, codecs.BOM_UTF16_BE)
"""Byte-order marks. That of UTF-16-LE is missing because that of UTF-32-LE begins with it."""


async def read_texts(
    descriptor: int, refuse: Callable[[str], None], file: str = "-"
) -> AsyncIterator[str]:
    """Yield the lines that are not blank, of a `file` or of standard input.

    `refuse` gets the reason for each line that is not text, and for an input that cannot be read
    further. Call it in the main thread.
    """
    source, number = "standard input" if file == "-" else file, 0
    try:
        async for line in read_lines(descriptor, source):
            number += 1
            where = f"line {number} of {source}"
            try:
                if len(line) > LINE_BYTES_MAX:
                    raise LocalError(f"{where} has more than {LINE_BYTES_MAX} bytes: shorten it")
                # A pipe from cmd has another code page than a file.
                text = decode_text(line, where, None if file == "-" else ansi_guess(where))
                if text.strip():
                    yield text
            except LocalError as error:
                refuse(str(error))
    except LocalError as error:
        refuse(str(error))


async def read_lines(descriptor: int, source: str = "standard input") -> AsyncIterator[bytes]:
    """Yield the lines of a file descriptor, without their endings: LF, CRLF or CR.

    A line that is too long loses a part, but stays too long. Call it in the main thread. Raises
    `LocalError` for an input that is not text, or is invalid in its declared encoding.
    """
    pieces = input_chunks(descriptor)
    loop = asyncio.get_running_loop()
    lines: asyncio.Queue[bytes | LocalError | None] = asyncio.Queue()
    room = threading.Semaphore(LINES_AHEAD)

    def put(line: bytes | LocalError | None) -> None:
        room.acquire()
        loop.call_soon_threadsafe(lines.put_nowait, line)

    def read() -> None:
        with suppress(RuntimeError):  # The event loop is closed: the command has ended.
            try:
                _split_lines(_convert_to_utf_8(pieces, source), put)
                put(None)
            except LocalError as error:
                put(error)

    threading.Thread(target=read, name="nonsuch-lines", daemon=True).start()
    while (line := await lines.get()) is not None:
        room.release()
        if isinstance(line, LocalError):
            raise line
        yield line


def _convert_to_utf_8(pieces: Iterator[bytes], source: str) -> Iterator[bytes]:
    """Convert text with a byte-order mark to UTF-8 without one; leave other bytes as they are."""
    beginning = b""
    for piece in pieces:
        beginning += piece
        if not any(mark.startswith(beginning) for mark in _MARKS):
            break  # There are enough bytes to know the encoding.
    check_beginning(beginning, source)
    encoding = declared_encoding(beginning)
    if encoding.startswith("utf-8"):
        yield beginning.removeprefix(codecs.BOM_UTF8)
        yield from pieces
        return
    decoder = codecs.getincrementaldecoder(encoding)()
    try:
        for piece in itertools.chain([beginning], pieces):
            yield decoder.decode(piece).encode()
        decoder.decode(b"", final=True)
    except UnicodeDecodeError as error:
        reason = f"the text begins like {encoding.upper()} but is not: {error.reason}"
        raise LocalError(f"cannot read further lines: {reason}; save it as UTF-8") from None


def _split_lines(pieces: Iterator[bytes], put: Callable[[bytes], None]) -> None:
    """A CR ends its line at once: a pipe may send nothing after it for a long time."""
    rest, is_after_cr = b"", False
    for piece in filter(None, pieces):
        data = piece.removeprefix(b"\n") if is_after_cr else piece
        is_after_cr = piece.endswith(b"\r")
        *whole, rest = re.split(rb"\r\n?|\n", rest[: LINE_BYTES_MAX + 1] + data)
        for line in whole:
            put(line)
    if rest:
        put(rest)
