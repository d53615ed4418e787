"""Lines that a program reads while it runs: from a terminal, a pipe or a file.

A daemon thread reads them, so that Ctrl-C need not wait for it: a `read` that waits for a terminal
cannot be cancelled.

Text with a byte-order mark is converted to UTF-8. A pipe may never end, so without a mark each line
is decoded by itself, by the rules for all texts (`support/text/encodings.py`).
"""

from __future__ import annotations

import asyncio
import codecs
import itertools
import logging
import re
import threading
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import suppress

from nonsuch import LocalError
from nonsuch.support.system.console import input_chunks
from nonsuch.support.text import encodings

_log = logging.getLogger("nonsuch")

LINE_BYTES_MAX = 2**16
"""Longer lines are refused."""

LINES_AHEAD = 64
"""Lines that are read in advance."""

_BYTES_KEPT = "%s is not UTF-8 text: such lines keep their bytes; if it is text, save it as UTF-8"


async def read_texts(
    descriptor: int, refuse: Callable[[str], None], file: str = "-", *, keeps_bytes: bool = False
) -> AsyncIterator[str]:
    """Yield the lines that are not blank, of a `file` or of standard input.

    `refuse` gets the reason for each line that is not text, and for an input that cannot be read
    further. With `keeps_bytes`, a line that is not text is yielded too, and the first one causes a
    warning; `encode(errors="surrogateescape")` gives its bytes. Call it in the main thread.
    """
    source, number, has_warned = "standard input" if file == "-" else file, 0, False
    try:
        async for line in read_lines(descriptor, source, keeps_bytes=keeps_bytes):
            number += 1
            where = f"line {number} of {source}"
            try:
                if len(line) > LINE_BYTES_MAX:
                    raise LocalError(f"{where} has more than {LINE_BYTES_MAX} bytes: shorten it")
                if keeps_bytes and not encodings.is_utf_8_text(line):
                    if not has_warned:
                        _log.warning(_BYTES_KEPT, where)
                    has_warned = True
                    yield line.decode(errors="surrogateescape")
                elif (text := encodings.decode_text(line, where)).strip():
                    yield text
            except LocalError as error:
                refuse(str(error))
    except LocalError as error:
        refuse(str(error))


async def read_lines(
    descriptor: int, source: str = "standard input", *, keeps_bytes: bool = False
) -> AsyncIterator[bytes]:
    """Yield the lines of a file descriptor, without their endings: LF, CRLF or CR.

    A line that is too long loses a part, but stays too long. Call it in the main thread. Raises
    `LocalError` for an input that is invalid in its declared encoding, and without `keeps_bytes`
    for one that is not text.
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
                _split_lines(_convert_to_utf_8(pieces, source, keeps_bytes), put, keeps_bytes)
                put(None)
            except LocalError as error:
                put(error)

    threading.Thread(target=read, name="nonsuch-lines", daemon=True).start()
    while (line := await lines.get()) is not None:
        room.release()
        if isinstance(line, LocalError):
            raise line
        yield line


def _convert_to_utf_8(pieces: Iterator[bytes], source: str, keeps_bytes: bool) -> Iterator[bytes]:
    """Convert text with a byte-order mark to UTF-8 without one; leave other bytes as they are."""
    beginning = b""
    for piece in pieces:
        beginning += piece
        if len(beginning) >= len(codecs.BOM_UTF8) or beginning.endswith((b"\n", b"\r")):
            break  # A byte-order mark would be whole now.
    encoding = encodings.declared_encoding(beginning)
    if not keeps_bytes or encoding == "utf-16":  # The mark of UTF-32 begins like that one.
        encodings.check_beginning(beginning, source)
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


def _split_lines(pieces: Iterator[bytes], put: Callable[[bytes], None], keeps_bytes: bool) -> None:
    """A CR ends its line at once: a pipe may send nothing after it for a long time.

    With `keeps_bytes`, a CR within a line that is not text is data, if the input has line feeds.
    """
    rest, is_after_cr, has_line_feeds = b"", False, False
    for piece in filter(None, pieces):
        data = piece.removeprefix(b"\n") if is_after_cr else piece
        has_line_feeds |= b"\n" in piece
        for part in re.split(rb"(?<=\n)", rest[: LINE_BYTES_MAX + 1] + data):
            is_data = keeps_bytes and has_line_feeds and not encodings.is_utf_8_text(part)
            *whole, rest = re.split(rb"\r?\n" if is_data else rb"\r\n?|\n", part)
            for line in whole:
                put(line)
        is_after_cr = piece.endswith(b"\r") and not rest
    if rest:
        put(rest)
