"""How a client learns that a server speaks without TLS, before it sends a token.

The client sends a `Probe`, which has no secret. A pool or a ledger server without TLS answers
`Plaintext`, and waits for the hello. Another server may refuse the probe with a frame and hang
up, which says the same. A server with TLS sends no frame.
"""

from __future__ import annotations

import msgspec


class Probe(msgspec.Struct, frozen=True, array_like=True, tag="probe"):
    """Do you speak without TLS? `end` makes servers that read lines answer too."""

    end: str = "\r\n\r\n"


class Plaintext(msgspec.Struct, frozen=True, array_like=True, tag="plaintext"):
    """I speak without TLS: send your hello."""
