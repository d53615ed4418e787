"""The server's end of a connection with TLS, on a transport without it.

The event loops' own TLS keeps a buffer of 256 KB for each connection, and begins each handshake at
once. Here an idle connection has only OpenSSL's state, and `handshakes.py` chooses when to begin.
"""

from __future__ import annotations

import asyncio
import ssl
from contextlib import suppress

from nonsuch.live.sockets.connections import Connection, ConnectionHandler, reason_of
from nonsuch.node import Wire

RECORD_BYTES_MAX = 2**14
"""Most bytes in one record of TLS: RFC 8446, section 5.1."""


class TlsConnection(Connection):
    """A connection that a peer has made with TLS. `shake_hands` comes before all other calls."""

    has_tls = True

    def __init__(
        self, handler: ConnectionHandler, wire: Wire, write_bytes_max: int, context: ssl.SSLContext
    ) -> None:
        super().__init__(handler, wire, write_bytes_max=write_bytes_max)
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=True)

    def shake_hands(self, transport: asyncio.Transport, data: bytes) -> None:
        """Answer these bytes. Raises `ssl.SSLWantReadError` until the handshake is complete."""
        self._incoming.write(data)
        try:
            self._tls.do_handshake()
        finally:
            transport.write(self._outgoing.read())

    def data_received(self, data: bytes) -> None:
        """Report what all complete records contain, and the end if the peer has sent it."""
        self._incoming.write(data)
        records: list[bytes] = []
        try:
            while self._incoming.pending and records[-1:] != [b""]:
                records.append(self._tls.read(RECORD_BYTES_MAX))
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLZeroReturnError:  # The same end as an empty record, after our own end.
            records.append(b"")
        except ssl.SSLError as error:
            self.cut(reason_of(error))
        if self._outgoing.pending:  # OpenSSL answers some records itself.
            super().write(self._outgoing.read())
        if any(records):
            super().data_received(b"".join(records))
        if records[-1:] == [b""] and self.transport is not None:
            self.eof_received()
            self.close()
            self.transport.close()

    def write(self, data: bytes) -> None:
        """Encrypt these bytes, and give them to the system to send."""
        try:
            for start in range(0, len(data), RECORD_BYTES_MAX):
                self._tls.write(data[start : start + RECORD_BYTES_MAX])
        except ssl.SSLError as error:
            self.cut(reason_of(error))
        super().write(self._outgoing.read())

    def close(self) -> None:
        """Send the end. The socket stays open for the peer's end: a reset could destroy answers."""
        with suppress(ssl.SSLError):
            while self._tls.read(RECORD_BYTES_MAX):
                pass  # OpenSSL's shutdown fails at an unread record.
        with suppress(ssl.SSLError):
            self._tls.unwrap()
        super().write(self._outgoing.read())
