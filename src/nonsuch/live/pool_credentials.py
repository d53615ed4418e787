"""The token and certificate of `pool --invite`, in the state folder of the pool's owner.

The owner's miners and clients on that machine use them, but only while the pool holds their lock:
the next pool on that port may have no TLS. A pool without options uses the token alone
(`owner_token.py`).

Machines may share a home folder. The files of a port do not have a machine's name, because a laptop
or a container changes its name, and a folder may be copied. Only if a pool on another machine is
using them, a pool makes separate files with its machine's name, and keeps to these from then on.

A draft of the certificate stays until both new secrets are on the disk. If a pool dies before that,
the next one finds the draft and finishes. So no pool uses half of a renewal.
"""

from __future__ import annotations

import os
import re
import ssl
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from nonsuch.errors import LocalError, as_local_error
from nonsuch.live.sockets.pinning import fingerprint_of
from nonsuch.live.user_identity import own_name
from nonsuch.protocols.tokens import random_token
from nonsuch.support.system.durable_files import state_folder, write_private, write_private_once
from nonsuch.support.system.files import remove, sync_folder
from nonsuch.support.system.locks import try_lock_file
from nonsuch.support.system.permissions import ensure_private_folder
from nonsuch.support.text.encodings import read_text

FILE_BYTES_MAX = 2**16
"""A certificate and its private key have some 700 bytes."""

MACHINE_CHARACTERS_MAX = 53
"""With `pool-PORT-` before them, they fit into the name of a journal."""

_KEPT = (".journal", ".token", ".pem")


class PoolCredentials:
    """The files of this user's pool on one port. `certificate` has the private key too."""

    def __init__(self, port: int, *, is_separate: bool = False) -> None:
        self._port = port
        usual = state_folder() / f"pool-{port}"
        machine = re.sub(r"[^a-z0-9]", "-", own_name().lower())[:MACHINE_CHARACTERS_MAX]
        separate = usual.with_name(f"{usual.name}-{machine}")
        is_separate |= any(os.access(separate.with_suffix(end), os.F_OK) for end in _KEPT)
        self.stem = separate if is_separate else usual
        self.token_file = self.stem.with_suffix(".token")
        self.certificate = self.stem.with_suffix(".pem")
        self.invitation_file = self.stem.with_suffix(".invitation")
        self.lock = self.stem.with_suffix(".lock")
        self._draft = self.stem.with_suffix(".new-pem")
        # A running pool holds both. They are one file if its files are separate.
        self._machine_claim = separate.with_suffix(".claim")
        self._files_claim = self.stem.with_suffix(".claim")

    def claim(self, locks: ExitStack) -> bool:
        """Take the files for this machine until `locks` closes; False if another one has them.

        A second pool on this machine gets its error later, as does an unusable folder.
        """
        with suppress(OSError):
            ensure_private_folder(self.stem.parent)
            if _hold(self._machine_claim, locks) and self._files_claim != self._machine_claim:
                return _hold(self._files_claim, locks)
        return True

    @property
    def is_missing(self) -> bool:
        """Whether there is no certificate, and no token for which an invitation was saved.

        A pool without options makes only a token.
        """
        has_token = all(map(os.path.exists, (self.token_file, self.invitation_file)))
        return not (has_token or any(map(os.path.exists, (self.certificate, self._draft))))

    @contextmanager
    def in_use(self, *, renew: bool) -> Iterator[None]:
        """Hold the lock in this block. It makes the secrets if they are missing, or to `renew`."""
        failure = f"cannot keep the invitation in {self.lock.parent}"
        advice = "set the variable XDG_STATE_HOME to another folder"
        with as_local_error(failure, advice=advice):
            ensure_private_folder(self.lock.parent)
            handle = try_lock_file(self.lock, is_private=True)
        if handle is None:
            raise LocalError(
                f"your pool on port {self._port} is already running: stop it, or use another --port"
            )
        try:
            with as_local_error(failure, advice=advice):
                if renew or self.is_missing:
                    # People may have copied the token that a pool without options has made.
                    keeps_token = not renew and self.token_file.exists()
                    file = self.certificate if keeps_token else self._draft
                    write_private(file, _new_certificate())
                if self._draft.exists():
                    write_private(self.token_file, f"{random_token()}\n".encode())
                    write_private(self.certificate, self._draft.read_bytes())
                    remove(self._draft)
                    sync_folder(self.stem.parent)
            yield
        finally:
            os.close(handle)

    def ensure_token(self) -> Path:
        """The file of the token, which is made if it is missing. Raises `OSError`."""
        ensure_private_folder(self.stem.parent)
        if not self.token_file.exists():
            write_private_once(self.token_file, f"{random_token()}\n".encode())
        return self.token_file

    def token(self) -> str:
        """Raises `LocalError` if its file is unreadable."""
        return read_text(self.token_file, FILE_BYTES_MAX).strip()

    def fingerprint(self) -> str:
        """Raises `LocalError` if the certificate's file is unreadable or damaged."""
        text = read_text(self.certificate, FILE_BYTES_MAX)
        pem = re.search(f"(?s){ssl.PEM_HEADER}.*?{ssl.PEM_FOOTER}", text)
        try:
            return fingerprint_of(ssl.PEM_cert_to_DER_cert(pem[0] if pem else ""))
        except ValueError:
            raise LocalError(f"{self.certificate} has no valid certificate") from None


def _hold(lock: Path, locks: ExitStack) -> bool:
    if (handle := try_lock_file(lock, is_private=True)) is not None:
        locks.callback(os.close, handle)
    return handle is not None


def _new_certificate() -> bytes:
    """A self-signed certificate and its private key, as PEM. It is valid at any time."""
    from datetime import UTC, datetime

    try:
        from cryptography import x509
        from cryptography.hazmat.primitives import hashes, serialization
        from cryptography.hazmat.primitives.asymmetric import ec
    except ImportError:
        raise LocalError(
            "an invitation needs the package cryptography on the pool's machine: install it into"
            f" {sys.prefix}, or use --token-file and --tls-cert"
        ) from None
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string("CN=Nonsuch pool")
    builder = x509.CertificateBuilder().subject_name(name).issuer_name(name)
    builder = builder.public_key(key.public_key()).serial_number(x509.random_serial_number())
    builder = builder.not_valid_before(datetime(1970, 1, 1, tzinfo=UTC))
    # This date means no end: RFC 5280, section 4.1.2.5.
    builder = builder.not_valid_after(datetime(9999, 12, 31, 23, 59, 59, tzinfo=UTC))
    pem, form = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    private = key.private_bytes(pem, form, serialization.NoEncryption())
    return builder.sign(key, hashes.SHA256()).public_bytes(pem) + private
