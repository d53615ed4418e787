"""A wallet's file: a line with its address, and then its private key as PKCS #8 in PEM.

OpenSSL ignores the line. PKCS #8 has no checksum, so without the address, a changed character could
silently give another key. A key from `openssl genpkey -algorithm ed25519` needs no such line.
"""

from __future__ import annotations

import os
import re
import secrets
from pathlib import Path

from nonsuch.errors import LocalError, as_local_error
from nonsuch.networks.peer.coins import keys
from nonsuch.networks.peer.coins.keys import KEY_BYTES, load_cryptography
from nonsuch.support.system.durable_files import write_private_once
from nonsuch.support.text.encodings import read_text

WALLET_BYTES_MAX = 2**16
"""A wallet has about 200 bytes."""

_ADDRESS = re.compile(r"^\s*Address:\s*(\S+)", re.MULTILINE)
_ONLY_ADDRESS = re.compile(rf"\s*(?:Address:\s*)?({keys.ADDRESS_PREFIX}1\w+)\s*", re.IGNORECASE)
_SSH_KEY = re.compile(r"BEGIN (?:OPENSSH PRIVATE|SSH2 PUBLIC) KEY|^\s*(?:ssh-|ecdsa-sha2-|PuTTY-)")


class Wallet(keys.Wallet):
    """A new private key with its `address`, or the key of 32 `secret` bytes.

    Its coins are for study, and have no value.

    >>> nonsuch.Wallet().address.startswith("ns1")
    True
    """

    def __init__(self, secret: bytes | None = None) -> None:
        if secret is not None and (type(secret) is not bytes or len(secret) != KEY_BYTES):
            raise LocalError(f"a secret must be {KEY_BYTES} bytes: for a file, call Wallet.load")
        super().__init__(secret or secrets.token_bytes(KEY_BYTES))

    @staticmethod
    def load(path: str | os.PathLike[str]) -> Wallet:
        """The wallet in a file of `save` or `nonsuch wallet new`. Raises `LocalError`."""
        return read_wallet(Path(path))

    def save(self, path: str | os.PathLike[str]) -> None:
        """Write a file that only its owner can read. Raises `LocalError` if the file exists."""
        from cryptography.hazmat.primitives import serialization

        pem, form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
        key = self.private_key.private_bytes(pem, form, serialization.NoEncryption())
        file, content = Path(path), f"Address: {self.address}\n".encode() + key
        with as_local_error(f"cannot write {file}"):
            if file.exists() or not write_private_once(file, content):
                raise LocalError(f"{file} exists, and stays as it is: choose another name")

    def __repr__(self) -> str:
        """Its address, and never its private key."""
        return f"<Wallet {self.address}>"


def create_wallet(path: Path) -> Wallet:
    """Make a wallet, and `save` it."""
    wallet = Wallet()
    wallet.save(path)
    return wallet


def read_wallet(path: Path) -> Wallet:
    """The wallet in a file. Raises `LocalError`, which shows nothing of the file's content."""
    if isinstance(wallet := read_wallet_or_key(path), Wallet):
        return wallet
    raise LocalError(f"{path} has only an address, and no private key: use the wallet's own file")


def read_wallet_or_key(path: Path) -> Wallet | bytes:
    """The same, or the public key in a file that has only an address."""
    private_class, _, _ = load_cryptography()
    from cryptography.exceptions import InternalError, UnsupportedAlgorithm
    from cryptography.hazmat.primitives.serialization import load_pem_private_key

    text = read_text(path, WALLET_BYTES_MAX)
    if address := _ONLY_ADDRESS.fullmatch(text):
        return keys.read_address(address[1])
    if _SSH_KEY.search(text):
        raise LocalError(f"{path} is an SSH key, not a wallet: make one with `nonsuch wallet new`")
    lines = filter(None, map(str.strip, text.splitlines()))
    try:
        key = load_pem_private_key("\n".join(lines).encode(), password=None)
    except TypeError:
        raise LocalError(f"{path} has a password: remove it with `openssl pkey`") from None
    except (ValueError, InternalError, UnsupportedAlgorithm):
        key = None
    if not isinstance(key, private_class):
        raise LocalError(f"{path} is damaged or not a wallet (no Ed25519 key): restore a copy")
    wallet, written = Wallet(key.private_bytes_raw()), _ADDRESS.search(text)
    if written and written[1] != wallet.address:
        raise LocalError(f"{path} is damaged (its key does not match its address): restore a copy")
    return wallet
