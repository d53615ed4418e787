"""Ed25519 keys: signatures, and the addresses that people type.

`cryptography` is imported at its first use, because peers without coins run without it.
"""

from __future__ import annotations

import functools
import sys
from typing import TYPE_CHECKING

from nonsuch.errors import LocalError
from nonsuch.support.basics import bech32

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.ed25519 import (
        Ed25519PrivateKey,
        Ed25519PublicKey,
    )

KEY_BYTES = 32
SIGNATURE_BYTES = 64

ADDRESS_PREFIX = "ns"
ADDRESS_CHARACTERS = 61

_PRIME = 2**255 - 19
_ORDER_EIGHT = 0x7A03AC9277FDC74EC6CC392CFA53202A0F67100D760B3CBA4FD84D3D706A17C7

SMALL_ORDER_KEYS = frozenset(
    (y + sign).to_bytes(KEY_BYTES, "little")
    for y in (0, 1, _ORDER_EIGHT, _PRIME - _ORDER_EIGHT, _PRIME - 1, _PRIME, _PRIME + 1)
    for sign in (0, 2**255)
)
"""All encodings of the curve's eight points of small order. Under such a key, OpenSSL accepts
signatures that need no private key."""


@functools.cache
def load_cryptography() -> tuple[type[Ed25519PrivateKey], type[Ed25519PublicKey], type[Exception]]:
    """The classes of both keys, and of a wrong signature. Raises `LocalError` without them."""
    try:
        from cryptography.exceptions import InvalidSignature
        from cryptography.hazmat.primitives.asymmetric import ed25519
    except ImportError:
        raise LocalError(
            f"coins need the package cryptography: install it into {sys.prefix}"
        ) from None
    return ed25519.Ed25519PrivateKey, ed25519.Ed25519PublicKey, InvalidSignature


class Wallet:
    """A private key, made of 32 `secret` bytes. `key` is its public key."""

    def __init__(self, secret: bytes) -> None:
        private_class, _, _ = load_cryptography()
        self.private_key = private_class.from_private_bytes(secret)
        self.key = self.private_key.public_key().public_bytes_raw()
        self.address = address_of(self.key)

    def __reduce__(self) -> tuple[type[Wallet], tuple[bytes]]:
        """A process pool can take it. Its pickle has the private key."""
        return type(self), (self.private_key.private_bytes_raw(),)


def is_signed(key: bytes, data: bytes, signature: bytes) -> bool:
    """Whether the owner of this public key has signed the data."""
    _, public_class, invalid = load_cryptography()
    try:
        public_class.from_public_bytes(key).verify(signature, data)
    except invalid:
        return False
    return True


def address_of(key: bytes) -> str:
    """A public key in bech32m."""
    return bech32.encode(ADDRESS_PREFIX, bech32.to_symbols(key), bech32.BECH32M)


@functools.lru_cache
def short_address(key: bytes) -> str:
    """The beginning of an address, for logs and lists."""
    return bech32.without_checksum(ADDRESS_PREFIX, bech32.to_symbols(key[:5])) + "…"


@functools.lru_cache  # The checksum takes longer than a signature.
def read_address(text: str) -> bytes:
    """The public key in an address. Raises `LocalError` if the address is invalid."""
    text = text.strip()
    if not text.lower().startswith(f"{ADDRESS_PREFIX}1"):
        shown = text if len(text) <= 20 else f"{text[:4]}…"  # It may be a private key.
        raise LocalError(
            f"{shown!r} is not an address: use one from `nonsuch wallet new`, which begins with"
            f" {ADDRESS_PREFIX}1"
        )
    prefix, symbols, residue = bech32.decode(text[: ADDRESS_CHARACTERS + 1])
    key = bech32.to_bytes(symbols) or b""
    if (prefix, residue, len(key)) != (ADDRESS_PREFIX, bech32.BECH32M, KEY_BYTES):
        raise LocalError(
            f"the address {text[: 2 * ADDRESS_CHARACTERS]!r} has a missing or wrong character:"
            " copy it again"
        )
    if key in SMALL_ORDER_KEYS:
        raise LocalError(f"the address {text} has a key of small order: use that of a wallet")
    return key
