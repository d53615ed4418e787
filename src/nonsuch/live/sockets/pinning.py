"""TLS to a server that is known by its certificate's fingerprint, not by a name or a date.

OpenSSL checks that the server has the private key of the certificate that it shows.
"""

from __future__ import annotations

import asyncio
import hashlib
import ssl
from collections.abc import Callable
from typing import cast


class WrongFingerprint(OSError):
    """The server has shown another certificate."""


def fingerprint_of(certificate: bytes) -> str:
    """The SHA-256 of a certificate in DER, as in `openssl x509 -fingerprint -sha256`."""
    return hashlib.sha256(certificate).hexdigest()


class FingerprintCheck(asyncio.Protocol):
    """Gives a connection to `protocol` only if the fingerprint fits, so nothing is sent before."""

    def __init__(self, fingerprint: str, protocol: Callable[[], asyncio.BaseProtocol]) -> None:
        self._fingerprint, self._protocol = fingerprint, protocol
        self.has_passed = False
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.tls.check_hostname = False
        self.tls.verify_mode = ssl.CERT_NONE

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """The handshake is complete."""
        certificate = transport.get_extra_info("ssl_object").getpeercert(binary_form=True)
        self.has_passed = bool(certificate) and fingerprint_of(certificate) == self._fingerprint
        if self.has_passed:
            transport.set_protocol(protocol := self._protocol())
            protocol.connection_made(transport)
        else:
            cast(asyncio.Transport, transport).abort()
