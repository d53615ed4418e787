"""A token goes to another machine without TLS only after the server has answered a probe.

A person may have forgotten `--tls`. Only the server's answer shows that: however long it is silent,
the token stays here. `protocols/tls_probe.py` has the messages.
"""

from __future__ import annotations

import asyncio
import socket
from contextlib import ExitStack, suppress

from nonsuch.errors import RemoteProtocolError
from nonsuch.live.sockets.connections import DIAL_SECONDS
from nonsuch.live.sockets.outgoing import ANSWER_BYTES, Address, connect_to
from nonsuch.node import Wire
from nonsuch.protocols.frames import framed
from nonsuch.protocols.service_detection import KEEPER, POOL
from nonsuch.protocols.tls_probe import Plaintext, Probe
from nonsuch.support.text.addresses import is_loopback


class Unconfirmed(Exception):
    """The server has not said that it speaks without TLS. `answer` is what it has sent instead."""

    def __init__(self, answer: bytes) -> None:
        super().__init__()
        self.answer = answer


def needs_probe(address: Address) -> bool:
    """Whether a token would leave this machine unencrypted, for a service that may have TLS.

    Stratum needs no probe: a miner sends its password only after the pool's first answer.
    """
    is_plain = address.tls is None and not address.fingerprint
    is_exposed = address.has_token and is_plain and not is_loopback(address.host)
    return is_exposed and address.service in (POOL, KEEPER)


async def confirm_plaintext(raw: socket.socket, wire: Wire) -> socket.socket:
    """A connection for the hello, to the server at the other end of `raw`. Raises `Unconfirmed`.

    It is `raw` itself if the server answers `Plaintext`. In all other cases `raw` is closed.
    """
    with ExitStack() as closing:
        closing.enter_context(raw)
        server = (raw.family, raw.type, raw.proto, "", raw.getpeername())
        if await _send_probe(raw, wire) == [Plaintext()]:
            closing.pop_all()
            return raw
    # Another address of the host's name may be another server.
    return await connect_to([server], DIAL_SECONDS)


async def _send_probe(raw: socket.socket, wire: Wire) -> list[object]:
    """The first messages of the server after a probe."""
    loop, answer = asyncio.get_running_loop(), b""
    with suppress(ConnectionError, RemoteProtocolError):
        await loop.sock_sendall(raw, framed(Probe()))
        while len(answer) < ANSWER_BYTES and (data := await loop.sock_recv(raw, ANSWER_BYTES)):
            answer += data
            if messages := wire.feed(data):
                return messages
    raise Unconfirmed(answer)
