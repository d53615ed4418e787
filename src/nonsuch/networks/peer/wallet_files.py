"""A wallet's file: a line with its address, and then its private key as PKCS #8 in PEM.

OpenSSL ignores the line. PKCS #8 has no checksum, so without the address, a changed character could
silently give another key. A key from `openssl genpkey -algorithm ed25519` needs no such line.
"""

from __future__ import annotations

import re
import secrets
from pathlib import Path

from nonsuch.errors import LocalError, as_local_error
from nonsuch.networks.peer.coins.keys import KEY_BYTES, Wallet, load_cryptography
from nonsuch.system.durable_files import write_private_once
from nonsuch.text.encodings import read_text

WALLET_BYTES_MAX = 2**16
"""A wallet has about 200 bytes."""

_ADDRESS = re.compile(r"^\s*Address:\s*(\S+)", re.MULTILINE)


def create_wallet(path: Path) -> Wallet:
    """Write a new wallet for its owner alone. Raises `LocalError` if the file exists."""
    wallet = Wallet(secrets.token_bytes(KEY_BYTES))
    from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

    pem = wallet.private_key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    content = f"Address: {wallet.address}\n".encode() + pem
    with as_local_error(f"cannot write {path}"):
        if path.exists() or not write_private_once(path, content):
            raise LocalError(f"{path} exists, and stays as it is: choose another name")
    return wallet


def read_wallet(path: Path) -> Wallet:
    """The wallet in a file. Raises `LocalError`, which shows nothing of the file's content."""
    private_class, _, _ = load_cryptography()
    from cryptography.exceptions import InternalError, UnsupportedAlgorithm
    from cryptography.hazmat.primitives.serialization import load_pem_private_key

    text = read_text(path, WALLET_BYTES_MAX)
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
