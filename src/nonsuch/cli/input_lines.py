"""Lines that a program reads while it runs: from a terminal, a pipe or a file.

A daemon thread reads them, so that Ctrl-C need not wait for it: a `read` that waits for a terminal
cannot be cancelled.

Text with a byte-order mark is converted to UTF-8. Without a mark the bytes stay as they are: a pipe
may never end, so the encoding cannot be guessed from the whole text.
"""

from __future__ import annotations

import asyncio
import codecs
import itertools
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import suppress

from nonsuch import LocalError
from nonsuch.system.console import input_chunks
from nonsuch.text.encodings import declared_encoding

LINE_BYTES_MAX = 2**16
"""Longer lines are cut into pieces of this size."""

LINES_AHEAD = 64
"""Lines that are read in advance."""

_MARKS = (codecs.BOM_UTF8, codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE, codecs.BOM_UTF16_BE)
"""Byte-order marks. That of UTF-16-LE is missing because that of UTF-32-LE begins with it."""


async def read_lines(descriptor: int) -> AsyncIterator[bytes]:
    """Yield the lines of a file descriptor, without line endings.

    Call it in the main thread. Raises `LocalError` for text that is invalid in its encoding.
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
                _split_lines(_convert_to_utf_8(pieces), put)
                put(None)
            except LocalError as error:
                put(error)

    threading.Thread(target=read, name="nonsuch-lines", daemon=True).start()
    while (line := await lines.get()) is not None:
        room.release()
        if isinstance(line, LocalError):
            raise line
        yield line


def _convert_to_utf_8(pieces: Iterator[bytes]) -> Iterator[bytes]:
    """Convert text with a byte-order mark to UTF-8 without one; leave other bytes as they are."""
    beginning = b""
    for piece in pieces:
        beginning += piece
        if not any(mark.startswith(beginning) for mark in _MARKS):
            break  # There are enough bytes to know the encoding.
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
    rest = b""
    for data in pieces:
        *whole, rest = (rest + data).split(b"\n")
        for line in whole:
            put(line.removesuffix(b"\r"))
        while len(rest) >= LINE_BYTES_MAX:
            put(rest[:LINE_BYTES_MAX])
            rest = rest[LINE_BYTES_MAX:]
    if rest:
        put(rest)
