"""Text that stays text: read as people save it, and written without control characters.

Every text that a command reads from a file or a pipe (a message, a token, a configuration, a
ledger) is decoded here, so that all commands accept the same files: with byte-order marks, in
UTF-16, or with CRLF. Text that is hashed is never guessed: the error says how to save the file.
"""

from __future__ import annotations

import locale
import logging
import os
import re
from collections.abc import Callable
from functools import partial
from pathlib import Path

from nonsuch.errors import LocalError, as_local_error

_log = logging.getLogger("nonsuch")

BEGINNING_BYTES = 16
"""The bytes that `check_beginning` looks at."""

_CODECS = {"utf-8": "utf-8-sig", "utf-16le": "utf-16", "utf-16be": "utf-16"}
"""For each byte-order mark, Python's codec that drops it."""

_CONTROL = r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff\ufffe\uffff]"
"""Characters that steer a terminal, turn the direction of a line, or are invalid in XML."""

type Guess = Callable[[bytes], str | None]
"""Finds the text of bytes in an encoding that is not declared; None if it is not sure."""


def declared_encoding(beginning: bytes) -> str:
    """The encoding that a byte-order mark at the beginning of a file declares, or else UTF-8.

    The codec of this name drops the mark, whether it decodes the whole or piece by piece.
    """
    import webencodings  # Most commands read no file.

    return _CODECS.get(webencodings.decode(beginning[:3], "ascii")[1].name, "utf-8")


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
        if guess is None or encoding != "utf-8" or (guessed := guess(content)) is None:
            raise LocalError(
                f"{source} is not {encoding.removesuffix('-sig').upper()} text: byte {error.start}"
                f" is 0x{error.object[error.start]:02x} (perhaps it is in a code page such as"
                f" Windows-1252): {_advice_for(source)}"
            ) from None
        text = guessed
    return text.replace("\r\n", "\n")


def check_beginning(content: bytes, source: str) -> None:
    """Raise `LocalError` if a file begins with zero bytes, which would pass for UTF-8."""
    if content[:BEGINNING_BYTES].decode(declared_encoding(content), "replace").count("\0") > 1:
        raise LocalError(
            f"{source} has zero bytes (perhaps it is a workbook or document, UTF-32, or UTF-16"
            f" without a byte-order mark): {_advice_for(source)}"
        )


def is_utf_8_text(content: bytes) -> bool:
    """Whether this is UTF-8. A zero byte shows binary data, or UTF-16."""
    return b"\0" not in content and content.decode(errors="ignore").encode() == content


def _advice_for(source: str) -> str:
    """Excel has a name of its own for the format. Its plain CSV depends on the country."""
    is_table = source.lower().endswith((".csv", ".ods", ".xls"))
    return 'save it as "CSV UTF-8"' if is_table else "save it as UTF-8"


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
    """The guess for settings that a person has written: on Windows, the system's ANSI code page."""
    return partial(_decode_ansi, source)


def _decode_ansi(source: str, content: bytes) -> str | None:
    try:
        text = content.decode(name := locale.getencoding())
    except (UnicodeDecodeError, LookupError):
        return None
    _log.warning("%s is read as %s; if that is wrong, save it as UTF-8", source, name)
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
