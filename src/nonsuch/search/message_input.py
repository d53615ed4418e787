"""A message from a file or from hex digits, as the commands and `nonsuch.solve` read it."""

from __future__ import annotations

import binascii

from nonsuch.errors import LocalError
from nonsuch.support.basics.hex_digits import joined_digits
from nonsuch.support.text.encodings import decode_text

MESSAGE_BYTES_MAX = 64 * 2**20
"""A larger file is more likely the wrong file than a message."""


def text_message(content: bytes, source: str, binary: str) -> bytes:
    """A text as UTF-8 without its last line ending, however it was saved.

    `binary` is the option that an error recommends for what is not text.
    """
    try:
        text = decode_text(content, source)
    except LocalError as error:
        raise LocalError(f"{error}, or use {binary} to hash its bytes unchanged") from None
    return text.encode().removesuffix(b"\n").removesuffix(b"\r")


def hex_message(text: str, source: str) -> bytes:
    """The bytes of hex digits, which may have blanks and `0x`."""
    try:
        return binascii.unhexlify(joined_digits(text))
    except ValueError:
        raise LocalError(f"{source} must be hex digits, two for each byte") from None
