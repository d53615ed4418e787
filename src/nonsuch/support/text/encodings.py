"""Text that stays text: read as people save it, and written without control characters.

Every text that a command reads from a file or a pipe (a message, a token, a configuration, a
ledger) is decoded here, so that all commands accept the same files: with byte-order marks, in
UTF-16, or with CRLF. An undeclared encoding is guessed only for tables, and on Windows for files
that people write. Otherwise the error names the likely one and says how to save the file.
"""

from __future__ import annotations

import codecs
import logging
import os
import re
from collections.abc import Callable
from functools import cache, partial
from pathlib import Path

from nonsuch.errors import LocalError, as_local_error
from nonsuch.support.system.console import ansi_encoding

_log = logging.getLogger("nonsuch")

_MARKS = (
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF32_LE, "utf-32"),  # before UTF-16, whose mark is the beginning of this one
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)

_SAVE = "save it as UTF-8"
_SAVE_TABLE = 'save it as "CSV UTF-8"'
"""Excel has this name for the format. Its plain CSV depends on the country."""

_WORKBOOKS = (b"PK\x03\x04", bytes.fromhex("d0cf11e0a1b11ae1"))
"""How the files of spreadsheets and text processors begin: .xlsx, .ods and .docx, and .xls."""

_CONTROL = r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff\ufffe\uffff]"
"""Characters that steer a terminal, turn the direction of a line, or are invalid in XML."""

type Guess = Callable[[bytes], str | None]
"""Finds the text of bytes in an encoding that is not declared; None if it is not sure."""


def declared_encoding(beginning: bytes) -> str:
    """The encoding that a byte-order mark at the beginning of a file declares, or else UTF-8.

    The codec of this name drops the mark, whether it decodes the whole or piece by piece.
    """
    return next((name for mark, name in _MARKS if beginning.startswith(mark)), "utf-8")


def decode_text(content: bytes, source: str, guess: Guess | None = None) -> str:
    """The text of a whole file, without its byte-order mark; its lines end with a line feed alone.

    `source` names the file in the `LocalError` for what is not text. Without a byte-order mark,
    `guess` may know the encoding of what is not UTF-8.
    """
    check_beginning(content, source)
    encoding = declared_encoding(content)
    try:
        text = content.decode(encoding)
    except UnicodeDecodeError as error:
        guessed = guess(content) if guess is not None and encoding == "utf-8" else None
        if guessed is None:
            name = "UTF-8" if encoding.startswith("utf-8") else encoding.upper()
            raise LocalError(
                f"{source} is not {name} text: byte {error.start} is 0x{content[error.start]:02x}"
                f" (perhaps it is in Latin-1 or Windows-1252): {_advice_for(source)}"
            ) from None
        text = guessed
    return text.replace("\r\n", "\n")


def check_beginning(content: bytes, source: str) -> None:
    """Raise `LocalError` if the first bytes of a file show that it cannot be read as text."""
    if content.startswith(_WORKBOOKS):
        raise LocalError(f"{source} is a workbook or document: {_SAVE_TABLE} or text")
    if declared_encoding(content) == "utf-8" and _looks_like_utf_16(content):
        advice = _advice_for(source)
        raise LocalError(f"{source} seems to be UTF-16 without a byte-order mark: {advice}")


def is_utf_8_text(content: bytes) -> bool:
    """Whether this is UTF-8, and no workbook. A zero byte shows binary data, or UTF-16."""
    is_valid = content.decode(errors="ignore").encode() == content
    return is_valid and b"\0" not in content and not content.startswith(_WORKBOOKS)


def _advice_for(source: str) -> str:
    return _SAVE_TABLE if source.lower().endswith(".csv") else _SAVE


def read_text(path: Path, bytes_max: int, guess: Guess | None = None) -> str:
    """The text of a file, see `decode_text`.

    Raises `LocalError` if it is unreadable or has too many bytes.
    """
    return decode_text(read_bytes(path, bytes_max), str(path), guess)


def read_bytes(path: Path, bytes_max: int) -> bytes:
    """The content of a file. Raises `LocalError` if it is unreadable or has too many bytes."""
    with as_local_error(f"cannot read {path}", path), path.open("rb") as file:
        # Python first reserves all that is asked for. A pipe or a device has the size 0.
        size = os.fstat(file.fileno()).st_size
        content = file.read(size + 1) if size <= bytes_max else b""
        if len(content) > size:
            content += file.read(bytes_max - size)
    if max(size, len(content)) > bytes_max:
        raise LocalError(f"{path} has more than {bytes_max} bytes: check that it is the right file")
    return content


def ansi_guess(source: str) -> Guess:
    """The guess for a file that a person has written: on Windows, the system's ANSI code page.

    It warns once, also if it gets the file line by line.
    """
    return partial(_decode_ansi, source, cache(_log.warning))


def _decode_ansi(source: str, warn: Callable[[str], None], content: bytes) -> str | None:
    if (name := ansi_encoding()) is None:
        return None
    try:
        text = content.decode(name)
    except (UnicodeDecodeError, LookupError):
        return None
    if re.search(_CONTROL, text.replace("\r", "")):  # It is no text.
        return None
    warn(f"{source} is not UTF-8, and is read as {name}; if that is wrong, {_SAVE}")
    return text


def printable(text: str, keep: str = "") -> str:
    """Replace control characters but those in `keep`: a peer's text must not move the cursor."""
    return "".join(c if c.isprintable() or c in keep else "·" for c in text)


def escape_controls(text: str) -> str:
    r"""Write control characters but tabs and line feeds as JSON does: `\u001b`.

    So different names stay different, and JSON keeps its values.
    """
    return re.sub(_CONTROL, lambda match: json_escapes(match[0]), text)


def json_escapes(characters: str) -> str:
    """These characters as they stand in a JSON text that is ASCII."""
    import json

    return json.dumps(characters)[1:-1]


def _looks_like_utf_16(content: bytes) -> bool:
    """Whether every second byte is zero, as in the UTF-16 of a Western text."""
    sample = content[:256]
    return len(sample) >= 2 and (not any(sample[1::2]) or not any(sample[::2]))
