"""The encodings of nonces that a pool knows, and their names on the wire.

    decimal  decimal6    hex  hex8  HEX  HEX8    alphabet4-6  mask    big4  little8    square

A miner refuses a name that it does not know. So a new encoding gets a new name, and never only a
new field: a miner could ignore that field, and search another puzzle.
"""

from __future__ import annotations

import re
from typing import Literal

from nonsuch.errors import LocalError
from nonsuch.work.nonce import (
    RAW_SIZE_MAX,
    WIDTH_MAX,
    Alphabet,
    Decimal,
    Hex,
    Mask,
    NonceEncoding,
    Raw,
    SquareDifference,
    is_built_in,
)
from nonsuch.work.templates import form_of, mask_of

CHARACTERS_MAX = 256
"""An alphabet has each byte once at most."""


def name_of(encoding: NonceEncoding) -> str:
    """The name of an encoding. Raises `LocalError` if a pool would need its code."""
    match encoding if is_built_in(encoding) else None:
        case Decimal(width):
            return "decimal" if width == 1 else f"decimal{width}"
        case Hex(digits, upper):
            return f"{'HEX' if upper else 'hex'}{digits or ''}"
        case Alphabet(length=length, length_max=length_max):
            return f"alphabet{length}-{length_max}"
        case Mask():
            return "mask"
        case Raw(size, order):
            return f"{order}{size}"
        case SquareDifference():
            return "square"
        case _:
            raise LocalError(
                f"a pool cannot search nonces that are written by {type(encoding).__name__},"
                " because it never gets code: use Decimal, Hex, Alphabet, Mask or Raw, or search"
                " without a pool"
            )


def characters_for(encoding: NonceEncoding) -> bytes:
    """What is sent beside the name. Raises `LocalError` if that is too long."""
    if not isinstance(encoding, Mask):
        return encoding.characters if isinstance(encoding, Alphabet) else b""
    listed = form_of(encoding).removeprefix(":").encode()
    if len(listed) > CHARACTERS_MAX:
        raise LocalError(
            f"a pool takes a mask of at most {CHARACTERS_MAX} characters, and this one has"
            f" {len(listed)}: use ranges such as [a-z]{{4}}, or search without a pool"
        )
    return listed


_ORDERS: tuple[Literal["big", "little"], ...] = ("big", "little")
_WIDTHS = range(1, WIDTH_MAX + 1)
_FIXED: list[NonceEncoding] = [
    *map(Decimal, _WIDTHS),
    *(Hex(width, upper) for width in (None, *_WIDTHS) for upper in (False, True)),
    *(Raw(size, order) for order in _ORDERS for size in range(1, RAW_SIZE_MAX + 1)),
]
_BY_NAME = {name_of(encoding): encoding for encoding in _FIXED}
_ALPHABET = re.compile("alphabet([1-9][0-9]?)-([1-9][0-9]?)")


def encoding_of(name: str, previous: int, characters: bytes) -> NonceEncoding | None:
    """The encoding with this name, if there is one. Raises `LocalError` for invalid values."""
    if lengths := _ALPHABET.fullmatch(name):
        return Alphabet(characters, int(lengths[1]), int(lengths[2]))
    if name == "mask":
        mask = mask_of(characters.decode("latin-1"))
        characters_for(mask)  # A relay must be able to send it on.
        return mask
    encoding = SquareDifference(previous) if name == "square" else _BY_NAME.get(name)
    if encoding is not None and characters:
        raise LocalError(
            f"only an alphabet or a mask has characters, not the nonce encoding {name!r}"
        )
    return encoding
