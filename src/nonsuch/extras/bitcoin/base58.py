"""Base58Check: bytes and their checksum as a text without 0, O, I and l, which people confuse."""

from __future__ import annotations

from nonsuch.work.puzzle import sha256d

_DIGITS = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
_CHECKSUM_BYTES = 4


def to_base58check(content: bytes) -> str:
    """The text of these bytes."""
    data = content + sha256d(content)[:_CHECKSUM_BYTES]
    number, digits = int.from_bytes(data, "big"), ""
    while number:
        number, digit = divmod(number, 58)
        digits = _DIGITS[digit] + digits
    return "1" * (len(data) - len(data.lstrip(b"\0"))) + digits


def from_base58check(text: str, size: int) -> bytes:
    """The `size` bytes of a text; none if it has another size, or its checksum does not fit."""
    if len(text) > 2 * (size + _CHECKSUM_BYTES):  # The time grows with the square of the length.
        return b""
    data = _decode_base58(text)
    content, checksum = data[:-_CHECKSUM_BYTES], data[-_CHECKSUM_BYTES:]
    is_right = len(content) == size and sha256d(content)[:_CHECKSUM_BYTES] == checksum
    return content if is_right else b""


def _decode_base58(text: str) -> bytes:
    """The bytes of this text; none if it has a character that base58 does not use."""
    number = 0
    for character in text:
        digit = _DIGITS.find(character)
        if digit < 0:
            return b""
        number = 58 * number + digit
    zeros = len(text) - len(text.lstrip("1"))
    return bytes(zeros) + number.to_bytes((number.bit_length() + 7) // 8, "big")
