"""A message from a file or from hex digits, as the commands and `nonsuch.solve` read it."""

from __future__ import annotations

import binascii
import os
import re
from collections.abc import Callable

from nonsuch.errors import LocalError
from nonsuch.support.basics.hex_digits import joined_digits
from nonsuch.support.text.encodings import decode_text

MESSAGE_BYTES_MAX = 64 * 2**20
"""A larger file is more likely the wrong file than a message."""

NAME_CHARACTERS_MAX = 4096
"""Linux has no longer path."""


def text_message(content: bytes, source: str, binary: str) -> bytes:
    """A text as UTF-8 without its last line ending, however it was saved.

    `binary` is the option that an error recommends for what is not text.
    """
    try:
        text = decode_text(content, source)
    except LocalError as error:
        raise LocalError(f"{error}, or use {binary} to hash its bytes unchanged") from None
    if "\0" in text:  # A git object, for example: without its last line end it has another id.
        raise LocalError(f"{source} has a zero byte, so it is not text: use {binary} to hash it")
    return text.encode().removesuffix(b"\n").removesuffix(b"\r")


def refuse_empty(message: bytes, source: str) -> None:
    """Raise `LocalError` for an empty message: most likely, its writer has failed."""
    if not message:
        raise LocalError(f'{source} is empty: put the message there, or use "" for an empty one')


def warn_if_file_name(text: str, option: str, warn: Callable[[str], None]) -> None:
    """Warn if a message or a template is the name of a file, which `option` would read."""
    # For a name such as \\host\share, Windows would connect to that host.
    is_local = len(text) <= NAME_CHARACTERS_MAX and not re.match(r"[/\\][/\\?]", text)
    if is_local and os.path.isfile(text):  # noqa: PTH113  # `pathlib` is slower.
        warn(
            f"{text!r} is the name of a file, which is not read: to hash its content, use {option}"
        )


def hex_message(text: str, source: str) -> bytes:
    """The bytes of hex digits, which may have blanks and `0x`."""
    try:
        return binascii.unhexlify(joined_digits(text))
    except ValueError:
        raise LocalError(f"{source} must be hex digits, two for each byte") from None
