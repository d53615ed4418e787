"""Bech32 (BIP 173) and bech32m (BIP 350): texts whose checksum finds typing errors.

A text has a prefix, the digit 1, and symbols of five bits. The last six symbols are the checksum.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

BECH32, BECH32M = 1, 0x2BC830A3
"""The residue of a correct text in each of the two standards."""

_ALPHABET = "qpzry9x8gf2tvdw0s3jn54khce6mua7l"
_CHECKSUM_SYMBOLS = 6
_GENERATORS = (0x3B6A57B2, 0x26508E6D, 0x1EA119FA, 0x3D4233DD, 0x2A1462B3)


def encode(prefix: str, symbols: Sequence[int], residue: int) -> str:
    """The text of these symbols, with its checksum."""
    residue ^= _residue_of(prefix, [*symbols, *bytes(_CHECKSUM_SYMBOLS)])
    checksum = (residue >> 5 * index & 31 for index in reversed(range(_CHECKSUM_SYMBOLS)))
    return without_checksum(prefix, (*symbols, *checksum))


def without_checksum(prefix: str, symbols: Iterable[int]) -> str:
    """The beginning of the text of these symbols."""
    return f"{prefix}1" + "".join(_ALPHABET[symbol] for symbol in symbols)


def decode(text: str) -> tuple[str, list[int], int]:
    """The prefix, the symbols before the checksum, and the residue. No symbols if it is invalid."""
    prefix, _, rest = text.lower().rpartition("1")
    symbols = [_ALPHABET.find(character) for character in rest]
    if -1 in symbols or not text.isascii():
        return prefix, [], 0
    return prefix, symbols[:-_CHECKSUM_SYMBOLS], _residue_of(prefix, symbols)


def to_symbols(data: bytes) -> list[int]:
    """Bytes as symbols of five bits. Zero bits fill the last one."""
    size = -(-8 * len(data) // 5)
    number = int.from_bytes(data, "big") << 5 * size - 8 * len(data)
    return [number >> 5 * index & 31 for index in reversed(range(size))]


def to_bytes(symbols: list[int]) -> bytes | None:
    """Symbols of five bits as bytes. None unless fewer than five zero bits are left over."""
    number = 0
    for symbol in symbols:
        number = number << 5 | symbol
    size, spare = divmod(5 * len(symbols), 8)
    if spare >= 5 or number & (1 << spare) - 1:
        return None
    return (number >> spare).to_bytes(size, "big")


def _residue_of(prefix: str, symbols: Iterable[int]) -> int:
    """The checksum of BIP 173 over a whole text: a constant, if it has no typing error."""
    codes = prefix.encode()
    residue = 1
    for value in (*(code >> 5 for code in codes), 0, *(code & 31 for code in codes), *symbols):
        top = residue >> 25
        residue = (residue & 0x1FFFFFF) << 5 ^ value
        for bit, generator in enumerate(_GENERATORS):
            if top >> bit & 1:
                residue ^= generator
    return residue
