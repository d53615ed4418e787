"""A pool's authority key as people write it, and the address of a pool with its key.

    stratum2+tcp://HOST:PORT/KEY

`KEY` is the public key in Base58Check, after the version 1 (section 4.7 of the specification).
"""

from __future__ import annotations

import re
from collections.abc import Callable

import msgspec

from nonsuch.errors import LocalError, install_advice
from nonsuch.extras.bitcoin.base58 import from_base58check, to_base58check
from nonsuch.support.text.addresses import HostPort

SCHEME = "stratum2+tcp"

MISSING = f"with Python 3.13 or older, {install_advice('stratum2')}"
"""What to do if the packages for the encryption cannot be imported."""

SECRET_BYTES = 32

_ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141
"""SEC 2, section 2.4.1: the secrets of secp256k1 are the numbers from 1 up to this one."""

_VERSION = b"\x01\x00"
_HEX = re.compile(f"[0-9a-fA-F]{{{2 * SECRET_BYTES}}}")


class PoolAddress(msgspec.Struct, frozen=True):
    """A pool that speaks Stratum V2. Without its public `key`, a miner trusts any pool there."""

    host: str
    port: int
    key: bytes = b""

    @property
    def host_port(self) -> HostPort:
        """Its host and port."""
        return HostPort(self.host, self.port)

    def __str__(self) -> str:
        return f"{SCHEME}://{self.host_port}{f'/{key_text(self.key)}' if self.key else ''}"


def key_text(key: bytes) -> str:
    """A public key as people type it: 51 characters, of which the first is 9."""
    return to_base58check(_VERSION + key)


def read_key(text: str) -> bytes:
    """The public key of a text. Raises `LocalError` if it is invalid; it may be a secret."""
    if key := _decode_public_key(text):
        return key
    raise LocalError(
        f"the pool's key {text[:4] + '…'!r} has {len(text)} characters, and one is missing or"
        " wrong; copy it again: a key has 51 characters, and begins with 9"
    )


def _decode_public_key(text: str) -> bytes:
    content = from_base58check(text, len(_VERSION) + SECRET_BYTES)
    return content[len(_VERSION) :] if content.startswith(_VERSION) else b""


def new_secret(random: Callable[[int], bytes]) -> bytes:
    """A secret key, from a function that returns random bytes."""
    number = int.from_bytes(random(SECRET_BYTES), "big")
    return (1 + number % (_ORDER - 1)).to_bytes(SECRET_BYTES, "big")


def read_secret(text: str) -> bytes:
    """A secret key in hex, or in Base58Check as the reference implementation has it.

    Raises `LocalError` if the text is something else.
    """
    secret = bytes.fromhex(text) if _HEX.fullmatch(text) else from_base58check(text, SECRET_BYTES)
    if 0 < int.from_bytes(secret, "big") < _ORDER:
        return secret
    if _decode_public_key(text):
        raise LocalError("it has a public key, which is for devices, and not the secret one")
    raise LocalError(f"it does not have a secret key of {2 * SECRET_BYTES} hex digits")
